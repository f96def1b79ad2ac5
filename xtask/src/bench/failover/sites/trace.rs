//! Counts the fsyncs and the messages of a process at its system calls.

use std::path::Path;

use interlock_testkit::process::ProcessSpec;

use crate::Outcome;

const SYNCS: [&str; 2] = ["fsync", "fdatasync"];
/// Interlock writes to its sockets with these calls, and to its files with others.
const SENDS: [&str; 3] = ["sendto", "sendmsg", "writev"];

/// A message is one write to a socket. It can have several frames.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(in crate::bench::failover) struct Calls {
    pub(in crate::bench::failover) syncs: f64,
    pub(in crate::bench::failover) messages: f64,
}

/// The process under `strace`, which writes beside the log.
pub(super) fn traced(name: &str, program: &Path, log: &Path) -> ProcessSpec {
    let calls = format!("-etrace={},{}", SYNCS.join(","), SENDS.join(","));
    let options = ["-f", "--seccomp-bpf", "-qqq", "-s0", "-esignal=none", &calls, "-o"];
    let spec = options.into_iter().fold(ProcessSpec::new(name, "strace", log), ProcessSpec::argument);
    spec.argument(log.with_extension("trace")).argument(program)
}

/// All calls so far of the processes with these logs.
pub(super) fn calls<'a>(logs: impl Iterator<Item = &'a Path>) -> Outcome<Calls> {
    let traces = logs.map(|log| std::fs::read_to_string(log.with_extension("trace")));
    Ok(parse(&traces.collect::<Result<Vec<_>, _>>()?.join("\n")))
}

/// A call that another thread interrupts takes two lines. Only the first has its name with a bracket.
fn parse(trace: &str) -> Calls {
    let names = || trace.lines().filter_map(|line| Some(line.split_whitespace().nth(1)?.split_once('(')?.0));
    let count = |calls: &[&str]| names().filter(|name| calls.contains(name)).count() as f64;
    Calls { syncs: count(&SYNCS), messages: count(&SENDS) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_call_counts_once() {
        let trace = "10 fdatasync(3 <unfinished ...>\n11    writev(4, [...], 1) = 60\n10 <... fdatasync resumed>) = 0\n\
                     11 sendto(4, \"\"..., 9, MSG_NOSIGNAL, NULL, 0) = 9\n12 +++ exited with 0 +++\n";
        assert_eq!(parse(trace), Calls { syncs: 1.0, messages: 2.0 });
    }
}
