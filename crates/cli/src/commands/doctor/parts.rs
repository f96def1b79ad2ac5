//! The checks of each part: configuration, certificate, data, process, and the way to the guard cluster.

use super::DoctorArgs;
use super::finding::Finding;
use super::machine::{Part, Process};
use crate::base::error::CliError;
use crate::commands::agent;
use crate::commands::cluster::status;
use crate::commands::node;
use crate::operator::{self, OperatorArgs};
use interlock_client::{KeptFile, TlsFiles};
use interlock_command::config::location::ConfigKind;
use interlock_command::{signer, web3signer};
use interlock_http::{Client, Request, Settings, StatusCode, Target};
use interlock_signer::comet_rpc::CometNode;
use interlock_signer::{Surroundings, examine};
use interlock_tls::{Urgency, unix_seconds};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::time::{Duration, SystemTime};

const NODE: &str = "node";
const SIGNER: &str = "signer";
const AGENT: &str = "agent";
const OPERATOR: &str = "operator";
const CONFIGURATION: &str = "configuration";
const PROCESS: &str = "process";
const PORT: &str = "port";
const HEALTH: &str = "health";

const HEALTH_TIMEOUT: Duration = Duration::from_secs(3);
const HEALTH_BYTES_MAX: usize = 64 * 1024;

/// If the configuration of a part cannot be read, that is its only finding.
pub(super) async fn check(part: &Part, args: &DoctorArgs) -> Vec<Finding> {
    let (name, findings) = match part.kind {
        ConfigKind::Node => (NODE, check_node(part).await),
        ConfigKind::Signer => (SIGNER, check_signer(part, args).await),
        ConfigKind::Agent => (AGENT, check_agent(part, args).await),
        ConfigKind::Operator => (OPERATOR, check_operator(part, args).await),
    };
    findings.unwrap_or_else(|error| vec![Finding::of(name, CONFIGURATION, part.file.display(), Err(error))])
}

async fn check_node(part: &Part) -> Result<Vec<Finding>, CliError> {
    let mut findings =
        vec![Finding::good(NODE, CONFIGURATION, part.file.display(), node::check(&part.file)?)];
    let (_, config) = crate::operator::node_config::read(&part.file)?;
    findings.extend(expiries(NODE, &config.tls, KeptFile::of_service(&config.data_dir)));
    let data = interlock_node::check_data(&config).map(|()| "it belongs to this node".to_owned());
    findings.push(Finding::of(NODE, "data", config.data_dir.display(), data.map_err(CliError::from)));
    let listen = &config.listen;
    let ports = [Some(listen.peers), Some(listen.clients), listen.http, listen.https];
    findings.extend(check_process(NODE, part.process.as_ref(), &ports, listen.http).await);
    Ok(findings)
}

async fn check_signer(part: &Part, args: &DoctorArgs) -> Result<Vec<Finding>, CliError> {
    let about = part.file.display();
    let options = part.process.as_ref().and_then(|process| process.web3signer.as_ref());
    let config = match options {
        Some(options) => {
            // Paths in the options start in the working directory of the process.
            let directory = part.process.as_ref().and_then(|process| process.directory.as_ref());
            let _readable_only_for_its_user = directory.map(std::env::set_current_dir);
            web3signer::configuration_of(options)?
        }
        None => signer::read_unchecked(&part.file)?.1,
    };
    if config.keys.is_empty() && config.ethereum.is_none() {
        let found = "it has no keys: it is for `interlock web3signer`, which does not run here";
        let fix = "start `interlock web3signer`, then run the doctor again; for another signer, add [[key]] or [ethereum]";
        let finding = Finding::good(SIGNER, CONFIGURATION, about, found);
        return Ok(vec![finding.warning(fix, "docs/operating/ethereum.md")]);
    }
    let surroundings = Surroundings {
        node_homes: args.comet_home.clone(),
        state_files: Vec::new(),
        ask_guard: !args.offline,
    };
    let examined = examine(&config, &surroundings).await;
    let mut findings: Vec<Finding> =
        examined.into_iter().map(|found| Finding::of_signer(SIGNER, found)).collect();
    // If a check has failed, this one would only repeat it.
    if options.is_none() && !findings.iter().any(Finding::is_wrong) {
        let summary = signer::check(&part.file).map_err(CliError::from);
        findings.push(Finding::of(SIGNER, CONFIGURATION, about, summary));
    }
    findings.extend(config.keys.iter().flat_map(|key| &key.nodes).filter_map(|node| {
        let problem = CometNode::at(node.rpc_address.as_deref()?).err()?;
        let fix = "correct rpc_address; without it, the signer does not know whether this node has caught up";
        let finding = Finding::good(SIGNER, "rpc-address", &node.name, problem);
        Some(finding.warning(fix, "docs/operating/configuration.md"))
    }));
    let ports = [config.listen.http, config.ethereum.as_ref().map(|ethereum| ethereum.listen)];
    findings.extend(check_process(SIGNER, part.process.as_ref(), &ports, config.listen.http).await);
    Ok(findings)
}

async fn check_agent(part: &Part, args: &DoctorArgs) -> Result<Vec<Finding>, CliError> {
    let about = part.file.display();
    let page = "docs/operating/identity-lease.md";
    // The checks run programs that the file names, and any user can start a process that looks like an agent.
    if args.agent.is_empty() && part.process.as_ref().is_some_and(|process| !is_trusted(process.id)) {
        let skipped = Finding::good(AGENT, CONFIGURATION, about, "not checked: another user runs this agent");
        return Ok(vec![skipped.warning("if you trust the file, name it with --agent", page)]);
    }
    let (config, _) = agent::read(&part.file)?;
    let asked = if args.offline { "" } else { ", as in the guard cluster" };
    let started = interlock_agent::check_start(&config, !args.offline).await.map_err(CliError::from);
    let summary = started.map(|()| format!("key {}{asked}", config.key));
    let mut findings = vec![Finding::of(AGENT, CONFIGURATION, &about, summary)];
    for warning in config.warnings() {
        let fix = "compare the file with the example of your chain in deploy/agent";
        findings.push(Finding::good(AGENT, "hooks", &about, warning).warning(fix, page));
    }
    findings.extend(expiries(AGENT, &config.tls, KeptFile::of_service(&config.state_dir)));
    findings.extend(check_process(AGENT, part.process.as_ref(), &[], None).await);
    Ok(findings)
}

/// Whether root or this user started the process.
fn is_trusted(process: u32) -> bool {
    let user = |process: &str| {
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
        Some(status.lines().find_map(|line| line.strip_prefix("Uid:"))?.split_whitespace().next()?.to_owned())
    };
    user(&process.to_string()).is_some_and(|id| id == "0" || Some(id) == user("self"))
}

async fn check_operator(part: &Part, args: &DoctorArgs) -> Result<Vec<Finding>, CliError> {
    let about = part.file.display();
    let named = OperatorArgs { config: Some(part.file.clone()) };
    let mut findings = vec![Finding::good(OPERATOR, CONFIGURATION, &about, operator::check(&part.file)?)];
    let (file, config) = operator::operator_config(&named)?;
    findings.extend(expiries(OPERATOR, &config.tls, KeptFile::beside(file.path())));
    if !args.offline {
        match confirmed_cluster(&named).await {
            Ok(cluster) => {
                findings.push(Finding::good(OPERATOR, "guard", about, cluster.summary()));
                findings.extend(cluster.problems.into_iter().map(|it| Finding::of_problem(OPERATOR, it)));
            }
            Err(error) => findings.push(Finding::of(OPERATOR, "guard", about, Err(error))),
        }
    }
    Ok(findings)
}

async fn confirmed_cluster(operator: &OperatorArgs) -> Result<status::ClusterView, CliError> {
    let cluster =
        status::ask(&operator::connect(operator).await?, Duration::ZERO, status::Detail::Few).await?;
    cluster.confirm().map(|()| cluster)
}

/// Certificates that must be renewed.
fn expiries(part: &'static str, tls: &TlsFiles, kept: KeptFile) -> Vec<Finding> {
    // If the files do not load, the check of the configuration has reported it.
    let Ok(material) = tls.load_with(kept) else { return Vec::new() };
    let now = unix_seconds(SystemTime::now());
    let fix = "run `interlock pki sign --all` on the machine of the CA; no restart is necessary";
    let expiries = material.status().expiries.into_iter();
    let finding = expiries.filter_map(|expiry| {
        let found = Finding::good(part, "certificate", tls.cert.display(), expiry.warning(now)?);
        let page = "InterlockCertificateExpires";
        let has_time = expiry.urgency(now)? == Urgency::Soon;
        Some(if has_time { found.warning(fix, page) } else { found.wrong(fix, page) })
    });
    finding.collect()
}

/// Checks a running service by its health page. For a stopped one, checks that its ports are free.
async fn check_process(
    part: &'static str,
    process: Option<&Process>,
    ports: &[Option<SocketAddr>],
    health: Option<SocketAddr>,
) -> Vec<Finding> {
    let Some(process) = process else {
        let unit = format!("interlock-{part}");
        let fix = format!("if it should run, see `systemctl status {unit}` and `journalctl -u {unit}`");
        let stopped =
            Finding::good(part, PROCESS, &unit, "it does not run").warning(&fix, "docs/operating/logs.md");
        let taken = ports.iter().flatten().filter_map(|address| {
            let error = TcpListener::bind(address).err()?;
            let fix = "stop the process that uses this address, or correct [listen]";
            Some(Finding::good(part, PORT, address, format!("cannot listen: {error}")).wrong(fix, "IL-0024"))
        });
        return std::iter::once(stopped).chain(taken).collect();
    };
    let mut findings = vec![Finding::good(part, PROCESS, process.id, "it runs")];
    if let Some(address) = health {
        findings.push(match check_health(address).await {
            Ok(()) => Finding::good(part, HEALTH, address, "ready"),
            Err(problem) => {
                let fix = "see the log of the service, and `interlock status`";
                Finding::good(part, HEALTH, address, problem).wrong(fix, "docs/operating/on-call.md")
            }
        });
    }
    findings
}

/// Reads the health page of a service on this machine. The error is the page, or the reason why there is none.
async fn check_health(address: SocketAddr) -> Result<(), String> {
    let host = match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        named => named,
    };
    let settings = Settings {
        authorities: None,
        certificate: None,
        timeout: HEALTH_TIMEOUT,
        answer_bytes_max: HEALTH_BYTES_MAX,
        reuse: false,
    };
    let target = format!("http://{}", SocketAddr::new(host, address.port())).parse::<Target>();
    let client =
        target.and_then(|target| Client::new(target, &settings)).map_err(|error| error.to_string())?;
    let answer = client.send(Request::get("/readyz")).await.map_err(|error| error.to_string())?;
    let text = answer.body.map(|body| String::from_utf8_lossy(&body).trim().replace('\n', "; "));
    let text = text.unwrap_or_else(|_| answer.status.to_string());
    // A process is ready although some of its keys cannot sign. The answer marks their checks.
    if answer.status == StatusCode::OK && !text.contains("[!]") { Ok(()) } else { Err(text) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_testkit::http_server::Server;

    #[test]
    fn a_certificate_is_a_warning_in_its_last_month_and_wrong_in_its_last_week() {
        let scratch = tempfile::tempdir().unwrap();
        let ca = crate::commands::pki::create_authority(scratch.path(), 100).unwrap();
        for (days, expected) in [(40, vec![]), (20, vec!["warning"]), (3, vec!["WRONG"])] {
            let identity = crate::commands::pki::parse_identity("signer", &format!("s{days}")).unwrap();
            let cert = crate::commands::pki::issue_certificate(scratch.path(), &identity, days).unwrap();
            let tls = TlsFiles { ca: ca.clone(), key: cert.with_extension("key"), cert };
            let results: Vec<&str> = expiries("signer", &tls, KeptFile::of_service(scratch.path()))
                .iter()
                .map(|found| found.result)
                .collect();
            assert_eq!(results, expected, "{days} days");
        }
    }

    #[tokio::test]
    async fn a_running_service_is_good_only_if_it_says_that_it_is_ready() {
        let process = Process { id: 1, directory: None, web3signer: None };
        for (answer, expected) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", "good"),
            ("HTTP/1.1 503 Service Unavailable\r\nContent-Length: 9\r\n\r\nno leader", "WRONG"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n[!] disk:", "WRONG"),
            ("", "WRONG"),
        ] {
            let server = Server::start(|_| answer.to_owned());
            let address = Some(server.address);
            let findings = check_process("node", Some(&process), &[address], address).await;
            assert_eq!(server.end()[0].what, "GET /readyz");
            let results: Vec<_> = findings.iter().map(|found| (found.check, found.result)).collect();
            assert_eq!(results, [(PROCESS, "good"), (HEALTH, expected)], "{findings:?}");
        }
    }

    #[tokio::test]
    async fn each_taken_port_of_a_stopped_service_is_wrong() {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [first, second] = listeners.each_ref().map(|listener| listener.local_addr().ok());
        let findings =
            check_process("node", None, &[first, None, "127.0.0.1:0".parse().ok(), second], None).await;
        let results: Vec<_> = findings.iter().map(|found| (found.check, found.result)).collect();
        assert_eq!(results, [(PROCESS, "warning"), (PORT, "WRONG"), (PORT, "WRONG")], "{findings:?}");
    }
}
