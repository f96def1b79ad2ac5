//! `interlock cluster processes`: what each guard node, signer and agent reports about itself.

use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat, cell, table};
use crate::operator::{OperatorArgs, connect};
use interlock_proto::v1;
use interlock_tls::unix_seconds;
use serde::Serialize;
use std::time::SystemTime;

/// Programs rely on the JSON names. What a process reports is null while it does not check in.
#[derive(Debug, Serialize)]
struct ProcessView {
    role: String,
    name: String,
    checks_in: bool,
    /// The log has this home of a signer, so it has had data there.
    has_home: bool,
    host: Option<String>,
    address: Option<String>,
    state_dir: Option<String>,
    team_names: Vec<String>,
    version: Option<String>,
    settings: Option<String>,
    certificate_serial: Option<String>,
    certificate_expires_at: Option<i64>,
    start_error: Option<String>,
    stop_reason: Option<String>,
}

impl From<v1::Process> for ProcessView {
    fn from(v1::Process { role, name, report, home, team_names, stop_reason, .. }: v1::Process) -> Self {
        let (report, home) = (report.as_ref(), home.as_ref());
        Self {
            role,
            name,
            checks_in: report.is_some(),
            has_home: home.is_some(),
            host: report.map(|it| &it.host).or(home.map(|it| &it.host)).cloned(),
            address: home.map(|it| it.address.clone()),
            state_dir: report.map(|it| &it.state_dir).or(home.map(|it| &it.state_dir)).cloned(),
            team_names,
            version: report.map(|it| it.version.clone()),
            settings: report.and_then(|it| it.settings.clone()),
            certificate_serial: report.map(|it| it.certificate_serial.clone()),
            certificate_expires_at: report.map(|it| it.certificate_expires_at),
            start_error: report
                .and_then(|it| it.certificate_error.clone().or_else(|| it.start_error.clone())),
            stop_reason,
        }
    }
}

pub(super) async fn show(operator: &OperatorArgs, format: OutputFormat) -> Result<(), CliError> {
    let answer = connect(operator).await?.list_fleet(v1::ListFleetRequest::default()).await?;
    let views: Vec<ProcessView> = answer.processes.into_iter().map(ProcessView::from).collect();
    let titles = ["PROCESS", "HOST", "DIRECTORY", "VERSION", "SETTINGS", "CERTIFICATE DAYS", "STATE"];
    output::show(format, &views, |views| table(titles, views.iter().map(row)))
}

fn row(view: &ProcessView) -> [String; 7] {
    let days_left =
        view.certificate_expires_at.map(|at| (at - unix_seconds(SystemTime::now())).div_euclid(86_400));
    let state = match (&view.stop_reason, &view.start_error) {
        (Some(reason), _) => format!("may stop ({reason})"),
        (None, Some(error)) => error.clone(),
        (None, None) if view.checks_in => "would start again".to_owned(),
        (None, None) => "does not check in".to_owned(),
    };
    [
        format!("{} {}", view.role, view.name),
        cell(view.host.as_ref()),
        cell(view.state_dir.as_ref()),
        cell(view.version.as_ref()),
        cell(view.settings.as_ref()),
        cell(days_left),
        state,
    ]
}
