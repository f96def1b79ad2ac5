//! `interlock pki renew --all`: renews all certificates, and writes the script that copies them to their machines.

use crate::base::error::{CliError, PkiError};
use crate::base::new_files::{NewFile, replace_all};
use crate::base::output;
use crate::commands::pki::{self, args::PkiRenewArgs};
use crate::fleet::script::{Script, Task};
use interlock_core::text::word;
use std::path::Path;

pub(crate) async fn renew_all(args: &PkiRenewArgs) -> Result<(), CliError> {
    let issuing = pki::Issuing::begin(&args.dir, None).await;
    let renewals = pki::renew_all(args)?;
    let count = renewals.count();
    output::note(&format!(
        "renewed {count} certificate(s); the old ones are still valid; no restart is necessary"
    ));
    if count > 0 {
        write_script(&args.dir, &renewals.valid)?;
    }
    renewals.show(args.output)?;
    issuing.finish(&renewals.views).await
}

/// The script names all valid owners, because an earlier renewal may not have reached its machine yet.
fn write_script(directory: &Path, owners: &[String]) -> Result<(), CliError> {
    let mut script = Script::default();
    script.set_words("owners", owners);
    let text = script
        .render(Task::Certificates)
        .map_err(|error| crate::base::input_file::wrong(directory, &error))?;

    let path = directory.join("install-renewed");
    replace_all(directory, &[NewFile { path: path.clone(), mode: 0o644, text: &text }])
        .map_err(PkiError::from)?;
    output::note(&format!("to copy them, run: sh {}", word(path.display())));
    Ok(())
}
