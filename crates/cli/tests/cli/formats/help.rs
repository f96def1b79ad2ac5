//! Finds in the help what the program can write.
//!
//! Each choice of an option, each option with a path, and each command without `--output` counts as an output, unless
//! a list here says otherwise. So a new one fails the test until it has a reader.

use super::Step;
use crate::support::Scratch;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Options whose choices are not formats.
const SETTINGS: &str = "--kind --lock-rule --protocol --shared --step";
/// Options whose path is read.
const INPUTS: &str = "--agent --authority --backup --cert --claims --code-file --comet-home --cometbft-state --config \
    --data-dir --eip3076 --file --from --genesis --home --key-file --keys-file --keystores --network-config \
    --node --node-config --operator --passphrase-file --public-keys --request --scenario --share --signer \
    --signer-cert --signer-key --standby-cert --standby-key --state --tmkms-state --validator --watermark";
/// All commands share the code of these options, so one command for each choice is enough.
const SHARED: &str = "--log-format --output";
/// Outputs that need no line in `commands.txt`.
const EXEMPT: [&str; 8] = [
    // Only people read these.
    "--output table",
    "--log-format text",
    "agent fence",
    // Services write logs, pages and posts: see `services.rs`.
    "--log-format json",
    "web3signer",
    // Only Interlock reads a backup.
    "backup save --dir",
    "backup save --out",
    // It writes certificates as `pki issue --request` does.
    "pki sign --dir",
];

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Output {
    /// What a command prints with these arguments. An empty `command` stands for any.
    Stdout {
        command: String,
        arguments: String,
    },
    Path {
        command: String,
        option: String,
    },
}

impl Output {
    pub(super) fn is_written_by(&self, step: &Step) -> bool {
        let line = format!("{} ", step.command);
        match self {
            Self::Stdout { command, arguments } => {
                let is_read = step.file.as_ref().is_some_and(|file| file.starts_with("out/"));
                is_read && line.starts_with(command) && line.contains(&format!("{arguments} "))
            }
            Self::Path { command, option } => {
                line.starts_with(command) && line.contains(&format!("{option} out/"))
            }
        }
    }
}

impl fmt::Display for Output {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Stdout { command, arguments: rest } | Self::Path { command, option: rest }) = self;
        formatter.write_str(&join(command, rest))
    }
}

/// The help of each command below this one.
pub(super) fn commands(scratch: &Scratch, command: &str) -> BTreeMap<String, String> {
    let help = scratch.run(&format!("{command} -h")).stdout;
    let Some((_, list)) = help.split_once("Commands:\n") else {
        return BTreeMap::from([(command.to_owned(), help)]);
    };

    let lines = list.lines().take_while(|line| !line.is_empty());
    let names = lines.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let names = names.filter(|name| !["", "help"].contains(name));
    names.flat_map(|name| commands(scratch, &join(command, name))).collect()
}

/// The outputs of all commands.
pub(super) fn outputs(scratch: &Scratch) -> BTreeSet<Output> {
    let mut all = BTreeSet::new();
    for (command, help) in commands(scratch, "") {
        let found = of_options(&command, &help);
        if !help.contains("--output <") && found.is_empty() {
            all.insert(Output::Stdout { command, arguments: String::new() });
        }
        all.extend(found);
    }
    all.retain(|output| !EXEMPT.contains(&output.to_string().as_str()));
    all
}

fn of_options(command: &str, help: &str) -> BTreeSet<Output> {
    let mut found = BTreeSet::new();
    // Positional arguments come first, and have no name.
    let mut option = "";
    for line in help.lines() {
        let mut words =
            line.split_whitespace().skip_while(|word| word.starts_with('-') && word.ends_with(','));
        if let Some(name) = words.next().filter(|word| word.starts_with("--")) {
            option = name;
            let is_path = matches!(words.next(), Some("<FILE>" | "<DIR>" | "<PATH>" | "<PKI>"));
            if is_path && !is_in(INPUTS, option) {
                found.insert(Output::Path { command: command.to_owned(), option: option.to_owned() });
            }
        }

        if let Some((_, choices)) = line.split_once("[possible values: ")
            && !is_in(SETTINGS, option)
        {
            let command = if is_in(SHARED, option) { "" } else { command };
            for choice in choices.trim_end_matches(']').split(", ") {
                found.insert(Output::Stdout { command: command.to_owned(), arguments: join(option, choice) });
            }
        }
    }
    found
}

fn is_in(list: &str, option: &str) -> bool {
    list.split_whitespace().any(|listed| listed == option)
}

fn join(first: &str, second: &str) -> String {
    format!("{first} {second}").trim().to_owned()
}
