//! Raises each kind of problem from its real cause, and reads it in `interlock status`.
//!
//! Each kind has a control: it is absent before its cause, or after the repair.
//! `crates/health/tests/health/real_causes.rs` names the test of each kind.

mod chain_node;
mod clocks;
mod fleet;
mod guard_nodes;
mod keys;
mod signers;
mod starts;
mod witness;

use crate::judge::BLOCK;
use crate::kinds::{Kind, Mode};
use crate::world::{PROGRAM, World};
use interlock_health::Kind as Problem;
use interlock_testkit::files::Member;
use interlock_testkit::http;
use interlock_testkit::wait::until;
use serde_json::Value;
use std::time::Duration;

/// The indices of the machines.
const ALPHA: usize = 0;
const BETA: usize = 1;
const GAMMA: usize = 2;
/// Each check starts a program. Without a pause, the checks would slow down all parts.
const CHECK_PAUSE: Duration = Duration::from_millis(400);

impl World {
    /// No guard node runs yet. Most causes need only one.
    fn formatted(kind: Kind, node_count: u64) -> Self {
        let mode = if kind == Kind::Ethereum { Mode::Shared } else { Mode::Lease };
        let members = (1..=node_count).map(|id| Member::on_free_ports(id).unwrap()).collect();
        Self::format(kind, mode, PROGRAM.as_ref(), members)
    }

    /// The guard nodes run, but no signer does.
    fn with_key(kind: Kind, node_count: u64) -> Self {
        let mut world = Self::formatted(kind, node_count);
        world.start_nodes();
        world.add_key();
        world
    }

    fn add_machine(&mut self, index: usize) {
        self.install(index, "");
        self.start_machine(index);
    }

    fn restart_machine(&mut self, index: usize) {
        self.machines[index].stop();
        self.start_machine(index);
    }

    fn restart_nodes(&mut self) {
        self.nodes.clear();
        self.start_nodes();
    }

    /// Alpha signs the next height.
    #[track_caller]
    fn sign_next(&mut self) {
        self.height += 1;
        self.sign_on(ALPHA);
    }

    /// The client of this machine gets the signature of the newest height.
    #[track_caller]
    fn sign_on(&mut self, index: usize) {
        until("a signature", || {
            let answer = self.ask(&[index], self.height, BLOCK).remove(&index).unwrap();
            answer.map_err(|error| error.to_string())
        });
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.files.home.join(file)).unwrap()
    }

    fn edit(&self, file: &str, change: impl FnOnce(String) -> String) {
        self.files.write(file, &change(self.read(file))).unwrap();
    }

    /// The data of the status page of a guard node. `null`: it does not answer.
    fn overview(&self, id: u64) -> Value {
        let member = self.members.iter().find(|member| member.id == id).unwrap();
        let Ok(page) = http::get(member.http.unwrap(), "/page/overview") else { return Value::Null };
        serde_json::from_str(&page.body).unwrap_or_default()
    }

    /// The kinds are absent before `cause`, and present after it.
    #[track_caller]
    fn raises(&mut self, kinds: &[Problem], cause: impl FnOnce(&mut Self)) {
        self.wait_for(kinds, false, |_| {});
        cause(self);
        self.wait_for(kinds, true, |_| {});
    }

    /// Like [`Self::raises`], for a cause that must be repeated.
    #[track_caller]
    fn raises_by_repeating(&mut self, kinds: &[Problem], cause: impl FnMut(&mut Self)) {
        self.wait_for(kinds, false, |_| {});
        self.wait_for(kinds, true, cause);
    }

    /// The kinds are present before `repair`, and absent after it.
    #[track_caller]
    fn ends(&mut self, kinds: &[Problem], repair: impl FnOnce(&mut Self)) {
        self.wait_for(kinds, true, |_| {});
        repair(self);
        self.wait_for(kinds, false, |_| {});
    }

    /// Repeats `step` until `status` shows all these kinds, or none.
    #[track_caller]
    fn wait_for(&mut self, kinds: &[Problem], must_show: bool, mut step: impl FnMut(&mut Self)) {
        until(&format!("{kinds:?} to be shown: {must_show}"), || {
            step(self);
            let output = self.run("status --output json");
            let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();

            let has_answer = status["problems"].is_array();
            if has_answer && kinds.iter().all(|kind| shows(&status, *kind) == must_show) {
                return Ok(());
            }
            std::thread::sleep(CHECK_PAUSE);
            Err(format!("{status} {}", String::from_utf8_lossy(&output.stderr)))
        });
    }
}

fn shows(status: &Value, kind: Problem) -> bool {
    let lists = ["problems", "advice"].into_iter().filter_map(|list| status[list].as_array());
    lists.flatten().any(|entry| entry["kind"] == kind.label())
}
