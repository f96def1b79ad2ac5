//! Credentials for AWS.
//!
//! Invariant: credentials from the metadata address of an instance or container are used only with
//! [`AwsLogin::Metadata`].

use super::endpoint;
use crate::aws::{in_profile, is_throttling, signature};
use crate::cloud::Variables;
use crate::cloud::form::form_of;
use crate::cloud::service::{Failure, Service, ServiceSettings};
use crate::cloud::session::Session;
use crate::credential::read_private;
use crate::folder::read_text;
use crate::web3signer::Hidden;
use interlock_http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue};
use interlock_http::{Request, StatusCode, secret_header};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zeroize::Zeroizing;

/// Addresses that AWS documents for the credentials of containers. They have no TLS.
const CONTAINERS: [&str; 3] = ["http://169.254.170.2", "http://169.254.170.23", "http://[fd00:ec2::23]"];
const INSTANCE: &str = "http://169.254.169.254";
const INSTANCE_TOKEN: HeaderName = HeaderName::from_static("x-aws-ec2-metadata-token");
const INSTANCE_TOKEN_SECONDS: HeaderName = HeaderName::from_static("x-aws-ec2-metadata-token-ttl-seconds");

/// Where the credentials are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AwsLogin {
    /// Web3Signer's mode `SPECIFIED`.
    Specified { access_key_id: String, secret_access_key: Hidden, session_token: Option<Hidden> },
    /// Web3Signer's mode `ENVIRONMENT`: variables, a web identity token, or the shared file, with the names that AWS
    /// documents.
    Environment,
    /// The role of this instance or container.
    Metadata,
    /// In the format of `~/.aws/credentials`. Only its owner may read it.
    File { path: PathBuf, profile: String },
}

pub(super) struct Credentials<'a> {
    login: &'a AwsLogin,
    region: String,
    variables: Variables<'a>,
    session: Session<signature::Credentials>,
}

/// The answer of a metadata address.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RoleAnswer {
    access_key_id: String,
    secret_access_key: Hidden,
    token: Option<Hidden>,
}

fn copy_secret(text: &Hidden) -> Zeroizing<String> {
    Zeroizing::new(text.as_str().to_owned())
}

impl<'a> Credentials<'a> {
    pub(super) fn new(login: &'a AwsLogin, region: String, variables: Variables<'a>) -> Self {
        Self { login, region, variables, session: Session::default() }
    }

    /// The credentials to use now. Files are read each time, because another program may renew them.
    pub(super) fn current(&self) -> Result<Arc<signature::Credentials>, Failure> {
        match self.login {
            AwsLogin::Specified { access_key_id, secret_access_key, session_token } => {
                Ok(Arc::new(signature::Credentials {
                    access_key_id: access_key_id.clone(),
                    secret_access_key: copy_secret(secret_access_key),
                    session_token: session_token.as_ref().map(copy_secret),
                }))
            }
            AwsLogin::File { path, profile } => {
                let text = read_private(path).map_err(|error| Failure::lasting(error.to_string()))?;
                of_profile(&text, path, profile)
            }
            AwsLogin::Environment => self.of_environment(),
            AwsLogin::Metadata => self.session.get(|| self.of_metadata()),
        }
    }

    /// Call this after AWS reports that the credentials expired. `true`: a retry can get new ones.
    pub(super) fn renew(&self) -> bool {
        matches!(self.login, AwsLogin::Environment | AwsLogin::Metadata) && self.session.end()
    }

    fn of_environment(&self) -> Result<Arc<signature::Credentials>, Failure> {
        let variable = self.variables;
        if let (Some(access_key_id), Some(secret)) =
            (variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"))
        {
            return Ok(Arc::new(signature::Credentials {
                access_key_id,
                secret_access_key: Zeroizing::new(secret),
                session_token: variable("AWS_SESSION_TOKEN").map(Zeroizing::new),
            }));
        }
        if let (Some(file), Some(role)) = (variable("AWS_WEB_IDENTITY_TOKEN_FILE"), variable("AWS_ROLE_ARN"))
        {
            return self.session.get(|| self.assume_role(Path::new(&file), &role));
        }
        let usual =
            || Some(PathBuf::from(variable("HOME")?).join(".aws/credentials")).filter(|path| path.exists());
        let Some(path) = variable("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from).or_else(usual) else {
            return Err(Failure::lasting(
                "the environment has no AWS credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
                 AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, or write ~/.aws/credentials. For the role of this \
                 instance or container, set the authentication mode to METADATA",
            ));
        };
        let text = read_text(&path).map_err(|failure| Failure::lasting(failure.to_string()))?;
        of_profile(&text, &path, &variable("AWS_PROFILE").unwrap_or_else(|| "default".to_owned()))
    }

    /// Gets credentials with the token that Kubernetes or another identity provider writes for this process.
    fn assume_role(&self, file: &Path, role: &str) -> Result<signature::Credentials, Failure> {
        let usual = || endpoint("sts", &self.region);
        let address = (self.variables)("AWS_ENDPOINT_URL_STS").map_or_else(usual, Ok)?;
        let name = (self.variables)("AWS_ROLE_SESSION_NAME").unwrap_or_else(|| "interlock".to_owned());
        let request = || {
            let token = read_text(file).map_err(|failure| Failure::lasting(failure.to_string()))?;
            let fields = [
                ("Action", "AssumeRoleWithWebIdentity"),
                ("Version", "2011-06-15"),
                ("RoleArn", role),
                ("RoleSessionName", &name),
                ("WebIdentityToken", token.trim()),
            ];
            let form = HeaderValue::from_static("application/x-www-form-urlencoded");
            Ok(Request::post("", form_of(&fields)).header(CONTENT_TYPE, form))
        };
        Service::open(&address, ServiceSettings::default())?.ask(request, |status, answer| {
            let answer = std::str::from_utf8(answer).unwrap_or_default();
            let field = |name| element(answer, name);
            let issued = || {
                Some(signature::Credentials {
                    access_key_id: field("AccessKeyId")?.to_owned(),
                    secret_access_key: Zeroizing::new(field("SecretAccessKey")?.to_owned()),
                    session_token: Some(Zeroizing::new(field("SessionToken")?.to_owned())),
                })
            };
            match (status, field("Code")) {
                (StatusCode::OK, _) => {
                    issued().ok_or_else(|| Failure::lasting("this is not an answer of AWS STS"))
                }
                (_, Some(kind @ "IDPCommunicationError")) => Err(Failure::busy(kind)),
                (_, Some(kind)) if is_throttling(kind) => Err(Failure::busy(kind)),
                (_, kind) => Err(Failure::lasting(format!(
                    "{}: the role {role} cannot be assumed with {}: check its trust policy and the token",
                    kind.unwrap_or("refused"),
                    file.display()
                ))),
            }
        })
    }

    fn of_metadata(&self) -> Result<signature::Credentials, Failure> {
        let variable = self.variables;
        let relative =
            || Some(format!("{}{}", CONTAINERS[0], variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")?));
        if let Some(address) = variable("AWS_CONTAINER_CREDENTIALS_FULL_URI").or_else(relative) {
            let service = Service::open(
                &address,
                ServiceSettings { allows_http: is_container_host(&address), ..ServiceSettings::default() },
            )?;
            let request = || {
                let file = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
                let token = match file {
                    Some(file) => Some(
                        read_text(Path::new(&file))
                            .map_err(|failure| Failure::lasting(failure.to_string()))?,
                    ),
                    None => variable("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(Zeroizing::new),
                };
                let request = Request::get("").header(ACCEPT, HeaderValue::from_static("application/json"));
                Ok(match token {
                    Some(token) => request.header(AUTHORIZATION, header(token.trim())?),
                    None => request,
                })
            };
            return service.ask(request, issued);
        }
        let address = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT").unwrap_or_else(|| INSTANCE.to_owned());
        let service =
            Service::open(&address, ServiceSettings { allows_http: true, ..ServiceSettings::default() })?;
        let text = |status, answer: &[u8]| match (status, std::str::from_utf8(answer)) {
            (StatusCode::OK, Ok(text)) => Ok(Zeroizing::new(text.trim().to_owned())),
            _ => Err(Failure::lasting("this instance has no role, or its metadata service is off")),
        };
        let seconds = || HeaderValue::from_static("300");
        let token = service.ask(
            || Ok(Request::put("/latest/api/token", "").header(INSTANCE_TOKEN_SECONDS, seconds())),
            text,
        )?;
        let get = |path: String| Ok(Request::get(path).header(INSTANCE_TOKEN, header(&token)?));
        let path = "/latest/meta-data/iam/security-credentials/";
        let role = service.ask(|| get(path.to_owned()), text)?;
        service.ask(|| get(format!("{path}{}", role.lines().next().unwrap_or_default())), issued)
    }
}

fn header(text: &str) -> Result<HeaderValue, Failure> {
    secret_header(text).map_err(|error| Failure::lasting(error.to_string()))
}

fn is_container_host(address: &str) -> bool {
    let rest = CONTAINERS.iter().filter_map(|base| address.strip_prefix(base));
    rest.into_iter().any(|rest| rest.is_empty() || rest.starts_with(['/', ':']))
}

fn issued(status: StatusCode, answer: &[u8]) -> Result<signature::Credentials, Failure> {
    let issued: Option<RoleAnswer> = serde_json::from_slice(answer).ok().filter(|_| status == StatusCode::OK);
    let issued = issued.ok_or_else(|| Failure::lasting("it issued no credentials"))?;
    Ok(signature::Credentials {
        access_key_id: issued.access_key_id,
        secret_access_key: copy_secret(&issued.secret_access_key),
        session_token: issued.token.as_ref().map(copy_secret),
    })
}

fn of_profile(text: &str, path: &Path, profile: &str) -> Result<Arc<signature::Credentials>, Failure> {
    let missing = || format!("{} has no profile {profile} with credentials", path.display());
    in_profile(text, profile).map(Arc::new).ok_or_else(|| Failure::lasting(missing()))
}

/// The text of the first XML element with this name. The elements that are read here contain no entities.
fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    rest.split_once(&format!("</{name}>")).map(|(value, _)| value.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only texts are compared here. Nothing connects.
    #[test]
    fn a_host_that_only_begins_like_that_of_containers_needs_tls() {
        for base in CONTAINERS {
            for (rest, is_known) in
                [("", true), ("/v1", true), (":80/v1", true), ("9", false), (".example", false)]
            {
                assert_eq!(is_container_host(&format!("{base}{rest}")), is_known, "{base}{rest}");
            }
        }
    }
}
