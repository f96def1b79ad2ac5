//! Writes the text of each configuration of `interlock setup`.
//!
//! All values are checked arguments or quoted, so none can end a TOML string early.

use crate::fleet::setup::args::{GuardArg, KeyArg, SetupArgs, SignerArg};
use crate::fleet::setup::nodes::Row;
use crate::fleet::setup::other_signer::quoted;
use crate::operator::hosts::{CHAIN_DIR, any_address, node_name};
use interlock_core::ClusterId;
pub(super) use interlock_signer::COSIGNER_PORT;

const PEER_PORT: u16 = 7400;
const CLIENT_PORT: u16 = 7401;
const HTTPS_PORT: u16 = 7403;
/// Up to this round trip, the default timing of a guard node is right.
const DEFAULT_TIMING_RTT_MS: u64 = 30;
/// Up to this round trip, the default timing of a signer is right.
const DEFAULT_SIGNER_TIMING_RTT_MS: u64 = 100;
pub(super) const NO_KEY: &str = "\n# Add one [[key]] for each key, as in docs/operating/cometbft.md.\n";

/// `node.toml` of one guard node.
pub(super) fn node(own: &GuardArg, guards: &[GuardArg], cluster: ClusterId, args: &SetupArgs) -> String {
    let id = own.id;
    let mut text = format!(
        "node_id = {id}\ncluster_id = \"{cluster}\"\ndata_dir = \"{}/node\"\n",
        args.data_dir.display()
    );
    text += &region(own.region.as_deref());
    text += &tls(&format!("node-{id}"));
    let any = any_address(&own.host);
    text += &format!(
        "\n[listen]\npeers = \"{any}:{PEER_PORT}\"     # open to the other guard nodes\nclients = \
             \"{any}:{CLIENT_PORT}\"   # open to signers and operators\nhttp = \"127.0.0.1:7402\"    # health, metrics, status page: for this \
                 machine\nhttps = \"{any}:{HTTPS_PORT}\"     # the same, for certificates of \
             operators and viewers\n"
    );
    for GuardArg { id, host, .. } in guards {
        text += &format!(
            "\n[[member]]\nid = {id}\npeer_address = \"{host}:{PEER_PORT}\"\nclient_address = \
                 \"{host}:{CLIENT_PORT}\"\n"
        );
    }
    text + &timing(args.longest_rtt_ms)
}

/// The lines by which signers with shares of one key find each other.
pub(super) fn cosigners(own: &SignerArg, signers: &[SignerArg]) -> String {
    let any = any_address(own.host());
    let mut text = format!("cosigners = \"{any}:{COSIGNER_PORT}\"      # open to the other signers\n");
    for other in signers.iter().filter(|other| *other != own) {
        let (name, host) = (&other.name, other.host());
        text += &format!("\n[[cosigner]]\nname = \"{name}\"\naddress = \"{host}:{COSIGNER_PORT}\"\n");
    }
    text
}

/// `signer.toml` of one signer. `cosigners` continues the section `[listen]`.
pub(super) fn signer(
    own: &SignerArg,
    guards: &[GuardArg],
    cosigners: &str,
    keys: &str,
    args: &SetupArgs,
) -> String {
    let mut text =
        format!("state_dir = \"{}/signer\"\nchain_dir = \"{CHAIN_DIR}\"\n", args.data_dir.display());
    text += &region(own.region.as_deref());
    text += &tls(&format!("signer-{}", own.name));
    text += "\n[listen]\nhttp = \"127.0.0.1:7404\"    # health and metrics, for this machine\n";
    text += cosigners;
    text += &guard_list(guards);
    text + keys + &signer_timing(args.longest_rtt_ms)
}

/// The place of a split key.
pub(super) fn share(file: &str, threshold: usize) -> String {
    let file = quoted(file);
    format!(
        "\n# Any {threshold} signers sign together.\n[key.store]\nkind = \"share\"\nfile = {file}\nthreshold = {threshold}\n"
    )
}

/// The `[[key.node]]` sections of one key on one signer. `usual_rpc`: a made-up node has the usual RPC port.
pub(super) fn nodes<'a>(signer: &str, rows: impl Iterator<Item = &'a Row>, usual_rpc: bool) -> String {
    let mut text = String::new();
    for (number, (address, note)) in (1..).zip(rows.filter_map(|row| Some((row.address.as_ref()?, row.note))))
    {
        let (name, address) = (quoted(&node_name(number, signer)), quoted(address));
        let about = if note.is_some() { "Made up by `interlock setup`. " } else { "" };
        text += &format!(
            "\n# {about}The validator node listens there: its priv_validator_laddr. Each node needs its own name.\n\
             [[key.node]]\nname = {name}\naddress = {address}\n"
        );
        if usual_rpc && note.is_some() {
            text += "rpc_address = \"http://127.0.0.1:26657\"\n";
        }
    }
    text
}

/// Ends the section of a CometBFT key. A wait needs an RPC address that is known to work, so the operator sets it.
pub(super) const WITNESS: &str = "\n# The signer watches the chain at each rpc_address above, and at these. Without any, no witness runs.\n\
    [key.witness]\nrpc_addresses = []\non_foreign = \"freeze\"    # if a copy of this key signs\n\
    # wait_blocks = 3        # before a new key begins: the old signer may still run\n";

/// The server for bakers, and the key of one.
pub(super) fn baking_key(KeyArg { name, chain_id }: &KeyArg) -> String {
    format!(
        "\n# Instead of octez-signer, the baker asks http://127.0.0.1:6732.\n[tezos]\nlisten = \"127.0.0.1:6732\"\n\n[[key]]\nname = \"{name}\"\n\
         protocol = \"tezos\"\nchain_id = {}\nkey_file = \"secret_keys\"    # of octez-client\n",
        quoted(chain_id)
    )
}

/// `operator.toml` of an operator or a viewer.
pub(super) fn operator(certificate: &str, guards: &[GuardArg]) -> String {
    tls(certificate).trim_start().to_owned() + &guard_list(guards)
}

fn tls(certificate: &str) -> String {
    format!("\n[tls]\nca = \"ca.pem\"\ncert = \"{certificate}.pem\"\nkey = \"{certificate}.key\"\n")
}

fn region(region: Option<&str>) -> String {
    region.map_or_else(String::new, |region| format!("region = \"{region}\"\n"))
}

fn guard_list(guards: &[GuardArg]) -> String {
    let guard = |GuardArg { id, host, .. }: &GuardArg| {
        format!("\n[[guard]]\nid = {id}\naddress = \"{host}:{CLIENT_PORT}\"\n")
    };
    guards.iter().map(guard).collect()
}

/// Calculates the timing of a guard node. A heartbeat must be answered before the next one is sent, and an election
/// must start only after several missed heartbeats.
fn timing(longest_rtt_ms: u64) -> String {
    if longest_rtt_ms <= DEFAULT_TIMING_RTT_MS {
        return String::new();
    }
    let heartbeat_ms = (longest_rtt_ms * 3).div_ceil(2);
    let (shortest_ms, longest_ms) = (heartbeat_ms * 3, heartbeat_ms * 4);
    format!(
        "\n# For round trips up to {longest_rtt_ms} ms between guard nodes.\n[timing]\nheartbeat_interval_ms = \
         {heartbeat_ms}\nelection_timeout_min_ms = {shortest_ms}\nelection_timeout_max_ms = {longest_ms}\n"
    )
}

/// Calculates the timing of a signer. An approval takes two round trips: from the signer to the leader, and from the
/// leader to a majority. With a shorter timeout, the signer would never get an approval.
fn signer_timing(longest_rtt_ms: u64) -> String {
    if longest_rtt_ms <= DEFAULT_SIGNER_TIMING_RTT_MS {
        return String::new();
    }
    let attempt_ms = longest_rtt_ms * 4;
    format!(
        "\n# For round trips up to {longest_rtt_ms} ms to and between guard nodes.\n[timing]\nattempt_timeout_ms = \
         {attempt_ms}\nanswer_deadline_ms = 4000\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distant_nodes_get_times_that_fit_them() {
        assert_eq!(timing(30), "");
        let far = timing(80);
        for line in
            ["heartbeat_interval_ms = 120", "election_timeout_min_ms = 360", "election_timeout_max_ms = 480"]
        {
            assert!(far.contains(line), "{far}");
        }
        assert_eq!(signer_timing(100), "");
        assert!(signer_timing(500).contains("attempt_timeout_ms = 2000\nanswer_deadline_ms = 4000"));
    }
}
