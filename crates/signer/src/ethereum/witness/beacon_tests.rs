//! What the requests cost, and which answers count as unknown.

#[path = "../../../tests/signers/ethereum/beacon_node.rs"]
mod beacon_node;

use super::*;
use beacon_node::{BeaconNode, NETWORK, epoch_now};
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
async fn ten_thousand_keys_cost_one_request_for_each_epoch() {
    let mut world = World::new(10_000).await;
    world.node.view.lock().attesting = (0..10_000).collect();
    assert_eq!(world.liveness().await, Ok(vec![true; 10_000]));
    assert_eq!(["genesis", "validators"].map(|part| world.node.asked(part)), [1, 10]);
    world.node.view.lock().asked.clear();
    let found = world.beacon.liveness(&world.network, epoch_now(), &world.keys).await;
    assert_eq!((found.unwrap().len(), world.node.asked("/"), world.node.asked("liveness")), (10_000, 1, 1));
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
        (json!([{"index": "0"}, {"index": "1"}, {"index": "2"}]), "lacks some validators"),
        (json!("x".repeat(ANSWER_BYTES_MAX)), "longer than"),
    ] {
        view.lock().liveness = Some(answer);
        let error = world.liveness().await.unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    view.lock().liveness = None;
    view.lock().is_syncing = true;
    assert!(world.liveness().await.unwrap_err().contains("behind"));
    view.lock().root = format!("0x{}", "08".repeat(32));
    world.beacon.indices.clear();
    assert!(world.liveness().await.unwrap_err().contains("its network is not"));
}
