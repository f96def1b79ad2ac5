//! The loop: choose an input, damage it, check the answer of the target.

use crate::corpus::{corpus_of, regressions_of};
use crate::mutate::{Random, mutate};
use crate::targets::Target;
use std::collections::BTreeSet;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

/// Limit of the inputs that are kept because they got a new answer.
const POOL_MAX: usize = 4096;
/// An input that takes longer is a failure: a client that sends it could stop the process.
const PATIENCE: Duration = Duration::from_secs(1);

/// An input that made a target fail.
#[derive(Debug)]
pub struct Find {
    /// The input.
    pub input: Vec<u8>,
    /// What happened.
    pub what: String,
}

/// The result of one run.
#[derive(Debug)]
pub struct Report {
    /// Inputs tried.
    pub tried: u64,
    /// Number of different answers.
    pub answers: usize,
    /// The first failure, which ends the run.
    pub find: Option<Find>,
}

/// The target's answer to one input, without the numbers in it.
///
/// # Errors
/// If the input made the target fail. The error is text.
pub fn try_one(target: &Target, input: &[u8]) -> Result<String, String> {
    let started = Instant::now();
    let answer = catch_unwind(AssertUnwindSafe(|| (target.run)(input))).map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|&text| text.to_owned()));
        format!("it panicked: {}", text.unwrap_or_else(|| "without words".to_owned()))
    })?;
    let took = started.elapsed();
    if took > PATIENCE {
        return Err(format!("it took {} ms", took.as_millis()));
    }
    Ok(answer.chars().filter(|letter| !letter.is_ascii_digit()).take(200).collect())
}

/// Damages inputs until the time is over, or until one makes the target fail.
///
/// # Errors
/// When the corpus cannot be read.
pub fn fuzz(target: &Target, seed: u64, span: Duration) -> io::Result<Report> {
    let until = Instant::now() + span;
    let mut pool: Vec<Vec<u8>> = (target.seeds)();
    pool.extend(corpus_of(target.name)?.into_iter().map(|(_, input)| input));
    pool.extend(regressions_of(target.name)?.into_iter().map(|(_, input)| input));
    pool.push(Vec::new());
    let (mut random, mut answers, mut tried) = (Random::new(seed), BTreeSet::new(), 0);
    for input in pool.clone() {
        tried += 1;
        match try_one(target, &input) {
            Ok(answer) => drop(answers.insert(answer)),
            Err(what) => return Ok(found(tried, &answers, input, what)),
        }
    }
    while Instant::now() < until {
        let (input, other) = (random.below(pool.len()), random.below(pool.len()));
        let input = mutate(&mut random, &pool[input], &pool[other]);
        tried += 1;
        match try_one(target, &input) {
            Ok(answer) if pool.len() < POOL_MAX && !answers.contains(&answer) => {
                answers.insert(answer);
                pool.push(input);
            }
            Ok(_) => {}
            Err(what) => return Ok(found(tried, &answers, input, what)),
        }
    }
    Ok(Report { tried, answers: answers.len(), find: None })
}

fn found(tried: u64, answers: &BTreeSet<String>, input: Vec<u8>, what: String) -> Report {
    Report { tried, answers: answers.len(), find: Some(Find { input, what }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seeds() -> Vec<Vec<u8>> {
        vec![b"length: 3".to_vec()]
    }

    #[test]
    fn what_a_target_does_not_bear_is_found() {
        let planted = Target {
            name: "planted",
            seeds,
            // Only three changes in a row lead there. Each gets a different answer.
            run: |input| match input {
                [0xff, 0xff, 0x80, ..] => panic!("the planted fault"),
                [0xff, 0xff, ..] => "two".to_owned(),
                [0xff, ..] => "one".to_owned(),
                _ => "none".to_owned(),
            },
        };
        let report = fuzz(&planted, 1, Duration::from_secs(60)).unwrap();
        let find = report.find.expect("it is found");
        assert!(find.what.contains("the planted fault"), "{}", find.what);
        assert!(find.input.starts_with(&[0xff, 0xff, 0x80]));
        let sound = Target { run: |input| input.len().to_string(), ..planted };
        let report = fuzz(&sound, 1, Duration::from_millis(50)).unwrap();
        assert!(report.find.is_none() && report.tried > 1);
    }
}
