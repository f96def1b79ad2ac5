//! `interlock signer doctor`: shows what the signer's doctor found.

use crate::config::ConfigFile;
use crate::config::location::ConfigKind;
use crate::error::CommandError;
use crate::output::{self, OutputFormat};
use crate::signer::args::SignerDoctorArgs;
use interlock_history::cometbft::StateForm;
use interlock_signer::{Finding, Severity, SignerConfig, Surroundings, check_examined, examine};
use serde::Serialize;
use std::fmt::Write as _;

#[derive(Serialize)]
struct FindingView {
    result: &'static str,
    check: &'static str,
    about: String,
    message: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    fix: String,
}

pub(crate) async fn run(args: &SignerDoctorArgs) -> Result<(), CommandError> {
    let (file, mut config) =
        ConfigFile::read::<SignerConfig>(&ConfigKind::Signer.path(args.config.as_deref())?)?;
    config.resolve_paths(file.directory());
    check_examined(&config).map_err(|error| file.wrong(error.to_string()))?;
    let states = |form, paths: &[std::path::PathBuf]| {
        paths.iter().map(|path| (form, path.clone())).collect::<Vec<_>>()
    };
    let mut state_files = states(StateForm::Cometbft, &args.cometbft_state);
    state_files.extend(states(StateForm::Tmkms, &args.tmkms_state));
    let surroundings =
        Surroundings { node_homes: args.comet_home.clone(), state_files, ask_guard: !args.offline };
    let findings = examine(&config, &surroundings).await;
    let wrong = findings.iter().filter(|finding| finding.severity == Severity::Wrong).count();
    let views: Vec<FindingView> = findings.into_iter().map(view).collect();
    match args.output {
        OutputFormat::Table => output::data(&table(&views))?,
        OutputFormat::Json => output::show(args.output, &views, |_| String::new())?,
    }
    if wrong == 0 { Ok(()) } else { Err(CommandError::DoctorFound { wrong }) }
}

fn view(finding: Finding) -> FindingView {
    let Finding { severity, check, about, message, fix } = finding;
    let result = match severity {
        Severity::Good => "good",
        Severity::Warning => "warning",
        Severity::Wrong => "WRONG",
    };
    FindingView { result, check, about, message, fix }
}

fn table(findings: &[FindingView]) -> String {
    let rows = findings.iter().map(|finding| {
        [finding.result.to_owned(), finding.check.to_owned(), finding.about.clone(), finding.message.clone()]
    });
    let mut text = output::table(["RESULT", "CHECK", "ABOUT", "FOUND"], rows);
    for finding in findings.iter().filter(|finding| !finding.fix.is_empty()) {
        let _writing_to_memory = write!(text, "\n{} {}: {}\n", finding.check, finding.about, finding.fix);
    }
    text
}
