//! Puts revocations, requests and certificates into the log.

use super::check_in::{REQUEST_BYTES_MAX, learn};
use super::{confirm_fleet, propose, read_fleet};
use crate::api::Shared;
use crate::api::request::invalid;
use crate::api::team::may_request;
use crate::common::wall_clock::unix_ms;
use interlock_core::events::DAY_MS;
use interlock_core::fleet::{Certificate, FleetChange, Request};
use interlock_core::{Digest, Reason};
use interlock_proto::{Identity, encode, encoded_bytes, v1};
use interlock_tls::{SignedList, Trust, certificates_in, key_digest_of};
use tonic::Status;

/// A list must fit into one log entry. This is room for 6,000 certificates.
pub(super) const LIST_BYTES_MAX: usize = 256 * 1024;
const REQUEST_LIFE_MS: u64 = 30 * DAY_MS;
const REQUESTS_OF_ASKER_MAX: usize = 500;
/// Enough for 160 hosts that renew a certificate of a year each week.
const CERTIFICATES_MAX: usize = 10_000;

pub(super) async fn revoke(shared: &Shared, lists: &[Vec<u8>]) -> Result<(), Status> {
    confirm_fleet(shared).await?;
    let trust = shared.tls.trust();
    for list in lists {
        if list.len() > LIST_BYTES_MAX {
            return Err(invalid(format!(
                "a revocation list has more than {LIST_BYTES_MAX} bytes: move to a new CA"
            )));
        }
        let foreign = || invalid("the guard nodes do not trust the CA of this revocation list");
        log_list(shared, &trust, &trust.verify_list(list).ok_or_else(foreign)?).await?;
    }
    learn(shared, lists.to_vec()).await
}

/// Proposes a list, unless the log has all its entries.
pub(super) async fn log_list(shared: &Shared, trust: &Trust, list: &SignedList) -> Result<(), Status> {
    if read_fleet(shared, |fleet| fleet.lists.contains_key(&list.id)) {
        return Ok(());
    }
    let logged = read_fleet(shared, |fleet| fleet.lists.clone());
    let logged: Vec<SignedList> = logged.values().filter_map(|der| trust.verify_list(der)).collect();
    if logged.iter().any(|known| known.replaces(list)) {
        return Ok(());
    }

    let replaces = logged.iter().filter(|known| list.replaces(known)).map(|known| known.id).collect();
    let change = FleetChange::AddList { id: list.id, list: list.der.clone().into(), replaces };
    propose(shared, &shared.proposer, change).await.map(drop)
}

/// Returns the certificate, if the CA has signed the request already.
pub(super) async fn submit(
    shared: &Shared,
    who: &Identity,
    request: &v1::CertificateRequest,
) -> Result<Option<String>, Status> {
    if encoded_bytes(request) > REQUEST_BYTES_MAX {
        return Err(invalid(format!("the request has more than {REQUEST_BYTES_MAX} bytes")));
    }
    confirm_fleet(shared).await?;
    let vouched = shared.tls.trust().verify_request(request);
    let vouched = vouched.map_err(|error| Status::permission_denied(format!("request refused: {error}")))?;
    if vouched.asker != *who {
        return Err(Status::permission_denied(format!(
            "{} has signed this request, not {who}",
            vouched.asker
        )));
    }
    may_request(&shared.cluster, &vouched).await?;

    let (key, asker) = (Digest(vouched.csr.key_digest()), Reason::lossy(&who.to_string()));
    let (issued, waiting) = read_fleet(shared, |fleet| {
        let others =
            fleet.requests.iter().filter(|(other, request)| **other != key && request.asker == asker);
        (fleet.certificates.get(&key).map(|certificate| certificate.pem.clone()), others.count())
    });
    if issued.is_some() {
        return Ok(issued);
    }
    if waiting >= REQUESTS_OF_ASKER_MAX {
        return Err(invalid(format!("{waiting} of your requests wait: ask for `interlock pki sign` first")));
    }

    let until_ms = unix_ms().unwrap_or(0).saturating_add(REQUEST_LIFE_MS);
    let request = Request { asker, until_ms, encoded: encode(request).into() };
    propose(shared, &shared.proposer, FleetChange::AddRequest(key, request)).await?;
    Ok(None)
}

pub(super) async fn deliver(shared: &Shared, who: &Identity, pem: String) -> Result<(), Status> {
    // The output of another CA's program could contain anything.
    if pem.len() > REQUEST_BYTES_MAX || pem.contains("PRIVATE KEY") {
        return Err(invalid(format!("give only certificates, of at most {REQUEST_BYTES_MAX} bytes")));
    }
    confirm_fleet(shared).await?;
    let chain = certificates_in(pem.as_bytes()).map_err(invalid)?;
    let (owner, facts) = shared.tls.trust().verify_certificate(&chain).map_err(invalid)?;
    let key =
        chain.first().and_then(|leaf| key_digest_of(leaf)).ok_or_else(|| invalid("it has no public key"))?;
    if read_fleet(shared, |fleet| fleet.certificates.len()) >= CERTIFICATES_MAX {
        return Err(invalid(format!(
            "the log has {CERTIFICATES_MAX} unexpired certificates: renew less often"
        )));
    }

    let until_ms = u64::try_from(facts.until_unix_seconds).unwrap_or(0).saturating_mul(1_000);
    let certificate = Certificate { owner: Reason::lossy(&owner.to_string()), until_ms, pem };
    let change = FleetChange::AddCertificate(Digest(key), certificate);
    propose(shared, &shared.proposer.by(who), change).await.map(drop)
}
