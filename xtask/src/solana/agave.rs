//! Builds Agave from its crates, once. It takes an hour or more, so the programs stay in the build directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::process::run_to_end;

use crate::packages::is_there;
use crate::release::Arch;
use crate::{Outcome, cargo, workspace_root};

/// The release that the hooks are written for.
pub(super) const VERSION: &str = "4.4.0";
/// The published Agave does not compile with its own release of this crate: `rocksdb.rs.txt` adds what it lacks.
const ROCKSDB_VERSION: &str = "0.24.0";
const PROGRAMS: [&str; 3] = ["agave-validator", "solana-genesis", "solana-keygen"];
/// These crates run all the time. All others are not optimized, which halves the time of the build.
const OPTIMIZED: [&str; 14] = [
    "blake3",
    "blst",
    "blstrs",
    "curve25519-dalek",
    "ed25519-dalek",
    "reed-solomon-erasure",
    "ring",
    "sha2",
    "solana-bls-signatures",
    "solana-ed25519",
    "solana-keypair",
    "solana-lattice-hash",
    "solana-sha256-hasher",
    "solana-signature",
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
        download(name, VERSION, sources)?;
    }
    download("rocksdb", ROCKSDB_VERSION, sources)?;
    fs::copy(sources.join("agave-validator/Cargo.lock"), sources.join("Cargo.lock"))?;
    let optimized = OPTIMIZED.map(|name| format!("{name}.opt-level = 3\n")).concat();
    let manifest = format!(
        "[workspace]\nresolver = \"2\"\nexclude = [\"rocksdb\"]\nmembers = {PROGRAMS:?}\n\n\
         [profile.release]\nopt-level = 0\ndebug = false\n\n[profile.release.package]\n{optimized}\n\
         [patch.crates-io]\nrocksdb.path = \"rocksdb\"\n"
    );
    fs::write(sources.join("Cargo.toml"), manifest)?;
    // The only change of Agave. It demands a limit of a million open files, but its own tests run without it.
    edit(&sources.join("agave-validator/src/commands/run/execute.rs"), |text| {
        text.replace("enforce_ulimit_nofile: true", "enforce_ulimit_nofile: false")
    })?;
    edit(&sources.join("rocksdb/src/db.rs"), |text| {
        text.replace("pub fn write(", "pub fn write_owned(") + include_str!("rocksdb.rs.txt")
    })
}

fn edit(file: &Path, change: impl FnOnce(&str) -> String) -> Outcome<()> {
    Ok(fs::write(file, change(&fs::read_to_string(file)?))?)
}

/// Copies the sources of a crate to a directory with its name.
fn download(name: &str, version: &str, sources: &Path) -> Outcome<()> {
    run_to_end(cargo().arg("info").arg(format!("{name}@{version}")).current_dir(std::env::temp_dir()))?;
    let home = std::env::home_dir().ok_or("no home directory; set HOME")?;
    let packages = std::env::var_os("CARGO_HOME").map_or_else(|| home.join(".cargo"), PathBuf::from);
    let registries = fs::read_dir(packages.join("registry/src"))?.flatten();
    let mut places = registries.map(|registry| registry.path().join(format!("{name}-{version}")));
    let unpacked =
        places.find(|path| path.exists()).ok_or_else(|| format!("cargo has not unpacked {name}"))?;
    run_to_end(Command::new("cp").arg("-rT").arg(unpacked).arg(sources.join(name)))?;
    Ok(())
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
