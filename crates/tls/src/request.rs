//! Requests for certificates. A private key stays where it was made, and only a request travels.
//!
//! The present key of the asker signs each request. So the CA can check who asked, and need not trust the guard nodes
//! that carried it.

use crate::handshake;
use crate::material::crypto_provider;
use crate::owner::{CertificateFacts, facts_of};
use crate::trust::Trust;
use interlock_proto::{Identity, Role, v1};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair as _};
use sha2::{Digest as _, Sha256};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{
    CertificateDer, CertificateSigningRequestDer, PrivateKeyDer, UnixTime,
};
use tokio_rustls::rustls::server::danger::ClientCertVerifier as _;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::{FromDer as _, X509Certificate, X509CertificationRequest};
use yasna::models::ObjectIdentifier;
use yasna::{DERWriter, Tag};
use zeroize::Zeroizing;

/// No message of TLS begins with these bytes, so a handshake never gives such a signature.
const SIGNED_PREFIX: &[u8] = b"interlock certificate request v1\0";

const COMMON_NAME: &[u64] = &[2, 5, 4, 3];
const EC_PUBLIC_KEY: &[u64] = &[1, 2, 840, 10045, 2, 1];
const P256: &[u64] = &[1, 2, 840, 10045, 3, 1, 7];
const ECDSA_WITH_SHA256: &[u64] = &[1, 2, 840, 10045, 4, 3, 2];
const EXTENSION_REQUEST: &[u64] = &[1, 2, 840, 113_549, 1, 9, 14];
const SUBJECT_ALT_NAME: &[u64] = &[2, 5, 29, 17];

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    #[error("cannot make a key, or sign with it")]
    Key,
    #[error("it is no certificate request, or it is damaged: make one with `interlock pki request`")]
    Malformed,
    #[error(
        "it must ask only for one DNS name, <name>.<role>.interlock: make it with `interlock pki request`"
    )]
    Names,
    #[error("the certificate is not valid: {0}")]
    Certificate(&'static str),
    #[error("{0} has not signed it")]
    Unsigned(Identity),
    #[error(
        "{asker} may not ask for {owner}: a certificate renews itself, and an operator asks for signers within its keys"
    )]
    NotAllowed { asker: Identity, owner: Identity },
}

/// A request in PKCS #10. It proves only that its maker has the private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Csr {
    pub der: Vec<u8>,
    /// Without a limit.
    pub owner: Identity,
    /// The `SubjectPublicKeyInfo`, in DER.
    pub public_key: Vec<u8>,
}

/// A request that the CA may sign.
#[derive(Debug, Clone)]
pub struct Vouched {
    pub csr: Csr,
    pub asker: Identity,
    /// The certificate with which it has asked.
    pub asker_certificate: CertificateFacts,
    /// A renewal keeps the limit of the asker.
    pub owner: Identity,
}

pub(crate) fn to_pem(label: &str, der: &[u8]) -> String {
    let unix = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new(label, der), unix)
}

/// A new private key in PEM. P-256 has the fastest handshakes, and a failover can wait for one.
pub fn new_key() -> Result<Zeroizing<String>, RequestError> {
    let key = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &SystemRandom::new());
    Ok(Zeroizing::new(to_pem("PRIVATE KEY", key.map_err(|_| RequestError::Key)?.as_ref())))
}

/// The digest of the public key in a certificate. A request for that certificate has the same.
pub fn key_digest_of(certificate: &[u8]) -> Option<[u8; 32]> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    Some(Sha256::digest(certificate.public_key().raw).into())
}

impl Csr {
    /// `key` is from [`new_key`].
    pub fn new(key: &str, owner: &Identity) -> Result<Self, RequestError> {
        let random = SystemRandom::new();
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|_| RequestError::Key)?;
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, key.secret_der(), &random)
            .map_err(|_| RequestError::Key)?;

        let info = request_info(key.public_key().as_ref(), &Identity { keys: None, ..owner.clone() });
        let signature = key.sign(&random, &info).map_err(|_| RequestError::Key)?;
        let algorithm = sequence(&[&oid(ECDSA_WITH_SHA256)]);
        Self::parse(&sequence(&[&info, &algorithm, &bits(signature.as_ref())]))
    }

    pub fn from_pem(text: &str) -> Result<Self, RequestError> {
        let der = CertificateSigningRequestDer::from_pem_slice(text.as_bytes());
        Self::parse(&der.map_err(|_| RequestError::Malformed)?)
    }

    /// Refuses any further extension, because another CA may copy it into the certificate.
    pub fn parse(der: &[u8]) -> Result<Self, RequestError> {
        let Ok(([], request)) = X509CertificationRequest::from_der(der) else {
            return Err(RequestError::Malformed);
        };
        request.verify_signature().map_err(|_| RequestError::Malformed)?;

        let info = &request.certification_request_info;
        let extensions: Vec<_> = request.requested_extensions().into_iter().flatten().collect();
        let ([ParsedExtension::SubjectAlternativeName(names)], [_]) = (&extensions[..], info.attributes())
        else {
            return Err(RequestError::Names);
        };
        let [GeneralName::DNSName(name)] = names.general_names[..] else { return Err(RequestError::Names) };
        let owner = Identity::from_dns_name(name).map_err(|_| RequestError::Names)?;
        Ok(Self { der: der.to_vec(), owner, public_key: info.subject_pki.raw.to_vec() })
    }

    pub fn key_digest(&self) -> [u8; 32] {
        Sha256::digest(&self.public_key).into()
    }

    pub fn pem(&self) -> String {
        to_pem("CERTIFICATE REQUEST", &self.der)
    }

    /// Signs this request with the key of the first certificate in `asker`.
    pub(crate) fn vouch(
        &self,
        asker: &[CertificateDer<'_>],
        key: PrivateKeyDer<'static>,
    ) -> Result<v1::CertificateRequest, RequestError> {
        let provider = crypto_provider();
        let key = provider.key_provider.load_private_key(key).map_err(|_| RequestError::Key)?;
        let schemes = provider.signature_verification_algorithms.supported_schemes();
        let signer = key.choose_scheme(&schemes).ok_or(RequestError::Key)?;

        let signature = signer.sign(&[SIGNED_PREFIX, &self.der].concat()).map_err(|_| RequestError::Key)?;
        let asker = asker.iter().map(|der| der.to_vec()).collect();
        Ok(v1::CertificateRequest { csr: self.der.clone(), asker, signature })
    }
}

/// The `CertificationRequestInfo` of RFC 2986. rcgen writes it too, but the program beside the keys contains no CA.
fn request_info(public_key: &[u8], owner: &Identity) -> Vec<u8> {
    let set_of = |item: &[u8]| der(|out| out.write_set(|set| set.next().write_der(item)));
    let common_name = sequence(&[&oid(COMMON_NAME), &der(|out| out.write_utf8_string(&owner.name))]);
    let key_info = sequence(&[&sequence(&[&oid(EC_PUBLIC_KEY), &oid(P256)]), &bits(public_key)]);

    let dns_name =
        der(|out| out.write_tagged_implicit(Tag::context(2), |out| out.write_ia5_string(&owner.dns_name())));
    let names = sequence(&[&oid(SUBJECT_ALT_NAME), &der(|out| out.write_bytes(&sequence(&[&dns_name])))]);
    let attribute = sequence(&[&oid(EXTENSION_REQUEST), &set_of(&sequence(&[&names]))]);
    let attributes = der(|out| out.write_tagged(Tag::context(0), |out| out.write_der(&attribute)));

    let version = der(|out| out.write_u8(0));
    sequence(&[&version, &sequence(&[&set_of(&common_name)]), &key_info, &attributes])
}

fn der(write: impl FnOnce(DERWriter<'_>)) -> Vec<u8> {
    yasna::construct_der(write)
}

fn sequence(items: &[&[u8]]) -> Vec<u8> {
    der(|out| out.write_sequence(|sequence| items.iter().for_each(|item| sequence.next().write_der(item))))
}

fn oid(numbers: &[u64]) -> Vec<u8> {
    der(|out| out.write_oid(&ObjectIdentifier::from_slice(numbers)))
}

fn bits(bytes: &[u8]) -> Vec<u8> {
    der(|out| out.write_bitvec_bytes(bytes, bytes.len() * 8))
}

impl Trust {
    /// Checks a certificate with its intermediates, all in DER, as a guard node does for a caller.
    pub fn verify_certificate(
        &self,
        chain: &[Vec<u8>],
    ) -> Result<(Identity, CertificateFacts), RequestError> {
        let chain: Vec<_> = chain.iter().map(|der| CertificateDer::from(der.as_slice())).collect();
        let (leaf, intermediates) = chain.split_first().ok_or(RequestError::Certificate("it is missing"))?;
        self.verifier
            .verify_client_cert(leaf, intermediates, UnixTime::now())
            .map_err(|error| RequestError::Certificate(handshake::describe(&error)))?;

        let facts = facts_of(leaf).map_err(|_| RequestError::Certificate("it is damaged"))?;
        let owner = facts.owner.clone().map_err(|_| RequestError::Certificate("it names no owner"))?;
        Ok((owner, facts))
    }

    /// Checks who has asked, and that this owner may ask. It needs no word of a guard node.
    pub fn verify_request(&self, request: &v1::CertificateRequest) -> Result<Vouched, RequestError> {
        let csr = Csr::parse(&request.csr)?;
        let (asker, asker_certificate) = self.verify_certificate(&request.asker)?;
        if !is_signed_by_asker(request) {
            return Err(RequestError::Unsigned(asker));
        }

        let wanted = &csr.owner;
        let owner = if (wanted.role, &wanted.name) == (asker.role, &asker.name) {
            asker.clone()
        } else if (wanted.role, asker.role) == (Role::Signer, Role::Operator) && asker.reserves(&wanted.name)
        {
            wanted.clone()
        } else {
            return Err(RequestError::NotAllowed { asker, owner: csr.owner });
        };
        Ok(Vouched { csr, asker, asker_certificate, owner })
    }
}

fn is_signed_by_asker(request: &v1::CertificateRequest) -> bool {
    let Some(Ok((_, asker))) = request.asker.first().map(|der| X509Certificate::from_der(der)) else {
        return false;
    };
    let key = &asker.public_key().subject_public_key.data;
    let message = [SIGNED_PREFIX, &request.csr].concat();

    // An algorithm for another type of key refuses these bytes.
    let algorithms = crypto_provider().signature_verification_algorithms.all;
    algorithms.iter().any(|algorithm| algorithm.verify_signature(key, &message, &request.signature).is_ok())
}
