//! The values of a team: one pod has the third share of two keys, and a certificate is limited to keys.

use std::fs;
use std::path::Path;
use std::process::Command;

use interlock_testkit::files::public_key_text;
use interlock_testkit::process::run_to_end;
use interlock_toychain::SigningKey;

use super::trial::{Parts, Trial};
use super::validators;
use super::values::render;
use crate::Outcome;
use crate::validator::{self, CHAIN, PORT};
use crate::watch::write_key_file;

const SIGNERS: [&str; 5] = ["juno-a", "juno-b", "osmosis-a", "osmosis-b", "third"];

/// The third signer enrolls both keys. One of them must sign with its share, because juno-b does not run.
pub(super) fn run(parts: Parts<'_>, home: &Path) -> Outcome<()> {
    eprintln!("two split keys with one third signer");
    let (.., interlock) = parts;
    let setup: Vec<&str> = SIGNERS.iter().flat_map(|name| ["--signer", name]).collect();
    let mut trial = Trial::prepare(parts, "team", home, &setup)?;
    let keys = [
        ("juno", CHAIN, validator::key(), ["juno-a", "juno-b", "third"]),
        ("osmosis", "osmosis-1", SigningKey::from_bytes(&[43; 32]), ["osmosis-a", "osmosis-b", "third"]),
    ];
    for (name, _, key, signers) in &keys {
        write_shares(interlock, &trial.home, name, key, signers)?;
    }
    for signer in SIGNERS {
        trial.secret(&format!("shares-{signer}"), &trial.home.join("shares").join(signer))?;
    }

    // A trial has only one release, and its validator node has only one chain.
    let settings = [
        r#"guard.external=false,guard.nodes=[{"id":1},{"id":2},{"id":3}],spread="preferred""#.to_owned(),
        format!("signers[0].config.key[0].chain_id={CHAIN:?},signers[4].config.key[0].chain_id={CHAIN:?}"),
        format!("signers[0].config.key[0].node[0].address=\"tcp://validator-0.validator:{PORT}\""),
    ];
    trial.helm("install", "team.yaml", &settings.join(","))?;
    for guard in ["guard-1", "guard-2", "guard-3"] {
        trial.pod(guard)?.start(true)?;
    }
    for (name, chain, key, signers) in &keys {
        let key = public_key_text(key);
        let add = ["key", "add", "--name", name, "--chain-id", chain, "--public-key", &key, "--never-signed"];
        trial.add_keys(&add, signers)?;
    }

    trial.scale_validators(1)?;
    for pod in ["signer-third", "signer-juno-a"] {
        trial.pod(pod)?.start(true)?;
    }
    validators::sign(&mut trial, 0, "signer-juno-a", 1)
}

/// Writes `shares/SIGNER/NAME.share.json` for each signer.
fn write_shares(
    interlock: &Path,
    home: &Path,
    name: &str,
    key: &SigningKey,
    signers: &[&str],
) -> Outcome<()> {
    let own = tempfile::tempdir()?;
    let out = own.path().join("out");
    let mut split = Command::new(interlock);
    split.args(["key-file", "split", "--threshold", "2", "--key-file"]).arg(write_key_file(own.path(), key)?);
    run_to_end(split.args(signers.iter().map(|signer| format!("--signer={signer}"))).arg("--out").arg(&out))?;

    for signer in signers {
        let shares = home.join("shares").join(signer);
        fs::create_dir_all(&shares)?;
        fs::copy(out.join(signer).join("share.json"), shares.join(format!("{name}.share.json")))?;
    }
    Ok(())
}

/// The chart asks cert-manager for exactly the names that `pki issue --key` writes, as OpenSSL reads them.
pub(super) fn check_certificate(programs: &Path, interlock: &Path) -> Outcome<()> {
    let home = tempfile::tempdir()?;
    let run = |program: &Path, words: &str| {
        run_to_end(Command::new(program).args(words.split(' ')).current_dir(&home))
    };
    run(interlock, "pki init --dir ca")?;
    run(interlock, "pki issue --dir ca --role operator --name juno --key juno* --key stars")?;
    let issued = run(Path::new("openssl"), "x509 -in ca/operator-juno.pem -noout -ext subjectAltName")?;

    let teams = r#"certificates.teams=[{"name":"juno","role":"operator","keys":["juno*","stars"]}]"#;
    let objects = render(programs, &["team.yaml", "monitored.yaml"], teams)?;
    let asked = objects.split("\n---").find(|object| object.contains("secretName: interlock-operator-juno"));
    let asked = asked.ok_or("the chart makes no certificate for the team")?;

    let names = |text: &str| -> Vec<String> {
        let words = text.split([' ', '\n', ',', '"', '[', ']']);
        let words = words.map(|word| word.trim_start_matches("DNS:").trim_start_matches("URI:"));
        words
            .filter(|word| word.ends_with(".interlock") || word.starts_with("interlock:"))
            .map(str::to_owned)
            .collect()
    };
    if names(asked).len() != 3 || names(asked) != names(&issued) {
        return Err(format!("the chart asks for {asked}\nbut a limited certificate has {issued}").into());
    }
    Ok(())
}
