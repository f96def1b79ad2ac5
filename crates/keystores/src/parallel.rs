//! Runs the same work for many items in parallel.

use std::sync::atomic::{AtomicUsize, Ordering};

/// Runs `work` for each item, on all processors. The results have the order of the items.
pub(super) fn on_all_processors<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    on_threads(interlock_host::processors(), items, || (), |(), item| work(item))
}

/// Does the same on a given number of threads, for work that mostly waits. `start` creates the state of each thread.
pub(super) fn on_threads<T: Sync, R: Send, S>(
    threads: usize,
    items: &[T],
    start: impl Fn() -> S + Sync,
    work: impl Fn(&mut S, &T) -> R + Sync,
) -> Vec<R> {
    let threads = threads.min(items.len());
    let next = AtomicUsize::new(0);
    let worker = || {
        let mut state = start();
        let mut results = Vec::new();
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(index) else { return results };
            results.push((index, work(&mut state, item)));
        }
    };
    let mut results: Vec<(usize, R)> = if threads <= 1 {
        worker()
    } else {
        std::thread::scope(|scope| {
            let workers: Vec<_> = (0..threads).map(|_| scope.spawn(worker)).collect();
            let results =
                workers.into_iter().map(|worker| worker.join().expect("no key makes a worker panic"));
            results.flatten().collect()
        })
    };
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}
