//! A key in the output. Programs depend on the JSON names, so they must not change.

use crate::automation;
use crate::error::CliError;
use crate::key::future::future_watermark;
use crate::output::table;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_chains::tezos as tezos_chain;
use interlock_core::cometbft::{Position, Step};
use interlock_core::{StateName, tezos};
use interlock_proto::{ConversionError, v1};
use serde::Serialize;
use std::time::SystemTime;

#[derive(Debug, Serialize)]
pub(crate) struct KeyView {
    pub(crate) name: String,
    /// The same name. Every answer names a key in this field.
    key_name: String,
    pub(crate) key_id: String,
    chain_id: String,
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
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct TroubleView {
    pub(crate) kind: String,
    severity: String,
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

/// A position of any protocol. The fields have the names of that protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(crate) enum AtView {
    Cometbft(PositionView),
    EthereumBlock { slot: u64 },
    EthereumAttestation { source_epoch: u64, target_epoch: u64 },
    Tezos { kind: &'static str, level: u32, round: u32 },
    Generic { numbers: [u64; 3] },
}

impl From<interlock_core::Position> for AtView {
    fn from(position: interlock_core::Position) -> Self {
        use interlock_core::Position as Any;
        match position {
            Any::Cometbft(position) => Self::Cometbft(position.into()),
            Any::EthereumBlock { slot } => Self::EthereumBlock { slot },
            Any::EthereumAttestation { source_epoch, target_epoch } => {
                Self::EthereumAttestation { source_epoch, target_epoch }
            }
            Any::Tezos(tezos::Position { kind, level, round }) => {
                let kind = match kind {
                    tezos::Kind::Block => "block",
                    tezos::Kind::Preattestation => "preattestation",
                    tezos::Kind::Attestation => "attestation",
                };
                Self::Tezos { kind, level, round }
            }
            Any::Generic(numbers) => Self::Generic { numbers },
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct PositionView {
    pub(crate) height: u64,
    pub(crate) round: u32,
    pub(crate) step: &'static str,
}

impl PositionView {
    pub(crate) fn read(wire: &v1::CometbftPosition) -> Result<Self, ConversionError> {
        interlock_proto::position_from_wire(wire).map(Self::from)
    }
}

impl From<Position> for PositionView {
    fn from(Position { height, round, step }: Position) -> Self {
        let step = match step {
            Step::Proposal => "proposal",
            Step::Prevote => "prevote",
            Step::Precommit => "precommit",
        };
        Self { height, round, step }
    }
}

impl std::fmt::Display for PositionView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}/{}", self.height, self.round, self.step)
    }
}

impl KeyView {
    pub(crate) fn read(key: &v1::Key) -> Result<Self, CliError> {
        let lease = key.lease.as_ref().ok_or(ConversionError::Missing { field: "key.lease" })?;
        let future = future_watermark(key, SystemTime::now()).map(|text| TroubleView {
            kind: "future_watermark".to_owned(),
            severity: CRITICAL.to_owned(),
            text,
        });
        let of_node = key.condition.as_ref().map(|condition| condition.troubles.iter().map(trouble));
        let troubles = future.iter().cloned().chain(of_node.clone().into_iter().flatten()).collect();
        let holder = lease.holder.as_ref().map(interlock_proto::holder_from_wire).transpose()?;
        Ok(Self {
            name: key.name.clone(),
            key_name: key.name.clone(),
            key_id: interlock_proto::key_id(&key.key_id)?.to_string(),
            chain_id: key.chain_id.clone(),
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
            state_reason: key.state_reason.clone(),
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
            health: future
                .as_ref()
                .map(|trouble| trouble.severity.clone())
                .or(key.condition.as_ref().map(health)),
            troubles: (future.is_some() || of_node.is_some()).then_some(troubles),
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

    pub(crate) fn holder_text(&self) -> String {
        let nobody = if self.shared { "shared" } else { "none" };
        self.holder.clone().unwrap_or_else(|| nobody.to_owned())
    }

    pub(crate) fn approved_text(&self) -> String {
        if let Some(position) = self.approved {
            return position.to_string();
        }
        let marks: Vec<&str> = self.marks.iter().map(|mark| mark.position.as_str()).collect();
        if marks.is_empty() { "nothing yet".to_owned() } else { marks.join("; ") }
    }

    fn state_text(&self) -> String {
        if self.state_reason.is_empty() {
            self.state_short()
        } else {
            format!("{} ({})", self.state, self.state_reason)
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        StateName::parse(&self.state) == Some(StateName::Active)
    }

    /// Whether problems of its signers prevent it from signing.
    pub(crate) fn cannot_sign(&self) -> bool {
        self.health.as_deref() == Some(CRITICAL)
    }

    /// Whether the node reports a problem of this kind.
    pub(crate) fn has_trouble(&self, kind: &str) -> bool {
        self.troubles.iter().flatten().any(|trouble| trouble.kind == kind)
    }

    /// The state, with a warning if an active key cannot sign, as without a holder. The committed state lacks this.
    pub(crate) fn state_short(&self) -> String {
        let outage = if self.is_active() && self.cannot_sign() { ", CANNOT SIGN" } else { "" };
        format!("{}{outage}", self.state)
    }

    /// The problems of the key, without its state, which has its own column.
    pub(crate) fn troubles_text(&self) -> String {
        match self.troubles.as_deref() {
            None => "unknown: the node runs an older release".to_owned(),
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

/// The node reports the worst problem first.
fn health(condition: &v1::KeyCondition) -> String {
    condition.troubles.first().map_or_else(|| "well".to_owned(), |worst| worst.severity.clone())
}

pub(crate) fn draw_keys(keys: &[KeyView]) -> String {
    let head = ["NAME", "CHAIN", "STATE", "HOLDER", "EPOCH", "APPROVED", "PROBLEMS"];
    let row = |key: &KeyView| {
        [
            key.name.clone(),
            key.chain_id.clone(),
            key.state_short(),
            key.holder_text(),
            key.epoch.to_string(),
            key.approved_text(),
            key.troubles_text(),
        ]
    };
    table(head, keys.iter().map(row))
}

pub(crate) fn draw_key(key: &KeyView) -> String {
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
            automation::text(key.automation_paused_for_all.as_deref(), key.automation_paused.as_deref()),
        ),
        ("approved", key.approved_text()),
        ("floor height", key.floor_height.to_string()),
        ("window", key.window_text()),
        ("reach height", key.reach_height.to_string()),
        ("max jump", key.max_jump_heights.to_string()),
        ("lock rule", if key.lock_rule { "on" } else { "off" }.to_owned()),
        ("version", key.version.to_string()),
    ];
    lines.iter().map(|(name, value)| format!("{name:<12}  {value}\n")).collect()
}

/// Tezos has a text form of its own.
fn public_key_text(key: &KeyView) -> String {
    let bytes = BASE64.decode(&key.public_key).unwrap_or_default();
    let baker = tezos_chain::PublicKey::from_bytes(&bytes).filter(|_| key.protocol == "tezos");
    baker.map_or_else(|| key.public_key.clone(), |key| key.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark() -> v1::Mark {
        let position = v1::CometbftPosition { height: 7, round: 1, step: v1::Step::Prevote as i32 };
        let position = v1::Position { kind: Some(v1::position::Kind::Cometbft(position)) };
        v1::Mark { position: Some(position), payload: Some(vec![5, 5]) }
    }

    fn wire() -> v1::Key {
        v1::Key {
            key_id: vec![1; 32],
            name: "val".into(),
            chain_id: "demo-1".into(),
            public_key: vec![2; 32],
            state: "active".into(),
            signers: vec!["alpha".into(), "beta".into()],
            lease: Some(v1::Lease {
                holder: Some(v1::Holder { signer: "alpha".into(), incarnation: vec![3; 16] }),
                epoch: 4,
            }),
            version: 5,
            floor_height: 6,
            protocol: "cometbft".into(),
            reach_height: 7,
            max_jump_heights: 10,
            lock_rule: true,
            marks: vec![mark()],
            approved: Some(v1::CometbftPosition { height: 7, round: 1, step: v1::Step::Prevote as i32 }),
            ..v1::Key::default()
        }
    }

    #[test]
    fn the_json_keeps_its_names() {
        let json = serde_json::to_value(KeyView::read(&wire()).unwrap()).unwrap();
        let expected = serde_json::json!({
            "name": "val", "key_name": "val", "key_id": "01".repeat(32), "chain_id": "demo-1",
            "public_key": BASE64.encode([2; 32]), "state": "active", "signers": ["alpha", "beta"],
            "holder": "alpha", "holder_signer": "alpha", "incarnation": "03".repeat(16), "epoch": 4,
            "approved": {"height": 7, "round": 1, "step": "prevote"}, "floor_height": 6, "version": 5,
            "protocol": "cometbft", "state_reason": "", "reach_height": 7, "max_jump_heights": 10, "lock_rule": true,
            "window_heights": 0, "window_up_to_height": null, "lease_ttl_ms": null, "shared": false, "automation_paused": null,
            "automation_paused_for_all": null, "health": null, "troubles": null,
            "marks": [{
                "position": "height 7 round 1 prevote", "at": {"height": 7, "round": 1, "step": "prevote"},
                "payload": "0505",
            }],
        });
        assert_eq!(json, expected);
    }

    #[test]
    fn the_public_key_of_a_baker_is_in_the_form_of_tezos() {
        let text = "edpkv45regue1bWtuHnCgLU8xWKLwa9qRqv4gimgJKro4LSc3C5VjV";
        let baker: tezos_chain::PublicKey = text.parse().unwrap();
        let wire = |protocol: &str| {
            let public_key = baker.as_bytes().to_vec();
            KeyView::read(&v1::Key { protocol: protocol.into(), public_key, ..wire() }).unwrap()
        };
        assert!(draw_key(&wire("tezos")).contains(text));
        assert!(!draw_key(&wire("generic")).contains(text));
    }

    #[test]
    fn nobody_and_nothing_are_null_never_zero() {
        let wire = v1::Key { lease: Some(v1::Lease { holder: None, epoch: 4 }), approved: None, ..wire() };
        let json = serde_json::to_value(KeyView::read(&wire).unwrap()).unwrap();
        assert!(json["holder"].is_null() && json["incarnation"].is_null() && json["approved"].is_null());
    }

    #[test]
    fn a_key_that_cannot_sign_does_not_look_active() {
        let trouble = |kind: &str, severity: &str| {
            let text = format!("{kind} in words");
            v1::KeyTrouble { kind: kind.into(), severity: severity.into(), text }
        };
        let view = |troubles| {
            KeyView::read(&v1::Key { condition: Some(v1::KeyCondition { troubles }), ..wire() }).unwrap()
        };
        let out = view(vec![trouble("holder_gone", "critical"), trouble("no_standby", "warning")]);
        let json = serde_json::to_value(&out).unwrap();
        assert_eq!((&json["state"], &json["health"]), (&"active".into(), &"critical".into()));
        assert_eq!(json["troubles"][0]["kind"], "holder_gone");
        let row = draw_keys(&[out]);
        assert!(
            row.contains("active, CANNOT SIGN") && row.contains("holder_gone in words; no_standby"),
            "{row}"
        );
        let well = draw_keys(&[view(Vec::new())]);
        assert!(!well.contains("CANNOT SIGN") && well.trim_end().ends_with("none"), "{well}");
    }

    #[test]
    fn an_answer_without_lease_is_an_error() {
        let wire = v1::Key { lease: None, ..wire() };
        assert!(KeyView::read(&wire).unwrap_err().to_string().contains("key.lease"));
    }

    #[test]
    fn a_watermark_in_the_future_is_critical_whatever_the_node_reports() {
        let network = interlock_chains::ethereum::Network::named("mainnet").unwrap();
        let position = interlock_core::Position::EthereumBlock { slot: 900_000_000 };
        let position = Some(interlock_proto::any_position_to_wire(position));
        let warning =
            v1::KeyTrouble { kind: "no_standby".into(), severity: "warning".into(), text: "t".into() };
        for (condition, count) in [(None, 1), (Some(v1::KeyCondition { troubles: vec![warning] }), 2)] {
            let key = v1::Key {
                protocol: "ethereum".into(),
                chain_id: network.genesis_validators_root().to_string(),
                marks: vec![v1::Mark { position, payload: None }],
                approved: None,
                condition,
                ..wire()
            };
            let view = KeyView::read(&key).unwrap();
            assert!(view.cannot_sign() && view.has_trouble("future_watermark"), "{view:?}");
            assert_eq!(view.troubles.unwrap().len(), count);
        }
    }

    #[test]
    fn only_a_critical_problem_of_an_active_key_is_an_outage() {
        let view = |state: &str, severity: &str| {
            let trouble = |kind: &str| v1::KeyTrouble {
                kind: kind.into(),
                severity: severity.into(),
                text: "t".into(),
            };
            let condition = Some(v1::KeyCondition { troubles: vec![trouble("one"), trouble("two")] });
            KeyView::read(&v1::Key { state: state.into(), condition, ..wire() }).unwrap()
        };
        for (state, severity) in [("active", "warning"), ("active", "unknown"), ("frozen", "critical")] {
            assert_eq!(view(state, severity).state_short(), state);
        }
        let warned = view("active", "warning");
        assert!(warned.has_trouble("one") && warned.has_trouble("two") && !warned.has_trouble("three"));
        assert!(!view("quarantined", "warning").is_active() && !view("newer", "warning").is_active());
        assert!(KeyView::read(&wire()).unwrap().troubles_text().starts_with("unknown"));
    }

    #[test]
    fn the_text_shows_each_setting_as_it_is() {
        let no_holder = Some(v1::Lease { holder: None, epoch: 4 });
        for (key, line) in [
            (wire(), "window        none allowed"),
            (v1::Key { window_heights: 3, ..wire() }, "window        none open, 3 heights allowed"),
            (v1::Key { window_up_to_height: Some(9), ..wire() }, "window        open up to height 9"),
            (v1::Key { lease_ttl_ms: Some(3_000), ..wire() }, "lease         identity, 3000 ms"),
            (v1::Key { shared: true, ..wire() }, "lease         none: all signers"),
            (v1::Key { shared: true, lease: no_holder, ..wire() }, "holder        shared"),
            (v1::Key { approved: None, ..wire() }, "approved      height 7 round 1 prevote"),
            (v1::Key { state_reason: "why".into(), ..wire() }, "state         active (why)"),
            (wire(), "floor height  6"),
            (wire(), "reach height  7"),
            (wire(), "lock rule     on"),
        ] {
            let text = draw_key(&KeyView::read(&key).unwrap());
            assert!(text.contains(line), "{line}: {text}");
        }
    }
}
