//! Gives revocations and certificates to the guard cluster, and learns those of other administrators.

use super::MadeView;
use super::authority::{read_file, read_trust, record};
use super::renew::revoke_serials;
use crate::base::error::{CliError, codes};
use crate::base::output;
use crate::operator::{OperatorArgs, connect, operator_config};
use interlock_client::{OperatorClient, OperatorError};
use interlock_command::config::ConfigError;
use interlock_command::config::location::ConfigKind;
use interlock_proto::{Identity, v1};
use interlock_tls::{TlsMaterial, certificates_in};
use std::collections::BTreeSet;
use std::path::Path;

/// The guard cluster of a CA, for a command that makes certificates. These commands also work without it.
pub(crate) struct Issuing<'a> {
    directory: &'a Path,
    cluster: Result<Option<OperatorClient>, CliError>,
    answers: bool,
}

impl<'a> Issuing<'a> {
    /// Learns the certificates of this owner, so that a new limit revokes all old ones.
    pub(crate) async fn begin(directory: &'a Path, owner: Option<&Identity>) -> Self {
        let cluster = cluster_of(directory, &OperatorArgs::default()).await;
        let answers = match &cluster {
            Ok(Some(client)) => catch_up(client, directory, owner).await.unwrap_or(false),
            _ => false,
        };
        Self { directory, cluster, answers }
    }

    /// Gives the new certificates to the cluster, so that each administrator can revoke them.
    pub(crate) async fn finish(self, views: &[MadeView]) -> Result<(), CliError> {
        if let Err(cause) = self.deliver(views).await {
            output::note(&format!(
                "warning: only this copy of the CA can revoke what it has made now: {cause}"
            ));
        }
        if views.iter().any(|view| !view.revoked.is_empty()) && publish(self.directory, self.cluster).await? {
            output::note("the guard cluster refuses the old certificate(s) from now on");
        }
        Ok(())
    }

    async fn deliver(&self, views: &[MadeView]) -> Result<(), String> {
        for view in views.iter().filter(|view| view.made) {
            let Some(client) = self.cluster.as_ref().map_err(ToString::to_string)? else { break };
            if !self.answers {
                return Err("the guard cluster does not answer, or has release 0.4.0".to_owned());
            }
            let pem = read_file(view.certificate.as_ref()).map_err(|error| error.to_string())?;
            client.deliver_certificate(pem).await.map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}

/// `None`: this machine has no `operator.toml` of a cluster with this CA.
pub(super) async fn cluster_of(
    directory: &Path,
    operator: &OperatorArgs,
) -> Result<Option<OperatorClient>, CliError> {
    let is_absent = match ConfigKind::Operator.path(None) {
        Ok(path) => matches!(path.try_exists(), Ok(false)),
        Err(error) => matches!(error, ConfigError::NowhereFound { .. }),
    };
    if is_absent && operator.config.is_none() {
        return Ok(None);
    }
    let trusted = operator_config(operator)?.1.tls.trust(&[]).map_err(|error| unconfirmed(&error))?;
    let ours = read_trust(directory)?.by_authority();
    if !trusted.by_authority().iter().any(|list| ours.iter().any(|own| own.authority == list.authority)) {
        return Ok(None);
    }
    connect(operator).await.map(Some)
}

/// The directory may be an old copy. Returns whether the cluster has answered.
pub(super) async fn catch_up(
    client: &OperatorClient,
    directory: &Path,
    owner: Option<&Identity>,
) -> Result<bool, CliError> {
    let answers = client.exchange_revocations().await;
    let (ours, known) = (read_trust(directory)?, client.tls().map(|tls| tls.trust().lists_beyond(&[])));
    let lists = known.iter().flatten().filter_map(|list| ours.verify_list(list));
    let serials: BTreeSet<String> = lists.flat_map(|list| list.content.serials).collect();
    if !serials.is_empty() {
        revoke_serials(directory, &serials)?;
    }
    if !answers {
        return Ok(false);
    }

    let certificates_of = owner.map(Identity::to_string);
    let request = v1::ListFleetRequest { certificates_of, ..Default::default() };
    let Ok(fleet) = client.list_fleet(request).await else { return Ok(false) };
    record_own(directory, fleet.certificates.iter().map(String::as_str))?;
    Ok(true)
}

/// Adds to the directory those of these certificates that its CA has issued, so that they can be revoked.
pub(crate) fn record_own<'a>(directory: &Path, all: impl Iterator<Item = &'a str>) -> Result<(), CliError> {
    let ours = read_trust(directory)?;
    for pem in all {
        if let Ok((owner, facts)) =
            ours.verify_certificate(&certificates_in(pem.as_bytes()).unwrap_or_default())
        {
            record(directory, &owner, &facts.serial, pem)?;
        }
    }
    Ok(())
}

/// Returns whether the log of the cluster has the list of this CA.
pub(super) async fn publish(
    directory: &Path,
    cluster: Result<Option<OperatorClient>, CliError>,
) -> Result<bool, CliError> {
    let Some(client) = cluster.map_err(|error| unconfirmed(&error))? else { return Ok(false) };
    let lists = read_trust(directory)?.lists_beyond(&[]);
    let revoked = client.revoke(lists.clone()).await;
    if let Some(Err(error)) = client.tls().map(|tls| tls.learn(&lists)) {
        output::note(&format!("warning: {error}"));
    }

    match revoked {
        Ok(()) => Ok(true),
        // During an upgrade from 0.4.0, revocations work by files, as that release documents.
        Err(OperatorError::Invalid { message }) if client.is_before_fleet().await => {
            output::note(&format!("the guard cluster cannot keep revocations yet: {message}"));
            client.exchange_revocations().await;
            Ok(false)
        }
        Err(error) => {
            // Each node that answers takes the list, also without a quorum.
            client.exchange_revocations().await;
            if client.tls().is_some_and(is_revoked) {
                return Err(unconfirmed(&"your own certificate is revoked, so repeat this with another one"));
            }
            Err(unconfirmed(&error))
        }
    }
}

fn is_revoked(tls: &TlsMaterial) -> bool {
    tls.trust().revokes_serial(&tls.certificate().serial)
}

fn unconfirmed(cause: &impl std::fmt::Display) -> CliError {
    let problem = format!("ca.pem has the revocation, but the guard cluster has not confirmed it: {cause}");
    CliError::new(&codes::CERTIFICATES_PENDING, problem)
}
