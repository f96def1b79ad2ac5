//! `generated/` must be the translation of `proto/`. It is checked in, so that a build needs no protobuf compiler.
//!
//! After a change of `proto/`, run `INTERLOCK_REWRITE=1 cargo test -p interlock-proto --test generated`.

#![allow(clippy::unwrap_used, reason = "a test ends where its set-up fails")]

use prost::Message as _;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;

const FILES: [&str; 7] = [
    "interlock/v1/types.proto",
    "interlock/v1/guard.proto",
    "interlock/v1/operator.proto",
    "interlock/v1/membership.proto",
    "interlock/v1/fleet.proto",
    "interlock/raft/v1/raft.proto",
    "interlock/cosigner/v1/cosigner.proto",
];

fn generate(sources: &Path, out: &Path) {
    let descriptors = protox::compile(FILES, [sources]).unwrap();
    // For gRPC reflection: only the public API, with its comments.
    let mut public = descriptors.clone();
    public.file.retain(|file| file.package() == "interlock.v1");
    std::fs::write(out.join("public.bin"), public.encode_to_vec()).unwrap();
    let generator = tonic_prost_build::configure().codec_path("crate::CountingCodec").out_dir(out);
    generator.compile_fds(descriptors).unwrap();
}

fn contents(directory: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let entries = std::fs::read_dir(directory).unwrap().map(Result::unwrap);
    entries.map(|entry| (entry.file_name(), std::fs::read(entry.path()).unwrap())).collect()
}

#[test]
fn the_generated_files_are_those_of_the_present_definitions() {
    let home = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (sources, checked_in) = (home.join("../../proto"), home.join("generated"));
    if std::env::var_os("INTERLOCK_REWRITE").is_some() {
        generate(&sources, &checked_in);
    }
    let fresh = tempfile::tempdir().unwrap();
    generate(&sources, fresh.path());
    let (fresh, checked_in) = (contents(fresh.path()), contents(&checked_in));
    let differs = |name: &&OsString| fresh.get(*name) != checked_in.get(*name);
    let outdated: Vec<&OsString> = fresh.keys().chain(checked_in.keys()).filter(differs).collect();
    assert!(
        outdated.is_empty(),
        "{outdated:?}: run `INTERLOCK_REWRITE=1 cargo test -p interlock-proto --test generated`"
    );
}
