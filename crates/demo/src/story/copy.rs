//! The steps of `interlock demo --forgotten-copy`: an old machine with a copy of the key starts to sign.

use super::Story;
use crate::world::key_of;
use crate::{DemoError, ForgottenCopy};
use interlock_client::OperatorClient;
use interlock_toychain::{Event, SigningKey};

impl Story {
    pub(super) async fn forgotten_copy(&mut self, key: SigningKey) -> Result<ForgottenCopy, DemoError> {
        let has_seen_votes = async |operator: &OperatorClient| {
            key_of(operator).await?.condition?.activity?.chain.filter(|chain| chain.signed > 0)
        };
        self.stage.wait_for("the witness sees the votes of the key", has_seen_votes).await?;
        self.stage.say("the signers read the chain; each vote of the key there is their own");
        self.stage.keep_running(1_000).await?;
        self.stage.say("an old machine starts, and signs with a forgotten copy of the key");
        let first_height = self.chain.start_copy(key);
        let is_frozen =
            async |operator: &OperatorClient| key_of(operator).await.filter(|key| key.state == "frozen");
        let frozen = self.stage.wait_for("the witness freezes the key", is_frozen).await?;
        self.stage.say("the witness found a vote that was never approved, and froze the key");
        self.stage.say(&format!("  {}", frozen.state_reason));
        let mut events = self.chain.events();
        while !matches!(events.recv().await, Ok(Event::Refused { .. })) {}
        self.stage.keep_running(1_000).await?;
        let signatures = self.chain.signatures().into_iter();
        let ours = signatures.filter(|signature| signature.node < self.chain.addresses().len());
        let last_signed_height = ours.map(|signature| signature.height).max().unwrap_or_default();
        self.stage.say(&format!(
            "the copy began at height {first_height}, Interlock stopped after height {last_signed_height}; the copy \
             signs alone"
        ));
        self.stage.say("this is a race: a copy that votes for another block first is slashed");
        Ok(ForgottenCopy { first_height, last_signed_height })
    }
}
