//! A permit through the local API, and one through the library.
//!
//! Both keys have the same guard cluster and the same disk, and ask in turn. So the difference is the cost of HTTP and
//! of the second process.

use crate::guard::Guard;
use crate::options::Options;
use crate::servers::Server;
use crate::site::Site;
use crate::slow_sync::Syncs;
use crate::{Outcome, say};
use interlock_lease::{Answer, Lease};
use interlock_testkit::http;
use interlock_testkit::percentile::percentile;
use interlock_testkit::process::run_to_end;
use interlock_testkit::wait::{Seen, wait_until};
use serde_json::json;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(60);
/// Permits of each kind in one round. One more round comes first, and does not count.
const PERMITS_PER_ROUND: usize = 400;
/// As long as a vote of CometBFT.
const MESSAGE: [u8; 120] = [7; 120];

/// Prints one line of JSON.
pub(crate) async fn run(options: &Options) -> Outcome<()> {
    let directory = tempfile::tempdir_in(&options.directory)?;
    let site = Site::loopback();
    let guard = Guard::start(&site, &options.interlock, directory.path(), Syncs::Untouched).await?;
    let address: SocketAddr = site.address(0)?.parse()?;
    let config = enroll(&guard, "api", &format!("[generic]\nlisten = \"{address}\"\n"))?;
    let arguments = ["signer", "start", "--config", &config.to_string_lossy()].map(str::to_owned);
    let _signer =
        Server::start((&site, 0), "api", &options.interlock, &arguments, directory.path(), Syncs::Untouched)?;
    wait_until("the lease of the local API", PATIENCE, || {
        match post(address, "lease", &json!({"program": "bench"})) {
            Ok(()) => Seen::Done(()),
            Err(error) => Seen::Pending(error.to_string()),
        }
    })?;
    let lease = Lease::open(enroll(&guard, "library", "")?)?;
    tokio::time::timeout(PATIENCE, lease.wait_until_holder()).await?;
    say("asking for permits");
    let mut library = Vec::new();
    let mut local_api = Vec::new();
    for height in (1..).take((options.rounds + 1) * PERMITS_PER_ROUND) {
        let started = Instant::now();
        match lease.permit([height, 0, 0], &MESSAGE).await {
            Answer::Sign => library.push(started.elapsed().as_micros()),
            refused => return Err(format!("the library answered {refused:?}").into()),
        }
        let started = Instant::now();
        // With a new connection each time, like the examples in Python and curl.
        post(
            address,
            "permit",
            &json!({"program": "bench", "position": [height], "bytes": hex::encode(MESSAGE)}),
        )?;
        local_api.push(started.elapsed().as_micros());
    }
    lease.close().await;
    let [library, local_api] = [&library, &local_api].map(|times| &times[PERMITS_PER_ROUND..]);
    let row = |times| json!({"p50_us": percentile(times, 50), "p99_us": percentile(times, 99)});
    let extra_us = percentile(local_api, 50).cast_signed() - percentile(library, 50).cast_signed();
    let figure = json!({
        "figure": "permit", "permits": library.len(), "library": row(library), "local_api": row(local_api),
        "extra_p50_us": extra_us,
    });
    println!("{figure}");
    Ok(())
}

/// Adds a key with one signer, both called `name`. Returns the configuration of that signer.
fn enroll(guard: &Guard, name: &str, sections: &str) -> Outcome<PathBuf> {
    let files = &guard.files;
    let mut add = Command::new(&files.program);
    add.args(["key", "add", "--protocol", "generic", "--public-key", "01", "--never-signed"]);
    add.args(["--name", name, "--chain-id", name, "--signer", name, "--config"]);
    run_to_end(add.arg(files.write_operator("bench", &guard.members)?))?;
    let sections = format!(
        "{sections}[[key]]\nname = {name:?}\nprotocol = \"generic\"\nchain_id = {name:?}\npublic_key = \"01\"\n"
    );
    let config = files.write_signer((name, name), &files.state_dir(name), &guard.members, &sections)?;
    run_to_end(Command::new(&files.program).args(["signer", "enroll", "--config"]).arg(&config))?;
    Ok(config)
}

fn post(address: SocketAddr, call: &str, body: &serde_json::Value) -> Outcome<()> {
    let page = http::post(address, &format!("/v1/keys/api/{call}"), &body.to_string())?;
    if page.is_ok() {
        Ok(())
    } else {
        Err(format!("the local API answered {}: {}", page.status, page.body).into())
    }
}
