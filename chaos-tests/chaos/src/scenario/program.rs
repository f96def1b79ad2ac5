//! Adapts a scenario to a user's own program.

use serde::{Deserialize, Serialize};

use super::{Fault, LoadPlan, Scenario, ScenarioError, Target};

/// A program that keeps its key, and replaces the simulated validators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnProgram {
    /// A command for `sh`.
    pub command: String,
    /// Whether it contains the Rust library. Otherwise, it calls the local API of a signer on its host.
    pub is_library: bool,
    /// Whether its chain allows only one message at a height, whatever round and step say.
    #[serde(default)]
    pub has_slots: bool,
}

impl Scenario {
    /// The same faults, with one generic key on two hosts that run `program`.
    ///
    /// # Errors
    /// If a fault is impossible with such a key.
    pub fn with_program(mut self, program: OwnProgram) -> Result<Self, ScenarioError> {
        let fixed = self.fixed.iter_mut().map(|fixed| &mut fixed.fault);
        let random = self.random.iter_mut().flat_map(|random| &mut random.weighted).map(|(_, fault)| fault);
        for fault in fixed.chain(random) {
            match fault {
                Fault::LoseGuard => {
                    let one = "--program".to_owned();
                    let other = "a fault of kind lose-guard".to_owned();
                    return Err(ScenarioError::Together {
                        one,
                        other,
                        why: "a run restores only CometBFT and Ethereum keys",
                    });
                }
                Fault::Task(_) => {
                    let (one, other) = ("--program".to_owned(), format!("a fault of kind {}", fault.kind()));
                    return Err(ScenarioError::Together {
                        one,
                        other,
                        why: "tasks are for Interlock's own signers",
                    });
                }
                // The program and the signer are one process.
                Fault::Kill(target) | Fault::Pause(target)
                    if program.is_library && *target == Target::Validator =>
                {
                    *target = Target::Holder;
                }
                _ => {}
            }
        }
        for floor in [&mut self.floors.signatures, &mut self.floors.failovers, &mut self.floors.refusals] {
            *floor = floor.div_ceil(self.load.keys as u64);
        }
        self.floors.duties = 0;
        self.missed_blocks_budget = None;
        self.cluster.window_heights = 0;
        self.load = LoadPlan {
            keys: 1,
            signers: 2,
            ethereum_keys: 0,
            every_kind: false,
            fleet: false,
            pairs: false,
            identity_leases: 0,
            ..self.load
        };
        self.program = Some(program);
        Ok(self)
    }
}
