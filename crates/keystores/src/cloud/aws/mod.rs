//! Keys in AWS Secrets Manager.

mod credentials;

use super::api::{Api, Cloud, Page, Refusal, decoded};
use super::service::{Failure, READING, Service};
use super::{Found, Variables};
use crate::Hidden;
use crate::aws::api::{self, error_type, explain, is_throttling};
use crate::aws::signature::{Credentials, Endpoint};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::path::PathBuf;

/// Longest page of a list.
const PAGE: u32 = 100;
const PERMISSIONS: &str = "allow secretsmanager:GetSecretValue for the secrets, secretsmanager:ListSecrets to load all \
                           of them, and kms:Decrypt for their own key";

/// `[ethereum.aws_secrets]`: all secrets of AWS Secrets Manager that match the filters.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AwsSecrets {
    /// Absent: the environment names it.
    pub region: Option<String>,
    /// Address of an endpoint, instead of that of the region.
    pub endpoint: Option<String>,
    /// File in the format of `~/.aws/credentials`; absent: the environment has the credentials.
    pub credentials_file: Option<PathBuf>,
    /// Section of `credentials_file`.
    pub profile: Option<String>,
    /// Uses the role of this instance or container, from its metadata address.
    pub metadata: bool,
    /// Names of secrets begin with one of these.
    pub prefixes: Vec<String>,
    /// Names of their tags begin with one of these.
    pub tag_names: Vec<String>,
    /// Values of their tags begin with one of these.
    pub tag_values: Vec<String>,
    /// ID and secret of an access key, from command-line options or a key configuration file.
    #[serde(skip)]
    pub access_key: Option<(String, Hidden)>,
    /// Belongs to a temporary access key.
    #[serde(skip)]
    pub session_token: Option<Hidden>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct List {
    secret_list: Vec<Listed>,
    next_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Secret {
    secret_string: Option<Hidden>,
    secret_binary: Option<Hidden>,
}

impl Cloud for AwsSecrets {
    type Credentials = Credentials;

    fn connect(&self, variables: Variables<'_>) -> Result<Service, Failure> {
        let usual = || endpoint("secretsmanager", &self.region(variables));
        Service::open(&self.endpoint.clone().map_or_else(usual, Ok)?, &READING)
    }

    fn log_in(&self, variables: Variables<'_>) -> Result<Credentials, Failure> {
        self.credentials(variables)
    }

    fn page(&self, api: &Api<'_, Self>, cursor: Option<&str>) -> Result<Page, Failure> {
        let filters =
            [("name", &self.prefixes), ("tag-key", &self.tag_names), ("tag-value", &self.tag_values)];
        let filters = filters.into_iter().filter(|(_, values)| !values.is_empty());
        let filters: Value = filters.map(|(key, values)| json!({ "Key": key, "Values": values })).collect();
        let mut question = json!({ "MaxResults": PAGE, "Filters": filters });
        if let Some(cursor) = cursor {
            question["NextToken"] = cursor.into();
        }
        let list: List = self.ask(api, "secretsmanager.ListSecrets", &question)??;
        Ok((list.secret_list.into_iter().map(|secret| secret.name).collect(), list.next_token))
    }

    fn read(&self, api: &Api<'_, Self>, name: &str) -> Result<Found<Hidden>, Failure> {
        match self.ask(api, "secretsmanager.GetSecretValue", &json!({ "SecretId": name }))? {
            Ok(Secret { secret_string: Some(text), .. }) => Ok(Ok(text)),
            Ok(Secret { secret_binary, .. }) => {
                Ok(decoded(&secret_binary.ok_or("the answer has no secret")?))
            }
            Err(gone) => Ok(Err(gone)),
        }
    }

    fn refusal(status: u16, answer: &Value) -> (Refusal, String) {
        let kind = error_type(answer);
        let (refusal, remedy) = match kind.as_str() {
            "ResourceNotFoundException" => {
                (Refusal::Gone, Some("this account and region have no such secret, or it has no value"))
            }
            "InvalidRequestException" => {
                (Refusal::Gone, Some("check the secret: it may be scheduled for deletion"))
            }
            "ExpiredTokenException" | "ExpiredToken" => (Refusal::Expired, None),
            "AccessDeniedException" => (Refusal::Other, Some(PERMISSIONS)),
            "DecryptionFailure" => (Refusal::Other, Some("allow kms:Decrypt for the key of this secret")),
            kind if is_throttling(kind) => (Refusal::Throttled, None),
            _ => (Refusal::Other, None),
        };
        (refusal, explain(status, &kind, remedy))
    }
}

impl AwsSecrets {
    fn region(&self, variables: Variables<'_>) -> String {
        let region = self.region.clone().or_else(|| variables("AWS_REGION"));
        region.or_else(|| variables("AWS_DEFAULT_REGION")).unwrap_or_default()
    }

    fn ask<T: DeserializeOwned>(
        &self,
        api: &Api<'_, Self>,
        operation: &'static str,
        question: &Value,
    ) -> Result<Found<T>, Failure> {
        let region = &self.region(api.variables);
        let service = Endpoint { service: "secretsmanager", region, host: &api.service.target.authority() };
        api.ask(|credentials| Ok(service.request(operation, question, credentials)?))
    }
}

/// The public endpoint of a service in a region.
fn endpoint(service: &str, region: &str) -> Result<String, Failure> {
    match api::endpoint(service, region) {
        Some((_, address)) => Ok(address),
        None if region.is_empty() => Err("the AWS region is missing: configure it, or set AWS_REGION".into()),
        None => Err(format!("{region} is not an AWS region such as eu-central-1").into()),
    }
}

#[cfg(test)]
pub(super) mod tests;
