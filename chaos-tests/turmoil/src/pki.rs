//! The authority of a simulated cluster, and what it issues: files in a real directory, read when a host starts.

use interlock_proto::Identity;
use interlock_tls::TlsFiles;
use interlock_tls::test_ca::{self, CaDirectory};
use rcgen::{CertificateParams, PKCS_ED25519};
use std::path::Path;

pub(crate) struct Authority(CaDirectory);

impl Authority {
    pub(crate) fn new(directory: &Path) -> Authority {
        // Signatures of one length: those of ECDSA would make messages of different sizes in each run.
        Authority(CaDirectory::with(
            directory,
            test_ca::Authority::with(&PKCS_ED25519, valid_from_the_beginning),
        ))
    }

    pub(crate) fn issue(&self, identity: &Identity) -> TlsFiles {
        let issued = self.0.authority.sign(&[&identity.dns_name()], valid_from_the_beginning);
        self.0.write(&format!("{}-{}", identity.role, identity.name), &issued)
    }
}

/// A simulation begins in 1970.
fn valid_from_the_beginning(params: &mut CertificateParams) {
    params.not_before = rcgen::date_time_ymd(1970, 1, 1);
    // By default it is a hash of the key, whose encoding is sometimes one byte shorter.
    params.serial_number = Some(1.into());
}
