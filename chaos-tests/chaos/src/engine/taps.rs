//! The taps: files in which every signer process records each signature before sending it. This module only reads them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use interlock_testkit::tezos;
use serde::Deserialize;

use super::history::unix_ns;
use crate::error::ChaosError;
use crate::load::{Answer, Reply};
use crate::world::fleet::GENERIC_CHAIN;
use crate::world::{World, clone_index, signer_name};

/// One signature that left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Tapped {
    /// Which process: `signer/incarnation`.
    pub(super) holder: String,
    /// The file with this signature.
    pub(super) source: String,
    pub(super) time_unix_ns: u64,
    /// The chain of the key. For Ethereum, the public key in hex.
    pub(super) key: String,
    pub(super) sign_bytes: Vec<u8>,
    pub(super) signature: Vec<u8>,
}

/// Which signer created each signature. A standby forwards the holder's signatures to its validator. That proves
/// nothing about the standby.
#[derive(Debug)]
pub(super) struct Makers<'a>(BTreeMap<&'a [u8], BTreeSet<&'a str>>);

impl<'a> Makers<'a> {
    pub(super) fn of(taps: &'a [Tapped]) -> Self {
        let mut makers: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for tapped in taps {
            let signer = tapped.holder.split('/').next().unwrap_or_default();
            makers.entry(tapped.signature.as_slice()).or_default().insert(signer);
        }
        Self(makers)
    }

    /// Whether the signer next to this validator only forwarded the signature.
    pub(super) fn is_passed_on(&self, answer: &Answer) -> bool {
        let Reply::Signature(signature) = &answer.reply else { return false };
        let signer = (answer.signer < clone_index(0)).then(|| signer_name(answer.signer));
        let makers = self.0.get(signature.as_slice());
        signer.zip(makers).is_some_and(|(signer, makers)| !makers.contains(signer))
    }
}

/// A line of a tap. Only the signed bytes count, so its description of them is not read.
#[derive(Debug, Deserialize)]
struct Line {
    time_unix_ns: u64,
    incarnation: String,
    #[serde(alias = "public_key")]
    chain_id: String,
    sign_bytes: String,
    signature: String,
}

/// All taps of a world.
pub(super) fn read_all(world: &World) -> Result<Vec<Tapped>, ChaosError> {
    let mut all = reported(world);
    // Beside a user's program, the tap of a signer has only permits.
    for (signer, path) in world.taps().iter().filter(|_| world.programs.own.is_none()) {
        // A process that never started has no tap, and signed nothing.
        if path.exists() {
            all.extend(read(signer, path)?);
        }
    }
    // The checker cannot read Tezos messages and permits.
    all.retain(|tapped| ![tezos::CHAIN.0, GENERIC_CHAIN].contains(&&*tapped.key));
    all.sort_by_key(|tapped| tapped.time_unix_ns);
    Ok(all)
}

/// The signatures that a user's programs reported.
fn reported(world: &World) -> Vec<Tapped> {
    let mut all = Vec::new();
    for pipes in world.programs.pipes().iter() {
        // A program may have answered after its last request was given up.
        pipes.read();
        all.extend(pipes.lines().signed.iter().map(|(at, report)| Tapped {
            holder: pipes.signer.clone(),
            source: pipes.output.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            time_unix_ns: unix_ns(world, *at),
            key: world.keys[0].chain_id.clone(),
            sign_bytes: report.clone().into_bytes(),
            signature: Vec::new(),
        }));
    }
    all
}

/// Reads one tap. If the last line is incomplete, a kill interrupted the write. Then its signature was never sent.
pub(super) fn read(signer: &str, path: &Path) -> Result<Vec<Tapped>, ChaosError> {
    let text = std::fs::read_to_string(path).map_err(ChaosError::file(path))?;
    let complete = text.rfind('\n').map_or("", |end| &text[..end]);
    let source = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let lines = complete.lines().enumerate().map(|(index, line)| {
        let wrong = |reason: String| ChaosError::Other(format!("{}:{}: {reason}", path.display(), index + 1));
        let line: Line = serde_json::from_str(line).map_err(|error| wrong(error.to_string()))?;
        let bytes = |text: &str| hex::decode(text).map_err(|error| wrong(error.to_string()));
        Ok(Tapped {
            holder: format!("{signer}/{}", line.incarnation),
            source: source.clone(),
            time_unix_ns: line.time_unix_ns,
            key: line.chain_id,
            sign_bytes: bytes(&line.sign_bytes)?,
            signature: bytes(&line.signature)?,
        })
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_last_line_is_left_out_and_any_other_damage_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("alpha.tap");
        let line = "{\"time_unix_ns\":5,\"signer\":\"alpha\",\"incarnation\":\"07\",\"chain_id\":\"c\",\
                    \"kind\":\"vote\",\"height\":1,\"round\":0,\"sign_bytes\":\"0a\",\"signature\":\"0b\"}";
        std::fs::write(&path, format!("{line}\n{line}\n{{\"time")).unwrap();
        let read_lines = read("alpha", &path).unwrap();
        assert_eq!((read_lines.len(), read_lines[0].sign_bytes.as_slice()), (2, [10].as_slice()));
        assert_eq!(read_lines[0].holder, "alpha/07");
        std::fs::write(&path, format!("{line}\n{{\"time\n{line}\n")).unwrap();
        assert!(read("alpha", &path).unwrap_err().to_string().contains("alpha.tap:2"));
    }
}
