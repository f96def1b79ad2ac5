//! What `cluster status` shows for healthy clusters, outages and two clusters.

use super::*;

fn report(node_id: u64, cluster: u8, term: u64, leader: Option<u64>) -> NodeReport {
    let role = if leader == Some(node_id) { "leader" } else { "follower" };
    let answer = v1::NodeStatusResponse {
        cluster_id: vec![cluster; 16],
        node_id,
        role: role.into(),
        leader,
        term,
        members: (1..=3)
            .map(|node_id| v1::MemberStatus { node_id, voter: true, ..Default::default() })
            .collect(),
        ..v1::NodeStatusResponse::default()
    };
    NodeReport { node_id, address: format!("127.0.0.1:{node_id}"), status: Ok(answer) }
}

fn silent(node_id: u64) -> NodeReport {
    let status = Err(OperatorError::Unavailable { message: "connection refused".into() });
    NodeReport { node_id, address: String::new(), status }
}

#[test]
fn the_newest_term_names_the_leader() {
    let view = read(vec![report(1, 7, 3, Some(1)), report(2, 7, 4, Some(2)), silent(3)]).unwrap();
    assert_eq!((view.leader, view.term), (Some(2), 4));
    assert_eq!(view.nodes.iter().map(|node| node.reachable).collect::<Vec<_>>(), [true, true, false]);
    assert_eq!(view.nodes[2].applied_index, None);
}

/// The answer of a node that reports whether it had contact with the leader lately.
fn heard(node_id: u64, leader: u64, leader_heard: bool) -> NodeReport {
    let mut report = report(node_id, 7, 3, Some(leader));
    report.status.as_mut().unwrap().leader_heard = Some(leader_heard);
    report
}

#[test]
fn a_leader_counts_only_while_a_majority_follows_it() {
    let view = |reports: Vec<NodeReport>| {
        let view = read(reports).unwrap();
        (view.leader, view.confirmed)
    };
    assert_eq!(view(vec![heard(1, 1, true), silent(2), silent(3)]), (Some(1), true), "it says so itself");
    assert_eq!(view(vec![heard(1, 1, false), silent(2), silent(3)]), (None, false), "two nodes died");
    assert_eq!(view(vec![heard(1, 1, false), heard(2, 1, false), heard(3, 1, false)]), (None, false));
    assert_eq!(view(vec![silent(1), heard(2, 1, true), silent(3)]), (Some(1), true), "it and its follower");
    // An older release still names the last leader when that leader is gone.
    assert_eq!(view(vec![report(1, 7, 3, Some(1)), silent(2), silent(3)]), (Some(1), false));
    assert_eq!(view(vec![report(1, 7, 3, Some(1)), report(2, 7, 3, Some(1)), silent(3)]), (Some(1), true));
}

#[test]
fn an_outage_stands_in_the_first_line_and_dead_signers_in_the_table() {
    let mut report = heard(1, 1, false);
    let missing = |signer: &str, key_count| v1::DisconnectedSigner {
        signer: signer.into(),
        key_count,
        key_ids: vec![vec![9; 32]],
    };
    report.status.as_mut().unwrap().disconnected_signers = vec![missing("alpha", 1), missing("beta", 7)];
    let text = draw(&read(vec![report, silent(2), silent(3)]).unwrap());
    let first = "UNCONFIRMED: no leader: the guard cluster approves nothing (1 of 3 voters answered)";
    assert_eq!(text.lines().next(), Some(first), "{text}");
    assert!(text.contains("\nalpha   090909090909  not connected") && text.contains("7 keys"), "{text}");
}

#[test]
fn a_certificate_that_ends_soon_is_told_and_one_that_does_not_is_not() {
    let day = 24 * 60 * 60;
    let now = unix_seconds(SystemTime::now());
    let with = |days: i64| {
        let mut report = report(1, 7, 3, Some(1));
        let answer = report.status.as_mut().unwrap();
        let expires_at = now + days * day + day / 2;
        answer.certificates = vec![v1::CertificateStatus { owner: "node".into(), expires_at }];
        let signer = |name: &str, certificate_expires_at| v1::SignerStatus {
            signer: name.into(),
            certificate_expires_at,
            ..v1::SignerStatus::default()
        };
        answer.signers = vec![signer("alpha", Some(expires_at)), signer("older", None)];
        draw(&read(vec![report]).unwrap())
    };
    assert!(!with(31).contains("expires"), "{}", with(31));
    assert!(with(6).contains("node 1: the certificate expires in 6 day(s)"), "{}", with(6));
    assert!(with(-2).contains("node 1: the certificate has expired"), "{}", with(-2));
    assert!(with(6).contains("signer alpha: the certificate expires in 6 day(s)"), "{}", with(6));
    assert!(!with(-2).contains("signer older"), "what is not said is not over: {}", with(-2));
}

#[test]
fn two_clusters_are_not_one() {
    let error = read(vec![report(1, 7, 1, None), report(2, 8, 1, None)]).unwrap_err();
    assert!(error.to_string().contains(&"08".repeat(16)), "{error}");
    assert_eq!((error.code().to_string().as_str(), error.code().exit as u8), ("IL-0182", 3));
}

/// Bug: two clusters with one ID looked healthy.
#[test]
fn two_leaders_are_an_outage() {
    let view = read(vec![heard(1, 1, true), heard(2, 2, true), heard(3, 2, true)]).unwrap();
    assert!(!view.confirmed);
    let text = draw(&view);
    assert!(text.starts_with("UNCONFIRMED: nodes 1 and 2 lead at the same time"), "{text}");
}

#[test]
fn silence_of_all_is_an_error_and_not_an_empty_cluster() {
    let error = read(vec![silent(1), silent(2)]).unwrap_err();
    assert_eq!(error.code().to_string(), "IL-0041");
}

/// Bug: with a frozen key, or without a standby, every column said `yes`.
#[test]
fn keys_that_do_not_sign_come_first_and_each_has_its_holder_and_standbys() {
    let serves = |signer: &str, key: u8, fit| v1::SignerStatus {
        signer: signer.into(),
        keys: vec![v1::KeyHealth { key_id: vec![key; 32], fit, node_connected: true, ..Default::default() }],
        ..v1::SignerStatus::default()
    };
    let mut report = heard(1, 1, true);
    report.status.as_mut().unwrap().signers =
        vec![serves("alpha", 1, true), serves("beta", 1, true), serves("gamma", 1, false)];
    let mut view = read(vec![report]).unwrap();
    let key = |id: u8, name: &str, state: &str| v1::Key {
        key_id: vec![id; 32],
        name: name.into(),
        state: state.into(),
        signers: ["alpha", "beta", "gamma"].map(str::to_owned).into(),
        lease: Some(v1::Lease {
            holder: Some(v1::Holder { signer: "alpha".into(), incarnation: vec![3; 16] }),
            epoch: 4,
        }),
        condition: Some(v1::KeyCondition::default()),
        ..v1::Key::default()
    };
    let keys = [key(1, "val", "active"), key(2, "stopped", "frozen")];
    let keys = keys.iter().map(|key| KeyStatus::of(key, &view.signers)).collect::<Result<_, _>>();
    view.keys = Some(keys.unwrap());
    let text = draw(&view);
    let table: Vec<&str> = text.lines().skip_while(|line| !line.starts_with("KEY NAME")).collect();
    let words = |row: &str| row.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    assert_eq!(words(table[1]), ["stopped", "020202020202", "frozen", "alpha", "none", "none"], "{text}");
    assert_eq!(words(table[2]), ["val", "010101010101", "active", "alpha", "beta", "none"], "{text}");
    let json = serde_json::to_value(&view).unwrap();
    let first = &json["keys"][0];
    assert_eq!((&first["key_name"], &first["standbys"]), (&"val".into(), &serde_json::json!(["beta"])));
}
