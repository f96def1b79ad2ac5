//! Finds the parts of Interlock on this machine: running processes, and configurations in the usual places.

use super::DoctorArgs;
use crate::base::error::CliError;
use crate::operator::wrong_option;
use interlock_command::config::location::ConfigKind;
use std::path::{Path, PathBuf};

const PROGRAM: &str = "interlock";
const SIGNER_PROGRAM: &str = "interlock-signer";
const KINDS: [ConfigKind; 4] =
    [ConfigKind::Node, ConfigKind::Signer, ConfigKind::Agent, ConfigKind::Operator];

/// A guard node, signer, agent or operator that is configured here.
#[derive(Debug, Clone)]
pub(super) struct Part {
    pub(super) kind: ConfigKind,
    pub(super) file: PathBuf,
    pub(super) process: Option<Process>,
}

/// A running service of this program.
#[derive(Debug, Clone)]
pub(super) struct Process {
    pub(super) id: u32,
    pub(super) directory: Option<PathBuf>,
    /// The options of `interlock web3signer`, which are a part of its configuration.
    pub(super) web3signer: Option<Vec<String>>,
}

/// The parts to check: the given ones, or all that can be found.
pub(super) fn parts(args: &DoctorArgs) -> Result<Vec<Part>, CliError> {
    let running = running_parts();
    let given = [&args.node, &args.signer, &args.agent, &args.operator];
    let named = KINDS.into_iter().zip(given);
    let named: Vec<(ConfigKind, &PathBuf)> =
        named.flat_map(|(kind, files)| files.iter().map(move |file| (kind, file))).collect();
    if !named.is_empty() {
        let part = |(kind, file): (ConfigKind, &PathBuf)| {
            let process = running.iter().find(|part| part.kind == kind && is_same_file(&part.file, file));
            Part { kind, file: file.clone(), process: process.and_then(|part| part.process.clone()) }
        };
        return Ok(named.into_iter().map(part).collect());
    }
    let mut parts = running;
    for (kind, file) in KINDS.into_iter().filter_map(|kind| Some((kind, kind.present()?))) {
        if !parts.iter().any(|part| part.kind == kind && is_same_file(&part.file, &file)) {
            parts.push(Part { kind, file, process: None });
        }
    }
    if parts.is_empty() {
        let problem =
            "no process of Interlock runs here, and no configuration is in a usual place; name the file";
        return Err(wrong_option("--node, --signer, --agent, --operator", problem));
    }
    Ok(parts)
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    one == other || one.canonicalize().is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

/// The services of this program that run on this machine.
fn running_parts() -> Vec<Part> {
    let Ok(entries) = std::fs::read_dir("/proc") else { return Vec::new() };
    let ids = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    ids.filter_map(|id| {
        let home = PathBuf::from(format!("/proc/{id}"));
        let line = words(&std::fs::read(home.join("cmdline")).ok()?);
        let variable = || {
            let environment = words(&std::fs::read(home.join("environ")).ok()?);
            environment.iter().find_map(|set| set.strip_prefix("INTERLOCK_CONFIG=").map(PathBuf::from))
        };
        let (kind, named, web3signer) = parse_service(&line)?;
        let directory = std::fs::read_link(home.join("cwd")).ok();
        let file = file_of(kind, named.or_else(variable), directory.as_deref());
        Some(Part { kind, file, process: Some(Process { id, directory, web3signer }) })
    })
    .collect()
}

/// The configuration that a service reads in this working directory.
fn file_of(kind: ConfigKind, named: Option<PathBuf>, directory: Option<&Path>) -> PathBuf {
    let file = named.unwrap_or_else(|| Path::new("/etc/interlock").join(kind.file_name()));
    let file = directory.map_or(file.clone(), |directory| directory.join(&file));
    if file.is_dir() { file.join(kind.file_name()) } else { file }
}

/// Splits the command line or the environment of a process.
fn words(bytes: &[u8]) -> Vec<String> {
    let words = bytes.split(|byte| *byte == 0).filter(|word| !word.is_empty());
    words.map(|word| String::from_utf8_lossy(word).into_owned()).collect()
}

/// The kind of service, its configuration file if one is named, and the options of `interlock web3signer`.
type Service = (ConfigKind, Option<PathBuf>, Option<Vec<String>>);

/// The service that a command line starts, with its configuration file. `None`: another program or command.
fn parse_service(words: &[String]) -> Option<Service> {
    let (program, rest) = words.split_first()?;
    let program = Path::new(program).file_name()?.to_str()?;
    let value = |name: &str| {
        let joined = rest.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        let apart = || Some(rest.get(rest.iter().position(|word| word == name)? + 1)?.as_str());
        joined.or_else(apart).map(PathBuf::from)
    };
    let kind = match (program, rest.iter().map(String::as_str).collect::<Vec<_>>().as_slice()) {
        (PROGRAM, ["node", "start", ..]) => ConfigKind::Node,
        (PROGRAM, ["signer", "start", ..]) | (SIGNER_PROGRAM, ["start", ..]) => ConfigKind::Signer,
        (PROGRAM, ["agent", "start", ..]) => ConfigKind::Agent,
        (PROGRAM | SIGNER_PROGRAM, ["web3signer", ..]) => {
            return Some((ConfigKind::Signer, value("--interlock-config"), Some(rest[1..].to_vec())));
        }
        _ => return None,
    };
    Some((kind, value("--config"), None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_known_by_its_command_line() {
        let found = |line: &str| {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            parse_service(&words)
                .map(|(kind, file, options)| (kind, file, options.map_or(0, |options| options.len())))
        };
        let file = |name: &str| Some(PathBuf::from(name));
        assert_eq!(
            found("/usr/bin/interlock node start --config n.toml"),
            Some((ConfigKind::Node, file("n.toml"), 0))
        );
        assert_eq!(
            found("interlock agent start --config=a.toml"),
            Some((ConfigKind::Agent, file("a.toml"), 0))
        );
        assert_eq!(found("interlock signer start"), Some((ConfigKind::Signer, None, 0)));
        let web3signer = "interlock web3signer --interlock-config=s.toml eth2 --network=hoodi";
        assert_eq!(found(web3signer), Some((ConfigKind::Signer, file("s.toml"), 3)));
        assert_eq!(found(&web3signer.replacen("interlock", SIGNER_PROGRAM, 1)), found(web3signer));
        assert_eq!(found("/usr/bin/interlock-signer start"), found("interlock signer start"));
        for other in [
            "interlock signer enroll",
            "interlock-signer enroll",
            "interlock start",
            "interlock doctor",
            "vim node start",
            "interlock",
        ] {
            assert_eq!(found(other), None, "{other}");
        }
    }

    #[test]
    fn the_file_of_a_service_starts_in_its_own_working_directory() {
        let scratch = tempfile::tempdir().unwrap();
        std::fs::create_dir(scratch.path().join("etc")).unwrap();
        let file =
            |named: Option<&str>| file_of(ConfigKind::Agent, named.map(PathBuf::from), Some(scratch.path()));
        assert_eq!(file(None), Path::new("/etc/interlock/agent.toml"));
        assert_eq!(file(Some("a.toml")), scratch.path().join("a.toml"));
        assert_eq!(file(Some("etc")), scratch.path().join("etc/agent.toml"));
    }

    #[test]
    fn a_link_is_the_same_file_and_two_missing_files_are_not() {
        let scratch = tempfile::tempdir().unwrap();
        let [file, link, other, gone, lost] = ["a", "b", "c", "d", "e"].map(|name| scratch.path().join(name));
        std::fs::write(&file, "").unwrap();
        std::fs::write(&other, "").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        assert!(is_same_file(&file, &link) && is_same_file(&link, &file) && is_same_file(&gone, &gone));
        assert!(!is_same_file(&file, &other) && !is_same_file(&file, &gone) && !is_same_file(&gone, &lost));
    }
}
