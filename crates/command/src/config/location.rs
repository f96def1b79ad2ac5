//! Finds the configuration of a command without `--config`.
//!
//! Operators work in any directory, so theirs may be in the working directory or in their home directory. The
//! configuration of a service never depends on the working directory: a node that is formatted in the wrong directory
//! would start with empty state.

use crate::config::ConfigError;
use std::env;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// Names a configuration file, or a directory with files of the usual names.
pub(crate) const VARIABLE: &str = "INTERLOCK_CONFIG";
const SYSTEM: &str = "/etc/interlock";

/// Which program reads the configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigKind {
    Node,
    Signer,
    Agent,
    Operator,
}

impl ConfigKind {
    /// The usual name of the file.
    pub fn file_name(self) -> &'static str {
        match self {
            Self::Node => "node.toml",
            Self::Signer => "signer.toml",
            Self::Agent => "agent.toml",
            Self::Operator => "operator.toml",
        }
    }

    /// Returns the file to read: `named`, else the file of the variable, else the first that exists in a usual place.
    pub fn path(self, named: Option<&Path>) -> Result<PathBuf, ConfigError> {
        match named {
            Some(path) => Ok(path.to_owned()),
            None => find(self, &Environment::of_this_process()),
        }
    }

    /// The configuration that a command would find, if it has the usual name.
    pub fn present(self) -> Option<PathBuf> {
        let path = self.path(None).ok()?;
        (is_there(&path) && path.file_name()? == self.file_name()).then_some(path)
    }
}

/// The parts of the environment that decide the location.
struct Environment {
    variable: Option<OsString>,
    /// The user's directory for configuration files.
    user: Option<PathBuf>,
    system: PathBuf,
}

impl Environment {
    fn of_this_process() -> Self {
        let set = |name| env::var_os(name).filter(|value| !value.is_empty());
        let absolute = |path: &PathBuf| path.is_absolute();
        let user = set("XDG_CONFIG_HOME").map(PathBuf::from).filter(absolute);
        let user = user.or_else(|| Some(PathBuf::from(set("HOME")?).join(".config")));
        Self { variable: set(VARIABLE), user, system: PathBuf::from(SYSTEM) }
    }
}

fn find(kind: ConfigKind, environment: &Environment) -> Result<PathBuf, ConfigError> {
    let name = kind.file_name();
    if let Some(variable) = &environment.variable {
        // Use this path even if the file is missing: a file in a usual place could belong to another cluster.
        let path = PathBuf::from(variable);
        return Ok(if path.is_dir() { path.join(name) } else { path });
    }
    let mut places = Vec::new();
    if kind == ConfigKind::Operator {
        places.push(PathBuf::from(name));
        places.extend(environment.user.as_ref().map(|user| user.join("interlock").join(name)));
    }
    places.push(environment.system.join(name));
    match places.iter().find(|place| is_there(place)) {
        Some(found) => Ok(found.clone()),
        None => Err(ConfigError::NowhereFound { name, places }),
    }
}

/// True also for a file that cannot be read. Reading it later reports the reason.
fn is_there(path: &Path) -> bool {
    match path.symlink_metadata() {
        Ok(_) => true,
        Err(error) => !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn the_first_place_that_has_one_is_read_and_the_variable_comes_first() {
        let scratch = tempfile::tempdir().unwrap();
        let path = |name: &str| scratch.path().join(name);
        for directory in ["user/interlock", "system", "named"] {
            fs::create_dir_all(path(directory)).unwrap();
        }
        let mut environment =
            Environment { variable: None, user: Some(path("user")), system: path("system") };
        let find = |kind, environment: &_| find(kind, environment).map_err(|error| error.to_string());

        let nowhere = find(ConfigKind::Operator, &environment).unwrap_err();
        for place in ["operator.toml, ", "user/interlock/operator.toml", "system/operator.toml", VARIABLE] {
            assert!(nowhere.contains(place), "{nowhere}");
        }
        let nowhere = find(ConfigKind::Node, &environment).unwrap_err();
        assert!(nowhere.contains("system/node.toml") && !nowhere.contains("user/interlock"), "{nowhere}");

        for (place, kind) in [
            ("system/signer.toml", ConfigKind::Signer),
            ("system/operator.toml", ConfigKind::Operator),
            ("user/interlock/operator.toml", ConfigKind::Operator),
        ] {
            fs::write(path(place), "").unwrap();
            assert_eq!(find(kind, &environment), Ok(path(place)));
        }
        environment.variable = Some(path("named").into());
        assert_eq!(
            find(ConfigKind::Operator, &environment),
            Ok(path("named/operator.toml")),
            "though it is missing"
        );
        environment.variable = Some(path("mine.toml").into());
        assert_eq!(find(ConfigKind::Agent, &environment), Ok(path("mine.toml")));
    }

    /// The next place could have the configuration of another cluster.
    #[test]
    fn a_place_that_cannot_be_read_is_not_skipped() {
        let scratch = tempfile::tempdir().unwrap();
        let path = |name: &str| scratch.path().join(name);
        fs::write(path("file"), "").unwrap();
        std::os::unix::fs::symlink(path("gone"), path("dangling")).unwrap();
        std::os::unix::fs::symlink(path("loop"), path("loop")).unwrap();
        let found =
            ["dangling", "loop/node.toml", "gone", "file/node.toml"].map(|name| is_there(&path(name)));
        assert_eq!(found, [true, true, false, false]);
    }
}
