//! The options of a restore become sources, or are refused.

use super::*;
use interlock_core::ethereum::EthereumClaim;
use interlock_core::{
    ChainIdentity, Claim, ClusterId, Digest, LogPosition, Policy, PublicKey, State, Verdict,
};
use std::time::SystemTime;

fn state(networks: &[&str]) -> State {
    let mut state = State::genesis(ClusterId([1; 16]));
    for (log_index, name) in (1..).zip(networks) {
        let root = Network::named(name).map_or(Digest([5; 32]), |network| network.genesis_validators_root());
        let add = interlock_core::command::AddKey {
            name: name.parse().unwrap(),
            chain: ChainIdentity::Ethereum { genesis_validators_root: root },
            public_key: PublicKey::new(&[7; 48]).unwrap(),
            signers: vec!["alpha".parse().unwrap()],
            claim: Claim::Ethereum(EthereumClaim::default()),
            policy: Policy::default(),
            removed_version: None,
            old_cluster: None,
        };
        let verdict = state.apply(LogPosition { log_index, item: 0 }, &add.into_command(ClusterId([1; 16])));
        assert!(!matches!(verdict, Verdict::Denied(_)), "{verdict:?}");
    }
    state
}

#[test]
fn a_chain_is_stated_with_its_number() {
    assert_eq!(parse_pair("--chain-height", "a=b=7").unwrap(), ("a=b", 7));
    for wrong in ["7", "=7", "a=", "a=-1", "a=x"] {
        assert!(parse_pair("--chain-height", wrong).is_err(), "{wrong}");
    }
}

#[derive(clap::Parser)]
struct Line {
    #[command(flatten)]
    floors: FloorFlags,
}

fn flags(line: &str) -> FloorFlags {
    <Line as clap::Parser>::try_parse_from(["restore"].into_iter().chain(line.split_whitespace()))
        .unwrap()
        .floors
}

/// The sources of these flags, or the text of the error.
async fn gathered(line: &str) -> Result<Vec<FloorSource>, String> {
    let sources = flags(line).read().map_err(|error| error.to_string())?;
    let found = sources.gather(&state(&["gnosis"]), None).await.map_err(|error| error.to_string())?;
    assert_eq!(found.from.len(), found.sources.len());
    Ok(found.sources)
}

#[test]
fn each_flag_alone_is_a_source() {
    assert!(flags("").is_empty() && flags("--network-config c").is_empty());
    for line in [
        "--watermark w",
        "--claims c",
        "--comet-rpc u",
        "--chain-height a=1",
        "--chain-epoch a=1 --network-config c",
        "--clock",
        "--bump-heights 1",
    ] {
        assert!(!flags(line).is_empty(), "{line}");
    }
}

#[tokio::test]
async fn every_stated_height_counts_and_the_clock_only_on_request() {
    assert_eq!(gathered("").await.unwrap(), []);
    let head = |chain: &str, height| FloorSource::Head { chain_id: chain.to_owned(), height };
    let heights = gathered("--chain-height a=7 --chain-height b=9 --chain-height a=8").await.unwrap();
    assert_eq!(heights, [head("a", 7), head("b", 9), head("a", 8)]);
    assert!(gathered("--chain-height a=7 --chain-height b").await.unwrap_err().contains("CHAIN=NUMBER"));
    assert!(gathered("--chain-height a=7 --watermark absent").await.unwrap_err().contains("absent"));

    let epoch_now = || {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs();
        // Gnosis began at this second, and has epochs of 80 s.
        (now + 600 - 1_638_993_340) / 80
    };
    for line in ["--clock", "--bump-heights 5"] {
        let before = epoch_now();
        let sources = gathered(line).await.unwrap();
        let FloorSource::Epoch { epoch, .. } = sources[0] else { panic!("{line}: {sources:?}") };
        assert!((before..=epoch_now()).contains(&epoch), "{line}: {epoch}");
        assert_eq!(sources.len(), 1);
    }
}

#[tokio::test]
async fn a_stated_epoch_is_only_for_a_network_that_is_not_built_in() {
    let scratch = tempfile::tempdir().unwrap();
    let file = scratch.path().join("config.yaml");
    let config = "PRESET_BASE: minimal\nGENESIS_FORK_VERSION: '0x10000001'\nCAPELLA_FORK_VERSION: '0x40000001'\n\
                  SECONDS_PER_SLOT: 6\n";
    std::fs::write(&file, config).unwrap();
    let line = |epochs: &str| format!("--network-config {} --chain-epoch {epochs}", file.display());
    let (five, six) = ("05".repeat(32), "06".repeat(32));
    let epoch = |root, epoch| FloorSource::Epoch {
        genesis_validators_root: Digest([root; 32]),
        epoch,
        slots_per_epoch: 8,
        is_typed: true,
    };
    let both = gathered(&line(&format!("{five}=70 --chain-epoch 0x{six}=90"))).await.unwrap();
    assert_eq!(both, [epoch(5, 70), epoch(6, 90)]);
    let gnosis = hex::encode(Network::named("gnosis").unwrap().genesis_validators_root().0);
    for (name, part) in [("gnosis", "use --clock"), (&gnosis, "use --clock"), (&five[2..], "64 hex digits")] {
        let error = gathered(&line(&format!("{name}=70"))).await.unwrap_err();
        assert!(error.contains(part), "{error}");
    }
    std::fs::write(&file, "PRESET_BASE: minimal\n").unwrap();
    assert!(gathered(&line(&format!("{five}=70"))).await.unwrap_err().contains("config.yaml"));
}

#[tokio::test]
async fn every_line_of_a_signing_history_is_read_or_the_file_is_refused() {
    let scratch = tempfile::tempdir().unwrap();
    let file = scratch.path().join("claims");
    let read = async |text: &str| {
        std::fs::write(&file, text).unwrap();
        gathered(&format!("--chain-height a=1 --claims {}", file.display())).await
    };
    let line = |name: &str, rest: &str| format!("{{\"name\":\"{name}\",\"protocol\":\"cometbft\"{rest}}}\n");
    let exported = |state: &str| {
        format!(
            ",\"at_height\":9,\"state\":\"{state}\",\"cluster_id\":\"{}\",\"log_index\":4",
            "01".repeat(16)
        )
    };
    let first = line("a", ",\"at_height\":7,\"by_hand\":true");
    let text = format!("{first} \n{}{}", line("b", ",\"at_height\":8"), line("a", &exported("frozen")));
    let claim = |key: &str, height, origin| FloorSource::Claim {
        key: key.parse().unwrap(),
        claim: Claim::Cometbft(interlock_core::cometbft::CometbftClaim::floor(height)),
        origin,
    };
    let export = ClaimOrigin::Export {
        cluster: ClusterId([1; 16]),
        log_index: 4,
        state: interlock_core::StateName::Frozen,
    };
    let expected =
        [claim("a", 7, ClaimOrigin::ByHand), claim("b", 8, ClaimOrigin::Unknown), claim("a", 9, export)];
    assert_eq!(read(&text).await.unwrap()[..3], expected);
    for wrong in ["{\"name\":".to_owned(), line("b", ""), line("b", &exported("asleep"))] {
        let error = read(&format!("{first}\n{wrong}")).await.unwrap_err();
        assert!(error.contains("line 3: "), "{wrong}: {error}");
    }
    assert!(read("\n \n").await.unwrap_err().contains("no signing history"));
}
