//! The keys of a world: made from the seed, as files that signers read.

use blst::min_pk::SecretKey;
use interlock_signer::split_key_file;
use interlock_testkit::files::validator_key_file;
use interlock_toychain::SigningKey;
use sha2::{Digest as _, Sha256};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// One key of a CometBFT chain.
pub(crate) struct Key {
    pub(crate) name: String,
    pub(crate) chain_id: String,
    pub(crate) secret: SigningKey,
    pub(crate) file: PathBuf,
}

impl Key {
    pub(crate) fn create(seed: u64, index: usize, name: String, directory: &Path) -> std::io::Result<Key> {
        let digest = Sha256::digest(format!("key {index} of seed {seed}"));
        let secret = SigningKey::from_bytes(&digest.into());
        let file = directory.join(format!("{name}.json"));
        write_private(&file, &validator_key_file(&secret))?;
        let chain_id = format!("chain-of-{name}");
        Ok(Key { name, chain_id, secret, file })
    }

    /// Writes one share for each signer, beside the key file.
    pub(crate) fn split(&self, threshold: u16, signers: usize) -> std::io::Result<()> {
        let shares = split_key_file(&self.file, threshold, signers).map_err(std::io::Error::other)?;
        shares
            .texts
            .iter()
            .enumerate()
            .try_for_each(|(signer, text)| write_private(&self.share(signer), text))
    }

    pub(crate) fn share(&self, signer: usize) -> PathBuf {
        self.file.with_extension(format!("{signer}.json"))
    }
}

fn write_private(file: &Path, text: &str) -> std::io::Result<()> {
    std::fs::write(file, text)?;
    std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o600))
}

/// One key of an Ethereum validator.
pub(crate) struct Validator {
    pub(crate) name: String,
    pub(crate) secret: SecretKey,
    pub(crate) public_key: [u8; 48],
}

impl Validator {
    /// Its file is one of Web3Signer's.
    pub(crate) fn create(seed: u64, name: String, folder: &Path) -> std::io::Result<Validator> {
        let digest = Sha256::digest(format!("validator {name} of seed {seed}"));
        let secret = SecretKey::key_gen(&digest, &[]).expect("a digest is long enough");
        let text = format!("type: file-raw\nprivateKey: '0x{}'\n", hex::encode(secret.to_bytes()));
        std::fs::write(folder.join(format!("{name}.yaml")), text)?;
        Ok(Validator { name, public_key: secret.sk_to_pk().to_bytes(), secret })
    }
}
