//! A validator for `interlock chaos run --library --program`: it reads one `HEIGHT ROUND STEP BLOCK` per line.
#![allow(clippy::print_stdout, reason = "it prints its answers")]

use ed25519_dalek::{Signer as _, SigningKey};
use interlock_lease::{Answer, Lease};
use std::time::Duration;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // A real program loads its key.
    let key = SigningKey::from_bytes(&[1; 32]);
    let lease = Lease::open(std::env::var("INTERLOCK_SIGNER_CONFIG")?)?;
    let (sender, mut requests) = tokio::sync::mpsc::unbounded_channel();
    std::thread::spawn(move || std::io::stdin().lines().try_for_each(|line| sender.send(line)));
    loop {
        // In the loop that signs: if this loop hangs, the lease moves to the standby.
        lease.set_healthy(true);
        let Ok(request) = tokio::time::timeout(Duration::from_secs(1), requests.recv()).await else {
            continue;
        };
        let Some(request) = request.transpose()? else { break };
        let [height, round, step, block] = request.split(' ').collect::<Vec<_>>()[..] else {
            return Err("expected HEIGHT ROUND STEP BLOCK".into());
        };
        let message = format!("vote/{height}/{round}/{step}/{block}").into_bytes();
        match lease.permit([height.parse()?, round.parse()?, step.parse()?], &message).await {
            Answer::Sign => println!("signed {request} {} {}", hex::encode(&message), key.sign(&message)),
            Answer::Never(why) | Answer::NotHolder(why) | Answer::Retry(why) => {
                println!("refused {request} {why}")
            }
        }
    }
    lease.close().await;
    Ok(())
}
