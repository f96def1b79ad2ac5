//! Planned actions of operators.

use crate::host::{Host, signal};
use crate::world::{World, identity_mode, run_mode};
use rustix::process::Signal;
use std::time::Duration;

#[test]
fn an_agent_that_is_told_to_end_gives_the_lease_back_first() {
    for setup in [run_mode(), identity_mode()] {
        let world = World::start(1);
        let (mut alpha, _beta) = world.pair(&setup);
        assert!(alpha.agent.terminate(Duration::from_secs(60)).unwrap().success());
        let log = alpha.log();
        assert!(log.contains("outcome=Released"), "{log}");
        world.moved_to("beta");
    }
}

#[test]
fn a_host_that_steps_down_stands_by_and_takes_over_again() {
    let world = World::start(1);
    let (alpha, beta) = world.pair(&identity_mode());
    signal(alpha.agent.id(), Signal::USR1);
    world.moved_to("beta");
    signal(beta.agent.id(), Signal::USR1);
    world.moved_to("alpha");
}

#[test]
fn failover_drill_and_maintenance_stop_the_old_host_before_the_new_one_starts() {
    for setup in [run_mode(), identity_mode()] {
        let world = World::start(1);
        let run =
            |line: &str| world.try_run(&format!("{line} --config operator.toml --reason test --output json"));
        let until_ready = |name: &str| {
            let show = |world: &World| world.run("key show val --config operator.toml");
            world.wait("a ready standby", |world| show(world).contains(&format!("{name} is ready")));
        };
        let alpha = world.host("alpha", &setup);
        world.wait_until_signs("alpha");
        assert!(run("failover val --force").unwrap_err().contains("no standby is ready"));
        assert!(!alpha.log().contains("step_down"), "{}", alpha.log());

        let _beta = world.host("beta", &setup);
        until_ready("beta");
        assert!(run("failover val --to beta").unwrap().contains("gave-back"));
        world.moved_to("beta");

        until_ready("alpha");
        let drill: serde_json::Value = serde_json::from_str(&run("drill val").unwrap()).unwrap();
        assert!(drill["there"]["active_ms"].is_u64() && drill["back"]["active_ms"].is_u64(), "{drill}");

        until_ready("alpha");
        run("failover --all-from beta").unwrap();
        world.moved_to("alpha");
    }
}

#[test]
fn a_drill_fails_if_the_validator_of_the_standby_does_not_become_active() {
    let world = World::start(1);
    let _alpha = world.host("alpha", &run_mode());
    world.wait_until_signs("alpha");
    let mut broken = run_mode();
    broken.sections += "[hooks.on_gain]\ncommand = [\"false\"]\n";
    let _beta = world.host("beta", &broken);
    world.wait("beta", |world| world.run("key show val --config operator.toml").contains("beta is ready"));
    let error = world.try_run("drill val --config operator.toml").unwrap_err();
    assert!(error.contains("beta got the lease, but lost it before its validator was active"), "{error}");
    world.moved_to("alpha");
}

#[test]
fn a_frozen_key_is_active_nowhere() {
    let world = World::start(1);
    let (alpha, _beta) = world.pair(&identity_mode());
    world.run("key freeze val --config operator.toml --reason test");
    world.wait("alpha to demote", |_| alpha.log().contains("inactive"));
    world.wait("the lease to be given back", |_| alpha.log().contains("lease returned"));
    let signed = world.signed.all().len();
    world.run("key unfreeze val --config operator.toml --reason test");
    world.wait("somebody to sign again", |world| world.signed.all().len() > signed);
}

/// Bug: the host kept a lease that was too short for its settings. No validator was active, but everything looked
/// healthy.
#[test]
fn a_lease_that_has_become_too_short_for_an_agent_is_given_back() {
    let world = World::start(1);
    let (alpha, beta) = world.pair(&identity_mode());
    world.run("key freeze val --config operator.toml --reason test");
    world.wait("the lease to be given back", |_| alpha.log().contains("lease returned"));
    world.run("key policy val --lease-ttl 5000 --config operator.toml --reason test");
    world.run("key unfreeze val --config operator.toml --reason test");
    let knows = |host: &Host| host.log().contains("correct either value and restart the agent");
    world.wait("both to say what is wrong", |_| knows(&alpha) && knows(&beta));
    world.wait("nobody to hold the lease", |world| {
        world.run("key show val --config operator.toml --output json").contains("\"holder\":null")
    });
}

#[test]
fn a_second_agent_on_one_host_and_a_key_without_an_identity_lease_are_refused() {
    let world = World::start(1);
    let mut alpha = world.host("alpha", &run_mode());
    let config = alpha.directory.join("agent.toml");
    let refused = |code: &str| {
        let error = world.try_run(&format!("agent start --config {}", config.display())).unwrap_err();
        assert!(error.contains(&format!("error {code}: ")), "{error}");
        error
    };
    refused("IL-0102");
    assert!(alpha.agent.terminate(Duration::from_secs(60)).unwrap().success());
    let text = std::fs::read_to_string(&config).unwrap();
    let with = |from: &str, to: &str| std::fs::write(&config, text.replace(from, to)).unwrap();
    with("ttl_ms = 6000", "ttl_ms = 7000");
    assert!(refused("IL-0101").contains("lease.ttl_ms is 7000, key val has lease_ttl_ms 6000"));
    with("ttl_ms = 6000", "ttl_ms = 6000\ndemote_after_ms = 5000");
    refused("IL-0100");
    with("key = \"val\"", "key = \"other\"");
    refused("IL-0040");
}
