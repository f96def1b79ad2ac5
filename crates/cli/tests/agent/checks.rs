//! What `interlock doctor` finds in the configuration of an agent, and what an agent passes to its hooks.

use crate::world::{TTL_MS, World, interlock, run_mode};
use std::process::Command;

#[test]
fn a_running_agent_is_checked_as_its_start_would_be_and_its_hooks_know_the_cluster() {
    let world = World::start(1);
    let mut setup = run_mode();
    setup.sections += "[hooks.on_standby]\ncommand = [\"sh\", \"DIR/told.sh\"]\n";
    setup.files.push((
        "told.sh",
        "echo \"$INTERLOCK_CLUSTER $INTERLOCK_KEY $INTERLOCK_SIGNER\" > DIR/told\n".to_owned(),
    ));
    setup.files.push(("systemctl", "#!/bin/sh\necho not-found\n".to_owned()));
    setup.files.push(("crlf", "#!/bin/sh\r\n".to_owned()));
    let alpha = world.host("alpha", &setup);
    let told = || std::fs::read_to_string(alpha.directory.join("told")).unwrap_or_default();
    world.wait("the hook", |_| told().ends_with('\n'));
    assert_eq!(told(), format!("{} val alpha\n", world.cluster_id));

    let good = std::fs::read_to_string(alpha.directory.join("agent.toml")).unwrap();
    let finding = |text: &str, flags: &[&str]| {
        let file = alpha.directory.join("checked.toml");
        std::fs::write(&file, text).unwrap();
        let mut doctor = Command::new(interlock());
        let output =
            doctor.args(["doctor", "--output", "json", "--agent"]).arg(file).args(flags).output().unwrap();
        let findings: Vec<serde_json::Value> = serde_json::from_slice(&output.stdout).unwrap();
        let found = findings
            .iter()
            .find(|found| found["part"] == "agent" && found["check"] == "configuration")
            .unwrap();
        (found["result"] == "good", found.to_string())
    };
    let (is_good, found) = finding(&good, &[]);
    assert!(is_good, "{found}");
    let (before_process, _) = good.split_once("[process]").unwrap();
    let unit = format!(
        "{before_process}[unit]\nname = \"none\"\nsystemctl = {:?}\n",
        alpha.directory.join("systemctl").to_str().unwrap()
    );
    let verify = |script: &str, limit_ms: u32| {
        format!("{good}[hooks.verify]\ncommand = [\"sh\", \"-c\", {script:?}]\nlimit_ms = {limit_ms}\n")
    };
    world.run("pki issue --dir pki --role signer --name gamma");
    for (text, problem, is_found_offline) in [
        (good.replace(&format!("ttl_ms = {TTL_MS}"), "ttl_ms = 9000"), "must be equal", false),
        (good.replace(&world.cluster_id, &"09".repeat(16)), "but this agent trusts", false),
        (good.replace("signer-alpha", "signer-gamma"), "not registered", false),
        (good.replace("signer-alpha", "operator-ops"), "needs a signer certificate", true),
        (good.replace("stop_ms = 500", "stop_ms = 0"), "stop_ms is 0", true),
        (unit, "does not exist", true),
        (good.replace("[\"sh\", ", "[\"no-such-shell\", "), "no-such-shell is missing", true),
        (good.replace("[\"sh\", ", &format!("[{:?}, ", alpha.directory.join("crlf"))), "CRLF", true),
        (verify("echo wrong key; exit 1", 30_000), "wrong key", true),
        (verify("sleep 600", 1), "no result after 1 ms", true),
    ] {
        let (is_good, found) = finding(&text, &[]);
        assert!(!is_good && found.contains(problem), "{problem}: {found}");
        assert_eq!(finding(&text, &["--offline"]).0, !is_found_offline, "{problem}");
    }
}
