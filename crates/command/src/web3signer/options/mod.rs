//! The options of Web3Signer, from its command line, its environment and its configuration file. If several of these
//! have a value, the first one counts.
//!
//! Invariant: an option that would change what is signed, or who may send requests, is never ignored silently.

mod known;

use crate::config::MAX_CONFIG_BYTES;
use crate::error::CommandError;
use known::{ETH2, FAMILIES, GLOBAL, KnownOption, OWN, Support};
use std::collections::BTreeMap;
use std::env;
use std::path::Path;

/// Other commands of Web3Signer, and what to run instead.
const COMMANDS: [(&str, &str); 6] = [
    ("@", "files with arguments are not read: give the options, or --config-file"),
    ("eth1", "Interlock signs only for validators"),
    ("help", "run `interlock web3signer --help`"),
    ("import", "run `interlock key import-all --eip3076 FILE`"),
    ("export", "run `interlock key export-all`"),
    ("watermark-repair", "run `interlock key import-all --eip3076 FILE`, which only raises watermarks"),
];

/// The source of a value. An earlier source has priority over a later one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    CommandLine,
    Environment,
    File,
}

#[derive(Debug, Default)]
pub(crate) struct Options {
    values: BTreeMap<&'static str, (Source, String)>,
    /// Notes about options that have no effect in Interlock.
    pub(crate) notes: Vec<String>,
}

fn wrong(value: &str, problem: impl Into<String>) -> CommandError {
    wrong_value("web3signer", value, problem)
}

pub(super) fn wrong_value(argument: &'static str, value: &str, problem: impl Into<String>) -> CommandError {
    CommandError::Argument { argument, value: value.to_owned(), problem: problem.into() }
}

impl Options {
    /// Reads everything that Web3Signer would read.
    pub(crate) fn read(arguments: &[String]) -> Result<Self, CommandError> {
        Self::read_in(arguments, |name| env::var(name).ok())
    }

    fn read_in(
        arguments: &[String],
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, CommandError> {
        let mut options = Self::default();
        options.take_line(arguments)?;
        for (table, prefix) in [(GLOBAL, "WEB3SIGNER_"), (ETH2, "WEB3SIGNER_ETH2_")] {
            // Only the command line names the configuration file.
            for known in table.iter().filter(|known| known.names != ["--config-file"]) {
                let upper = |name: &str| name.trim_start_matches('-').replace('-', "_").to_uppercase();
                let given = known.names.iter().find_map(|name| variable(&format!("{prefix}{}", upper(name))));
                if let Some(value) = given.filter(|value| !value.is_empty()) {
                    options.take(Source::Environment, table, known.names[0], value)?;
                }
            }
        }
        if let Some(file) = options.get("--config-file").map(str::to_owned) {
            for (name, value) in file_values(Path::new(&file))? {
                let (table, name) = match name.split_once('.') {
                    None => (GLOBAL, name.as_str()),
                    Some(("eth2", name)) if !name.contains('.') => (ETH2, name),
                    // This option belongs to another command, which the same file may configure.
                    Some(_) => continue,
                };
                options.take(Source::File, table, &format!("--{name}"), value)?;
            }
        }
        if !options.is_on_or("--slashing-protection-enabled", true)? {
            let problem = "Interlock never signs without slashing protection: remove the option";
            return Err(wrong("--slashing-protection-enabled=false", problem));
        }
        Ok(options)
    }

    fn take_line(&mut self, arguments: &[String]) -> Result<(), CommandError> {
        let mut table = GLOBAL;
        let mut rest = arguments.iter().peekable();
        while let Some(argument) = rest.next() {
            if !argument.starts_with('-') {
                if argument == "eth2" && table == GLOBAL {
                    table = ETH2;
                    continue;
                }
                let known = COMMANDS.iter().find(|(name, _)| argument.starts_with(name));
                let usual = "expected an option, or the command eth2";
                return Err(wrong(argument, known.map_or(usual, |(_, why)| *why)));
            }
            let (name, mut value) = match argument.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (argument.as_str(), None),
            };
            let table = if OWN.contains(&name) { GLOBAL } else { table };
            let is_list = table.iter().any(|known| known.is_list && known.names.contains(&name));
            // An option without a value is a switch. An option for several values may have them one after the other.
            while value.is_none() || is_list {
                let Some(next) = rest.next_if(|next| !next.starts_with('-') && *next != "eth2") else {
                    break;
                };
                value = Some(value.map_or_else(|| next.clone(), |value| format!("{value},{next}")));
            }
            self.take(Source::CommandLine, table, name, value.unwrap_or_else(|| "true".to_owned()))?;
        }
        Ok(())
    }

    fn take(
        &mut self,
        source: Source,
        table: &'static [KnownOption],
        name: &str,
        value: String,
    ) -> Result<(), CommandError> {
        let known = table.iter().find(|known| known.names.contains(&name));
        let family = FAMILIES.iter().find(|(family, _)| name.starts_with(family));
        let support = known.map(|known| known.support).or(family.map(|(_, support)| *support));
        match support.ok_or_else(|| wrong(name, "Web3Signer has no such option here"))? {
            Support::Taken => known.map_or(Ok(()), |known| self.set(source, known, value)),
            Support::Refused(_) if value.eq_ignore_ascii_case("false") => Ok(()),
            Support::Refused(why) => Err(wrong(name, why)),
            Support::Idle(why) => {
                let note = format!("{name} has no effect: {why}");
                if !self.notes.contains(&note) {
                    self.notes.push(note);
                }
                Ok(())
            }
        }
    }

    fn set(&mut self, source: Source, known: &KnownOption, value: String) -> Result<(), CommandError> {
        let name = known.names[0];
        match self.values.get_mut(name) {
            None => drop(self.values.insert(name, (source, value))),
            Some((before, values)) if *before == source && known.is_list => {
                *values = format!("{values},{value}");
            }
            Some((before, _)) if *before == source => {
                return Err(wrong(name, "it is given twice: keep one of them"));
            }
            // An earlier source has priority.
            Some(_) => {}
        }
        Ok(())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(|(_, value)| value.as_str())
    }

    /// A switch that is off by default.
    pub(crate) fn is_on(&self, name: &'static str) -> Result<bool, CommandError> {
        self.is_on_or(name, false)
    }

    fn is_on_or(&self, name: &'static str, default: bool) -> Result<bool, CommandError> {
        match self.get(name).map(str::to_ascii_lowercase).as_deref() {
            None => Ok(default),
            Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(other) => Err(wrong_value(name, other, "expected true or false")),
        }
    }

    pub(crate) fn number<T: std::str::FromStr>(
        &self,
        name: &'static str,
        default: T,
    ) -> Result<T, CommandError> {
        let Some(value) = self.get(name) else { return Ok(default) };
        value.parse().map_err(|_| wrong_value(name, value, "the number is out of range"))
    }

    /// Texts, separated by commas.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        let values = self.get(name).unwrap_or_default().split(',').map(str::trim);
        values.filter(|value| !value.is_empty()).map(str::to_owned).collect()
    }

    /// Names of hosts, separated by commas. `all` means `*`, and `none` means no host.
    pub(crate) fn hosts(&self, name: &str, default: &[&str]) -> Vec<String> {
        let Some(value) = self.get(name) else {
            return default.iter().map(|host| (*host).to_owned()).collect();
        };
        let hosts = value.split(',').map(str::trim).filter(|host| !host.is_empty());
        let hosts = hosts.filter(|host| !host.eq_ignore_ascii_case("none"));
        hosts.map(|host| if host.eq_ignore_ascii_case("all") { "*" } else { host }.to_owned()).collect()
    }
}

/// The values in a configuration file. Names are as on the command line, but without dashes.
fn file_values(path: &Path) -> Result<Vec<(String, String)>, CommandError> {
    let input = |problem: String| CommandError::InputFile { path: path.to_owned(), problem };
    let text =
        interlock_document::read_text(path, MAX_CONFIG_BYTES).map_err(|error| input(error.to_string()))?;
    let values: BTreeMap<String, serde_json::Value> = interlock_document::yaml(&text)
        .map_err(|error| input(format!("it is not a valid configuration: {error}")))?;
    let text_of = |value: &serde_json::Value| match value {
        serde_json::Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let value = |value: serde_json::Value| match value {
        serde_json::Value::Array(values) => values.iter().map(text_of).collect::<Vec<_>>().join(","),
        other => text_of(&other),
    };
    // If an option has no value, the default counts.
    let given = values.into_iter().filter(|(_, given)| !given.is_null());
    Ok(given.map(|(name, given)| (name, value(given))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(arguments: &str, variables: &[(&str, &str)]) -> Result<Options, String> {
        let arguments: Vec<String> = arguments.split_whitespace().map(str::to_owned).collect();
        let variable = |name: &str| {
            variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        };
        Options::read_in(&arguments, variable).map_err(|error| error.to_string())
    }

    #[test]
    fn the_command_line_beats_the_environment_and_that_the_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "http-listen-port: 1\nmetrics-port: 1\neth2.network: hoodi\nmetrics-enabled: true\n\
                    http-host-allowlist: [a, b]\n";
        std::fs::write(file.path(), text).unwrap();
        let line = format!(
            "--config-file={} --http-listen-port 3 eth2 --key-manager-api-enabled",
            file.path().display()
        );
        let variables = [
            ("WEB3SIGNER_HTTP_LISTEN_PORT", "2"),
            ("WEB3SIGNER_METRICS_PORT", "2"),
            ("WEB3SIGNER_ETH2_KEYSTORES_PATH", "k"),
        ];
        let options = read(&line, &variables).unwrap();
        for (name, value) in [
            ("--http-listen-port", "3"),
            ("--metrics-port", "2"),
            ("--network", "hoodi"),
            ("--keystores-path", "k"),
            ("--http-host-allowlist", "a,b"),
        ] {
            assert_eq!(options.get(name), Some(value), "{name}");
        }
        assert!(
            options.is_on("--metrics-enabled").unwrap()
                && options.is_on("--key-manager-api-enabled").unwrap()
        );
        assert_eq!(options.notes, [""; 0]);
    }

    #[test]
    fn every_form_of_an_option_is_read() {
        let get = |line: &str, name: &str| read(line, &[]).unwrap().get(name).map(str::to_owned);
        for (line, name, value) in [
            ("eth2 --enable-key-manager-api=true", "--key-manager-api-enabled", "true"),
            ("--enroll eth2", "--enroll", "true"),
            ("eth2 --network hoodi --enroll", "--enroll", "true"),
            ("eth2 --interlock-config f --enroll-again --network=hoodi", "--interlock-config", "f"),
            ("--key-store-path=k eth2", "--key-config-path", "k"),
            ("--http-host-allowlist=a --http-host-allowlist=b,c eth2", "--http-host-allowlist", "a,b,c"),
            ("eth2 --slashing-protection-enabled=True", "--slashing-protection-enabled", "True"),
            ("eth2 --Xnetwork-gloas-fork-epoch=7", "--Xnetwork-gloas-fork-epoch", "7"),
        ] {
            assert_eq!(get(line, name).as_deref(), Some(value), "{line}");
        }
        for line in [
            "-l INFO --metrics-categories=HTTP,JVM eth2",
            "--metrics-category HTTP JVM eth2 --postgres-keystore-enabled=False",
            "eth2 --slashing-protection-pruning-db-pool-configuration-file=f --proxy-keystores-path=p",
        ] {
            read(line, &[]).unwrap();
        }
        let options = read("--http-host-allowlist=ALL --metrics-host-allowlist=none eth2", &[]).unwrap();
        assert_eq!(options.hosts("--http-host-allowlist", &["x"]), ["*"]);
        assert_eq!(options.hosts("--metrics-host-allowlist", &["x"]), [""; 0]);
    }

    #[test]
    fn a_variable_has_any_name_of_its_option_and_never_beats_the_command_line() {
        let variables = [("WEB3SIGNER_KEY_CONFIG_PATH", "other"), ("WEB3SIGNER_CONFIG_FILE", "stale")];
        let options = read("--key-store-path=keys eth2", &variables).unwrap();
        assert_eq!(options.get("--key-config-path"), Some("keys"));
        assert_eq!(options.get("--config-file"), None);
        let options = read("eth2", &[("WEB3SIGNER_ETH2_ENABLE_KEY_MANAGER_API", "true")]).unwrap();
        assert!(options.is_on("--key-manager-api-enabled").unwrap());
    }

    #[test]
    fn a_file_may_configure_other_commands_and_leave_values_out() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text =
            "eth1.downstream-http-port: 1\neth2.export.to: f\nhttp-listen-port: null\neth2.network: hoodi\n";
        std::fs::write(file.path(), text).unwrap();
        let options = read(&format!("--config-file={} eth2", file.path().display()), &[]).unwrap();
        assert_eq!((options.get("--http-listen-port"), options.get("--network")), (None, Some("hoodi")));
    }

    /// The page must have every option, so that an operator can check them before stopping the old signer.
    #[test]
    fn the_page_has_every_option() {
        let page = include_str!("../../../../../docs/operating/ethereum.md");
        for known in GLOBAL.iter().chain(ETH2) {
            let row = format!("| `{}` |", known.names.join("`, `"));
            let line = page.lines().find(|line| line.starts_with(&row));
            let line = line.unwrap_or_else(|| panic!("no line begins with {row}"));
            let said = match known.support {
                Support::Taken => "yes",
                Support::Idle(why) | Support::Refused(why) => why,
            };
            assert!(line.contains(said), "{line} does not say: {said}");
            assert_eq!(matches!(known.support, Support::Refused(_)), line.contains("| refused: "), "{line}");
        }
    }

    #[test]
    fn what_cannot_be_taken_over_is_refused_or_named() {
        for (line, part) in [
            ("eth2 --slashing-protection-enabled=false", "never signs without"),
            ("eth2 --slashing-protection-enabled false", "never signs without"),
            ("eth2 --postgres-keystore-enabled", "PostgreSQL"),
            ("eth2 --commit-boost-api-enabled=true", "that it understands"),
            ("eth2 export --to x", "key export-all"),
            ("eth1", "only for validators"),
            ("--network=mainnet eth2", "no such option"),
            ("--htp-port=1 eth2", "--htp-port"),
            ("eth2 --network=a --network=b", "given twice"),
            ("eth2 --Xenclave-signer-enabled=true", "enclaves"),
            ("@options eth2", "--config-file"),
            ("help", "--help"),
        ] {
            let error = read(line, &[]).unwrap_err();
            assert!(error.contains(part), "{line}: {error}");
        }
        let line = "eth2 --slashing-protection-db-url=jdbc:x --slashing-protection-enabled=true --postgres-keystore-enabled=false \
                    --Xnetwork-fulu-fork-epoch=1";
        let notes = read(line, &[]).unwrap().notes;
        assert_eq!(notes.len(), 2, "{notes:?}");
        assert!(notes[0].contains("--slashing-protection-db-url") && notes[0].contains("guard cluster"));
    }

    #[test]
    fn a_refused_option_is_refused_in_the_environment_and_in_the_file_too() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (name, value, part) in [
            ("slashing-protection-enabled", "false", "never signs without"),
            ("slashing-protection-enabled", "off", "true or false"),
            ("commit-boost-api-enabled", "true", "that it understands"),
            ("postgres-keystore-enabled", "yes", "PostgreSQL"),
        ] {
            let variable = format!("WEB3SIGNER_ETH2_{}", name.replace('-', "_").to_uppercase());
            assert!(read("eth2", &[(&variable, value)]).unwrap_err().contains(part), "{variable}");
            std::fs::write(file.path(), format!("eth2.{name}: \"{value}\"\n")).unwrap();
            let error = read(&format!("--config-file={} eth2", file.path().display()), &[]).unwrap_err();
            assert!(error.contains(part), "{name}: {error}");
        }
        for wrong in ["http-host-alowlist: a\n", "eth2.netwrk: hoodi\n", "[broken\n"] {
            std::fs::write(file.path(), wrong).unwrap();
            read(&format!("--config-file={} eth2", file.path().display()), &[]).unwrap_err();
        }
        read(&format!("--config-file={}.missing eth2", file.path().display()), &[]).unwrap_err();
    }

    #[test]
    fn a_list_has_all_values_of_its_first_source_and_no_others() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "http-host-allowlist: '*'\nmetrics-host-allowlist: '*'\nhttp-cors-origins: [e, f]\n\
                    tls-allow-any-client: true\n";
        std::fs::write(file.path(), text).unwrap();
        let line = "--http-host-allowlist a b --tls-allow-any-client false eth2";
        let variables = [
            ("WEB3SIGNER_HTTP_HOST_ALLOWLIST", "*"),
            ("WEB3SIGNER_METRICS_HOST_ALLOWLIST", "c, d,"),
            ("WEB3SIGNER_HTTP_CORS_ORIGINS", ""),
        ];
        let options = read(&format!("--config-file={} {line}", file.path().display()), &variables).unwrap();
        assert_eq!(options.hosts("--http-host-allowlist", &["x"]), ["a", "b"]);
        assert_eq!(options.hosts("--metrics-host-allowlist", &["x"]), ["c", "d"]);
        assert_eq!(options.list("--metrics-host-allowlist"), ["c", "d"]);
        assert_eq!(options.hosts("--http-cors-origins", &["x"]), ["e", "f"]);
        assert!(!options.is_on("--tls-allow-any-client").unwrap());
    }
}
