//! The promise of `interlock setup` for any layout: each validator node goes to the signer that the rule says, or is
//! reported; nothing is made up in silence; and each `signer.toml` is valid.
//!
//! A test generates the real machines first, and then writes the files that their operator would have.

use super::nodes::{MADE_UP, NO_KEY, NO_NODE, TOO_MANY};
use super::*;
use interlock_signer::NODES_PER_KEY_MAX;
use proptest::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Program {
    /// No old signer, or horcrux-proxy: only `--node` names the nodes.
    Nothing,
    Proxy,
    Horcrux2,
    Horcrux3,
    Tmkms,
}

#[derive(Debug, Clone)]
struct Sentry {
    chain: usize,
    /// The signer on whose machine it runs.
    machine: Option<usize>,
    port: u16,
    /// The signers whose files list it.
    listed_by: BTreeSet<usize>,
    /// Whether its own machine knows it as 127.0.0.1.
    is_local: bool,
}

#[derive(Debug, Clone)]
struct Layout {
    program: Program,
    signers: usize,
    chains: usize,
    has_file_for_each: bool,
    split: bool,
    gives_nodes: bool,
    sentries: Vec<Sentry>,
}

fn layouts() -> impl Strategy<Value = Layout> {
    use Program::{Horcrux2, Horcrux3, Nothing, Proxy, Tmkms};
    let program = prop::sample::select(vec![Nothing, Proxy, Horcrux2, Horcrux3, Horcrux3, Tmkms]);
    // Many sentries are more than the signers can serve.
    let count = prop_oneof![4 => 0..7_usize, 1 => 0..40_usize];
    let sizes = (program, 3..=5_usize, 1..=3_usize, count, any::<[bool; 3]>());
    sizes.prop_flat_map(|(program, signers, chains, count, [for_each, gives_nodes, split])| {
        let has_files = !matches!(program, Nothing | Proxy);
        let (has_file_for_each, gives_nodes) = (has_files && for_each, !has_files || gives_nodes);
        let some = prop::collection::btree_set(0..signers, 1..=signers);
        let sentry = (0..chains, prop::option::of(0..signers), some, any::<bool>());
        prop::collection::vec(sentry, count).prop_map(move |drawn| {
            let mut sentries: Vec<Sentry> = Vec::new();
            for (chain, machine, some, is_local) in drawn {
                // A single file is from the first machine.
                let is_local = is_local && has_files && (has_file_for_each || machine == Some(0));
                let listed_by = match (has_file_for_each, is_local) {
                    (true, _) => some,
                    (false, true) => [0].into(),
                    (false, false) => (0..signers).collect(),
                };
                // Local nodes of different machines share an address, and take the ports that `setup` makes up.
                let before = sentries.iter().filter(|other| (other.machine, other.chain) == (machine, chain));
                let port = (26659 + 100 * (before.count() * chains + chain)).try_into().unwrap();
                sentries.push(Sentry { chain, machine, port, listed_by, is_local });
            }
            Layout { program, signers, chains, has_file_for_each, split, gives_nodes, sentries }
        })
    })
}

impl Sentry {
    fn public_address(&self) -> String {
        let host = self.machine.map_or("sentries.test".to_owned(), |machine| format!("10.0.0.{machine}"));
        format!("tcp://{host}:{}", self.port)
    }

    fn address_in_file(&self, signer: usize) -> String {
        match self.is_local && self.machine == Some(signer) {
            true => format!("tcp://127.0.0.1:{}", self.port),
            false => self.public_address(),
        }
    }

    fn is_at(&self, signer: usize, address: &str) -> bool {
        address.replace("127.0.0.1", &format!("10.0.0.{signer}")) == self.public_address()
    }
}

impl Layout {
    /// The file of one signer, with these chains.
    fn file(&self, signer: usize, chains: &[usize]) -> String {
        let is_listed = |one: &&Sentry| one.listed_by.contains(&signer) && chains.contains(&one.chain);
        let nodes = |line: fn(usize, String) -> String| -> String {
            self.sentries
                .iter()
                .filter(is_listed)
                .map(|one| line(one.chain, one.address_in_file(signer)))
                .collect()
        };
        let (threshold, count) = (self.signers / 2 + 1, self.signers);
        let cosigners = "  - shardID: 1\n    p2pAddr: tcp://a.test:2222\n".repeat(count);
        let head = format!(
            "signMode: threshold\nthresholdMode:\n  threshold: {threshold}\n  cosigners:\n{cosigners}"
        );
        match self.program {
            Program::Nothing | Program::Proxy => format!("{head}grpcAddr: 0.0.0.0:5555\n"),
            Program::Horcrux3 => {
                format!(
                    "{head}chainNodes:\n{}grpcAddr: \"\"\n",
                    nodes(|_, at| format!("- privValAddr: {at}\n"))
                )
            }
            Program::Horcrux2 => format!(
                "chain-id: c-{}\ncosigner:\n  threshold: {threshold}\n  p2p-listen: tcp://a.test:2222\n  peers:\n{}chain-nodes:\n{}",
                chains[0],
                "  - share-id: 1\n    p2p-addr: tcp://b.test:2222\n".repeat(count - 1),
                nodes(|_, at| format!("- priv-val-addr: {at}\n"))
            ),
            Program::Tmkms => {
                let chain = |id| {
                    format!(
                        "[[chain]]\nid = 'c-{id}'\n[[providers.softsign]]\nchain_ids = ['c-{id}']\npath = 'k'\n"
                    )
                };
                let validators =
                    nodes(|id, at| format!("[[validator]]\nchain_id = 'c-{id}'\naddr = '{at}'\n"));
                chains.iter().map(chain).collect::<String>() + &validators
            }
        }
    }

    fn args(&self, directory: &Path) -> SetupArgs {
        let mut args = tests::args(directory.join("cluster"));
        args.signers = (0..self.signers).map(|at| format!("s{at}=10.0.0.{at}").parse().unwrap()).collect();
        args.keys = (0..self.chains).map(|id| format!("k{id}=c-{id}").parse().unwrap()).collect();
        args.split = self.split;
        let node = |one: &Sentry| {
            let address = one.address_in_file(*one.listed_by.first().unwrap());
            format!("c-{}={address}", one.chain).parse().unwrap()
        };
        args.nodes = self.sentries.iter().filter(|_| self.gives_nodes).map(node).collect();
        let all: Vec<usize> = (0..self.chains).collect();
        let chains_in_file = if self.program == Program::Horcrux2 { 1 } else { self.chains };
        let files =
            if self.has_file_for_each { self.signers } else { usize::from(self.program != Program::Nothing) };
        for signer in 0..files {
            for chains in all.chunks(chains_in_file) {
                let extension = if self.program == Program::Tmkms { "toml" } else { "yaml" };
                let path = directory.join(format!("{signer}-{}.{extension}", chains[0]));
                fs::write(&path, self.file(signer, chains)).unwrap();
                args.from.push(path);
            }
        }
        args
    }
}

/// A `[[key.node]]` section: the index of its key, that of its signer, and its address.
type Section = (usize, usize, String);

/// Checks each `signer.toml`, and that the report says the same. Returns the nodes in the files.
fn check_files(layout: &Layout, texts: &[&str], report: &[Row]) -> Vec<Section> {
    let is_split = layout.split || !matches!(layout.program, Program::Nothing | Program::Tmkms);
    let mut sections = Vec::new();
    for (signer, text) in texts.iter().enumerate() {
        let config: SignerConfig = toml::from_str(text).unwrap();
        config.check().unwrap();
        let others = (0..layout.signers).filter(|other| is_split && *other != signer);
        let found = config.cosigners.iter().map(|other| format!("{} {}", other.name, other.address));
        assert!(found.eq(others.map(|other| format!("s{other} 10.0.0.{other}:7405"))), "{text}");
        assert_eq!(config.keys.len(), layout.chains);
        for (index, key) in config.keys.iter().enumerate() {
            assert_eq!(format!("{} {}", key.name, key.chain_id), format!("k{index} c-{index}"));
            assert_eq!(key.key_file().is_none(), is_split, "a signer with a share has no whole key");
            let names = (Some(format!("c-{index}")), Some(format!("s{signer}")));
            let rows = report.iter().filter(|row| (row.chain_id.clone(), row.signer.clone()) == names);
            let rows: Vec<_> = rows.map(|row| (row.address.clone(), row.note)).collect();
            let is_real = |address: &str| layout.sentries.iter().any(|one| one.is_at(signer, address));
            let addresses = key.nodes.iter().map(|node| node.address.to_string());
            let row = |address: String| (Some(address.clone()), (!is_real(&address)).then_some(MADE_UP));
            let expected: Vec<_> = addresses.clone().map(row).collect();
            assert_eq!(rows, if expected.is_empty() { vec![(None, Some(NO_NODE))] } else { expected });
            sections
                .extend(addresses.filter(|address| is_real(address)).map(|address| (index, signer, address)));
        }
    }
    sections
}

fn check_sentries(layout: &Layout, sections: &[Section], report: &[Row]) {
    let knows_chains = layout.program != Program::Horcrux3 || layout.gives_nodes || layout.chains == 1;
    let mut unused: Vec<&Row> = report.iter().filter(|row| row.signer.is_none()).collect();
    for one in &layout.sentries {
        let load =
            |signer: &usize| sections.iter().filter(|(key, at, _)| (*key, at) == (one.chain, signer)).count();
        let able = &one.listed_by;
        let found: Vec<_> =
            sections.iter().filter(|(_, signer, address)| one.is_at(*signer, address)).collect();
        let [(key, signer, _)] = found[..] else {
            assert!(found.is_empty(), "{one:?} has two signers");
            assert!(!knows_chains || able.iter().all(|signer| load(signer) == NODES_PER_KEY_MAX), "{one:?}");
            let address = one.address_in_file(*able.first().unwrap());
            let is_its = |row: &&Row| row.address.as_ref() == Some(&address);
            let row = unused.remove(unused.iter().position(is_its).expect("it is reported"));
            assert_eq!(row.note, Some(if knows_chains { TOO_MANY } else { NO_KEY }));
            continue;
        };
        assert!(knows_chains && *key == one.chain && able.contains(signer), "{one:?}: {found:?}");
        match one.machine.filter(|machine| able.contains(machine)) {
            Some(machine) => assert!(*signer == machine || load(&machine) == NODES_PER_KEY_MAX, "{one:?}"),
            None if able.len() == layout.signers => {
                assert!(able.iter().all(|other| load(signer) <= load(other) + 1), "{one:?}: {sections:?}");
            }
            None => {}
        }
    }
    assert!(unused.is_empty(), "{unused:?}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn each_node_gets_its_signer_or_is_reported(layout in layouts()) {
        let scratch = tempfile::tempdir().unwrap();
        let args = layout.args(scratch.path());
        let keys = keys::plan(&args, &args.signers).unwrap();
        let shares = shares(&args, ClusterId([1; 16]), &args.signers, &keys).unwrap();
        let texts: Vec<&str> = shares.iter().filter(|one| one.file == "signer.toml").map(|one| &*one.text).collect();
        let sections = check_files(&layout, &texts, &keys.nodes);
        check_sentries(&layout, &sections, &keys.nodes);
    }
}

/// The keys for three signers from these files. Only files with a text are given to `--from`.
fn plan(files: &[(&str, &str)], change: impl FnOnce(&mut SetupArgs)) -> Result<Keys, CliError> {
    let scratch = tempfile::tempdir().unwrap();
    let mut args = tests::args("".into());
    args.signers.push("gamma".parse().unwrap());
    for (name, text) in files {
        fs::write(scratch.path().join(name), text).unwrap();
        args.from.extend((!text.is_empty()).then(|| scratch.path().join(name)));
    }
    change(&mut args);
    keys::plan(&args, &args.signers)
}

const HORCRUX: &str =
    "thresholdMode: {threshold: 2, cosigners: [1, 2, 3]}\nchainNodes: [{privValAddr: 'tcp://a.test:1'}]\n";

#[test]
fn a_shard_of_another_chain_is_named_and_its_nodes_are_not_guessed() {
    let files = [("config.yaml", HORCRUX), ("my-chain-1_shard.json", ""), ("other-1_shard.json", "")];
    let keys = plan(&files, |_| ()).unwrap();
    assert!(keys.remarks[0].contains("chain \"other-1\" stops with Horcrux"), "{:?}", keys.remarks);
    assert!(!keys.sections.concat().contains("a.test"));
    assert!(plan(&files[..2], |_| ()).unwrap().sections[0].contains("a.test"));
}

#[test]
fn files_that_do_not_fit_together_are_reported() {
    let other = HORCRUX.replace("threshold: 2", "threshold: 3");
    let keys = plan(&[("1.yaml", HORCRUX), ("2.yaml", &other)], |_| ()).unwrap();
    assert!(keys.remarks.concat().contains("2.yaml has another place or threshold"), "{:?}", keys.remarks);
    let error = plan(&[("1.yaml", HORCRUX); 4], |_| ()).map(drop).unwrap_err();
    assert!(error.to_string().contains("more files than signers"), "{error}");
    let keys = plan(&[], |args| {
        args.keys.push("second=other-1".parse().unwrap());
        args.nodes =
            ["my-chain-1=tcp://a.test:1", "other-1=tcp://A.test:1"].map(|text| text.parse().unwrap()).into();
    });
    assert_eq!(keys.unwrap().nodes.last().unwrap().note, Some(nodes::TAKEN));
}

#[test]
fn remarks_name_the_files_of_version_2_and_the_command_that_splits() {
    let remarks = |text: &str| plan(&[("old", text)], |args| args.split = true).unwrap().remarks.concat();
    let cosigner = "chain-id: my-chain-1\ncosigner: {threshold: 2, shares: 3}\n";
    for (text, part) in [
        (cosigner.to_owned(), "copy \"~/.horcrux/share.json\" of each cosigner"),
        (format!("{cosigner}key-file: /k/s.json"), "copy \"/k/s.json\" of each cosigner"),
        (
            "chain-id: my-chain-1\nkey-file: /k/my key".to_owned(),
            "split --key-file '/k/my key' --threshold 2 --signer alpha --signer beta --signer gamma --out shares-my-chain-1",
        ),
        (
            "chains: [{id: my-chain-1}]\nkeys: [{chain_ids: [my-chain-1], module: m.so}]".to_owned(),
            "is not split",
        ),
    ] {
        assert!(remarks(&text).contains(part), "{part}: {}", remarks(&text));
    }
}

#[test]
fn a_local_address_in_each_file_gets_its_key_from_one_option() {
    let own = HORCRUX.replace("a.test", "127.0.0.1");
    let keys = plan(&[("1.yaml", &*own); 3], |args| {
        args.nodes.push("my-chain-1=tcp://127.0.0.1:1".parse().unwrap())
    });
    assert!(keys.unwrap().sections.iter().all(|text| text.contains("\"tcp://127.0.0.1:1\"")));
}
