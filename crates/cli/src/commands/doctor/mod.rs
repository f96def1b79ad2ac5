//! `interlock doctor`: finds the parts of Interlock on this machine, and checks each of them as a start would.
//!
//! It changes nothing, so it can run beside the services.

mod finding;
mod machine;
mod parts;

use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat};
use clap::Args;
use finding::Finding;
use interlock_command::error::CommandError;
use std::path::PathBuf;

#[derive(Debug, Args)]
#[command(
    after_help = "Without a file, it checks the running processes and the configurations in the usual places. \
Run it as root: other users cannot read the files of the services.\n\
Exit codes: 0 nothing is wrong, warnings are possible; 1 something is wrong; 2 wrong usage, or nothing to check."
)]
pub(crate) struct DoctorArgs {
    /// Check only this node.toml; repeat for several
    #[arg(long, value_name = "FILE")]
    pub(crate) node: Vec<PathBuf>,
    /// Check only this signer.toml; repeat for several
    #[arg(long, value_name = "FILE")]
    pub(crate) signer: Vec<PathBuf>,
    /// Check only this agent.toml; repeat for several
    #[arg(long, value_name = "FILE")]
    pub(crate) agent: Vec<PathBuf>,
    /// Check only this operator.toml; repeat for several
    #[arg(long, value_name = "FILE")]
    pub(crate) operator: Vec<PathBuf>,
    /// Home directory of a CometBFT node on this machine; repeat for several
    #[arg(long, value_name = "DIR")]
    pub(crate) comet_home: Vec<PathBuf>,
    /// Do not contact the guard cluster
    #[arg(long)]
    pub(crate) offline: bool,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

pub(crate) async fn run(args: &DoctorArgs) -> Result<(), CliError> {
    let mut findings = Vec::new();
    let directory = std::env::current_dir();
    for part in &machine::parts(args)? {
        findings.extend(parts::check(part, args).await);
        // The check of `interlock web3signer` enters the directory of that process. Relative paths start in ours.
        let _may_be_deleted = directory.as_ref().map(std::env::set_current_dir);
    }
    let wrong = findings.iter().filter(|finding| finding.is_wrong()).count();
    output::show(args.output, &findings, |findings| render(findings))?;
    if wrong == 0 { Ok(()) } else { Err(CommandError::DoctorFound { wrong }.into()) }
}

fn render(findings: &[Finding]) -> String {
    let row = |finding: &Finding| {
        let Finding { result, part, check, about, message, .. } = finding;
        [(*result).to_owned(), (*part).to_owned(), (*check).to_owned(), about.clone(), message.clone()]
    };
    let mut text = output::table(["RESULT", "PART", "CHECK", "ABOUT", "FOUND"], findings.iter().map(row));
    for finding in findings.iter().filter(|finding| !finding.fix.is_empty()) {
        let Finding { part, check, about, fix, page, .. } = finding;
        text += &format!("\n{part}, {check} {about}: {fix}\n");
        text.extend(page.iter().map(|page| format!("page: {page}\n")));
    }
    text
}
