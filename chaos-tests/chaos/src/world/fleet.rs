//! The keys that only a fleet has: a generic key, and one on a real Cosmos SDK chain. The first two signers have both.

use std::path::Path;
use std::time::Duration;

use interlock_testkit::cometbft::{Rpc, RpcError};
use interlock_testkit::files::{key_sections, public_key_text, validator_address, validator_key_file};
use interlock_testkit::stakechain::{CHAIN_ID, Genesis, Node, RELAYS, Settings, Signing, StakeChain};
use interlock_testkit::wait::{Seen, wait_until};
use interlock_toychain::SigningKey;

use super::files::{LOCAL_API, generic_sections};
use super::more_kinds::add_key;
use super::plan::{OPERATOR, SIGNER_NAMES};
use super::start::START_TIMEOUT;
use super::{PlacedValidator, Station, World};
use crate::error::ChaosError;
use crate::load::{PermitAsker, Permits, Validator};

pub(crate) const GENERIC_KEY: &str = "generic";
pub(crate) const GENERIC_CHAIN: &str = "chaos-generic";
pub(crate) const SDK_KEY: &str = "sdk";
/// The end of the name of each node of the SDK chain.
pub(crate) const SDK_NODE: &str = "sdk-node";
const GENERIC_PUBLIC_KEY: &str = "0404";
const SIGNERS: usize = 2;
/// The fewest with which the chain continues without our votes.
const SDK_VALIDATORS: u8 = 4;

/// Empty in other worlds.
#[derive(Debug, Default)]
pub(crate) struct Fleet {
    pub(crate) permits: Permits,
    pub(crate) sdk: Option<SdkChain>,
    /// Our nodes of that chain. No fault restarts them, so a leak has the whole run to show.
    pub(super) sdk_nodes: Vec<Station>,
    /// What the keys add to the configuration of each signer.
    pub(super) sections: [String; SIGNERS],
}

/// The other validators run on the operator's host.
#[derive(Debug)]
pub(crate) struct SdkChain {
    pub(crate) key: SigningKey,
    pub(crate) key_id: String,
    chain: StakeChain,
    third: Node,
}

impl SdkChain {
    /// A node like ours, but with a key file and without a witness.
    pub(crate) fn unguarded_node(&self) -> &Node {
        &self.third
    }

    /// Asks the node of another validator.
    pub(crate) fn ask<T: Send>(
        &self,
        world: &World,
        question: impl FnOnce(Rpc) -> Result<T, RpcError> + Send,
    ) -> Result<T, ChaosError> {
        let rpc = self.chain.relays[0].rpc;
        let answer = world.lab.host(OPERATOR)?.within(|| question(rpc))?;
        answer.map_err(|error| ChaosError::Other(format!("the SDK chain: {error}")))
    }

    /// The newest height whose commit is final.
    pub(crate) fn height(&self, world: &World) -> Result<u64, ChaosError> {
        Ok(self.ask(world, |rpc| rpc.status())?.height.saturating_sub(1))
    }

    pub(crate) fn has_our_vote(&self, world: &World, height: u64) -> Result<bool, ChaosError> {
        let address = validator_address(&self.key);
        Ok(self.ask(world, |rpc| rpc.commit(height))?.iter().any(|vote| vote.address == address))
    }
}

/// Call it before the signers are configured.
pub(super) fn add_keys(world: &mut World, sdk_program: Option<&Path>) -> Result<(), ChaosError> {
    let options = ["--protocol", "generic", "--chain-id", GENERIC_CHAIN, "--public-key", GENERIC_PUBLIC_KEY];
    let key_id = add_key(world, GENERIC_KEY, &SIGNER_NAMES[..SIGNERS], &options)?;
    world.unchecked_keys.push(key_id);

    for (signer, name) in SIGNER_NAMES.into_iter().enumerate().take(SIGNERS) {
        let asker = PermitAsker {
            name,
            key: GENERIC_KEY,
            api: LOCAL_API.parse().expect("an address"),
            chain: world.chains[0].clone(),
            permits: world.fleet.permits.clone(),
        };
        let validator = Validator::start(world.lab.host(name)?, asker)?;
        world.validators.push(PlacedValidator { signer, validator });
        world.fleet.sections[signer] = generic_sections(GENERIC_KEY, GENERIC_CHAIN, GENERIC_PUBLIC_KEY);
    }
    sdk_program.map_or(Ok(()), |program| add_sdk_key(world, program))
}

fn add_sdk_key(world: &mut World, program: &Path) -> Result<(), ChaosError> {
    let home = world.files.home.join("sdk");
    let genesis = Genesis::create(program, &home.join("genesis"), SDK_VALIDATORS)?;
    let settings = Settings { timeout_commit: Duration::from_secs(1), signed_blocks_window: 10_000 };
    let host = world.lab.host(OPERATOR)?;
    let chain = host.within(|| StakeChain::start_on(host.address(), &genesis, &home, settings))??;
    let mut third = host.within(|| chain.node("third", Signing::KeyFile(&genesis.keys[RELAYS])))??;
    host.within(|| third.start())??;

    let key = genesis.keys[RELAYS + 1].clone();
    let options = ["--chain-id", CHAIN_ID, "--public-key", &public_key_text(&key)];
    let key_id = add_key(world, SDK_KEY, &SIGNER_NAMES[..SIGNERS], &options)?;
    let file = world.files.write_private("sdk/key.json", &validator_key_file(&key))?;

    for (host, sections) in SIGNER_NAMES.into_iter().zip(&mut world.fleet.sections) {
        let name = format!("{host}-{SDK_NODE}");
        let node = world.lab.host(host)?.within(|| chain.node(&name, Signing::Remote))??;
        *sections += &key_sections(
            (SDK_KEY, CHAIN_ID),
            &format!("key_file = {file:?}"),
            (&name, &node.signer_address),
        );
        *sections += &format!(
            "rpc_address = \"http://{}\"\n[key.witness]\non_foreign = \"freeze\"\n",
            node.rpc.address()
        );
        // The blocks of a chain always grow, so they do not count as its disk.
        world.fleet.sdk_nodes.push(Station::new(host, node.spec, node.home.join("config"), None));
    }
    world.fleet.sdk = Some(SdkChain { key, key_id, chain, third });
    Ok(())
}

/// Call it when the signers run. It waits until our vote is in a block.
pub(super) fn start_sdk_nodes(world: &World) -> Result<(), ChaosError> {
    let Some(sdk) = &world.fleet.sdk else { return Ok(()) };
    world.fleet.sdk_nodes.iter().try_for_each(|node| node.start(&world.lab))?;
    Ok(wait_until("our vote on the SDK chain", START_TIMEOUT, || {
        match sdk.height(world).and_then(|height| sdk.has_our_vote(world, height)) {
            Ok(true) => Seen::Done(()),
            other => Seen::Pending(format!("{other:?}")),
        }
    })?)
}
