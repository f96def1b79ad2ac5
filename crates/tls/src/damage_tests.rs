//! The error for a damaged file names the file, the cause and the remedy.

use crate::test_ca::Authority;
use crate::tests::{YEAR, files, place};
use crate::{certificates_in, facts_of, revoked_in};

const SIGNER: &str = "alpha.signer.interlock";
const RESTORE: &str = "; restore the file from a good copy";

/// A PEM block with each kind of damage, and the cause.
fn damaged(block: &str) -> [(String, &'static str); 4] {
    let lines: Vec<&str> = block.lines().collect();
    let (begin, end) = (lines[0], lines[lines.len() - 1]);
    [
        (block.replace(end, ""), "a block has no END line"),
        (format!("{begin}\n!!!!\n{end}\n"), "the text between a BEGIN line and its END line is damaged"),
        (format!("{begin}\nAAAA\n{end}\n"), "the content of a "),
        (format!("{block}{begin}-\n"), "a BEGIN line is damaged"),
    ]
}

#[track_caller]
fn assert_says(error: &str, cause: &str, remedy: &str) {
    assert!(error.contains(cause) && error.ends_with(remedy), "{error}");
    assert!(!error.contains(['(', '{']) && !error.contains("Error"), "{error}");
}

#[test]
fn a_damaged_revocation_list_is_explained_and_never_counts_as_absent() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let (files, issued) = (files(directory.path(), "alpha"), authority.issue(SIGNER, 7, YEAR));
    let list = authority.list(1, &[]);
    let skipped = [list[1..].to_owned(), format!(" {list}"), list.replacen("BEGIN", "BEGUN", 1)];
    let skipped = skipped.map(|list| (list, "a revocation list has a damaged BEGIN or END line"));
    for (list, cause) in damaged(&list).into_iter().chain(skipped) {
        let ca = authority.issuer.pem() + &list;
        assert_says(&revoked_in(ca.as_bytes()).unwrap_err(), cause, RESTORE);
        place(&files, &ca, &issued);
        let error = files.load().unwrap_err().to_string();
        assert_says(&error, cause, RESTORE);
        assert!(error.contains("alpha-ca.pem"), "{error}");
    }
    let two = (list + &authority.list(2, &[&issued])).replace('\n', "\r\n");
    assert_eq!(revoked_in(two.as_bytes()).unwrap().1, 2);
}

#[test]
fn a_damaged_certificate_is_explained() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let (files, issued) = (files(directory.path(), "alpha"), authority.issue(SIGNER, 7, YEAR));
    let ca = authority.issuer.pem();
    for (text, cause) in damaged(&ca) {
        let read = certificates_in(text.as_bytes()).and_then(|found| facts_of(&found[0]));
        assert_says(&read.unwrap_err().to_string(), cause, RESTORE);
        place(&files, &text, &issued);
        assert_says(&files.load().unwrap_err().to_string(), cause, RESTORE);
    }
    place(&files, &ca, &issued);
    for (text, cause) in damaged(&std::fs::read_to_string(&files.cert).unwrap()) {
        std::fs::write(&files.cert, text).unwrap();
        assert_says(&files.load().unwrap_err().to_string(), cause, "; issue a new one");
    }
}

#[test]
fn files_that_do_not_belong_together_are_explained() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let (files, issued) = (files(directory.path(), "alpha"), authority.issue(SIGNER, 7, YEAR));
    let error = || files.load().unwrap_err().to_string();
    place(&files, &Authority::new().issuer.pem(), &issued);
    assert_says(&error(), "another CA with the same name", "issue a new one");
    place(&files, &(authority.issuer.pem() + &Authority::new().list(1, &[])), &issued);
    assert_says(&error(), "signed the revocation list", RESTORE);
    place(&files, &authority.issuer.pem(), &issued);
    std::fs::write(&files.key, rcgen::KeyPair::generate().unwrap().serialize_pem()).unwrap();
    assert_says(&error(), "the private key does not belong to it", "issue a new one");
    std::fs::write(&files.key, "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n").unwrap();
    assert_says(&error(), "its private key is damaged", "issue a new one");
}
