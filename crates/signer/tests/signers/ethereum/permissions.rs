//! Exits, deposits and fee recipients need the operator's permission.

use super::support::*;
use super::*;
use interlock_disk::sim::SplitMix;
use interlock_signer::{EthereumConfig, Permissions};
use interlock_testkit::wait::eventually;

const ADDRESSES: usize = 3;
const WITH_RECIPIENT: [(&str, &str); 3] = [
    ("VALIDATOR_REGISTRATION", "/validator_registration/fee_recipient"),
    ("PROPOSER_PREFERENCES", "/proposer_preferences/data/fee_recipient"),
    ("EXECUTION_PAYLOAD_ENVELOPE", "/execution_payload_envelope/data/payload/fee_recipient"),
];

fn address(number: usize) -> String {
    format!("0x{}", format!("a{number}").repeat(20))
}

fn credentials(number: usize) -> String {
    format!("0x01{}{}", "00".repeat(11), &address(number)[2..])
}

fn request_with(world: &World, (type_name, pointer): (&str, &str), value: String) -> Value {
    let mut request = world.request(type_name).clone();
    *request.pointer_mut(pointer).unwrap() = value.into();
    request.as_object_mut().unwrap().retain(|name, _| !name.starts_with("signing"));
    request
}

fn load(settings: &str) -> Result<Permissions, String> {
    let config: EthereumConfig = toml::from_str(settings).map_err(|error| error.to_string())?;
    Permissions::load(&config).map_err(|error| error.to_string())
}

/// A setting with the numbers that it allows. `None`: the setting is absent.
fn draw_setting(
    random: &mut SplitMix,
    count: usize,
    text: fn(usize) -> String,
) -> (Option<String>, Vec<usize>) {
    match random.below(4) {
        0 => (None, Vec::new()),
        1 => (Some("'refuse'".to_owned()), Vec::new()),
        2 => (Some("'allow'".to_owned()), (0..count).collect()),
        _ => {
            let numbers = draw_some(random, count);
            (Some(json!(numbers.iter().copied().map(text).collect::<Vec<_>>()).to_string()), numbers)
        }
    }
}

/// At least one number below `count`.
fn draw_some(random: &mut SplitMix, count: usize) -> Vec<usize> {
    let bits = 1 + random.below((1 << count) - 1);
    (0..count).filter(|number| bits & (1 << number) != 0).collect()
}

/// What the drawn settings allow.
struct Wanted {
    exits: Vec<usize>,
    deposits: Vec<usize>,
    /// For each key.
    recipients: Vec<Vec<usize>>,
}

fn draw_settings(random: &mut SplitMix, world: &World) -> (String, Wanted) {
    let (exit_setting, exits) = draw_setting(random, KEYS, hex_key);
    let (deposit_setting, deposits) = draw_setting(random, ADDRESSES, credentials);
    let mut lines: Vec<String> =
        exit_setting.iter().map(|value| format!("voluntary_exits = {value}")).collect();
    lines.extend(deposit_setting.iter().map(|value| format!("deposits = {value}")));

    let addresses = |numbers: &[usize]| numbers.iter().copied().map(address).collect::<Vec<_>>();
    let (recipient_setting, of_other_keys) = draw_setting(random, ADDRESSES, address);
    lines.extend(recipient_setting.iter().map(|value| format!("fee_recipients = {value}")));
    let has_file = random.below(2) == 0;
    let has_no_limit = recipient_setting.is_none() && !has_file;
    let mut recipients = vec![if has_no_limit { (0..ADDRESSES).collect() } else { of_other_keys }; KEYS];
    if has_file {
        let mut list = String::new();
        for key in draw_some(random, KEYS) {
            recipients[key] = draw_some(random, ADDRESSES);
            list += &format!("{} {}\n", hex_key(key), addresses(&recipients[key]).join(" "));
        }
        world.write("recipients", &list);
        lines.push(format!("fee_recipients_file = {:?}", world.path("recipients")));
    }
    (lines.join("\n"), Wanted { exits, deposits, recipients })
}

/// The settings, the state of a key and the way to the guard cluster change at random. The signer does not wait until
/// it has learned of a change.
#[tokio::test]
async fn a_message_is_signed_exactly_if_the_settings_allow_it_and_a_final_one_only_for_an_active_key() {
    let world = World::new().await;
    let signer = start(&world.enrolled().await).await;
    let mut random = SplitMix::new(1);

    for round in 0..60 {
        let (settings, wanted) = draw_settings(&mut random, &world);
        signer.set_permissions(load(&settings).unwrap());
        let is_outdated = random.below(6) == 0;
        if is_outdated {
            signer.mark_permissions_outdated();
        }
        let (key, value) = (random.below(KEYS as u64) as usize, random.below(ADDRESSES as u64) as usize);
        let case = format!("round {round}, key {key}, value {value}:\n{settings}");

        for form in WITH_RECIPIENT {
            let expected = if wanted.recipients[key].contains(&value) { 200 } else { 403 };
            let status = status_of(&signer, key, &request_with(&world, form, address(value))).await;
            assert_eq!(status, expected, "{}, {case}", form.0);
        }

        let (is_cut_off, is_frozen) = (random.below(4) == 0, random.below(3) == 0);
        (1..=3).for_each(|node| world.guard.set_up(node, !is_cut_off));
        if is_frozen {
            world.guard.freeze(id(key));
        }
        let deposit =
            request_with(&world, ("DEPOSIT", "/deposit/withdrawal_credentials"), credentials(value));
        for (request, is_listed) in [
            (world.request("VOLUNTARY_EXIT"), wanted.exits.contains(&key)),
            (&deposit, wanted.deposits.contains(&value)),
        ] {
            let asking = status_of(&signer, key, request);
            let status = if is_cut_off { hurry(asking).await } else { asking.await };
            let expected: &[u16] = match (is_listed && !is_outdated, is_cut_off, is_frozen) {
                (false, ..) => &[403],
                (true, true, _) => &[412, 500],
                (true, false, true) => &[412],
                (true, false, false) => &[200],
            };
            assert!(expected.contains(&status), "{} gets {status}, {case}", request["type"]);
        }

        (1..=3).for_each(|node| world.guard.set_up(node, true));
        recover(&world, &signer, key, is_frozen).await;
    }
}

/// Waits until the signer reaches the guard cluster again, and knows that the key is active.
async fn recover(world: &World, signer: &EthereumSigner, key: usize, is_frozen: bool) {
    signer.set_permissions(load("voluntary_exits = 'allow'").unwrap());
    let answers = async |type_name, status| {
        (status_of(signer, key, world.request(type_name)).await == status).then_some(())
    };
    if is_frozen {
        eventually("the freeze", async || answers("RANDAO_REVEAL", 412).await).await;
        world.guard.unfreeze(id(key));
    }
    eventually("an active key", async || answers("VOLUNTARY_EXIT", 200).await).await;
}

#[tokio::test]
async fn a_restored_cluster_confirms_no_exit_for_a_signer_of_the_old_one() {
    let world = World::new().await;
    let config = world.enrolled().await;
    world.replace_cluster([0]);
    let signer = start(&config).await;
    assert_eq!(status_of(&signer, 0, world.request("VOLUNTARY_EXIT")).await, 500);
}

#[tokio::test]
async fn a_list_of_recipients_is_read_as_people_save_it_or_its_mistake_is_named() {
    let world = World::new().await;
    let signer = start(&world.enrolled().await).await;
    let load_list = |bytes: &[u8]| {
        std::fs::write(world.path("list"), bytes).unwrap();
        load(&format!("fee_recipients_file = {:?}", world.path("list")))
    };
    let (key, first, second) = (hex_key(0), address(0), address(1));

    let utf16 = |text: String| text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [
        format!("# customer A\n\n{key}\t{first} {second} # since May").into_bytes(),
        format!("\u{feff}\"{key}\",\"{first}\",\"{second}\"\r\n,,\r\n").into_bytes(),
        format!("{};{};{second};", &key[2..], first.to_uppercase().replace("0X", "0x")).into_bytes(),
        utf16(format!("\u{feff}{key}\t{first}\t{second}\r\n")),
    ] {
        signer.set_permissions(load_list(&bytes).unwrap());
        for (number, status) in [200, 200, 403].into_iter().enumerate() {
            let request = request_with(&world, WITH_RECIPIENT[0], address(number));
            assert_eq!(status_of(&signer, 0, &request).await, status, "{}", String::from_utf8_lossy(&bytes));
        }
    }

    for (text, part) in [
        (format!("key,address\n{key},{first}"), "line 1: expected a public key"),
        (format!("\n{key}"), "line 2: expected one or more addresses"),
        (format!("{key} {first}00"), "line 1: expected one or more addresses"),
        (format!("{key} {first}\n{key} {second}"), "line 2: an earlier line has the same key"),
        ("# nothing\n".to_owned(), "has no key"),
    ] {
        let error = load_list(text.as_bytes()).unwrap_err();
        assert!(error.contains(part), "{error}");
    }
    for (settings, part) in [
        (format!("fee_recipients = ['{key}']"), "40 hex digits"),
        (format!("voluntary_exits = '{key}'"), "or a list"),
        (format!("deposits = ['{first}']"), "64 hex digits"),
        ("voluntary_exits = 'allow'\nexit_clients = 'clients'".to_owned(), "use either"),
    ] {
        let error = load(&settings).unwrap_err();
        assert!(error.contains(part), "{error}");
    }
}
