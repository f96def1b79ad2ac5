//! `interlock pki sign`: signs the requests that the guard cluster carries, and hands back the certificates.
//!
//! Invariant: each request is checked here, by its signature. A guard node that lies can only hold requests back.

use super::DAY_SECONDS;
use super::args::PkiSignArgs;
use super::authority::{read_authority, read_trust, sign_request};
use crate::base::error::{CliError, PkiError, codes};
use crate::base::new_files::{NewFile, replace_all};
use crate::base::output::{self, table};
use crate::operator::{connect, operator_config, tls_of};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use interlock_client::OperatorClient;
use interlock_proto::{Identity, v1};
use interlock_tls::{Csr, TlsMaterial, Vouched, certificates_in, key_digest_of, new_key, unix_seconds};
use serde::Serialize;
use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

const LOOK_EVERY: Duration = Duration::from_secs(1);
const DELIVERIES_AT_ONCE: usize = 16;

/// Programs rely on the JSON names.
#[derive(Debug, Default, Serialize)]
struct SignView {
    signed: Vec<SignedView>,
    /// One line for each request that was refused, and for each process that does not use a new certificate.
    missing: Vec<String>,
}

#[derive(Debug, Serialize)]
struct SignedView {
    owner: String,
    asked_by: String,
    serial: String,
    expires_at: i64,
}

struct Signing<'a> {
    args: &'a PkiSignArgs,
    client: &'a OperatorClient,
    tls: &'a TlsMaterial,
    /// The digests of the public keys that are signed.
    keys: BTreeSet<[u8; 32]>,
    /// Those that the cluster does not have yet, in PEM.
    undelivered: Vec<String>,
    view: SignView,
}

pub(super) async fn run(args: &PkiSignArgs) -> Result<(), CliError> {
    let client = connect(&args.operator).await?;
    let tls = tls_of(&client)?;
    if let Some(directory) = &args.dir {
        read_authority(directory)?;
        tls.learn(&read_trust(directory)?.lists_beyond(&[]))
            .map_err(|error| PkiError::unreadable(directory, error))?;
    }
    // From each guard node, so that none of them can hide the revocation of an asker.
    client.exchange_revocations().await;

    let (keys, undelivered, view) = Default::default();
    let mut signing = Signing { args, client: &client, tls, keys, undelivered, view };
    for request in signing.list().await?.requests {
        if let Err(why) = signing.sign_carried(&request)? {
            signing.view.missing.push(format!("a request is refused: {why}"));
        }
    }
    signing.deliver().await?;
    if args.all {
        signing.renew_processes().await?;
        signing.renew_own().await?;
    }
    show(args, &signing.view)
}

impl Signing<'_> {
    async fn list(&self) -> Result<v1::ListFleetResponse, CliError> {
        let request = v1::ListFleetRequest { ask_for_requests: self.args.all, ..Default::default() };
        Ok(self.client.list_fleet(request).await?)
    }

    /// The inner error says why the request is refused.
    fn sign_carried(&mut self, request: &v1::CertificateRequest) -> Result<Result<(), String>, CliError> {
        let Vouched { csr, asker, owner, .. } = match self.tls.trust().verify_request(request) {
            Ok(vouched) => vouched,
            Err(error) => return Ok(Err(error.to_string())),
        };
        if !self.keys.insert(csr.key_digest()) {
            return Ok(Ok(()));
        }
        Ok(self.sign(&csr, &owner, &asker)?.map(drop))
    }

    fn sign(
        &mut self,
        csr: &Csr,
        owner: &Identity,
        asker: &Identity,
    ) -> Result<Result<String, String>, CliError> {
        let pem = match (&self.args.dir, &self.args.with) {
            (Some(directory), _) => sign_request(directory, csr, owner, self.args.valid_days)?,
            (None, Some(program)) => sign_with(program, csr, owner)?,
            (None, None) => unreachable!("clap requires one of these options"),
        };

        let chain = certificates_in(pem.as_bytes()).unwrap_or_default();
        let (found, facts) = match self.tls.trust().verify_certificate(&chain) {
            Ok(verified) => verified,
            Err(error) => return Ok(Err(format!("the CA has signed for {owner}, but {error}"))),
        };
        if found != *owner || key_digest_of(&chain[0]) != Some(csr.key_digest()) {
            return Ok(Err(format!(
                "the CA has signed other names or another key than {owner} has asked for"
            )));
        }

        self.undelivered.push(pem.clone());
        self.view.signed.push(SignedView {
            owner: owner.dns_name(),
            asked_by: asker.dns_name(),
            serial: facts.serial,
            expires_at: facts.until_unix_seconds,
        });
        Ok(Ok(pem))
    }

    async fn deliver(&mut self) -> Result<(), CliError> {
        let deliveries =
            stream::iter(self.undelivered.drain(..)).map(|pem| self.client.deliver_certificate(pem));
        Ok(deliveries.buffer_unordered(DELIVERIES_AT_ONCE).try_collect().await?)
    }

    fn is_due(&self, serial: &str, expires_at: i64) -> bool {
        let days_left = (expires_at - unix_seconds(SystemTime::now())).div_euclid(DAY_SECONDS);
        let is_new = self.view.signed.iter().any(|signed| signed.serial == serial);
        !is_new && self.args.within_days.is_none_or(|within| days_left <= i64::from(within))
    }

    /// Looks, signs and looks again, until each process reports a certificate that is not due.
    async fn renew_processes(&mut self) -> Result<(), CliError> {
        let deadline = Instant::now() + Duration::from_secs(self.args.wait);
        loop {
            let mut missing = Vec::new();
            for process in &self.list().await?.processes {
                if let Some(why) = self.renew(process)? {
                    missing.push(format!("{} {} is not renewed: {why}", process.role, process.name));
                }
            }
            self.deliver().await?;

            if missing.is_empty() || Instant::now() >= deadline {
                self.view.missing.extend(missing);
                return Ok(());
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Returns why the process does not use a good certificate yet.
    fn renew(&mut self, process: &v1::Process) -> Result<Option<String>, CliError> {
        let Some(report) = &process.report else {
            let home = process.home.as_ref().map(|home| format!(" in {} on {}", home.state_dir, home.host));
            let home = home.unwrap_or_default();
            return Ok(Some(format!("it does not run{home}, is not connected, or has release 0.4.0")));
        };
        if !self.is_due(&report.certificate_serial, report.certificate_expires_at) {
            return Ok(None);
        }

        let state = match &process.request {
            Some(request) => self
                .sign_carried(request)?
                .err()
                .unwrap_or_else(|| "it has not fetched its certificate".to_owned()),
            None => "it has sent no request".to_owned(),
        };
        Ok(Some(report.certificate_error.clone().unwrap_or(state)))
    }

    /// The key of the caller is made here, so its files are replaced at once.
    async fn renew_own(&mut self) -> Result<(), CliError> {
        let (own, owner) = (self.tls.certificate(), self.tls.identity());
        if !self.is_due(&own.serial, own.until_unix_seconds) {
            return Ok(());
        }
        let key = new_key().map_err(PkiError::new_request)?;
        let pem = match self.sign(&Csr::new(&key, owner).map_err(PkiError::new_request)?, owner, owner)? {
            Ok(pem) => pem,
            Err(why) => {
                self.view.missing.push(why);
                return Ok(());
            }
        };
        self.deliver().await?;

        // A link must stay a link.
        let files = operator_config(&self.args.operator)?.1.tls;
        let [cert, key_file] = [files.cert, files.key].map(|path| path.canonicalize().unwrap_or(path));
        let both = [
            NewFile { path: key_file, mode: 0o600, text: &key },
            NewFile { path: cert.clone(), mode: 0o644, text: &pem },
        ];
        if let Err(error) = replace_all(interlock_disk::directory_of(&cert), &both) {
            self.view.missing.push(format!("{owner} is not renewed: {error}"));
        }
        Ok(())
    }
}

/// Lets another CA sign. The program gets the request on stdin, and the names as arguments.
fn sign_with(program: &Path, csr: &Csr, owner: &Identity) -> Result<String, PkiError> {
    let failed = |reason: String| PkiError::Program { path: program.to_owned(), reason };
    let mut command = Command::new(program);
    command.arg(owner.dns_name()).args(owner.uri_names()).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().map_err(|error| failed(error.to_string()))?;

    // A program that has ended early reports its own cause.
    let _ended = child.stdin.take().map(|mut stdin| stdin.write_all(csr.pem().as_bytes()));
    let output = child.wait_with_output().map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(output.status.to_string()));
    }
    String::from_utf8(output.stdout).map_err(|_| failed("it has printed no PEM".to_owned()))
}

fn show(args: &PkiSignArgs, view: &SignView) -> Result<(), CliError> {
    let rows = view.signed.iter().map(|it| [it.owner.clone(), it.asked_by.clone(), it.serial.clone()]);
    output::show(args.output, view, |_| table(["SIGNED FOR", "ASKED BY", "SERIAL"], rows))?;
    view.missing.iter().for_each(|line| output::note(line));
    if !view.missing.is_empty() {
        let problem = format!("{} certificate(s) signed, {} missing", view.signed.len(), view.missing.len());
        return Err(CliError::new(&codes::CERTIFICATES_PENDING, problem));
    }

    let renewed = if args.all { "; no guard node, signer or agent is left to renew" } else { "" };
    output::note(&format!("{} certificate(s) signed{renewed}", view.signed.len()));
    Ok(())
}
