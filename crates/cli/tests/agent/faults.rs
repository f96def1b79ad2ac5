//! An unreachable guard cluster, and hooks that fail.

use crate::world::{World, identity_mode, run_mode};

#[test]
fn a_host_that_is_cut_off_demotes_before_the_other_is_active() {
    for setup in [run_mode(), identity_mode()] {
        let world = World::start(1);
        let (alpha, beta) = world.pair(&setup);
        alpha.cut_off();
        world.moved_to("beta");
        let log = alpha.log();
        assert!(log.contains("demoting the validator") && log.contains("silence"), "{log}");
        assert!(!log.contains("fencing"), "there was time for an orderly demotion: {log}");
        alpha.heal();
        world.wait_until_signs("beta");
        beta.cut_off();
        world.moved_to("alpha");
    }
}

#[test]
fn a_demotion_that_hangs_ends_in_a_kill() {
    let world = World::start(1);
    let mut setup = identity_mode();
    // The hook hangs before it switches the identity. So the validator votes until it is killed.
    setup.files[1].1 = format!("[ \"$1\" = unvoting ] && sleep 600\n{}", setup.files[1].1);
    let (alpha, _beta) = world.pair(&setup);
    alpha.cut_off();
    world.moved_to("beta");
    let log = alpha.log();
    assert!(log.contains("on_lose failed: timeout") && log.contains("fencing"), "{log}");
    alpha.heal();
    world.wait("alpha's validator to run again", |_| {
        std::fs::read_to_string(alpha.directory.join("used")).is_ok_and(|used| used == "unvoting\n")
    });
}

#[test]
fn a_host_whose_gain_fails_gives_the_lease_to_the_other() {
    let world = World::start(1);
    let mut failing = run_mode();
    failing.sections += "[hooks.on_gain]\ncommand = [\"false\"]\n";
    let alpha = world.host("alpha", &failing);
    world.wait("alpha to fail", |_| alpha.log().contains("on_gain failed: exit code 1"));
    let _beta = world.host("beta", &run_mode());
    world.moved_to("beta");
    assert!(world.signed.all().iter().all(|signature| signature.signer == "beta"));
}

#[test]
fn a_host_whose_check_fails_takes_nothing() {
    let world = World::start(1);
    let mut checked = run_mode();
    checked.sections +=
        "[hooks]\ncheck_every_ms = 200\n[hooks.check]\ncommand = [\"test\", \"-e\", \"DIR/fit\"]\n";
    let alpha = world.host("alpha", &checked);
    world.wait("alpha to be checked", |_| alpha.log().contains("check failed"));
    let beta = world.host("beta", &run_mode());
    world.moved_to("beta");
    assert!(world.signed.all().iter().all(|signature| signature.signer == "beta"));
    std::fs::write(alpha.directory.join("fit"), "").unwrap();
    beta.cut_off();
    world.moved_to("alpha");
}

/// Bug: `check` ran only on a standby.
#[test]
fn a_holder_whose_check_fails_gives_the_lease_to_the_other() {
    let world = World::start(1);
    let mut setup = run_mode();
    setup.sections += "[hooks]\ncheck_every_ms = 200\nunhealthy_after_ms = 2400\n\
                       check = { command = [\"test\", \"!\", \"-e\", \"DIR/hangs\"], limit_ms = 1000 }\n";
    let (alpha, _beta) = world.pair(&setup);
    let checks = alpha.log().matches("check succeeded").count();
    world.wait("a check of the holder", |_| alpha.log().matches("check succeeded").count() > checks);
    world.write("alpha/hangs", "");
    world.moved_to("beta");
    assert!(alpha.log().contains("unhealthy"), "{}", alpha.log());
}

#[test]
fn the_loss_of_the_guards_leader_moves_nothing() {
    // Even on a busy machine, an election must fit between the last renewal and the demotion.
    let ttl_ms = 20_000;
    let mut world = World::start_with(3, ttl_ms);
    let (alpha, _beta) = world.pair(&run_mode());
    let status = world.run("cluster status --config operator.toml --output json");
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    let leader = usize::try_from(status["leader"].as_u64().unwrap()).unwrap();
    world.nodes[leader - 1].kill().unwrap();
    let killed = world.signed.all().last().unwrap().at;
    // Wait longer than the lease that the old leader had acknowledged.
    let beyond = f64::from(u32::try_from(ttl_ms).unwrap()) / 1_000.0;
    world.wait("alpha to sign for long", |world| world.signed.all().last().unwrap().at > killed + beyond);
    let all = world.signed.all();
    let (first, last) = (all.first().unwrap(), all.last().unwrap());
    assert_eq!((&last.signer, last.epoch), (&first.signer, first.epoch), "the lease moved\n{}", alpha.log());
}
