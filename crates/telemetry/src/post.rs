//! One HTTP POST with JSON, over TLS unless it stays on this machine. Each post uses its own connection, because posts
//! are rare.

use interlock_http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue};
use interlock_http::{Client, HttpError, Request, Settings, StatusCode, Target, secret_header};
use std::path::Path;
use std::time::Duration;

pub use interlock_http::TargetError;

/// Longest answer that is read, in bytes.
const ANSWER_BYTES_MAX: usize = 4_096;

#[derive(Debug, thiserror::Error)]
pub enum PostError {
    /// There was no answer.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The server answered with an error. Redirects are not followed.
    #[error("it answered {status}")]
    Refused {
        status: StatusCode,
        /// How long the server asks to wait before the next post.
        retry_after: Option<Duration>,
        /// The start of the answer. It is not part of the error text, because it may repeat a secret.
        body: String,
    },
}

impl PostError {
    /// Whether the same post may succeed later.
    pub fn may_pass(&self) -> bool {
        match self {
            Self::Refused { status, .. } => {
                status.is_server_error() || matches!(status.as_u16(), 408 | 425 | 429)
            }
            Self::Http(_) => true,
        }
    }
}

/// The target of posts. Only scheme, host and port are shown, because webhook paths are secret.
#[derive(Debug, derive_more::Display)]
#[display("{}", self.client)]
pub struct Poster {
    client: Client,
    headers: Vec<(HeaderName, HeaderValue)>,
}

#[derive(Debug, Clone)]
pub struct Options<'a> {
    /// PEM file with the CAs for the server's certificate. Default: the CAs that this machine trusts.
    pub authorities: Option<&'a Path>,
    /// Sent as `Authorization: Bearer ...`.
    pub token: Option<&'a str>,
    /// Allows plain HTTP to other machines.
    pub allow_http: bool,
    /// Longest time for one post, from the connection to the answer.
    pub timeout: Duration,
}

/// Checks an address without connecting.
pub fn check(url: &str, allow_http: bool) -> Result<(), TargetError> {
    Target::private(url, allow_http).map(drop)
}

impl Poster {
    /// Parses the address and, for https, reads the CAs.
    pub fn new(url: &str, options: &Options<'_>) -> Result<Self, TargetError> {
        let target = Target::private(url, options.allow_http)?;
        let mut headers = vec![(CONTENT_TYPE, HeaderValue::from_static("application/json"))];
        if let Some(token) = options.token {
            headers.push((AUTHORIZATION, secret_header(&format!("Bearer {token}"))?));
        }
        let settings = Settings {
            authorities: options.authorities,
            certificate: None,
            timeout: options.timeout,
            answer_bytes_max: ANSWER_BYTES_MAX,
            reuse: false,
        };
        Ok(Self { client: Client::new(target, &settings)?, headers })
    }

    #[must_use]
    pub fn with_headers(self, headers: Vec<(HeaderName, HeaderValue)>) -> Self {
        Self { headers: [self.headers, headers].concat(), ..self }
    }

    /// Posts JSON once. After an error, the post may have arrived anyway.
    pub async fn post_json(&self, body: Vec<u8>) -> Result<(), PostError> {
        self.send(Request::post("", body)).await
    }

    /// Requests the address once, for a server that takes no posts.
    pub async fn get(&self) -> Result<(), PostError> {
        self.send(Request::get("")).await
    }

    /// Connects as for a post, but sends no request.
    pub async fn connect(&self) -> Result<(), PostError> {
        Ok(self.client.check_connection().await?)
    }

    async fn send(&self, mut request: Request) -> Result<(), PostError> {
        for (name, value) in &self.headers {
            request = request.header(name.clone(), value.clone());
        }
        let answer = self.client.send(request).await?;
        if answer.status.is_success() {
            return Ok(());
        }
        // If the body is too long or incomplete, only the status matters.
        let body = answer.body.unwrap_or_default();
        let body = String::from_utf8_lossy(&body).into_owned();
        Err(PostError::Refused { status: answer.status, retry_after: answer.retry_after, body })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    #[test]
    fn nothing_secret_is_shown() {
        let options = Options {
            authorities: None,
            token: Some("t0ken"),
            allow_http: false,
            timeout: Duration::from_secs(1),
        };
        let poster = Poster::new("http://127.0.0.1:9/services/s3cret?key=s3cret", &options).unwrap();
        assert_eq!(poster.to_string(), "http://127.0.0.1:9/...");
        assert!(!format!("{poster:?}").contains("s3cret") && !format!("{poster:?}").contains("t0ken"));
    }

    #[tokio::test]
    async fn a_redirect_and_a_refusal_are_failures_and_only_some_may_pass() {
        for (code, may_pass) in [(302, false), (404, false), (429, true), (503, true)] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("http://{}/", listener.local_addr().unwrap());
            tokio::spawn(async move {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut some = [0; 1024];
                let _request_bytes = stream.read(&mut some).await.unwrap();
                let answer = format!(
                    "HTTP/1.1 {code} x\r\nLocation: /elsewhere\r\nRetry-After: 7\r\nContent-Length: 4\r\n\r\nwhy?"
                );
                stream.write_all(answer.as_bytes()).await.unwrap();
                // The other side must read before this end closes.
                let _closed = stream.read(&mut some).await;
            });
            let options = Options {
                authorities: None,
                token: None,
                allow_http: false,
                timeout: Duration::from_secs(20),
            };
            let error = Poster::new(&url, &options).unwrap().post_json(b"{}".to_vec()).await.unwrap_err();
            assert_eq!(error.may_pass(), may_pass, "{code}");
            let PostError::Refused { status, retry_after, body } = error else { panic!("{error}") };
            let expected = (code, Some(Duration::from_secs(7)), "why?");
            assert_eq!((status.as_u16(), retry_after, body.as_str()), expected);
        }
    }
}
