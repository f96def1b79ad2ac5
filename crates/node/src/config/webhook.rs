//! Settings for posting alarms. The address can contain a secret, so it is never printed.

use crate::config::{ConfigError, refuse};
use interlock_core::{ClusterId, KeyPattern};
use interlock_health::Severity;
use interlock_telemetry::http::{Token, TokenError};
use interlock_telemetry::post::{Options, Poster, TargetError, check};
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::path::PathBuf;
use std::time::Duration;

/// With a shorter timeout, no connection succeeds. With a shorter pause, all attempts follow at once.
const TIME_MS_MIN: u64 = 100;
const TIME_MS_MAX: u64 = 60_000;
const RECEIVERS_MAX: usize = 16;
const EVERY_SECONDS_MAX: u64 = 7 * 86_400;
const PAGERDUTY: &str = "https://events.pagerduty.com/v2/enqueue";
const TELEGRAM: &str = "https://api.telegram.org";

/// An address that may contain a secret.
#[derive(Clone, PartialEq, Eq, Deserialize, derive_more::Debug)]
#[serde(transparent)]
#[debug("SecretUrl(..)")]
pub struct SecretUrl(String);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// The JSON of Interlock, for other programs.
    #[default]
    Json,
    Slack,
    /// For PagerDuty's Events API v2.
    PagerDuty,
    Telegram,
    Discord,
    /// No messages, but a sign of life while the cluster can approve.
    Heartbeat,
}

/// The least serious messages that a receiver gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    Critical,
    Warning,
    Advice,
}

/// A Telegram chat: its number, or the `@name` of a public channel.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(untagged)]
pub enum ChatId {
    /// The number of a chat. Groups and channels have negative numbers.
    Number(i64),
    /// The name of a public channel.
    Name(String),
}

/// Where alarms are posted, and how.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Webhook {
    pub format: Format,
    /// An `https://` address, or `http://` on this machine. PagerDuty and Telegram have a default address.
    pub url: Option<SecretUrl>,
    /// A file whose only line is the address. Use it instead of `url`.
    pub url_file: Option<PathBuf>,
    /// A file with one line: the secret for PagerDuty or Telegram, or else a bearer token. Absent: no secret is sent.
    pub token_file: Option<PathBuf>,
    /// The environment variable with the secret. Use it instead of `token_file`.
    pub token_env: Option<String>,
    /// The chat that the Telegram bot writes to.
    pub chat_id: Option<ChatId>,
    /// PEM file with the CAs that may have issued the receiver's certificate. Absent: the CAs that this machine trusts.
    pub ca_file: Option<PathBuf>,
    /// Allows plain HTTP to another machine.
    pub allow_http: bool,
    /// Longest time for one attempt, in ms.
    pub timeout_ms: u64,
    /// Pause after the first failed attempt, in ms. It doubles with each attempt, up to 30 s.
    pub retry_first_ms: u64,
    /// Names of keys, in which `*` stands for any text. Absent: all keys. What is about no key always passes.
    pub keys: Option<Vec<String>>,
    pub except_keys: Vec<String>,
    pub severity: Level,
    /// A program gets incidents, as the other formats do, and not each problem.
    pub incidents: bool,
    /// The time between two signs of life, or two messages about one critical problem.
    pub every_seconds: Option<u64>,
}

impl Default for Webhook {
    fn default() -> Self {
        Self {
            format: Format::Json,
            url: None,
            url_file: None,
            token_file: None,
            token_env: None,
            chat_id: None,
            ca_file: None,
            allow_http: false,
            timeout_ms: 5_000,
            retry_first_ms: 1_000,
            keys: None,
            except_keys: Vec::new(),
            severity: Level::Advice,
            incidents: false,
            every_seconds: None,
        }
    }
}

#[derive(Debug)]
pub(crate) enum Receiver {
    Json,
    Slack,
    PagerDuty,
    /// A Telegram bot, with the chat that it writes to.
    Telegram(ChatId),
    Discord,
}

#[derive(Debug, thiserror::Error)]
pub enum WebhookError {
    #[error("webhook.url: {0}")]
    Target(#[from] TargetError),
    #[error("webhook.url_file: {0} must have only one line, with an address such as https://host/path")]
    NoAddress(PathBuf),
    /// The token, or the file with the address, cannot be read.
    #[error("webhook.{field}: {source}")]
    Token { field: &'static str, source: TokenError },
}

impl Webhook {
    /// A webhook to this address, with defaults for all other settings.
    pub fn to(url: &str) -> Self {
        Self { url: Some(SecretUrl(url.to_owned())), ..Self::default() }
    }

    pub(crate) fn every(&self) -> Duration {
        Duration::from_secs(self.every_seconds.unwrap_or(if self.format == Format::Heartbeat {
            60
        } else {
            3_600
        }))
    }

    /// Whether this receiver wants a message about these keys, or about none.
    pub(crate) fn wants<'a>(&self, severity: Severity, keys: impl IntoIterator<Item = &'a str>) -> bool {
        let least = match self.severity {
            Level::Critical => Severity::Critical,
            Level::Warning => Severity::Warning,
            Level::Advice => Severity::Advice,
        };
        let is_in = |patterns: &[String], key| patterns.iter().any(|pattern| matches(pattern, key));
        let is_wanted =
            |key| self.keys.as_ref().is_none_or(|keys| is_in(keys, key)) && !is_in(&self.except_keys, key);
        let mut keys = keys.into_iter().peekable();
        severity <= least && (keys.peek().is_none() || keys.any(is_wanted))
    }

    /// Names a filter of keys that can match no key.
    pub fn filter_warning(&self) -> Option<String> {
        if self.keys.as_ref().is_some_and(Vec::is_empty) {
            return Some("keys is empty, so this receiver gets no alarm about a key".to_owned());
        }
        let mut patterns = self.keys.iter().flatten().chain(&self.except_keys);
        let error = patterns.find_map(|text| KeyPattern::parse(text).err())?;
        Some(format!("{error}; write each name in its own quotes"))
    }

    pub(super) fn check_all(all: &[Self]) -> Result<(), ConfigError> {
        if all.len() > RECEIVERS_MAX {
            return refuse(format!(
                "webhook: use at most {RECEIVERS_MAX} receivers, and Alertmanager for more"
            ));
        }
        all.iter().try_for_each(Self::check)
    }

    /// Checks all settings that can be checked without reading other files.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        if let Some(problem) = self.contradiction() {
            return refuse(format!("webhook: {problem}"));
        }
        if let Some(url) = &self.url {
            check(&url.0, self.allow_http)?;
        }
        let times =
            [("webhook.timeout_ms", self.timeout_ms), ("webhook.retry_first_ms", self.retry_first_ms)];
        match times.into_iter().find(|(_, found)| !(TIME_MS_MIN..=TIME_MS_MAX).contains(found)) {
            Some((field, found)) => {
                Err(ConfigError::Limit { field, found, min: TIME_MS_MIN, max: TIME_MS_MAX })
            }
            None => Ok(()),
        }
    }

    /// Returns the problem if settings are missing or contradict each other.
    fn contradiction(&self) -> Option<&'static str> {
        let has_url = self.url.is_some() || self.url_file.is_some();
        let has_token = self.token_file.is_some() || self.token_env.is_some();
        let chat = self.chat_id.is_some();
        match self.format {
            _ if self.url.is_some() && self.url_file.is_some() => Some("use either url or url_file"),
            _ if self.token_file.is_some() && self.token_env.is_some() => {
                Some("use either token_file or token_env")
            }
            _ if self.every_seconds.is_some_and(|every| !(1..=EVERY_SECONDS_MAX).contains(&every)) => {
                Some("every_seconds: use 1 to 604800")
            }
            format if self.incidents && format != Format::Json => {
                Some("incidents is only for format = \"json\": remove it")
            }
            Format::Heartbeat
                if self.keys.is_some() || !self.except_keys.is_empty() || self.severity != Level::Advice =>
            {
                Some("a heartbeat gets no messages: remove keys, except_keys and severity")
            }
            Format::Json | Format::Slack | Format::Discord | Format::Heartbeat if !has_url => {
                Some("url is missing: give url or url_file")
            }
            Format::Slack if has_token => {
                Some("Slack uses no token: its address is the secret; put it into url_file")
            }
            Format::Discord if has_token => {
                Some("Discord uses no token: its address is the secret; put it into url_file")
            }
            Format::PagerDuty if !has_token => {
                Some("the integration key of PagerDuty is missing: give token_file or token_env")
            }
            Format::Telegram if !has_token => {
                Some("the token of the Telegram bot is missing: give token_file or token_env")
            }
            Format::Telegram if !chat => Some("chat_id is missing: the chat that the Telegram bot writes to"),
            format if chat && format != Format::Telegram => Some("chat_id is for format = \"telegram\""),
            _ => None,
        }
    }

    /// A digest of each receiver: first those that get messages, then the heartbeats. Equal digests mean that the same
    /// people get the same messages. It reads the secrets.
    pub(crate) fn digests(all: &[Self], cluster: ClusterId) -> Vec<u64> {
        let (heartbeats, others): (Vec<_>, Vec<_>) =
            all.iter().partition(|it| it.format == Format::Heartbeat);
        others.into_iter().chain(heartbeats).map(|receiver| receiver.digest(cluster)).collect()
    }

    fn digest(&self, cluster: ClusterId) -> u64 {
        let Self { format, chat_id, keys, except_keys, severity, incidents, .. } = self;
        let mut hash = Sha256::new_with_prefix(cluster.0);
        hash.update(format!("{:?}", (format, chat_id, keys, except_keys, severity, incidents)));

        // Another problem names a secret that cannot be read.
        hash.update(self.address().unwrap_or_default());
        if let (Format::PagerDuty, Ok(Some(service))) = (format, self.token()) {
            hash.update(service.secret());
        }
        let digest = hash.finalize();
        u64::from_be_bytes(std::array::from_fn(|at| digest[at]))
    }

    pub(crate) fn check_secrets(all: &[Self]) -> Result<(), WebhookError> {
        all.iter().try_for_each(|settings| settings.open().map(drop))
    }

    pub(crate) fn receiver(&self) -> Receiver {
        match (self.format, &self.chat_id) {
            (Format::Slack, _) => Receiver::Slack,
            (Format::Discord, _) => Receiver::Discord,
            (Format::PagerDuty, _) => Receiver::PagerDuty,
            (Format::Telegram, Some(chat)) => Receiver::Telegram(chat.clone()),
            // `check` has rejected Telegram without a chat.
            _ => Receiver::Json,
        }
    }

    /// Reads the secrets and prepares the connection to the receiver.
    pub(crate) fn open(&self) -> Result<(Poster, Option<Token>), WebhookError> {
        let token = self.token()?;
        let url = self.address()?;
        let (url, bearer) = match (self.format, &token) {
            (Format::PagerDuty, _) => (url, None),
            // Discord shows an address without a version. There, a pause is in milliseconds, and not in seconds.
            (Format::Discord, _) => (url.replacen("/api/webhooks/", "/api/v10/webhooks/", 1), token.as_ref()),
            (Format::Telegram, Some(token)) => {
                (format!("{}/bot{}/sendMessage", url.trim_end_matches('/'), token.secret()), None)
            }
            _ => (url, token.as_ref()),
        };
        let options = Options {
            authorities: self.ca_file.as_deref(),
            token: bearer.map(Token::secret),
            allow_http: self.allow_http,
            timeout: Duration::from_millis(self.timeout_ms),
        };
        Ok((Poster::new(&url, &options)?, token))
    }

    fn address(&self) -> Result<String, WebhookError> {
        Ok(match (&self.url, &self.url_file) {
            (Some(url), _) => url.0.clone(),
            (None, Some(file)) => match Token::load(file) {
                Err(TokenError::Unsound { path, .. }) => return Err(WebhookError::NoAddress(path)),
                loaded => read("url_file", loaded)?.secret().to_owned(),
            },
            (None, None) if self.format == Format::Telegram => TELEGRAM.to_owned(),
            (None, None) => PAGERDUTY.to_owned(),
        })
    }

    fn token(&self) -> Result<Option<Token>, WebhookError> {
        let from_file = self.token_file.as_deref().map(|file| read("token_file", Token::load(file)));
        let from_env = self.token_env.as_deref().map(|name| read("token_env", Token::from_env(name)));
        from_file.or(from_env).transpose()
    }
}

/// A text that is no pattern matches no key. Released nodes start with such a text, so it is no error.
fn matches(pattern: &str, name: &str) -> bool {
    KeyPattern::parse(pattern).is_ok_and(|pattern| pattern.matches(name))
}

/// Reads `[webhook]` or `[[webhook]]`. An untagged enum would lose the name of a wrong setting.
pub(super) fn one_or_many<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Webhook>, D::Error> {
    struct Sections;

    impl<'de> Visitor<'de> for Sections {
        type Value = Vec<Webhook>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a section [webhook], or several [[webhook]]")
        }

        fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
            Ok(vec![Webhook::deserialize(MapAccessDeserializer::new(map))?])
        }

        fn visit_seq<A: SeqAccess<'de>>(self, all: A) -> Result<Self::Value, A::Error> {
            Vec::deserialize(SeqAccessDeserializer::new(all))
        }
    }
    deserializer.deserialize_any(Sections)
}

fn read(field: &'static str, token: Result<Token, TokenError>) -> Result<Token, WebhookError> {
    token.map_err(|source| WebhookError::Token { field, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_is_never_printed() {
        let webhook = Webhook::to("https://hooks.example.org/services/s3cret");
        assert!(!format!("{webhook:?}").contains("s3cret"), "{webhook:?}");
        assert_eq!(webhook.check(), Ok(()));
        let error = Webhook::to("http://hooks.example.org/services/s3cret").check().unwrap_err();
        assert!(
            !error.to_string().contains("s3cret") && error.to_string().contains("hooks.example.org"),
            "{error}"
        );
        let hasty = Webhook { timeout_ms: 0, ..webhook };
        assert!(matches!(hasty.check(), Err(ConfigError::Limit { field: "webhook.timeout_ms", .. })));
    }

    fn parse(text: &str) -> Webhook {
        toml::from_str(text).unwrap()
    }

    #[test]
    fn what_a_receiver_needs_is_asked_for_and_nothing_else_is_taken() {
        for (text, problem) in [
            ("", "url is missing"),
            ("format = 'slack'", "url is missing"),
            ("format = 'slack'\nurl_file = 'u'\ntoken_file = 't'", "Slack uses no token"),
            ("format = 'discord'", "url is missing"),
            ("format = 'discord'\nurl_file = 'u'\ntoken_file = 't'", "Discord uses no token"),
            ("format = 'pagerduty'", "integration key"),
            ("format = 'telegram'\nchat_id = -5", "token of the Telegram bot"),
            ("format = 'telegram'\ntoken_file = 't'", "chat_id is missing"),
            ("url = 'https://h/'\nchat_id = '@ops'", "chat_id is for"),
            ("url = 'https://h/'\ntoken_file = 't'\ntoken_env = 'T'", "either token_file"),
        ] {
            let error = parse(text).check().unwrap_err().to_string();
            assert!(error.contains(problem), "{text}: {error}");
        }
        for text in [
            "url = 'https://h/'",
            "format = 'slack'\nurl_file = 'u'",
            "format = 'pagerduty'\ntoken_env = 'KEY'",
            "format = 'telegram'\ntoken_file = 't'\nchat_id = -100123",
        ] {
            assert_eq!(parse(text).check(), Ok(()), "{text}");
        }
    }

    #[test]
    fn a_filter_that_can_match_no_key_gets_a_warning() {
        for text in ["keys = []", "keys = ['osmosis, juno']", "except_keys = ['']"] {
            assert!(parse(text).filter_warning().is_some(), "{text}");
        }
        assert_eq!(parse("keys = ['juno-*']").filter_warning(), None);
    }

    #[test]
    fn secrets_are_read_and_never_shown() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("token");
        std::fs::write(&file, "123456:s3cret-s3cret\n").unwrap();
        let text =
            format!("format = 'telegram'\ntoken_file = {file:?}\nchat_id = 5\nurl = 'http://127.0.0.1:9'");
        let (poster, token) = parse(&text).open().unwrap();
        assert!(!format!("{poster} {poster:?} {token:?}").contains("s3cret"));
        let missing = parse("format = 'pagerduty'\ntoken_env = 'INTERLOCK_NO_SUCH_KEY'").open().unwrap_err();
        assert!(missing.to_string().contains("webhook.token_env: "), "{missing}");
        assert!(missing.to_string().contains("INTERLOCK_NO_SUCH_KEY"), "{missing}");
    }
}
