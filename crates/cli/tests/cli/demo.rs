//! Runs the demo as a user does: one result on stdout, the events on stderr, and no files remain.

use crate::guard::Running;
use crate::support::{Ended, Scratch};
use interlock_testkit::http::{get, post};
use interlock_testkit::wait::until;
use rustix::process::{Pid, Signal, kill_process};

/// Runs the demo with its own directory for temporary files. Returns its result.
fn run(arguments: &str) -> (Ended, serde_json::Value) {
    let scratch = Scratch::new();
    std::fs::create_dir(scratch.path("temporary")).unwrap();
    let ended = scratch.run_with(arguments, |command| {
        command.env("TMPDIR", scratch.path("temporary"));
    });
    assert_eq!(ended.code, 0, "{ended:?}");
    assert_eq!(ended.stdout.matches('\n').count(), 1, "{ended:?}");
    assert!(ended.stderr.lines().all(|line| line.chars().count() <= 80), "{ended:?}");
    assert_eq!(scratch.names("temporary"), [""; 0], "the scratch directory is gone");
    let result = serde_json::from_str(&ended.stdout).unwrap();
    (ended, result)
}

#[test]
fn two_signers_of_validators_are_active_and_sign_no_double_vote() {
    let (ended, result) = run("demo --ethereum --output json");
    assert_eq!((&result["missed"], &result["conflicts"]), (&0.into(), &0.into()), "{result}");
    assert!(result["signatures"].as_u64() > result["duties"].as_u64(), "both signed: {result}");
    assert!(result["refused_double_votes"].as_u64().unwrap() > 0, "{result}");
    assert!(ended.stderr.contains("kill -9 of signer alpha") && ended.stderr.contains("R11"), "{ended:?}");
}

#[test]
fn a_split_key_signs_without_one_machine_and_its_stolen_share_gives_no_key() {
    let (ended, result) = run("demo --split --output json");
    assert!(result["signatures"].as_u64().unwrap() >= 2, "before and after the failover: {result}");
    assert_eq!(
        (&result["conflicts"], &result["failovers"][0]["cause"]),
        (&0.into(), &"machine killed".into())
    );
    assert!(result["refused_double_signs"].as_u64().unwrap() >= 2, "{result}");
    assert!(ended.stderr.contains("one share does not give the key"), "{ended:?}");
}

#[test]
fn a_forgotten_copy_is_noticed_and_the_key_is_frozen() {
    let (ended, result) = run("demo --forgotten-copy --output json");
    assert_eq!(result["conflicts"], 0);
    let height = |name: &str| result["forgotten_copy"][name].as_u64().unwrap();
    assert!(
        height("first_height") > 1 && height("last_signed_height") > 0,
        "the key signed before: {result}"
    );
    assert!(ended.stderr.contains("froze the key") && ended.stderr.contains("witness: "), "{ended:?}");
}

#[test]
fn dev_permits_refuses_fails_over_serves_its_help_and_leaves_nothing() {
    let scratch = Scratch::new();
    std::fs::create_dir(scratch.path("temporary")).unwrap();
    let mut command = scratch.command("dev --port 0 --output json");
    let mut dev = Running::of(
        command
            .env("TMPDIR", scratch.path("temporary"))
            .stdout(std::fs::File::create(scratch.path("out")).unwrap()),
    );
    let view: serde_json::Value =
        until("the addresses", || serde_json::from_slice(&std::fs::read(scratch.path("out")).unwrap()).ok());
    crate::json_page::PAGE.compare("dev", &view).unwrap();
    let address = |url: &serde_json::Value| url.as_str().unwrap().split('/').nth(2).unwrap().parse().unwrap();
    let answers = |signer: usize, position: u64, bytes: &str, result: &str| {
        let body = serde_json::json!({ "program": "p", "position": [position], "bytes": bytes }).to_string();
        until(result, || {
            post(address(&view["key_urls"][signer]), "/v1/keys/dev/permit", &body)
                .unwrap()
                .body
                .contains(&format!("{result:?}"))
        });
    };
    let operate =
        |line: &str| scratch.run(&format!("{line} --config {}", view["operator_config"].as_str().unwrap()));

    answers(0, 19, "aa", "sign");
    answers(0, 19, "bb", "never");
    answers(1, 20, "aa", "sign");
    for line in ["status", "cluster status", "key show dev", "events", "failover dev --reason test"] {
        let Ended { stdout, stderr, .. } = operate(line);
        let text = stdout + &stderr;
        assert!(
            ["validator node", "proposal", "error IL-0131"].iter().all(|word| !text.contains(word)),
            "{line}: {text}"
        );
    }

    for kind in interlock_health::Kind::ALL {
        let page = get(address(&view["status_page"]), &format!("/page/help/{}", kind.page())).unwrap();
        assert!(page.is_ok() && page.body.contains("<h1"), "{kind:?}");
    }

    kill_process(Pid::from_raw(dev.id().cast_signed()).unwrap(), Signal::INT).unwrap();
    assert_eq!(dev.ended(), 0);
    assert_eq!(scratch.names("temporary"), [""; 0]);
    assert!(std::net::TcpStream::connect::<std::net::SocketAddr>(address(&view["key_urls"][0])).is_err());
}
