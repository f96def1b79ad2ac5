//! Parses the lines that are commands to the cluster.

use super::claims::claim;
use super::line::Line;
use super::messages::message;
use super::names;
use super::world::World;
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::{
    Action, ChainIdentity, ClusterId, Command, Digest, Epoch, Grounds, HeldShare, KeyId, KeyName, Policy,
    Reason, SignerId, Watermark,
};

impl World {
    /// Parses the command at the start of a line. If its answer has a name, the name stays in the line.
    pub(super) fn command(&mut self, verb: &str, cluster: ClusterId, line: &mut Line) -> Command {
        match verb {
            "add-key" => self.add_key(cluster, line),
            "raise-rules" => {
                let key = line.option("id-of").map(|name| self.names.key_called(&name));
                let action =
                    Action::RaiseRules { expected_rules: line.small("expected"), rules: line.small("to") };
                Command { cluster, key: key.unwrap_or_else(|| KeyId::of_cluster(cluster)), action }
            }
            "enroll" => {
                let signer = signers(&line.word("a signer")).remove(0);
                let action = Action::Report { signer, claim: None, clusters: Vec::new() };
                Command { cluster, key: KeyId::of_cluster(cluster), action }
            }
            "pause-all" | "resume-all" => {
                let named = line.option("id-of").map(|name| self.names.key_called(&name));
                let verb = verb.strip_suffix("-all").unwrap_or(verb);
                let action = self.operators_action(verb, "val", line);
                Command { cluster, key: named.unwrap_or_else(|| KeyId::of_cluster(cluster)), action }
            }
            _ => {
                let name = line.option("key").unwrap_or_else(|| "val".into());
                let key = self.names.key_called(&name);
                let action = match verb {
                    "acquire" | "release" | "handover" | "approve" | "reserve" => {
                        self.signers_action(verb, key, line)
                    }
                    "report" => {
                        let signer = signers(&line.word("a signer")).remove(0);
                        let claim = claim(self.names.protocol_of(&name), line, &mut self.names);
                        Action::Report { signer, claim: Some(claim), clusters: Vec::new() }
                    }
                    "witness" => {
                        let signer = signers(&line.word("a signer")).remove(0);
                        Action::Witness {
                            signer,
                            seen: interlock_core::witness::Witnessed::Blocks(Vec::new()),
                        }
                    }
                    "share" => {
                        let signer = signers(&line.word("a signer")).remove(0);
                        let threshold = line.option("threshold").map(|text| text.parse().unwrap());
                        let share = |threshold| HeldShare { threshold, id: 1, public_half: Digest([1; 32]) };
                        Action::SetShare { signer, share: threshold.map(share) }
                    }
                    _ => self.operators_action(verb, &name, line),
                };
                Command { cluster, key, action }
            }
        }
    }

    fn add_key(&mut self, cluster: ClusterId, line: &mut Line) -> Command {
        let name = line.word("the key's name");
        let chain = names::chain(&line.option("chain").unwrap_or_else(|| "demo-1".into()));
        let chain = line.option("run").map_or(chain.clone(), |run| ChainIdentity::Testnet {
            chain_id: chain.name().parse().unwrap(),
            run: run.parse().unwrap(),
        });
        let public_key = names::public_key(&line.option("pubkey").unwrap_or_else(|| name.clone()));
        let key = self.names.describe_key(&name, &chain, &public_key);
        let named = line.option("id-of").map_or(key, |other| self.names.key_called(&other));
        let claimed_for =
            line.option("claim-for").map_or(chain.protocol(), |name| names::protocol_called(&name));
        let add = AddKey {
            name: KeyName::parse(&name).unwrap(),
            signers: signers(&line.option("signers").unwrap_or_else(|| "alpha,beta".into())),
            claim: claim(claimed_for, line, &mut self.names),
            policy: policy(line),
            chain,
            public_key,
            removed_version: line.number_option("removed"),
            old_cluster: line.option("old").map(|value| match value.as_str() {
                "never" => OldCluster::Never,
                _ => OldCluster::Covered,
            }),
        };
        Command { cluster, key: named, action: Action::AddKey(add) }
    }

    fn signers_action(&mut self, verb: &str, key: KeyId, line: &mut Line) -> Action {
        let holder = names::holder(&line.word("a holder"));
        let epoch = Epoch(line.number("epoch"));
        match verb {
            "acquire" => Action::Acquire { holder, expected_epoch: epoch },
            "handover" => {
                let reason = Reason::parse("scenario").unwrap();
                let grounds = line.option("grounds").map(|what| match what.as_str() {
                    "automatic" => Grounds::Automatic,
                    "fenced" => Grounds::Fenced(Reason::parse("unplugged").unwrap()),
                    other => panic!("no grounds are called {other}"),
                });
                Action::Handover { expected_epoch: epoch, to: holder, reason, grounds, cause: None }
            }
            "release" => {
                let give_back = line.option("give-back").and_then(|what| match what.as_str() {
                    "window" => self.processes.closed(&holder, key),
                    _ => Some(self.watermark_of(&what)),
                });
                Action::Release { holder, epoch, give_back }
            }
            "reserve" => {
                let (height, up_to_height) = (line.number("height"), line.number("up-to"));
                Action::Reserve { holder, epoch, height, up_to_height }
            }
            _ => Action::Approve { holder, epoch, intent: message(line, &mut self.names) },
        }
    }

    /// `record-of-NAME`: the current watermark of that key. Any holder can try to give it back.
    fn watermark_of(&mut self, what: &str) -> Watermark {
        let name = what.strip_prefix("record-of-").unwrap_or_else(|| panic!("give-back={what} is nothing"));
        let key = self.names.key_called(name);
        self.state.key(key).expect("give-back=record-of- names a key that is there").watermark.clone()
    }

    fn operators_action(&mut self, verb: &str, key_name: &str, line: &mut Line) -> Action {
        let expected_version = line.number("version");
        let reason = Reason::parse(&line.option("reason").unwrap_or_default()).unwrap();
        match verb {
            "freeze" => Action::Freeze { expected_version, reason, note: None },
            "unfreeze" => Action::Unfreeze { expected_version, reason },
            "retire" => Action::Retire { expected_version, reason },
            "discard-jump" => Action::DiscardJump { expected_version, reason },
            "remove" => Action::Remove { expected_version, reason },
            "policy" => Action::SetPolicy { expected_version, policy: policy(line), reason },
            "pause" => Action::SetAutomation { expected_version, paused: Some(reason.clone()), reason },
            "resume" => Action::SetAutomation { expected_version, paused: None, reason },
            "signers" => {
                let signers = signers(&line.text("signers"));
                Action::SetSigners { expected_version, signers, reason }
            }
            "lift-quarantine" => {
                let attestation = Reason::parse(&line.text("attest")).unwrap();
                let never_in_old_cluster = line.option("old").is_some_and(|value| value == "never");
                Action::LiftQuarantine {
                    expected_version,
                    attestation,
                    never_in_old_cluster,
                    lost_signers: signers(&line.option("lost").unwrap_or_default()),
                }
            }
            "import" => {
                let own = self.names.protocol_of(key_name);
                let protocol = line.option("claim-for").map_or(own, |name| names::protocol_called(&name));
                let jump_confirmed = line.option("confirm").is_some_and(|value| value == "yes");
                let claim = claim(protocol, line, &mut self.names);
                Action::Import { expected_version, claim, jump_confirmed, reason }
            }
            _ => panic!("no command is called {verb}"),
        }
    }
}

fn policy(line: &mut Line) -> Policy {
    Policy {
        max_jump_heights: line.number_or("max-jump", 10_000),
        lock_rule: line.option("lock-rule").is_none_or(|value| value == "on"),
        window_heights: line.number_or("windows", 0),
        lease_ttl_ms: line.number_option("ttl").map(|ms| ms.try_into().unwrap()),
        shared: line.option("shared").is_some_and(|value| value == "yes"),
    }
}

fn signers(list: &str) -> Vec<SignerId> {
    list.split(',').filter(|name| !name.is_empty()).map(|name| SignerId::parse(name).unwrap()).collect()
}
