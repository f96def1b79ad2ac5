//! What a process tells a guard node about itself, and what it does with the answer (ADR 0053).
//!
//! The caller carries the messages. Invariant: an answer can only add a revocation that the CA has signed, or give a
//! certificate of the CA for a key of this process.

use crate::material::TlsMaterial;
use interlock_host::Mutex;
use interlock_proto::v1;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Time between two check-ins of a signer or an agent at one guard node. Half of it would add 7 % to the traffic.
pub const CHECK_IN_EVERY: Duration = Duration::from_secs(24);

/// Cheap to clone. Clones share the report.
#[derive(Debug, Clone)]
pub struct CheckIn {
    tls: TlsMaterial,
    /// `None`: an operator's command, which exchanges only revocations.
    report: Option<Arc<Mutex<v1::ProcessReport>>>,
}

impl CheckIn {
    pub fn of_service(tls: &TlsMaterial, state_dir: &Path) -> Self {
        let state_dir = std::path::absolute(state_dir).unwrap_or_else(|_| state_dir.to_owned());
        let report = v1::ProcessReport {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            host: interlock_host::host_name(),
            state_dir: state_dir.display().to_string(),
            ..v1::ProcessReport::default()
        };
        Self { tls: tls.clone(), report: Some(Arc::new(Mutex::new(report))) }
    }

    pub fn of_operator(tls: &TlsMaterial) -> Self {
        Self { tls: tls.clone(), report: None }
    }

    /// Changes what the next check-ins report.
    pub fn change(&self, change: impl FnOnce(&mut v1::ProcessReport)) {
        if let Some(report) = &self.report {
            change(&mut report.lock());
        }
    }

    pub fn report(&self) -> Option<v1::ProcessReport> {
        let mut report = self.report.as_ref()?.lock().clone();
        let own = self.tls.certificate();
        report.certificate_serial = own.serial;
        report.certificate_expires_at = own.until_unix_seconds;
        report.certificate_error = self.tls.status().problem.or(report.certificate_error);
        Some(report)
    }

    /// Checks in at one guard node. `ask` returns `None` without an answer. Returns whether the node has answered.
    pub async fn run<Answer: Future<Output = Option<v1::CheckInResponse>>>(
        &self,
        ask: impl Fn(v1::CheckInRequest) -> Answer,
    ) -> bool {
        let Some(answer) = ask(self.request()).await else { return false };
        let has_news = answer.wants_request || answer.certificate.is_some() || !answer.lists.is_empty();
        if !has_news && self.tls.trust().lists_beyond(&answer.known_lists).is_empty() {
            return true;
        }

        // This writes a file, and its disk may hang.
        let this = self.clone();
        let Ok(second) = interlock_host::blocking(move || this.reply(&answer)).await else { return false };
        ask(second).await.is_some()
    }

    fn request(&self) -> v1::CheckInRequest {
        v1::CheckInRequest {
            known_lists: self.tls.trust().lists().iter().map(|list| list.id).collect(),
            report: self.report(),
            awaited_key: self.tls.awaited_key().map(Vec::from).unwrap_or_default(),
            ..v1::CheckInRequest::default()
        }
    }

    /// Acts on an answer, and returns what that node still needs.
    fn reply(&self, answer: &v1::CheckInResponse) -> v1::CheckInRequest {
        if let Err(error) = self.tls.learn(&answer.lists) {
            tracing::warn!("{error}");
        }

        let mut request = None;
        if let Some(certificate) = &answer.certificate {
            let used = self.tls.use_renewed(certificate);
            self.set_error(used.err().map(|error| format!("the renewed certificate is not used: {error}")));
        }
        if answer.wants_request && self.report.is_some() {
            match self.tls.request_renewal() {
                Ok(made) => request = Some(made),
                Err(error) => self.set_error(Some(format!("cannot request a certificate: {error}"))),
            }
        }
        v1::CheckInRequest {
            lists: self.tls.trust().lists_beyond(&answer.known_lists),
            request,
            ..self.request()
        }
    }

    fn set_error(&self, error: Option<String>) {
        self.change(|report| {
            if let Some(new) = error.as_ref().filter(|_| error != report.certificate_error) {
                tracing::error!("{new}");
            }
            report.certificate_error = error;
        });
    }
}
