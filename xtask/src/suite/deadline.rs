//! Ends a job that takes too long, after reporting what it was doing.
//!
//! Without this, one hanging test would block the whole run, and no output would name it. Only the job and the
//! processes that it started are killed.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Child, ExitStatus};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use std::{fs, io, thread};

use rustix::process::{Pid, Signal, kill_process};

/// Waits for the end of `child`. `None`: after `limit`, it was described on standard error and killed, with every
/// process below it.
pub(super) fn wait(child: &mut Child, limit: Duration) -> io::Result<Option<ExitStatus>> {
    let id = child.id();
    let (done, is_done) = channel::<()>();
    let watch = thread::spawn(move || {
        if is_done.recv_timeout(limit) != Err(RecvTimeoutError::Timeout) {
            return false;
        }
        let processes = with_descendants(id);
        let described: String = processes.iter().map(|pid| describe(*pid)).collect();
        eprintln!("\nnot done after {} s; still running, and killed now:\n{described}", limit.as_secs());
        for pid in processes {
            // The process may have ended meanwhile.
            let _ = Pid::from_raw(pid.cast_signed()).map(|pid| kill_process(pid, Signal::KILL));
        }
        true
    });
    let status = child.wait();
    drop(done);
    let is_overdue = watch.join().unwrap_or(true);
    Ok((!is_overdue).then_some(status?))
}

/// This process and every process below it, parents first.
fn with_descendants(of: u32) -> Vec<u32> {
    let mut children: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        if let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok())
            && let Some(parent) = parent(&entry.path())
        {
            children.entry(parent).or_default().push(pid);
        }
    }
    let mut found = vec![of];
    let mut next = 0;
    while let Some(pid) = found.get(next) {
        found.extend(children.remove(pid).unwrap_or_default());
        next += 1;
    }
    found
}

fn parent(process: &Path) -> Option<u32> {
    let status = fs::read_to_string(process.join("status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().parse().ok()
}

/// The command of a process, and where each of its threads waits in the kernel.
fn describe(pid: u32) -> String {
    let process = Path::new("/proc").join(pid.to_string());
    let read = |path: &Path| fs::read_to_string(path).unwrap_or_default().trim().to_owned();
    let command = read(&process.join("cmdline")).replace('\0', " ");
    let mut text = format!("  {pid} {command}\n");
    for thread in fs::read_dir(process.join("task")).into_iter().flatten().flatten() {
        let (name, waits) = (read(&thread.path().join("comm")), read(&thread.path().join("wchan")));
        text += &format!("      {name}: {}\n", if waits == "0" { "runs" } else { &waits });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead as _, BufReader};
    use std::process::{Command, Stdio};

    #[test]
    fn what_hangs_is_ended_with_all_that_it_started() {
        let mut shells = Command::new("sh");
        shells.args(["-c", r#"sh -c "sleep 4000 & echo started; wait" & wait"#]).stdout(Stdio::piped());
        let mut child = shells.spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        assert_eq!(lines.next().unwrap().unwrap(), "started");
        assert_eq!(wait(&mut child, Duration::ZERO).unwrap(), None);
        assert!(lines.next().is_none(), "the pipe closes when the last of them has ended");
    }
}
