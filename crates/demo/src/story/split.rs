//! The steps of `interlock demo --split`. Each machine has a guard node, a signer with one share, and a validator node.

use super::Story;
use crate::DemoError;
use crate::files::SIGNERS;
use crate::world::share_of;
use std::time::Instant;

impl Story {
    pub(super) async fn faults_of_split_key(&mut self) -> Result<(), DemoError> {
        for name in SIGNERS {
            self.wait_for_health(name).await?;
        }
        self.stage.keep_running(2_000).await?;
        self.try_double_sign_on_holder().await?;
        let killed = self.kill_machine().await?;
        self.stage.keep_running(1_000).await?;
        self.steal_share(SIGNERS[killed]).await?;
        self.stage.keep_running(1_000).await?;
        self.try_double_sign_after_failover().await?;
        self.stage.keep_running(500).await
    }

    /// Kills the signer and the guard node on the machine of the holder. Returns its index.
    async fn kill_machine(&mut self) -> Result<usize, DemoError> {
        let machine = self.holder().await?;
        let name = SIGNERS[machine];
        let id = machine as u64 + 1;
        self.stage
            .say(&format!("machine {name} fails: kill -9 of its signer, the holder, and of guard node {id}"));
        let fault_at = Instant::now();
        self.stage.kill(&format!("signer-{name}")).await?;
        self.stage.kill(&format!("node-{id}")).await?;
        self.stage.screen.board().dead_nodes.insert(id);
        self.wait_for_successor(machine, fault_at, "machine killed").await?;
        Ok(machine)
    }

    async fn steal_share(&mut self, of: &str) -> Result<(), DemoError> {
        self.stage.say(&format!(
            "a thief has the disk of {of}, and runs `interlock key-file join` with its share: refused"
        ));
        match self.stage.run(&format!("key-file join --share {} --out stolen.key", share_of(of))).await {
            Err(DemoError::Ended { log, .. }) if log.contains("there are too few") => {
                self.stage
                    .say("  one share does not give the key; `interlock key-file reshare` makes it useless");
                Ok(())
            }
            Ok(_) => Err(DemoError::Other("one share gave the whole key".to_owned())),
            Err(error) => Err(error),
        }
    }
}
