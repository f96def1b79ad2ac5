//! Signature Version 4, which proves to AWS who sent a request.

use crate::Hidden;
use hmac::{Hmac, Mac as _};
use interlock_http::header::{AUTHORIZATION, HeaderName, HeaderValue};
use interlock_http::{TargetError, secret_header};
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use time::OffsetDateTime;
use zeroize::Zeroizing;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const DATE: HeaderName = HeaderName::from_static("x-amz-date");
const SESSION_TOKEN: HeaderName = HeaderName::from_static("x-amz-security-token");

/// Credentials of an AWS user or role. The names are those in the answer of a metadata address.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Credentials {
    pub(crate) access_key_id: String,
    pub(crate) secret_access_key: Hidden,
    /// Only temporary credentials have one.
    #[serde(rename = "Token")]
    pub(crate) session_token: Option<Hidden>,
}

/// A service in a region.
pub(crate) struct Endpoint<'a> {
    /// The name that AWS uses for the service in credentials.
    pub(crate) service: &'a str,
    pub(crate) region: &'a str,
    /// As in the header `Host`.
    pub(crate) host: &'a str,
}

impl Endpoint<'_> {
    /// Returns the headers that a POST to the path `/` lacks, including the signature.
    pub(crate) fn sign(
        &self,
        headers: &[(HeaderName, HeaderValue)],
        body: &str,
        credentials: &Credentials,
        now: OffsetDateTime,
    ) -> Result<Vec<(HeaderName, HeaderValue)>, TargetError> {
        let date = format!("{:04}{:02}{:02}", now.year(), u8::from(now.month()), now.day());
        let at = format!("{date}T{:02}{:02}{:02}Z", now.hour(), now.minute(), now.second());
        let mut added = vec![(DATE, secret_header(&at)?)];
        if let Some(token) = &credentials.session_token {
            added.push((SESSION_TOKEN, secret_header(token.as_str())?));
        }
        let text = |(name, value): &(HeaderName, HeaderValue)| {
            (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned())
        };
        let mut headers: Vec<_> = headers.iter().chain(&added).map(text).collect();
        headers.push(("host".to_owned(), self.host.to_owned()));
        headers.sort();
        let names: Vec<&str> = headers.iter().map(|(name, _)| name.as_str()).collect();
        let names = names.join(";");
        let lines: String = headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
        let request = format!("POST\n/\n\n{lines}\n{names}\n{}", hex_digest(body));
        let scope = format!("{date}/{}/{}/aws4_request", self.region, self.service);
        let to_sign = format!("{ALGORITHM}\n{at}\n{scope}\n{}", hex_digest(&request));

        let secret = Zeroizing::new(format!("AWS4{}", credentials.secret_access_key.as_str()));
        let parts = [&date, self.region, self.service, "aws4_request", &to_sign];
        let signature = parts.into_iter().fold(secret.as_bytes().to_vec(), |key, part| mac(&key, part));
        let authorization = format!(
            "{ALGORITHM} Credential={}/{scope}, SignedHeaders={names}, Signature={}",
            credentials.access_key_id,
            hex::encode(signature)
        );
        added.push((AUTHORIZATION, secret_header(&authorization)?));
        Ok(added)
    }
}

fn hex_digest(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("a key of any length is taken");
    mac.update(text.as_bytes());
    mac.finalize().into_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_http::header::CONTENT_TYPE;

    /// botocore 1.45 made the expected signatures, from the same request.
    #[test]
    fn a_request_is_signed_as_by_others() {
        let headers = [
            (CONTENT_TYPE, HeaderValue::from_static("application/x-amz-json-1.1")),
            (HeaderName::from_static("x-amz-target"), HeaderValue::from_static("TrentService.Sign")),
        ];
        let kms = Endpoint { service: "kms", host: "127.0.0.1:8443", region: "eu-central-1" };
        let now = OffsetDateTime::from_unix_timestamp(1_772_600_767).unwrap();
        for (token, names, signature) in [
            (
                None,
                "content-type;host;x-amz-date;x-amz-target",
                "0164a49ae8cc3d17c6a71dc0cf099627c19e9b334926f7c471eae04c7ba96281",
            ),
            (
                Some("a-session-token"),
                "content-type;host;x-amz-date;x-amz-security-token;x-amz-target",
                "07d8ebb26341bb789a02555d84cfe3b7b66d196ab512e26ed45b853812330e8f",
            ),
        ] {
            let credentials = Credentials {
                access_key_id: "AKIDEXAMPLE".to_owned(),
                secret_access_key: "a-secret-key".into(),
                session_token: token.map(Hidden::from),
            };
            let added = kms.sign(&headers, r#"{"KeyId":"k"}"#, &credentials, now).unwrap();
            assert_eq!(added[0].1, "20260304T050607Z");
            let expected = format!(
                "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20260304/eu-central-1/kms/aws4_request, \
                 SignedHeaders={names}, Signature={signature}"
            );
            assert_eq!(added.last().unwrap().1, expected);
            assert!(!format!("{added:?}").contains("a-se"), "{added:?}");
        }
    }
}
