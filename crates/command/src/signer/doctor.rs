//! `interlock signer doctor`: shows what the signer's doctor found.

use crate::config::location::ConfigKind;
use crate::error::CommandError;
use crate::output::{self};
use crate::signer::args::SignerDoctorArgs;
use interlock_history::cometbft::StateForm;
use interlock_signer::{Finding, Severity, Surroundings, check_examined, examine};
use std::fmt::Write as _;

pub(crate) async fn run(args: &SignerDoctorArgs) -> Result<(), CommandError> {
    let path = ConfigKind::Signer.path(args.config.as_deref())?;
    let (file, config) = super::read_unchecked(&path)?;
    check_examined(&config).map_err(|error| file.wrong(error.to_string()))?;
    let of_cometbft = args.cometbft_state.iter().map(|path| (StateForm::Cometbft, path.clone()));
    let of_tmkms = args.tmkms_state.iter().map(|path| (StateForm::Tmkms, path.clone()));
    let state_files = of_cometbft.chain(of_tmkms).collect();
    let surroundings =
        Surroundings { node_homes: args.comet_home.clone(), state_files, ask_guard: !args.offline };
    let mut findings = examine(&config, &surroundings).await;
    // If a check has failed, this one would only repeat it.
    if !config.keys.is_empty()
        && findings.iter().all(|finding| finding.severity != Severity::Wrong)
        && let Err(error) = super::check(&path)
    {
        let fix = "correct the file, or its owner: a start fails in the same way";
        findings.push(Finding::wrong("configuration", path.display(), error, fix));
    }

    let wrong = findings.iter().filter(|finding| finding.severity == Severity::Wrong).count();
    output::show(args.output, &findings, |findings| table(findings))?;
    if wrong == 0 { Ok(()) } else { Err(CommandError::DoctorFound { wrong }) }
}

fn table(findings: &[Finding]) -> String {
    let rows = findings.iter().map(|finding| {
        [
            <&str>::from(finding.severity).to_owned(),
            finding.check.to_owned(),
            finding.about.clone(),
            finding.message.clone(),
        ]
    });
    let mut text = output::table(["RESULT", "CHECK", "ABOUT", "FOUND"], rows);
    for finding in findings.iter().filter(|finding| !finding.fix.is_empty()) {
        let _writing_to_memory = write!(text, "\n{} {}: {}\n", finding.check, finding.about, finding.fix);
    }
    text
}
