//! Acts as an operator and as a witness, notes what the cluster has confirmed, and compares each node with that.

use super::Fallible;
use crate::hosts::guard::client_address;
use crate::pki::Authority;
use interlock_client::{
    Channels, GuardClient, GuardEndpoint, KeySelector, LeaderClient, OperatorClient, TlsFiles,
};
use interlock_core::cometbft::CometbftClaim;
use interlock_core::events::{Event, Fact, Page, TrailView, from_bytes};
use interlock_core::witness::Outcome;
use interlock_core::{Action, Claim, ClusterId, Incarnation, Verdict};
use interlock_disk::sim::SplitMix;
use interlock_health::uptime::stretches;
use interlock_proto::v1::witness_request::Seen;
use interlock_proto::{Identity, Role, claim_to_wire, key_id, v1};
use std::time::Duration;
use tokio::time::Instant;

pub(super) const CHAIN: &str = "chain-1";
const PATIENCE: Duration = Duration::from_secs(12);
/// Longer than the pause between two checks of the pages.
const DEADLINE: Duration = Duration::from_secs(90);

pub(super) struct Observer {
    pub(super) cluster: ClusterId,
    /// The oldest is first.
    pub(super) members: Vec<u64>,
    operator: TlsFiles,
    signer: TlsFiles,
    /// By their numbers: the time of each freeze, and whether a restore has lost it.
    freezes: Vec<(u64, bool)>,
    /// By height. `None`: a restore has lost it.
    blocks: Vec<Option<Outcome>>,
}

pub(super) async fn insist<T>(attempt: impl AsyncFn() -> Fallible<T>) -> Fallible<T> {
    let deadline = Instant::now() + DEADLINE;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(Duration::from_millis(300)).await,
            result => return result,
        }
    }
}

fn require(holds: bool, otherwise: &str) -> Fallible<()> {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}

impl Observer {
    pub(super) fn new(authority: &Authority, cluster: ClusterId) -> Fallible<Self> {
        let operator = authority.issue(&Identity::new("ops", Role::Operator)?);
        let signer = authority.issue(&Identity::new("alpha", Role::Signer)?);
        Ok(Self {
            cluster,
            members: vec![1, 2, 3],
            operator,
            signer,
            freezes: Vec::new(),
            blocks: Vec::new(),
        })
    }

    fn channels(&self, files: &TlsFiles) -> Fallible<Channels> {
        let endpoints: Vec<_> =
            self.members.iter().map(|&id| GuardEndpoint { id, address: client_address(id) }).collect();
        Ok(Channels::new(&endpoints, &files.load()?)?)
    }

    pub(super) fn operator(&self) -> Fallible<OperatorClient> {
        Ok(OperatorClient::new(self.channels(&self.operator)?, PATIENCE))
    }

    pub(super) async fn begin(&self) -> Fallible<()> {
        let client = self.operator()?;
        let key = v1::AddKeyRequest {
            name: "val".to_owned(),
            protocol: "cometbft".to_owned(),
            chain_id: CHAIN.to_owned(),
            public_key: interlock_toychain::SigningKey::from_bytes(&[7; 32])
                .verifying_key()
                .to_bytes()
                .to_vec(),
            signers: vec!["alpha".to_owned()],
            claim: Some(claim_to_wire(&Claim::Cometbft(CometbftClaim::floor(0)))),
            ..v1::AddKeyRequest::default()
        };
        insist(async || events_of(&client, 1).await).await?;
        insist(async || Ok(client.add_key(key.clone()).await.map(drop)?)).await
    }

    /// Makes more entries than the log keeps, and about half a page.
    pub(super) async fn work(&mut self, random: &mut SplitMix) -> Fallible<()> {
        let client = self.operator()?;
        let witness = GuardClient::new(
            LeaderClient::new(self.channels(&self.signer)?),
            self.cluster,
            Incarnation([1; 16]),
            PATIENCE / 24,
        );
        for _ in 0..7 {
            let key_id = insist(async || {
                let key = client.show_key(&KeySelector::Name("val".to_owned())).await?.key.ok_or("no key")?;
                client.freeze(key_id(&key.key_id)?, key.version, &self.freezes.len().to_string()).await?;
                Ok(key.key_id)
            });
            let key_id = key_id.await?;
            self.freezes.push((crate::hosts::now().as_millis().try_into()?, false));

            let mut report = v1::ChainReport { key_id, record: true, ..v1::ChainReport::default() };
            for height in (self.blocks.len() as u64..).take(900) {
                let (outcome, wire) = if random.one_in(2) {
                    (Outcome::Signed, v1::BlockOutcome::Signed)
                } else {
                    (Outcome::Missed, v1::BlockOutcome::Missed)
                };
                self.blocks.push(Some(outcome));
                report.blocks.push(v1::SeenBlock {
                    height,
                    unix_seconds: 1_800_000_000 + height.cast_signed(),
                    outcome: wire.into(),
                    standing: None,
                });
            }
            let request = v1::WitnessRequest { seen: Some(Seen::Chain(report)), ..Default::default() };
            insist(async || {
                Ok(witness.witness(request.clone(), Instant::now() + PATIENCE).await?.ok_or("refused")?)
            })
            .await?;
        }
        Ok(())
    }

    pub(super) fn seen(&self) -> (usize, usize) {
        (self.freezes.len(), self.blocks.len())
    }

    pub(super) fn lose_after(&mut self, (freezes, blocks): (usize, usize)) {
        self.freezes[freezes..].iter_mut().for_each(|(_, is_lost)| *is_lost = true);
        self.blocks[blocks..].fill(None);
    }

    /// Returns the number of full pages.
    pub(super) async fn judge(&self) -> Fallible<usize> {
        let client = self.operator()?;
        let same = insist(async || {
            let first = events_of(&client, self.members[0]).await?;
            for id in &self.members[1..] {
                require(events_of(&client, *id).await? == first, "two nodes have different events")?;
            }
            self.compare(&first.1).map(|()| first.0)
        });
        let pages = same.await?;
        require(pages > 2, "too few pages for a test").map(|()| pages)
    }

    fn compare(&self, events: &[Event]) -> Fallible<()> {
        let (mut reasons, mut runs, mut lost) = (Vec::new(), Vec::new(), Vec::new());
        for event in events {
            match &event.fact {
                Fact::Blocks(more) => runs.extend(more),
                Fact::Restored { .. } => lost.push(event.span_ms()),
                Fact::Command(command, verdict) => {
                    if let (Action::Freeze { reason, .. }, Verdict::Changed { .. }) =
                        (&command.action, &**verdict)
                    {
                        reasons.push(reason.to_string());
                    }
                }
                _ => {}
            }
        }

        let kept = self.freezes.iter().enumerate().filter(|(_, (_, is_lost))| !is_lost);
        require(kept.map(|(number, _)| format!("operator ops: {number}")).eq(reasons), "the freezes differ")?;
        let is_named = |(ms, is_lost): &(u64, bool)| lost.iter().any(|span| span.contains(ms)) == *is_lost;
        require(self.freezes.iter().all(is_named), &format!("the lost time is not {lost:?}"))?;

        let counted = stretches(runs, &(0..u64::MAX)).into_iter();
        let mut blocks: Vec<_> = counted.flat_map(|it| it.heights.map(move |_| it.outcome)).collect();
        blocks.resize(blocks.len().max(self.blocks.len()), None);
        require(blocks == self.blocks, "the blocks differ")
    }
}

/// The number of full pages of one node, and all its events.
async fn events_of(client: &OperatorClient, id: u64) -> Fallible<(usize, Vec<Event>)> {
    let read = async |page| -> Fallible<_> {
        Ok(client.event_trail(id, page).await?.encoded.ok_or(format!("node {id} lacks page {page:?}"))?)
    };
    let TrailView { outline, pending } = from_bytes(&read(None).await?).ok_or("a damaged head")?;
    let mut events = Vec::new();
    for (index, _) in outline.labels() {
        let page = match outline.open_page(index) {
            Some(page) => page,
            None => Page { index, bytes: read(Some(index as u64)).await? },
        };
        events.extend(outline.read(&page).ok_or("a damaged page")?.into_iter().map(|(_, event)| event));
    }
    Ok((outline.full.len(), [events, pending].concat()))
}
