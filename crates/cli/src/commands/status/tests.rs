//! What `interlock status` reports for a healthy cluster, and after the loss of a machine.

use super::*;
use interlock_client::{NodeReport, OperatorError};
use interlock_proto::v1;

const SIGNERS: [&str; 3] = ["alpha", "beta", "gamma"];

fn node(node_id: u64) -> NodeReport {
    let signer = |name: &str| v1::SignerStatus {
        signer: name.into(),
        version: Some("0.4.0".into()),
        ..v1::SignerStatus::default()
    };
    let member = |node_id| v1::MemberStatus { node_id, voter: true, ..Default::default() };
    let answer = v1::NodeStatusResponse {
        cluster_id: vec![7; 16],
        node_id,
        role: if node_id == 1 { "leader" } else { "follower" }.into(),
        leader: Some(1),
        leader_heard: Some(true),
        term: 3,
        version: Some("0.4.0".into()),
        members: (1..=3).map(member).collect(),
        signers: SIGNERS.map(signer).into(),
        health: Some(v1::Health::default()),
        ..v1::NodeStatusResponse::default()
    };
    NodeReport { node_id, address: String::new(), status: Ok(answer) }
}

fn silent(node_id: u64) -> NodeReport {
    let status = Err(OperatorError::Unavailable { message: "connection refused".into() });
    NodeReport { node_id, address: String::new(), status }
}

/// With one key that alpha holds, and with these problems.
fn cluster(nodes: Vec<NodeReport>, troubles: &[(&str, &str)]) -> ClusterView {
    let mut view = status::read(nodes).unwrap();
    let trouble = |(kind, text): &(&str, &str)| v1::KeyTrouble {
        kind: (*kind).into(),
        severity: "warning".into(),
        text: (*text).into(),
    };
    let activity = v1::KeyActivity {
        standbys: vec!["beta".into(), "gamma".into()],
        reports_signatures: true,
        signed: Some(v1::CometbftPosition { height: 7, round: 0, step: v1::Step::Precommit as i32 }),
        ..v1::KeyActivity::default()
    };
    let key = v1::Key {
        key_id: vec![1; 32],
        name: "val".into(),
        state: "active".into(),
        signers: SIGNERS.map(str::to_owned).into(),
        lease: Some(v1::Lease {
            holder: Some(v1::Holder { signer: "alpha".into(), incarnation: vec![3; 16] }),
            epoch: 4,
        }),
        condition: Some(v1::KeyCondition {
            troubles: troubles.iter().map(trouble).collect(),
            activity: Some(activity),
        }),
        ..v1::Key::default()
    };
    view.keys = Some(vec![KeyStatus::of(&key).unwrap()]);
    view
}

/// Each problem as `about: page`.
fn pages(cluster: &ClusterView, signer: Option<&str>) -> Vec<String> {
    let problems = problems::find(cluster, signer);
    problems.iter().map(|problem| format!("{}: {}", problem.about, problem.page)).collect()
}

#[test]
fn a_healthy_cluster_is_well_and_fits_on_a_screen() {
    let view = StatusView::of(&cluster(vec![node(1), node(2), node(3)], &[]), Some("alpha".to_owned()));
    assert!(view.well, "{:?}", view.problems);
    let expected = "All is well.\n\nguard cluster: node 1 leads; 3 of 3 configured nodes answer\n\
                    version 0.4.0: node 1, node 2, node 3, alpha, beta, gamma\n\
                    signer alpha on this machine: connected, signs for val\n\n\
                    KEY NAME  STATE   HOLDER  READY STANDBYS  LAST SIGNATURE\n\
                    val       active  alpha   beta, gamma     7/0/precommit\n";
    assert_eq!(render(&view), expected);
}

#[test]
fn a_lost_machine_is_reported_with_pages() {
    let mut nodes = vec![node(1), node(2), silent(3)];
    for report in &mut nodes[..2] {
        let answer = report.status.as_mut().unwrap();
        answer.signers.truncate(2);
        let lost = v1::DisconnectedSigner { signer: "gamma".into(), ..Default::default() };
        answer.disconnected_signers = vec![lost];
    }
    let lost = cluster(nodes, &[]);
    let expected = [
        "guard node 3: interlock explain InterlockNodeDown",
        "signer gamma: interlock explain InterlockSignerWithoutGuard",
    ];
    assert_eq!(pages(&lost, Some("gamma")), expected);
    let text = render(&StatusView::of(&lost, Some("gamma".to_owned())));
    assert!(text.starts_with("There are 2 problems.\n"), "{text}");
    assert!(text.contains("\nsigner gamma on this machine: not connected\n"), "{text}");
}

#[test]
fn what_is_not_known_is_not_well() {
    let mut no_keys = cluster(vec![node(1), node(2), node(3)], &[]);
    no_keys.keys = Some(Vec::new());
    assert_eq!(pages(&no_keys, None), ["guard cluster: docs/operating/keys.md"]);
    no_keys.keys = None;
    for unknown in [no_keys, changed(|leader| leader.health = None)] {
        assert_eq!(pages(&unknown, None), ["guard cluster: interlock explain InterlockNoLeader"]);
    }
    assert_eq!(
        pages(&cluster(vec![node(1), node(2), node(3)], &[]), Some("delta")),
        ["signer delta: interlock explain InterlockSignerWithoutGuard"],
        "it is configured here, and no guard node knows it"
    );
    let mut alone = node(1);
    alone.status.as_mut().unwrap().leader_heard = Some(false);
    let alone = cluster(vec![alone, silent(2), silent(3)], &[]);
    assert_eq!(pages(&alone, None)[0], "guard cluster: interlock explain IL-0180");
    assert!(!StatusView::of(&alone, None).well);
}

/// A healthy cluster, after this change to the answer of its leader.
fn changed(change: impl FnOnce(&mut v1::NodeStatusResponse)) -> ClusterView {
    let mut leader = node(1);
    change(leader.status.as_mut().unwrap());
    cluster(vec![leader, node(2), node(3)], &[])
}

#[test]
fn each_fault_of_a_node_or_a_signer_is_a_problem_on_its_own() {
    let check = |change: fn(&mut v1::NodeStatusResponse), about: &str, page: &str| {
        let found = pages(&changed(change), None);
        assert!(
            found.len() == 1 && found[0].starts_with(about) && found[0].ends_with(page),
            "{page}: {found:?}"
        );
    };
    let (guard, gamma) = ("guard node 1", "signer gamma");
    check(|leader| leader.admitted = Some(false), guard, "InterlockStateInDoubt");
    check(|leader| leader.certificate_problem = "half".into(), guard, "InterlockCertificateFilesWrong");
    check(
        |leader| leader.signers[2].problems.push("another cluster".into()),
        gamma,
        "InterlockSignerInTrouble",
    );
}

#[test]
fn the_leader_judges_the_cluster_and_each_node_itself() {
    let says = |node_id, about: &[&str]| {
        let problem = |about: &&str| v1::Problem {
            kind: "node_stalled".into(),
            about: (*about).into(),
            page: "InterlockNodeStalled".into(),
            ..v1::Problem::default()
        };
        let mut report = node(node_id);
        let health = v1::Health { problems: about.iter().map(problem).collect(), ..Default::default() };
        report.status.as_mut().unwrap().health = Some(health);
        report
    };
    let nodes = vec![
        says(1, &["guard node 2"]),
        says(2, &["guard node 1", "guard node 2"]),
        says(3, &["guard node 3"]),
    ];
    let expected = [2, 3].map(|id| format!("guard node {id}: interlock explain InterlockNodeStalled"));
    assert_eq!(pages(&cluster(nodes, &[]), None), expected);
}

/// Guard nodes do not know the time of a network, so only the command finds this problem.
#[test]
fn a_watermark_in_the_future_is_a_problem() {
    let view = cluster(vec![node(1), node(2), node(3)], &[("future_watermark", "far ahead")]);
    assert_eq!(pages(&view, None), ["key val: docs/operating/on-call.md"]);
}

#[test]
fn the_table_names_a_primary_that_does_not_have_the_lease() {
    for (primary, cell) in [("alpha", "alpha"), ("beta", "alpha (primary: beta)")] {
        let holder = v1::Holder { signer: "alpha".into(), incarnation: vec![3; 16] };
        let key = v1::Key {
            key_id: vec![1; 32],
            state: "active".into(),
            lease: Some(v1::Lease { holder: Some(holder), epoch: 4 }),
            primary: Some(primary.into()),
            ..v1::Key::default()
        };
        let [_, _, shown, ..] = super::KeyView::of(&KeyStatus::of(&key).unwrap()).row();
        assert_eq!(shown, cell);
    }
}

#[test]
fn a_leader_without_a_majority_is_not_named() {
    let mut follower = node(2);
    let voters = (1..=5).map(|node_id| v1::MemberStatus { node_id, voter: true, ..Default::default() });
    follower.status.as_mut().unwrap().members = voters.collect();
    let view = cluster(vec![silent(1), follower, silent(3)], &[]);
    assert_eq!((view.leader, StatusView::of(&view, None).leader), (Some(1), None));
    assert_eq!(StatusView::of(&changed(|_| {}), None).leader, Some(1));
}

#[test]
fn keys_that_are_not_shown_are_mentioned() {
    for (count, more_keys, expected) in
        [(ROWS_MAX, false, false), (ROWS_MAX + 1, false, true), (1, true, true)]
    {
        let mut view = changed(|_| {});
        view.keys = Some((0..count).flat_map(|_| changed(|_| {}).keys.unwrap()).collect());
        view.more_keys = more_keys;
        assert_eq!(render(&StatusView::of(&view, None)).contains("there are more keys"), expected, "{count}");
    }
}

/// Bug: a restored node had no revocations, the others had two, and all was well.
#[test]
fn a_node_that_accepts_a_revoked_certificate_is_a_problem() {
    let list = |authority: &str, serials: &[&str]| v1::RevocationList {
        authority: authority.into(),
        serials: serials.iter().map(|serial| (*serial).into()).collect(),
        missing_serials: Vec::new(),
    };
    let reported = |lists: [Vec<v1::RevocationList>; 3]| {
        let with_lists = |(node_id, lists)| {
            let mut report = node(node_id);
            report.status.as_mut().unwrap().revocation_lists = lists;
            report
        };
        let problems = problems::find(&cluster((1..).zip(lists).map(with_lists).collect(), &[]), None);
        problems.iter().map(|problem| problem.about.replace("guard node ", "")).collect::<Vec<_>>().join(" ")
    };
    let of_a = |serials: &[&str]| vec![list("a", serials)];
    assert_eq!(reported([of_a(&["01"]), of_a(&["01"]), of_a(&["01"])]), "");
    assert_eq!(reported([of_a(&[]), of_a(&[]), of_a(&["01"])]), "1 2");
    assert_eq!(reported([of_a(&["01"]), of_a(&["02"]), of_a(&["01", "02"])]), "1 2");
    assert_eq!(reported([of_a(&["01"]), Vec::new(), of_a(&["01"])]), "", "a node without lists is unknown");
    let both = vec![list("a", &["01"]), list("b", &[])];
    assert_eq!(reported([of_a(&["01"]), both, vec![list("b", &[])]]), "", "a change of the CA");
    let restarted = vec![v1::RevocationList { missing_serials: vec!["01".into()], ..list("a", &[]) }];
    assert_eq!(reported([restarted, of_a(&[]), Vec::new()]), "1 2");
}

#[test]
fn advice_is_shown_and_all_is_well() {
    let advice = vec![v1::Problem {
        kind: "old_defaults".into(),
        severity: "advice".into(),
        about: "key val".into(),
        text: "use --shared on".into(),
        ..v1::Problem::default()
    }];
    let cluster = changed(|leader| leader.health = Some(v1::Health { advice, ..Default::default() }));
    let view = StatusView::of(&cluster, None);

    let text = render(&view);
    assert!(view.well && text.starts_with("All is well."), "{text}");
    assert!(text.contains("\nadvice for key val: use --shared on\n"), "{text}");
}

#[test]
fn many_keys_with_one_problem_are_one_entry() {
    let entries = |count: usize| {
        let waiting = |number: usize| v1::Problem {
            kind: "waiting".into(),
            about: format!("key k{number}"),
            text: if number == 0 { "so far 0" } else { "so far 1" }.into(),
            ..v1::Problem::default()
        };
        let health = v1::Health { problems: (0..count).map(waiting).collect(), ..Default::default() };
        let text = render(&StatusView::of(&changed(|leader| leader.health = Some(health)), None));
        text.lines().filter(|line| line.contains("so far")).map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(entries(5).len(), 5);
    let many = entries(100);
    assert_eq!((many.len(), many[0].as_str()), (2, "key k0: so far 0"));
    assert!(many[1].ends_with("key k8 and 91 more: so far 1"), "{many:?}");
}
