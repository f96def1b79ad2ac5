//! Disruption budgets of the chart: a drain takes one pod of a kind at a time, and none that a key cannot spare.

use std::path::Path;

use interlock_testkit::wait::Seen;
use serde_json::json;

use super::cluster::{Cluster, wait_slowly};
use super::trial::{RELEASE, Trial};
use super::values::render;
use crate::Outcome;

/// With this setting, [`drain`] can keep new pods from being created.
pub(super) const REFUSABLE: &str =
    r#"guard.pod.priorityClassName="refusable",signerDefaults.pod.priorityClassName="refusable""#;
/// An example, settings, and the `minAvailable` of guard nodes and signers, if they have a budget.
const BUDGETS: [(&str, &str, &[u8]); 10] = [
    ("cosmos.yaml", r#"guard.nodes=[{"id":1}]"#, &[1]),
    ("cosmos.yaml", r#"guard.nodes=[{"id":1},{"id":2}],signers=[]"#, &[2]),
    ("cosmos.yaml", r#"guard.nodes=[{"id":1},{"id":2},{"id":3},{"id":4,"joins":true}]"#, &[3, 1]),
    ("cosmos.yaml", r#"guard.nodes=[{"id":1},{"id":2},{"id":3},{"id":4},{"id":5}]"#, &[4, 1]),
    ("three-clusters.yaml", "guard.here=[1]", &[]),
    ("three-clusters.yaml", "guard.here=[1,2]", &[1]),
    ("split.yaml", "guard.here=[]", &[2, 2]),
    ("split.yaml", "signers[0].config.key[0].store.threshold=3", &[2, 3]),
    ("team.yaml", "guard.here=[]", &[4]),
    ("team.yaml", "signers[4].config.key[1].store.threshold=3", &[5]),
];

pub(super) fn check(programs: &Path) -> Outcome<()> {
    for (example, settings, expected) in BUDGETS {
        let objects = render(programs, &[example], settings)?;
        let numbers = objects.lines().filter_map(|line| line.strip_prefix("  minAvailable: "));
        let found = numbers.map(str::parse).collect::<Result<Vec<u8>, _>>()?;
        if found != expected {
            return Err(
                format!("{example} with {settings} has the budgets {found:?}, not {expected:?}").into()
            );
        }
    }
    Ok(())
}

/// Creates what pods with [`REFUSABLE`] need.
pub(super) fn allow_pods(cluster: &Cluster) -> Outcome<()> {
    let class = json!({
        "apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "refusable"}, "value": 1,
    });
    cluster.apply("default", vec![class])
}

/// Of three guard nodes and three signers, only one each is evicted while Kubernetes creates no new pods. A drain can
/// cause that, if it evicts an admission webhook.
pub(super) fn drain(trial: &Trial<'_>) -> Outcome<()> {
    let (cluster, namespace) = (trial.cluster, trial.namespace);
    cluster.kubectl(&["delete", "priorityclass", "refusable"])?;
    trial.report(true)?;
    for (kind, first, second) in [("guard", "1", "2"), ("signer", "alpha", "beta")] {
        let budget = format!("{RELEASE}-{kind}");
        let wait_for = |field: &str, expected: &str| {
            let output = format!("--output=jsonpath={{.status.{field}}}");
            wait_slowly(field, || {
                match cluster.kubectl(&["get", "pdb", &budget, "--namespace", namespace, &output]) {
                    Ok(found) if found == expected => Seen::Done(()),
                    other => Seen::Pending(format!("{other:?}")),
                }
            })
        };
        wait_for("disruptionsAllowed", "1")?;
        let first = format!("{budget}-{first}-0");
        cluster.evict(namespace, &first)?;
        cluster.ended(namespace, &first)?;
        wait_for("expectedPods", "2")?;
        match cluster.evict(namespace, &format!("{budget}-{second}-0")) {
            Err(error) if error.to_string().contains("disruption budget") => {}
            other => return Err(format!("the budget did not keep a second {kind}: {other:?}").into()),
        }
    }
    Ok(())
}
