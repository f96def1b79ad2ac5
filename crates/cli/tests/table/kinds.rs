//! The rows, the columns, and what each cell promises.

use interlock_core::Protocol;
use interlock_gate::SchemeKey;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Ed25519,
    Secp256k1,
    Polygon,
    MlDsa,
    KeyStore,
    TestnetRun,
    Split,
    Tezos,
    Ethereum,
    LocalApi,
    Library,
    Grpc,
    Identity,
}

impl Kind {
    /// A new scheme does not compile until it has a row.
    pub(crate) fn of_scheme(key: SchemeKey) -> Self {
        match key {
            SchemeKey::Ed25519(_) => Self::Ed25519,
            SchemeKey::Secp256k1(_) => Self::Secp256k1,
            SchemeKey::Secp256k1Ethereum(_) => Self::Polygon,
            SchemeKey::MlDsa65(_) => Self::MlDsa,
            SchemeKey::Bls12381(_) => Self::Ethereum,
            SchemeKey::Tezos(_) => Self::Tezos,
            SchemeKey::Generic(..) => Self::LocalApi,
        }
    }

    pub(crate) fn protocol(self) -> Protocol {
        match self {
            Self::Ed25519 | Self::Secp256k1 | Self::Polygon | Self::MlDsa => Protocol::Cometbft,
            Self::KeyStore | Self::TestnetRun | Self::Split => Protocol::Cometbft,
            Self::Tezos => Protocol::Tezos,
            Self::Ethereum => Protocol::Ethereum,
            Self::LocalApi | Self::Library | Self::Grpc | Self::Identity => Protocol::Generic,
        }
    }

    pub(crate) fn has_local_watermark(self) -> bool {
        !matches!(self, Self::Grpc | Self::Identity)
    }

    /// Kinds with the same title promise the same.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Split => "CometBFT, split",
            Self::Tezos => "Tezos",
            Self::Ethereum => "Ethereum",
            Self::LocalApi => "local API",
            Self::Library => "Rust library",
            Self::Grpc => "gRPC with `Renew`",
            Self::Identity => "identity lease",
            _ => "CometBFT",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Lease,
    Window,
    Shared,
}

pub(crate) const WINDOW_HEIGHTS: u64 = 4;

impl Mode {
    pub(crate) const ALL: [Self; 3] = [Self::Lease, Self::Window, Self::Shared];

    /// For `key add` and `key policy`.
    pub(crate) fn options(self) -> String {
        match self {
            Self::Lease => "--shared off".to_owned(),
            Self::Window => format!("--window-heights {WINDOW_HEIGHTS}"),
            Self::Shared => "--shared on".to_owned(),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    Upgrade,
    HolderKilled,
    PlannedFailover,
    ForcedFailover,
    Maintenance,
    Reload,
    QuorumLost,
    Freeze,
    ForeignSignature,
    ExportImport,
    SignerReplaced,
    Restore,
}

/// In the order of a key's life, each with its title in the manual.
pub(crate) const EVENTS: [(Event, &str); 12] = [
    (Event::Upgrade, "Upgrade"),
    (Event::HolderKilled, "Holder killed"),
    (Event::PlannedFailover, "Planned failover"),
    (Event::ForcedFailover, "Forced failover"),
    (Event::Maintenance, "Maintenance"),
    (Event::Reload, "Reload"),
    (Event::QuorumLost, "No quorum"),
    (Event::Freeze, "Freeze"),
    (Event::ForeignSignature, "A copy signs"),
    (Event::ExportImport, "Export, import"),
    (Event::SignerReplaced, "Signer replaced"),
    (Event::Restore, "Restore"),
];

/// The manual explains these words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Signs,
    Skips,
    Stops,
    Refused,
    Unseen,
    Absent,
}

pub(crate) fn outcome(kind: Kind, mode: Mode, event: Event) -> Outcome {
    let abrupt = if mode == Mode::Window { Outcome::Skips } else { Outcome::Signs };
    let drained = if kind == Kind::Grpc { abrupt } else { Outcome::Signs };
    match event {
        Event::PlannedFailover | Event::ForcedFailover if mode == Mode::Shared => Outcome::Refused,
        Event::Reload if matches!(kind, Kind::Library | Kind::Grpc) => Outcome::Absent,
        Event::ExportImport if kind == Kind::Identity => Outcome::Absent,
        Event::Upgrade | Event::PlannedFailover | Event::Maintenance | Event::Reload => drained,
        Event::HolderKilled | Event::ForcedFailover | Event::SignerReplaced => abrupt,
        Event::QuorumLost | Event::Freeze => Outcome::Stops,
        Event::ExportImport => Outcome::Signs,
        Event::ForeignSignature => match kind.protocol() {
            Protocol::Cometbft | Protocol::Ethereum => Outcome::Stops,
            Protocol::Tezos | Protocol::Generic => Outcome::Unseen,
        },
        Event::Restore if matches!(kind, Kind::Tezos | Kind::Ethereum | Kind::Grpc) => Outcome::Skips,
        Event::Restore => abrupt,
    }
}
