//! Leads from a task to its command: the groups of `interlock --help`, and the words that people try as commands.

use crate::program::args::Command;
use clap::Subcommand as _;
use clap::error::ErrorKind;

const GROUPS: [(&str, &[&str]); 8] = [
    ("Try it", &["demo", "dev"]),
    ("Install", &["plan", "setup", "apply", "key-file", "pki", "config"]),
    ("See what happens", &["status", "doctor", "events", "audit", "explain"]),
    ("Operate", &["key", "failover", "announce", "drill", "automation", "cluster"]),
    ("Recover", &["backup", "restore"]),
    ("Run a service", &["node", "signer", "web3signer", "agent"]),
    ("Test", &["chaos", "bench"]),
    ("For your shell", &["completions", "man"]),
];

const TASKS: [(&[&str], &str); 8] = [
    (&["maintenance", "drain"], "failover --all-from SIGNER --reason TEXT"),
    (&["replace"], "setup --dir new --like root@HOST --lost 3,NAME --machine NAME=HOST"),
    (&["uptime", "report"], "audit report --month 2026-12"),
    (&["freeze", "stop"], "key freeze KEY --reason TEXT"),
    (&["add", "add-chain"], "apply keys.toml --add KEY"),
    (&["renew", "certificates"], "pki renew --all --dir cluster/authority"),
    (&["silence", "mute"], "announce KEY --for 1h --reason TEXT"),
    (&["health"], "status"),
];

pub(crate) fn template() -> String {
    let all = Command::augment_subcommands(clap::Command::new("interlock"));
    let mut text = "{about}\n\n{usage-heading} {usage}\n\nStart with `interlock demo`, and install with `interlock setup`. \
        On call, start with `interlock status`.\n\nCommands:\n".to_owned();
    for (title, names) in GROUPS {
        text += &format!(" {title}:\n");
        for command in names.iter().filter_map(|name| all.find_subcommand(name)) {
            text += &format!(
                "  {:<12} {}\n",
                command.get_name(),
                command.get_about().cloned().unwrap_or_default()
            );
        }
    }
    text + "  help         Print this message or the help of a command\n\nOptions:\n{options}{after-help}"
}

/// The error for the word of a task. The command with the nearest spelling can be far off: `restore` for `report`.
pub(crate) fn for_task(word: &str) -> Option<clap::Error> {
    let (_, command) = TASKS.iter().find(|(words, _)| words.contains(&word))?;
    let text = format!("unrecognized subcommand '{word}'\n\n  tip: use `interlock {command}`\n");
    Some(clap::Error::raw(ErrorKind::InvalidSubcommand, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::args::Cli;
    use clap::{CommandFactory as _, Parser as _};

    #[test]
    fn each_command_has_one_group_and_each_task_a_valid_command() {
        for command in
            Cli::command().get_subcommands().filter(|it| !it.is_hide_set()).map(clap::Command::get_name)
        {
            assert_eq!(GROUPS.iter().filter(|(_, names)| names.contains(&command)).count(), 1, "{command}");
            assert!(for_task(command).is_none(), "{command}");
        }
        for (_, line) in TASKS {
            Cli::try_parse_from(["interlock"].into_iter().chain(line.replace("NAME", "gamma").split(' ')))
                .unwrap();
        }
    }
}
