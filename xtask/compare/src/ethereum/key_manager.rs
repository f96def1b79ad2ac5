//! What a change of a few keys costs beside many others, and the memory of their signer.
//!
//! Each size has its own guard cluster. The signer reaches it through links that count bytes.

use super::keys::{KEYSTORE_PASSWORD, ValidatorKeys};
use super::{Operator, PATIENCE, Signer, messages, ms};
use crate::guard::Guard;
use crate::options::Options;
use crate::servers::Usage;
use crate::site::Site;
use crate::slow_sync::Syncs;
use crate::{Outcome, say};
use interlock_testkit::files::Member;
use interlock_testkit::http;
use interlock_testkit::link::Link;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Keystores of one request.
const KEYSTORES: usize = 40;
/// The sessions pass on a change after its answer. This time counts too.
const SETTLE: Duration = Duration::from_secs(2);
/// After this time, the sessions have described all keys.
const WARM_UP: Duration = Duration::from_secs(10);

/// Measures with a tenth of the keys, and with all.
pub(super) async fn measure(options: &Options) -> Outcome<Value> {
    let mut sizes = Vec::new();
    for count in [options.keys.div_ceil(10), options.keys] {
        say(&format!("the key manager beside {count} keys"));
        sizes.push(measure_beside(options, count).await?);
    }
    Ok(sizes.into())
}

async fn measure_beside(options: &Options, count: usize) -> Outcome<Value> {
    let directory = tempfile::tempdir_in(&options.directory)?;
    let (home, folder) = (directory.path(), directory.path().join("keys"));
    let (imported, reloaded) = (count..count + KEYSTORES, count + KEYSTORES);
    let keys = ValidatorKeys::make(reloaded + 1)?;
    let write_key =
        |key: usize| std::fs::write(folder.join(format!("{key}.yaml")), keys.configuration_of(key));
    std::fs::create_dir(&folder)?;
    (0..count).try_for_each(write_key)?;

    let guard = Guard::start(&Site::loopback(), &options.interlock, home, Syncs::Untouched).await?;
    let operator = Operator::new(&options.interlock, home, &guard)?;
    operator.add(&keys)?;
    let links = guard.members.iter().map(|member| Link::to(member.clients)).collect::<Result<Vec<_>, _>>()?;
    let linked = |(member, link): (&Member, &Link)| Member { clients: link.address(), ..*member };
    let members: Vec<Member> = guard.members.iter().zip(&links).map(linked).collect();
    let signer = Signer::start(&operator, &folder, &members, "key_manager = true\n")?;
    let meter = Meter { guard: &guard, signer: &signer, links: &links };
    tokio::time::sleep(WARM_UP).await;
    let mut report = json!({ "keys": count, "keystores": KEYSTORES, "started_mib": meter.peak_mib()? });

    let keystores: Vec<String> = imported.clone().map(|key| keys.keystore(key)).collect();
    let import = json!({ "keystores": keystores, "passwords": vec![KEYSTORE_PASSWORD; KEYSTORES] });
    report["import"] = meter.cost(change(&signer, "POST", &import, "imported")).await?;
    write_key(reloaded)?;
    report["reload"] = meter.cost(reload(&signer)).await?;
    report["reloaded_mib"] = meter.peak_mib()?.into();

    operator.run(&["key", "freeze-all", "--network", messages::NETWORK, "--reason", "bench"])?;
    tokio::time::sleep(WARM_UP).await;
    let delete = json!({ "pubkeys": imported.map(|key| keys.public(key)).collect::<Vec<_>>() });
    report["delete"] = meter.cost(change(&signer, "DELETE", &delete, "deleted")).await?;
    Ok(report)
}

/// Returns the body of the answer.
async fn ask(signer: &Signer, what: &str, body: &str) -> Outcome<Value> {
    let host = format!("Host: {}\r\n", signer.address);
    let answer = tokio::time::timeout(PATIENCE, http::try_send(signer.address, what, &host, body)).await??;
    Ok(serde_json::from_str(&answer.body)?)
}

async fn change(signer: &Signer, method: &str, request: &Value, expected: &str) -> Outcome<()> {
    let answer = ask(signer, &format!("{method} /eth/v1/keystores"), &request.to_string()).await?;
    let results = answer["data"].as_array().into_iter().flatten();
    if results.filter(|result| result["status"] == expected).count() != KEYSTORES {
        return Err(format!("not all keys were {expected}: {answer}").into());
    }
    Ok(())
}

async fn reload(signer: &Signer) -> Outcome<()> {
    ask(signer, "POST /reload", "").await?;
    let since = Instant::now();
    loop {
        let answer = ask(signer, "GET /reload", "").await?;
        match answer["status"].as_str() {
            Some("completed") => return Ok(()),
            Some("running") if since.elapsed() < PATIENCE => {
                tokio::time::sleep(Duration::from_millis(100)).await
            }
            _ => return Err(format!("the reload has not completed: {answer}").into()),
        }
    }
}

struct Meter<'a> {
    guard: &'a Guard,
    signer: &'a Signer,
    links: &'a [Link],
}

/// The counters at one moment.
struct Reading {
    bytes: u64,
    signer_seconds: f64,
    guard_seconds: f64,
}

impl Meter<'_> {
    fn peak_mib(&self) -> Outcome<u64> {
        Ok(Usage::of(&self.signer.process)?.peak_kib / 1024)
    }

    fn read(&self) -> Outcome<Reading> {
        let of_guards = self.guard.servers.iter().map(|server| Ok(server.usage()?.cpu_seconds));
        Ok(Reading {
            bytes: self.links.iter().map(Link::bytes).sum(),
            signer_seconds: Usage::of(&self.signer.process)?.cpu_seconds,
            guard_seconds: of_guards.sum::<Outcome<f64>>()?,
        })
    }

    fn since(&self, before: &Reading) -> Outcome<Value> {
        let now = self.read()?;
        let millis = |seconds: f64| (seconds * 1e3).round();
        Ok(json!({
            "kb": (now.bytes - before.bytes) / 1000,
            "signer_cpu_ms": millis(now.signer_seconds - before.signer_seconds),
            "guards_cpu_ms": millis(now.guard_seconds - before.guard_seconds),
        }))
    }

    /// Idle processes have costs too. So `idle` has those of an equally long time afterwards.
    async fn cost(&self, work: impl Future<Output = Outcome<()>>) -> Outcome<Value> {
        let (before, began) = (self.read()?, Instant::now());
        work.await?;
        let took = began.elapsed();
        tokio::time::sleep(SETTLE).await;
        let mut cost = self.since(&before)?;

        let before = self.read()?;
        tokio::time::sleep(took + SETTLE).await;
        cost["idle"] = self.since(&before)?;
        cost["ms"] = ms(took);
        Ok(cost)
    }
}
