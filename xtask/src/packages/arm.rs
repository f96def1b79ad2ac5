//! The Debian package for ARM: a guard node and a signer run in an emulator, beside guard nodes of this machine's
//! architecture.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::container::Container;
use super::{run_command, signing};
use crate::Outcome;
use crate::release::Arch;

const EMULATOR: &str = "/usr/bin/qemu-aarch64-static";
/// C library and loader, from Debian's cross compiler.
const LIBRARIES: &str = "/usr/aarch64-linux-gnu/lib";

/// Runs the program of the package in the file system of an image, which lacks nothing else.
pub(super) fn sign(package: &Path, guard: &Container, operator: &Path, home: &Path) -> Outcome<()> {
    let field = |name: &str| -> Outcome<String> {
        let said = run_command(Command::new("dpkg-deb").arg("--field").arg(package).arg(name))?;
        Ok(String::from_utf8(said.stdout)?.trim().to_owned())
    };
    if field("Architecture")? != Arch::Arm64.debian() {
        return Err(format!("{} names another architecture", package.display()).into());
    }
    // qemu looks for the libraries of its program below this directory first.
    let own = guard.root.join("arm64");
    fs::create_dir_all(&own)?;
    run_command(Command::new("dpkg-deb").arg("--extract").arg(package).arg(&own))?;
    let program = own.join("usr/bin/interlock");
    if Arch::of(&program)? != Arch::Arm64 {
        return Err(format!("{} has a program for another architecture", package.display()).into());
    }
    let sections = run_command(Command::new("readelf").args(["--sections", "--wide"]).arg(program))?;
    if String::from_utf8_lossy(&sections.stdout).contains(".symtab") {
        return Err(format!("the program in {} is not stripped", package.display()).into());
    }
    run_command(
        Command::new("cp").args(["--recursive", "--no-target-directory", LIBRARIES]).arg(own.join("lib")),
    )?;
    fs::copy(EMULATOR, own.join("qemu"))?;
    let emulated = ["/arm64/qemu", "-L", "/arm64", "/arm64/usr/bin/interlock"];
    let signer = guard.started_by(&[&emulated[..], &["web3signer"]].concat());
    // Three emulated guard nodes would be too slow for elections on a busy machine.
    signing::sign([&guard.started_by(&emulated), guard, guard], &signer, operator, home)
}
