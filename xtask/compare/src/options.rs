//! What to measure, and with which programs.

use crate::Outcome;
use std::path::PathBuf;
use std::time::Duration;

const USAGE: &str = "usage: interlock-compare compare|ethereum|figures|gate|permit --interlock PROGRAM [--etcd PROGRAM] \
                     [--other-interlock PROGRAM] [--quick] \
                     [--clients N,N] [--fsync-extra-ms N,N] [--rtt-ms N,N|none] [--rounds N] \
                     [--directory D] [--plot FILE] \
                     [--output json|table] [--keys N] [--witness] [--only-key-manager]";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Task {
    /// Times next to each other.
    Compare,
    /// Attestations of many validators.
    Ethereum,
    /// Of the guard alone.
    Figures,
    /// Counts that must not grow.
    Gate,
    /// The local API next to the library.
    Permit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Json,
    Table,
}

#[derive(Debug, Clone)]
pub(crate) struct Options {
    pub(crate) task: Task,
    pub(crate) interlock: PathBuf,
    /// Another build, such as the last release, which `compare` measures in the same rounds.
    pub(crate) other_interlock: Option<PathBuf>,
    /// Needed by `compare` only.
    pub(crate) etcd: PathBuf,
    /// Numbers of clients that call at the same time.
    pub(crate) clients: Vec<usize>,
    /// Milliseconds added to each sync of the disk.
    pub(crate) fsync_extra_ms: Vec<u64>,
    /// Milliseconds of the round trip between five members on hosts of their own.
    pub(crate) rtt_ms: Vec<u64>,
    /// Measurements of each, in turn; their median counts.
    pub(crate) rounds: usize,
    pub(crate) warm_up: Duration,
    pub(crate) measure: Duration,
    /// Throw-away keys of the bursts, and those of validators.
    pub(crate) keys: usize,
    /// The Ethereum signer reads a beacon node.
    pub(crate) has_witness: bool,
    /// Leaves out the duties of Ethereum validators.
    pub(crate) only_key_manager: bool,
    /// On the file system that is measured.
    pub(crate) directory: PathBuf,
    /// Latency against load, as a picture.
    pub(crate) plot: Option<PathBuf>,
    pub(crate) output: Format,
}

fn numbers<T: std::str::FromStr>(text: &str) -> Outcome<Vec<T>>
where
    T::Err: std::error::Error + Send + Sync + 'static,
{
    Ok(text.split(',').map(str::parse).collect::<Result<_, _>>()?)
}

impl Options {
    pub(crate) fn of_arguments(arguments: &[&str]) -> Outcome<Self> {
        let (task, arguments) = match arguments {
            ["compare", rest @ ..] => (Task::Compare, rest),
            ["ethereum", rest @ ..] => (Task::Ethereum, rest),
            ["figures", rest @ ..] => (Task::Figures, rest),
            ["gate", rest @ ..] => (Task::Gate, rest),
            ["permit", rest @ ..] => (Task::Permit, rest),
            _ => return Err(USAGE.into()),
        };
        let mut options = Self {
            task,
            interlock: PathBuf::new(),
            other_interlock: None,
            etcd: PathBuf::new(),
            clients: vec![1, 16, 64, 256, 1000],
            fsync_extra_ms: vec![0, 2, 10],
            rtt_ms: vec![20, 80],
            rounds: 5,
            keys: if task == Task::Ethereum { 50_000 } else { 31_250 },
            has_witness: false,
            only_key_manager: false,
            warm_up: Duration::from_millis(1000),
            measure: Duration::from_secs(5),
            directory: std::env::temp_dir(),
            plot: None,
            output: Format::Table,
        };
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            if *argument == "--quick" {
                options.rounds = 2;
                options.warm_up = Duration::from_millis(500);
                options.measure = Duration::from_millis(1500);
                continue;
            }
            if *argument == "--witness" {
                options.has_witness = true;
                continue;
            }
            if *argument == "--only-key-manager" {
                options.only_key_manager = true;
                continue;
            }
            let value = arguments.next().ok_or(USAGE)?;
            match *argument {
                "--interlock" => options.interlock = value.into(),
                "--other-interlock" => options.other_interlock = Some(value.into()),
                "--etcd" => options.etcd = value.into(),
                "--clients" => options.clients = numbers(value)?,
                "--fsync-extra-ms" => options.fsync_extra_ms = numbers(value)?,
                "--rtt-ms" if *value == "none" => options.rtt_ms.clear(),
                "--rtt-ms" => options.rtt_ms = numbers(value)?,
                "--rounds" => options.rounds = value.parse()?,
                "--keys" => options.keys = value.parse()?,
                "--directory" => options.directory = value.into(),
                "--plot" => options.plot = Some(value.into()),
                "--output" if *value == "json" => options.output = Format::Json,
                "--output" if *value == "table" => options.output = Format::Table,
                _ => return Err(USAGE.into()),
            }
        }
        options.check()
    }

    fn check(self) -> Outcome<Self> {
        let no_program = self.interlock.as_os_str().is_empty()
            || (self.task == Task::Compare && self.etcd.as_os_str().is_empty());
        if no_program
            || self.rounds == 0
            || self.keys == 0
            || self.clients.contains(&0)
            || self.clients.is_empty()
        {
            return Err(USAGE.into());
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quick_changes_how_long_and_not_what() {
        let programs = ["compare", "--interlock", "a", "--etcd", "b"];
        let long = Options::of_arguments(&programs).unwrap();
        let quick = Options::of_arguments(&[&programs[..], &["--quick"]].concat()).unwrap();
        assert_eq!((&quick.clients, &quick.fsync_extra_ms), (&long.clients, &long.fsync_extra_ms));
        assert!(quick.measure < long.measure && quick.rounds < long.rounds);
    }

    #[test]
    fn what_is_missing_or_unknown_is_an_error() {
        for arguments in [
            &[][..],
            &["compare"],
            &["compare", "--interlock", "a"],
            &["compare", "--interlock", "a", "--etcd", "b", "--rounds", "0"],
            &["compare", "--interlock", "a", "--etcd", "b", "--clients", "1,x"],
            &["compare", "--interlock", "a", "--etcd", "b", "--clients", "0"],
            &["gate", "--interlock", "a", "--fast", "1"],
        ] {
            assert!(Options::of_arguments(arguments).is_err(), "{arguments:?}");
        }
    }
}
