//! Reads configuration files. Its errors name the file, the field and what to do.
//!
//! The types of the fields belong to the crates that use them, not to this module.

pub mod guard_list;
pub mod location;
pub mod settings;

use crate::error::classify::{may_be_temporary, read_code};
use crate::error::codes::{self, Code};
use interlock_client::{KeptFile, TlsFiles};
use interlock_document as document;
use interlock_proto::{Identity, Role};
use interlock_tls::credentials;
use location::VARIABLE;
use serde::de::DeserializeOwned;
use std::io;
use std::path::{Path, PathBuf};

/// Far above any real configuration. A path given by mistake must not fill the memory.
pub(crate) const MAX_CONFIG_BYTES: u64 = 1024 * 1024;

#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("cannot read the configuration {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error(
        "no configuration is named and none was found: looked for {}; give --config, or set {VARIABLE} to {name} or its \
         directory",
        listed(places)
    )]
    NowhereFound { name: &'static str, places: Vec<PathBuf> },
    #[error("the configuration {} is larger than {MAX_CONFIG_BYTES} bytes", path.display())]
    TooLarge { path: PathBuf },
    #[error("{}: {problem}", path.display())]
    Wrong { path: PathBuf, problem: String },
    #[error("{}: {field}: the directory {} does not exist", path.display(), directory.display())]
    DirectoryMissing { path: PathBuf, field: &'static str, directory: PathBuf },
    #[error("{}: {field}: {} is not a directory", path.display(), directory.display())]
    NotADirectory { path: PathBuf, field: &'static str, directory: PathBuf },
    #[error("{}: {field}: cannot read {}: {source}", path.display(), file.display())]
    FileMissing { path: PathBuf, field: &'static str, file: PathBuf, source: io::Error },
    #[error("{}: {field}: {} is a credential, and systemd gave this process none", path.display(), file.display())]
    NoCredentials { path: PathBuf, field: &'static str, file: PathBuf },
}

impl ConfigError {
    pub fn code(&self) -> &'static Code {
        match self {
            Self::Unreadable { source, .. } => read_code(source, &codes::CONFIG_UNREADABLE),
            Self::NowhereFound { .. } => &codes::CONFIG_UNREADABLE,
            Self::TooLarge { .. } | Self::Wrong { .. } => &codes::CONFIG_WRONG,
            Self::DirectoryMissing { .. } | Self::NotADirectory { .. } => &codes::DIRECTORY_MISSING,
            Self::FileMissing { source, .. } => read_code(source, &codes::FILE_MISSING),
            Self::NoCredentials { .. } => &codes::CREDENTIALS_MISSING,
        }
    }
}

fn listed(places: &[PathBuf]) -> String {
    places.iter().map(|place| place.display().to_string()).collect::<Vec<_>>().join(", ")
}

/// A configuration file that was read. It checks the paths in its fields.
pub struct ConfigFile {
    path: PathBuf,
}

impl ConfigFile {
    pub fn read<T: DeserializeOwned>(path: &Path) -> Result<(Self, T), ConfigError> {
        let text = document::read_text(path, MAX_CONFIG_BYTES).map_err(|source| match source.kind() {
            io::ErrorKind::FileTooLarge => ConfigError::TooLarge { path: path.to_owned() },
            _ => ConfigError::Unreadable { path: path.to_owned(), source },
        })?;
        let file = Self { path: path.to_owned() };
        let value = toml::from_str(&text).map_err(|error| file.wrong(describe(&text, &error)))?;
        Ok((file, value))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory of the file. Relative paths in a configuration start here.
    pub fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }

    /// Replaces a path of the configuration by one that can be opened.
    pub fn resolve(&self, field: &mut PathBuf) {
        *field = credentials::resolve(self.directory(), field);
    }

    /// An error about a value in this file.
    pub fn wrong(&self, problem: String) -> ConfigError {
        ConfigError::Wrong { path: self.path.clone(), problem }
    }

    /// The directory must exist already. A new, empty one would lack the state that the right directory contains.
    pub fn require_directory(&self, field: &'static str, directory: &Path) -> Result<(), ConfigError> {
        let path = || self.path.clone();
        let directory = || directory.to_owned();
        match std::fs::metadata(directory()) {
            Ok(found) if found.is_dir() => Ok(()),
            Ok(_) => Err(ConfigError::NotADirectory { path: path(), field, directory: directory() }),
            Err(source) if may_be_temporary(&source) => {
                Err(ConfigError::FileMissing { path: path(), field, file: directory(), source })
            }
            Err(_) => Err(ConfigError::DirectoryMissing { path: path(), field, directory: directory() }),
        }
    }

    /// The directory may be new, but its parent must exist. Otherwise the disk is probably not mounted.
    pub fn require_parent(&self, field: &'static str, directory: &Path) -> Result<(), ConfigError> {
        match directory.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => self.require_directory(field, parent),
            _ => Ok(()),
        }
    }

    /// The file must be there and readable.
    pub fn require_file(&self, field: &'static str, file: &Path) -> Result<(), ConfigError> {
        let path = self.path.clone();
        let file = file.to_owned();
        if credentials::is_missing(&file) {
            return Err(ConfigError::NoCredentials { path, field, file });
        }
        document::open(&file).map(drop).map_err(|source| ConfigError::FileMissing {
            path,
            field,
            file,
            source,
        })
    }
}

/// Returns the owner of the certificate. It is an error if its role is not one of `roles`.
pub fn check_identity(
    path: &Path,
    tls: &TlsFiles,
    kept: KeptFile,
    roles: &[Role],
) -> Result<Identity, ConfigError> {
    let wrong = |problem| ConfigError::Wrong { path: path.to_owned(), problem };
    let material = tls.load_with(kept).map_err(|error| wrong(error.to_string()))?;
    let identity = material.identity();
    if roles.contains(&identity.role) {
        return Ok(identity.clone());
    }
    let fits: Vec<String> = roles.iter().map(|role| format!("{role:?}").to_lowercase()).collect();
    Err(wrong(format!(
        "tls.cert belongs to {identity}: this file needs a certificate of role {}",
        fits.join(" or ")
    )))
}

/// Checks that the files of `[tls]` exist, so that the error names the field.
pub fn require_tls(file: &ConfigFile, tls: &TlsFiles) -> Result<(), ConfigError> {
    for (field, path) in [("tls.ca", &tls.ca), ("tls.cert", &tls.cert), ("tls.key", &tls.key)] {
        file.require_file(field, path)?;
    }
    Ok(())
}

/// Describes an error on one line, such as `line 3, data_dir: invalid type ...`. The parser's own text has several
/// lines.
fn describe(text: &str, error: &toml::de::Error) -> String {
    let message = error.message().trim_end().replace('\n', "; ");
    let Some(span) = error.span() else { return message };
    let number = text[..span.start.min(text.len())].matches('\n').count() + 1;
    let line = text.lines().nth(number - 1).unwrap_or_default();
    match line.split_once('=') {
        Some((field, _)) => format!("line {number}, {}: {message}", field.trim()),
        None => format!("line {number}: {message}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::codes::Exit;

    #[derive(Debug, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Sample {
        #[allow(dead_code)]
        data_dir: PathBuf,
    }

    fn problem(text: &str) -> String {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("node.toml");
        std::fs::write(&path, text).unwrap();
        ConfigFile::read::<Sample>(&path).map(|_| ()).unwrap_err().to_string()
    }

    #[test]
    fn an_unknown_field_is_named_with_its_line() {
        let message = problem("data_dir = \"d\"\ndata_dri = \"x\"\n");
        assert!(message.contains("node.toml: line 2, data_dri: unknown field `data_dri`"), "{message}");
    }

    #[test]
    fn a_missing_field_and_a_wrong_type_are_named() {
        assert!(problem("").contains("missing field `data_dir`"));
        assert!(problem("data_dir = 3").contains("line 1, data_dir: invalid type"));
    }

    #[test]
    fn a_relative_path_starts_at_the_file() {
        let file = ConfigFile { path: PathBuf::from("etc/node.toml") };
        let mut relative = PathBuf::from("ca.pem");
        let mut absolute = PathBuf::from("/srv/ca.pem");
        file.resolve(&mut relative);
        file.resolve(&mut absolute);
        assert_eq!((relative, absolute), (PathBuf::from("etc/ca.pem"), PathBuf::from("/srv/ca.pem")));
    }

    #[test]
    fn a_directory_that_cannot_be_looked_at_is_not_called_missing() {
        let scratch = tempfile::tempdir().unwrap();
        let (file, looping) = (ConfigFile { path: PathBuf::from("node.toml") }, scratch.path().join("loop"));
        // A link to itself stands for the errors of a volume that does not answer.
        std::os::unix::fs::symlink(&looping, &looping).unwrap();
        let exit = |directory: &Path| file.require_directory("data_dir", directory).unwrap_err().code().exit;
        assert_eq!(exit(&looping), Exit::Failed);
        assert_eq!(exit(&scratch.path().join("gone")), Exit::Usage);
    }

    #[test]
    fn a_file_that_is_too_large_is_never_read_in_part() {
        let padded = |bytes: u64| format!("x = 1\n{}", " ".repeat(usize::try_from(bytes).unwrap() - 6));
        assert!(problem(&padded(MAX_CONFIG_BYTES)).contains("unknown field `x`"));
        assert!(problem(&padded(MAX_CONFIG_BYTES + 1)).contains("is larger than"));
    }
}
