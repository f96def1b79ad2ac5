//! One key with three signers, and the faults that it can have.

use interlock_core::cometbft::CometbftRecord;
use interlock_core::intent::Watermark;
use interlock_core::{
    ChainIdentity, Digest, Epoch, Holder, Incarnation, KeyId, KeyRecord, KeyState, Policy, Position,
    PublicKey, Reason, SignerId,
};
use interlock_health::{
    Assessment, Fault as KeyFault, FirstSeen, KeyFacts, KeyHealth, KeyHistory, KeyReport, Kind, LOOK_EVERY,
    Link, Problem, Refusals, ShareAnswer, Shares, Signature, SignerFacts, Subject, Viewpoint,
};
use std::time::{Duration, Instant};

pub(crate) const OPEN: Link = Link::Open { is_fit: true, node_gone: None, catching_up: None };
const UNFIT: Link = Link::Open { is_fit: false, node_gone: None, catching_up: None };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyType {
    Cometbft,
    Split,
    Tezos,
    Ethereum,
    Generic,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    ChainHalts,
    LeftValidatorSet,
    SignerRefuses,
    GuardRefuses,
    Frozen,
    HolderDies,
    HolderLosesNode,
    HolderDiskHangs,
    KeyStoreFails,
    StandbysDie,
    StandbyLosesNode,
    OneCosignerWrong,
    CosignerDiskFails,
    TwoCosignersGone,
    /// Only with an identity lease, so it is not in [`Self::ALL`].
    AgentNotReady,
    /// Only for a shared Tezos key, where it is no fault.
    NoBakerAsks,
}

impl Fault {
    pub(crate) const ALL: [Self; 14] = [
        Self::ChainHalts,
        Self::LeftValidatorSet,
        Self::SignerRefuses,
        Self::GuardRefuses,
        Self::Frozen,
        Self::HolderDies,
        Self::HolderLosesNode,
        Self::HolderDiskHangs,
        Self::KeyStoreFails,
        Self::StandbysDie,
        Self::StandbyLosesNode,
        Self::OneCosignerWrong,
        Self::CosignerDiskFails,
        Self::TwoCosignersGone,
    ];

    /// The problem that must name it, and words of its text. `None`: this type of key cannot have the fault.
    pub(crate) fn expected(self, key: KeyType) -> Option<(Kind, &'static str)> {
        use KeyType::{Cometbft, Ethereum, Split, Tezos};
        Some(match (self, key) {
            (Self::ChainHalts, Cometbft | Split) => {
                (Kind::Silent, "halted chain, or no peers; alpha has the lease")
            }
            (Self::ChainHalts, _) => (Kind::Silent, "no signatures"),
            (Self::LeftValidatorSet, Cometbft | Split) => (Kind::NotVoting, "the chain goes on"),
            (Self::SignerRefuses, _) => (Kind::Refused, "signer alpha refuses its requests: S7"),
            (Self::GuardRefuses, _) => (Kind::Refused, "the guard cluster refuses its requests: R12"),
            (Self::Frozen, _) => (Kind::Frozen, "frozen"),
            (Self::HolderDies, Ethereum) => (Kind::SignerDisconnected, "not connected"),
            (Self::HolderDies, _) => (Kind::HolderGone, "alpha"),
            (Self::HolderDiskHangs, Ethereum) => (Kind::SignerUnfit, "disk"),
            (Self::HolderDiskHangs, _) => (Kind::HolderUnfit, "disk"),
            (Self::HolderLosesNode, Cometbft | Split) => (Kind::HolderWithoutNode, "alpha"),
            // A baker connects only for its duties.
            (Self::HolderLosesNode, Tezos) => (Kind::Silent, "no baker asks"),
            (Self::KeyStoreFails, Cometbft | Tezos) => (Kind::HolderUnfit, "key store"),
            (Self::StandbysDie, Split) => (Kind::TooFewShares, "1 of 3 shares answer"),
            (Self::StandbysDie, _) => (Kind::NoStandby, "no standby"),
            (Self::StandbyLosesNode, Cometbft | Split | Tezos) => (Kind::SignerWithoutNode, "validator node"),
            (Self::OneCosignerWrong, Split) => (Kind::SharesMissing, "beta has a wrong share"),
            (Self::CosignerDiskFails, Split) => (Kind::SharesMissing, "beta has a disk that fails"),
            (Self::TwoCosignersGone, Split) => (Kind::TooFewShares, "beta does not answer, gamma does not"),
            _ => return None,
        })
    }

    fn stops_signatures(self, key: KeyType) -> bool {
        match self {
            Self::HolderDies | Self::HolderDiskHangs => key != KeyType::Ethereum,
            Self::StandbysDie => key == KeyType::Split,
            Self::StandbyLosesNode | Self::OneCosignerWrong | Self::CosignerDiskFails => false,
            _ => true,
        }
    }
}

pub(crate) struct World {
    pub(crate) key_type: KeyType,
    pub(crate) record: KeyRecord,
    pub(crate) viewpoint: Viewpoint,
    pub(crate) fault: Option<Fault>,
    pub(crate) sessions: Sessions,
    pub(crate) now: Instant,
    pub(crate) history: KeyHistory,
    pub(crate) has_silence_alarm: bool,
    pub(crate) signature: Option<Signature>,
    pub(crate) refusals: Option<Refusals>,
    pub(crate) chain: Option<interlock_health::ChainFacts>,
    height: u64,
    first_seen: FirstSeen<(Kind, Subject)>,
}

/// The sessions of all signers with the guard node that looks.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Sessions {
    None,
    ClosedAt(Instant),
    /// Unless a fault closes one.
    Open,
}

pub(crate) fn position(height: u64) -> Position {
    Position::Generic([height, 0, 0])
}

impl World {
    pub(crate) fn new(key_type: KeyType) -> Self {
        let id = "chain".parse().unwrap();
        let chain = match key_type {
            KeyType::Cometbft | KeyType::Split => ChainIdentity::Cometbft(id),
            KeyType::Tezos => ChainIdentity::Tezos(id),
            KeyType::Ethereum => ChainIdentity::Ethereum { genesis_validators_root: Digest([1; 32]) },
            KeyType::Generic => ChainIdentity::Generic(id),
        };
        let (names, shared) = (names(), key_type == KeyType::Ethereum);
        let policy = Policy { shared, ..Policy::of(chain.protocol()) };
        let record = KeyRecord {
            name: "val".parse().unwrap(),
            chain: chain.into(),
            public_key: PublicKey::new(&[1; 32]).unwrap(),
            state: KeyState::Active,
            policy,
            holder: (!shared).then(|| Holder { signer: names[0].clone(), incarnation: Incarnation([1; 16]) }),
            signers: names.into(),
            epoch: Epoch(1),
            version: 1,
            watermark: Watermark::Cometbft(CometbftRecord::new(0)),
            window_height: None,
            automation_paused: None,
            unused: None,
            removed_version: None,
            old_history: None,
            shares: None,
            is_starting: false,
            freezes_by_default: false,
            explained_height: None,
            freeze_note: None,
            team_name: None,
            wait_skipped_version: None,
            primary: None,
        };
        Self {
            key_type,
            record,
            viewpoint: Viewpoint::Leader,
            fault: None,
            sessions: Sessions::Open,
            now: Instant::now(),
            history: KeyHistory::default(),
            has_silence_alarm: false,
            signature: None,
            refusals: None,
            chain: None,
            height: 100,
            first_seen: FirstSeen::default(),
        }
    }

    /// The chain makes a block, and asks the key to sign it.
    pub(crate) fn duty(&mut self) {
        self.height += u64::from(self.fault != Some(Fault::ChainHalts));
        let text = match self.fault {
            Some(Fault::SignerRefuses) => "S7 below the local watermark",
            Some(Fault::GuardRefuses) => "R12 locked on another block",
            Some(fault) if fault.stops_signatures(self.key_type) => return,
            _ => {
                self.signature = Some(Signature { position: position(self.height), at: Some(self.now) });
                return self.refusals = None;
            }
        };
        self.refusals.get_or_insert_default().add(
            Some(position(self.height)),
            false,
            interlock_health::RefusalCause::Rule(13),
            text,
        );
    }

    /// Lets the time until the next look pass. Duties come at the given times.
    pub(crate) fn step(
        &mut self,
        next_duty: &mut Instant,
        mut interval: impl FnMut() -> Duration,
    ) -> Vec<Problem> {
        let look = self.now + LOOK_EVERY;
        while *next_duty <= look {
            self.now = *next_duty;
            self.duty();
            *next_duty += interval();
        }
        self.now = look;
        let mut all = Assessment::default();
        self.look_with(|facts, health| all.add_key(facts, health));
        all.problems(Vec::new(), &mut self.first_seen, self.now)
    }

    pub(crate) fn look(&mut self) -> KeyHealth {
        self.look_with(|_, health| health)
    }

    pub(crate) fn look_with<T>(&mut self, read: impl FnOnce(&KeyFacts<'_>, KeyHealth) -> T) -> T {
        if self.record.state == KeyState::Active || matches!(self.record.state, KeyState::Frozen { .. }) {
            self.record.state = match self.fault {
                Some(Fault::Frozen) => KeyState::Frozen { reason: Reason::parse("test").unwrap() },
                _ => KeyState::Active,
            };
        }
        let (names, report) = (names(), self.report());
        let signers: Vec<SignerFacts<'_>> = (0..3)
            .map(|number| SignerFacts {
                is_in_maintenance: false,
                is_announced: false,
                client_asks: None,
                name: &names[number],
                link: self.link(number),
                is_ready: self.link(number) == OPEN || self.fault == Some(Fault::NoBakerAsks),
                disk_failed: matches!(
                    (self.fault, number),
                    (Some(Fault::HolderDiskHangs), 0) | (Some(Fault::CosignerDiskFails), 1)
                ),
                report: (number == 0).then_some(&report),
            })
            .collect();
        let has_holder = self.record.holder.is_some();
        let facts = KeyFacts {
            duplicate: None,
            key: KeyId([7; 32]),
            record: &self.record,
            viewpoint: self.viewpoint,
            is_all_paused: false,
            holder: has_holder.then_some(signers[0]),
            others: &signers[usize::from(has_holder)..],
            reports_signatures: !(self.key_type == KeyType::Tezos && self.record.policy.shared),
            reported: self.signature,
            chain_height: matches!(self.key_type, KeyType::Cometbft | KeyType::Split).then_some(self.height),
            denials: self.refusals.as_ref().filter(|refusals| refusals.text.starts_with('R')),
            unapproved: None,
            chain: self.chain.as_ref(),
            has_silence_alarm: self.has_silence_alarm,
            has_left_set_alarm: false,
            is_announced: false,
        };
        self.history.observe(&facts, self.now);
        read(&facts, self.history.assess(&facts, self.now))
    }

    fn link(&self, number: usize) -> Link {
        match self.sessions {
            Sessions::None => return Link::None,
            Sessions::ClosedAt(at) => return Link::Closed(self.now - at),
            Sessions::Open => {}
        }
        let moment = Duration::from_secs(1);
        match (self.fault, number) {
            (Some(Fault::HolderDies), 0) | (Some(Fault::StandbysDie), 1 | 2) => Link::Closed(moment),
            (Some(Fault::HolderLosesNode), 0)
            | (Some(Fault::StandbyLosesNode), 1)
            | (Some(Fault::NoBakerAsks), _) => {
                Link::Open { is_fit: true, node_gone: Some(moment), catching_up: None }
            }
            (Some(Fault::HolderDiskHangs | Fault::KeyStoreFails | Fault::TwoCosignersGone), 0) => UNFIT,
            (Some(Fault::AgentNotReady), 1) => UNFIT,
            _ => OPEN,
        }
    }

    /// The report of the first signer.
    fn report(&self) -> KeyReport {
        let answers = match self.fault {
            Some(Fault::OneCosignerWrong) => [ShareAnswer::Invalid, ShareAnswer::Valid],
            Some(Fault::TwoCosignersGone | Fault::StandbysDie) => [ShareAnswer::Missing; 2],
            _ => [ShareAnswer::Valid; 2],
        };
        let cosigners = names().into_iter().skip(1).zip(answers.map(Some)).collect();
        KeyReport {
            node_error: None,
            is_late: false,
            fault: matches!(self.fault, Some(Fault::KeyStoreFails | Fault::TwoCosignersGone))
                .then_some(KeyFault::KeyStore),
            refusals: self.refusals.clone().filter(|refusals| refusals.text.starts_with('S')),
            shares: (self.key_type == KeyType::Split).then_some(Shares { threshold: 2, cosigners }),
            is_cosigner_only: false,
            too_long: None,
            copy: None,
            has_old_shares: false,
        }
    }
}

fn names() -> [SignerId; 3] {
    ["alpha", "beta", "gamma"].map(|name| name.parse().unwrap())
}
