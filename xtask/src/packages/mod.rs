//! `cargo xtask packages`: what operators install is built and tried: units, example configurations, the Debian
//! package, the images. Nothing is installed on this machine.

mod arm;
pub(crate) mod clean_root;
mod container;
mod playbook;
mod signing;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use interlock_testkit::program;
use interlock_toychain::SigningKey;

use crate::release::Arch;
use crate::watch::write_key_file;
use crate::{Missing, Outcome, release, workspace_root};
use container::Container;

/// Exposure of a unit after `systemd-analyze security`, of 10; it counts in tenths here.
const EXPOSURE_MAX: &str = "20";
const UNITS: [&str; 3] = ["interlock-node.service", "interlock-signer.service", "interlock-backup.service"];
/// What each package must carry.
const PACKED: [&str; 15] = [
    "./usr/share/doc/interlock/html/index.html",
    "./usr/bin/interlock",
    "./usr/bin/interlock-chaos",
    "./usr/bin/interlock-signer",
    "./lib/systemd/system/interlock-node.service",
    "./lib/systemd/system/interlock-signer.service",
    "./lib/systemd/system/interlock-backup.service",
    "./lib/systemd/system/interlock-backup.timer",
    "./usr/share/man/man1/interlock-failover.1.gz",
    "./usr/share/bash-completion/completions/interlock",
    "./usr/share/doc/interlock/examples/node.toml",
    "./usr/share/doc/interlock/errors/IL-0046.md",
    "./usr/share/doc/interlock/operating/alerts/InterlockNoLeader.md",
    "./usr/share/doc/interlock/copyright",
    "./usr/share/doc/interlock/changelog.md.gz",
];

/// `cargo xtask packages --arch arm64`: the files of a release for arm64, without images, in `target/packages`.
pub(crate) fn arm64() -> Outcome<()> {
    let out = workspace_root().join("target/packages");
    if out.exists() {
        fs::remove_dir_all(&out)?;
    }
    release::run(&release::Options::packages(release::Arch::Arm64, out))
}

/// What of this could not be looked at here, if anything.
pub(crate) fn run() -> Outcome<Option<String>> {
    let binary = program::interlock();
    let scratch = scratch()?;
    let looked = look(binary, &scratch);
    fs::remove_dir_all(&scratch)?;
    looked
}

fn look(binary: &Path, scratch: &Path) -> Outcome<Option<String>> {
    examples(binary, scratch)?;
    let mut missing = Vec::new();
    if is_there("systemd-analyze") {
        units(binary, scratch)?
    } else {
        missing.push("systemd-analyze".to_owned())
    }
    if is_there("dpkg-deb") {
        missing.extend(release_files(binary, scratch)?)
    } else {
        missing.push("dpkg-deb".to_owned())
    }
    if is_there("terraform") {
        let files = workspace_root().join("deploy/terraform");
        run_command(Command::new("terraform").args(["fmt", "-check", "-recursive"]).arg(&files))?;
        run_command(Command::new("cp").arg("-r").arg(files.join("user-data")).arg(scratch))?;
        for step in ["init", "test"] {
            run_command(Command::new("terraform").arg(step).current_dir(scratch.join("user-data")))?;
        }
    } else {
        missing.push("terraform".to_owned())
    }
    Ok((!missing.is_empty()).then(|| format!("not on this machine: {}", missing.join(", "))))
}

fn scratch() -> Outcome<PathBuf> {
    let scratch = std::env::temp_dir().join(format!("interlock-packages-{}", std::process::id()));
    fs::create_dir(&scratch)?;
    Ok(scratch)
}

pub(crate) fn is_there(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok_and(|output| output.status.success())
}

pub(crate) fn run_command(command: &mut Command) -> Outcome<Output> {
    let output = command.output()?;
    if output.status.success() {
        return Ok(output);
    }
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    Err(format!("{command:?} ({}): {said}", output.status).into())
}

/// The example configurations are good ones, but for the paths of this machine.
fn examples(binary: &Path, scratch: &Path) -> Outcome<()> {
    let pki = scratch.join("pki");
    let interlock = |words: &[&str]| run_command(Command::new(binary).args(words).current_dir(scratch));
    interlock(&["pki", "init", "--dir", "pki"])?;
    for (role, name) in [("node", "1"), ("signer", "alpha"), ("operator", "ops")] {
        interlock(&["pki", "issue", "--dir", "pki", "--role", role, "--name", name])?;
    }
    for directory in ["var", "keys"] {
        fs::create_dir(scratch.join(directory))?;
    }
    write_key_file(&scratch.join("keys"), &SigningKey::from_bytes(&[7; 32]))?;
    for name in ["node", "signer", "operator"] {
        let file = format!("{name}.toml");
        let text = fs::read_to_string(workspace_root().join("deploy/examples").join(&file))?;
        let here = |directory: &str| scratch.join(directory).display().to_string();
        let text = text
            .replace("/etc/interlock/pki", &pki.display().to_string())
            .replace("/etc/interlock/keys", &here("keys"))
            .replace("/var/lib/interlock", &here("var"));
        fs::write(scratch.join(&file), text)?;
        interlock(&["config", "check", &format!("--{name}"), &file])?;
    }
    Ok(())
}

fn units(binary: &Path, scratch: &Path) -> Outcome<()> {
    for unit in UNITS {
        let text = fs::read_to_string(workspace_root().join("deploy/systemd").join(unit))?;
        let path = scratch.join(unit);
        fs::write(&path, text.replace("/usr/bin/interlock", &binary.display().to_string()))?;
        let verified = run_command(Command::new("systemd-analyze").args(["verify", "--man=no"]).arg(&path))?;
        let said = String::from_utf8_lossy(&verified.stderr).into_owned();
        if let Some(line) = said.lines().find(|line| line.contains(unit)) {
            return Err(format!("systemd-analyze verify: {line}").into());
        }
        let security = ["security", "--offline=true", "--threshold", EXPOSURE_MAX];
        run_command(Command::new("systemd-analyze").args(security).arg(&path))?;
    }
    Ok(())
}

/// Makes the files of a release, and uses each as an operator does. Returns what could not be tried here.
fn release_files(binary: &Path, scratch: &Path) -> Outcome<Vec<String>> {
    let mut missing = Vec::new();
    let clean = clean_root::find()?.map_err(|reason| missing.push(reason)).ok();
    let base = clean.clone().filter(|_| is_there("podman"));
    let mut for_arm = None;
    if base.is_some() && Arch::here() != Arch::Arm64 {
        match release::for_emulator(Arch::Arm64) {
            Ok(program) => for_arm = Some(program),
            Err(error) if error.is::<Missing>() => missing.push(error.to_string()),
            Err(error) => return Err(error),
        }
    }
    let programs = [binary.to_owned()].into_iter().chain(for_arm.clone()).collect();
    let files = release::make(&release::Options::trial(programs, base.clone(), scratch.join("out")))?;
    let names = fs::read_dir(&files)?.filter_map(Result::ok).map(|entry| entry.path()).collect::<Vec<_>>();
    let find = |ending: &str| -> Outcome<&Path> {
        let found = names.iter().find(|path| path.to_string_lossy().ends_with(ending));
        Ok(found.ok_or_else(|| format!("the release has no file {ending}"))?)
    };
    let here = Arch::here().debian();
    let package = find(&format!("_{here}.deb"))?;
    missing.extend(playbook::run(binary, package, &new(scratch, "playbook")?)?);
    if let Some(clean) = clean {
        clean_root::run_demo(&clean, [package, find(&format!("-{here}.tar.gz"))?], scratch)?;
    }
    if base.is_none() {
        missing.push("podman, for the images".to_owned());
        return Ok(missing);
    }
    let guard = images(find("-images.tar")?, binary, scratch)?;
    if for_arm.is_some() {
        arm::sign(find("_arm64.deb")?, &guard, binary, &new(scratch, "arm")?)?;
    }
    Ok(missing)
}

fn new(scratch: &Path, name: &str) -> Outcome<PathBuf> {
    let path = scratch.join(name);
    fs::create_dir(&path)?;
    Ok(path)
}

/// Both images sign together, after the changes that eth-docker makes to its own. Returns the one for guard nodes.
fn images(archive: &Path, binary: &Path, scratch: &Path) -> Outcome<Container> {
    let home = new(scratch, "images")?;
    let guard = Container::unpack(archive, "interlock", &home)?;
    let signer = Container::unpack(archive, "web3signer", &home)?;
    for command in [
        "groupmod --gid 10000 web3signer",
        "usermod --uid 10000 --gid 10000 web3signer",
        "test -d /opt/web3signer/migrations/postgresql",
        "/opt/web3signer/bin/web3signer --version",
    ] {
        signer.change(&command.split(' ').collect::<Vec<_>>())?;
    }
    signing::sign([&guard; 3], &signer, binary, &home)?;
    Ok(guard)
}

pub(crate) fn carries_everything(package: &Path) -> Outcome<()> {
    let listed = run_command(Command::new("dpkg-deb").arg("--contents").arg(package))?;
    let listed = String::from_utf8(listed.stdout)?;
    let wrong = |line: &&str| !line.contains(" root/root ") || line.starts_with("drwx------");
    if let Some(line) = listed.lines().find(wrong) {
        return Err(format!("{}: not root's, or closed to others: {line}", package.display()).into());
    }
    match PACKED.iter().find(|packed| !listed.lines().any(|line| line.ends_with(*packed))) {
        Some(missing) => Err(format!("{} lacks {missing}", package.display()).into()),
        None => Ok(()),
    }
}
