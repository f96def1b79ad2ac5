//! `interlock node test-webhook`: an operator sees whether alarms would arrive, before there is one.

use crate::guard::{Guard, write_node};
use crate::support::Scratch;
use interlock_testkit::http_server::{Server, response};

#[test]
fn a_test_message_arrives_or_the_answer_is_shown() {
    let scratch = Scratch::new();
    scratch.run("pki init --dir pki");
    scratch.run("pki issue --dir pki --role node --name 1");
    write_node(&scratch, "node", 1, "data", &[1]);
    let without = std::fs::read_to_string(scratch.path("node.toml")).unwrap();
    let missing = scratch.run("node test-webhook --config node.toml");
    assert!(missing.code == 2 && missing.stderr.contains("the section [webhook] is missing"), "{missing:?}");

    for (status, code) in [("200 OK", 0), ("403 Forbidden", 3)] {
        let receiver = Server::start(move |_| response(status, "invalid_token"));
        let url = format!("{}/s3cret", receiver.url());
        let section = format!("\n[webhook]\nformat = \"slack\"\nurl = \"{url}\"\n");
        scratch.write("node.toml", &(without.clone() + &section));
        let ended = scratch.run("node test-webhook --config node.toml");
        let text = String::from_utf8(receiver.end().remove(0).body).unwrap();
        assert!(text.contains("Test: sent by `interlock node test-webhook`"), "{text}");
        assert_eq!(ended.code, code, "{ended:?}");
        assert!(!ended.stderr.contains("s3cret"), "{ended:?}");
        let refused =
            ended.stderr.contains("IL-0190") && ended.stderr.contains("403 Forbidden: invalid_token");
        assert_eq!(refused, code == 3, "{ended:?}");
    }
}

#[test]
fn a_section_that_the_running_node_has_not_read_fails_the_test() {
    let guard = Guard::start();
    let receiver = Server::start(|_| response("200 OK", ""));
    let without = std::fs::read_to_string(guard.scratch.path("node.toml")).unwrap();
    guard.scratch.write("node.toml", &format!("{without}\n[webhook]\nurl = '{}'\n", receiver.url()));

    let error = guard.refused("node test-webhook --running --config operator.toml", 3, "IL-0190");
    assert!(error.contains("guard node 1 runs without [webhook]"), "{error}");
    assert!(receiver.end().is_empty());
}
