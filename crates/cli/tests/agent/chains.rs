//! The hooks for chains without a voting record. All chains share one cluster. Their agents use the shipped
//! `agent.toml`. Stand-ins replace the nodes, their APIs and systemd. They log what happens to each validator.

use crate::examples::{adapted, example};
use crate::host::Host;
use crate::world::{World, interlock};
use interlock_testkit::process::ProcessSpec;
use rustix::process::Signal;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use toml::{Table, Value};

/// Knows the units of one host. A unit is active if its file exists, and the content is the number of its run.
///
/// The states agree with the manual of `systemctl` in systemd 252, but a real unit also has states between them. The
/// reaction to `HUP` follows the manual of neard 2.13. Here, the key changes immediately.
const SYSTEMCTL: &str = r#"#!/bin/sh
cd DIR/units || exit 1
run=
for unit; do :; done
active() { [ -e "$unit" ]; }
case "$*" in
  *--property=LoadState*) echo loaded ;;
  *--property=UnitFileState*) echo static ;;
  show*)
    if active && read -r run < "$unit"; then echo ActiveState=active; else echo ActiveState=inactive; fi
    echo "InvocationID=$run" ;;
  start*) active || { echo "NAME starts $unit" >> LOG; echo $$ > "$unit"; } ;;
  stop* | *SIGKILL*) ! active || { echo "NAME stops $unit" >> LOG; rm -f "$unit"; } ;;
  *signal=HUP*)
    if [ -e DIR/validator_key.json ] && [ ! -e DIR/loaded ]; then echo "NAME validates" >> LOG; : > DIR/loaded; fi
    if [ ! -e DIR/validator_key.json ] && [ -e DIR/loaded ]; then rm DIR/loaded; echo "NAME rests" >> LOG; fi ;;
  *) exit 1 ;;
esac
"#;

/// Answers as the nodes do, each with a block of this second. A stopped node does not answer.
///
/// Sources: Sui at commit 0e8df62, Aptos at commit 187531d, the API of neard 2.13, AvalancheGo 1.15.0, and the manual
/// of Hyperliquid at commit 01259cd. The answer to `eth_getBlockByNumber` has no recorded source. These nodes never
/// fall behind.
const CURL: &str = r#"#!/bin/sh
now=$(date +%s)
[ -n "$(ls DIR/units)" ] || exit 7
case "$*" in
  *9184/metrics*)
    echo '# TYPE last_executed_checkpoint_timestamp_ms gauge'
    echo "last_executed_checkpoint_timestamp_ms ${now}123" ;;
  *8080/v1*) echo "{\"chain_id\":1,\"ledger_version\":\"5965411071\",\"ledger_timestamp\":\"${now}052319\",\"node_role\":\"full_node\"}" ;;
  *eth_getBlockByNumber*) printf '{"jsonrpc":"2.0","id":1,"result":{"number":"0x1b4","timestamp":"0x%x","uncles":[]}}\n' "$now" ;;
  *info.getNodeID*)
    if [ -e DIR/units/keyfile@validator.service ]; then id=NodeID-staked; else id=NodeID-NAME; fi
    echo "{\"jsonrpc\":\"2.0\",\"result\":{\"nodeID\":\"$id\",\"nodePOP\":{}},\"id\":1}" ;;
  *exchangeStatus*) echo "{\"specialStatuses\":null,\"time\":${now}123}" ;;
  *'"method":"status"'*)
    account=null
    [ ! -e DIR/loaded ] || account='"pool.near"'
    echo "{\"sync_info\":{\"latest_block_time\":\"$(date --utc +%Y-%m-%dT%H:%M:%S.098993332Z)\"},\"validator_account_id\":$account}" ;;
  *) exit 22 ;;
esac
"#;

/// Starts and stops a moment after its answer.
///
/// Source: bsc 1.5.7 and 1.7.3. A real node can still send a waiting block after `miner.stop()`. Version 1.7.3 also
/// waits for 40 blocks before it votes.
const GETH: &str = r#"#!/bin/sh
[ "$1 $2 $4" = "attach --exec DIR/geth.ipc" ] || exit 1
case "$3" in
  'miner.start()') { sleep 0.3; [ -e DIR/mining ] || echo "NAME validates" >> LOG; : > DIR/mining; } > /dev/null & echo null ;;
  'miner.stop()') { sleep 0.3; [ ! -e DIR/mining ] || echo "NAME rests" >> LOG; rm -f DIR/mining; } > /dev/null & echo null ;;
  eth.mining) if [ -e DIR/mining ]; then echo true; else echo false; fi ;;
  'eth.getBlock("finalized").timestamp') date +%s ;;
  *) exit 1 ;;
esac
"#;

/// Prints what the program of Monad 0.16.1 prints.
const SIGN_NAME_RECORD: &str = r#"#!/bin/sh
[ "$1 $2 ${11} ${12} ${13} ${14}" = "--ip 192.0.2.7 --keystore-path DIR/id-secp --password secret" ] || exit 1
printf 'self_address = "%s"\nself_tcp_port = %s\nself_udp_port = %s\nself_record_seq_num = %s\n' "$2" "$4" "$6" "${10}"
printf 'self_auth_port = %s\nself_name_record_sig = "15e06d24"\n' "$8"
"#;

/// A chain, and its node that only follows. Without one, the node always runs.
const CHAINS: [(&str, Option<&str>); 8] = [
    ("bnb", None),
    ("near", None),
    ("sui", Some("follower")),
    ("aptos", Some("fullnode")),
    ("avalanche", Some("follower")),
    ("keyfile", Some("follower")),
    ("monad", Some("follower")),
    ("hyperliquid", Some("non-validator")),
];

/// Writes the files of one host, with its shipped `agent.toml`. Only paths, addresses and times differ.
fn prepare(world: &World, chain: &str, name: &str) -> std::path::PathBuf {
    let directory = world.path(&format!("{chain}-{name}"));
    let log = world.path(&format!("{chain}.log"));
    let fill = |text: &str| {
        let text = text.replace("DIR", directory.to_str().unwrap()).replace("NAME", name);
        text.replace("LOG", log.to_str().unwrap())
    };
    for folder in ["bin", "state", "units"] {
        std::fs::create_dir_all(directory.join(folder)).unwrap();
    }
    let programs = [
        ("systemctl", SYSTEMCTL),
        ("curl", CURL),
        ("geth", GETH),
        ("monad-sign-name-record", SIGN_NAME_RECORD),
    ];
    for (program, text) in programs {
        let path = directory.join("bin").join(program);
        std::fs::write(&path, fill(text)).unwrap();
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    let conf = adapted(
        &format!("{chain}/{chain}.conf"),
        "PATH=DIR/bin:$PATH\nMARK=DIR/mark\nCLOCK_S=1\nIPC=DIR/geth.ipc\nKEY=DIR/key.json\n\
         PLACE=DIR/validator_key.json\nCONFIG=DIR\nENVIRONMENT=DIR/.env\nADDRESS=192.0.2.7\n\
         NODE_USER=root VALIDATOR_KEY=DIR/key.json FOLLOWER_KEY=DIR/.env IDENTITY=NodeID-staked COMMAND=true\n",
    );
    let node =
        "self_address = \"<IP>:8000\"\nself_record_seq_num = 0\nself_name_record_sig = \"\"\n[statesync]\n";
    for (file, text) in [
        ("hooks.conf", conf.as_str()),
        ("key.json", "{}"),
        ("id-secp", "{}"),
        (".env", "KEYSTORE_PASSWORD='secret'\n"),
        ("node.toml", node),
    ] {
        std::fs::write(directory.join(file), fill(text)).unwrap();
    }
    let agent = agent_toml(world, chain, name, &directory);
    std::fs::write(directory.join("agent.toml"), agent.to_string()).unwrap();
    directory
}

fn agent_toml(world: &World, chain: &str, name: &str, directory: &Path) -> Table {
    let mut agent: Table = adapted(&format!("{chain}/agent.toml"), "").parse().unwrap();
    let text = |path: &Path| Value::String(path.to_str().unwrap().to_owned());
    let ours: Table = world.connection(name).parse().unwrap();
    agent.extend(ours);
    agent.insert("key".to_owned(), chain.into());
    agent.insert("state_dir".to_owned(), "state".into());
    let unit = agent["unit"].as_table_mut().unwrap();
    unit.insert("systemctl".to_owned(), text(&directory.join("bin/systemctl")));
    unit.insert("stop_ms".to_owned(), 1_000.into());
    if agent["mode"].as_str() == Some("identity") {
        // The node starts with the machine.
        let unit = agent["unit"]["name"].as_str().unwrap();
        std::fs::write(directory.join("units").join(unit), "0\n").unwrap();
    }
    for (hook, settings) in
        agent["hooks"].as_table_mut().unwrap().iter_mut().filter(|(_, hook)| hook.is_table())
    {
        let command = settings["command"].as_array_mut().unwrap();
        let script = command[0].as_str().unwrap().strip_prefix("/etc/interlock/").unwrap();
        assert_eq!(command[1].as_str().unwrap(), format!("/etc/interlock/{chain}/{chain}.conf"));
        (command[0], command[1]) = (text(&example(script)), text(&directory.join("hooks.conf")));
        if hook == "on_lose" {
            settings.as_table_mut().unwrap().insert("limit_ms".to_owned(), 3_500.into());
        }
    }
    agent
}

fn start(world: &World, chain: &str, name: &str) -> Host {
    let directory = prepare(world, chain, name);
    let log = world.path(&format!("{chain}-{name}.log"));
    let spec = ProcessSpec::new(format!("{chain}-{name}"), interlock(), log);
    let spec =
        spec.argument("agent").argument("start").argument("--config").argument(directory.join("agent.toml"));
    Host { agent: spec.start().unwrap(), directory, links: Vec::new() }
}

/// What happened to one host.
fn events(world: &World, chain: &str, name: &str) -> Vec<String> {
    let log = std::fs::read_to_string(world.path(&format!("{chain}.log"))).unwrap_or_default();
    let prefix = format!("{name} ");
    log.lines().filter_map(|line| line.strip_prefix(&prefix)).map(str::to_owned).collect()
}

#[test]
fn each_chain_has_one_validator_and_a_standby_that_follows() {
    let world = World::start_with(1, 10_000);
    for (number, (chain, _)) in CHAINS.iter().enumerate() {
        world.run(&format!(
            "key add --config operator.toml --name {chain} --protocol generic --chain-id {chain} --public-key 04{number:02x} \
             --signer alpha --signer beta --never-signed --lease-ttl 10000"
        ));
    }
    let begins = |chain: &str, follower: Option<&str>| match follower {
        Some(_) => format!("starts {chain}@validator.service"),
        None => "validates".to_owned(),
    };
    let is_active = |name: &'static str| {
        move |world: &World| {
            CHAINS
                .iter()
                .all(|(chain, follower)| events(world, chain, name).contains(&begins(chain, *follower)))
        }
    };
    let alphas: Vec<Host> = CHAINS.iter().map(|(chain, _)| start(&world, chain, "alpha")).collect();
    world.wait("each alpha to validate", is_active("alpha"));
    let betas: Vec<Host> = CHAINS.iter().map(|(chain, _)| start(&world, chain, "beta")).collect();
    world.wait("each beta to stand by", |_| betas.iter().all(|beta| beta.log().contains("runs for key")));
    for alpha in &alphas {
        crate::host::signal(alpha.agent.id(), Signal::TERM);
    }
    world.wait("each beta to validate", is_active("beta"));
    for (chain, follower) in CHAINS {
        let (first, second) = match follower {
            Some(follower) => {
                let validator = format!("{chain}@validator.service");
                let follower = format!("{chain}@{follower}.service");
                let taken = [("starts", &follower), ("stops", &follower), ("starts", &validator)];
                let given = [("stops", &validator), ("starts", &follower)];
                let line = |(verb, unit): &(&str, &String)| format!("{verb} {unit}");
                (taken.iter().chain(&given).map(line).collect(), taken.iter().map(line).collect::<Vec<_>>())
            }
            None => (vec!["validates".to_owned(), "rests".to_owned()], vec!["validates".to_owned()]),
        };
        assert_eq!(events(&world, chain, "alpha"), first, "{chain}");
        assert_eq!(events(&world, chain, "beta"), second, "{chain}");
        let log = std::fs::read_to_string(world.path(&format!("{chain}.log"))).unwrap();
        let ends = if follower.is_some() {
            format!("alpha stops {chain}@validator")
        } else {
            "alpha rests".to_owned()
        };
        let end = log.find(&ends).unwrap();
        assert!(
            end < log.find(&format!("beta {}", begins(chain, follower))).unwrap(),
            "both validate: {log}"
        );
    }
    let record = std::fs::read_to_string(world.path("monad-beta/node.toml")).unwrap();
    let address =
        "self_address = \"192.0.2.7\"\nself_tcp_port = 8000\nself_udp_port = 8000\nself_record_seq_num = 1";
    assert!(record.starts_with(address), "{record}");
    assert!(record.ends_with("self_name_record_sig = \"15e06d24\"\n[statesync]\n"), "{record}");
}

/// A node that does not answer may continue only at the start of the agent, and if no hook has activated it.
#[test]
fn a_node_that_does_not_answer_is_passive_only_if_it_was_never_active() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let conf = adapted("bnb/bnb.conf", "GETH=false\nMARK=DIR/mark\n")
        .replace("DIR", directory.path().to_str().unwrap());
    std::fs::write(path("bnb.conf"), conf).unwrap();
    let stopped = |reason: &str| {
        let mut command = std::process::Command::new(example("bnb/lose.sh"));
        command.env("INTERLOCK_REASON", reason);
        command.arg(path("bnb.conf")).env("INTERLOCK_KEY", "bnb").output().unwrap().status.success()
    };
    assert!(stopped("started") && !stopped("step_down"));
    std::fs::write(path("mark"), "an-earlier-boot\n").unwrap();
    assert!(stopped("started"));
    std::fs::copy("/proc/sys/kernel/random/boot_id", path("mark")).unwrap();
    assert!(!stopped("started"));
}

/// Bugs: at a reboot, systemd stopped Agave before the agent could hand on its record. With the opposite order, a
/// validator that the agent stops waited for the agent, and the agent for the validator, until it was killed.
#[test]
fn a_reboot_stops_the_agent_first_if_its_validator_always_runs() {
    let service = adapted("interlock-agent.service", "");
    let after: Vec<&str> = service
        .lines()
        .filter_map(|line| line.strip_prefix("After="))
        .flat_map(str::split_whitespace)
        .collect();
    let folders = std::fs::read_dir(example("")).unwrap().map(|entry| entry.unwrap().path());
    let mut examined = 0;
    for file in folders.map(|folder| folder.join("agent.toml")).filter(|file| file.exists()) {
        let agent: Table = std::fs::read_to_string(&file).unwrap().parse().unwrap();
        let Some(unit) = agent.get("unit") else { continue };
        let always_runs = agent["mode"].as_str() == Some("identity");
        assert_eq!(after.contains(&unit["name"].as_str().unwrap()), always_runs, "{}", file.display());
        examined += 1;
    }
    assert!(examined >= CHAINS.len(), "{examined}");
}
