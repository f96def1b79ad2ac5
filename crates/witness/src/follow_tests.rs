//! Followers of stand-in nodes. Like `rpc/jsonrpc/server/http_uri_handler.go` of CometBFT, these answer an error with
//! status 500.

use super::*;
use crate::testing::{ADDRESS, commit_json, serve, subject, vote_json};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_proto::block_from_wire;
use interlock_proto::v1::{BlockOutcome, ChainReport, Heights, WitnessResponse};
use proptest::prelude::*;
use serde_json::{Value, json};
use tokio::time::sleep;

async fn behind(
    proxy: impl FnMut(&str) -> Option<&'static str> + Send + 'static,
    answer: impl Fn(&str) -> Option<Value> + Send + 'static,
) -> Node {
    Node { address: serve(proxy, answer).await, ..Node::default() }
}

async fn node(answer: impl Fn(&str) -> Option<Value> + Send + 'static) -> Node {
    behind(|_| None, answer).await
}

/// At height 6, without the blocks before 3. The key signs 3, misses 4, and is jailed at 5.
fn chain(network: &str, path: &str) -> Option<Value> {
    let validator =
        |address: &str| json!({"validators": [{"address": address, "voting_power": "1"}], "total": "2"});
    let sync_info = json!({"latest_block_height": "6", "earliest_block_height": "3", "catching_up": false});
    let mut other_set = commit_json(5, None);
    other_set["signed_header"]["header"]["validators_hash"] = json!("BB");
    let path = path.replace(&ADDRESS.to_lowercase(), "+");
    Some(match path.as_str() {
        "/status" => json!({"node_info": {"network": network}, "sync_info": sync_info}),
        "/commit?height=3" => commit_json(3, Some(vote_json(network, 3, true))),
        "/commit?height=4" => commit_json(4, None),
        "/commit?height=5" => other_set,
        "/validators?height=4&page=2&per_page=100" => validator(ADDRESS),
        other if other.starts_with("/validators") => validator("CD"),
        "/abci_query?path=%22/store/slashing/key%22&data=0x0114+" => stored(&[0x30, 9]),
        "/abci_query?path=%22/store/staking/key%22&data=0x2214+" => stored(&[7]),
        "/abci_query?path=%22/store/staking/key%22&data=0x210107" => stored(&[0x18, 1]),
        // A window of 45 blocks, of which half must be signed.
        "/abci_query?path=%22/cosmos.slashing.v1beta1.Query/Params%22" => {
            stored(b"\x0a\x16\x08\x2d\x12\x12500000000000000000")
        }
        _ => return None,
    })
}

async fn report_when(nodes: Vec<Node>, is_done: impl Fn(&ChainReport) -> bool) -> ChainReport {
    let notes = watch::Sender::new(Notes::new(nodes.len(), Some(0)));
    let (_followers, deadline) = (
        crate::watch(subject(), nodes, &notes, &CatchUpTurns::default()),
        Instant::now() + Duration::from_secs(90),
    );
    loop {
        let mut report = ChainReport::default();
        notes.send_modify(|notes| {
            report = notes.report(false);
            notes.answered(&report, None);
        });
        if is_done(&report) {
            return report;
        }
        assert!(Instant::now() < deadline, "{report:?}");
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn one_honest_node_is_enough_and_the_others_give_no_block() {
    let other_chain = || node(|path| chain("c-2", path));
    let liar = || {
        node(|path| match path.strip_prefix("/commit?height=").map(|height| height.parse().unwrap()) {
            Some(height) => Some(commit_json(height, Some(vote_json("c-2", height, true)))),
            None => chain("c-1", path),
        })
    };
    for (node, problem) in [(other_chain().await, "belongs to chain"), (liar().await, "invalid signature")] {
        let report =
            report_when(vec![node], |report| report.blind.as_ref().is_some_and(|why| why.contains(problem)))
                .await;
        assert_eq!(
            (report.blocks.len(), report.votes.len(), report.standing()),
            (0, 0, Standing::Unspecified)
        );
    }
    let nodes = vec![other_chain().await, liar().await, node(|path| chain("c-1", path)).await];
    let report =
        report_when(nodes, |report| report.blocks.len() == 3 && report.standing() == Standing::Jailed).await;
    let blocks: Vec<_> = report.blocks.iter().map(|block| (block.height, block.outcome())).collect();
    assert_eq!(blocks, [(3, BlockOutcome::Signed), (4, BlockOutcome::Missed), (5, BlockOutcome::NotInSet)]);
    assert_eq!((report.votes.len(), report.blind), (1, None));
}

/// The node is pruned, has no WebSocket, wants a password, and limits the requests for one commit more often than a
/// witness tries after other errors.
#[tokio::test]
async fn a_node_with_all_bad_habits_loses_no_block_and_each_habit_shows() {
    let mut limited = 0;
    let proxy = move |request: &str| {
        if !request.contains("Basic dXNlcjpzM2NyZXQ=") || request.contains("other") {
            return Some("401 x");
        }
        limited += u8::from(request.contains("/commit?height=3"));
        (request.contains("/commit?height=3") && limited <= ATTEMPTS).then_some("429 x\r\nRetry-After: 1")
    };
    let file = tempfile::NamedTempFile::new().unwrap();
    let bad = Node {
        credentials_file: Some(file.path().to_owned()),
        ..behind(proxy, |path| chain("c-1", path)).await
    };
    let has_error =
        |report: &ChainReport, part| report.nodes[0].error.as_ref().is_some_and(|it| it.contains(part));

    std::fs::write(&file, "user:s3cret\n").unwrap();
    let report = report_when(vec![bad.clone()], |report| has_error(report, "401")).await;
    assert!(
        report.blind.is_some() && has_error(&report, "line 1") && !format!("{report:?}").contains("s3cret")
    );

    std::fs::write(
        &file,
        format!("# ours\r\n{}/ password user:s3cret\r\nhttp://127.0.0.1:1 header Key: other\n", bad.address),
    )
    .unwrap();
    let report = report_when(vec![bad.clone()], |it| it.blocks.len() == 3 && it.downtime.is_some()).await;
    assert!(
        report.blind.is_none() && !report.nodes[0].live_votes && report.nodes[0].votes_error.is_some(),
        "{report:?}"
    );
    assert_eq!(report.downtime, Some(Downtime { window: 45, allowed: 23, missed: 9 }));

    let ahead =
        node(|path| match path.strip_prefix("/commit?height=").map(|height| height.parse().unwrap()) {
            Some(height) => Some(commit_json(height, Some(vote_json("c-1", height, true)))),
            None => serde_json::from_str(&chain("c-1", path)?.to_string().replace("\"6\"", "\"60\"")).ok(),
        });
    let report =
        report_when(vec![bad, Node { only_commits: true, ..ahead.await }], |it| has_error(it, "stuck")).await;
    assert_eq!((report.height, &report.blind, &report.nodes[1].votes_error), (60, &None, &None));
}

pub(super) fn head_at(height: u64) -> NodeHead {
    NodeHead {
        height,
        earliest: 1,
        catching_up: false,
        looks_old: false,
        names_key: false,
        asked_at: Instant::now(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// Each chain has its blocks in a second, and the seconds in which its node does not answer.
    #[test]
    fn many_keys_read_new_commits_at_once_and_old_ones_at_a_limited_rate(
        chains in prop::collection::vec((0..4_u64, 0..40_u64, 0..40_u64), 1..100),
    ) {
        let turns = CatchUpTurns::default();
        let mut followers: Vec<_> = chains.iter().map(|_| Progress::default()).collect();

        for second in 0..300 {
            let mut old = 0;
            for (progress, (speed, down_at, down_for)) in followers.iter_mut().zip(&chains) {
                let is_down = (*down_at..down_at + down_for).contains(&second);
                let head = (!is_down).then(|| head_at(500 + speed * second));
                let known = progress.next;
                let due = progress.begin_round(head, &turns).min(COMMITS_AT_ONCE);
                let read: Vec<u64> = (0..due).filter_map(|_| Some(progress.open.pop_last()?.0)).collect();

                let new = known.zip(head).map_or(0..0, |(known, head)| known..head.height);
                prop_assert!(new.clone().rev().take(COMMITS_AT_ONCE).all(|height| read.contains(&height)));
                prop_assert!(!is_down || progress.turn.is_none());
                old += read.iter().filter(|height| !new.contains(height)).count();
            }
            prop_assert!(old <= chains.len() + 4 * COMMITS_AT_ONCE, "{old} in second {second}");
        }
        prop_assert!(followers.iter().all(|progress| progress.open.is_empty() && progress.turn.is_none()));
    }
}

#[test]
fn a_signer_with_one_key_catches_up_at_full_speed() {
    let due = Progress::default().begin_round(Some(head_at(500)), &CatchUpTurns::default());
    assert_eq!(due as u64, LOOK_BACK);
}

#[test]
fn a_false_height_does_no_lasting_harm() {
    let mut progress = Progress::default();
    let mut open_at = |height| {
        progress.extend(head_at(height));
        let open = (progress.open.len(), progress.open.last_key_value().map(|(height, _)| *height));
        progress.open.retain(|height, _| *height > 1_000);
        open
    };
    let expected = [(100, Some(499)), (1_000, Some(u64::MAX - 1)), (0, None), (2, Some(502))];
    assert_eq!([500, u64::MAX, 501, 503].map(&mut open_at), expected);
}

#[tokio::test]
async fn an_application_that_was_not_ready_is_soon_asked_again_for_its_limits() {
    let is_ready = std::sync::atomic::AtomicBool::new(false);
    let starting = node(move |path| {
        match path.contains("Params") && !is_ready.swap(true, std::sync::atomic::Ordering::Relaxed) {
            true => Some(json!({"response": {"code": 26, "value": null}})),
            false => chain("c-1", path),
        }
    });
    let report = report_when(vec![starting.await], |report| report.downtime.is_some()).await;
    assert_eq!(report.downtime.unwrap().missed, 9);
}

fn stored(bytes: &[u8]) -> Value {
    json!({"response": {"code": 0, "value": BASE64.encode(bytes)}})
}

async fn standing_at(node: Node, unix_seconds: i64) -> Result<Standing, String> {
    let node = CometNode::at(&node.address).unwrap();
    Application { node: &node, height: None }.standing(&subject().address, unix_seconds).await
}

#[tokio::test]
async fn no_error_of_any_query_frees_a_jailed_validator() {
    let errors = [
        None,
        Some(json!({"code": -32602, "message": "Invalid params"})),
        Some(json!({"response": {"code": 26, "codespace": "sdk"}})),
        Some(json!({"response": {"code": 1, "codespace": "undefined"}})),
        Some(json!({"response": {"code": 0, "log": "version does not exist", "value": null}})),
        Some(json!({"response": {"value": "?"}})),
        Some(stored(&[0xff])),
    ];
    for error in errors {
        for query in ["0x01", "0x22", "0x21"] {
            let answer = error.clone();
            let node =
                node(move |path| if path.contains(query) { answer.clone() } else { chain("c-1", path) });
            let standing = standing_at(node.await, 0).await;
            assert!(
                matches!(standing, Ok(Standing::Unspecified) | Err(_)),
                "{query} {error:?}: {standing:?}"
            );
        }
    }
}

#[tokio::test]
async fn a_query_that_sei_refuses_is_posted() {
    let sei = node(|path| Some(if path == "/" { stored(&[0x28, 1]) } else { json!({"code": -32602}) }));
    assert_eq!(standing_at(sei.await, 0).await, Ok(Standing::Tombstoned));
}

#[tokio::test]
async fn without_the_store_staking_an_old_jail_is_no_jail() {
    for (is_initia, unix_seconds, expected) in [
        (true, 60, Standing::NotInSet),
        (false, 60, Standing::Jailed),
        (false, 1 << 30, Standing::Unspecified),
    ] {
        let node = node(move |path| {
            Some(match path.replace(&ADDRESS.to_lowercase(), "+").split_once("/store/")?.1 {
                "slashing/key%22&data=0x0114+" => stored(&[0x22, 2, 0x08, 1]),
                "mstaking/key%22&data=0x22+" if is_initia => stored(&[7]),
                "mstaking/key%22&data=0x2107" => stored(&[0x18, 0]),
                _ => json!({"response": {"code": 4, "codespace": "store"}}),
            })
        });
        assert_eq!(standing_at(node.await, unix_seconds).await, Ok(expected));
    }
}

/// Only the state of height 3 shows the jail.
#[tokio::test]
async fn a_gap_is_read_with_the_standing_of_its_time_and_gives_no_vote() {
    let later = node(|path| match path {
        "/status" => serde_json::from_str(&chain("c-1", path)?.to_string().replace("\"6\"", "\"900\"")).ok(),
        "/commit?height=899" => Some(commit_json(899, None)),
        _ if path.contains("/store/") => chain("c-1", path.strip_suffix("&height=3")?),
        _ => chain("c-1", path),
    });
    let notes = watch::Sender::new(Notes::new(1, Some(0)));
    let _followers = crate::watch(subject(), vec![later.await], &notes, &CatchUpTurns::default());
    let answer = WitnessResponse { gaps: vec![Heights { start: 1, end: 6 }], ..Default::default() };

    let deadline = Instant::now() + Duration::from_secs(90);
    let mut outcomes = BTreeMap::new();
    let mut report = ChainReport::default();
    while outcomes.len() < 3 || !report.standing_unexplained {
        assert!(Instant::now() < deadline, "{outcomes:?}");
        sleep(Duration::from_millis(10)).await;
        notes.send_modify(|notes| {
            report = notes.report(false);
            notes.answered(&report, Some(&answer));
        });
        assert_eq!(report.votes, []);
        outcomes.extend(
            report.gap_blocks.iter().filter_map(block_from_wire).map(|it| (it.height, it.outcome.label())),
        );
    }
    assert_eq!(outcomes, [(3, "signed"), (4, "missed"), (5, "jailed")].into());
}
