//! What `cluster status` shows for healthy clusters, outages and two clusters.

use super::*;
use interlock_command::error::Failure as _;
use interlock_tls::unix_seconds;
use std::time::SystemTime;

/// The text for people, with the problems.
fn shown(reports: Vec<NodeReport>) -> String {
    let mut view = read(reports).unwrap();
    view.problems = problems::find(&view, None);
    render(&view)
}

fn report(node_id: u64, cluster: u8, term: u64, leader: Option<u64>) -> NodeReport {
    let role = if leader == Some(node_id) { "leader" } else { "follower" };
    let answer = v1::NodeStatusResponse {
        cluster_id: vec![cluster; 16],
        node_id,
        role: role.into(),
        leader,
        leader_heard: Some(leader.is_some()),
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
    let text = render(&read(vec![report, silent(2), silent(3)]).unwrap());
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
        let signer = |name: &str, certificate_expires_at| v1::SignerStatus {
            signer: name.into(),
            certificate_expires_at,
            ..v1::SignerStatus::default()
        };
        answer.signers = vec![signer("alpha", Some(expires_at)), signer("beta", None)];
        shown(vec![report])
    };
    assert!(!with(31).contains("expires"), "{}", with(31));
    assert!(with(-2).contains("signer alpha: the certificate has expired"), "{}", with(-2));
    assert!(with(6).contains("signer alpha: the certificate expires in 6 day(s)"), "{}", with(6));
    assert!(!with(-2).contains("signer beta"), "what is not said is not over: {}", with(-2));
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
    let text = render(&view);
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
    let mut view = read(vec![heard(1, 1, true)]).unwrap();
    let key = |id: u8, name: &str, state: &str, standbys: Vec<String>| v1::Key {
        key_id: vec![id; 32],
        name: name.into(),
        state: state.into(),
        signers: ["alpha", "beta", "gamma"].map(str::to_owned).into(),
        lease: Some(v1::Lease {
            holder: Some(v1::Holder { signer: "alpha".into(), incarnation: vec![3; 16] }),
            epoch: 4,
        }),
        condition: Some(v1::KeyCondition {
            troubles: Vec::new(),
            activity: Some(v1::KeyActivity { standbys, ..Default::default() }),
        }),
        ..v1::Key::default()
    };
    let keys = [key(1, "val", "active", vec!["beta".into()]), key(2, "stopped", "frozen", Vec::new())];
    let keys = keys.iter().map(KeyStatus::of).collect::<Result<_, _>>();
    view.keys = Some(keys.unwrap());
    let text = render(&view);
    let table: Vec<&str> = text.lines().skip_while(|line| !line.starts_with("KEY NAME")).collect();
    let words = |row: &str| row.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    assert_eq!(words(table[1]), ["stopped", "020202020202", "frozen", "alpha", "none", "none"], "{text}");
    assert_eq!(words(table[2]), ["val", "010101010101", "active", "alpha", "beta", "none"], "{text}");
    let json = serde_json::to_value(&view).unwrap();
    let first = &json["keys"][0];
    assert_eq!((&first["key_name"], &first["standbys"]), (&"val".into(), &serde_json::json!(["beta"])));
}

/// An answer of a cluster with the voters 1 to `voters`, and the learners 8 and 9.
fn among(voters: u64, (node_id, term, leader, leader_heard): (u64, u64, u64, Option<bool>)) -> NodeReport {
    let mut report = report(node_id, 7, term, Some(leader));
    let answer = report.status.as_mut().unwrap();
    let member = |node_id| v1::MemberStatus { node_id, voter: node_id <= voters, ..Default::default() };
    answer.members = (1..=voters).chain([8, 9]).map(member).collect();
    answer.leader_heard = leader_heard;
    report
}

#[test]
fn only_voters_that_follow_this_leader_in_this_term_confirm_it() {
    let (yes, no) = (Some(true), Some(false));
    // Each answer is a node, its term, its leader, and whether it had contact with the leader.
    for (voters, answers, confirmed) in [
        (5, &[(1, 3, 1, yes)][..], true),
        (5, &[(2, 3, 1, yes)], false),
        (5, &[(2, 3, 1, yes), (3, 3, 1, yes)], true),
        (5, &[(2, 3, 1, yes), (3, 3, 1, no)], false),
        (5, &[(2, 3, 1, yes), (3, 2, 1, yes)], false),
        (5, &[(2, 3, 1, yes), (3, 3, 4, yes)], false),
        (5, &[(2, 3, 1, yes), (8, 3, 1, yes), (9, 3, 1, yes)], false),
        (4, &[(2, 3, 1, yes)], false),
        (4, &[(2, 3, 1, yes), (3, 3, 1, yes)], true),
        (3, &[(8, 3, 1, yes)], false),
        (3, &[(2, 3, 1, None)], false),
        (3, &[(1, 3, 1, yes), (3, 9, 1, no)], true),
        (3, &[(1, 2, 1, no), (2, 3, 2, yes)], true),
        (3, &[(1, 2, 1, yes), (2, 3, 2, yes)], false),
    ] {
        let reports = || answers.iter().map(|answer| among(voters, *answer));
        for reports in [reports().collect::<Vec<_>>(), reports().rev().collect()] {
            assert_eq!(is_confirmed(&reports), confirmed, "{voters} voters: {answers:?}");
            let view = read(reports).unwrap();
            assert_eq!((view.confirmed, view.confirm().is_ok()), (confirmed, confirmed), "{answers:?}");
        }
    }
    assert!(!is_confirmed(&[silent(1)]));
}

#[test]
fn an_outage_and_two_clusters_have_their_own_errors() {
    let error = |reports| read(reports).and_then(|view| view.confirm()).unwrap_err();
    let outage = error(vec![among(5, (2, 3, 1, Some(true))), among(5, (8, 3, 1, Some(true))), silent(3)]);
    assert_eq!(outage.code().to_string(), "IL-0180");
    assert!(outage.to_string().contains("(1 of 5 voters answered)"), "{outage}");
    let third_differs = vec![silent(4), heard(1, 1, true), heard(2, 1, true), report(3, 8, 3, Some(1))];
    for reports in [vec![heard(1, 1, true), heard(2, 2, true)], third_differs] {
        assert_eq!(error(reports).code().to_string(), "IL-0182");
    }
}

#[test]
fn the_signers_are_those_that_the_leader_sees() {
    let reports = [1, 2, 3].map(|node_id| {
        let mut report = heard(node_id, 2, true);
        let answer = report.status.as_mut().unwrap();
        answer.signers = vec![v1::SignerStatus { signer: format!("at-{node_id}"), ..Default::default() }];
        let lost = v1::DisconnectedSigner { signer: format!("not-at-{node_id}"), ..Default::default() };
        answer.disconnected_signers = vec![lost];
        report
    });
    let view = read(reports.into()).unwrap();
    assert_eq!((&*view.signers[0].signer, &*view.disconnected_signers[0].signer), ("at-2", "not-at-2"));
}

#[test]
fn the_problems_of_every_node_and_signer_are_shown() {
    let mut reports = vec![heard(1, 1, true), heard(2, 1, true)];
    let signer = |name: &str| v1::SignerStatus {
        signer: name.into(),
        problems: vec!["first".into(), "second".into()],
        ..v1::SignerStatus::default()
    };
    reports[0].status.as_mut().unwrap().signers = vec![signer("alpha"), signer("beta")];
    let second = reports[1].status.as_mut().unwrap();
    (second.admitted, second.last_log_index, second.applied_index) = (Some(false), 12, 11);
    second.certificate_problem = "half copied".into();
    let text = shown(reports).split_whitespace().collect::<Vec<_>>().join(" ");
    for part in [
        "2 127.0.0.1:2 yes follower, not admitted yet 3 12 11",
        "node 2: new certificates not used: half copied",
        "signer beta: second",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

/// An active key of alpha and beta. Alpha holds its lease.
fn held_key(name: &str) -> v1::Key {
    v1::Key {
        key_id: vec![1; 32],
        name: name.into(),
        state: "active".into(),
        signers: vec!["alpha".into(), "beta".into()],
        lease: Some(v1::Lease {
            holder: Some(v1::Holder { signer: "alpha".into(), incarnation: vec![3; 16] }),
            epoch: 4,
        }),
        condition: Some(v1::KeyCondition::default()),
        ..v1::Key::default()
    }
}

fn troubled(kind: &str, severity: &str) -> v1::KeyCondition {
    let trouble = v1::KeyTrouble { kind: kind.into(), severity: severity.into(), text: kind.into() };
    v1::KeyCondition { troubles: vec![trouble], activity: None }
}

#[test]
fn a_long_list_of_keys_hides_none_that_cannot_sign() {
    let mut wire: Vec<v1::Key> = (0..23).map(|number| held_key(&format!("k{number}"))).collect();
    wire[21].condition = Some(troubled("holder_gone", "critical"));
    wire[22].state = "frozen".into();
    let all: Vec<_> = wire.iter().map(|key| KeyStatus::of(key).unwrap()).collect();
    let text = keys::render(Some(&all), false);
    let first: Vec<_> = text.lines().skip(1).take(3).map(|line| line.split(' ').next().unwrap()).collect();
    assert_eq!(first, ["k21", "k22", "k0"]);
    assert!(text.ends_with("\n3 more keys: run `interlock key list`\n"), "{text}");
    assert!(!keys::render(Some(&all[..20]), false).contains("more keys"));
    assert!(keys::render(Some(&all[..1]), true).contains("at least 0 more keys"));
    assert_eq!(keys::render(None, false), "keys: not known\n");
}
