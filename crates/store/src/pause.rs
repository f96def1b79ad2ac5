//! Test hooks before each lock that several threads use. With them, a test runs code at moments that occur very rarely
//! by chance. They work only in debug builds.

use std::cell::Cell;

thread_local! {
    static MEANWHILE: Cell<Option<Box<dyn FnMut()>>> = const { Cell::new(None) };
}

/// Runs `meanwhile` before each lock that this thread takes, until [`go_on`].
pub fn at_each_lock(meanwhile: impl FnMut() + 'static) {
    MEANWHILE.set(Some(Box::new(meanwhile)));
}

/// Removes the hook of this thread.
pub fn go_on() {
    MEANWHILE.set(None);
}

/// Runs the hook of this thread, if it has one. Call this before taking a lock that several threads use.
pub(crate) fn point() {
    if cfg!(debug_assertions)
        && let Some(mut meanwhile) = MEANWHILE.take()
    {
        // The hook is removed while it runs, because it may take locks itself.
        meanwhile();
        MEANWHILE.set(Some(meanwhile));
    }
}
