//! The one statement that a restore needs from its operator.

use super::StepArgs;
use super::fleet::{Fleet, Gap};
use crate::base::error::{CliError, codes};
use crate::base::output;
use crate::operator::{argument, wrong_option};
use interlock_core::Reason;
use interlock_core::text::word;
use interlock_proto::v1;
use std::collections::BTreeMap;
use std::io::{BufRead, IsTerminal as _};

/// The script itself stops a signer that has lost only its state, and starts it again.
fn must_be_off(gaps: &BTreeMap<String, Gap>) -> BTreeMap<&String, &Gap> {
    gaps.iter().filter(|(_, gap)| **gap != Gap::NoState).collect()
}

/// What the operator attests.
pub(super) fn render(fleet: &Fleet, gaps: &BTreeMap<String, Gap>, keys: &[v1::Key]) -> String {
    let off = must_be_off(gaps);
    let mut text = String::new();
    if !off.is_empty() {
        let rows = off
            .iter()
            .map(|(&owner, gap)| [owner.clone(), output::cell(fleet.listed.get(owner)), gap.to_string()]);
        text += &format!("\n{}", output::table(["NOT STOPPED OR READ", "HOST", "WHY"], rows));
    }

    for signer in gaps.keys().filter_map(|owner| owner.strip_prefix("signer-")) {
        if !keys.iter().any(|key| key.signers.iter().any(|it| it == signer)) {
            text += &format!(
                "WARNING: the saved state has no key for {signer}, so it may be newer. Give --added-signer KEY={signer} for each key that it had.\n"
            );
        }
    }

    text += "\nYou attest:\n";
    if !off.is_empty() {
        text += "- Each service in the table above is off, and cannot start again. Otherwise a key can sign twice.\n";
    }
    for owner in gaps.keys().filter(|owner| !off.contains_key(owner)) {
        text += &format!(
            "- {owner} has lost its state directory, and runs only as its unit. The script enrolls it again.\n"
        );
    }
    if gaps.keys().any(|owner| owner.starts_with("signer-")) {
        text += "- You gave --added-signer KEY=SIGNER for each key that one of these signers got after the state was saved.\n\
                 - You looked up each height that you state after they were off.\n";
    }
    text + "- No state directory came back from a snapshot, and nothing else signs with these keys. The script sees only some cases.\n\
            - You gave --freeze NAME for each key that was raised after the state was saved, or stopped while none of its signers ran.\n"
}

pub(super) fn take(args: &StepArgs, gaps: &BTreeMap<String, Gap>) -> Result<String, CliError> {
    let gaps = must_be_off(gaps);
    let stdin = std::io::stdin();
    let attestation = match &args.attestation {
        // This text is older than the plan, so it covers only what the operator has named.
        Some(text) if gaps.keys().all(|owner| args.fenced.contains(owner)) => Some(text.clone()),
        None if stdin.is_terminal() => ask(stdin.lock()),
        _ => None,
    };

    attestation.ok_or_else(|| {
        let owners: Vec<_> = gaps.keys().map(|owner| owner.as_str()).collect();
        let fenced = if owners.is_empty() { String::new() } else { format!(" --fenced {}", word(owners.join(","))) };
        let message = format!(
            "the plan is not attested, and stopped services stay disabled. If it is true, repeat this command with \
             --attestation \"HOW YOU KNOW\"{fenced}"
        );
        CliError::new(&codes::RECOVERY_FAILED, message)
    })
}

pub(super) fn check(text: &str) -> Result<(), CliError> {
    if text.trim().is_empty() {
        return Err(wrong_option("the attestation", "it is empty: say how you know that the plan is true"));
    }
    argument("the attestation", text, Reason::parse(text)).map(drop)
}

/// A word such as "no" must not count as an attestation, so the question comes first.
pub(super) fn ask(answers: impl BufRead) -> Option<String> {
    let mut lines = answers.lines().map_while(Result::ok);
    output::note("Is all of this true? [y/N]");
    if !["y", "yes"].contains(&lines.next()?.trim().to_lowercase().as_str()) {
        return None;
    }

    loop {
        output::note("How do you know? The audit trail stores your answer.");
        let line = lines.next()?;
        match check(line.trim()) {
            Ok(()) => return Some(line.trim().to_owned()),
            Err(error) => output::note(&error.to_string()),
        }
    }
}
