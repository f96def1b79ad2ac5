//! Tezos bakers: real guard nodes, two signers, and requests over the HTTP protocol of `octez-signer`.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use interlock_testkit::cluster::{Cluster, NODE_IDS};
use interlock_testkit::http::{Page, get};
use interlock_testkit::ports::free_port;
use interlock_testkit::process::run_to_end;
use interlock_testkit::program::interlock;
use interlock_testkit::tezos::{
    CHAIN, TZ1, attestation, block, preattestation, request_signature_blocking, transfer,
};
use interlock_testkit::tools;
use interlock_testkit::wait::{Seen, wait_until};
use serde_json::Value;
use tempfile::TempDir;

use crate::world::{DEADLINE, PATIENT_SETTINGS, SIGNERS, append};

/// Name, address, public key and private key of each type. The keys are those of the tests of tzgo,
/// <https://github.com/trilitech/tzgo>, `tezos/key_test.go`.
const KEYS: [[&str; 4]; 4] = [
    TZ1,
    [
        "tz2",
        "tz2VN9n2C56xGLykHCjhNvZQqUeTVisrHjxA",
        "sppk7auhfZa5wAcR8hk3WCw47kHgG3Pp8zaP3ctdAqdDd2dBAeZBof1",
        "spsk2oTAhiaSywh9ctt8yZLRxL3bo8Mayd3hKFi5iBaoqj2R8bx7ow",
    ],
    [
        "tz3",
        "tz3VCJEo1rRyyVejmpaRjbgGT9uE66sZmUtQ",
        "p2pk64zMPtYav6yiaHV2DhSQ65gbKMr3gkLQtK7TTQCpJEVUhxxEnxo",
        "p2sk35q9MJHLN1SBHNhKq7oho1vnZL28bYfsSKDUrDn2e4XVcp6ohZ",
    ],
    [
        "tz4",
        "tz4TFJdv9Jd44FtBMAxi3KQT7AtazhVyaPa6",
        "BLpk1ur5XXicWYMMzCVZZWyLZhybtyX8Zot2uCzDCZW8KcC5BdZiLVXRZvZzi4GuZYL9SarUvKpE",
        "BLsk1eGhiPQXKtvvkBeXzmtVVJs6KPhEF45drF7MLjoCDcSnTGuyjL",
    ],
];
/// What the old signer of the tz1 key signed last.
const IMPORTED_LEVEL: u32 = 100;
struct Bakery {
    cluster: Cluster,
    /// Of each signer, in the order of [`SIGNERS`].
    addresses: Vec<SocketAddr>,
    /// Health and metrics of the first signer.
    metrics: SocketAddr,
    directory: TempDir,
}

impl Drop for Bakery {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            eprintln!("logs and state of this test are kept in {}", self.directory.path().display());
        }
    }
}

impl Bakery {
    /// Starts guard nodes and two signers for all keys. The signing history of the tz1 key comes from the directory of
    /// `octez-signer`. Keys that are not shared have leases.
    fn start(is_shared: bool) -> Self {
        let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let mut cluster = Cluster::of_guard_nodes(interlock(), directory.path()).unwrap();
        for id in NODE_IDS {
            append(&directory.path().join(format!("guard-{id}/node.toml")), PATIENT_SETTINGS);
        }
        cluster.start_nodes().unwrap();
        let (old, secrets) = (directory.path().join("octez-signer"), directory.path().join("secret_keys"));
        write_old_signer(&old);
        let values: Vec<Value> = KEYS
            .iter()
            .map(|[name, _, _, secret]| serde_json::json!({"name": name, "value": format!("unencrypted:{secret}")}))
            .collect();
        std::fs::write(&secrets, Value::from(values).to_string()).unwrap();
        std::fs::set_permissions(&secrets, std::fs::Permissions::from_mode(0o600)).unwrap();
        let mut sections = String::new();
        for [name, _, public_key, _] in KEYS {
            let history =
                if name == "tz1" { ["--state", old.to_str().unwrap()] } else { ["--never-signed", "--yes"] };
            let mut arguments = vec!["key", "add", "--yes", "--name", name, "--protocol", "tezos"];
            arguments.extend(["--chain-id", CHAIN.0, "--public-key", public_key, history[0]]);
            arguments.extend((name == "tz1").then_some(history[1]));
            arguments.extend(["--signer", SIGNERS[0], "--signer", SIGNERS[1]]);
            arguments.extend(["--shared", if is_shared { "on" } else { "off" }]);
            cluster.operate(&arguments).unwrap();
            let _infallible = write!(
                sections,
                "[[key]]\nname = {name:?}\nprotocol = \"tezos\"\nchain_id = {:?}\n\
                 [key.store]\nkind = \"octez\"\nfile = {secrets:?}\nalias = {name:?}\n",
                CHAIN.0
            );
        }
        let local = || SocketAddr::from(([127, 0, 0, 1], free_port().unwrap()));
        let (mut addresses, metrics) = (Vec::new(), local());
        for signer in SIGNERS {
            let address = local();
            let mut server = format!("[tezos]\nlisten = \"{address}\"\nallow_to_prove_possession = true\n");
            if signer == SIGNERS[0] {
                server += &format!("[listen]\nhttp = \"{metrics}\"\n");
            }
            cluster.add_signer(signer, &(server + &sections)).unwrap();
            cluster.start_signer(signer).unwrap();
            addresses.push(address);
        }
        for address in &addresses {
            wait_for_page(*address, "/authorized_keys");
        }
        Self { cluster, addresses, metrics, directory }
    }

    /// Asks one signer, as a baker does.
    fn ask(&self, signer: usize, address: &str, message: &[u8]) -> Page {
        request_signature_blocking(|| self.addresses[signer], address, message).unwrap()
    }

    #[track_caller]
    fn sign(&self, signer: usize, address: &str, message: &[u8]) -> String {
        let page = self.ask(signer, address, message);
        assert!(page.is_ok(), "{page:?}");
        serde_json::from_str::<Value>(&page.body).unwrap()["signature"].as_str().unwrap().to_owned()
    }

    /// The error for a request that is never signed, and its status.
    #[track_caller]
    fn refused(&self, signer: usize, address: &str, message: &[u8], status: &str) -> String {
        let page = self.ask(signer, address, message);
        assert!(page.status.contains(status), "{page:?}");
        let body: Value = serde_json::from_str(&page.body).unwrap();
        body[0]["msg"].as_str().unwrap().to_owned()
    }
}

fn wait_for_page(address: SocketAddr, path: &str) {
    let look = || match get(address, path) {
        Ok(page) if page.is_ok() => Seen::Done(()),
        other => Seen::Pending(format!("{other:?}")),
    };
    wait_until(path, DEADLINE, look).unwrap();
}

/// The files of a signer that has baked and attested, and never preattested.
fn write_old_signer(directory: &Path) {
    std::fs::create_dir(directory).unwrap();
    let address = KEYS[0][1];
    for (kind, level) in [("block", IMPORTED_LEVEL - 20), ("attestation", IMPORTED_LEVEL)] {
        let mark = serde_json::json!({"level": level, "round": 0, "hash": "07".repeat(32)});
        let text = serde_json::json!({CHAIN.0: {address: mark}}).to_string();
        std::fs::write(directory.join(format!("{kind}_high_watermarks")), text).unwrap();
    }
}

#[test]
fn bakers_sign_once_for_each_position_and_another_signer_takes_over() {
    let mut bakery = Bakery::start(false);
    for (address, beginning) in KEYS.map(|key| key[1]).into_iter().zip(["edsig", "spsig1", "p2sig", "BLsig"])
    {
        let is_tz4 = address.starts_with("tz4");
        for message in [
            block(101, 0, 1),
            preattestation(101, 0, 1, is_tz4),
            attestation(101, 0, 1, is_tz4),
            // The kinds are independent: this vote is older than the next block.
            block(102, 0, 1),
            attestation(101, 1, 1, is_tz4),
        ] {
            let signature = bakery.sign(0, address, &message);
            assert!(signature.starts_with(beginning), "{signature}");
            assert_eq!(bakery.sign(0, address, &message), signature, "the same message again");
        }
        let refused = bakery.refused(0, address, &block(102, 0, 2), " 403 ");
        assert!(refused.contains("double sign"), "{refused}");
        let refused = bakery.refused(0, address, &attestation(101, 0, 1, is_tz4), " 403 ");
        assert!(refused.contains("is below"), "{refused}");
        let refused = bakery.refused(0, address, &transfer(), " 403 ");
        assert!(refused.starts_with("R7 IntentSound") && refused.contains("transfer"), "{refused}");
        bakery.refused(0, address, &block(103, 0, 1)[..100], " 400 ");
    }
    let tz1 = KEYS[0][1];
    let metrics = get(bakery.metrics, "/metrics").unwrap().body;
    assert!(metrics.contains("interlock_signer_signatures_total{key=\"tz1\",kind=\"block\"} "), "{metrics}");
    assert!(metrics.contains("interlock_signer_node_connected{key=\"tz4\"} 1"), "{metrics}");
    let ready = get(bakery.metrics, "/readyz?verbose").unwrap();
    assert!(ready.is_ok(), "{ready:?}");
    assert_eq!(get(bakery.addresses[0], "/authorized_keys").unwrap().body, "{}");
    assert!(!get(bakery.addresses[0], "/known_keys").unwrap().is_ok(), "it is off by default");
    let old = bakery.directory.path().join("octez-signer");
    let import = ["key", "import", "tz1", "--state", old.to_str().unwrap(), "--reason", "again"];
    bakery.cluster.operate(&import).unwrap();
    let proof = get(bakery.addresses[0], &format!("/bls_prove_possession/{}", KEYS[3][1])).unwrap();
    assert!(proof.is_ok() && proof.body.contains("BLsig"), "{proof:?}");

    // The baker of the first signer has stopped, and the other baker asks the second signer.
    bakery.sign(1, KEYS[1][1], &block(103, 0, 1));

    let known = bakery.sign(0, tz1, &attestation(103, 0, 1, false));
    assert_eq!(
        bakery.sign(1, tz1, &attestation(103, 0, 1, false)),
        known,
        "a standby has the signature of the holder"
    );
    bakery.cluster.kill_signer(SIGNERS[0]).unwrap();
    // Only the holder of the lease signs a new message.
    bakery.sign(1, tz1, &block(104, 0, 1));
    let refused = bakery.refused(1, tz1, &attestation(103, 0, 2, false), " 403 ");
    assert!(refused.starts_with("R11 NoConflict: double sign"), "{refused}");
    assert_eq!(bakery.sign(1, tz1, &attestation(103, 0, 1, false)), known, "approved again");
    let doctor = bakery.cluster.examine_signer(SIGNERS[1]).unwrap();
    assert!(!doctor.contains("\"wrong\""), "{doctor}");
    assert!(doctor.contains("up to level 104") && !doctor.contains("nothing approved"), "{doctor}");
    bakery.cluster.signer_process(SIGNERS[1]).unwrap().terminate(DEADLINE).unwrap();
    let log = std::fs::read_to_string(bakery.cluster.log(SIGNERS[1])).unwrap();
    assert!(log.contains("lease returned"), "a stop leaves no lease behind");
}

#[test]
fn each_signer_of_a_shared_key_signs_and_two_bakers_get_one_block() {
    /// A new key begins on a chain that has run for years.
    const LEVEL: u32 = 15_000_000;
    let mut bakery = Bakery::start(true);
    // A load balancer sends no baker before this.
    wait_for_page(bakery.metrics, "/readyz");
    let (tz1, tz4) = (KEYS[0][1], KEYS[3][1]);
    for (address, first) in [(tz1, IMPORTED_LEVEL + 43_200), (tz4, LEVEL)] {
        for (turn, level) in (first..first + 4).enumerate() {
            let signed = bakery.sign(turn % 2, address, &preattestation(level, 0, 1, address == tz4));
            assert_eq!(
                bakery.sign(1 - turn % 2, address, &preattestation(level, 0, 1, address == tz4)),
                signed
            );
            bakery.sign(1 - turn % 2, address, &attestation(level, 0, 1, address == tz4));
        }
    }
    let shown = bakery.cluster.operate(&["key", "show", "tz4", "--output", "json"]).unwrap();
    let shown: Value = serde_json::from_str(&shown).unwrap();
    assert_eq!((&shown["shared"], &shown["epoch"]), (&Value::from(true), &Value::from(0)));
    for level in LEVEL + 4..LEVEL + 14 {
        let mut codes = std::thread::scope(|scope| {
            let bake = |baker: u8| {
                let signer = bakery.addresses[usize::from(baker)];
                scope.spawn(move || request_signature_blocking(|| signer, tz4, &block(level, 0, baker)))
            };
            [bake(0), bake(1)].map(|baking| baking.join().unwrap().unwrap().code())
        });
        codes.sort_unstable();
        assert_eq!(codes, [200, 403], "level {level}");
    }

    // Signers that run follow a change of the policy.
    for (level, shared) in [(LEVEL + 14, "off"), (LEVEL + 15, "on")] {
        bakery.cluster.operate(&["key", "policy", "tz4", "--shared", shared, "--reason", "test"]).unwrap();
        bakery.sign(0, tz4, &block(level, 0, 1));
    }
    bakery.cluster.kill_signer(SIGNERS[0]).unwrap();
    let refused = bakery.refused(1, tz4, &block(LEVEL + 15, 0, 2), " 403 ");
    assert!(refused.starts_with("R11 NoConflict: double sign"), "{refused}");
    bakery.sign(1, tz4, &block(LEVEL + 16, 0, 1));
    bakery.cluster.operate(&["key", "freeze", "tz4", "--reason", "test"]).unwrap();
    assert!(bakery.refused(1, tz4, &block(LEVEL + 17, 0, 1), " 403 ").starts_with("R3 KeyActive"));
}

/// Another program is the client. It verifies each signature.
#[test]
#[ignore = "installs Taquito with npm"]
fn taquito_signs_through_it() {
    let tools = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/tools");
    let installed = tools::npm(&tools, "taquito-21.0.0", &["@taquito/remote-signer@21.0.0"]);
    let Some(installed) = tools::or_skip(installed) else { return };
    let bakery = Bakery::start(false);
    for [_, address, public_key, _] in &KEYS[..3] {
        // From here on, the signer has the lease.
        bakery.sign(0, address, &block(101, 0, 1));
        let hex = |message: Vec<u8>| message.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let mut node = Command::new("node");
        node.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/tezos/taquito.js"));
        node.arg(format!("http://{}", bakery.addresses[0])).args([address, public_key]);
        node.args([block(102, 0, 1), attestation(102, 0, 1, false)].map(hex));
        node.args([block(102, 0, 2), transfer()].map(hex)).env("NODE_PATH", installed.join("node_modules"));
        let told = run_to_end(&mut node).unwrap();
        assert_eq!(told.trim(), "signed, signed, OperationNotAuthorized, OperationNotAuthorized");
    }
}
