//! Asks for confirmation before changes that cannot be undone. Only a person on a terminal is asked. Scripts have no
//! terminal as stdin, so they continue without a question.

use crate::base::error::CliError;
use crate::base::output;
use clap::Args;
use std::io::{BufRead, IsTerminal as _, Write as _};

#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct ConfirmArgs {
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

impl ConfirmArgs {
    /// Asks if stdin is a terminal. `about` says what the command will do.
    pub(crate) fn confirm(self, about: &str) -> Result<(), CliError> {
        let stdin = std::io::stdin();
        if self.yes || !stdin.is_terminal() { Ok(()) } else { ask(about, stdin.lock()) }
    }

    /// For commands that look like a mistake: without a terminal, `--yes` is required.
    pub(crate) fn require_yes(self, about: &str) -> Result<(), CliError> {
        if self.yes || std::io::stdin().is_terminal() {
            return self.confirm(about);
        }
        Err(CliError::NotConfirmed { about: about.to_owned() })
    }
}

fn ask(about: &str, mut answers: impl BufRead) -> Result<(), CliError> {
    let refused = || CliError::NotConfirmed { about: about.to_owned() };
    output::note(about);
    let mut stderr = std::io::stderr();
    write!(stderr, "Continue? [y/N] ").and_then(|()| stderr.flush()).map_err(|_| refused())?;
    let mut answer = String::new();
    answers.read_line(&mut answer).map_err(|_| refused())?;
    let agreed = ["y", "yes"].contains(&answer.trim().to_lowercase().as_str());
    if agreed { Ok(()) } else { Err(refused()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_yes_is_yes() {
        for (answer, agreed) in
            [("y\n", true), ("Yes\r\n", true), ("\n", false), ("", false), ("no\n", false)]
        {
            assert_eq!(ask("it stays so", answer.as_bytes()).is_ok(), agreed, "{answer:?}");
        }
    }
}
