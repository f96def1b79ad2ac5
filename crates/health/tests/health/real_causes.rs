//! Names the test that raises each kind of problem from its real cause, through a running guard node or signer.
//!
//! The other tests of this crate are given finished facts. They pass even if no program ever gathers such a fact.

use crate::manual::read;
use interlock_health::Kind::{self, *};

const GUARD_NODES: &str = "crates/cli/tests/table/problems/guard_nodes.rs";
const CLOCKS: &str = "crates/cli/tests/table/problems/clocks.rs";
const FLEET: &str = "crates/cli/tests/table/problems/fleet.rs";
const KEYS: &str = "crates/cli/tests/table/problems/keys.rs";
const SIGNERS: &str = "crates/cli/tests/table/problems/signers.rs";
const WITNESS: &str = "crates/cli/tests/table/problems/witness.rs";
const NODES: &str = "crates/node/tests/nodes/problems.rs";
const WEBHOOK: &str = "crates/node/tests/nodes/webhook.rs";
const DETECTOR: &str = "crates/node/src/placement/driver_tests.rs";
const RELEASES: &str = "chaos-tests/tests/releases/old_problems.rs";
const DIVERGENCE: &str = "crates/node/tests/nodes/divergence.rs";

/// The file and the name of the test. A new kind does not compile until it is here.
fn test_of(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        NodeStalled | MajorityAtRisk | NodeDown | SiteDown | NoLeader | Unconfirmed | NodeNotAdmitted => {
            (GUARD_NODES, "guard_nodes_fail_one_after_another")
        }
        RevocationsMissing | CertificateFilesWrong | TwoClusters => {
            (GUARD_NODES, "an_operator_installs_wrong_files")
        }
        SignedUnapproved | AlarmsUndelivered => {
            (GUARD_NODES, "the_only_node_returns_with_old_data_while_its_webhook_fails")
        }
        Quarantined | TooFewVoters | LateReport => {
            (GUARD_NODES, "a_signer_that_was_called_lost_returns_after_a_restore")
        }

        WouldNotStart => (FLEET, "each_process_says_that_it_would_not_start_again"),
        ReceiversDiffer => (FLEET, "a_receiver_that_the_leader_lacks_gets_each_alarm"),

        CertificateExpires | NoBackup => (CLOCKS, "nine_days_pass_without_upkeep"),
        ForkNear => (CLOCKS, "a_fork_comes_near"),
        FutureWatermark => (CLOCKS, "a_key_is_added_on_a_machine_whose_clock_is_ahead"),
        DiskFilling | DiskAlmostFull => (CLOCKS, "another_program_fills_the_disk"),

        TwoProtocols | OldRules => (RELEASES, "the_first_release_gave_one_public_key_two_protocols"),
        NoFreeze => (RELEASES, "a_key_of_the_first_release_has_no_witness"),
        NoKeys | OldDefaults => (KEYS, "a_new_cluster_gets_a_key_with_an_old_default"),
        Refused | ForeignSignature | Frozen => (KEYS, "a_validator_node_jumps_and_a_copy_signs"),
        Slow | Silent => (KEYS, "a_standby_is_asked_late_and_the_chain_halts"),

        NoHolder | Paused | SignerBehind | NoStandby | SignerWithoutNode | SignerDisconnected
        | HolderWithoutNode | HolderSilent | HolderGone | HolderNotHeard => {
            (SIGNERS, "a_standby_and_then_the_holder_fail")
        }
        KeysNotLoaded | SignerMisconfigured => (SIGNERS, "a_signer_has_keys_that_it_cannot_use"),
        TokenExpires | TooSlow | HolderUnfit | SignerUnfit => {
            (SIGNERS, "a_key_store_becomes_slow_and_is_then_sealed")
        }
        StoreTooSmall => (SIGNERS, "a_key_store_is_too_small_for_a_large_block"),
        SharesMissing | TooFewShares => (SIGNERS, "the_cosigners_of_a_split_key_fail"),
        OldShares => (SIGNERS, "old_shares_stay_until_the_new_ones_work_and_have_copies"),
        FeeRecipientRefused => {
            (SIGNERS, "the_operator_of_a_running_signer_allows_an_exit_and_a_fee_recipient")
        }
        ForkUnprepared | ForkEpochDiffers | BeaconsBlind | NoSigner => {
            (SIGNERS, "the_beacon_nodes_of_a_signer_disagree_and_fail")
        }
        SignerCannotRead | Slashed => (SIGNERS, "a_client_of_another_fork_asks_and_a_validator_is_slashed"),

        LosingBlocks | MissingBlocks | NotVoting | JailNear | JumpAhead | Jailed => {
            (WITNESS, "a_validator_misses_ever_more_blocks_and_is_jailed")
        }
        Waiting | NotInSet | WitnessBlind | HolderCatchingUp => {
            (WITNESS, "a_new_validator_node_is_not_ready")
        }
        OwnKeyFile => (WITNESS, "a_hold_stops_each_new_holder_without_a_witness_until_the_node_is_corrected"),

        NoCandidate => {
            (WEBHOOK, "each_receiver_gets_its_alarms_and_their_ends_across_a_restart_of_all_nodes")
        }
        AutomationPaused => (WEBHOOK, "a_pause_that_holds_a_lease_back_is_an_alarm_until_it_is_lifted"),
        SignerTwice => (DETECTOR, "every_key_gets_its_alarm_for_each_kind_of_problem"),

        NodeBehind => (NODES, "a_node_catches_up_over_a_slow_network"),
        NodeUnconfirmed => {
            (DIVERGENCE, "without_a_majority_all_stop_and_serve_nobody_until_one_confirms_them")
        }
    }
}

/// The body of a function at the top level of a file, if it is a test.
fn test_body<'a>(source: &'a str, name: &str) -> Option<&'a str> {
    let (before, after) = source.split_once(&format!("fn {name}()"))?;
    let (_, attributes) = before.rsplit_once("\n\n")?;
    let (body, _) = after.split_once("\n}\n")?;

    let is_test = attributes.contains("#[test]") || attributes.contains("#[tokio::test");
    is_test.then_some(body)
}

#[test]
fn each_named_test_exists_and_mentions_its_kind() {
    for kind in Kind::ALL {
        let (file, name) = test_of(*kind);
        let source = read(file);
        let body = test_body(&source, name).unwrap_or_else(|| panic!("{file} has no test {name}"));

        let variant = format!("{kind:?}");
        let has_variant = body.split(|it: char| !it.is_alphanumeric()).any(|word| word == variant);
        let has_label = body.contains(&format!("{:?}", kind.label()));
        assert!(has_variant || has_label, "{name} in {file} does not mention {variant}");
    }
}
