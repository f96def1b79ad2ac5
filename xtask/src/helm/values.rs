//! Values of the chart: the examples make objects that a Kubernetes cluster accepts, and wrong values a clear error.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::json;
use interlock_testkit::process::run_to_end;
use serde_json::Value;

use super::cluster::{Cluster, helm};
use super::{CHART, EXAMPLES};
use crate::{Outcome, workspace_root};

/// Each set of examples, as an operator would use them.
const SETS: [&[&str]; 9] = [
    &["cosmos.yaml"],
    &["split.yaml"],
    &["team.yaml"],
    &["tezos.yaml"],
    &["three-clusters.yaml", "split-three-clusters.yaml"],
    &["ethereum.yaml"],
    &["three-clusters.yaml"],
    &["cosmos.yaml", "monitored.yaml"],
    &["ethereum.yaml", "monitored.yaml"],
];
/// A setting that is wrong in `cosmos.yaml`, as JSON, and a part of its error.
const WRONG: [(&str, &str); 14] = [
    (r#"image.repository="""#, "image.repository is missing"),
    (r#"clusterId="""#, "clusterId is missing"),
    (r#"clusterId="abc""#, "'/clusterId'"),
    ("guard.nods=3", "'nods' not allowed"),
    ("guard.config.node_id=4", "'node_id' not allowed"),
    (r#"guard.nodes=[{"id":1},{"id":1}]"#, "an ID is repeated"),
    (r#"guard.nodes=[{"id":0}]"#, "'/guard/nodes/0/id'"),
    (r#"guard.nodes=[{"id":1,"host":"a b"}]"#, "'/guard/nodes/0/host'"),
    ("guard.here=[1]", "node 1 needs a host"),
    ("guard.here=[7]", "node 7 is not in guard.nodes"),
    (r#"signers[1].name="alpha""#, "a name is repeated"),
    (r#"signers[0].config.key[0].node[0].address="validator:1""#, "'/signers/0/config/key/0/node/0/address'"),
    (r#"signers[0].config.ethereum={"network":"mainnet"}"#, "'/signers/0/config'"),
    ("monitoring.serviceMonitor=true", "needs monitoring.tokenSecret"),
];
/// The same for `split.yaml`.
const WRONG_SPLIT: [(&str, &str); 9] = [
    (
        r#"signers[1].secrets=["interlock-share-alpha"]"#,
        "signer beta can read its Secret interlock-share-alpha",
    ),
    (r#"guard.secrets=["interlock-share-beta"]"#, "the guard nodes can read its Secret interlock-share-beta"),
    (
        r#"signerDefaults.volumes=[{"name":"all","projected":{"sources":[{"secret":{"name":"shares"}}]}}]"#,
        "can read its Secret shares",
    ),
    (
        r#"signerDefaults.volumes=[{"name":"all","secret":{"secretName":"shares"}}]"#,
        "can read its Secret shares",
    ),
    ("signers[0].config.key[0].store.threshold=1", "has threshold 1 and 3 signers"),
    ("signers[0].config.key[0].store.threshold=4", "has threshold 4 and 3 signers"),
    (r#"signers[0].config.key[0].name="other""#, "has threshold 2 and 1 signers"),
    (r#"signers[0].config.key[0].protocol="tezos""#, "'/signers/0/config/key/0/protocol'"),
    (r#"signers[0].config.listen.cosigners="127.0.0.1:7405""#, "'/signers/0/config/listen/cosigners'"),
];
/// The same for `tezos.yaml`.
const WRONG_TEZOS: [(&str, &str); 6] = [
    ("signers[0].config.tezos.any_client=false", "say who can sign"),
    (r#"signers[0].config.tezos.listen="127.0.0.1:6732""#, "'/signers/0/config/tezos/listen'"),
    (
        r#"signers[0].config.key[0].node=[{"name":"a","address":"tcp://a:1"}]"#,
        "'/signers/0/config/key/0/node'",
    ),
    (r#"signers[0].config.key[0].protocol="cometbft""#, "missing property 'node'"),
    (r#"signers[1].config.key[0].name="Baker""#, "would have the same Service"),
    (r#"signers[0].config.cosigner=[{"name":"beta","address":"b:7405"}]"#, "only for split keys"),
];
/// The same for `team.yaml`.
const WRONG_TEAM: [(&str, &str); 7] = [
    ("guard.here=[1]", "this release runs no guard node"),
    (r#"guard.nodes=[{"id":1}]"#, "node 1 needs a host"),
    (
        r#"signers[4].config.key[1].cosigner=[{"name":"far","address":"far:7405"}]"#,
        "osmosis has threshold 2 and 4",
    ),
    (r#"signers[0].config.key[0].cosigner=[],signers[0].config.key[0].store.kind="vault""#, "is not split"),
    (r#"certificates.teams=[{"name":"a","role":"operator","keys":["a"]}]"#, "needs certificates.issuer"),
    (r#"certificates.teams=[{"name":"a","role":"operator","keys":[]}]"#, "'/certificates/teams/0/keys'"),
    (r#"certificates.teams=[{"name":"a","role":"backup","keys":["a"]}]"#, "'/certificates/teams/0/role'"),
];
/// Files of the chart that are links to their only source.
const LINKS: [(&str, &str); 3] = [
    ("alerts.yml", "deploy/prometheus/alerts.yml"),
    ("rules.yml", "deploy/prometheus/rules.yml"),
    ("dashboard.json", "deploy/grafana/interlock.json"),
];
/// The module with the type of certificates.
const CERT_MANAGER: &str = "github.com/cert-manager/cert-manager@v1.19.1";
const CERTIFICATES: &str = "deploy/crds/cert-manager.io_certificates.yaml";

fn chart() -> String {
    workspace_root().join(CHART).display().to_string()
}

/// The options for Helm that select these examples.
fn select(examples: &[&str]) -> Vec<String> {
    let path = |example| workspace_root().join(EXAMPLES).join(example).display().to_string();
    examples.iter().flat_map(|example| ["--values".to_owned(), path(example)]).collect()
}

fn run(programs: &Path, command: &[&str], options: &[String]) -> Outcome<String> {
    let options: Vec<&str> = options.iter().map(String::as_str).collect();
    helm(programs, &[command, &options].concat())
}

/// The objects of examples with more settings, in JSON.
pub(super) fn render(programs: &Path, examples: &[&str], settings: &str) -> Outcome<String> {
    run(programs, &["template", "interlock", &chart(), "--set-json", settings], &select(examples))
}

pub(super) fn check(programs: &Path) -> Outcome<()> {
    let (root, chart) = (workspace_root(), chart());
    for (link, source) in LINKS {
        let found = fs::canonicalize(root.join(CHART).join("files").join(link))?;
        if found != fs::canonicalize(root.join(source))? {
            return Err(format!("{CHART}/files/{link} must be a link to {source}").into());
        }
    }
    let version = format!("appVersion: {}", env!("CARGO_PKG_VERSION"));
    if !fs::read_to_string(root.join(CHART).join("Chart.yaml"))?.lines().any(|line| line == version) {
        return Err(format!("{CHART}/Chart.yaml must have the line {version:?}").into());
    }
    for examples in SETS {
        run(programs, &["lint", "--strict", &chart], &select(examples))?;
    }
    for (example, wrong) in [
        ("cosmos.yaml", &WRONG[..]),
        ("split.yaml", &WRONG_SPLIT),
        ("tezos.yaml", &WRONG_TEZOS),
        ("team.yaml", &WRONG_TEAM),
    ] {
        for (setting, expected) in wrong {
            match render(programs, &[example], setting) {
                Ok(_) => return Err(format!("the chart accepts {setting}").into()),
                Err(error) if error.to_string().contains(expected) => {}
                Err(error) => return Err(format!("{setting}: no {expected:?} in {error}").into()),
            }
        }
    }
    Ok(())
}

/// The API server checks the objects of all examples. `Some`: what it could not check.
pub(super) fn accepted(programs: &Path, cluster: &Cluster) -> Outcome<Option<String>> {
    let certificates = certificate_type();
    if let Ok(file) = &certificates {
        cluster.kubectl(&["apply", "--filename", &file.display().to_string()])?;
        cluster.kubectl(&["wait", "--for=condition=Established", "crd", "--all", "--timeout=30s"])?;
    }
    let file = std::env::temp_dir().join(format!("interlock-helm-{}.yaml", std::process::id()));
    for examples in SETS {
        let is_monitored = examples.contains(&"monitored.yaml");
        if is_monitored && certificates.is_err() {
            continue;
        }
        fs::write(&file, run(programs, &["template", "interlock", &chart()], &select(examples))?)?;
        let path = file.display().to_string();
        let created = cluster.kubectl(&[
            "create",
            "--dry-run=server",
            "--validate=strict",
            "--output=json",
            "--filename",
            &path,
        ]);
        fs::remove_file(&file)?;
        if is_monitored {
            monitored(&created?)?;
        } else {
            created?;
        }
    }
    Ok(certificates.err().map(|error| {
        eprintln!("{error}");
        format!("not on this machine: {CERT_MANAGER}, with the type of certificates")
    }))
}

fn certificate_type() -> Outcome<PathBuf> {
    let downloaded =
        run_to_end(Command::new("go").args(["mod", "download", "-json", CERT_MANAGER]).current_dir("/"))?;
    Ok(Path::new(json::text(&serde_json::from_str(&downloaded)?, "/Dir")?).join(CERTIFICATES))
}

/// All rules and the whole dashboard must be there.
fn monitored(created: &str) -> Outcome<()> {
    let objects = serde_json::Deserializer::from_str(created).into_iter::<Value>();
    let objects = objects.collect::<Result<Vec<_>, _>>()?;
    let of_kind = |kind: &str, name: &str| {
        let found = objects.iter().find(|one| one["kind"] == kind && one["metadata"]["name"] == name);
        found.ok_or_else(|| format!("the chart makes no {kind} {name}"))
    };
    let rules = of_kind("PrometheusRule", "interlock")?.to_string();
    for (_, source) in &LINKS[..2] {
        let text = fs::read_to_string(workspace_root().join(source))?;
        let names = text
            .lines()
            .filter_map(|line| line.trim().strip_prefix("- ")?.split_once(": "))
            .filter(|(field, _)| ["alert", "record", "name"].contains(field));
        for (field, name) in names {
            if !rules.contains(&format!("{field:?}:{name:?}")) {
                return Err(format!("the PrometheusRule lacks {field} {name} of {source}").into());
            }
        }
    }
    let dashboard = &of_kind("ConfigMap", "interlock-dashboard")?["data"]["interlock.json"];
    if dashboard.as_str() != Some(&fs::read_to_string(workspace_root().join(LINKS[2].1))?) {
        return Err(format!("the dashboard differs from {}", LINKS[2].1).into());
    }
    Ok(())
}
