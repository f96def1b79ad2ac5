//! Tests of what all clouds have in common. They use the store of one cloud, on this machine.

use super::api::pages;
use super::aws::tests::{Account, KEYS, public_keys};
use super::*;
use crate::KeyFolder;
use crate::stand_in::{Said, serve};
use serde_json::json;
use std::time::{Duration, Instant};

/// Loads as an enrollment does. Returns the keys of each secret, and then the failures.
pub(super) fn load_with(
    wanted: &[CloudSecrets],
    variables: Variables<'_>,
) -> Result<Vec<Result<Vec<u8>, KeyFailure>>, String> {
    let origin = |at: usize| Origin::of(Path::new(&format!("{at:04}")));
    let wanted: Vec<_> =
        wanted.iter().enumerate().map(|(at, secrets)| (origin(at), secrets.clone())).collect();
    let mut loaded = LoadedKeys::default();
    loaded.add_from_clouds(&wanted, &BTreeSet::new(), variables);
    let keys =
        loaded.keys.iter().flat_map(|(key, found)| found.origins.iter().map(move |origin| (origin, key)));
    let keys = keys.collect::<BTreeSet<_>>().into_iter().map(|(_, key)| Ok(key.as_bytes().to_vec()));
    let found = keys.chain(loaded.failures.into_iter().map(Err)).collect();
    loaded.outage.map_or(Ok(found), Err)
}

fn reasons(found: &[Result<Vec<u8>, KeyFailure>]) -> Vec<String> {
    found.iter().filter_map(|key| key.as_ref().err()).map(ToString::to_string).collect()
}

#[test]
fn one_bad_secret_stops_no_other() {
    let account = Account::new(&[
        ("one", KEYS[0]),
        ("many", &format!("{}\r\n\n  {}  \nsEcReT\n", KEYS[1], &KEYS[2][2..])),
        ("empty", "\n"),
        ("other", "{\"password\":\"sEcReT\"}"),
    ]);
    let wanted = ["one", "many", "empty", "other", "absent"].map(|name| account.secret(Some(name)));
    let found = load_with(&wanted, &|_| None).unwrap();
    assert_eq!(public_keys(&found), public_keys_of(&KEYS[..3]));
    assert_eq!(
        reasons(&found),
        [
            "many: line 4 of this secret is not a validator key in hex digits",
            "empty: this secret is empty",
            "other: line 1 of this secret is not a validator key in hex digits",
            &format!(
                "absent: {}: ResourceNotFoundException: this account and region have no such secret, or it has no value",
                account.address
            ),
        ]
    );
}

fn public_keys_of(keys: &[&str]) -> Vec<Vec<u8>> {
    let public_key = |key: &&str| secret_key(key).unwrap().sk_to_pk().to_bytes().to_vec();
    let mut keys: Vec<_> = keys.iter().map(public_key).collect();
    keys.sort();
    keys
}

/// The fields are those in Web3Signer's documentation.
#[test]
fn key_configuration_files_name_secrets() {
    let account = Account::new(&[("validators/1", KEYS[0]), ("validators/2", KEYS[1])]);
    let document = |name: &str| {
        format!(
            "---\ntype: \"aws-secret\"\nauthenticationMode: \"SPECIFIED\"\nkeyType: \"BLS\"\naccessKeyId: \"AKID\"\n\
             secretAccessKey: \"s\"\nsecretName: \"{name}\"\nregion: \"eu-central-1\"\nendpointOverride: \"{}\"\n",
            account.address
        )
    };
    let folder = tempfile::tempdir().unwrap();
    let azure = format!(
        "---\ntype: azure-secret\nclientId: c\nclientSecret: s\ntenantId: t\nvaultName: v\nsecretName: n\n\
         timeout: 5\nendpointOverride: {0}\nauthorityHostOverride: {0}\n",
        serve(|_| Said::Json(400, json!({ "error": "invalid_client" })))
    );
    let text = document("validators/1") + &document("validators/2") + &document("validators/3") + &azure;
    std::fs::write(folder.path().join("keys.yaml"), text).unwrap();
    let loaded = KeyFolder::Configurations(folder.path().to_owned()).load().unwrap();
    let failures: Vec<_> = loaded.failures.iter().map(|failure| failure.file.display().to_string()).collect();
    assert_eq!((loaded.keys.len(), failures), (2, ["validators/3", "n"].map(str::to_owned).to_vec()));
}

/// Otherwise, a reload would treat all keys as removed.
#[test]
fn a_list_that_cannot_be_read_is_an_error_of_all() {
    let account = Account::new(&[("one", KEYS[0])]);
    account.say(|asked| {
        asked.contains("ListSecrets").then(|| Said::Json(400, json!({"__type": "AccessDeniedException"})))
    });
    let Err(error) = load_with(&[account.secret(None)], &|_| None) else { panic!("keys") };
    assert!(error.contains("allow secretsmanager:GetSecretValue"), "{error}");
    assert_eq!(load_with(&[account.secret(Some("one"))], &|_| None).unwrap().len(), 1);
}

/// Otherwise, a reload would treat the keys that it did not read as removed.
#[test]
fn a_store_that_is_away_is_an_error_of_all_and_waited_for_once() {
    let names: Vec<String> = (0..500).map(|number| number.to_string()).collect();
    let problem = |answer: fn() -> Said| {
        let account = Account::new(&[("one", KEYS[0])]);
        account.say(move |_| Some(answer()));
        let wanted: Vec<_> = names.iter().map(|name| account.secret(Some(name))).collect();
        let Err(error) = load_with(&wanted, &|_| None) else { panic!("keys") };
        assert!(account.asked() <= 32 * 8 * 2, "{}", account.asked());
        error
    };
    assert!(problem(|| Said::Gone).contains("connection lost"));
    // Bug: an overloaded store cost the keys that it did not give.
    assert!(problem(|| Said::Json(429, json!({}))).contains("HTTP status 429"));
}

#[test]
fn a_list_that_does_not_end_is_refused() {
    let endless = pages(|_| Ok((Vec::new(), Some("further".to_owned()))));
    assert!(endless.unwrap_err().reason.contains("does not end"));
}

/// One after the other, they would take 13 seconds.
#[test]
fn secrets_are_read_side_by_side() {
    let names: Vec<String> = (0..640).map(|number| format!("validators/{number}")).collect();
    let secrets: Vec<_> = names.iter().map(|name| (name.as_str(), KEYS[0])).collect();
    let account = Account::new(&secrets);
    account.say(|_| {
        std::thread::sleep(Duration::from_millis(20));
        None
    });
    let begun = Instant::now();
    let found = load_with(&[account.secret(None)], &|_| None).unwrap();
    assert_eq!((found.len(), reasons(&found).len()), (640, 0));
    assert!(begun.elapsed() < Duration::from_secs(9), "{:?}", begun.elapsed());
}

#[test]
fn each_secret_is_read_from_its_own_store_and_each_store_must_answer() {
    let accounts = [Account::new(&[("one", KEYS[0])]), Account::new(&[("one", KEYS[1]), ("two", KEYS[2])])];
    // So many that one thread reads from both stores.
    let named = (0..AT_ONCE + 8).map(|at| accounts[at % 2].secret(Some("one")));
    let wanted: Vec<_> = named.chain([accounts[1].secret(None)]).collect();
    let found = load_with(&wanted, &|_| None).unwrap();
    let expected = (0..AT_ONCE + 8).map(|at| KEYS[at % 2]).chain([KEYS[1], KEYS[2]]);
    let expected: Vec<_> = expected.map(|key| public_keys_of(&[key]).remove(0)).collect();
    assert_eq!(found.into_iter().map(Result::unwrap).collect::<Vec<_>>(), expected);
    for account in &accounts {
        account.say(|_| Some(Said::Json(503, json!({}))));
        assert!(load_with(&wanted[..2], &|_| None).is_err_and(|error| error.contains(&account.address)));
        account.say(|_| None);
    }
}

/// Otherwise, a reload would treat the keys that it did not read as removed.
#[test]
fn a_cloud_that_lists_its_secrets_but_is_too_busy_to_give_them_leaves_them_unread() {
    let account = Account::new(&[("one", KEYS[0]), ("two", KEYS[1])]);
    let source = KeyFolder::Cloud(account.secret(None));
    assert_eq!(source.load().unwrap().keys.len(), 2);
    assert_eq!(source.public_keys().unwrap().keys.len(), 2);
    for (status, kind) in [(503, ""), (400, "ThrottlingException")] {
        account.say(move |asked| {
            asked.contains("GetSecretValue").then(|| Said::Json(status, json!({"__type": kind})))
        });
        assert!(source.load().unwrap().unread.len() == 2 && source.public_keys().is_err(), "{status}");
    }
}

#[test]
fn a_list_with_an_empty_page_goes_on_and_one_with_a_missing_page_fails() {
    let list = |last: Result<(Vec<String>, Option<String>), Failure>| {
        pages(|cursor| match cursor {
            None => Ok((vec!["one".to_owned()], Some("2".to_owned()))),
            Some("2") => Ok((Vec::new(), Some("3".to_owned()))),
            _ => last.clone(),
        })
    };
    assert_eq!(list(Ok((vec!["two".to_owned()], None))).unwrap(), ["one", "two"]);
    assert_eq!(list(Ok((Vec::new(), Some(String::new())))).unwrap(), ["one"], "an empty cursor is the end");
    assert_eq!(list(Err(Failure::from("denied"))), Err(Failure::from("denied")));
}

#[test]
fn only_the_answer_of_a_cloud_about_a_secret_says_that_it_is_gone() {
    fn is_gone<C: Cloud>(status: u16, answer: &serde_json::Value) -> bool {
        matches!(C::refusal(status, answer).0, api::Refusal::Gone)
    }
    let gone = |status, answer: serde_json::Value| {
        [is_gone::<AwsSecrets>, is_gone::<GoogleSecrets>, is_gone::<AzureSecrets>]
            .map(|it| it(status, &answer))
    };
    let all =
        |[aws, google, azure]: [&str; 3]| json!({"__type": aws, "error": {"status": google, "code": azure}});
    assert_eq!(gone(404, all(["ResourceNotFoundException", "NOT_FOUND", "SecretNotFound"])), [true; 3]);
    for status in [301, 400, 401, 403, 404, 410] {
        assert_eq!(gone(status, json!(null)), [false; 3], "{status}");
        assert_eq!(
            gone(status, all(["AccessDeniedException", "PERMISSION_DENIED", "Forbidden"])),
            [false; 3]
        );
    }
}
