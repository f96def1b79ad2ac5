//! Checks the files regularly while the process runs, and logs the result.

use crate::expiry::{Urgency, unix_seconds};
use crate::material::{Look, TlsMaterial};
use interlock_host::Hangup;
use std::time::{Duration, SystemTime};
use tokio::time::{Instant, MissedTickBehavior};

/// Time between two checks of the files. A revocation takes effect everywhere within this time after its list is in
/// place, and earlier with SIGHUP.
pub const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Time between two warnings about the same expiry.
const WARN_EVERY: Duration = Duration::from_secs(24 * 60 * 60);

impl TlsMaterial {
    /// Checks the files at this interval and on SIGHUP, as long as it is polled. Logs the results.
    pub async fn keep_fresh(self, every: Duration) {
        let mut hangup = Hangup::listen().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot receive SIGHUP: certificates reload only on schedule");
            Hangup::default()
        });
        let mut ticks = tokio::time::interval(every);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut last_warning, mut last_error) = (None, None);
        loop {
            self.log_expiry(&mut last_warning);
            tokio::select! {
                _ = ticks.tick() => {}
                () = hangup.received() => tracing::info!("SIGHUP: reloading certificates"),
            }
            let material = self.clone();
            // This reads files, and their disk may hang.
            match interlock_host::blocking(move || material.look()).await {
                Ok(look) => self.log_reload(&look, &mut last_error),
                Err(error) => tracing::error!(%error, "certificate reload failed"),
            }
        }
    }

    fn log_reload(&self, look: &Look, last_error: &mut Option<String>) {
        match look {
            Look::Same => *last_error = None,
            Look::Renewed { closed } => {
                *last_error = None;
                let revoked = self.status().revoked;
                tracing::info!(owner = %self.identity(), closed, revoked, "certificates reloaded");
            }
            Look::Refused(error) | Look::TrustRenewed { error, .. } => {
                if let Look::TrustRenewed { closed, .. } = look {
                    let revoked = self.status().revoked;
                    tracing::info!(owner = %self.identity(), closed, revoked, "CAs and revocation lists reloaded");
                }
                let text = error.to_string();
                if last_error.as_ref() != Some(&text) {
                    tracing::error!("certificates not reloaded, the old ones stay in use: {text}");
                }
                *last_error = Some(text);
            }
        }
    }

    /// Logs an expiry once a day, and immediately when it becomes more urgent.
    fn log_expiry(&self, last_warning: &mut Option<(Urgency, Instant)>) {
        let now = unix_seconds(SystemTime::now());
        let expiries = self.status().expiries;
        let Some(urgency) = expiries.iter().filter_map(|expiry| expiry.urgency(now)).max() else {
            *last_warning = None;
            return;
        };
        if last_warning.is_some_and(|(before, at)| urgency <= before && at.elapsed() < WARN_EVERY) {
            return;
        }
        *last_warning = Some((urgency, Instant::now()));
        for warning in expiries.iter().filter_map(|expiry| expiry.warning(now)) {
            match urgency {
                Urgency::Soon => tracing::warn!("{warning}"),
                Urgency::Now | Urgency::Over => tracing::error!("{warning}"),
            }
        }
    }
}
