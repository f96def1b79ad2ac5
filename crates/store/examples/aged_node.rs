//! `aged_node FORMATTED NEW DAYS ETHEREUM_KEYS`: for `cargo xtask bench events`. It creates the data directory that a
//! single node would have after so many days with 80 chains, half with blocks of 1 s and half of 6 s.
//!
//! Each chain misses one block in 5,000. Each day has a backup, and for each key a failover, a refusal and a warning.

use interlock_core::book::RULES_NEWEST;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::command::AddKey;
use interlock_core::ethereum::EthereumClaim;
use interlock_core::events::{Act, AlarmRecord, Note, Stamp};
use interlock_core::witness::{Block, Outcome};
use interlock_core::{
    Action, ChainIdentity, Claim, Command, Digest, Epoch, Grounds, Holder, Incarnation, KeyId, LogPosition,
    Policy, PublicKey, Reason, State,
};
use interlock_store::{EventPages, FIRST_INDEX, RealDisk, RestorePurpose, WalOptions, identity};
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

const DAY: u64 = 86_400;
const STEP: u64 = 60;

struct Node {
    state: State,
    pages: EventPages,
    seconds: u64,
    entries: u64,
    commands: u32,
}

fn main() -> Fallible<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [formatted, new, days, validators] = &arguments[..] else {
        return Err("give FORMATTED NEW DAYS ETHEREUM_KEYS".into());
    };
    let mut identity = identity::read(&RealDisk, Path::new(formatted))?;
    let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs() / STEP * STEP;
    let mut node = Node {
        state: State::genesis(identity.cluster_id),
        pages: EventPages::new(Arc::new(RealDisk), Path::new(new)),
        seconds: now - days.parse::<u64>()? * DAY,
        entries: 0,
        commands: 0,
    };

    for rules in 2..=RULES_NEWEST {
        node.act(
            KeyId::of_cluster(identity.cluster_id),
            Action::RaiseRules { expected_rules: rules - 1, rules },
        );
    }
    let keys = (0..80 + validators.parse::<u32>()?)
        .map(|number| node.add_key(number))
        .collect::<Fallible<Vec<_>>>()?;
    while node.seconds < now {
        node.make_blocks(&keys[..80]);
        if node.seconds.is_multiple_of(DAY) {
            node.daily_fault(&keys[..80])?;
        }
    }

    let member = identity.founding_members.remove(0);
    interlock_store::restore(
        RestorePurpose::Recovery,
        &RealDisk,
        Path::new(new),
        member,
        identity.incarnation,
        &node.state,
        &WalOptions::default(),
    )?;
    Ok(node.pages.write()?)
}

impl Node {
    fn apply(&mut self, command: Option<Command>, notes: Vec<Note>) {
        self.entries += 1;
        self.commands += u32::from(command.is_some());
        // The first snapshot of a directory has this index.
        let at = LogPosition { log_index: FIRST_INDEX, item: self.commands };
        let verdict = command.as_ref().map(|command| self.state.apply(at, command));
        let stamp = Stamp { unix_ms: self.seconds * 1000, author: None, notes };
        self.pages.add(
            self.state.record(self.entries, Some(&stamp), command.as_slice(), verdict.as_slice()).full_pages,
        );
    }

    fn act(&mut self, key: KeyId, action: Action) {
        self.apply(Some(Command { cluster: self.state.cluster(), key, action }), Vec::new());
    }

    fn add_key(&mut self, number: u32) -> Fallible<KeyId> {
        let (chain, claim, words) = match number {
            ..80 => (
                ChainIdentity::Cometbft(format!("chain-{number}").parse()?),
                Claim::Cometbft(CometbftClaim::floor(0)),
                8,
            ),
            _ => (
                ChainIdentity::Ethereum { genesis_validators_root: Digest([7; 32]) },
                Claim::Ethereum(EthereumClaim::default()),
                12,
            ),
        };
        let add = AddKey {
            name: format!("validator-{number}").parse()?,
            policy: Policy::of(chain.protocol()),
            chain,
            public_key: PublicKey::new(&number.to_be_bytes().repeat(words))?,
            signers: vec!["alpha".parse()?, "beta".parse()?],
            claim,
            removed_version: None,
            old_cluster: None,
        };
        let Command { key, action, .. } = add.into_command(self.state.cluster());
        self.act(key, action);
        Ok(key)
    }

    fn make_blocks(&mut self, keys: &[KeyId]) {
        let from = self.seconds;
        self.seconds += STEP;
        let blocks = |(key, pace): (&KeyId, u64)| {
            let block = |height: u64| Block {
                height,
                unix_seconds: (height * pace).cast_signed(),
                outcome: if height.is_multiple_of(5_000) { Outcome::Missed } else { Outcome::Signed },
            };
            Note::Blocks(*key, (from / pace..(from + STEP) / pace).map(block).collect())
        };
        self.apply(None, keys.iter().zip([1, 6].into_iter().cycle()).map(blocks).collect());
    }

    fn daily_fault(&mut self, keys: &[KeyId]) -> Fallible<()> {
        self.apply(None, vec![Note::Act(Act::Backup, Reason::lossy("from guard node 1"))]);
        for &key in keys {
            let expected_epoch = self.state.key(key).ok_or("a key was refused")?.epoch;
            let signer = if expected_epoch.0.is_multiple_of(2) { "alpha" } else { "beta" };
            let holder = Holder { signer: signer.parse()?, incarnation: Incarnation([1; 16]) };
            let reason = Reason::lossy("automatic: session closed");
            self.act(
                key,
                Action::Handover {
                    expected_epoch,
                    to: holder.clone(),
                    reason,
                    grounds: Some(Grounds::Automatic),
                    cause: None,
                },
            );
            self.act(key, Action::Reserve { holder, epoch: Epoch(0), height: 1, up_to_height: 2 });

            let subject = interlock_core::events::Subject::Key("validator-10".parse()?, key);
            let alarm = |is_open| AlarmRecord {
                raised_at_ms: Some(self.seconds * 1000),
                cause: Some((key, "site_down".to_owned())),
                is_open,
                ..AlarmRecord::open(
                    (key, "no_standby".to_owned()),
                    &subject,
                    "warning",
                    "no standby is ready",
                )
            };
            self.apply(None, [true, false].map(|is_open| Note::Alarm(Box::new(alarm(is_open)))).into());
        }
        Ok(())
    }
}
