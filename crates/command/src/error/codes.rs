//! The error codes. Each has one page in `docs/errors/`, one exit code and one hint. Never reuse a number.

/// The exit code of the process. Programs rely on these numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// The cluster refused. Nothing changed.
    Refused = 1,
    /// Wrong usage or configuration. Nothing was started.
    Usage = 2,
    /// Certainly not done. A retry is safe.
    Unavailable = 3,
    /// The outcome is unknown. The user must check before a retry.
    Unknown = 4,
    /// A failure on this machine. It may pass, so systemd restarts a service after it.
    Failed = 5,
    /// The agent's validator may still run.
    NotGone = 6,
    /// A keys file and the guard cluster differ.
    Differs = 7,
    /// A chaos run was unsafe.
    Unsafe = 10,
    /// A chaos run was safe, but a key or process did not recover.
    NotLive = 11,
    /// A chaos run was inconclusive.
    Unproven = 12,
    /// The state of this guard node diverged. It never runs again.
    Diverged = 70,
}

impl Exit {
    /// Whether systemd leaves a service stopped after this exit code.
    pub fn prevents_restart(self) -> bool {
        matches!(self, Self::Usage | Self::Refused)
    }
}

/// A kind of error. At the start of a service, `start.rs` may decide on another exit code.
#[derive(Debug, PartialEq, Eq, derive_more::Display)]
#[display("IL-{:04}", self.number)]
pub struct Code {
    number: u16,
    pub exit: Exit,
    pub hint: &'static str,
}

macro_rules! codes {
    ($($number:literal $name:ident $exit:ident $hint:literal;)*) => {
        $(pub const $name: Code = Code { number: $number, exit: Exit::$exit, hint: $hint };)*
        #[cfg(test)]
        const ALL: &[Code] = &[$($name),*];
    };
}

codes! {
    1 CONFIG_UNREADABLE Usage "give the path of an existing, readable TOML file with --config or INTERLOCK_CONFIG";
    2 CONFIG_WRONG Usage "correct the setting named above; an unknown setting is an error, so that a typo cannot pass unseen";
    3 DIRECTORY_MISSING Usage "mount the disk of this directory, or create the directory on a new machine";
    4 FILE_MISSING Usage "put the file there or correct the path; `interlock pki issue` creates certificates";
    5 BAD_ARGUMENT Usage "correct the argument; `interlock help COMMAND` describes it";
    6 CLAIM_MISSING Usage "state what the key may have signed before; Interlock never assumes that it signed nothing";
    7 INPUT_FILE_WRONG Usage "correct a file that you wrote; copy the file of another program again, complete and unedited";
    8 READ_FAILED Failed "check the disk or mount of this file; systemd restarts the service until the file can be read";
    10 PKI_EXISTS Usage "nothing was overwritten; use `interlock pki renew` to renew, or another --dir or --name";
    11 PKI_UNUSABLE Usage "point --dir at the directory of the CA: `authority` in that of `interlock setup`, or the one of `interlock pki init`";
    12 WRITE_FAILED Failed "check free space and permissions of the directory, then retry";
    13 CERTIFICATES_PENDING Unavailable "fix the cause above, then run the same command again";
    20 NODE_NOT_FORMATTED Usage "format a new node once with `interlock node format`; if this node lost its disk, replace it";
    21 NODE_ALREADY_FORMATTED Usage "start the node with `interlock node start`";
    22 NODE_FOREIGN_DATA Usage "point data_dir at the directory of this node; nothing was changed";
    23 DIRECTORY_IN_USE Failed "stop the other process that uses this directory, or configure another directory";
    24 NODE_FAILED Failed "fix the cause above, then start the node again";
    25 NODE_REFUSED Refused "do not start this node again; replace it under a new ID";
    29 NODE_DIVERGED Diverged "replace this node under a new ID and keep its directory for analysis";
    30 SIGNER_NOT_ENROLLED Usage "run `interlock signer enroll` once, while the guard cluster is reachable";
    31 SIGNER_ALREADY_ENROLLED Usage "start the signer with `interlock signer start`";
    32 SIGNER_FAILED Failed "fix the cause above; systemd restarts the signer until its disk accepts writes";
    33 SIGNER_MISMATCH Usage "use the certificate, key file, chain ID and state that belong to this signer and cluster";
    40 REFUSED Refused "nothing was changed; `interlock explain RULE` describes the rule that the message names, such as R11";
    41 UNAVAILABLE Unavailable "nothing was changed; check that the guard nodes run and that the [[guard]] addresses are right, then retry";
    42 OUTCOME_UNKNOWN Unknown "the change may have happened; check with `interlock key show` or `interlock cluster status` before you retry";
    43 NO_SUCH_KEY Refused "run `interlock key list` to see the names";
    44 NOT_PERMITTED Refused "use an operator certificate for changes, or a viewer certificate to read; a limit must include the key";
    45 ANSWER_UNREADABLE Failed "compare `interlock --version` here and on the guard nodes";
    46 NOT_POSSIBLE Refused "fix the cause above, then retry";
    50 DEMO_FAILED Failed "retry on an idle machine; if it fails again, report the complete output";
    51 OUTPUT_FAILED Failed "the command may have succeeded; check with `interlock key show` or `interlock cluster status`";
    60 AUDIT_BROKEN Failed "keep the data directory for analysis, and verify the audit trail of another node";
    61 AUDIT_UNREADABLE Usage "point --data-dir at the data_dir of a guard node, and run as the user of the node";
    62 REPORT_INCOMPLETE Failed "give --node another guard node, or a period that has ended; the report above says what is missing";
    70 MEMBER_ID_USED Refused "format the new node with a higher ID than `interlock cluster members` shows";
    71 NO_SUCH_MEMBER Refused "run `interlock cluster members` to see the guard nodes";
    72 QUORUM_AT_RISK Refused "nothing was changed; start the unreachable guard nodes or replace a dead one first";
    73 CHANGE_IN_PROGRESS Refused "nothing was changed; wait a few seconds, then retry";
    74 NOT_CAUGHT_UP Unavailable "check that the new node runs and that the others reach its peer address, then run the same command again";
    75 CHANGE_UNFINISHED Unavailable "fix the cause above, then run the same command again; `interlock cluster members` shows the state";
    80 BACKUP_UNUSABLE Failed "nothing was created; try another backup and check each with `interlock backup verify`";
    81 BACKUP_EXISTS Usage "give another path with --out";
    82 FLOORS_MISSING Usage "add the option above, then run the same command again; `interlock restore` shows what each key needs";
    83 CHAIN_HEAD_UNKNOWN Unavailable "nothing was changed; give --comet-rpc the RPC of a synced node of the chain";
    84 RECOVERY_FAILED Failed "nothing was created, and the old directory is unchanged; fix the cause above, then retry";
    85 KEY_STILL_SIGNS Refused "nothing was changed; find and stop the process that signs with this key, then retry";
    86 OLD_CLUSTER_RUNS Refused "nothing was changed; to practice, add --rehearse; stop the old guard nodes only for a real restore";
    90 DRILL_FAILED Failed "fix the cause above; if the key did not return, move it with `interlock failover`";
    91 EVENTS_LOST Unavailable "check `interlock cluster status`, then continue with --since-index";
    92 NO_SUCH_CERTIFICATE Usage "run `interlock pki show --dir PKI` to see the certificates";
    93 PRIVATE_KEY_OPEN Usage "run the chmod command above, and renew the certificate if another user may have read the key";
    94 CERTIFICATES_UNUSABLE Failed "install certificate, key and ca.pem from the same CA and the same `interlock pki` run";
    95 WRONG_KEY_FILE Usage "compare the public key of key_file with `interlock key show`, and install the right file";
    96 REVOCATIONS_MISSING Usage "nothing was created; install the newest ca.pem, then run the same command again";
    97 WEBHOOK_WRONG Usage "correct [webhook], or remove it to start without a webhook";
    98 IDENTITY_MAY_RUN Refused "nothing was changed; stop the holder's agent, wait for the lease to end, or fence the holder and use --fenced";
    99 EXPORT_WRONG Usage "give the base address of an OTLP/HTTP collector, such as http://127.0.0.1:4318";
    100 AGENT_TIMES Usage "raise lease_ttl_ms of the key and lease.ttl_ms of every agent, or shorten the times named above";
    101 AGENT_KEY Usage "compare agent.toml with `interlock key show`, and correct either";
    102 AGENT_LOCKED Failed "stop the process that holds agent.lock, or give this agent its own state_dir";
    103 AGENT_UNIT Usage "check `systemctl status` of the unit; in mode `run`, disable the unit";
    104 AGENT_WATCHDOG Failed "fix the cause above; without its watchdog, the agent starts no validator";
    105 AGENT_NOT_GONE NotGone "find the validator process and end it before another host takes over";
    106 AGENT_FAILED Failed "fix the cause above, then start the agent again";
    110 BENCH_FAILED Failed "fix the cause above, then freeze and retire any keys named bench-*";
    120 METRICS_TOKEN_WRONG Usage "write one line of 16 to 1024 visible characters to the token file, readable by the user of the node";
    130 DOCTOR_FOUND Refused "nothing was changed; fix each line marked WRONG, before a signer with such a line signs; then run the doctor again";
    131 NOT_WELL Refused "nothing was changed; follow the page below each problem; `interlock doctor` checks this machine more thoroughly";
    132 DIFFERS Differs "run `interlock apply` without --check, or do what the line below each key says";
    135 CHAOS_UNSAFE Unsafe "with --program, check your program; otherwise report the bug with the report directory";
    136 CHAOS_NOT_LIVE NotLive "see report.html, then repeat the same run on an idle machine";
    137 CHAOS_UNPROVEN Unproven "fix the cause above, then repeat the run";
    138 CHAOS_FAILED Failed "fix the cause above, then run it again";
    139 SCENARIO_WRONG Usage "run `interlock chaos presets` to see the presets";
    140 TOOLS_MISSING Failed "put interlock-chaos of the same release beside interlock; from source, run `cargo build --release`";
    150 NOT_CONFIRMED Usage "nothing was changed; if it is right, run the command again and answer `y`, or add --yes";
    151 VALIDATOR_UNUSABLE Usage "nothing was changed; stop the validator, and read it before you move its key file";
    152 NO_VALIDATOR Refused "nothing was changed; stop all old signers of the key, then use --attestation";
    180 UNCONFIRMED Unavailable "nothing was changed; start guard nodes until more than half of the voters run";
    181 OTHER_LEADER Unavailable "check the node that should lead with `interlock cluster status`, then retry";
    182 SPLIT_CLUSTER Unavailable "stop the nodes of the wrong cluster, then follow the page of this error";
    183 STOP_REFUSED Refused "nothing was stopped; fix the cause above, and try again";
    184 NOT_BACK Unavailable "check this process with `interlock status` before you stop another one";
    190 WEBHOOK_TEST Unavailable "correct [webhook] or the receiver, then test again on each guard node";
    210 KEY_STORE_UNAVAILABLE Failed "check that the key store runs and can be reached; systemd restarts the signer until it signs";
    211 KEY_STORE_REFUSED Usage "correct [key.store] or the key store, then start the signer again";
    212 CREDENTIALS_MISSING Usage "add LoadCredential= to the service, or run the command with `systemd-run` and the same credential";
    213 COSIGNERS_MISSING Unavailable "run the command on all signers of the key at the same time; check their [[cosigner]] addresses and port 7405";
    214 SHARES_DO_NOT_FIT Usage "nothing was changed; give shares that were made together, each once, and at least as many as the threshold";
    215 NO_NEW_SHARES Failed "the shares did not change; fix the cause above, then run the command again on all signers";
    216 NEW_SHARES_UNCONFIRMED Failed "fix the cause above, then run the same command again on all signers; do not rename or delete share files";
    230 VALIDATOR_KEYS_UNUSABLE Usage "nothing was changed; fix the first key named above, then retry";
    250 SOME_KEYS_REFUSED Refused "fix the cause of each refusal, then run the same command again; the other keys are done";
    260 SCRIPT_STOPPED Refused "fix the cause above, then run the script again";
    270 VALIDATOR_IN_SET Refused "if this is the wrong key, unfreeze it; else leave the set, export its signing history, or add --even-if-in-set";
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::path::Path;

    #[test]
    fn every_code_has_a_page_and_every_page_a_code() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/errors");
        let pages: BTreeSet<String> = std::fs::read_dir(&directory)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .filter(|name| name.starts_with("IL-"))
            .collect();
        let codes: BTreeSet<String> = ALL.iter().map(|code| format!("{code}.md")).collect();
        assert_eq!(pages, codes);
        assert_eq!(codes.len(), ALL.len(), "a number is given twice");
    }

    #[test]
    fn every_page_answers_the_three_questions() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/errors");
        for code in ALL {
            let page = std::fs::read_to_string(directory.join(format!("{code}.md"))).unwrap();
            assert!(page.starts_with(&format!("# {code}: ")), "{code}");
            for heading in ["## Meaning", "## Is it safe?", "## What to do"] {
                assert!(page.contains(heading), "{code} lacks {heading:?}");
            }
        }
    }
}
