//! `interlock audit report`: what happened in a period, for an audit or a customer.

use super::args::{AuditReportArgs, DocumentFormat};
use super::open;
use crate::base::error::CliError;
use crate::base::output;
use crate::operator::{find_key, wrong_argument};
use interlock_client::OperatorClient;
use interlock_report::{KeyChoice, Period, PeriodError, Report, Source, render, rfc3339};

pub(super) async fn run(args: &AuditReportArgs) -> Result<(), CliError> {
    let report = read(args).await?;
    let result = report.check();
    match args.format {
        Some(DocumentFormat::Html) => output::data(&report.html(args.target))?,
        Some(DocumentFormat::Csv) => output::data(&report.csv(args.target))?,
        None => output::show(args.output, &report.into_view(), render)?,
    }
    Ok(result?)
}

async fn read(args: &AuditReportArgs) -> Result<Report, CliError> {
    let period = period(args)?;
    let mut choices = args.key.iter().map(|text| choice(text)).collect::<Result<Vec<_>, _>>()?;
    let report = match &args.file {
        Some(file) => Report::of_file(file, period, choices.clone(), output::note)?,
        None => {
            let mut source = open(&args.source).await?;
            let mut only = choices.clone();
            let mut keys = Vec::new();
            if let Source::Node { client, .. } = &source {
                only = with_ids(client, only).await?;
                choices.retain(is_pattern);
                // The records are also correct without this list, so a report needs no quorum.
                match client.list_keys().await {
                    Ok(answer) => keys = answer.keys,
                    Err(_) => output::note(
                        "the guard cluster does not answer: old keys may lack their name and their chain",
                    ),
                }
            }
            Report::of_source(&mut source, period, only, &keys).await?
        }
    };

    if let Some(choice) = choices.iter().find(|choice| !report.has_matched(choice)) {
        let problem = "it matches no key: check the name, or give the ID";
        return Err(wrong_argument("--key", &choice.to_string(), problem));
    }
    Ok(report)
}

fn period(args: &AuditReportArgs) -> Result<Period, CliError> {
    const REMEDY: &str = "give a date such as 2026-12-31, or a time such as 2026-12-31T18:00:00Z";
    if let Some(month) = &args.month {
        return Period::of_month(month)
            .ok_or_else(|| wrong_argument("--month", month, "give a month such as 2026-12"));
    }

    let from = args.from.as_deref().unwrap_or_default();
    let to = args.to.as_deref().unwrap_or_default();
    Period::parse(from, to).map_err(|error| match error {
        PeriodError::Start(problem) => wrong_argument("--from", from, format!("{problem}; {REMEDY}")),
        PeriodError::End(problem) => wrong_argument("--to", to, format!("{problem}; {REMEDY}")),
        PeriodError::EndsBeforeStart { from_ms } => {
            let start = rfc3339(from_ms);
            let problem =
                format!("the period ends before it starts ({start}); give a --to that is later than --from");
            wrong_argument("--to", to, problem)
        }
    })
}

fn choice(text: &str) -> Result<KeyChoice, CliError> {
    let remedy = "give the name of a key, a pattern such as 'juno-*', or an ID of 64 hex digits";
    KeyChoice::parse(text).ok_or_else(|| wrong_argument("--key", text, remedy))
}

fn is_pattern(choice: &KeyChoice) -> bool {
    choice.to_string().contains('*')
}

/// A name means the key that has it now, not a removed key of another customer.
async fn with_ids(client: &OperatorClient, choices: Vec<KeyChoice>) -> Result<Vec<KeyChoice>, CliError> {
    let mut resolved = Vec::new();
    for choice in choices {
        if is_pattern(&choice) {
            resolved.push(choice);
        } else {
            resolved.extend(find_key(client, Some(&choice.to_string())).await?.map(KeyChoice::Id));
        }
    }
    Ok(resolved)
}
