//! `interlock pki request` and `pki submit`: the owner of a new key asks for a certificate.

use super::args::{PkiRequestArgs, PkiSubmitArgs};
use super::authority::{file_stem, read_file};
use super::parse_identity;
use crate::base::error::{CliError, PkiError};
use crate::base::new_files::{NewFile, create_all, create_directory, replace_all};
use crate::base::output;
use crate::operator::{connect, tls_of};
use interlock_core::text::word;
use interlock_disk::directory_of;
use interlock_tls::{Csr, certificates_in, key_digest_of, new_key};
use serde::Serialize;
use std::path::Path;

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct RequestView {
    owner: String,
    request: String,
    /// Null: the CA has not signed the request yet.
    certificate: Option<String>,
}

pub(super) fn request(args: &PkiRequestArgs) -> Result<(), CliError> {
    let owner = parse_identity(&args.role, &args.name)?;
    let key = new_key().map_err(PkiError::new_request)?;
    let text = Csr::new(&key, &owner).map_err(PkiError::new_request)?.pem();

    let path = args.dir.join(format!("{}.csr", file_stem(&owner)));
    let key_path = path.with_extension("key");
    create_directory(&args.dir).map_err(|source| PkiError::Directory { path: args.dir.clone(), source })?;
    let files = [
        NewFile { path: key_path.clone(), mode: 0o600, text: &key },
        NewFile { path: path.clone(), mode: 0o644, text: &text },
    ];
    create_all(&args.dir, &files).map_err(PkiError::from)?;

    output::note(&format!(
        "created {}, which stays here, and {}; next, an operator runs `interlock pki submit {}`",
        key_path.display(),
        path.display(),
        word(path.file_name().unwrap_or_default().display())
    ));
    let view =
        RequestView { owner: owner.dns_name(), request: path.display().to_string(), certificate: None };
    output::show(args.output, &view, |_| String::new())
}

pub(super) fn read_csr(path: &Path) -> Result<Csr, PkiError> {
    Csr::from_pem(&read_file(path)?)
        .map_err(|source| PkiError::Request { path: path.to_owned(), source: source.into() })
}

/// Writes a certificate beside its request.
pub(super) fn write_beside(request: &Path, certificate: &str) -> Result<std::path::PathBuf, PkiError> {
    let path = request.with_extension("pem");
    // A request may be called `*.pem` itself.
    let path = if path == request { request.with_extension("crt") } else { path };
    replace_all(directory_of(&path), &[NewFile { path: path.clone(), mode: 0o644, text: certificate }])?;
    Ok(path)
}

pub(super) async fn submit(args: &PkiSubmitArgs) -> Result<(), CliError> {
    let requests: Vec<Csr> = args.files.iter().map(|path| read_csr(path)).collect::<Result<_, _>>()?;
    let client = connect(&args.operator).await?;
    let tls = tls_of(&client)?;

    let mut views = Vec::new();
    for (path, csr) in args.files.iter().zip(requests) {
        let mut view = RequestView {
            owner: csr.owner.dns_name(),
            request: path.display().to_string(),
            certificate: None,
        };
        if let Some(pem) = client.submit_request(tls.vouch(&csr).map_err(PkiError::new_request)?).await? {
            let chain = certificates_in(pem.as_bytes()).unwrap_or_default();
            let (owner, _) = tls
                .trust()
                .verify_certificate(&chain)
                .map_err(|source| PkiError::Request { path: path.clone(), source: source.into() })?;
            if file_stem(&owner) != file_stem(&csr.owner)
                || key_digest_of(&chain[0]) != Some(csr.key_digest())
            {
                return Err(CliError::answer("it has the certificate of another request"));
            }
            view.certificate = Some(write_beside(path, &pem)?.display().to_string());
        }

        output::note(&match &view.certificate {
            Some(certificate) => format!("created {certificate}: put it beside the key of {}", csr.owner),
            None => {
                format!("the request of {} waits: repeat this command after `interlock pki sign`", csr.owner)
            }
        });
        views.push(view);
    }
    output::show(args.output, &views, |_| String::new())
}
