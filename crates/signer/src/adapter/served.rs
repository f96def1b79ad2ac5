//! The keys behind one port. Each comes and goes without the others.

use interlock_core::KeyName;
use interlock_host::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A key that stops looks this often whether its requests have ended.
const LOOK_EVERY: Duration = Duration::from_millis(5);

pub(super) struct Served<T>(Arc<Mutex<BTreeMap<String, Arc<T>>>>);

impl<T: Send + Sync> Served<T> {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<T>> {
        self.0.lock().get(name).cloned()
    }

    pub(super) fn matching(&self, is_wanted: impl Fn(&T) -> bool) -> Vec<Arc<T>> {
        self.0.lock().values().filter(|key| is_wanted(key)).cloned().collect()
    }

    /// Serves the key from now until `stop` is true. The future ends with its last request.
    pub(super) fn add(
        &self,
        name: &KeyName,
        key: T,
        mut stop: watch::Receiver<bool>,
    ) -> impl Future<Output = ()> + Send + use<T> {
        let all = Arc::clone(&self.0);
        let name = name.to_string();
        all.lock().insert(name.clone(), Arc::new(key));
        async move {
            drop(stop.wait_for(|stop| *stop).await);
            let key = all.lock().remove(&name);
            while key.as_ref().is_some_and(|key| Arc::strong_count(key) > 1) {
                tokio::time::sleep(LOOK_EVERY).await;
            }
        }
    }
}
