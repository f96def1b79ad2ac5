//! How a cloud is asked for secrets. Each cloud adds only its addresses, credentials and messages.

use super::service::{Failure, Service};
use super::session::Session;
use super::{Found, Gone, Variables};
use crate::Hidden;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_http::header::AUTHORIZATION;
use interlock_http::{Request, StatusCode, secret_header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use zeroize::Zeroizing;

/// Most pages of a list that are read. Without this limit, a faulty server could send pages forever.
const PAGES_MAX: usize = 100_000;

/// The names on one page of a list, and the cursor of the next page.
pub(super) type Page = (Vec<String>, Option<String>);

pub(super) enum Refusal {
    /// The secret was deleted or disabled.
    Gone,
    /// New credentials may be accepted.
    Expired,
    Throttled,
    Other,
}

pub(super) trait Cloud: Sync + Sized {
    type Credentials: Send + Sync;

    fn connect(&self, variables: Variables<'_>) -> Result<Service, Failure>;
    fn log_in(&self, variables: Variables<'_>) -> Result<Self::Credentials, Failure>;
    fn page(&self, api: &Api<'_, Self>, cursor: Option<&str>) -> Result<Page, Failure>;
    fn read(&self, api: &Api<'_, Self>, name: &str) -> Result<Found<Hidden>, Failure>;
    /// Also returns a text for the operator. It has only the type of the error, whose own text may repeat the request.
    fn refusal(status: u16, answer: &Value) -> (Refusal, String);
}

/// The connections to a cloud, with its credentials. Threads share it.
pub(super) struct Api<'a, C: Cloud> {
    cloud: &'a C,
    pub(super) variables: Variables<'a>,
    pub(super) service: Service,
    session: Session<C::Credentials>,
}

impl<'a, C: Cloud> Api<'a, C> {
    pub(super) fn open(cloud: &'a C, variables: Variables<'a>) -> Result<Self, Failure> {
        Ok(Self { cloud, variables, service: cloud.connect(variables)?, session: Session::default() })
    }

    /// The names of all secrets that match the filters.
    pub(super) fn list(&self) -> Result<Vec<String>, Failure> {
        pages(|cursor| self.cloud.page(self, cursor))
    }

    pub(super) fn ask<T: DeserializeOwned>(
        &self,
        request: impl Fn(&C::Credentials) -> Result<Request, Failure>,
    ) -> Result<Found<T>, Failure> {
        let request = || request(&*self.session.get(|| self.cloud.log_in(self.variables))?);
        self.service.ask(request, |status, answer| {
            if status == StatusCode::OK {
                return Ok(Ok(parse(answer).ok_or("this is not an answer of a service for secrets")?));
            }
            match C::refusal(status.as_u16(), &parse(answer).unwrap_or_default()) {
                (Refusal::Gone, text) => Ok(Err(Gone(format!("{}: {text}", self.service.target)))),
                (Refusal::Expired, text) if self.session.end() => Err(Failure::passing(text)),
                (Refusal::Throttled, text) => Err(Failure::passing(text)),
                (Refusal::Expired | Refusal::Other, text) => Err(text.into()),
            }
        })
    }
}

/// Reads all pages of a list. `next` reads the page at a cursor.
pub(super) fn pages(next: impl Fn(Option<&str>) -> Result<Page, Failure>) -> Result<Vec<String>, Failure> {
    let mut names = Vec::new();
    let mut cursor = None;
    for _ in 0..PAGES_MAX {
        let (page, further) = next(cursor.as_deref())?;
        names.extend(page);
        cursor = further.filter(|cursor| !cursor.is_empty());
        if cursor.is_none() {
            return Ok(names);
        }
    }
    Err("its list of secrets does not end".into())
}

/// Drops the parser's error, because it could quote a secret.
pub(super) fn parse<T: DeserializeOwned>(answer: &[u8]) -> Option<T> {
    serde_json::from_slice(answer).ok()
}

/// The text of a secret that a cloud sends in Base64.
pub(super) fn decoded(secret: &Hidden) -> Found<Hidden> {
    let bytes = BASE64.decode(secret.as_str()).ok().map(Zeroizing::new);
    let text = bytes.and_then(|bytes| std::str::from_utf8(&bytes).ok().map(Hidden::from));
    text.ok_or_else(|| Gone("this secret is not a text".to_owned()))
}

/// Adds an access token, as Google and Azure expect it.
pub(super) fn with_token(request: Request, token: &Hidden) -> Result<Request, Failure> {
    let token = Zeroizing::new(format!("Bearer {}", token.as_str()));
    Ok(request.header(AUTHORIZATION, secret_header(&token)?))
}

/// Reads an answer with an access token of Google or Azure.
pub(super) fn access_token(status: StatusCode, answer: &[u8]) -> Result<Hidden, Failure> {
    #[derive(Deserialize)]
    struct Token {
        #[serde(alias = "accessToken")]
        access_token: Hidden,
    }
    if let (StatusCode::OK, Some(Token { access_token })) = (status, parse(answer)) {
        return Ok(access_token);
    }
    let answer: Value = parse(answer).unwrap_or_default();
    let kind = answer["error"].as_str().unwrap_or("no access token");
    // Microsoft documents the meaning of each number.
    let number =
        answer.pointer("/error_codes/0").map(|number| format!(" (AADSTS{number})")).unwrap_or_default();
    Err(format!("HTTP status {}: {kind}{number}: check the credentials", status.as_u16()).into())
}
