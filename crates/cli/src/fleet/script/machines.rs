//! The file `machines`: the host of each certificate's owner, as lines such as `signer-alpha HOST`.

use crate::base::error::CliError;
use crate::base::input_file::{FILE_BYTES_MAX, wrong};
use crate::operator::hosts::check_host;
use interlock_document::read_text;
use std::collections::BTreeMap;
use std::path::Path;

const REMEDY: &str =
    "it needs a line such as `node-1 HOST` or `signer-alpha HOST` for each guard node, signer and agent";

/// The hosts of guard nodes, signers and agents, by their owners. The last line of an owner counts.
pub(crate) fn read(path: &Path) -> Result<BTreeMap<String, String>, CliError> {
    let text = read_text(path, FILE_BYTES_MAX).map_err(|error| wrong(path, &format!("{error}; {REMEDY}")))?;
    let mut hosts = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()) {
        let mut words = line.split_whitespace();
        if let Some((owner, host)) = words.next().zip(words.next())
            && is_service(owner)
        {
            check_host(host).map_err(|problem| wrong(path, &format!("line {number}: {problem}")))?;
            hosts.insert(owner.to_owned(), host.to_owned());
        }
    }
    Ok(hosts)
}

/// An agent has the certificate of a signer.
pub(crate) fn is_service(owner: &str) -> bool {
    owner.starts_with("node-") || owner.starts_with("signer-")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(bytes: &[u8]) -> Result<Vec<String>, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        let hosts = read(file.path()).map_err(|error| error.to_string())?;
        Ok(hosts.iter().map(|(owner, host)| format!("{owner} {host}")).collect())
    }

    /// Bug: after a byte-order mark, a restore skipped the first host.
    #[test]
    fn each_host_is_found_however_the_file_was_saved() {
        let text =
            "\u{feff}node-1 a\r\n# of ops\n\nsigner-beta b\nsigner-beta [fd00::2]\nviewer-alpha me@e\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &utf16] {
            assert_eq!(hosts(bytes).unwrap(), ["node-1 a", "signer-beta [fd00::2]"]);
        }
    }

    /// Bug: a script missed the first host, or added a line in UTF-8 to a file in UTF-16.
    #[test]
    fn a_script_finds_the_same_host_or_stops_before_its_first_step() {
        let directory = tempfile::tempdir().unwrap();
        let script = format!("{}listed node-1", include_str!("common.sh"));
        let run = |bytes: &[u8]| {
            std::fs::write(directory.path().join("machines"), bytes).unwrap();
            std::process::Command::new("sh").args(["-c", &script]).current_dir(&directory).output().unwrap()
        };

        let text = "\u{feff}node-1 a\r\n";
        assert_eq!(run(text.as_bytes()).stdout, b"a\n");
        let refused = run(&text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
        assert!(!refused.status.success());
        assert!(String::from_utf8_lossy(&refused.stderr).contains("save it as UTF-8"));
    }

    /// Bug: ssh got such a host as an option, and the file had no limit.
    #[test]
    fn a_wrong_host_and_a_huge_file_are_refused() {
        assert!(hosts(b"node-1 a\nnode-2 -V\n").unwrap_err().contains("line 2: the host is"));
        assert!(hosts(&vec![b'\n'; FILE_BYTES_MAX as usize + 1]).unwrap_err().contains("more than"));
    }
}
