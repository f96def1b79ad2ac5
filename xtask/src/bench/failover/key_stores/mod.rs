//! `cargo xtask bench keys`: what a key in SoftHSM adds to a vote, how a hanging key store affects other keys, and
//! what a [`split`] key adds.
//!
//! One signer has a key in a file and one in SoftHSM. Their validators send requests in turn, and this program also
//! signs with SoftHSM directly. Then another signer has 100 keys: one in a simulated Vault, the others in files. Their
//! validators send requests at their own pace, in turn while the simulated Vault signs and while it hangs.

mod softhsm;
mod split;
mod vault;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use interlock_testkit::files::key_sections;
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::program::{self, Profile};
use interlock_toychain::SigningKey;
use serde::Serialize;
use tokio::time::{Instant, MissedTickBehavior};

use super::chain::CHAIN_ID;
use super::files::Files;
use super::loopback::{Times, Validator, add_key, listen, members, start_nodes};
use crate::{Format, Outcome, workspace_root};
use softhsm::Token;
use vault::Vault;

/// Keys of the second signer.
const KEYS: u8 = 100;
/// The key in the store that hangs.
const IN_VAULT: usize = 0;
const WARM_UP: usize = 100;
/// How often each validator sends a request while all do.
const ASK_EVERY: Duration = Duration::from_millis(500);
/// Time before the measurement starts.
const SETTLE: Duration = Duration::from_secs(5);
/// How long all send requests before the simulated Vault hangs or signs again.
const PHASE: Duration = Duration::from_secs(10);

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Rounds: in each, both key stores sign a prevote and a precommit
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Times that a key store hangs for 10 seconds
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    hangs: u32,
    /// Round trips between the sites of a split key. These rows need root or user namespaces, and /dev/net/tun
    #[arg(long, value_name = "MS,MS", value_delimiter = ',', default_value = "0,1,20,80", num_args = 0..)]
    rtt_ms: Vec<u64>,
    /// Time of the votes for each row of a split key
    #[arg(long, value_name = "S", default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Failovers for each row of a split key
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    faults: u32,
    /// Build without optimization: faster to build, but with less meaningful results
    #[arg(long)]
    dev: bool,
    #[arg(long, value_enum, default_value = "table")]
    output: Format,
}

#[derive(Debug, Serialize)]
struct Spread {
    p50_us: u128,
    p99_us: u128,
}

/// One kind of vote, with both key stores.
#[derive(Debug, Serialize)]
struct Vote {
    file: Spread,
    softhsm: Spread,
    /// The increase of the median with SoftHSM, in multiples of the median time of one signature.
    added_signatures: f64,
}

#[derive(Debug, Serialize)]
struct Report {
    softhsm_signature: Spread,
    prevote: Vote,
    /// With its extension, a precommit needs two signatures.
    precommit: Vote,
    /// Votes of the other keys while the key store of one key signs, and while it hangs.
    others: Spread,
    others_beside_hang: Spread,
    split: Vec<split::Distance>,
}

/// Runs the measurement.
pub(in crate::bench) fn run(options: &Options) -> Outcome<()> {
    if !options.rtt_ms.is_empty()
        && let Some(ended) = super::as_root()
    {
        return ended;
    }
    let parent = workspace_root().join("target/bench-keys");
    let Some(home) = softhsm::home(&parent) else {
        return softhsm::run_again(&parent.join(std::process::id().to_string()));
    };
    eprintln!("building interlock");
    let program = program::build("interlock", if options.dev { Profile::Dev } else { Profile::Release })?;
    let mut report = measure(&program, &home, options)
        .map_err(|error| format!("{error}\nlogs and state are kept in {}", home.display()))?;
    std::fs::remove_dir_all(&home)?;
    for rtt_ms in &options.rtt_ms {
        report.split.push(split::measure(
            &program,
            *rtt_ms,
            Duration::from_secs(options.seconds),
            options.faults,
        )?);
    }
    match options.output {
        Format::Json => println!("{}", serde_json::to_string(&report)?),
        Format::Table => print!("{}", report.table()),
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn measure(program: &Path, home: &Path, options: &Options) -> Outcome<Report> {
    let files = Files::create(program, home, members()?)?;
    let _nodes = start_nodes(program, &files)?;
    let operator = files.operator_config();
    let mut seeds = 1..=u8::MAX;
    let mut key = || SigningKey::from_bytes(&[seeds.next().unwrap_or_default(); 32]);

    let (in_file, in_softhsm) = (key(), key());
    let token = Token::create(&files, &in_softhsm)?;
    let places = [file_place(&files, &in_file)?, token.place.clone()];
    let keys = [in_file, in_softhsm].into_iter().zip(places).collect();
    let (signer, mut validators) = start_signer(program, &files, &operator, "pair", keys).await?;
    let (softhsm_signature, [prevote, precommit]) = in_turn(&mut validators, &token, options.rounds).await?;
    drop((signer, validators));

    let in_vault = key();
    let vault = Vault::start(in_vault.clone())?;
    let mut keys = vec![(in_vault, vault.place())];
    for _ in 1..KEYS {
        let key = key();
        let place = file_place(&files, &key)?;
        keys.push((key, place));
    }
    let (_signer, mut validators) = start_signer(program, &files, &operator, "many", keys).await?;
    let mut others: [Times; 2] = Default::default();
    for phase in 1..=u64::from(options.hangs) * 2 {
        let is_hang = phase % 2 == 0;
        let took = all_ask(&mut validators, &vault, is_hang).await?;
        others[usize::from(is_hang)].merge(took);
    }
    let [others, others_beside_hang] = others.map(|mut times| Spread::of(&mut times));
    Ok(Report { softhsm_signature, prevote, precommit, others, others_beside_hang, split: Vec::new() })
}

fn file_place(files: &Files, key: &SigningKey) -> Outcome<String> {
    let name = format!("key-{}", key.as_bytes()[0]);
    Ok(format!("key_file = {:?}", files.key_file(&name, key)?))
}

/// Starts a signer with these keys. Each has its location in the configuration, and a validator that stays
/// connected to the signer.
async fn start_signer(
    program: &Path,
    files: &Files,
    operator: &Path,
    signer: &str,
    keys: Vec<(SigningKey, String)>,
) -> Outcome<(Process, Vec<Validator>)> {
    let (mut listeners, mut sections) = (Vec::new(), String::new());
    for (key, place) in keys {
        let name = format!("{signer}-{}", listeners.len());
        add_key(program, operator, signer, (&name, &key))?;
        let listener = listen().await?;
        sections += &key_sections((&name, CHAIN_ID), &place, (&name, &listener.local_address().to_string()));
        listeners.push((listener, key));
    }
    let config = files.signer_beside(None, signer, &sections)?;
    run_to_end(Command::new(program).args(["signer", "enroll", "--config"]).arg(&config))?;
    let spec = ProcessSpec::new(signer, program, files.log(signer));
    let started = spec.argument("signer").argument("start").argument("--config").argument(config).start()?;
    let accepted = listeners.iter().map(|(listener, key)| Validator::accept(listener, key));
    Ok((started, try_join_all(accepted).await?))
}

/// Measures signatures of SoftHSM alone, then prevotes and precommits.
async fn in_turn(validators: &mut [Validator], token: &Token, rounds: u32) -> Outcome<(Spread, [Vote; 2])> {
    let mut alone = Times::default();
    let mut votes: [[Times; 2]; 2] = Default::default();
    // At the same time, because a signer closes the connection to a validator that is silent for 10 seconds.
    for warm in join_all(validators.iter_mut().map(|validator| validator.warm_up(WARM_UP))).await {
        warm?;
    }
    for _ in 0..rounds {
        for (store, validator) in validators.iter_mut().enumerate() {
            for vote in &mut votes {
                vote[store].add(validator.ask().await??);
                alone.add(token.sign()?);
            }
        }
    }
    let alone = Spread::of(&mut alone);
    let votes = votes.map(|[mut file, mut softhsm]| {
        let (file, softhsm) = (Spread::of(&mut file), Spread::of(&mut softhsm));
        let added_signatures = (softhsm.p50_us as f64 - file.p50_us as f64) / alone.p50_us as f64;
        Vote { file, softhsm, added_signatures }
    });
    Ok((alone, votes))
}

/// All validators send requests for some time. Returns the times of all keys except the one whose store may hang.
async fn all_ask(validators: &mut [Validator], vault: &Vault, is_hang: bool) -> Outcome<Times> {
    // Requests before this time are not counted, because the leases are new, or the key store has just recovered.
    let begin = Instant::now() + SETTLE;
    let ask = async |index: usize, validator: &mut Validator| -> Outcome<Times> {
        validator.warm_up(2).await?;
        let offset = ASK_EVERY * u32::try_from(index)? / u32::from(KEYS);
        let mut ticks = tokio::time::interval_at(Instant::now() + offset, ASK_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut took = Times::default();
        loop {
            let now = ticks.tick().await;
            if now >= begin + PHASE {
                return Ok(took);
            }
            vault.hang(is_hang && now >= begin);
            match validator.ask().await? {
                // Refusals of this key are expected, and its times are not comparable.
                _ if index == IN_VAULT => {}
                answer => {
                    let answer = answer?;
                    if now >= begin {
                        took.add(answer);
                    }
                }
            }
        }
    };
    let mut took = Times::default();
    let asked = validators.iter_mut().enumerate().map(|(index, validator)| ask(index, validator));
    for times in join_all(asked).await {
        took.merge(times?);
    }
    vault.hang(false);
    Ok(took)
}

impl Spread {
    fn of(times: &mut Times) -> Self {
        Self { p50_us: times.at(50).as_micros(), p99_us: times.at(99).as_micros() }
    }

    fn line(&self, what: &str) -> String {
        format!("{what:<44}{:>9.2} ms{:>9.2} ms\n", self.p50_us as f64 / 1e3, self.p99_us as f64 / 1e3)
    }
}

impl Report {
    fn table(&self) -> String {
        let line = |what: &str, spread: &Spread| spread.line(what);
        let mut text = format!("{:<44}{:>12}{:>12}\n", "", "p50", "p99");
        text += &line("signature of SoftHSM alone", &self.softhsm_signature);
        for (name, vote) in [("prevote", &self.prevote), ("precommit", &self.precommit)] {
            text += &line(&format!("{name}, key file"), &vote.file);
            text += &line(&format!("{name}, SoftHSM"), &vote.softhsm);
            text += &format!("{:<44}{:>9.2} signatures\n", "  added", vote.added_signatures);
        }
        text += &line("other keys while a key store signs", &self.others);
        text += &line("other keys while it hangs", &self.others_beside_hang);
        text + &self.split.iter().map(split::Distance::lines).collect::<String>()
    }
}
