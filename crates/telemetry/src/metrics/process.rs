//! Values that the operating system reports about this process, with the usual Prometheus names.

use crate::metrics::{Kind, Page};
use std::fs::read_to_string;

fn max_fds() -> Option<u64> {
    let limits = read_to_string("/proc/self/limits").ok()?;
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Adds the process's families. A value that cannot be read is omitted, never zero.
pub fn show(page: &mut Page) {
    let stat = read_to_string("/proc/self/stat").unwrap_or_default();
    // The command name in parentheses may contain any characters. The fields after it are numbers.
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    // The first of these fields has number 3. Fields 14 and 15 are the ticks in user and kernel mode, 20 the threads,
    // 24 the pages.
    let field = |number: usize| fields.get(number - 3).and_then(|text| text.parse::<u64>().ok());
    let resident_bytes = field(24).map(|pages| pages * rustix::param::page_size() as u64);
    let open_fds = std::fs::read_dir("/proc/self/fd").ok().map(|open| open.count() as u64);
    let gauges = [
        ("process_resident_memory_bytes", "Memory in use, in bytes.", resident_bytes),
        ("process_open_fds", "Open file descriptors.", open_fds),
        ("process_max_fds", "Limit of open file descriptors.", max_fds()),
        ("process_threads", "Threads of the operating system.", field(20)),
    ];
    for (name, help, value) in gauges {
        page.family(name, Kind::Gauge, help);
        value.into_iter().for_each(|value| page.sample(&[], value));
    }
    page.family("process_cpu_seconds_total", Kind::Counter, "Processor time used, in seconds.");
    if let (Some(user), Some(kernel)) = (field(14), field(15)) {
        page.sample(&[], (user + kernel) as f64 / rustix::param::clock_ticks_per_second() as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_is_read() {
        let mut page = Page::default();
        show(&mut page);
        let text = page.into_text();
        let value = |name: &str| -> f64 {
            text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect(name)
        };
        assert!(value("process_resident_memory_bytes") > 1024.0 * 1024.0, "{text}");
        assert!(value("process_open_fds") > 2.0 && value("process_threads") > 0.0, "{text}");
        assert!(value("process_max_fds") >= value("process_open_fds"), "{text}");
        assert!(value("process_cpu_seconds_total") >= 0.0, "{text}");
    }
}
