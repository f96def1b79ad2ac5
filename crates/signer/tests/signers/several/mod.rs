//! Signers with several keys, of which some are split or belong to bakers.

mod again;
mod bakers;
mod enrollment;
mod report;
mod restart;
mod restore;
mod start;
mod two_networks;

use crate::rig::{CHAIN, FLOOR, Node, Rig, write_key_file};
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::Inner;
use interlock_core::book::Sources;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::{Action, Claim, ClusterId, Command, KeyId, Reason, State};
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Disk, Operation, SimDisk};
use interlock_signer::{CosignerConfig, Enrolled, KeyConfig, Signer, SignerConfig, read_watermark};
use interlock_testkit::http::{send, wait_for_port};
use interlock_testkit::ports::free_port;
use rand_core::OsRng;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

const NOWHERE: &str = "unix:///nonexistent/node.sock";
const STATE: &str = "/state";
const RESTORED: ClusterId = ClusterId([8; 16]);

/// The signer alpha on a simulated disk. Its first key is `val`.
struct World {
    rig: Rig,
    disk: SimDisk,
    config: SignerConfig,
}

impl World {
    async fn new() -> Self {
        let rig = Rig::new().await;
        let mut config = rig.config("alpha", NOWHERE);
        config.state_dir = STATE.into();
        Self { rig, disk: SimDisk::new(), config }
    }

    /// With the keys `val`, `two` and `three`. Their floors are 4, 20 and 30.
    async fn of_three() -> Self {
        let mut world = Self::new().await;
        world.add("two", 20);
        world.add("three", 30);
        world
    }

    /// Adds a key to the guard cluster and to the configuration. Its floor is also the seed of its private key.
    fn add(&mut self, name: &str, floor: u8) -> KeyId {
        let key = SigningKey::from_bytes(&[floor; 32]);
        write_key_file(&self.rig.path(&format!("{name}.json")), &key, 0o600);
        self.add_section(name, &format!("key_file = '{name}.json'"));
        self.rig.guard.add_key(name, CHAIN, key.verifying_key().as_bytes(), &["alpha"], floor.into())
    }

    /// Adds the key `hub`, which alpha and beta sign with together.
    fn add_split(&mut self) -> KeyId {
        let whole = SigningKey::from_bytes(&[43; 32]);
        let shares = interlock_shares::split(&whole.to_scalar().to_bytes(), 2, 2, &mut OsRng).unwrap();
        for (signer, share) in ["alpha", "beta"].into_iter().zip(shares) {
            write_private(&self.rig.path(&format!("{signer}.share")), &share.to_text());
        }
        self.add_section("hub", &share_of("alpha"));
        self.config.listen.cosigners = Some(free_address());
        self.config.cosigners =
            vec![CosignerConfig { name: "beta".parse().unwrap(), address: free_address().to_string() }];
        self.config.timing.key_store_timeout_ms = 3_000;
        self.rig.guard.add_key("hub", CHAIN, whole.verifying_key().as_bytes(), &["alpha", "beta"], FLOOR)
    }

    fn add_section(&mut self, name: &str, place: &str) {
        self.config.keys.push(section(name, place, &format!("unix:///nonexistent/{name}.sock")));
        self.config.resolve_paths(self.rig.directory.path());
    }

    /// Gives the key at this index a validator node.
    async fn node(&mut self, key: usize) -> Node {
        let node = Node::bind().await;
        self.config.keys[key].nodes[0].address = node.address().parse().unwrap();
        node
    }

    fn id(&self, name: &str) -> KeyId {
        self.rig.guard.shared.inner().state.key_named(&name.parse().unwrap()).unwrap().0
    }

    async fn enroll(&self) -> Vec<Enrolled> {
        interlock_signer::enroll_on(&self.disk, &self.config).await.unwrap()
    }

    /// Starts the signer, and gives it the leases of these keys.
    async fn start(&self, leases: &[&str]) -> Signer {
        let signer = Signer::start_on(Arc::new(self.disk.clone()), &self.config, None).await.unwrap();
        for name in leases {
            self.rig.guard.grant(self.id(name), "alpha", signer.holder().incarnation);
        }
        signer
    }

    /// The floor and the newest height in a file, after a power cut.
    fn durable(&self, file: &str) -> (u64, Option<u64>) {
        heights(&self.disk.durable_copy(Path::new(STATE)), &Path::new(STATE).join(file))
    }

    fn cluster_of(&self, name: &str) -> ClusterId {
        let path = format!("{STATE}/{name}.watermark");
        read_watermark(&self.disk.durable_copy(Path::new(STATE)), Path::new(&path)).unwrap().cluster
    }

    fn watermarks(&self) -> usize {
        self.disk.list(Path::new(STATE)).unwrap().iter().filter(|name| name.ends_with("watermark")).count()
    }

    fn fail(&self, file: &str) {
        self.disk.inject(Fault::from_now(Operation::SyncData, file, FaultKind::Io));
    }

    fn backup(&self) -> State {
        self.rig.guard.shared.inner().state.clone()
    }

    fn restore(&self, backup: &State) {
        self.rig.guard.shared.inner().state = backup.restored(RESTORED, &reason(), Sources::default());
    }

    /// Applies the command of an operator. `action` gets the version of the key.
    fn change(&self, name: &str, action: impl FnOnce(u64) -> Action) {
        let (key, cluster) = (self.id(name), self.rig.guard.cluster());
        let action = action(self.backup().key(key).unwrap().version);
        let verdict = self.rig.guard.shared.apply(&Command { cluster, key, action });
        assert!(!verdict.is_denied(), "{verdict:?}");
    }

    fn raise_floor(&self, name: &str, height: u64) {
        let (claim, reason) = (floor(height), reason());
        self.change(name, |expected_version| Action::Import {
            expected_version,
            claim,
            jump_confirmed: false,
            reason,
        });
    }

    /// Waits until a guard node has this report of a signer about a key.
    async fn wait_health(
        &self,
        signer: &str,
        key: KeyId,
        holds: impl Fn(&interlock_proto::v1::KeyHealth) -> bool,
    ) {
        let found = |inner: &Inner| {
            let sessions = inner.sessions.iter().filter(|((_, name), _)| name == signer);
            let mut keys = sessions.flat_map(|(_, (_, keys))| keys);
            keys.any(|health| health.key_id == key.0 && holds(health)).then_some(())
        };
        self.rig.guard.wait("a report", found).await;
    }
}

fn section(name: &str, place: &str, node: &str) -> KeyConfig {
    let node = format!("[[node]]\nname = 'node'\naddress = '{node}'");
    toml::from_str(&format!("name = '{name}'\nchain_id = '{CHAIN}'\n{place}\n{node}")).unwrap()
}

fn share_of(signer: &str) -> String {
    format!("[store]\nkind = 'share'\nfile = '{signer}.share'\nthreshold = 2")
}

fn floor(height: u64) -> Claim {
    Claim::Cometbft(CometbftClaim::floor(height))
}

fn reason() -> Reason {
    Reason::parse("test").unwrap()
}

fn free_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], free_port().unwrap()))
}

fn write_private(path: &Path, text: &str) {
    std::fs::write(path, text).unwrap();
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).unwrap();
}

/// The floor and the newest height in a watermark file.
fn heights(disk: &dyn Disk, path: &Path) -> (u64, Option<u64>) {
    match read_watermark(disk, path).unwrap().claim {
        Claim::Cometbft(claim) => (claim.floor_height, claim.signed.map(|signed| signed.position.height)),
        other => panic!("{other:?}"),
    }
}

fn names(enrolled: &[Enrolled]) -> Vec<&str> {
    enrolled.iter().map(|key| key.key.as_str()).collect()
}

/// Sends an HTTP request once the port is open. Returns status and body.
async fn http(address: SocketAddr, request: &str, headers: &str, body: &str) -> (u16, String) {
    wait_for_port(address).await;
    let page = send(address, request, &format!("{headers}\r\n"), body).await;
    (page.code(), page.body)
}

async fn get(address: SocketAddr, path: &str) -> (u16, String) {
    http(address, &format!("GET {path}"), "Host: localhost", "").await
}
