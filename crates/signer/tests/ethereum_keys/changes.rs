//! Changes by operators and key managers, and what the oracle expects of them.

use super::client::{Answer, history, keystore, manage, read_history, sign_reveal};
use super::oracle::{Message, Reached};
use super::signing::Asked;
use super::world::{Account, MANAGED, World};
use interlock_client::fake_guard::PATIENCE;
use serde_json::{Value, json};
use std::time::Duration;

fn import_request(account: &Account, has_history: bool) -> Value {
    let (text, password) = keystore(&account.secret);
    let mut request = json!({"keystores": [text], "passwords": [password]});
    if has_history {
        request["slashing_protection"] = history(&account.public_key, &account.story.signed()).into();
    }
    request
}

impl World {
    /// A frozen key signs nothing at all, and an unfrozen key signs everything, as soon as its signers know of the
    /// change.
    pub async fn freeze_or_unfreeze(&mut self) {
        let account = self.pick(MANAGED);
        let one = &mut self.accounts[account];
        // A key that was given away stays frozen.
        if one.elsewhere.is_some() || !self.operators.knows(one.id) {
            return;
        }
        one.is_frozen = !one.is_frozen;
        self.operators.set_frozen(one.id, one.is_frozen);
        let is_frozen = one.is_frozen;
        self.note(format!("key {account} frozen: {is_frozen}"));
        for signer in (0..2).filter(|signer| self.has(*signer, account)).collect::<Vec<_>>() {
            let (address, key) = (self.hosts[signer].address(), &self.accounts[account].public_key);
            let heard = async {
                while (sign_reveal(address, key).await == Answer::Signed) == is_frozen {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            };
            let heard = tokio::time::timeout(PATIENCE, heard).await;
            assert!(heard.is_ok(), "key {account} frozen: {is_frozen}, and the signer answers as before");
        }
    }

    /// Adds a key to a signer, for the first time or from the client that had it.
    pub async fn import_keystore(&mut self) {
        let (signer, account) = (self.pick(2), self.pick(MANAGED));
        self.import(signer, account).await;
    }

    pub async fn import(&mut self, signer: usize, account: usize) {
        let one = &mut self.accounts[account];
        if !self.operators.knows(one.id) {
            self.operators.add(&one.public_key, &one.story.signed());
            one.story.state(&one.story.signed());
        } else if one.elsewhere.take().is_some() {
            let signed = one.story.signed();
            if one.story.is_unknown() {
                let request = import_request(one, true);
                let early = manage(self.hosts[signer].address(), "POST /eth/v1/keystores", &request).await;
                assert_eq!(early["data"][0]["status"], "error", "key {account}: {early}");
            }
            self.operators.import(one.id, &signed);
            self.operators.set_frozen(one.id, false);
            one.story.state(&signed);
            one.is_frozen = false;
        } else if !one.is_frozen && self.operators.remove(one.id) {
            let was_used = self.hosts.iter().any(|host| one.story.was_signed_by(host.name));
            assert!(!was_used || one.is_forgotten, "key {account} was removed, though a signer used it");

            // A restored cluster keeps the reports of the signers, and these include what was only requested.
            let reached = if self.operators.is_restored() { one.story.reached() } else { one.story.signed() };
            self.operators.add(&one.public_key, &reached);
            one.story.state(&reached);
        }
        let request = import_request(one, self.random.one_in(2));
        let host = &mut self.hosts[signer];
        let expected = if host.imported.insert(one.public_key.clone()) { "imported" } else { "duplicate" };
        let answer = manage(host.address(), "POST /eth/v1/keystores", &request).await;
        let by = host.name;
        self.note(format!("key {account} comes to {by}: {answer}"));
        assert_eq!(answer["data"][0]["status"], expected, "key {account} at {by}: {answer}");
    }

    /// A key manager removes a key, and gives it with its history to another client.
    pub async fn delete_keystore(&mut self) {
        let (mut signer, account) = (self.pick(2), self.pick(MANAGED));
        if !self.has(signer, account) && !self.random.one_in(4) {
            signer = 1 - signer;
        }
        if !self.random.one_in(4) && !self.accounts[account].is_frozen {
            self.operate_frozen(account);
        }
        let Some(known) = self.delete(signer, account).await else { return };
        if self.accounts[account].elsewhere.is_none() {
            self.accounts[account].elsewhere = Some(known);
        }
    }

    fn operate_frozen(&mut self, account: usize) {
        let one = &mut self.accounts[account];
        if self.operators.knows(one.id) {
            self.operators.set_frozen(one.id, true);
            one.is_frozen = true;
        }
    }

    /// Returns the history of the key, if the signer gives the key away.
    async fn delete(&mut self, signer: usize, account: usize) -> Option<Reached> {
        let (key, may) = (self.accounts[account].public_key.clone(), !self.is_active(account));
        let address = self.hosts[signer].address();
        let answer = manage(address, "DELETE /eth/v1/keystores", &json!({"pubkeys": [key]})).await;
        let by = self.hosts[signer].name;
        self.note(format!("key {account} is deleted at {by}: {answer}"));
        let was_here = self.hosts[signer].imported.contains(&key);
        match answer["data"][0]["status"].as_str().unwrap() {
            "deleted" | "not_active" => {
                assert!(may, "{by} gave key {account} away while others sign with it: {answer}");
                self.hosts[signer].imported.remove(&key);
                let known = read_history(answer["slashing_protection"].as_str().unwrap(), &key);
                // If another client has the key, no signer here knows what that client signs.
                let Account { story, elsewhere, .. } = &self.accounts[account];
                let missing = story.missing_in(&known).filter(|_| elsewhere.is_none());
                assert_eq!(missing, None, "{by} gave key {account} away without this: {answer}");
                Some(known)
            }
            "not_found" => {
                assert!(!was_here, "{by} has key {account}: {answer}");
                None
            }
            _ => {
                assert!(!may || !self.operators.knows(self.accounts[account].id), "key {account}: {answer}");
                None
            }
        }
    }

    /// Each client that was given a key signs the first message that its history allows.
    pub fn others_sign(&mut self) {
        for (number, account) in self.accounts.iter_mut().enumerate() {
            let Some(known) = &mut account.elsewhere else { continue };
            let (source, target) = known.epochs.unwrap_or((self.epoch - 1, self.epoch - 1));
            let slot = known.slot.map_or(self.epoch * 32, |slot| slot + 1);
            let vote = Message::Attestation { source, target: target + 1, root: 7 };
            for message in [vote, Message::Block { slot, root: 7 }] {
                known.add(&message);
                let signed = account.story.sign(message, "the client that has the key now");
                signed.unwrap_or_else(|double| panic!("key {number}: {double}"));
            }
        }
    }

    /// The guard nodes return with older disks, and their peers cannot see this. Until operators state what was signed,
    /// only the signers' own watermarks protect the keys.
    pub async fn guard_nodes_go_back(&mut self) {
        let signer = self.pick(2);
        let older = self.operators.guard.shared.inner().state.clone();
        let [votes, others] = [1, 2].map(|root| {
            let message = Message::Attestation { source: self.epoch - 1, target: self.epoch, root };
            let ask = |account| Asked { signer, account, message, patience: None };
            (0..MANAGED + 5).map(ask).collect::<Vec<Asked>>()
        });
        self.ask(&votes).await;
        if self.random.one_in(2) {
            let seed = self.random.next_u64();
            self.hosts[signer].cut(seed);
            self.hosts[signer].start().await;
            self.accounts.iter_mut().for_each(|account| account.story.restart(signer));
        }
        self.note("the guard nodes return with older disks".to_owned());
        self.operators.guard.shared.inner().state = older;
        self.ask(&others).await;
        let account = self.pick(MANAGED);
        let was_frozen = self.accounts[account].is_frozen;
        self.operate_frozen(account);
        self.delete(signer, account).await;
        for number in 0..self.accounts.len() {
            if self.operators.knows(self.accounts[number].id) {
                self.accounts[number].is_forgotten = true;
                self.state_truth(number);
            }
        }
        if !was_frozen && self.accounts[account].is_frozen {
            self.operators.set_frozen(self.accounts[account].id, false);
            self.accounts[account].is_frozen = false;
        }
    }

    /// States what a key signed, as an operator must if the guard cluster knows less.
    fn state_truth(&mut self, account: usize) {
        let one = &mut self.accounts[account];
        let reached = one.story.reached();
        // A key that is added again is new to the cluster.
        one.is_forgotten |= !self.operators.knows(one.id);
        self.operators.state(&one.public_key, &reached, one.is_frozen);
        one.story.state(&reached);
    }

    /// All guard nodes are lost. A backup becomes a new cluster, and operators tell the signers to trust it.
    pub async fn restore(&mut self) {
        let choice = self.random.next_u64();
        let known: Vec<bool> = self.accounts.iter().map(|account| self.operators.knows(account.id)).collect();
        for host in &mut self.hosts {
            host.stop().await;
        }
        let truth: Vec<_> =
            self.accounts.iter().map(|account| (account.id, account.story.reached())).collect();
        self.operators.restore(choice, &truth);
        self.note("restore".to_owned());
        // Signers may enroll before the statements. Then they leave out the keys that the cluster lacks.
        let is_early = self.random.one_in(2);
        if is_early {
            for host in &mut self.hosts {
                host.enroll(true).await.unwrap();
                host.start().await;
            }
        }
        for (account, was_known) in known.into_iter().enumerate() {
            if was_known || self.operators.knows(self.accounts[account].id) {
                self.state_truth(account);
            }
        }
        for signer in 0..2 {
            let host = &mut self.hosts[signer];
            if is_early {
                let reloaded = host.reload().await;
                assert_eq!(reloaded["status"], "completed", "{reloaded}");
            } else {
                let enrolled = host.enroll(true).await.unwrap();
                assert_eq!(enrolled.refused, [], "the cluster was told everything");
                self.operators.apply_implied_reports();
                host.start().await;
            }
            host.forget_copies();
            self.accounts.iter_mut().for_each(|account| account.story.restart(signer));
        }
        self.lift_keys_that_a_signer_never_had();
        self.epoch += 1;
        self.operators.back_up();
    }

    /// Such a signer reports nothing about the key, and silence is no proof. So the operator must name that signer.
    fn lift_keys_that_a_signer_never_had(&self) {
        for (number, account) in self.accounts.iter().enumerate() {
            let awaited = self.operators.awaited_signers(account.id);
            for (signer, host) in self.hosts.iter().enumerate() {
                let is_awaited = awaited.iter().any(|name| name.as_str() == host.name);
                let has_used = self.has(signer, number) || account.story.was_signed_by(host.name);
                assert!(!(is_awaited && has_used), "{} has not reported key {number}", host.name);
            }
            if !awaited.is_empty() {
                self.operators.lift_without(account.id, awaited);
            }
        }
    }
}
