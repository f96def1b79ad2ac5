//! The chains of a measurement, and where their validator nodes are.

use std::time::Duration;

use interlock_privval::Address;
use interlock_testkit::lab::Lab;
use interlock_toychain::SigningKey;

use super::super::chain::Chain;
use super::super::files::{KEY_NAME, VALIDATOR_PORT};
use super::SITES;
use crate::Outcome;

const BLOCK_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, Default)]
pub(in crate::bench::failover) struct Plan {
    pub(in crate::bench::failover) rtt_ms: u64,
    /// So many chains, each with one validator node, spread over all sites. `None`: one fast chain, with a validator
    /// node on each of the first two sites.
    pub(in crate::bench::failover) many_chains: Option<u8>,
    /// Each of the many chains has two validator nodes instead, on the first two sites.
    pub(in crate::bench::failover) has_standbys: bool,
    /// Each of the many chains asks for a prevote and a precommit in this time. `None`: one second.
    pub(in crate::bench::failover) block_time: Option<Duration>,
    /// The chains are spread over so many signers of Interlock on each site. `None`: one.
    pub(in crate::bench::failover) signers_per_site: Option<u8>,
    /// The leadership of Interlock does not follow the leases.
    pub(in crate::bench::failover) is_leader_fixed: bool,
    /// The processes of Interlock run under `strace`.
    pub(in crate::bench::failover) is_traced: bool,
}

/// Our validator on one chain.
pub(super) struct Validator {
    pub(super) name: String,
    /// Which signer of each site has its key.
    pub(super) group: u8,
    pub(super) key: SigningKey,
    pub(super) chain: Chain,
    /// The site and the address of each of its nodes.
    pub(super) nodes: Vec<(usize, Address)>,
}

impl Plan {
    pub(in crate::bench::failover) fn at(rtt_ms: u64) -> Self {
        Self { rtt_ms, ..Self::default() }
    }

    pub(super) fn rtt(&self) -> Duration {
        Duration::from_millis(self.rtt_ms)
    }

    pub(super) fn validators(&self, lab: &Lab) -> Outcome<Vec<Validator>> {
        let node = |site: usize, number: u8| -> Outcome<_> {
            let host = lab.host(SITES[site])?.address().to_string();
            Ok((site, Address::Tcp { peer_id: None, host, port: VALIDATOR_PORT + u16::from(number) }))
        };
        let Some(count) = self.many_chains else {
            let key = SigningKey::from_bytes(&[42; 32]);
            let chain = Chain::begin(&key.verifying_key());
            let nodes = vec![node(0, 0)?, node(1, 0)?];
            return Ok(vec![Validator { name: KEY_NAME.to_owned(), group: 0, key, chain, nodes }]);
        };
        let step = self.block_time.unwrap_or(BLOCK_TIME) / 2;
        let validator = |number: u8| {
            let group = number % self.signers_per_site.unwrap_or(1);
            let key = SigningKey::from_bytes(&[number; 32]);
            // Chains do not wait for each other, so their steps begin at different times.
            let ahead = step * u32::from(number) / u32::from(count);
            let chain = Chain::begin(&key.verifying_key()).other(format!("many-{number}"), step, ahead);
            let nodes = if self.has_standbys {
                vec![node(0, number)?, node(1, number)?]
            } else {
                vec![node(usize::from(number) % SITES.len(), number)?]
            };
            Ok(Validator { name: format!("{KEY_NAME}-{number}"), group, key, chain, nodes })
        };
        (0..count).map(validator).collect()
    }
}

impl Validator {
    pub(super) fn node_at(&self, site: usize) -> Option<String> {
        self.nodes.iter().find(|(at, _)| *at == site).map(|(_, address)| address.to_string())
    }
}
