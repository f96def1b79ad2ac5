//! The steps of `interlock demo --split`. Each machine has a guard node, a signer with one share, and a validator node.

use super::Story;
use crate::demo::DemoError;
use crate::demo::children::Children;
use crate::demo::files::SIGNERS;
use crate::demo::world::share_of;
use std::time::{Duration, Instant};

impl Story {
    pub(super) async fn faults_of_split_key(&mut self) -> Result<(), DemoError> {
        for name in SIGNERS {
            self.wait_for_health(name).await?;
        }
        self.keep_running(Duration::from_millis(2_000)).await?;
        self.try_double_sign_on_holder().await?;
        let killed = self.kill_machine().await?;
        self.keep_running(Duration::from_millis(1_000)).await?;
        self.steal_share(SIGNERS[killed]).await?;
        self.keep_running(Duration::from_millis(1_000)).await?;
        self.try_double_sign_after_failover().await?;
        self.keep_running(Duration::from_millis(500)).await
    }

    /// Kills the signer and the guard node on the machine of the holder. Returns its index.
    async fn kill_machine(&mut self) -> Result<usize, DemoError> {
        let machine = self.holder().await?;
        let (name, id) = (SIGNERS[machine], machine as u64 + 1);
        self.screen
            .say(&format!("machine {name} fails: kill -9 of its signer, the holder, and of guard node {id}"));
        let fault_at = Instant::now();
        self.children.kill(&format!("signer-{name}")).await?;
        self.children.kill(&format!("node-{id}")).await?;
        self.screen.board().dead_nodes.insert(id);
        self.wait_for_successor(machine, fault_at, "machine killed").await?;
        Ok(machine)
    }

    async fn steal_share(&mut self, of: &str) -> Result<(), DemoError> {
        let arguments = ["key-file", "join", "--share", &share_of(of), "--out", "stolen.key"];
        self.screen.say(&format!(
            "a thief has the disk of {of}, and runs `interlock key-file join` with its share: refused"
        ));
        match Children::run(&self.world.files, "key-file join", &arguments).await {
            Err(DemoError::Ended { log, .. }) if log.contains("there are too few") => {
                self.screen
                    .say("  one share does not give the key; `interlock key-file reshare` makes it useless");
                Ok(())
            }
            Ok(_) => Err(DemoError::MustNotHappen("one share gave the whole key".to_owned())),
            Err(error) => Err(error),
        }
    }
}
