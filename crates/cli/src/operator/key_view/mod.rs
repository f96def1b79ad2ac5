//! A key in the output. Programs depend on the JSON names, so they must not change.

mod chain_view;
pub(crate) mod future;
mod placement_view;

use crate::base::error::CliError;
use crate::base::output::table;
use crate::operator::key_view::future::future_watermark;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use chain_view::ChainView;
use interlock_command::position::PositionView;
use interlock_core::FreezeNote;
use interlock_core::StateName;
use interlock_health::Kind;
use interlock_messages::tezos as tezos_chain;
use interlock_proto::{ConversionError, v1};
use interlock_report::AtView;
use interlock_signer::KnownSplit;
use placement_view::PlacementView;
use serde::Serialize;
use std::time::SystemTime;

#[derive(Debug, Serialize)]
pub(crate) struct KeyView {
    pub(crate) name: String,
    /// The same name. Every answer names a key in this field.
    key_name: String,
    pub(crate) key_id: String,
    chain_id: String,
    /// Null: the key is not for a test network that restarts under its old chain ID.
    testnet_run: Option<std::num::NonZeroU32>,
    public_key: String,
    pub(crate) state: String,
    signers: Vec<String>,
    /// Name of the signer that holds the lease.
    pub(crate) holder: Option<String>,
    /// The same name. Every answer names a holder in this field.
    holder_signer: Option<String>,
    /// The process of this signer.
    incarnation: Option<String>,
    pub(crate) epoch: u64,
    approved: Option<PositionView>,
    floor_height: u64,
    version: u64,
    protocol: String,
    state_reason: String,
    /// The signers that had the key at `key freeze-all`. Null: it was exported, or that command did not freeze it.
    not_exported_from: Option<Vec<String>>,
    /// Newest approval of each kind of message.
    marks: Vec<MarkView>,
    /// Highest height that the key may have signed.
    reach_height: u64,
    max_jump_heights: u64,
    lock_rule: bool,
    window_heights: u64,
    window_up_to_height: Option<u64>,
    /// Duration of an identity lease; null for any other lease.
    lease_ttl_ms: Option<u32>,
    /// All signers use the key at the same time, without a lease.
    shared: bool,
    /// Why automatic failover is paused for this key; null: there is no pause for this key alone.
    automation_paused: Option<String>,
    /// Why automatic failover is paused for all keys; null: there is no such pause, or this is a list of keys.
    automation_paused_for_all: Option<String>,
    /// The worst severity in `troubles`, or `well`; null: the node does not report it.
    health: Option<String>,
    /// Current problems with the signers of the key, as on the status page; null: the node does not report them.
    pub(crate) troubles: Option<Vec<TroubleView>>,
    /// What the key has done lately; null: the node does not report it.
    pub(crate) activity: Option<ActivityView>,
    /// Null: no signer says that it has a share of the key.
    split: Option<SplitView>,
    #[serde(flatten)]
    placement: PlacementView,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct SplitView {
    threshold: u16,
    /// Null: too few shares fit together.
    fingerprint: Option<String>,
    /// The signers with a share of this split.
    signers: Vec<String>,
    /// The signers with any other share.
    other_signers: Vec<String>,
}

impl SplitView {
    fn read(key: &v1::Key) -> Option<Self> {
        let KnownSplit { threshold, description, fitting, others } = KnownSplit::of(key)?;
        let fingerprint = description.map(|description| description.fingerprint().to_string());
        Some(Self { threshold, fingerprint, signers: fitting, other_signers: others })
    }

    fn text(&self) -> String {
        let Self { threshold, signers, other_signers, .. } = self;
        let (signers, others) = (signers.join(", "), other_signers.join(", "));
        match &self.fingerprint {
            Some(split) if others.is_empty() => format!("{threshold} of {signers}; fingerprint {split}"),
            Some(split) => format!("{threshold} of {signers}; fingerprint {split}; WRONG SHARE: {others}"),
            None => format!("fewer than {threshold} known shares fit together: {others}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ActivityView {
    /// Null: the leader has not seen the key sign.
    pub(crate) signed_ms_ago: Option<u64>,
    /// Nothing stops the key, but it has not signed lately.
    pub(crate) idle: bool,
    /// Null for a key that is not split.
    shares_answering: Option<u32>,
    shares: Option<u32>,
    /// Null: no witness has reported about the key.
    pub(crate) chain: Option<ChainView>,
    #[serde(skip)]
    reports_signatures: bool,
    #[serde(skip)]
    signed: Option<PositionView>,
}

impl ActivityView {
    fn read(wire: &v1::KeyActivity) -> Result<Self, ConversionError> {
        Ok(Self {
            signed_ms_ago: wire.signed_ms_ago,
            idle: wire.idle,
            shares_answering: wire.shares_answering,
            shares: wire.shares,
            chain: wire.chain.clone().map(ChainView::read),
            reports_signatures: wire.reports_signatures,
            signed: wire.signed.as_ref().map(PositionView::read).transpose()?,
        })
    }

    pub(crate) fn shares_text(&self) -> Option<String> {
        Some(format!("{} of {} shares answer", self.shares_answering?, self.shares?))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct TroubleView {
    pub(crate) kind: String,
    pub(crate) severity: String,
    pub(crate) text: String,
}

/// `health` of a key that cannot sign.
const CRITICAL: &str = "critical";

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct MarkView {
    position: String,
    /// The same, in a form for programs.
    at: AtView,
    /// Absent if the position was imported.
    payload: Option<String>,
}

impl MarkView {
    fn read(wire: &v1::Mark) -> Result<Self, ConversionError> {
        let position = interlock_proto::any_position_from_wire(wire.position.as_ref())?;
        Ok(Self {
            position: position.to_string(),
            at: AtView::from(position),
            payload: wire.payload.as_ref().map(hex::encode),
        })
    }
}

impl KeyView {
    pub(crate) fn read(key: &v1::Key) -> Result<Self, CliError> {
        let lease = key.lease.as_ref().ok_or(ConversionError::Missing { field: "key.lease" })?;
        let future = future_watermark(key, SystemTime::now()).map(|text| TroubleView {
            kind: Kind::FutureWatermark.label().to_owned(),
            severity: CRITICAL.to_owned(),
            text,
        });
        // The node reports the worst problem first.
        let of_node = key.condition.iter().flat_map(|condition| &condition.troubles).map(trouble);
        let troubles: Vec<_> = future.into_iter().chain(of_node).collect();
        let health = troubles.first().map_or("well", |worst| &worst.severity).to_owned();
        let is_known = key.condition.is_some() || !troubles.is_empty();
        let activity = key.condition.as_ref().and_then(|condition| condition.activity.as_ref());
        let holder = lease.holder.as_ref().map(interlock_proto::holder_from_wire).transpose()?;
        Ok(Self {
            name: key.name.clone(),
            key_name: key.name.clone(),
            key_id: interlock_proto::key_id(&key.key_id)?.to_string(),
            chain_id: key.chain_id.clone(),
            testnet_run: key.testnet_run.try_into().ok(),
            public_key: BASE64.encode(&key.public_key),
            state: key.state.clone(),
            signers: key.signers.clone(),
            holder: holder.as_ref().map(|holder| holder.signer.to_string()),
            holder_signer: holder.as_ref().map(|holder| holder.signer.to_string()),
            incarnation: holder.as_ref().map(|holder| holder.incarnation.to_string()),
            epoch: lease.epoch,
            approved: key.approved.as_ref().map(PositionView::read).transpose()?,
            floor_height: key.floor_height,
            version: key.version,
            protocol: key.protocol.clone(),
            state_reason: FreezeNote::split(&key.state_reason)
                .map_or(&*key.state_reason, |(given, _)| given)
                .to_owned(),
            not_exported_from: interlock_client::frozen_reason(key)
                .and_then(FreezeNote::split)
                .map(|(_, note)| note.loaded_by.iter().map(ToString::to_string).collect()),
            marks: key.marks.iter().map(MarkView::read).collect::<Result<_, _>>()?,
            reach_height: key.reach_height,
            max_jump_heights: key.max_jump_heights,
            lock_rule: key.lock_rule,
            window_heights: key.window_heights,
            window_up_to_height: key.window_up_to_height,
            lease_ttl_ms: key.lease_ttl_ms,
            shared: key.shared,
            automation_paused: key.automation_paused.clone(),
            automation_paused_for_all: None,
            health: is_known.then_some(health),
            troubles: is_known.then_some(troubles),
            activity: activity.map(ActivityView::read).transpose()?,
            split: SplitView::read(key),
            placement: PlacementView::read(key),
        })
    }

    pub(crate) fn with_automation_of_all(self, automation_paused_for_all: Option<String>) -> Self {
        Self { automation_paused_for_all, ..self }
    }

    fn lease_text(&self) -> String {
        match self.lease_ttl_ms {
            _ if self.shared => "none: all signers use the key at the same time".to_owned(),
            Some(ms) => format!("identity, {ms} ms after each renewal"),
            None => "sign path, no expiry".to_owned(),
        }
    }

    fn holder_text(&self) -> String {
        let nobody = if self.shared { "shared" } else { "none" };
        self.holder.clone().unwrap_or_else(|| nobody.to_owned())
    }

    /// For tables, which have no column for the primary.
    pub(crate) fn holder_cell(&self) -> String {
        let holder = self.holder_text();
        match &self.placement.primary {
            Some(primary) if self.holder.as_ref() != Some(primary) => {
                format!("{holder} (primary: {primary})")
            }
            _ => holder,
        }
    }

    pub(crate) fn approved_text(&self) -> String {
        if let Some(position) = self.approved {
            return position.to_string();
        }
        let marks: Vec<&str> = self.marks.iter().map(|mark| mark.position.as_str()).collect();
        if marks.is_empty() { "nothing yet".to_owned() } else { marks.join("; ") }
    }

    /// The newest signature. An approval counts only if no signer reports its signatures.
    pub(crate) fn signed_text(&self) -> String {
        match self.activity.as_ref().filter(|activity| activity.reports_signatures) {
            Some(ActivityView { signed: Some(position), .. }) => self.reported_text(*position),
            Some(_) if !self.marks.is_empty() => "unknown".to_owned(),
            _ => self.approved_text(),
        }
    }

    /// Signers report all positions in the form of CometBFT. Other protocols share only its height.
    pub(crate) fn reported_text(&self, position: PositionView) -> String {
        match self.protocol.as_str() {
            "tezos" => format!("level {}", position.height),
            "generic" => format!("position {}", position.height),
            _ => position.to_string(),
        }
    }

    fn state_text(&self) -> String {
        if self.state_reason.is_empty() {
            self.state_short()
        } else {
            let note = if self.not_exported_from.is_some() { ", not exported" } else { "" };
            format!("{} ({}){note}", self.state, self.state_reason)
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        StateName::parse(&self.state) == Some(StateName::Active)
    }

    /// Whether problems of its signers prevent it from signing.
    pub(crate) fn cannot_sign(&self) -> bool {
        let stops = |label| Kind::from_label(label).is_none_or(Kind::stops_signing);
        self.troubles.iter().flatten().any(|trouble| trouble.severity == CRITICAL && stops(&trouble.kind))
    }

    /// The state, with a warning if an active key cannot sign, as without a holder. The committed state lacks this.
    pub(crate) fn state_short(&self) -> String {
        let outage = if self.is_active() && self.cannot_sign() { ", CANNOT SIGN" } else { "" };
        format!("{}{outage}", self.state)
    }

    /// The problems of the key, without its state, which has its own column.
    pub(crate) fn troubles_text(&self) -> String {
        match self.troubles.as_deref() {
            None => "unknown".to_owned(),
            Some(troubles) => {
                let texts: Vec<&str> = troubles.iter().map(|trouble| trouble.text.as_str()).collect();
                if texts.is_empty() { "none".to_owned() } else { texts.join("; ") }
            }
        }
    }

    fn window_text(&self) -> String {
        match self.window_up_to_height {
            Some(up_to) => format!("open up to height {up_to}"),
            None if self.window_heights == 0 => "none allowed".to_owned(),
            None => format!("none open, {} heights allowed", self.window_heights),
        }
    }
}

fn trouble(wire: &v1::KeyTrouble) -> TroubleView {
    let v1::KeyTrouble { kind, severity, text } = wire.clone();
    TroubleView { kind, severity, text }
}

pub(crate) fn render_keys(keys: &[KeyView]) -> String {
    let head = ["NAME", "CHAIN", "STATE", "HOLDER", "EPOCH", "APPROVED", "PROBLEMS"];
    let row = |key: &KeyView| {
        [
            key.name.clone(),
            key.chain_id.clone(),
            key.state_short(),
            key.holder_cell(),
            key.epoch.to_string(),
            key.approved_text(),
            key.troubles_text(),
        ]
    };
    table(head, keys.iter().map(row))
}

pub(crate) fn render_key(key: &KeyView) -> String {
    let incarnation = key.incarnation.as_deref().map_or(String::new(), |text| format!(" ({text})"));
    let lines = [
        ("name", key.name.clone()),
        ("key id", key.key_id.clone()),
        ("protocol", key.protocol.clone()),
        ("chain id", key.chain_id.clone()),
        ("public key", public_key_text(key)),
        ("state", key.state_text()),
        ("problems", key.troubles_text()),
        ("signers", key.signers.join(", ")),
        ("holder", key.holder_text() + &incarnation),
        ("epoch", key.epoch.to_string()),
        ("lease", key.lease_text()),
        (
            "automation",
            automation_text(key.automation_paused_for_all.as_deref(), key.automation_paused.as_deref()),
        ),
        ("approved", key.approved_text()),
        ("floor height", key.floor_height.to_string()),
        ("window", key.window_text()),
        ("reach height", key.reach_height.to_string()),
        ("max jump", key.max_jump_heights.to_string()),
        ("lock rule", if key.lock_rule { "on" } else { "off" }.to_owned()),
        ("version", key.version.to_string()),
    ];
    let split = key.split.as_ref().map(|split| ("split", split.text()));
    let chain =
        key.activity.as_ref().and_then(|activity| Some(activity.chain.as_ref()?.lines())).unwrap_or_default();
    let copy = (key.protocol == "cometbft").then(|| ("a copy signs", copy_text(key).to_owned()));
    let run = key.testnet_run.map(|run| ("testnet run", run.to_string()));
    lines
        .iter()
        .chain(&run)
        .chain(&split)
        .chain(&chain)
        .chain(&copy)
        .chain(&key.placement.lines())
        .map(|(name, value)| format!("{name:<12}  {value}\n"))
        .collect()
}

/// What happens if a copy of the key signs.
fn copy_text(key: &KeyView) -> &'static str {
    match key.activity.as_ref().and_then(|activity| activity.chain.as_ref()?.on_foreign.as_deref()) {
        Some("freeze") => "alarm, and the key is frozen",
        Some(_) => "alarm, and the key signs on",
        None => "it may go unnoticed: no witness is known to read the chain",
    }
}

/// Tezos has a text form of its own.
fn public_key_text(key: &KeyView) -> String {
    let bytes = BASE64.decode(&key.public_key).unwrap_or_default();
    let baker = tezos_chain::PublicKey::from_bytes(&bytes).filter(|_| key.protocol == "tezos");
    baker.map_or_else(|| key.public_key.clone(), |key| key.to_string())
}

/// Automatic failover of one key, as text: a pause of all keys and a pause of this key both count.
pub(crate) fn automation_text(all: Option<&str>, own: Option<&str>) -> String {
    match (all, own) {
        (None, None) => "runs".to_owned(),
        (None, Some(why)) => format!("paused ({why})"),
        (Some(why), None) => format!("paused for all keys ({why})"),
        (Some(all), Some(own)) => format!("paused for all keys ({all}) and for this key ({own})"),
    }
}

#[cfg(test)]
mod tests;
