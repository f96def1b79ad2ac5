//! Signs one block in each slot of a second. Run it on two machines: `slots signer.toml`.
//! Slots are seconds since 1970, so add the key with `--at-height $(date +%s)`.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "it prints its signatures")]

use ed25519_dalek::{Signer as _, SigningKey};
use interlock_lease::{Answer, Lease};
use std::time::{Duration, UNIX_EPOCH};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // A real program loads its key. `public_key` in signer.toml is the public half.
    let key = SigningKey::from_bytes(&[1; 32]);
    let lease = Lease::open(std::env::args().nth(1).ok_or("give the path of signer.toml")?)?;
    loop {
        lease.wait_until_holder().await;
        let slot = UNIX_EPOCH.elapsed()?.as_secs();
        let block = format!("slot {slot}, built by process {}", std::process::id());
        // The chain punishes two blocks for one slot, so the slot is the position.
        while UNIX_EPOCH.elapsed()?.as_secs() == slot {
            match lease.permit([slot, 0, 0], block.as_bytes()).await {
                Answer::Sign => println!("{block}: {}", key.sign(block.as_bytes())),
                Answer::Never(why) | Answer::NotHolder(why) => eprintln!("slot {slot}: {why}"),
                Answer::Retry(why) => {
                    eprintln!("slot {slot}, asking again: {why}");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                }
            }
            break;
        }
        tokio::time::sleep(Duration::from_secs(slot + 1).saturating_sub(UNIX_EPOCH.elapsed()?)).await;
    }
}
