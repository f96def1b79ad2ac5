//! Splits a key file into share files, and joins share files again. For the commands of an offline machine.

use crate::KeyError;
use crate::file::{ED25519_SCALAR, KeyFileError, load, read_private};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_gate::SecretKey;
use interlock_shares::{DealError, Share, WholeKey, check_sets, fingerprint_of, join, split};
use rand_core::{OsRng, RngCore as _};
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Why a key was not split, or its shares were not joined.
#[derive(Debug, thiserror::Error)]
pub enum SharesError {
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error("only Ed25519 keys can be split")]
    Kind,
    #[error(transparent)]
    Shares(#[from] DealError),
}

/// A key in another form, not written yet.
pub struct NewKeyFiles {
    /// Its public key, which does not change.
    pub public_key: [u8; 32],
    /// Of the shares.
    pub fingerprint: String,
    /// Share files in the order of the signers, or one key file.
    pub texts: Vec<Zeroizing<String>>,
}

/// Splits a plain key file, as `key_file` names it.
pub fn split_key_file(key_file: &Path, threshold: u16, signers: usize) -> Result<NewKeyFiles, SharesError> {
    let (public_key, scalar) = match load(key_file).map_err(KeyError::File)? {
        SecretKey::Ed25519(key) => (key.verifying_key().to_bytes(), key.to_scalar().to_bytes()),
        SecretKey::Ed25519Joined(key) => (*key.public_key(), key.to_scalar()),
        _ => return Err(SharesError::Kind),
    };
    let shares = split(&Zeroizing::new(scalar), threshold, signers, &mut OsRng)?;
    let fingerprint = fingerprint_of(&public_key, shares.iter().map(Share::public))?.to_string();
    Ok(NewKeyFiles { public_key, fingerprint, texts: shares.iter().map(Share::to_text).collect() })
}

/// Joins share files to the text of a key file, in the form of an expanded tmkms key. If the key does not have this
/// form, the text is JSON that only Interlock reads.
pub fn join_share_files(files: &[PathBuf]) -> Result<NewKeyFiles, SharesError> {
    let shares = read(files)?;
    let mut random = Zeroizing::new([0; 32]);
    OsRng.fill_bytes(&mut *random);
    let expanded = join(&shares, &random)?;
    let public_key = *shares[0].public_key();
    let fingerprint = fingerprint_of(&public_key, shares.iter().map(Share::public))?.to_string();
    let secret = Zeroizing::new(BASE64.encode(expanded.as_slice()));
    let text = match WholeKey::from_expanded(&expanded) {
        Some(_) => [&secret, "\n"].concat(),
        None => [r#"{"priv_key":{"type":""#, ED25519_SCALAR, r#"","value":""#, &secret, "\"}}\n"].concat(),
    };
    Ok(NewKeyFiles { public_key, fingerprint, texts: vec![Zeroizing::new(text)] })
}

/// Checks that each set with as many files as the threshold gives the same key.
pub fn check_share_files(files: &[PathBuf], threshold: u16) -> Result<(), SharesError> {
    Ok(check_sets(&read(files)?, threshold)?)
}

fn read(files: &[PathBuf]) -> Result<Vec<Share>, KeyError> {
    files.iter().map(|file| Ok(read_share(file)?)).collect()
}

pub(super) fn read_share(file: &Path) -> Result<Share, KeyFileError> {
    let malformed = |reason: String| KeyFileError::Malformed { path: file.to_owned(), reason };
    Share::parse(&read_private(file)?).map_err(|error| malformed(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credential::tests::secret_file;
    use crate::place::StoreFields as _;
    use crate::tests::SignBytes as _;
    use crate::{KeyFile, Opened};
    use std::os::unix::fs::PermissionsExt as _;

    /// An operator who kept only shares gets a key file that signs as the old one.
    #[test]
    fn joined_shares_are_a_key_file_of_the_same_key() {
        let scratch = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = scratch.path().join(name);
            std::fs::write(&path, text).unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
            path
        };
        let whole = write("whole.key", &BASE64.encode([5; 32]));
        let split = split_key_file(&whole, 2, 3).unwrap();
        let files: Vec<PathBuf> = (0..3).map(|at| write(&format!("{at}.json"), &split.texts[at])).collect();
        check_share_files(&files, 2).unwrap();
        assert!(matches!(join_share_files(&files[..1]), Err(SharesError::Shares(DealError::DoNotFit))));

        let joined = join_share_files(&files[1..]).unwrap();
        let joined = write("joined.key", &joined.texts[0]);
        let open = |path: &Path| match KeyFile(path.to_owned()).open().unwrap() {
            Opened::Memory(key) => key,
            _ => panic!("a key file is read into memory"),
        };
        let (old, new) = (open(&whole), open(&joined));
        assert_eq!(old.public_key(), new.public_key());
        assert!(old.public_key().verify(b"message", &new.sign(b"message")));
        // It can be split again.
        let again = split_key_file(&joined, 2, 2).unwrap();
        assert_eq!(again.public_key, split.public_key);
    }

    /// Of these scalars, 2, 4, 5 and 7 have the form of tmkms.
    #[test]
    fn each_key_can_be_joined_and_signs() {
        let scratch = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| secret_file(scratch.path(), name, text);
        for number in 1..=8 {
            let mut scalar = [0; 32];
            scalar[0] = number;
            let shares = split(&scalar, 2, 3, &mut OsRng).unwrap();
            let files = [0, 2].map(|at| write(&format!("{number}-{at}"), &shares[at].to_text()));
            let joined = join_share_files(&files).unwrap();
            assert_eq!(
                joined.fingerprint,
                fingerprint_of(&joined.public_key, shares.iter().map(Share::public)).unwrap().to_string()
            );
            assert_eq!(joined.texts[0].starts_with('{'), ![2, 4, 5, 7].contains(&number), "{number}");
            let file = write(&format!("{number}.key"), &joined.texts[0]);
            let Opened::Memory(key) = KeyFile(file).open().unwrap() else { panic!("it is read into memory") };
            assert_eq!(key.public_key().as_bytes(), shares[0].public_key());
            assert!(key.public_key().verify(b"message", &key.sign(b"message")));
        }
    }

    #[test]
    fn share_files_are_private_checked_together_and_keep_their_threshold() {
        let scratch = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| secret_file(scratch.path(), name, text);
        let whole = write("whole.key", &BASE64.encode([5; 32]));
        let files_of = |key: &Path, name: &str| -> Vec<PathBuf> {
            let texts = split_key_file(key, 3, 4).unwrap().texts;
            texts.iter().enumerate().map(|(at, text)| write(&format!("{name}{at}"), text)).collect()
        };
        let mut files = files_of(&whole, "first");
        assert_eq!(files.len(), 4);
        join_share_files(&files[..2]).map(drop).unwrap_err();
        let [joined, again] = [(); 2].map(|()| join_share_files(&files[1..]).unwrap());
        assert_ne!(joined.texts, again.texts, "the bytes for nonces are random");
        let second = files_of(&write("joined.key", &joined.texts[0]), "second");
        assert_eq!(read_share(&second[0]).unwrap().public_key(), &joined.public_key);

        files[3].clone_from(&second[3]);
        assert!(matches!(check_share_files(&files, 3), Err(SharesError::Shares(DealError::DoNotFit))));
        std::fs::set_permissions(&files[3], std::fs::Permissions::from_mode(0o640)).unwrap();
        assert!(matches!(read_share(&files[3]), Err(KeyFileError::Permissions { .. })));
        assert!(matches!(check_share_files(&files, 3), Err(SharesError::Key(_))));
        assert!(matches!(join_share_files(&files), Err(SharesError::Key(_))));
    }
}
