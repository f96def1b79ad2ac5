//! If its watchdog dies, the agent itself ends all processes of the validator.

use crate::host::{lives, signal};
use crate::world::{World, run_mode};
use rustix::process::Signal;

/// Starts a line of descendants, each in its own session. A kill reaches each one only after its parent has ended.
const DESCENDANTS: &str = r#"if [ "$1" -gt 0 ]; then setsid sh "$0" $(($1 - 1)) & else : > DIR/complete; fi
sleep 100
"#;

#[test]
fn a_lease_is_returned_only_after_the_last_descendant_has_ended() {
    let world = World::start(1);
    let mut setup = run_mode();
    setup.files[0].1.insert_str(0, "[ -e DIR/complete ] || setsid sh DIR/descendants.sh 20 &\n");
    setup.files.push(("descendants.sh", DESCENDANTS.to_owned()));
    let alpha = world.host("alpha", &setup);
    world.wait("all descendants", |world| world.path("alpha/complete").exists());
    let returns = || alpha.log().matches("lease returned").count();
    let before = returns();
    signal(alpha.watchdog(), Signal::KILL);
    world.wait("the lease to be returned", |_| returns() > before);
    assert!(!lives(&format!("{} 0", alpha.directory.join("descendants.sh").display())));
}
