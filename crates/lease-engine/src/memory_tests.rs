//! A signer that restarts.

use super::*;
use interlock_client::memory::FILE;
use interlock_core::{ClusterId, KeyId};
use interlock_disk::{SimDisk, replace_file};

const CLUSTER: ClusterId = ClusterId([1; 16]);
const KEY: KeyId = KeyId([2; 32]);

#[tokio::test]
async fn the_next_process_reads_a_stop_and_a_damaged_file_is_no_empty_one() {
    let (disk, state_dir): (Arc<dyn Disk>, _) = (Arc::new(SimDisk::new()), Path::new("/"));
    let lock = Arc::new(disk.lock(Path::new("/lock")).unwrap());
    let open = |is_stopped| {
        MemoryFile::open(Arc::clone(&disk), state_dir, &lock, move |memory| {
            memory.learn_stop(KEY, CLUSTER, is_stopped)
        })
    };

    open(true).save_at_end().await;
    let next = open(false);
    assert!(next.at_start.0[&KEY].is_stopped);
    next.save_at_end().await;
    assert_eq!(KeyMemory::read(&*disk, state_dir).unwrap(), KeyMemory::default());

    replace_file(&*disk, &state_dir.join(FILE), b"damaged").unwrap();
    KeyMemory::read(&*disk, state_dir).unwrap_err();
}
