//! Claims as operators write them. A missing value is an error that asks for it.

use super::*;

fn flags(change: impl FnOnce(&mut ClaimFlags)) -> ClaimFlags {
    let mut flags = ClaimFlags::default();
    change(&mut flags);
    flags
}

fn refused(protocol: Protocol, flags: &ClaimFlags) -> String {
    claim(protocol, flags).unwrap_err().to_string()
}

#[test]
fn without_a_claim_every_protocol_asks_for_its_own() {
    for (protocol, flag) in [
        (Protocol::Cometbft, "--at-height"),
        (Protocol::Ethereum, "--at-slot and --at-epochs"),
        (Protocol::Tezos, "--at-level"),
        (Protocol::Generic, "--at-height and --at-position"),
    ] {
        let message = refused(protocol, &ClaimFlags::default());
        assert!(message.contains(&format!("give {flag}, or --never-signed")), "{message}");
        assert!(claim(protocol, &flags(|flags| flags.never_signed = true)).is_ok());
    }
}

#[test]
fn half_an_ethereum_claim_is_none() {
    let slot_only = flags(|flags| flags.at_slot = Some("7".into()));
    assert!(refused(Protocol::Ethereum, &slot_only).contains("--at-epochs is missing"));
    let epochs_only = flags(|flags| flags.at_epochs = Some("3/4".into()));
    assert!(refused(Protocol::Ethereum, &epochs_only).contains("--at-slot is missing"));
    let both = flags(|flags| {
        flags.at_slot = Some("none".into());
        flags.at_epochs = Some("3/4".into());
    });
    let epochs = Some(ClaimedEpochs { source_epoch: 3, target_epoch: 4 });
    assert_eq!(
        claim(Protocol::Ethereum, &both).unwrap(),
        Claim::Ethereum(EthereumClaim { slot: None, epochs })
    );
    for wrong in ["3", "3/", "/4", "3/4/5", "-1/4", "+3/4", "a/b"] {
        let flags = flags(|flags| {
            flags.at_slot = Some("none".into());
            flags.at_epochs = Some(wrong.into());
        });
        assert!(refused(Protocol::Ethereum, &flags).contains("--at-epochs"), "{wrong}");
    }
}

#[test]
fn a_claim_of_another_protocol_and_a_contradiction_are_refused() {
    let level = flags(|flags| flags.at_level = Some(7));
    assert!(refused(Protocol::Cometbft, &level).contains("--at-level does not apply to a cometbft key"));
    let both = flags(|flags| {
        flags.at_height = Some(7);
        flags.never_signed = true;
    });
    assert!(refused(Protocol::Cometbft, &both).contains("contradicts --never-signed"));
}

#[test]
fn a_short_position_excludes_everything_under_it() {
    let at = |text: &str| claim(Protocol::Generic, &flags(|flags| flags.at_position = Some(text.into())));
    let newest = |claim| match claim {
        Ok(Claim::Generic(GenericClaim { newest, floor_height: None, pending: None })) => newest,
        other => panic!("{other:?}"),
    };
    assert_eq!(newest(at("5")), Some([5, u64::MAX, u64::MAX]));
    assert_eq!(newest(at("5/0/1")), Some([5, 0, 1]));
    assert!(at("5/0/1/2").is_err() && at("5//1").is_err() && at("").is_err());
}

#[test]
fn an_export_is_the_reach_and_reads_back_as_a_claim() {
    let key = v1::Key {
        name: "val".into(),
        protocol: "cometbft".into(),
        floor_height: 5,
        window_up_to_height: Some(12),
        reach_height: 12,
        ..v1::Key::default()
    };
    let line = serde_json::to_string(&reach(&key).unwrap()).unwrap();
    assert_eq!(line, r#"{"name":"val","protocol":"cometbft","at_height":12}"#);
    let read: KeyClaim = serde_json::from_str(&line).unwrap();
    assert_eq!(read.claim().unwrap(), Claim::Cometbft(CometbftClaim::floor(12)));

    let ethereum = v1::Key { protocol: "ethereum".into(), reach_height: 0, ..key.clone() };
    let claim = reach(&ethereum).unwrap();
    assert_eq!((claim.at_slot.as_deref(), claim.at_epochs.as_deref()), (Some("none"), Some("none")));
    let tezos = v1::Key { protocol: "tezos".into(), reach_height: 0, ..key };
    let claim = reach(&tezos).unwrap();
    assert_eq!((claim.at_level, claim.never_signed), (Some(0), false), "a floor of 0 is not lost");
}

#[test]
fn a_line_with_a_typing_error_is_refused() {
    assert!(serde_json::from_str::<KeyClaim>(r#"{"name":"v","protocol":"cometbft","at_hight":7}"#).is_err());
    let empty: KeyClaim = serde_json::from_str(r#"{"name":"v","protocol":"cometbft"}"#).unwrap();
    assert!(empty.claim().is_err());
}

fn line(protocol: &str, fields: &str) -> KeyClaim {
    serde_json::from_str(&format!(r#"{{"name":"v","protocol":"{protocol}",{fields}}}"#)).unwrap()
}

#[test]
fn every_value_of_a_line_reaches_the_claim_and_contradicts_never_signed() {
    let ethereum = |slot, epochs| Claim::Ethereum(EthereumClaim { slot, epochs });
    let generic = |floor_height, newest| Claim::Generic(GenericClaim { floor_height, newest, pending: None });
    let epochs = Some(ClaimedEpochs { source_epoch: 3, target_epoch: 4 });
    for (protocol, fields, expected) in [
        ("cometbft", r#""at_height":7"#, Claim::Cometbft(CometbftClaim::floor(7))),
        ("ethereum", r#""at_slot":"7","at_epochs":"3/4""#, ethereum(Some(7), epochs)),
        ("ethereum", r#""at_slot":"0","at_epochs":"none""#, ethereum(Some(0), None)),
        (
            "tezos",
            r#""at_level":7"#,
            Claim::Tezos(TezosClaim { floor_level: Some(7), ..TezosClaim::default() }),
        ),
        ("generic", r#""at_height":7"#, generic(Some(7), None)),
        ("generic", r#""at_position":"8/1/2""#, generic(None, Some([8, 1, 2]))),
        ("generic", r#""at_height":0,"at_position":"8/1/2""#, generic(Some(0), Some([8, 1, 2]))),
    ] {
        let line = line(protocol, fields);
        assert_eq!(line.claim().unwrap(), expected, "{fields}");
        assert!(!line.flags().is_empty(), "{fields}");
        let error = KeyClaim { never_signed: true, ..line }.claim().unwrap_err().to_string();
        assert!(error.contains("contradicts"), "{fields}: {error}");
    }
    let zero = line("cometbft", r#""at_height":0,"never_signed":true"#);
    assert_eq!(zero.claim().unwrap(), Claim::Cometbft(CometbftClaim::floor(0)));
    assert!(!line("tezos", r#""never_signed":true"#).flags().is_empty());
    line("solana", r#""at_height":7"#).claim().unwrap_err();
}

#[test]
fn each_protocol_refuses_the_values_of_all_others() {
    let values = [
        r#""at_height":7"#,
        r#""at_slot":"7""#,
        r#""at_epochs":"3/4""#,
        r#""at_level":7"#,
        r#""at_position":"7""#,
    ];
    for (protocol, own) in
        [("cometbft", &[0][..]), ("ethereum", &[1, 2]), ("tezos", &[3]), ("generic", &[0, 4])]
    {
        let complete: Vec<&str> = own.iter().map(|at| values[*at]).collect();
        for stray in values.iter().filter(|value| !complete.contains(value)) {
            let error = line(protocol, &format!("{},{stray}", complete.join(","))).claim().unwrap_err();
            assert!(error.to_string().contains("does not apply"), "{protocol} {stray}: {error}");
        }
    }
}

#[test]
fn a_line_is_an_export_only_with_its_whole_origin() {
    let cluster = ClusterId([0xab; 16]);
    let export = line("cometbft", &format!(r#""state":"frozen","cluster_id":"{cluster}","log_index":12"#));
    assert_eq!(
        export.origin().unwrap(),
        ClaimOrigin::Export { cluster, log_index: 12, state: StateName::Frozen }
    );
    let changed = |change: fn(&mut KeyClaim)| {
        let mut line = export.clone();
        change(&mut line);
        line.origin().ok()
    };
    assert_eq!(changed(|line| line.by_hand = true), Some(ClaimOrigin::ByHand));
    assert_eq!(changed(|line| line.state = None), Some(ClaimOrigin::Unknown));
    assert_eq!(changed(|line| line.cluster_id = None), Some(ClaimOrigin::Unknown));
    assert_eq!(changed(|line| line.log_index = None), Some(ClaimOrigin::Unknown));
    assert_eq!(changed(|line| line.state = Some("paused".into())), None);
    assert_eq!(changed(|line| line.cluster_id = Some("abab".into())), None);
}

#[test]
fn an_export_is_never_lower_than_the_key() {
    let key = |protocol: &str, reach_height| v1::Key {
        protocol: protocol.into(),
        floor_height: 5,
        reach_height,
        ..v1::Key::default()
    };
    assert_eq!(reach(&key("generic", 12)).unwrap().at_height, Some(12));
    assert_eq!(reach(&key("tezos", 12)).unwrap().at_level, Some(12));
    reach(&key("tezos", u64::from(u32::MAX) + 1)).unwrap_err();
    reach(&v1::Key { marks: vec![v1::Mark::default()], ..key("ethereum", 12) }).unwrap_err();
}
