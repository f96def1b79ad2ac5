//! Limits the resources of a running process, so that they run out while it works.

use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

use super::{Process, ProcessError};

impl Process {
    /// Limits the number of open files, and returns the old limit. Open files stay open, even above the limit, but the
    /// process cannot open more. Its hard limit does not change.
    pub fn limit_open_files(&mut self, count: u64) -> Result<u64, ProcessError> {
        self.must_run()?;
        let limit = Rlimit { current: Some(count), maximum: getrlimit(Resource::Nofile).maximum };
        let before = prlimit(Some(Pid::from_child(&self.child)), Resource::Nofile, limit);
        let before = before.map_err(|errno| self.system_error("limit its open files", errno.into()))?;
        // Without a limit.
        Ok(before.current.unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use crate::process::ProcessSpec;

    #[test]
    fn a_process_that_has_all_it_may_have_opens_nothing_more() {
        let directory = tempfile::tempdir().unwrap();
        let spec = ProcessSpec::new("opening", "sh", directory.path().join("opening.log"))
            .argument("-c")
            .argument("while : < /dev/null; do :; done");
        let mut process = spec.start().unwrap();
        let before = process.limit_open_files(3).unwrap();
        assert!(before > 3, "{before}");
        let ended = crate::wait::wait_until("its end", std::time::Duration::from_secs(30), || match process
            .exit_status()
            .unwrap()
        {
            Some(status) => crate::wait::Seen::Done(status),
            None => crate::wait::Seen::Pending("it opens files".to_owned()),
        });
        assert!(!ended.unwrap().success());
        assert!(process.limit_open_files(before).is_err(), "it has ended");
    }
}
