//! The allowed dependencies between crates, and external crates that only one crate may use.
//!
//! It reads cargo's metadata, so it also finds renamed and optional dependencies.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use interlock_testkit::json;
use serde_json::Value;

use super::{Problem, SourceFile};
use crate::{Outcome, cargo};

/// One crate of the workspace: its allowed dependencies on other crates, and additional ones for its tests.
struct Arrow {
    package: &'static str,
    dependencies: &'static [&'static str],
    for_tests: &'static [&'static str],
}

const fn arrow(
    package: &'static str,
    dependencies: &'static [&'static str],
    for_tests: &'static [&'static str],
) -> Arrow {
    Arrow { package, dependencies, for_tests }
}

const CORE: &str = "interlock-core";
const DEMO: &str = "interlock-demo";
const DEMOS: &str = "interlock-demos";
const REPORT: &str = "interlock-report";
const DOCUMENT: &str = "interlock-document";
const MESSAGES: &str = "interlock-messages";
const PERMIT: &str = "interlock-permit";
const GATE: &str = "interlock-gate";
const KEYSTORES: &str = "interlock-keystores";
const LEASE: &str = "interlock-lease";
const LEASE_ENGINE: &str = "interlock-lease-engine";
const HISTORY: &str = "interlock-history";
const PRIVVAL: &str = "interlock-privval";
const DISK: &str = "interlock-disk";
const HEALTH: &str = "interlock-health";
const PLANNER: &str = "interlock-planner";
const HOST: &str = "interlock-host";
const SHARES: &str = "interlock-shares";
const PROTO: &str = "interlock-proto";
const STORE: &str = "interlock-store";
const NODE: &str = "interlock-node";
const RESTORE: &str = "interlock-restore";
const CLIENT: &str = "interlock-client";
const SIGNER: &str = "interlock-signer";
const TOYCHAIN: &str = "interlock-toychain";
const TESTKIT: &str = "interlock-testkit";
const AGENT: &str = "interlock-agent";
const BEACON: &str = "interlock-beacon";
const CHAOS: &str = "interlock-chaos";
const BENCH: &str = "interlock-bench";
const TELEMETRY: &str = "interlock-telemetry";
const HTTP: &str = "interlock-http";
const WITNESS: &str = "interlock-witness";
const COMPARE: &str = "interlock-compare";
const TLS: &str = "interlock-tls";
const FUZZ: &str = "interlock-fuzz";
const COMMAND: &str = "interlock-command";
const CLI: &str = "interlock-cli";
const TURMOIL: &str = "interlock-turmoil";
const CHECKER: &str = "interlock-checker";

const ARROWS: [Arrow; 44] = [
    arrow(CORE, &[], &[]),
    arrow(DOCUMENT, &[], &[]),
    arrow(MESSAGES, &[CORE, PRIVVAL], &[TESTKIT]),
    arrow(HISTORY, &[CORE, DOCUMENT, GATE, MESSAGES, PRIVVAL], &[TESTKIT]),
    // A crate that depends on this one can create permits.
    arrow(PERMIT, &[CORE], &[]),
    arrow(PRIVVAL, &[HOST], &[TESTKIT]),
    arrow(DISK, &[], &[TESTKIT]),
    arrow(HOST, &[], &[TESTKIT]),
    arrow(SHARES, &[], &[]),
    arrow(HEALTH, &[CORE], &[]),
    arrow(PLANNER, &[CORE, HEALTH], &[DISK]),
    arrow(PROTO, &[CORE, HEALTH], &[]),
    arrow(STORE, &[CORE, DISK, HOST], &[TESTKIT]),
    arrow(HTTP, &[DOCUMENT, HOST], &[TLS]),
    arrow(TELEMETRY, &[DOCUMENT, HOST, HTTP], &[TESTKIT]),
    arrow(TLS, &[DISK, DOCUMENT, HOST, PROTO], &[TESTKIT]),
    arrow(
        NODE,
        &[CORE, DISK, HEALTH, HOST, PLANNER, PROTO, STORE, TELEMETRY, TLS],
        &[AGENT, CLIENT, TESTKIT],
    ),
    arrow(CLIENT, &[CORE, DISK, HEALTH, HOST, PERMIT, PROTO, TLS], &[NODE, STORE, TESTKIT]),
    arrow(GATE, &[CORE, DISK, MESSAGES, PERMIT, SHARES], &[HOST, PRIVVAL]),
    arrow(
        KEYSTORES,
        &[CORE, DISK, DOCUMENT, GATE, MESSAGES, SHARES, HOST, HTTP, CLIENT, HEALTH, PROTO, TELEMETRY, TLS],
        &[PRIVVAL, TESTKIT],
    ),
    // Programs of users link these crates, so they have no key stores. They must not create permits.
    arrow(LEASE, &[CORE, DOCUMENT, MESSAGES, GATE, DISK, CLIENT, PROTO, LEASE_ENGINE], &[]),
    arrow(LEASE_ENGINE, &[CORE, MESSAGES, GATE, DISK, HEALTH, HOST, CLIENT, PROTO, TELEMETRY], &[PRIVVAL]),
    // Not GATE, KEYSTORES or CLIENT: it reads what strangers send, so it must not sign or ask for approvals.
    arrow(WITNESS, &[CORE, MESSAGES, PRIVVAL, PROTO, HTTP, DOCUMENT, HOST, HEALTH], &[]),
    // Not PERMIT and not SHARES: this crate must not create permits or sign.
    arrow(
        SIGNER,
        &[
            CORE,
            DOCUMENT,
            MESSAGES,
            HISTORY,
            GATE,
            KEYSTORES,
            PRIVVAL,
            DISK,
            HEALTH,
            HOST,
            HTTP,
            CLIENT,
            PROTO,
            TELEMETRY,
            TLS,
            LEASE,
            LEASE_ENGINE,
            WITNESS,
        ],
        &[NODE, STORE, SHARES, TOYCHAIN, TESTKIT, CHECKER],
    ),
    arrow(AGENT, &[CORE, CLIENT, DISK, PROTO], &[TESTKIT]),
    arrow(TOYCHAIN, &[PRIVVAL], &[TESTKIT]),
    arrow(TESTKIT, &[CHECKER], &[]),
    arrow(BEACON, &[CORE, MESSAGES], &[TESTKIT]),
    // The crates that judge the product must not share code with it.
    arrow(CHECKER, &[], &[]),
    arrow(CHAOS, &[CHECKER, NODE, CORE, MESSAGES, TESTKIT, PRIVVAL, TOYCHAIN, HTTP], &[]),
    arrow(BENCH, &[CORE, PROTO, CLIENT, HTTP], &[]),
    // It runs beside the keys: no guard node, agent or toy chain.
    arrow(COMMAND, &[CORE, DOCUMENT, MESSAGES, HISTORY, DISK, PROTO, CLIENT, SIGNER, TELEMETRY, TLS], &[]),
    arrow(RESTORE, &[CORE, CLIENT, COMMAND, DISK, MESSAGES, NODE, SIGNER, STORE], &[]),
    arrow(REPORT, &[CORE, CLIENT, COMMAND, DISK, HEALTH, NODE, PROTO, SIGNER], &[]),
    // Not NODE and not SIGNER: it starts them as processes.
    arrow(DEMOS, &[CORE, CLIENT, COMMAND, HTTP, MESSAGES, PROTO, TOYCHAIN], &[]),
    arrow(
        CLI,
        &[
            CORE, DOCUMENT, MESSAGES, HISTORY, DISK, PROTO, NODE, CLIENT, SIGNER, AGENT, BENCH, CHAOS,
            CHECKER, COMMAND, TLS, HTTP, HEALTH, RESTORE, REPORT, DEMOS,
        ],
        &[GATE, HOST, LEASE, PRIVVAL, STORE, TESTKIT, TOYCHAIN],
    ),
    arrow(COMPARE, &[BENCH, MESSAGES, CORE, CLIENT, HOST, LEASE, PROTO, TLS, TESTKIT], &[]),
    arrow(
        "chaos-tests",
        &[CORE, TESTKIT],
        &[CORE, NODE, CLIENT, SIGNER, STORE, DISK, GATE, PROTO, PRIVVAL, TOYCHAIN, TESTKIT, CHECKER, CHAOS],
    ),
    arrow("interlock-model", &[CORE], &[]),
    arrow(
        TURMOIL,
        &[
            CORE, DISK, HOST, PROTO, STORE, NODE, CLIENT, SIGNER, HTTP, TLS, TOYCHAIN, CHECKER, CHAOS,
            TESTKIT, MESSAGES, PRIVVAL, SHARES, HEALTH, RESTORE,
        ],
        &[],
    ),
    arrow(
        FUZZ,
        &[
            TOYCHAIN, CORE, MESSAGES, HISTORY, PRIVVAL, PROTO, STORE, DISK, NODE, SIGNER, TLS, SHARES,
            CLIENT, GATE, KEYSTORES, WITNESS,
        ],
        &[],
    ),
    arrow("xtask", &[TESTKIT, CHAOS, BEACON, PRIVVAL, TOYCHAIN], &[]),
    arrow("xtask-launcher", &[], &[]),
    arrow(DEMO, &[CLI, HOST, LEASE], &[]),
];

/// External crates that only the listed crates may use. This includes their tests.
const HOMES: [(&str, &[&str]); 10] = [
    ("openraft", &[STORE, NODE]),
    ("sled", &[STORE]),
    ("prost", &[PROTO, CLIENT, PRIVVAL, WITNESS, COMPARE, FUZZ]),
    ("tonic-prost", &[PROTO]),
    ("tonic-prost-build", &[PROTO]),
    ("protox", &[PROTO, NODE]),
    ("tonic", &[PROTO, NODE, CLIENT, COMPARE, KEYSTORES, TLS, TURMOIL]),
    // A program that links the second crate replaces the clock and the random numbers of its whole process.
    ("turmoil", &[HOST, TURMOIL]),
    ("mad-turmoil", &[TURMOIL]),
    (
        "ed25519-dalek",
        &[GATE, KEYSTORES, LEASE, LEASE_ENGINE, SIGNER, PRIVVAL, TOYCHAIN, TESTKIT, CHECKER, FUZZ, SHARES],
    ),
];

/// The feature of [`HOST`] for simulated hosts.
const SIMULATION: &str = "simulation";

/// The allowed dependencies of `core`. None of them reads a clock, a file, a socket or random numbers.
const CORE_MAY_USE: [&str; 3] = ["minicbor", "sha2", "thiserror"];

/// A crate of the workspace, from cargo's metadata.
#[derive(Debug, Clone)]
pub(super) struct Package {
    name: String,
    manifest: String,
    dependencies: Vec<Dependency>,
}

#[derive(Debug, Clone)]
struct Dependency {
    name: String,
    for_tests: bool,
    features: Vec<String>,
}

/// Reads the crates of the workspace and their dependencies from cargo.
pub(super) fn read_workspace(root: &Path) -> Outcome<Vec<Package>> {
    let arguments = ["metadata", "--format-version", "1", "--no-deps", "--offline"];
    let output = cargo().args(arguments).current_dir(root).output()?;
    if !output.status.success() {
        return Err(format!("cargo metadata failed: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    json::array(&metadata, "/packages")?.iter().map(|package| read_package(package, root)).collect()
}

fn read_package(package: &Value, root: &Path) -> Outcome<Package> {
    let manifest = Path::new(json::text(package, "/manifest_path")?).strip_prefix(root)?;
    let mut dependencies = Vec::new();
    for dependency in json::array(package, "/dependencies")? {
        let for_tests = dependency.get("kind").and_then(Value::as_str) == Some("dev");
        let features = json::array(dependency, "/features")?.iter().filter_map(Value::as_str);
        let features = features.map(str::to_owned).collect();
        dependencies.push(Dependency {
            name: json::text(dependency, "/name")?.to_owned(),
            for_tests,
            features,
        });
    }
    Ok(Package {
        name: json::text(package, "/name")?.to_owned(),
        manifest: manifest.to_string_lossy().into_owned(),
        dependencies,
    })
}

pub(super) fn check(packages: &[Package]) -> Vec<Problem> {
    let names: BTreeSet<&str> = packages.iter().map(|package| package.name.as_str()).collect();
    let mut problems = Vec::new();
    for package in packages {
        let Some(arrow) = ARROWS.iter().find(|arrow| arrow.package == package.name) else {
            let message = format!("crate {} is not in the list of arrows; place it there", package.name);
            problems.push(Problem::new(&package.manifest, 1, message));
            continue;
        };
        for dependency in &package.dependencies {
            let verdict = if names.contains(dependency.name.as_str()) {
                inside(arrow, dependency)
            } else {
                outside(arrow, dependency)
            };
            problems.extend(verdict.map(|message| Problem::new(&package.manifest, 1, message)));
        }
    }
    problems.extend(toychain_reaches_core(packages));
    problems.extend(packages.iter().filter_map(simulates));
    problems
}

/// No released program can simulate its host. So only the simulation may enable that feature, and the demo, which
/// shares its build. No other crate may depend on these two.
fn simulates(package: &Package) -> Option<Problem> {
    let asks = |dependency: &&Dependency| {
        dependency.name == HOST && dependency.features.iter().any(|feature| feature == SIMULATION)
    };
    let may_ask = [TURMOIL, DEMO].contains(&package.name.as_str());
    let asks = !may_ask && package.dependencies.iter().any(|dependency| asks(&dependency));
    let message = format!("only {TURMOIL} may ask for the feature {SIMULATION} of {HOST}");
    asks.then(|| Problem::new(&package.manifest, 1, message))
}

fn inside(arrow: &Arrow, dependency: &Dependency) -> Option<String> {
    let name = dependency.name.as_str();
    // A crate's own tests may enable its features.
    let in_tests = dependency.for_tests && (arrow.for_tests.contains(&name) || name == arrow.package);
    let allowed = arrow.dependencies.contains(&name) || in_tests;
    let allowed_text = arrow.dependencies.join(", ");
    (!allowed).then(|| {
        format!("{} may not depend on {name}; allowed inside the workspace: [{allowed_text}]", arrow.package)
    })
}

fn outside(arrow: &Arrow, dependency: &Dependency) -> Option<String> {
    let name = dependency.name.as_str();
    if arrow.package == CORE && !dependency.for_tests && !CORE_MAY_USE.contains(&name) {
        let allowed = CORE_MAY_USE.join(", ");
        return Some(format!("the rule book may not depend on {name}; allowed: [{allowed}]"));
    }
    let (_, homes) = HOMES.iter().find(|(home, _)| *home == name)?;
    (!homes.contains(&arrow.package))
        .then(|| format!("{} may not depend on {name}; only {} may", arrow.package, homes.join(", ")))
}

/// The toy chain judges Interlock independently, so it must not depend on `core`, even indirectly.
fn toychain_reaches_core(packages: &[Package]) -> Option<Problem> {
    let graph: BTreeMap<&str, &Package> =
        packages.iter().map(|package| (package.name.as_str(), package)).collect();
    let mut paths = vec![vec![TOYCHAIN]];
    let mut seen = BTreeSet::new();
    while let Some(path) = paths.pop() {
        let last = *path.last().expect("a path starts with the toy chain");
        if last == CORE {
            let message = format!("the toy chain must not link {CORE}: {}", path.join(" -> "));
            return Some(Problem::new(&graph[TOYCHAIN].manifest, 1, message));
        }
        let Some(package) = graph.get(last).filter(|_| seen.insert(last)) else { continue };
        for dependency in package.dependencies.iter().filter(|dependency| !dependency.for_tests) {
            let mut longer = path.clone();
            longer.push(&dependency.name);
            paths.push(longer);
        }
    }
    None
}

/// Without std, the compiler refuses every clock, file and socket in `core`.
pub(super) fn check_core_is_no_std(files: &[SourceFile]) -> Vec<Problem> {
    let mut problems = Vec::new();
    let root = "crates/core/src/lib.rs";
    match files.iter().find(|file| file.path == root) {
        None => problems.push(Problem::new(root, 1, "the rule book has no root file")),
        Some(file) if !file.text.lines().any(|line| line.trim_end() == "#![no_std]") => {
            problems.push(Problem::new(root, 1, "add `#![no_std]`; a condition around it does not count"));
        }
        Some(_) => {}
    }
    for file in files.iter().filter(|file| file.path.starts_with("crates/core/src/")) {
        let mut above = "";
        for (index, line) in file.text.lines().map(str::trim).enumerate() {
            if line.starts_with("extern crate std") && above != "#[cfg(test)]" {
                problems.push(Problem::new(
                    &file.path,
                    index + 1,
                    "std is for tests only; put `#[cfg(test)]` above",
                ));
            }
            above = line;
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, dependencies: &[&str]) -> Package {
        let dependencies = dependencies.iter().map(|name| {
            let (name, features) = match name.split_once('+') {
                Some((name, feature)) => (name, vec![feature.to_owned()]),
                None => (*name, Vec::new()),
            };
            let (name, for_tests) = name.strip_prefix("test:").map_or((name, false), |name| (name, true));
            Dependency { name: name.to_owned(), for_tests, features }
        });
        Package {
            name: name.to_owned(),
            manifest: format!("{name}.toml"),
            dependencies: dependencies.collect(),
        }
    }

    fn found(packages: &[Package]) -> Vec<String> {
        check(packages).iter().map(Problem::to_string).collect()
    }

    #[test]
    fn arrows_that_point_inward_pass() {
        let packages = [
            package(CORE, &["minicbor", "test:proptest"]),
            package(PRIVVAL, &["prost", "ed25519-dalek"]),
            package(TOYCHAIN, &[PRIVVAL, "test:interlock-testkit", "test:interlock-toychain"]),
            package(TESTKIT, &["serde_json"]),
        ];
        assert_eq!(found(&packages), [""; 0]);
    }

    #[test]
    fn each_forbidden_arrow_is_flagged() {
        for (name, dependency, part) in [
            (CORE, "tokio", "the rule book may not depend on tokio"),
            (
                CLIENT,
                "openraft",
                "interlock-client may not depend on openraft; only interlock-store, interlock-node may",
            ),
            (NODE, "sled", "interlock-node may not depend on sled"),
            (NODE, "test:prost", "interlock-node may not depend on prost"),
            (CLI, "ed25519-dalek", "interlock-cli may not depend on ed25519-dalek"),
            ("stranger", "serde", "crate stranger is not in the list of arrows"),
        ] {
            let found = found(&[package(name, &[dependency])]);
            assert!(found.len() == 1 && found[0].contains(part), "{name} -> {dependency}: {found:?}");
        }
        let found = found(&[package(TESTKIT, &[CORE]), package(CORE, &[])]);
        assert!(found[0].contains("interlock-testkit may not depend on interlock-core"), "{found:?}");
    }

    #[test]
    fn the_toy_chain_may_not_reach_the_rules_by_a_detour() {
        let packages = [package(TOYCHAIN, &[PRIVVAL]), package(PRIVVAL, &[CORE]), package(CORE, &[])];
        let found = found(&packages);
        let detour = "interlock-toychain -> interlock-privval -> interlock-core";
        assert!(found.iter().any(|problem| problem.contains(detour)), "{found:?}");
    }

    #[test]
    fn only_the_simulation_may_ask_for_simulated_hosts() {
        assert_eq!(found(&[package(TURMOIL, &["interlock-host+simulation"]), package(HOST, &[])]), [""; 0]);
        assert_eq!(found(&[package(NODE, &["interlock-host+grpc"]), package(HOST, &[])]), [""; 0]);
        for asks in ["interlock-host+simulation", "test:interlock-host+simulation"] {
            let found = found(&[package(NODE, &[asks]), package(HOST, &[])]);
            let flagged = found.iter().any(|problem| problem.contains("may ask for the feature simulation"));
            assert!(flagged, "{asks}: {found:?}");
        }
    }

    #[test]
    fn the_rule_book_must_be_no_std() {
        let file =
            |text: &str| SourceFile { path: "crates/core/src/lib.rs".to_owned(), text: text.to_owned() };
        assert_eq!(check_core_is_no_std(&[file("//! x\n#![no_std]\n#[cfg(test)]\nextern crate std;\n")]), []);
        assert_eq!(check_core_is_no_std(&[file("//! x\n#![cfg_attr(not(test), no_std)]\n")]).len(), 1);
        assert_eq!(check_core_is_no_std(&[file("//! x\n#![no_std]\nextern crate std;\n")])[0].line, 3);
        assert_eq!(check_core_is_no_std(&[]).len(), 1);
    }
}
