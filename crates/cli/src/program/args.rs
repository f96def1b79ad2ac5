//! The commands. The arguments of each command are in its own module.

use crate::commands::agent::AgentCommand;
use crate::commands::announce::AnnounceArgs;
use crate::commands::audit::args::AuditCommand;
use crate::commands::automation::AutomationCommand;
use crate::commands::backup::BackupCommand;
use crate::commands::bench_args::BenchCommand;
use crate::commands::chaos_args::ChaosCommand;
use crate::commands::cluster::args::ClusterCommand;
use crate::commands::config_check::ConfigCommand;
use crate::commands::demo::{DemoArgs, DevArgs};
use crate::commands::doctor::DoctorArgs;
use crate::commands::drill::DrillArgs;
use crate::commands::events::EventsArgs;
use crate::commands::explain::ExplainArgs;
use crate::commands::failover::FailoverArgs;
use crate::commands::key::args::KeyCommand;
use crate::commands::key_file::KeyFileCommand;
use crate::commands::node::NodeCommand;
use crate::commands::pki::args::PkiCommand;
use crate::commands::plan::PlanArgs;
use crate::commands::restore::RestoreArgs;
use crate::commands::status::StatusArgs;
use crate::fleet::apply::ApplyArgs;
use crate::fleet::setup::args::SetupArgs;
use crate::fleet::setup::restore::StepArgs;
use crate::program::manual::{CompletionsArgs, ManArgs};
use clap::{Parser, Subcommand};
use interlock_command::signer::args::SignerCommand;
use interlock_command::web3signer::Web3signerArgs;

/// The commit that the program is built from. `--version` writes it on stderr, because scripts read the version from
/// stdout.
pub(crate) const BUILD: &str = env!("INTERLOCK_BUILD");

/// Keeps validator keys from double signing, across machines and failovers.
#[derive(Debug, Parser)]
#[command(name = "interlock", version, propagate_version = true)]
#[command(arg_required_else_help = true, help_template = crate::program::help::template())]
#[command(after_help = "Data goes to stdout, everything else to stderr.\n\
Exit codes: 0 done; 1 refused; 2 wrong usage or configuration; 3 not done, or not confirmed by a majority (retry); 4 \
outcome unknown (check, then retry); 5 failed on this machine; 6 a process may still run that had to stop; 7 \
`apply` found differences; 10 to 12 results of `chaos`; 70 stopped because the node diverged; 74 stopped \
because the disk failed; 76 stopped because the log needs a later release.\n\
Every error has a code. `interlock explain CODE` shows its page.")]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create certificates and configurations for a whole cluster, or to add or replace a machine
    Setup(SetupArgs),
    /// Show on one screen whether all is well: guard nodes, keys, and the signer on this machine
    Status(StatusArgs),
    /// Create, renew, revoke and show certificates
    #[command(subcommand)]
    Pki(PkiCommand),
    /// Run a guard node
    #[command(subcommand)]
    Node(NodeCommand),
    /// Enroll, run and check a signer
    #[command(subcommand)]
    Signer(SignerCommand),
    /// Run an Ethereum signer with the options of Web3Signer, to replace it
    Web3signer(Web3signerArgs),
    /// Run the agent that keeps a validator active on one host only
    #[command(subcommand)]
    Agent(AgentCommand),
    /// Add, show and change keys; import and export their signing history
    #[command(subcommand)]
    Key(KeyCommand),
    /// Add a chain; make the guard cluster, or the chain files of a signer, match a keys file
    Apply(ApplyArgs),
    /// Encrypt, split and join key files of signers
    #[command(subcommand)]
    KeyFile(KeyFileCommand),
    /// Move the lease of a key to another signer, or all leases for maintenance
    Failover(FailoverArgs),
    /// Announce planned work or a halt of a chain, so that it pages no one
    Announce(AnnounceArgs),
    /// Pause and resume automatic failover
    #[command(subcommand)]
    Automation(AutomationCommand),
    /// Move the lease of a key to a standby and back, and show how long each took
    Drill(DrillArgs),
    /// Show events of keys and leases
    Events(EventsArgs),
    /// Show the guard cluster and change its members
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Write an uptime report; read and check the record of every decision
    #[command(subcommand)]
    Audit(AuditCommand),
    /// Save, check and restore the state of a guard cluster
    #[command(subcommand)]
    Backup(BackupCommand),
    /// After the loss of a majority: create a new cluster on this machine; `setup --restore` does all machines
    Restore(RestoreArgs),
    /// The script of `interlock setup --restore`: stop and read all machines, show a plan, and restore the cluster
    #[command(hide = true)]
    RestoreStep(StepArgs),
    /// The decisions of the scripts add-KEY and remove-KEY
    #[command(hide = true)]
    KeyTask(crate::fleet::key_task::TaskArgs),
    /// The checks of the script add-KEY on one machine; changes nothing
    #[command(hide = true, subcommand)]
    KeyProbe(crate::fleet::key_task::probe::ProbeCommand),
    /// Find what runs or is configured on this machine, and check all of it; changes nothing
    Doctor(DoctorArgs),
    /// Check configuration files
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Recommend guard node locations from round-trip times and block time
    Plan(PlanArgs),
    /// Measure a guard cluster with temporary keys
    #[command(subcommand)]
    Bench(BenchCommand),
    /// Test a guard cluster on this machine under faults
    #[command(subcommand)]
    Chaos(ChaosCommand),
    /// Explain an error, an alert or a rule
    Explain(ExplainArgs),
    /// Run a demo on this machine: a guard cluster, a chain, and two signers that are killed
    Demo(DemoArgs),
    /// Run a temporary cluster on this machine, to develop your own signer
    Dev(DevArgs),
    /// Write the completion script of a shell to stdout
    Completions(CompletionsArgs),
    /// Write a manual page for each command
    Man(ManArgs),
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    /// Commands without `--output`, and the reason.
    const WITHOUT_OUTPUT: &[(&str, &str)] = &[
        ("node start", "runs until it is stopped; --log-format json"),
        ("signer start", "runs until it is stopped; --log-format json"),
        ("web3signer", "runs until it is stopped; --logging-format=ECS"),
        ("agent start", "runs until it is stopped; --log-format json"),
        ("agent fence", "run by the service manager, which looks at the exit code"),
        ("key read-validator", "prints the file that `key add --validator` reads, always JSON"),
        ("key export-all", "prints one file in the form of EIP-3076, always JSON"),
        ("key export", "prints the file that --form names, JSON in every form"),
        ("audit export", "prints one line of JSON for each record, always"),
        ("completions", "prints a script for a shell"),
        ("man", "writes pages for people"),
    ];

    #[test]
    fn the_definition_is_consistent() {
        Cli::command().debug_assert();
    }

    /// Collects every command that is not hidden, by its words.
    fn verbs(command: &clap::Command, above: &str, found: &mut Vec<(String, clap::Command)>) {
        for verb in command.get_subcommands().filter(|verb| !verb.is_hide_set()) {
            let words = format!("{above} {}", verb.get_name()).trim_start().to_owned();
            match verb.has_subcommands() {
                true => verbs(verb, &words, found),
                false => found.push((words, verb.clone())),
            }
        }
    }

    #[test]
    fn every_verb_answers_programs_too() {
        let (mut found, mut without) = (Vec::new(), Vec::new());
        verbs(&Cli::command(), "", &mut found);
        let page = include_str!("../../../../docs/json.md");
        for (words, verb) in found {
            let output = verb.get_arguments().find(|argument| argument.get_long() == Some("output"));
            let Some(output) = output else {
                without.push(words);
                continue;
            };
            let forms = output.get_possible_values();
            let forms: Vec<&str> = forms.iter().map(clap::builder::PossibleValue::get_name).collect();
            assert_eq!(forms, ["table", "json"], "{words}");
            assert!(
                page.contains(&format!("| `{words}` |")),
                "docs/json.md does not say what `{words}` answers"
            );
        }
        let excused: Vec<&str> = WITHOUT_OUTPUT.iter().map(|(words, _)| *words).collect();
        without.sort_by_key(|words| excused.iter().position(|excused| excused == words));
        assert_eq!(without, excused);
    }
}
