//! How operators return to three nodes with the `node.toml` files of `interlock setup`.

use crate::guard::{Guard, Running, guard_section, member, tls, write_member};
use interlock_testkit::files::guard_sections;
use interlock_testkit::wait::until;

/// Bug: an error proposed to format the new nodes without --join. They founded a second cluster with the same ID, which
/// looked healthy. After the repair, a new node voted before a peer rejected its data, and the first cluster had no
/// quorum any more.
#[test]
fn nodes_that_founded_a_second_cluster_do_not_stop_the_first() {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    let members = [1, 2, 3].map(member);
    for own in &members[1..] {
        let id = own.id;
        assert_eq!(scratch.run(&format!("pki issue --dir pki --role node --name {id}")).code, 0);
        write_member(scratch, &format!("node-{id}"), own, &format!("data-{id}"), &members);
    }
    let cluster_id = &guard.cluster_id;
    let join = format!("node format --join --cluster-id {cluster_id} --config node-2.toml");
    let message = guard.refused(&join, 2, "IL-0002");
    assert!(message.contains("remove all [[member]] sections") && !message.contains("without"), "{message}");

    let start =
        |id: u64, log: &str| Running::start(scratch, &format!("node start --config node-{id}.toml"), log);
    let mut nodes = Vec::new();
    for id in [2, 3] {
        let format = format!("node format --cluster-id {cluster_id} --config node-{id}.toml");
        assert_eq!(scratch.run(&format).code, 0);
        nodes.push(start(id, &format!("node-{id}.log")));
    }
    let all = tls("operator-ops") + &guard_section(&guard.clients) + &guard_sections(&members[1..]);
    scratch.write("all.toml", &all);
    until("the error about two clusters", || {
        let status = scratch.run("cluster status --config all.toml");
        let is_reported = status.code == 3 && status.stderr.contains("error IL-0182: ");
        is_reported.then_some(()).ok_or_else(|| format!("{status:?}"))
    });

    drop(nodes.remove(0));
    std::fs::remove_dir_all(scratch.path("data-2")).unwrap();
    let second = &members[1];
    write_member(scratch, "node-2", second, "data-2", &[]);
    assert_eq!(scratch.run(&join).code, 0);
    let _second = start(2, "node-2-again.log");
    let add = format!("cluster add 2 --peer-address {} --client-address {}", second.peers, second.clients);
    let message = guard.refused(&format!("{add} --timeout 8 --config operator.toml"), 3, "IL-0074");
    assert!(message.contains("no answer"), "{message}");
    guard.wait_for_log("node-2-again.log", "IL-0025");
    assert_eq!(guard.json("cluster status")["confirmed"], true);
}
