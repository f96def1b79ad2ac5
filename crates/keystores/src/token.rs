//! Renews the token for the key store of a key, and reports when an operator must replace it.
//!
//! This runs beside the key store's own thread, so no signature waits for it.

use crate::{KeyPlace, Token};
use interlock_client::unix_seconds;
use interlock_core::KeyName;
use interlock_gate::StoreError;
use std::time::{Duration, SystemTime};
use tokio::time::{Instant, sleep};

/// If a token expires within this time, the log has a warning each day. The alert uses the same time.
pub const WARN_BEFORE: Duration = Duration::from_secs(14 * DAY_SECONDS);
const DAY_SECONDS: u64 = 86_400;
/// After a failure, the token is looked at again after this time.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// What was logged last about the token, so that warnings do not repeat at each check.
#[derive(Default)]
struct TokenLog {
    warned_at: Option<Instant>,
    problem: Option<String>,
}

/// Renews the token until its task is aborted. Returns if the key store has no token that expires.
/// `report_expiry` gets the end of the token, in Unix seconds.
pub async fn keep_token(name: KeyName, place: KeyPlace, report_expiry: impl Fn(Option<i64>)) {
    if let Some(warning) = place.warning() {
        tracing::warn!(key = %name, "{warning}");
    }
    let mut log = TokenLog::default();
    loop {
        let asked = place.clone();
        let found = interlock_host::blocking(move || asked.token(true)).await;
        let Ok(Some(found)) = found else { return };
        let look_again = match found {
            Ok(token) => {
                log.problem = None;
                let at = token.ends_in.map(|left| SystemTime::now() + left);
                report_expiry(at.map(unix_seconds));
                log.warn_of_expiry(&name, &token);
                token.look_again
            }
            Err(error) => {
                log.report(&name, &error);
                RETRY_AFTER
            }
        };
        sleep(look_again).await;
    }
}

impl TokenLog {
    fn warn_of_expiry(&mut self, name: &KeyName, token: &Token) {
        let Some(left) = token.ends_in.filter(|left| *left < WARN_BEFORE) else {
            self.warned_at = None;
            return;
        };
        if self.warned_at.is_none_or(|at| at.elapsed() >= Duration::from_secs(DAY_SECONDS)) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(key = %name, "{}", expiry_text(left));
        }
    }

    /// Logs a failed renewal. An unreachable server gets only debug level: its failed signatures are in the log.
    fn report(&mut self, name: &KeyName, error: &StoreError) {
        let problem = error.to_string();
        match error {
            StoreError::Interrupted(_) => tracing::debug!(key = %name, "token not renewed: {problem}"),
            _ if self.problem.as_ref() == Some(&problem) => {}
            _ => {
                tracing::warn!(key = %name, "the token of the key store is not renewed; it needs the policy `default`: {problem}");
                self.problem = Some(problem);
            }
        }
    }
}

pub fn expiry_text(left: Duration) -> String {
    let (count, unit) = match left.as_secs() {
        seconds @ DAY_SECONDS.. => (seconds / DAY_SECONDS, "day(s)"),
        seconds => (seconds / 3_600, "hour(s)"),
    };
    format!("the token of the key store ends in {count} {unit}, and then the key stops: replace it")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_token_in_its_last_two_weeks_gets_one_warning_each_day() {
        let (mut log, name) = (TokenLog::default(), KeyName::parse("val").unwrap());
        for (hours_later, days_left, warns) in [
            (1, None, false),
            (1, Some(14), false),
            (1, Some(13), true),
            (23, Some(13), false),
            (1, Some(12), true),
            (1, Some(12), false),
            (1, Some(30), false),
            (1, Some(1), true),
        ] {
            tokio::time::advance(Duration::from_secs(hours_later * 3_600)).await;
            let ends_in = days_left.map(|days: u64| Duration::from_secs(days * DAY_SECONDS));
            log.warn_of_expiry(&name, &Token { ends_in, look_again: RETRY_AFTER });
            assert_eq!(log.warned_at == Some(Instant::now()), warns, "{hours_later} {days_left:?}");
        }
    }
}
