//! The arguments of `key add`, and what it tells the operator.

use super::*;
use interlock_core::PublicKey;

/// Bug: with --comet-rpc, no typed height needed a confirmation, however far it was below the chain.
#[test]
fn a_typed_height_far_below_the_chain_needs_a_confirmation() {
    let near = [(1_797, 1_797), (1_797, 2_797), (1_798, 1_797)];
    let far = [(0, 5), (179, 1_797), (1_797, 2_798)];
    assert!(near.into_iter().all(|(reach, chain)| is_near(reach, chain)));
    assert!(!far.into_iter().any(|(reach, chain)| is_near(reach, chain)));
}

#[test]
fn a_public_key_has_the_form_of_its_protocol() {
    let ethereum = |text: &str| public_key(ProtocolName::Ethereum, text);
    assert_eq!(ethereum(&format!("0x{}", "0a".repeat(48))).unwrap(), vec![10; 48]);
    let short = ethereum(&"0a".repeat(47)).unwrap_err().to_string();
    assert!(short.contains("--public-key") && short.contains("47 bytes, not 48"), "{short}");
    let secret = ethereum("sEcReT").unwrap_err();
    assert!(!format!("{secret} {secret:?}").contains("sEcReT"));
    assert!(public_key(ProtocolName::Cometbft, "not base64!").is_err());
    assert!(public_key(ProtocolName::Generic, "").is_err());
    let tezos = |text: &str| public_key(ProtocolName::Tezos, text);
    let key = tezos("edpkv45regue1bWtuHnCgLU8xWKLwa9qRqv4gimgJKro4LSc3C5VjV").unwrap();
    assert_eq!((key.len(), key[0]), (33, 0));
    assert_eq!(tezos("0102").unwrap(), [1, 2]);
    let secret = tezos("edsk4FTF78Qf1m2rykGpHqostAiq5gYW4YZEoGUSWBTJr2njsDHSnd").unwrap_err().to_string();
    assert!(secret.contains("private key") && !secret.contains("edsk4"), "{secret}");
}

fn parsed(options: &str) -> NewKey {
    use clap::Parser as _;
    let line = format!("interlock key add --name val --signer alpha {options}");
    let command = crate::program::args::Cli::try_parse_from(line.split_whitespace()).unwrap().command;
    let crate::program::args::Command::Key(crate::commands::key::args::KeyCommand::Add(args)) = command
    else {
        panic!("another command")
    };
    args.key
}

#[test]
fn a_validator_without_a_signature_needs_a_statement_and_a_confirmation() {
    let (public_key, chain_id) = (PublicKey::new(&[5; 32]).unwrap(), ChainId::parse("c").unwrap());
    let validator = Validator { public_key, chain_id, last_signed: None };
    for (options, floor) in [
        ("", None),
        ("--at-height 0", None),
        ("--at-level 5", None),
        ("--at-height 5 --never-signed", None),
        ("--never-signed", Some(0)),
        ("--at-height 1", Some(1)),
    ] {
        let args = parsed(&format!("--validator home {options}"));
        let found = of_validator(&args, &validator, Path::new("home")).ok();
        let expected = floor.map(|floor| (Claim::Cometbft(CometbftClaim::floor(floor)), false));
        assert_eq!(found.map(|subject| (subject.claim, subject.read)), expected, "{options}");
    }
}

#[test]
fn the_chain_has_the_form_of_its_protocol() {
    let root = |digits: String| format!("--genesis-validators-root {digits}");
    for (protocol, chain, expected) in [
        ("ethereum", root(format!("0x{}", "4B".repeat(32))), Some("4b".repeat(32))),
        ("ethereum", root("4b".repeat(31)), None),
        ("ethereum", root("4b".repeat(33)), None),
        ("ethereum", root("4b".repeat(31) + "4g"), None),
        ("ethereum", "--chain-id mainnet".to_owned(), None),
        ("generic", root("4b".repeat(32)), None),
        ("cometbft", "--chain-id Demo-1".to_owned(), Some("Demo-1".to_owned())),
    ] {
        let args = parsed(&format!("--protocol {protocol} --public-key 01 {chain}"));
        assert_eq!(parse_chain(&args).ok(), expected, "{protocol} {chain}");
    }
    public_key(ProtocolName::Ethereum, &"0a".repeat(49)).unwrap_err();
    let state = subject(&parsed("--protocol generic --chain-id c --public-key 01 --state file"));
    assert!(state.is_err_and(|error| error.to_string().contains("only with CometBFT keys")));
}

/// The operator confirms this text.
#[test]
fn only_a_key_without_a_history_is_said_to_have_never_signed() {
    let text = |name: &str, options: &str| {
        let args = parsed(&format!("--chain-id c --public-key 01 {options}"));
        reach_text(&claim(protocol(name).unwrap(), &args.claim).unwrap())
    };
    for (name, signed) in [
        ("ethereum", "--at-slot 7 --at-epochs none"),
        ("ethereum", "--at-slot none --at-epochs 1/2"),
        ("tezos", "--at-level 7"),
        ("generic", "--at-position 7"),
    ] {
        assert_eq!(text(name, "--never-signed"), NEVER_SIGNED);
        assert!(text(name, signed).contains("will not sign"), "{signed}");
    }
    assert_eq!(text("cometbft", "--never-signed"), "it may sign from height 1");
    let position = interlock_core::cometbft::Position {
        height: 9,
        round: 0,
        step: interlock_core::cometbft::Step::Prevote,
    };
    let read = claim_of(&LastSigned { position, signature: None, may_be_late: false }, &[5; 32], "c");
    let with_floor = |floor_height| reach_text(&Claim::Cometbft(CometbftClaim { floor_height, ..read }));
    assert!(with_floor(8).starts_with("it continues after height 9"));
    assert_eq!(with_floor(9), "it will not sign at height 9 or below");
    assert_eq!(with_floor(10), "it will not sign at height 10 or below");
}

/// Bug: a key that never signed was added without a word, and then refused its first message on a running chain.
#[test]
fn a_key_that_may_refuse_its_first_messages_is_added_with_the_remedy() {
    for (options, is_advised) in [
        ("--never-signed", true),
        ("--protocol generic --never-signed", true),
        ("--protocol tezos --never-signed", false),
        ("--at-height 7", false),
    ] {
        let args = parsed(&format!("--chain-id c --public-key 01 {options}"));
        let advice = jump_advice(&args, &v1::Key::default()).unwrap_or_default();
        assert_eq!(advice.contains("--confirm-jump"), is_advised, "{options}: {advice}");
    }
}
