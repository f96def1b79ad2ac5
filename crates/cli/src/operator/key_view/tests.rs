//! How a key looks in the output.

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
    let mut expected = serde_json::json!({
        "name": "val", "key_name": "val", "key_id": "01".repeat(32), "chain_id": "demo-1", "testnet_run": null,
        "public_key": BASE64.encode([2; 32]), "state": "active", "signers": ["alpha", "beta"],
        "holder": "alpha", "holder_signer": "alpha", "incarnation": "03".repeat(16), "epoch": 4,
        "approved": {"height": 7, "round": 1, "step": "prevote"}, "floor_height": 6, "version": 5,
        "protocol": "cometbft", "state_reason": "", "not_exported_from": null, "reach_height": 7, "max_jump_heights": 10, "lock_rule": true,
        "window_heights": 0, "window_up_to_height": null, "lease_ttl_ms": null, "shared": false, "automation_paused": null,
        "automation_paused_for_all": null, "health": null, "troubles": null, "activity": null, "split": null,
        "marks": [{
            "position": "height 7 round 1 prevote", "at": {"height": 7, "round": 1, "step": "prevote"},
            "payload": "0505",
        }],
    });
    // More fields would exceed the recursion limit of the macro.
    expected["primary_suspended"] = false.into();
    for field in ["primary", "plan", "ranking", "team_name"] {
        expected[field] = serde_json::Value::Null;
    }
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
    assert!(render_key(&wire("tezos")).contains(text));
    assert!(!render_key(&wire("generic")).contains(text));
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
        KeyView::read(&v1::Key { condition: Some(v1::KeyCondition { troubles, activity: None }), ..wire() })
            .unwrap()
    };
    let out = view(vec![trouble("holder_gone", "critical"), trouble("no_standby", "warning")]);
    let json = serde_json::to_value(&out).unwrap();
    assert_eq!((&json["state"], &json["health"]), (&"active".into(), &"critical".into()));
    assert_eq!(json["troubles"][0]["kind"], "holder_gone");
    let row = render_keys(&[out]);
    assert!(row.contains("active, CANNOT SIGN") && row.contains("holder_gone in words; no_standby"), "{row}");
    let well = render_keys(&[view(Vec::new())]);
    assert!(!well.contains("CANNOT SIGN") && well.trim_end().ends_with("none"), "{well}");
}

#[test]
fn an_answer_without_lease_is_an_error() {
    let wire = v1::Key { lease: None, ..wire() };
    assert!(KeyView::read(&wire).unwrap_err().to_string().contains("key.lease"));
}

#[test]
fn a_watermark_in_the_future_is_critical_whatever_the_node_reports() {
    let network = interlock_messages::ethereum::Network::named("mainnet").unwrap();
    let position = interlock_core::Position::EthereumBlock { slot: 900_000_000 };
    let position = Some(interlock_proto::any_position_to_wire(position));
    let warning = v1::KeyTrouble { kind: "no_standby".into(), severity: "warning".into(), text: "t".into() };
    for (condition, count) in
        [(None, 1), (Some(v1::KeyCondition { troubles: vec![warning], activity: None }), 2)]
    {
        let key = v1::Key {
            protocol: "ethereum".into(),
            chain_id: network.genesis_validators_root().to_string(),
            marks: vec![v1::Mark { position, payload: None }],
            approved: None,
            condition,
            ..wire()
        };
        let view = KeyView::read(&key).unwrap();
        assert!(view.cannot_sign() && view.troubles_text().contains("future"), "{view:?}");
        assert_eq!(view.troubles.unwrap().len(), count);
    }
}

#[test]
fn only_a_critical_problem_of_an_active_key_is_an_outage() {
    let view = |state: &str, severity: &str| {
        let trouble =
            |kind: &str| v1::KeyTrouble { kind: kind.into(), severity: severity.into(), text: "t".into() };
        let condition =
            Some(v1::KeyCondition { troubles: vec![trouble("one"), trouble("two")], activity: None });
        KeyView::read(&v1::Key { state: state.into(), condition, ..wire() }).unwrap()
    };
    for (state, severity) in [("active", "warning"), ("active", "unknown"), ("frozen", "critical")] {
        assert_eq!(view(state, severity).state_short(), state);
    }
    let warned = view("active", "warning");
    assert_eq!(warned.troubles_text(), "t; t");
    assert!(!view("quarantined", "warning").is_active() && !view("newer", "warning").is_active());
    assert!(KeyView::read(&wire()).unwrap().troubles_text().starts_with("unknown"));
}

#[test]
fn each_setting_changes_only_its_own_lines_and_shows_its_value() {
    let before = render_key(&KeyView::read(&wire()).unwrap());
    let no_holder = Some(v1::Lease { holder: None, epoch: 4 });
    for (key, labels, value) in [
        (v1::Key { window_heights: 731, ..wire() }, &["window"][..], "731"),
        (v1::Key { window_up_to_height: Some(731), ..wire() }, &["window"], "731"),
        (v1::Key { lease_ttl_ms: Some(731), ..wire() }, &["lease"], "731"),
        (v1::Key { floor_height: 731, ..wire() }, &["floor height"], "731"),
        (v1::Key { reach_height: 731, ..wire() }, &["reach height"], "731"),
        (v1::Key { max_jump_heights: 731, ..wire() }, &["max jump"], "731"),
        (v1::Key { version: 731, ..wire() }, &["version"], "731"),
        (v1::Key { state_reason: "why".into(), ..wire() }, &["state"], "why"),
        (v1::Key { lock_rule: false, ..wire() }, &["lock rule"], "off"),
        (v1::Key { shared: true, lease: no_holder, ..wire() }, &["holder", "lease"], "shared"),
        (v1::Key { approved: None, ..wire() }, &["approved"], "height 7 round 1"),
    ] {
        let after = render_key(&KeyView::read(&key).unwrap());
        let changed = after.lines().filter(|line| before.lines().all(|old| old != *line));
        let (found, values): (Vec<_>, String) = changed.map(|line| line.split_once("  ").unwrap()).unzip();
        assert_eq!(found, labels, "{after}");
        assert!(values.contains(value), "{after}");
    }
}

#[test]
fn both_pauses_are_told() {
    assert_eq!(automation_text(None, None), "runs");
    let both = automation_text(Some("flood"), Some("works"));
    assert!(both.contains("flood") && both.contains("works"), "{both}");
}
