//! What the requests cost, which answers count as unknown, and what counts if nodes differ.

#[path = "../../../tests/signers/ethereum/beacon_node.rs"]
mod beacon_node;
#[path = "differing_tests.rs"]
mod differing;

use super::super::account::{Accountant, Roster};
use super::*;
use beacon_node::{BeaconNode, NETWORK, epoch_now};
use interlock_core::events::Absence;
use interlock_core::{ChainIdentity, Digest};

struct World {
    network: Network,
    keys: PublicKeys,
    node: BeaconNode,
    beacon: Beacon,
}

impl World {
    async fn new(count: u32) -> Self {
        let root = Digest([7; 32]);
        let chain = ChainIdentity::Ethereum { genesis_validators_root: root };
        let keys = (0..count).map(|number| PublicKey::new(&number.to_be_bytes().repeat(12)).unwrap());
        let keys: PublicKeys = keys.map(|key| (KeyId::of(&chain, &key), key)).collect();
        let validators = keys.values().map(|key| prefixed(key.as_bytes())).collect();
        let node = BeaconNode::start(&hex::encode(root.0), validators).await;
        let beacon = Beacon::new(&node.url).unwrap();
        Self { network: Network::from_config(NETWORK, root).unwrap(), keys, node, beacon }
    }

    /// Asks again if the epoch has become too old for the node, which happens on a busy machine.
    async fn liveness(&mut self) -> Result<Vec<bool>, String> {
        self.beacon.read_validators(&self.network, epoch_now() - 1, &self.keys).await?;
        for _ in 0..50 {
            match self.beacon.liveness(&self.network, epoch_now() - 1, &self.keys).await {
                Err(error) if error.contains("/liveness/") && error.contains("status 400") => {}
                found => return found.map(|found| found.into_values().collect()),
            }
        }
        panic!("the node refuses each request");
    }
}

#[tokio::test]
async fn ten_thousand_keys_cost_two_requests_for_their_standings() {
    let mut world = World::new(10_000).await;
    world.node.view.lock().attesting = (0..10_000).collect();
    assert_eq!(world.liveness().await, Ok(vec![true; 10_000]));
    assert_eq!(["genesis", "syncing", "validators"].map(|part| world.node.asked(part)), [1, 1, 2]);
}

#[tokio::test]
async fn the_duties_of_an_epoch_are_those_that_the_node_shows() {
    let mut world = World::new(4).await;
    let epoch = epoch_now() - 10;
    {
        let mut view = world.node.view.lock();
        view.attesting.insert(0);
        view.exit_epochs.insert(2, epoch);
        view.validators.pop();
    }
    world.liveness().await.unwrap();
    let network = world.network.clone().with_genesis_time(1_700_000_000);
    let roster = Roster::new(&network, epoch + 9, &world.keys, std::slice::from_ref(&world.beacon));
    let accountant = Accountant::new(std::slice::from_ref(&world.node.url)).unwrap();

    let note = accountant.read(&roster, epoch).await.unwrap().note;
    let found = note.validators.iter().map(|it| (it.absence, it.proposals.first().map(|it| it.is_made)));
    let expected = [
        (None, Some(true)),
        (Some(Absence::Missed), Some(false)),
        (Some(Absence::Exited), None),
        (Some(Absence::Pending), None),
    ];
    assert_eq!((found.collect::<Vec<_>>(), note.has_proposals), (expected.to_vec(), true));

    world.node.view.lock().is_syncing = true;
    assert_eq!(accountant.read(&roster, epoch).await, None);
}

#[tokio::test]
async fn only_a_complete_answer_of_a_synced_node_of_this_network_says_not_live() {
    let mut world = World::new(3).await;
    let view = std::sync::Arc::clone(&world.node.view);
    view.lock().attesting.insert(0);
    // This key has no deposit yet.
    let last = view.lock().validators.pop().unwrap();
    assert_eq!(world.liveness().await, Ok(vec![true, false, false]));
    view.lock().validators.push(last);
    view.lock().aggregating.insert(2);
    assert_eq!(world.liveness().await, Ok(vec![true, false, true]));
    let ids: Vec<_> = world.keys.keys().copied().collect();
    assert_eq!(world.beacon.attested(epoch_now() - 2, &ids).await, Ok(vec![ids[0]]));

    for (answer, cause) in [
        (json!([{"index": "0", "is_live": false}]), "lacks some validators"),
        (json!([{"index": "0"}, {"index": "1"}, {"index": "2"}]), MALFORMED),
        (json!("x".repeat(ANSWER_BYTES_MAX)), "longer than"),
    ] {
        view.lock().liveness = Some(answer);
        let error = world.liveness().await.unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    view.lock().liveness = None;
    view.lock().is_syncing = true;
    assert_eq!(world.liveness().await, Ok(vec![true]), "a node that syncs shows only the aggregator");
    view.lock().root = format!("0x{}", "08".repeat(32));
    assert!(world.liveness().await.unwrap_err().contains("its network is not"));
}
