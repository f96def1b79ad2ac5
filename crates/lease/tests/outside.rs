//! The library as a user gets it: a git dependency, without the lock file and the patches of this workspace.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::path::Path;
use std::process::Command;

/// It tests the newest commit, not the working directory.
#[test]
#[ignore = "needs the registry, and checks all dependencies again"]
fn the_example_compiles_with_a_git_dependency_and_without_raft_or_key_stores() {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let repository = here.join("../..").canonicalize().unwrap();
    let user = tempfile::tempdir().unwrap();
    let manifest = format!(
        "[package]\nname = 'user'\nedition = '2024'\n[dependencies]\ninterlock-lease = {{ git = 'file://{}' }}\n\
         ed25519-dalek = '2'\ntokio = {{ version = '1', features = ['macros', 'rt-multi-thread', 'time'] }}\n",
        repository.display()
    );
    fs::write(user.path().join("Cargo.toml"), manifest).unwrap();
    fs::create_dir(user.path().join("src")).unwrap();
    fs::copy(here.join("examples/slots.rs"), user.path().join("src/main.rs")).unwrap();
    let cargo = |arguments: &[&str]| {
        let output = Command::new(env!("CARGO")).args(arguments).current_dir(&user).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let tree = cargo(&["tree", "--prefix", "none"]);
    let has = |name: &str| tree.lines().any(|line| line.starts_with(&format!("{name} v")));
    assert!(has("interlock-gate"), "{tree}");
    for name in ["openraft", "sled", "interlock-keystores", "cryptoki", "yubihsm", "rcgen"] {
        assert!(!has(name), "{name}");
    }
    cargo(&["check"]);
}
