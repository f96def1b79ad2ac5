//! `cargo xtask helm`: the Helm chart. Helm checks it and renders the examples. A real API server accepts the result.
//! Then the pods run as processes until their keys sign.
//!
//! Not tested: a container runtime and the kinds of the Prometheus operator. Network policies are read, not enforced.

mod budgets;
mod cluster;
mod keys;
mod pod;
mod software;
mod split;
mod team;
mod trial;
mod validators;
mod values;

use std::path::Path;

use interlock_testkit::program;

use crate::{Outcome, workspace_root};
use cluster::Cluster;

const CHART: &str = "deploy/helm/interlock";
const EXAMPLES: &str = "deploy/helm/examples";

/// `Some`: what could not be tested here.
pub(crate) fn run() -> Outcome<Option<String>> {
    let programs = match software::find()? {
        Ok(programs) => programs,
        Err(missing) => return Ok(Some(format!("not on this machine: {missing}"))),
    };
    values::check(&programs)?;
    budgets::check(&programs)?;
    if !rustix::process::geteuid().is_root() {
        return Ok(Some("only root can run the pods".to_owned()));
    }
    let interlock = program::interlock();
    let home = workspace_root().join("target/helm-test").join(std::process::id().to_string());
    let tried = pods(&programs, interlock, &home);
    let missing = tried.map_err(|error| format!("{error}\nlogs are kept in {}", home.display()))?;
    std::fs::remove_dir_all(&home)?;
    Ok(missing)
}

fn pods(programs: &Path, interlock: &Path, home: &Path) -> Outcome<Option<String>> {
    let cluster = Cluster::start(programs, interlock, &home.join("cluster"))?;
    let missing = values::accepted(programs, &cluster)?;
    let lab = trial::network()?;
    keys::cometbft((&cluster, &lab, interlock), home)?;
    keys::ethereum((&cluster, &lab, interlock), home)?;
    split::run((&cluster, &lab, interlock), home)?;
    team::run((&cluster, &lab, interlock), home)?;
    team::check_certificate(programs, interlock)?;
    keys::tezos((&cluster, &lab, interlock), home)?;
    Ok(missing)
}
