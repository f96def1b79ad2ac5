//! Reads public keys of Ethereum validators from the files of operators. It neither needs nor reads private keys.

use crate::base::error::CliError;
use crate::base::input_file::wrong;
use crate::base::output;
use interlock_core::PublicKey;
use interlock_document::{self as document, read_text};
use interlock_messages::ethereum::PUBLIC_KEY_BYTES;
use interlock_signer::KeystoreFolder;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;

/// Enough for a million keys.
const LIST_BYTES_MAX: u64 = 128 * 1024 * 1024;
/// Names of the field with the public key: in deposit data, in the answers of key managers, of beacon nodes and of
/// signers, and in the list of Lighthouse.
const KEY_FIELDS: [&str; 4] = ["pubkey", "validating_pubkey", "public_key", "voting_public_key"];
/// Most files that are named because they were left out.
const LEFT_OUT_SHOWN: usize = 10;
const FORMS: &str = "use a file with public keys alone, one on each line or with commas between them, or a JSON file: a list of keys, \
    deposit data, or the answer of a key manager";

pub(crate) fn parse(text: &str) -> Option<PublicKey> {
    let text = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")).unwrap_or(text);
    let bytes = hex::decode(text).ok()?;
    PublicKey::new(&bytes).ok().filter(|_| bytes.len() == PUBLIC_KEY_BYTES)
}

/// Reads the keys of a list, in the forms that [`FORMS`] names. Errors do not repeat the text, because it may be a
/// private key.
pub(crate) fn of_file(file: &Path) -> Result<BTreeSet<PublicKey>, CliError> {
    let text = read_text(file, LIST_BYTES_MAX).map_err(|error| wrong(file, &error))?;
    let keys = match document::json::<Value>(&text) {
        Ok(json) => {
            let mut keys = BTreeSet::new();
            add_json(&json, &mut keys).then_some(keys).ok_or_else(|| {
                format!("a value is not a public key of {PUBLIC_KEY_BYTES} bytes in hex digits: {FORMS}")
            })
        }
        // Such a list often has one comma too many, so it is also read as text.
        Err(error) => of_text(&text).map_err(|line| {
            if text.trim_start().starts_with(['{', '[']) {
                return error.to_string();
            }
            format!("line {line} is not a public key of {PUBLIC_KEY_BYTES} bytes in hex digits: {FORMS}")
        }),
    };
    require_keys(keys.map_err(|problem| wrong(file, &problem))?, file)
}

/// Adds all keys of a JSON file. `false`: something in it is not a key.
fn add_json(json: &Value, keys: &mut BTreeSet<PublicKey>) -> bool {
    match json {
        Value::String(text) => parse(text).map(|key| keys.insert(key)).is_some(),
        Value::Array(values) => values.iter().all(|value| add_json(value, keys)),
        Value::Object(fields) => {
            // A beacon node puts the key of each validator one level deeper.
            let deeper = ["data", "validator"].iter().find_map(|name| fields.get(*name));
            let key = KEY_FIELDS.iter().find_map(|name| fields.get(*name));
            key.or(deeper).is_some_and(|value| add_json(value, keys))
        }
        _ => false,
    }
}

/// Reads text with keys and comments, with the marks of a list in YAML or JSON around them. The error is the number of
/// the first line with something else.
fn of_text(text: &str) -> Result<BTreeSet<PublicKey>, usize> {
    let mut keys = BTreeSet::new();
    for (number, line) in (1_usize..).zip(text.lines()) {
        let line = line.split('#').next().unwrap_or_default().trim();
        let line = line.strip_prefix("- ").unwrap_or(line);
        let is_between = |character: char| character.is_whitespace() || ",;[]\"'".contains(character);
        for word in line.split(is_between).filter(|word| !word.is_empty() && *word != "---") {
            keys.insert(parse(word).ok_or(number)?);
        }
    }
    Ok(keys)
}

/// Reads the keys of the keystores in a folder, by the rules of a signer.
pub(crate) fn of_keystores(folder: &Path) -> Result<BTreeSet<PublicKey>, CliError> {
    let KeystoreFolder { keys, unusable, left_out } =
        KeystoreFolder::read(folder).map_err(|error| wrong(folder, &error))?;
    if let Some(first) = unusable.first() {
        return Err(wrong(folder, &format!("{} unusable keystores, such as {first}", unusable.len())));
    }
    for file in left_out.iter().take(LEFT_OUT_SHOWN) {
        output::note(&format!("left out: {file}"));
    }
    if left_out.len() > LEFT_OUT_SHOWN {
        output::note(&format!("left out: {} more files", left_out.len() - LEFT_OUT_SHOWN));
    }
    require_keys(keys, folder)
}

fn require_keys(keys: BTreeSet<PublicKey>, place: &Path) -> Result<BTreeSet<PublicKey>, CliError> {
    if keys.is_empty() { Err(wrong(place, &"it contains no public key")) } else { Ok(keys) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYSTORE: &str = r#"{"version": 4, "pubkey": "PUBKEY", "crypto": {
        "kdf": {"function": "pbkdf2", "params": {"dklen": 32, "c": 1, "prf": "hmac-sha256", "salt": ""}},
        "checksum": {"function": "sha256", "message": ""},
        "cipher": {"function": "aes-128-ctr", "params": {"iv": ""}, "message": ""}}}"#;

    #[test]
    fn keys_are_found_in_every_layout_and_nothing_is_passed_over_in_silence() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = folder.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        let [one, two] = [1_u8, 2].map(|byte| hex::encode([byte; 48]));
        assert!(of_keystores(folder.path()).is_err(), "an empty folder");
        let keystore = |pubkey: &str| KEYSTORE.replace("PUBKEY", pubkey);
        write("keystore-m_0.json", &keystore(&one));
        write(&format!("0x{two}/voting-keystore.json"), &keystore(""));
        write("deposit_data-1.json", r#"[{"pubkey": "00"}]"#);
        write(
            "slashing_protection.json",
            &format!(r#"{{"metadata": {{}}, "data": []}}{}"#, " ".repeat(2 << 20)),
        );
        write("._keystore-m_0.json", "\0\u{5}\u{16}\u{7}");
        write("lost+found/x.json", "-");
        write("password.txt", "secret");
        let expected: BTreeSet<_> = [one.as_str(), &two].map(|text| parse(text).unwrap()).into();
        assert_eq!(of_keystores(folder.path()).unwrap(), expected);
        write("unnamed.json", &keystore(""));
        assert!(of_keystores(folder.path()).unwrap_err().to_string().contains("--public-keys"));
    }

    #[test]
    fn lists_are_read_as_operators_have_them() {
        let folder = tempfile::tempdir().unwrap();
        let read = |text: &str| {
            let file = folder.path().join("list");
            std::fs::write(&file, text).unwrap();
            of_file(&file)
        };
        let [one, two] = [0xab_u8, 2].map(|byte| hex::encode([byte; 48]));
        let expected: BTreeSet<_> = [one.as_str(), &two].map(|text| parse(text).unwrap()).into();
        for list in [
            format!("0x{one}\n\n{two}\n"),
            format!("0x{one},0x{two}\n"),
            format!("0x{one},\r\n0x{two},\r\n"),
            format!("\"0x{one}\"\n'0x{two}'\n"),
            format!("# node 1\n0x{one} # Ann\n\n0x{two}"),
            format!("---\n- 0x{one}\n- \"0x{two}\"\n"),
            format!("0X{}\n0x{two}\n0x{two}", one.to_uppercase()),
            format!(r#"["0x{one}", "0x{two}"]"#),
            format!(r#"["0x{one}", "0x{two}",]"#),
            format!(r#"[{{"public_key": "{one}"}}, {{"voting_public_key": "{two}"}}]"#),
            format!(r#"[{{"pubkey": "{one}", "amount": 32000000000}}, {{"pubkey": "{two}"}}]"#),
            format!(
                r#"{{"data": [{{"validating_pubkey": "0x{one}"}}, {{"validating_pubkey": "0x{two}"}}]}}"#
            ),
            format!(
                r#"{{"data": [{{"validator": {{"pubkey": "0x{one}"}}}}, {{"validator": {{"pubkey": "0x{two}"}}}}]}}"#
            ),
        ] {
            assert_eq!(read(&list).unwrap(), expected, "{list}");
        }
        for (list, cause) in [
            (format!("index,pubkey\n1,0x{one}\n"), "line 1 is not a public key"),
            (format!("0x{one}\nsEcReT"), "line 2 is not a public key"),
            (format!(r#"["0x{one}", "sEcReT"]"#), "a value is not a public key"),
            (format!("[\"0x{one}\"\n \"sEcReT\"]"), "wrong JSON at line 2"),
            (String::new(), "no public key"),
            ("[]".to_owned(), "no public key"),
            // A private key has 32 bytes.
            (format!("0x{one}\n0x{}", &two[..64]), "line 2 is not a public key"),
            (format!("0x{one},0x{two}00"), "line 1 is not a public key"),
            (format!(r#"["0x{one}", 7, "0x{two}"]"#), "a value is not a public key"),
            (format!(r#"[{{"pubkey": "{one}"}}, {{"key": "{two}"}}]"#), "a value is not a public key"),
        ] {
            let problem = read(&list).unwrap_err().to_string();
            assert!(problem.contains(cause) && !problem.contains("sEcReT"), "{list}: {problem}");
        }
    }
}
