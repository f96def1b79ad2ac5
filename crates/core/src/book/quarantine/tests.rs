//! R39 for each protocol, and with false inputs. `chaos-tests/model` tries all orders of true ones.

use super::facts::SIBLINGS_MAX;
use super::*;
use crate::cometbft::{self, ClaimedMessage, CometbftClaim, CometbftIntent, Timestamp};
use crate::ethereum::{ClaimedEpochs, EthereumClaim, EthereumIntent};
use crate::generic::{GenericClaim, GenericIntent};
use crate::tezos::{self, LevelRound, TezosClaim, TezosIntent};
use crate::{
    ChainIdentity, ClusterId, Digest, HeldShare, Holder, Incarnation, Intent, LocalHistory, LogPosition,
    Policy, Protocol, PublicKey, Reason,
};
use alloc::{format, vec};

#[path = "commands_tests.rs"]
mod commands;
#[path = "rule_tests.rs"]
mod table;

const OLD: ClusterId = ClusterId([0; 16]);
const PAYLOAD: Digest = Digest([1; 32]);
/// Beyond R13 in each protocol.
const FAR: u64 = 900_000;

/// A cluster, and the key that the next command is about. Its signers are alpha and beta.
#[derive(Clone)]
struct World {
    book: Book,
    protocol: Protocol,
    key: u8,
}

fn reason() -> Reason {
    "test".parse().unwrap()
}

fn names(signers: &[&str]) -> Vec<SignerId> {
    signers.iter().map(|name| name.parse().unwrap()).collect()
}

impl World {
    /// The keys 0 and 1 have signed duty 100 on one chain.
    fn new(protocol: Protocol) -> Self {
        let mut world = Self { book: Book::new(OLD).with_newest_rules(), protocol, key: 0 };
        for key in [1, 0] {
            world.key = key;
            world.add(None, 90).unwrap();
            world.sign(100).unwrap();
        }
        world
    }

    /// Restored with this height of the chain.
    fn stated(protocol: Protocol, duty: u64) -> Self {
        let mut world = Self::new(protocol);
        world.restore(world.statement(Scope::Chain, duty));
        world
    }

    fn add_key(&self, old_cluster: Option<OldCluster>, duty: u64) -> AddKey {
        let id = "chain".parse().unwrap();
        AddKey {
            name: format!("key-{}", self.key).parse().unwrap(),
            chain: match self.protocol {
                Protocol::Cometbft => ChainIdentity::Cometbft(id),
                Protocol::Ethereum => ChainIdentity::Ethereum { genesis_validators_root: PAYLOAD },
                Protocol::Tezos => ChainIdentity::Tezos(id),
                Protocol::Generic => ChainIdentity::Generic(id),
            },
            public_key: PublicKey::new(&[self.key]).unwrap(),
            signers: names(&["alpha", "beta"]),
            claim: self.claim(duty),
            policy: Policy::of(self.protocol),
            removed_version: None,
            old_cluster,
        }
    }

    fn id(&self) -> KeyId {
        self.add_key(None, 0).into_command(OLD).key
    }

    fn record(&self) -> &KeyRecord {
        self.book.key(self.id()).unwrap()
    }

    fn is_active(&self) -> bool {
        self.record().state.name() == StateName::Active
    }

    fn claim(&self, duty: u64) -> Claim {
        match self.protocol {
            Protocol::Cometbft => {
                let signed =
                    Some(ClaimedMessage { pending: Some(PAYLOAD), ..ClaimedMessage::at(prevote(duty)) });
                Claim::Cometbft(CometbftClaim { floor_height: 0, signed })
            }
            Protocol::Ethereum => {
                let epochs = Some(ClaimedEpochs { source_epoch: 0, target_epoch: duty });
                Claim::Ethereum(EthereumClaim { slot: None, epochs })
            }
            Protocol::Tezos => {
                let attestation = Some(LevelRound { level: duty.try_into().unwrap(), round: 0 });
                Claim::Tezos(TezosClaim { attestation, ..TezosClaim::default() })
            }
            Protocol::Generic => {
                Claim::Generic(GenericClaim { newest: Some([duty, 0, 0]), ..GenericClaim::default() })
            }
        }
    }

    /// About each key. One at [`FAR`] needs a confirmation.
    fn statement(&self, scope: Scope, duty: u64) -> Sources {
        let statement = Statement { claim: self.claim(duty), scope, is_confirmed: duty < FAR };
        let statements = self.book.keys().map(|(key, _)| (key, statement.clone())).collect();
        let chains = (scope == Scope::Chain).then(|| (self.add_key(None, 0).chain, statement));
        Sources { statements, chains: chains.into_iter().collect(), ..Sources::default() }
    }

    fn directories(&self, signers: &[&str], duty: u64, clusters: &[ClusterId]) -> Sources {
        let history = LocalHistory { claim: self.claim(duty), clusters: clusters.to_vec() };
        let given = names(signers).into_iter().map(|signer| (Some(signer), history.clone()));
        Sources { watermarks: [(self.id(), given.collect())].into(), ..Sources::default() }
    }

    fn restore(&mut self, sources: Sources) {
        let confirmed = sources.statements.iter().filter(|(_, statement)| statement.is_confirmed);
        let mut claims: Vec<_> = confirmed.map(|(key, statement)| (*key, statement.claim.clone())).collect();
        for (key, given) in &sources.watermarks {
            claims.extend(given.iter().map(|(_, history)| (*key, history.claim.clone())));
        }

        self.book = self.book.restored(ClusterId([self.book.cluster().0[0] + 1; 16]), &reason(), sources);
        for (key, claim) in claims {
            if let Some(record) = self.book.keys.get_mut(&key) {
                record.watermark.raise(&claim).unwrap();
            }
        }
    }

    fn command(&self, action: Action) -> Command {
        Command { cluster: self.book.cluster(), key: self.id(), action }
    }

    /// Checks that the verdict says whether the state has changed.
    fn apply(&mut self, command: &Command) -> Result<(), Denial> {
        let before = self.book.clone();
        let verdict = self.book.apply(LogPosition { log_index: 1, item: 0 }, command);
        let changes_nothing = matches!(verdict, Verdict::Denied(_) | Verdict::AlreadyDone { .. });
        assert_eq!(changes_nothing, self.book == before, "{command:?}: {verdict:?}");
        match verdict {
            Verdict::Denied(denial) => Err(denial),
            _ => Ok(()),
        }
    }

    fn act(&mut self, action: Action) -> Result<(), Denial> {
        self.apply(&self.command(action))
    }

    fn change(&mut self, action: impl FnOnce(u64, Reason) -> Action) {
        self.act(action(self.record().version, reason())).unwrap();
    }

    fn add(&mut self, old_cluster: Option<OldCluster>, duty: u64) -> Result<(), Denial> {
        let removed_version = self.book.removed_version(self.id());
        self.act(Action::AddKey(AddKey { removed_version, ..self.add_key(old_cluster, duty) }))
    }

    fn sign(&mut self, duty: u64) -> Result<(), Denial> {
        let payload = PAYLOAD;
        let intent = match self.protocol {
            Protocol::Cometbft => Intent::Cometbft(CometbftIntent {
                position: prevote(duty),
                block: None,
                payload,
                timestamp: Timestamp { seconds: 1, nanos: 0 },
                node: "node".parse().unwrap(),
            }),
            Protocol::Ethereum => Intent::Ethereum(EthereumIntent::Attestation {
                source_epoch: 0,
                target_epoch: duty,
                signing_root: payload,
            }),
            Protocol::Tezos => {
                let position = tezos::Position {
                    kind: tezos::Kind::Attestation,
                    level: duty.try_into().unwrap(),
                    round: 0,
                };
                Intent::Tezos(TezosIntent { position, payload })
            }
            Protocol::Generic => Intent::Generic(GenericIntent { position: [duty, 0, 0], payload }),
        };
        let holder = Holder { signer: "alpha".parse().unwrap(), incarnation: Incarnation([1; 16]) };
        self.act(Action::Acquire { holder: holder.clone(), expected_epoch: self.record().epoch })?;
        self.act(Action::Approve { holder, epoch: self.record().epoch, intent })
    }

    fn import(&mut self, duty: u64) {
        let claim = self.claim(duty);
        self.change(|expected_version, reason| Action::Import {
            expected_version,
            claim,
            jump_confirmed: true,
            reason,
        });
    }

    fn discard(&mut self) {
        self.change(|expected_version, reason| Action::DiscardJump { expected_version, reason });
    }

    fn unconfirmed(&self) -> Option<u64> {
        self.book.unconfirmed_jump(self.id()).as_ref().map(Claim::duty)
    }

    /// Sends the report twice, and then what it implies.
    fn report_on(&mut self, key: KeyId, signer: &str, duty: Option<u64>, clusters: &[ClusterId]) {
        let signer: SignerId = signer.parse().unwrap();
        let claim = duty.map(|duty| self.claim(duty));
        let report = Command {
            key,
            ..self.command(Action::Report { signer: signer.clone(), claim, clusters: clusters.to_vec() })
        };
        self.apply(&report).unwrap();
        let once = self.book.clone();
        self.apply(&report).unwrap();
        assert_eq!(self.book, once);

        for command in self.book.implied_reports() {
            let before = self.book.clone();
            self.apply(&command).unwrap();
            assert_ne!(self.book, before, "a useless log entry");
        }
    }

    fn report(&mut self, signer: &str, duty: u64) {
        self.report_on(self.id(), signer, Some(duty), &[OLD]);
    }

    fn report_nothing(&mut self, signer: &str) {
        self.report_on(self.id(), signer, None, &[]);
    }

    fn finish(&mut self, signer: &str) {
        self.report_on(KeyId::of_cluster(self.book.cluster()), signer, None, &[]);
    }

    fn lift_command(&self, never_in_old_cluster: bool, lost: &[&str]) -> Command {
        self.command(Action::LiftQuarantine {
            expected_version: self.record().version,
            attestation: reason(),
            never_in_old_cluster,
            lost_signers: names(lost),
        })
    }

    fn lift(&mut self, lost: &[&str]) -> Result<(), Denial> {
        self.apply(&self.lift_command(false, lost))
    }

    /// The duty that an import must pass. `None`: the lift has made the key active.
    fn needs_import(&mut self, lost: &[&str]) -> Option<u64> {
        match self.lift(lost) {
            Ok(()) if self.is_active() => None,
            Err(Denial::OldHistoryMissing { above, .. }) => Some(above),
            other => panic!("{other:?}"),
        }
    }
}

fn prevote(height: u64) -> cometbft::Position {
    cometbft::Position { height, round: 0, step: cometbft::Step::Prevote }
}

/// Bug: a restore brought back a mistyped floor that an operator had corrected, and the key could not be removed.
#[test]
fn a_key_stays_unused_only_if_all_its_signers_show_that_it_never_signed_above_its_floor() {
    for protocol in [Protocol::Ethereum, Protocol::Generic] {
        let mut world = World::new(protocol);
        world.key = 2;
        world.add(None, 500).unwrap();
        let is_unused = |sources| {
            let mut world = world.clone();
            world.restore(sources);
            world.record().unused.is_some()
        };

        let both = |duty, clusters| world.directories(&["alpha", "beta"], duty, clusters);
        assert!(is_unused(both(100, &[OLD])), "{protocol}");
        for wrong in [
            Sources::default(),
            world.directories(&["alpha", "gamma"], 100, &[OLD]),
            both(501, &[OLD]),
            both(100, &[ClusterId([9; 16])]),
            Sources { approved: [(world.id(), 600)].into(), ..both(100, &[OLD]) },
        ] {
            assert!(!is_unused(wrong.clone()), "{wrong:?}");
        }
    }
}

#[test]
fn a_freeze_outlasts_a_quarantine_and_a_quarantine_alone_is_no_stop() {
    let mut world = World::stated(Protocol::Cometbft, 200);
    assert!(!world.record().state.stays_stopped());
    world.change(|expected_version, reason| Action::Freeze { expected_version, reason, note: None });
    assert!(world.record().state.stays_stopped());
}

#[test]
fn local_watermarks_below_a_later_approval_end_no_quarantine() {
    for (approved, is_lifted) in [(121, true), (122, false)] {
        let mut world = World::new(Protocol::Cometbft);
        let directories = world.directories(&["alpha", "beta"], 120, &[OLD]);
        world.restore(Sources { approved: [(world.id(), approved)].into(), ..directories });
        let lift = Action::LiftQuarantine {
            expected_version: world.record().version,
            attestation: reason(),
            never_in_old_cluster: false,
            lost_signers: Vec::new(),
        };
        let _stored_or_refused = world.act(lift);
        assert_eq!(world.is_active(), is_lifted, "{approved}");
    }
}
