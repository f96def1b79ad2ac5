//! Builds Agave from its crates, once. It takes an hour or more, so the programs stay in the build directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::process::run_to_end;

use crate::packages::is_there;
use crate::release::Arch;
use crate::{Outcome, cargo, workspace_root};

/// The newest release that the compiler of this project builds. 4.3 needs Rust 1.97.
pub(super) const VERSION: &str = "4.2.2";
const PROGRAMS: [&str; 3] = ["agave-validator", "solana-genesis", "solana-keygen"];
/// These crates run all the time. All others are not optimized, which halves the time of the build.
const OPTIMIZED: [&str; 10] = [
    "blake3",
    "blst",
    "blstrs",
    "curve25519-dalek",
    "ed25519-dalek",
    "reed-solomon-erasure",
    "ring",
    "sha2",
    "solana-lattice-hash",
    "solana-sha256-hasher",
];
const NEEDED: &str =
    "apt-get install g++ libclang-dev libprotobuf-dev libssl-dev libudev-dev pkg-config protobuf-compiler";

/// The directory of the programs, or what is missing on this machine to build them.
pub(super) fn programs() -> Outcome<Result<PathBuf, String>> {
    let home = workspace_root().join(format!("target/tools/agave-{VERSION}"));
    let (programs, sources) = (home.join("bin"), home.join("sources"));
    if programs.exists() {
        return Ok(Ok(programs));
    }
    if !is_there("protoc") {
        return Ok(Err(format!("Agave cannot be built here: {NEEDED}")));
    }
    eprintln!("building Agave {VERSION}; this takes an hour or more, once");
    write_workspace(&sources)?;
    build(&sources)?;
    let unfinished = home.join("unfinished");
    fs::create_dir_all(&unfinished)?;
    for name in PROGRAMS {
        fs::copy(sources.join("target/release").join(name), unfinished.join(name))?;
    }
    fs::rename(unfinished, &programs)?;
    Ok(Ok(programs))
}

/// In one workspace, the programs share their dependencies. `cargo install` would build them three times.
fn write_workspace(sources: &Path) -> Outcome<()> {
    fs::create_dir_all(sources)?;
    for name in PROGRAMS {
        run_to_end(Command::new("cp").arg("-rT").arg(download(name)?).arg(sources.join(name)))?;
    }
    fs::copy(sources.join("agave-validator/Cargo.lock"), sources.join("Cargo.lock"))?;
    let optimized = OPTIMIZED.map(|name| format!("{name}.opt-level = 3\n")).concat();
    let manifest = format!(
        "[workspace]\nresolver = \"2\"\nmembers = {PROGRAMS:?}\n\n[profile.release]\nopt-level = 0\ndebug = false\n\n\
         [profile.release.package]\n{optimized}"
    );
    fs::write(sources.join("Cargo.toml"), manifest)?;
    // The only change. Agave demands a limit of a million open files, but its own tests run without it.
    let start = sources.join("agave-validator/src/commands/run/execute.rs");
    let text = fs::read_to_string(&start)?;
    Ok(fs::write(start, text.replace("enforce_ulimit_nofile: true", "enforce_ulimit_nofile: false"))?)
}

/// Returns the directory in which cargo has unpacked the crate.
fn download(name: &str) -> Outcome<PathBuf> {
    run_to_end(cargo().arg("info").arg(format!("{name}@{VERSION}")).current_dir(std::env::temp_dir()))?;
    let home = std::env::home_dir().ok_or("no home directory; set HOME")?;
    let packages = std::env::var_os("CARGO_HOME").map_or_else(|| home.join(".cargo"), PathBuf::from);
    let registries = fs::read_dir(packages.join("registry/src"))?.flatten();
    let mut unpacked = registries.map(|registry| registry.path().join(format!("{name}-{VERSION}")));
    Ok(unpacked.find(|path| path.exists()).ok_or_else(|| format!("cargo has not unpacked {name}"))?)
}

/// Uses protoc and OpenSSL of the system. With `ROCKSDB_LIB_DIR`, it also uses that RocksDB instead of compiling it.
fn build(sources: &Path) -> Outcome<()> {
    let protobuf = format!("target.{}.protobuf-src.rustc-env.INSTALL_DIR=\"/usr\"", Arch::here().target());
    let mut command = cargo();
    command.args([
        "build",
        "--release",
        "--no-default-features",
        "--target-dir",
        "target",
        "--config",
        &protobuf,
    ]);
    command.args(["--features", "solana-genesis/agave-unstable-api"]);
    command.args(PROGRAMS.iter().flat_map(|name| ["--bin", name]));
    command.env("PROTOC", "/usr/bin/protoc").env("OPENSSL_NO_VENDOR", "1");
    if let Ok(directory) = std::env::var("ROCKSDB_LIB_DIR") {
        command.env("RUSTFLAGS", format!("-Clink-arg=-Wl,-rpath,{directory}"));
    }
    if command.current_dir(sources).status()?.success() {
        return Ok(());
    }
    Err(format!("Agave does not build, as shown above. It needs: {NEEDED}").into())
}
