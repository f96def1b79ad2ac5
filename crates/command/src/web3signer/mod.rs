//! `interlock web3signer`: starts a signer with the options of Web3Signer. So a unit or a container only has to change
//! the program. Settings that Web3Signer does not have, such as the guard cluster, come from a `signer.toml`.

mod clouds;
mod options;

use crate::config::ConfigFile;
use crate::config::location::ConfigKind;
use crate::error::CommandError;
use crate::error::start::at_start;
use crate::logging::LogFormat;
use crate::logging::args::ExportArgs;
use crate::output::{self, OutputFormat};
use crate::signer::args::{SignerEnrollArgs, SignerStartArgs};
use crate::signer::{enroll_ethereum, run_signer};
use clap::Args;
use interlock_signer::{EthereumConfig, HttpsConfig, SignerConfig};
use options::{Options, wrong_value};
use std::env;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::PathBuf;

/// The certificates of public CAs, where most distributions store them.
const AUTHORITIES: &str = "/etc/ssl/certs/ca-certificates.crt";

#[derive(Debug, Args)]
pub struct Web3signerArgs {
    /// Options of Web3Signer, then `eth2` with its options. Also: --interlock-config FILE, the signer.toml with the
    /// guard cluster [default: $INTERLOCK_CONFIG, else /etc/interlock/signer.toml], --enroll, which makes the local
    /// watermarks of all keys once and ends, --enroll-again, the same for keys that were removed and added again, and
    /// --repin, the same for a restored guard cluster
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "OPTION")]
    options: Vec<String>,
    #[command(flatten)]
    export: ExportArgs,
}

pub async fn run(args: &Web3signerArgs) -> Result<(), CommandError> {
    crate::shutdown::survive_hangup().map_err(CommandError::Signals)?;
    let options = Options::read(&args.options)?;
    if options.is_on("--version")? {
        return output::data(concat!("interlock ", env!("CARGO_PKG_VERSION"), ", in place of Web3Signer\n"));
    }
    let (path, config) = configuration(&options)?;
    for note in &options.notes {
        output::note(note);
    }
    let again = options.is_on("--enroll-again")?;
    let repin = options.is_on("--repin")?;
    if again && repin {
        return Err(wrong_value("--repin", "true", "run it first, and --enroll-again afterwards"));
    }
    if again || repin || options.is_on("--enroll")? {
        let enroll = SignerEnrollArgs { config: None, repin, again, output: OutputFormat::Table };
        return enroll_ethereum(&config, &enroll).await;
    }
    // The other formats are JSON with other field names.
    let is_plain = options.get("--logging-format").is_none_or(|format| format.eq_ignore_ascii_case("PLAIN"));
    let log_format = if is_plain { LogFormat::Text } else { LogFormat::Json };
    let export = args.export.clone();
    let start =
        SignerStartArgs { config: None, log_format, export, signature_tap: None, end_with_stdin: false };
    let of_options = config.ethereum.clone();
    Box::pin(run_signer(&path, config, of_options, &start)).await
}

/// The configuration of a signer with these arguments, which begin after `web3signer`.
pub fn configuration_of(arguments: &[String]) -> Result<SignerConfig, CommandError> {
    configuration(&Options::read(arguments)?).map(|(_, config)| config)
}

fn configuration(options: &Options) -> Result<(PathBuf, SignerConfig), CommandError> {
    let named = options.get("--interlock-config").map(PathBuf::from);
    let path = ConfigKind::Signer.path(named.as_deref()).map_err(at_start)?;
    let (file, mut config) = ConfigFile::read::<SignerConfig>(&path).map_err(at_start)?;
    config.resolve_paths(file.directory());
    if let Some(setting) = ignored_tls(options, &config)? {
        output::note(&format!(
            "{setting} has no effect without --tls-keystore-file: the signer serves plain HTTP to every client"
        ));
    }
    apply_options(options, &mut config)?;
    crate::signer::check_files(&file, &config).map_err(at_start)?;
    Ok((path, config))
}

/// A setting that would restrict the clients, if the options turned HTTPS on.
fn ignored_tls(options: &Options, config: &SignerConfig) -> Result<Option<&'static str>, CommandError> {
    let settings = [
        ("--tls-known-clients-file", options.get("--tls-known-clients-file").is_some()),
        ("--tls-allow-ca-clients", options.is_on("--tls-allow-ca-clients")?),
        ("[ethereum.https]", config.ethereum.as_ref().is_some_and(|ethereum| ethereum.https.is_some())),
    ];
    let is_plain = options.get("--tls-keystore-file").is_none();
    Ok(settings.into_iter().find_map(|(name, is_set)| (is_plain && is_set).then_some(name)))
}

fn address(
    options: &Options,
    host: &'static str,
    port: &'static str,
    usual: u16,
) -> Result<SocketAddr, CommandError> {
    let (name, port) = (options.get(host).unwrap_or("127.0.0.1"), options.number(port, usual)?);
    // A name, such as that of a container, resolves to an address of this machine.
    let found =
        (name, port).to_socket_addrs().ok().and_then(|addresses| addresses.min_by_key(SocketAddr::is_ipv6));
    found.ok_or_else(|| wrong_value(host, name, "expected an address or a name of this machine, or 0.0.0.0"))
}

/// Copies the options into the configuration. Relative paths start in the working directory, as in Web3Signer.
fn apply_options(options: &Options, config: &mut SignerConfig) -> Result<(), CommandError> {
    let path = |name| options.get(name).map(PathBuf::from);
    let usual = ["localhost", "127.0.0.1"];
    let base = config.ethereum.take().unwrap_or_default();
    let keystores = path("--keystores-path");
    let configurations = path("--key-config-path");
    let key_manager = options.is_on("--key-manager-api-enabled")?;
    let here = (keystores.is_none() || key_manager).then(|| PathBuf::from("."));
    let passwords = path("--keystores-passwords-path").or_else(|| path("--keystores-password-file"));
    config.ethereum = Some(EthereumConfig {
        network: options.get("--network").unwrap_or("mainnet").to_owned(),
        listen: address(options, "--http-listen-host", "--http-listen-port", 9000)?,
        allowed_hosts: options.hosts("--http-host-allowlist", &usual),
        allowed_origins: options.hosts("--http-cors-origins", &[]),
        key_configurations: configurations.or(here),
        keystores,
        passwords,
        validator_client: None,
        aws_secrets: clouds::aws_secrets(options, base.aws_secrets)?,
        google_secrets: clouds::google_secrets(options, base.google_secrets)?,
        azure_secrets: clouds::azure_secrets(options, base.azure_secrets)?,
        key_manager,
        metrics_hosts: options.hosts("--metrics-host-allowlist", &usual),
        gloas_epoch: match options.get("--Xnetwork-gloas-fork-epoch") {
            Some(_) => Some(options.number("--Xnetwork-gloas-fork-epoch", 0)?),
            None => base.gloas_epoch,
        },
        idle_timeout_s: options.number("--idle-connection-timeout-seconds", 30)?,
        https: https(options)?,
        ..base
    });
    if options.is_on("--metrics-enabled")? {
        config.listen.http = Some(address(options, "--metrics-host", "--metrics-port", 9001)?);
        config.listen.plain_http = true;
    }
    Ok(())
}

fn https(options: &Options) -> Result<Option<HttpsConfig>, CommandError> {
    let Some(file) = options.get("--tls-keystore-file").map(PathBuf::from) else { return Ok(None) };
    let authorities =
        || env::var_os("SSL_CERT_FILE").map_or_else(|| PathBuf::from(AUTHORITIES), PathBuf::from);
    Ok(Some(HttpsConfig {
        cert: file.clone(),
        key: file,
        known_clients: options.get("--tls-known-clients-file").map(PathBuf::from),
        client_ca: options.is_on("--tls-allow-ca-clients")?.then(authorities),
        any_client: options.is_on("--tls-allow-any-client")?,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The configuration with these options, if `signer.toml` has these settings in `[ethereum]`.
    fn configured(settings: &str, line: &str) -> Result<SignerConfig, CommandError> {
        let head = "state_dir = 's'\nguard = []\n[tls]\nca = 'a'\ncert = 'b'\nkey = 'c'\n[ethereum]\n";
        let mut config: SignerConfig = toml::from_str(&format!("{head}{settings}")).unwrap();
        let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        apply_options(&Options::read(&arguments)?, &mut config).map(|()| config)
    }

    fn taken(line: &str) -> Result<SignerConfig, CommandError> {
        configured("yield_ms = 7", line)
    }

    #[test]
    fn the_options_become_the_configuration() {
        let config = taken("eth2").unwrap();
        let usual = EthereumConfig {
            key_configurations: Some(".".into()),
            metrics_hosts: vec!["localhost".to_owned(), "127.0.0.1".to_owned()],
            yield_ms: 7,
            ..EthereumConfig::default()
        };
        assert_eq!((config.ethereum, config.listen.http), (Some(usual), None));

        let config = taken(
            "--http-listen-host=0.0.0.0 --http-listen-port=9100 --http-host-allowlist=* \
             --http-cors-origins=http://a.example,http://b.example --metrics-enabled \
             --tls-keystore-file=server.pem --tls-known-clients-file=known eth2 --network=hoodi --keystores-path=k \
             --keystores-password-file=p",
        );
        let config = config.unwrap();
        let ethereum = config.ethereum.unwrap();
        assert_eq!(ethereum.listen, "0.0.0.0:9100".parse().unwrap());
        assert_eq!((ethereum.network.as_str(), ethereum.key_configurations), ("hoodi", None));
        assert_eq!(ethereum.allowed_origins, ["http://a.example", "http://b.example"]);
        assert_eq!((ethereum.keystores, ethereum.passwords), (Some("k".into()), Some("p".into())));
        assert_eq!(ethereum.https.unwrap().known_clients, Some("known".into()));
        assert_eq!(config.listen.http, Some("127.0.0.1:9001".parse().unwrap()));
        let named = taken("--http-listen-host=localhost eth2 --Xnetwork-gloas-fork-epoch=7").unwrap();
        let ethereum = named.ethereum.unwrap();
        assert!(ethereum.listen.ip().is_loopback() && ethereum.gloas_epoch == Some(7));
        let error = taken("--http-listen-host= eth2").unwrap_err().to_string();
        assert!(error.contains("--http-listen-host") && error.contains("name of this machine"), "{error}");
    }

    #[test]
    fn each_option_about_access_opens_only_what_it_names() {
        let ethereum = |line: &str| taken(line).unwrap().ethereum.unwrap();
        let hosts = ethereum("--http-host-allowlist=a --metrics-host-allowlist=b eth2");
        assert_eq!([hosts.allowed_hosts, hosts.metrics_hosts], [["a"], ["b"]]);
        for (option, expected) in [
            ("--tls-known-clients-file=known", [true, false, false]),
            ("--tls-allow-ca-clients", [false, true, false]),
            ("--tls-allow-any-client", [false, false, true]),
            ("--tls-allow-any-client=false --tls-allow-ca-clients=false", [false, false, false]),
        ] {
            let https = ethereum(&format!("--tls-keystore-file=server.pem {option} eth2")).https.unwrap();
            let accepted = [https.known_clients.is_some(), https.client_ca.is_some(), https.any_client];
            assert_eq!((accepted, https.key), (expected, "server.pem".into()), "{option}");
        }
        let metrics = taken("--metrics-enabled --metrics-host=0.0.0.0 --metrics-port=7 eth2").unwrap();
        assert_eq!((metrics.listen.http, metrics.listen.plain_http), ("0.0.0.0:7".parse().ok(), true));
        assert_eq!(metrics.ethereum.unwrap().listen, "127.0.0.1:9000".parse().unwrap());
        assert!(!taken("--metrics-port=7 eth2").unwrap().listen.plain_http);
        assert_eq!(ethereum("--idle-connection-timeout-seconds=7 eth2").idle_timeout_s, 7);
        for wrong in ["--http-listen-port=65536 eth2", "eth2 --Xnetwork-gloas-fork-epoch=soon"] {
            taken(wrong).unwrap_err();
        }
    }

    #[test]
    fn a_restriction_of_clients_without_https_is_named() {
        let (plain, https) = (taken("eth2").unwrap(), taken("--tls-keystore-file=server.pem eth2").unwrap());
        for (line, config, expected) in [
            ("--tls-known-clients-file=known eth2", &plain, Some("--tls-known-clients-file")),
            ("--tls-allow-ca-clients eth2", &plain, Some("--tls-allow-ca-clients")),
            ("eth2", &https, Some("[ethereum.https]")),
            ("--tls-allow-ca-clients=false eth2", &plain, None),
            ("--tls-keystore-file=server.pem --tls-allow-ca-clients eth2", &https, None),
        ] {
            let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(ignored_tls(&Options::read(&arguments).unwrap(), config).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn keys_come_only_from_the_places_that_were_named() {
        let ethereum = |line: &str| taken(line).unwrap().ethereum.unwrap();
        let keystores = "eth2 --keystores-path=k --keystores-passwords-path=p";
        let both = ethereum(&format!("--key-config-path=c {keystores}"));
        let places = [both.key_configurations, both.keystores, both.passwords];
        assert_eq!((places, both.key_manager), (["c", "k", "p"].map(|name| Some(name.into())), false));
        let managed = ethereum(&format!("{keystores} --key-manager-api-enabled"));
        assert_eq!((managed.key_configurations, managed.key_manager), (Some(".".into()), true));
        assert_eq!(ethereum("--key-config-path=c eth2").key_configurations, Some("c".into()));
    }

    #[test]
    fn settings_without_an_option_stay_as_the_file_has_them() {
        let settings = "gloas_epoch = 5\ngenesis_validators_root = 'ab'\n[ethereum.aws_secrets]\nregion = 'r'\n\
                        [ethereum.google_secrets]\nproject = 'p'\n[ethereum.azure_secrets]\nvault = 'v'\n";
        let ethereum = |line: &str| configured(settings, line).unwrap().ethereum.unwrap();
        let kept = ethereum("eth2");
        assert_eq!((kept.gloas_epoch, kept.genesis_validators_root.as_deref()), (Some(5), Some("ab")));
        assert_eq!(kept.aws_secrets.unwrap().region.as_deref(), Some("r"));
        assert_eq!(kept.google_secrets.unwrap().project.as_deref(), Some("p"));
        assert_eq!(kept.azure_secrets.unwrap().vault, "v");
        let changed = ethereum("eth2 --Xnetwork-gloas-fork-epoch=7 --gcp-secrets-enabled --gcp-project-id=q");
        assert_eq!(
            (changed.gloas_epoch, changed.google_secrets.unwrap().project),
            (Some(7), Some("q".into()))
        );
    }
}
