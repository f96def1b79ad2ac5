//! The images of a release, for all architectures in one archive: `interlock`, and `web3signer`, which replaces
//! consensys/web3signer. podman builds them from deploy/docker/Dockerfile, as users can.
//!
//! Only their base is made here, from Debian's packages: so no registry of images is needed, and the same packages
//! make the same image. Maintainer scripts of the other architecture run in an emulator. An unpacked base that never
//! ran them would do for the program, but not for eth-docker, which adds users and packages to the image.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Arch;
use super::program::Programs;
use crate::packages::{clean_root, is_there, run_command};
use crate::{Outcome, workspace_root};

/// Stages of the Dockerfile, which are the names of the images in the archive too.
const IMAGES: [&str; 2] = ["interlock", "web3signer"];
const NEEDED: &str = "apt-get install mmdebstrap podman qemu-user-static, and register the emulator as \
                      .github/workflows/release.yml does; or leave images out with --no-images";

/// Writes `interlock-VERSION-images.tar`, an OCI archive. With a `given` base, only for this machine's architecture.
pub(super) fn write(programs: &Programs, given: Option<&Path>, out: &Path, epoch: &str) -> Outcome<()> {
    for program in ["mmdebstrap", "podman"] {
        if !is_there(program) {
            return Err(format!("there is no {program} here; {NEEDED}").into());
        }
    }
    let scratch = out.join(".images");
    fs::create_dir(&scratch)?;
    let written = build_all(programs, given, &scratch, epoch).and_then(|()| {
        let archive = out.join(format!("interlock-{}-images.tar", programs.version));
        let mut tar = Command::new("tar");
        tar.args(["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mode=u=rwX,go=rX"]);
        tar.arg(format!("--mtime=@{epoch}")).arg("--create").arg("--file").arg(archive);
        run_command(tar.arg("-C").arg(scratch.join("oci")).arg(".")).map(drop)
    });
    // podman leaves its storage mounted. With another kind of storage nothing is, which is an error for umount alone.
    drop(Command::new("umount").arg("--recursive").arg(scratch.join("storage/overlay")).output());
    fs::remove_dir_all(&scratch)?;
    if run_root().exists() {
        fs::remove_dir_all(run_root())?;
    }
    written
}

fn build_all(programs: &Programs, given: Option<&Path>, scratch: &Path, epoch: &str) -> Outcome<()> {
    let is_wanted = |arch: Arch| given.is_none() || arch == Arch::here();
    let built: Vec<_> = programs.built.iter().filter(|(arch, _)| is_wanted(*arch)).collect();
    for (arch, program) in &built {
        base(*arch, given, scratch, epoch)?;
        let context = scratch.join("context/deploy/docker");
        fs::create_dir_all(&context)?;
        let strip = format!("{}-linux-gnu-strip", arch.linux());
        for name in ["interlock", "interlock-signer", "interlock-chaos"] {
            let file = if name == "interlock" { program.clone() } else { program.with_file_name(name) };
            run_command(Command::new(&strip).arg("-o").arg(context.join(name)).arg(file))?;
        }
        for image in IMAGES {
            build(image, *arch, scratch, epoch, &programs.version)?;
        }
    }
    for image in IMAGES {
        run_command(podman(scratch).args(["manifest", "create", image]))?;
        for (arch, _) in &built {
            let one = format!("containers-storage:{}", local(image, *arch));
            run_command(podman(scratch).args(["manifest", "add", image, &one]))?;
        }
        let to = format!("oci:{}:{image}", scratch.join("oci").display());
        run_command(podman(scratch).args(["manifest", "push", "--all", image, &to]))?;
    }
    Ok(())
}

/// podman with a storage of its own: the images of this machine stay as they are.
fn podman(scratch: &Path) -> Command {
    let mut podman = Command::new("podman");
    podman.arg("--root").arg(scratch.join("storage")).arg("--runroot").arg(run_root());
    if is_overlay(scratch) {
        podman.args(["--storage-driver", "vfs"]);
    }
    podman
}

/// In a container, files may lie in an overlay. podman would put another one on top, which Linux does not support.
fn is_overlay(directory: &Path) -> bool {
    let said = Command::new("stat").args(["--file-system", "--format=%T"]).arg(directory).output();
    said.is_ok_and(|said| said.stdout.starts_with(b"overlay"))
}

/// podman refuses paths of more than 50 characters here.
fn run_root() -> PathBuf {
    Path::new("/tmp").join(format!("interlock-images-{}", std::process::id()))
}

/// The name of an image for one architecture.
fn local(image: &str, arch: Arch) -> String {
    format!("localhost/{image}-{}", arch.debian())
}

fn base(arch: Arch, given: Option<&Path>, scratch: &Path, epoch: &str) -> Outcome<()> {
    let made = scratch.join("base.tar");
    if given.is_none() {
        clean_root::make(arch, epoch, &made).map_err(|error| format!("{error}\n{NEEDED}"))?;
    }
    let (file, name) = (given.unwrap_or(&made), local("base", arch));
    run_command(podman(scratch).args(["import", "--arch", arch.debian()]).arg(file).arg(name)).map(drop)
}

fn build(image: &str, arch: Arch, scratch: &Path, epoch: &str, version: &str) -> Outcome<()> {
    let base = local("base", arch);
    let mut build = podman(scratch);
    build.args(["build", "--isolation", "chroot", "--pull=never"]);
    build.args(["--platform", &format!("linux/{}", arch.debian())]);
    build.args(["--target", image, "--tag", &local(image, arch), "--build-arg", "BINARY=given"]);
    for argument in [format!("BASE={base}"), format!("RUST={base}"), format!("SOURCE_DATE_EPOCH={epoch}")] {
        build.args(["--build-arg", &argument]);
    }
    build.args(["--timestamp", epoch, "--squash-all", "--identity-label=false"]);
    build.args(["--label", &format!("org.opencontainers.image.version={version}")]);
    build.args(["--label", "org.opencontainers.image.licenses=Apache-2.0"]);
    build.arg("--file").arg(workspace_root().join("deploy/docker/Dockerfile")).arg(scratch.join("context"));
    run_command(&mut build).map(drop)
}
