//! Calls the functions of the script, which reach the machines.

use super::error::TaskError;
use crate::fleet::script::{NotPlain, plain_line};
use std::path::PathBuf;
use std::process::Stdio;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

pub(super) struct Shell {
    pub(super) script: PathBuf,
}

/// An argument of a function.
#[derive(Clone, Copy)]
pub(super) enum Word<'a> {
    /// The shell of the host reads it, so it must be plain.
    Remote(&'a str),
    /// The function quotes it.
    Quoted(&'a str),
}

impl Shell {
    /// Returns what the function printed.
    pub(super) async fn call(
        &self,
        function: &'static str,
        host: &str,
        words: &[&str],
    ) -> Result<String, TaskError> {
        let words: Vec<_> = words.iter().copied().map(Word::Remote).collect();
        self.call_with(function, host, &words, "").await
    }

    pub(super) async fn call_with(
        &self,
        function: &'static str,
        host: &str,
        words: &[Word<'_>],
        input: &str,
    ) -> Result<String, TaskError> {
        let mut command = self.command(function);
        if host.starts_with('-') {
            return Err(NotPlain(host.to_owned()).into());
        }
        for word in [Word::Remote(host)].iter().chain(words) {
            match *word {
                Word::Remote(text) => command.arg(plain_line(&[text.to_owned()])?),
                Word::Quoted(text) => command.arg(text),
            };
        }

        let failed = |error| TaskError::file(&self.script, error);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(failed)?;
        let mut stdin = child.stdin.take().expect("it is a pipe");
        let write = async move { stdin.write_all(input.as_bytes()).await };
        let (written, ended) = tokio::join!(write, child.wait_with_output());

        let ended = ended.map_err(failed)?;
        if !ended.status.success() || written.is_err() {
            return Err(TaskError::Call { host: host.to_owned(), function });
        }
        Ok(String::from_utf8_lossy(&ended.stdout).into_owned())
    }

    /// Planned work pages no one. The function itself reports a failure, which stops no task.
    pub(super) async fn announce(&self, time: &str, reason: &str, key: &str) {
        let _reported =
            self.command("announce").args(["--for", time, "--reason", reason, "--", key]).status().await;
    }

    fn command(&self, function: &str) -> Command {
        let mut command = Command::new("sh");
        command.arg(&self.script).args(["--call", function]);
        command
    }
}

/// Works on all machines at the same time. A failure on one does not interrupt the others.
pub(super) async fn each<I, T, E>(
    items: impl IntoIterator<Item = I>,
    work: impl AsyncFn(I) -> Result<T, E>,
) -> Result<Vec<T>, E> {
    futures::future::join_all(items.into_iter().map(|item| work(item))).await.into_iter().collect()
}
