//! The reader behind an address that leads to nodes which lag, take turns, fail, or forge votes.

use super::*;
use crate::testing::{ADDRESS, commit_json, serve, subject, vote_json};
use interlock_host::Mutex;
use proptest::prelude::*;
use serde_json::{Value, json};
use time::format_description::well_known::Rfc3339;

/// The newest height when the reader is created. Each block takes one second.
const STOP: u64 = 100;
const SHORT: Patience = Patience {
    for_errors: Duration::from_secs(20),
    for_blocks: Duration::from_secs(20),
    pause: Duration::ZERO,
};

/// The node that answers one request.
#[derive(Debug, Clone, Copy)]
enum Turn {
    Behind(u64),
    Fails,
    /// It adds a vote of the key with a wrong signature to each commit.
    Forges,
}

#[derive(Debug, Clone)]
struct Chain {
    signed: BTreeSet<u64>,
    /// It repeats. The chain grows by one block in each cycle.
    turns: Vec<Turn>,
}

impl Chain {
    fn answer(&self, request: usize, path: &str, created: OffsetDateTime) -> Option<Value> {
        let turn = self.turns[request % self.turns.len()];
        let lag = match turn {
            Turn::Behind(lag) => lag,
            Turn::Forges => 0,
            Turn::Fails => return None,
        };
        let head = STOP + (request / self.turns.len()) as u64 - lag;

        if path == "/status" {
            let time = created + time::Duration::seconds(head.cast_signed() - STOP.cast_signed() - 1);
            let sync_info = json!({
                "latest_block_height": head.to_string(),
                "latest_block_time": time.format(&Rfc3339).unwrap(),
                "catching_up": false,
            });
            return Some(json!({"node_info": {"network": "c-1"}, "sync_info": sync_info}));
        }
        let Some(height) = path.strip_prefix("/commit?height=") else {
            return Some(json!({"validators": [{"address": ADDRESS, "voting_power": "1"}], "total": "1"}));
        };

        let height = height.parse::<u64>().ok().filter(|height| *height <= head)?;
        let vote = match turn {
            Turn::Forges => Some(vote_json("c-2", height.cast_signed(), true)),
            _ => self.signed.contains(&height).then(|| vote_json("c-1", height.cast_signed(), true)),
        };
        let mut commit = commit_json(height.cast_signed(), vote);
        let other = &mut commit["signed_header"]["commit"]["signatures"][0];
        (other["block_id_flag"], other["validator_address"]) = (json!(2), json!("CD"));
        Some(commit)
    }

    fn read<T>(self, ask: impl AsyncFnOnce(ChainReader) -> T) -> T {
        let requests = Mutex::new(0..);
        read_with(move |path, created| self.answer(requests.lock().next()?, path, created), ask)
    }
}

/// `answer` gets the path of a request, and the time at which the reader was created.
fn read_with<T>(
    answer: impl Fn(&str, OffsetDateTime) -> Option<Value> + Send + 'static,
    ask: impl AsyncFnOnce(ChainReader) -> T,
) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let created = OffsetDateTime::now_utc();
        let url = serve(|_| None, move |path| answer(path, created)).await;
        ask(ChainReader { created, patience: SHORT, ..ChainReader::new(&url).unwrap() }).await
    })
}

/// At least one node is honest, but it can be behind too.
fn turns(lag_max: u64) -> impl Strategy<Value = Vec<Turn>> {
    let honest = || (0..=lag_max).prop_map(Turn::Behind);
    let any = prop_oneof![3 => honest(), 1 => Just(Turn::Fails), 1 => Just(Turn::Forges)];
    (honest(), prop::collection::vec(any, 0..4))
        .prop_map(|(honest, others)| [vec![honest], others].concat())
        .prop_shuffle()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    /// Bugs: blocks from an earlier absence counted as a stop. Blocks from before the stop counted as votes of a copy.
    /// One error ended the check.
    #[test]
    fn only_the_blocks_after_the_stop_decide_whether_a_key_has_stopped(
        before in prop::collection::btree_set(STOP - 30..=STOP, 0..30),
        still_signs: bool,
        turns in turns(30),
    ) {
        let after = (STOP + 1..STOP + 1_000).filter(|_| still_signs);
        let chain = Chain { signed: before.into_iter().chain(after).collect(), turns };
        let checked = chain.read(async |reader| {
            let before = reader.any_block().await?;
            reader.check_stopped(&subject(), &before).await
        });

        match checked {
            Ok(heights) => prop_assert!(!still_signs && *heights.start() > STOP),
            Err(NotStopped::Signed { height }) => prop_assert!(still_signs && height > STOP),
            Err(other) => prop_assert!(false, "{other:?}"),
        }
    }

    #[test]
    fn a_new_block_is_above_each_height_that_the_chain_had_reached(turns in turns(30)) {
        let block = Chain { signed: BTreeSet::new(), turns }.read(async |reader| reader.new_block().await);
        prop_assert!(block.unwrap().head.height > STOP);
    }

    /// Bug: the first answer counted as the head. So the votes that only another node had were not searched.
    #[test]
    fn the_newest_block_is_that_of_the_honest_node_that_lags_least(turns in turns(30)) {
        let lags = turns.iter().filter_map(|turn| if let Turn::Behind(lag) = turn { Some(*lag) } else { None });
        let expected = STOP - lags.min().unwrap();
        let block = Chain { signed: BTreeSet::new(), turns }.read(async |reader| reader.newest_block().await);
        prop_assert!(block.unwrap().head.height >= expected);
    }

    /// The key signed each height up to `last`.
    #[test]
    fn a_history_that_ends_too_early_is_found_and_a_true_one_is_not(
        known in 1..STOP - 10,
        last in 1..STOP + 50,
        turns in turns(10),
    ) {
        let found = Chain { signed: (1..=last).collect(), turns }.read(async |reader| {
            let newest = reader.newest_block().await?;
            reader.vote_above(&subject(), known, &newest).await
        });

        let found = found.unwrap();
        prop_assert_eq!(found.is_some(), last > known);
        prop_assert!(found.is_none_or(|height| known < height && height <= last));
    }
}

/// Asks a node that stays at this height. Its newest block is new, and the key is a validator from `in_set_from` on.
fn ask_halted<T>(head: u64, in_set_from: u64, ask: impl AsyncFnOnce(ChainReader) -> T) -> T {
    let answer = move |path: &str, created| {
        let chain = Chain { signed: BTreeSet::new(), turns: vec![Turn::Behind(0)] };
        let mut answer = chain.answer(usize::try_from(head - STOP).ok()?, path, created)?;
        let height = path.split(['=', '&']).nth(1).and_then(|height| height.parse().ok());
        let is_in_set = height >= Some(in_set_from);
        if path.starts_with("/commit") {
            answer["signed_header"]["header"]["validators_hash"] = json!(if is_in_set { "AA" } else { "BB" });
        } else if path.starts_with("/validators") {
            let own = json!({"address": if is_in_set { ADDRESS } else { "EF" }, "voting_power": "2"});
            answer = json!({"validators": [own, {"address": "CD", "voting_power": "5"}], "total": "2"});
        }
        Some(answer)
    };
    read_with(answer, async |reader| ask(reader.waiting(Duration::ZERO)).await)
}

#[test]
fn a_stop_needs_two_new_blocks_after_the_one_in_flight_with_the_key_in_the_set() {
    for (is_before_new, head, in_set_from, expected) in [
        (true, STOP + 3, 0, Ok(STOP + 2..=STOP + 3)),
        (true, STOP + 9, 0, Ok(STOP + 2..=STOP + 3)),
        (true, STOP + 2, 0, Err(NotStopped::NoNewBlocks)),
        (true, STOP + 3, STOP + 3, Err(NotStopped::NoValidator { height: STOP + 2 })),
        // The blocks up to the head may be from before the stop.
        (false, STOP + 9, 0, Err(NotStopped::NoNewBlocks)),
    ] {
        let checked = ask_halted(head, in_set_from, async |reader| {
            let mut before = reader.newest_block().await?;
            before.head.height = STOP;
            before.time = reader.created - Duration::from_secs((!is_before_new).into());
            reader.check_stopped(&subject(), &before).await
        });
        assert_eq!(checked, expected, "{is_before_new} {head}");
    }
}

#[test]
fn a_chain_that_stands_still_gives_its_voting_power_but_no_new_block() {
    assert_eq!(
        ask_halted(STOP, 0, async |reader| reader.voting_power(STOP, subject().address).await),
        Ok((2, 7))
    );
    let error = ask_halted(STOP, 0, async |reader| reader.new_block().await).unwrap_err();
    assert!(error.contains("no new block within 0 s"), "{error}");
}

#[test]
fn a_failed_question_is_not_repeated_after_its_time() {
    let chain = Chain { signed: BTreeSet::new(), turns: vec![Turn::Fails, Turn::Behind(0)] };
    chain.read(async |reader| reader.waiting(Duration::ZERO).newest_block().await).unwrap_err();
}

#[test]
fn a_search_reads_sixteen_blocks_at_each_end_that_the_node_keeps() {
    for (signed, earliest_height, is_found) in [
        (5, 0, false),
        (6, 0, true),
        (6, 7, false),
        (21, 0, true),
        (22, 0, false),
        (STOP - 16, 0, false),
        (STOP - 15, 0, true),
    ] {
        let chain = Chain { signed: [signed].into(), turns: vec![Turn::Behind(0)] };
        let found = chain.read(async |reader| {
            let mut newest = NewestBlock { earliest_height, ..reader.newest_block().await? };
            newest.head.height = STOP;
            reader.vote_above(&subject(), 5, &newest).await
        });
        assert_eq!(found, Ok(is_found.then_some(signed)), "{earliest_height}");
    }
}

/// Bug: `add-KEY` found the history of the stopped validator above the chain, and left the validator down.
#[test]
fn a_known_height_is_asked_for_until_a_node_shows_it_or_the_time_is_over() {
    let turns = [vec![Turn::Behind(30); 20], vec![Turn::Behind(0)]].concat();
    let chain = Chain { signed: BTreeSet::new(), turns };
    let found = chain.clone().read(async |reader| reader.newest_block_from(STOP).await);
    assert_eq!(found.unwrap().head.height, STOP);

    let found = chain.read(async |reader| reader.waiting(Duration::ZERO).newest_block_from(STOP).await);
    assert_eq!(found.unwrap().head.height, STOP - 30);
}

#[test]
fn a_copy_that_began_long_after_the_known_history_is_found() {
    let chain = Chain { signed: (STOP - 3..STOP + 100).collect(), turns: vec![Turn::Behind(0)] };
    let found =
        chain.read(async |reader| reader.vote_above(&subject(), 5, &reader.newest_block().await?).await);
    assert!(found.unwrap() >= Some(STOP));
}
