//! Three signers make new shares. Their messages pass through relays, which can change those from gamma to alpha.

use super::*;
use crate::credential::tests::secret_file;
use crate::share::listen::serve_on;
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::Pki;
use interlock_disk::SimDisk;
use interlock_proto::Role;
use interlock_proto::cosigner::dealer_client::DealerClient;
use interlock_proto::cosigner::dealer_server::{Dealer, DealerServer};
use interlock_proto::cosigner::{Delivered, Letter as RoundMessage};
use interlock_shares::check_sets;
use interlock_testkit::ports::free_port;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

const NAMES: [&str; 3] = ["alpha", "beta", "gamma"];
const PATIENCE: Duration = Duration::from_secs(60);

type Change = Arc<dyn Fn(&mut RoundMessage) + Send + Sync>;
type Edit = fn(&mut Items);
type Results = [Result<NewShare, DealingError>; 3];

struct Relay(mpsc::UnboundedSender<RoundMessage>);

#[tonic::async_trait]
impl Dealer for Relay {
    async fn deliver(&self, request: Request<RoundMessage>) -> Result<Response<Delivered>, Status> {
        self.0.send(request.into_inner()).unwrap();
        Ok(Response::new(Delivered {}))
    }
}

/// Delivers the messages in their order.
async fn forward(mut messages: mpsc::UnboundedReceiver<RoundMessage>, to: Cosigner, change: Option<Change>) {
    while let Some(mut message) = messages.recv().await {
        if let Some(change) = &change {
            change(&mut message);
        }
        while DealerClient::new(to.channel.clone()).deliver(message.clone()).await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

fn signer(name: &str) -> SignerId {
    SignerId::parse(name).unwrap()
}

fn shares_of(seed: u8) -> Vec<Share> {
    interlock_shares::split(&SigningKey::from_bytes(&[seed; 32]).to_scalar().to_bytes(), 2, 3, &mut OsRng)
        .unwrap()
}

struct Machines {
    directory: tempfile::TempDir,
    /// What each signer wants, and for which chain.
    wanted: [(Wanted, &'static str); 3],
}

impl Machines {
    /// The ids of the old shares are not in the order of the names.
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        for (name, share) in ["beta", "gamma", "alpha"].into_iter().zip(shares_of(1)) {
            secret_file(directory.path(), name, &share.to_text());
        }
        Self { directory, wanted: [(Wanted::SameKey, "chain-1"); 3] }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn files(&self) -> BTreeMap<String, String> {
        let file = |entry: io::Result<std::fs::DirEntry>| {
            let entry = entry.unwrap();
            (
                entry.file_name().into_string().unwrap(),
                std::fs::read_to_string(entry.path()).unwrap_or_default(),
            )
        };
        std::fs::read_dir(self.directory.path()).unwrap().map(file).collect()
    }

    async fn run(&self, change: impl Fn(&mut RoundMessage) + Send + Sync + 'static) -> Results {
        let (pki, change): (_, Change) = (Pki::new(), Arc::new(change));
        let tls = NAMES.map(|name| pki.files(name, Role::Signer).load().unwrap());
        let addresses = NAMES.map(|_| SocketAddr::from(([127, 0, 0, 1], free_port().unwrap())));
        let (mut relays, mut cosigners) = (JoinSet::new(), [Vec::new(), Vec::new(), Vec::new()]);
        for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
            let at =
                |address: SocketAddr| Cosigner::new(&signer(NAMES[to]), &address.to_string(), &tls[from]);
            let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
            cosigners[from].push(Arc::new(at(listener.local_addr().unwrap()).unwrap()));
            let (sender, messages) = mpsc::unbounded_channel();
            let serving = serve_on(
                listener,
                tls[to].clone(),
                Vec::new(),
                Routes::new(DealerServer::new(Relay(sender))),
            );
            relays.spawn(async { serving.await.unwrap() });
            let change = ((from, to) == (2, 0)).then(|| Arc::clone(&change));
            relays.spawn(forward(messages, at(addresses[to]).unwrap(), change));
        }
        let one = async |at: usize| {
            let ((wanted, chain_id), me, file) = (self.wanted[at], signer(NAMES[at]), &self.path(NAMES[at]));
            let dealing = Dealing { wanted, me, cosigners: &cosigners[at], chain_id, file, threshold: 2 };
            Box::pin(deal(&dealing, (addresses[at], tls[at].clone()), PATIENCE)).await
        };
        tokio::join!(one(0), one(1), one(2)).into()
    }

    /// All must fail, and no file may change. Returns the error of alpha.
    async fn refusal(&self, change: impl Fn(&mut RoundMessage) + Send + Sync + 'static) -> String {
        let before = self.files();
        let errors = self.run(change).await.map(Result::unwrap_err);
        assert!(!errors.iter().any(|error| matches!(error, DealingError::Missing { .. })), "{errors:?}");
        assert_eq!(self.files(), before, "{errors:?}");
        errors[0].to_string()
    }

    #[track_caller]
    fn assert_fit(&self, files: [&str; 3]) {
        check_sets(&files.map(|file| read_share(&self.path(file)).unwrap()), 2).unwrap();
    }
}

fn in_round(round: u32, change: Edit) -> impl Fn(&mut RoundMessage) + Send + Sync {
    move |message| {
        if message.round == round {
            change(&mut message.items);
        }
    }
}

#[tokio::test]
async fn each_signer_keeps_its_id_and_its_old_share_and_sees_only_its_own_piece() {
    let machines = Machines::new();
    let before = machines.files();
    let results =
        machines.run(in_round(3, |items| assert_eq!(items.concat().len(), 64, "a digest and a piece"))).await;
    let after = machines.files();
    for ((name, id), made) in NAMES.into_iter().zip([3, 1, 2]).zip(results) {
        let made = made.unwrap();
        assert_eq!(made.signers, ["beta", "gamma", "alpha"].map(signer));
        assert_eq!(made.old_file, Some(machines.path(&format!("{name}.old"))));
        assert_eq!(read_share(&made.file).unwrap().signer(), id);
        assert!(after[name] != before[name] && after[&format!("{name}.old")] == before[name], "{name}");
    }
    assert_eq!(after.len(), 6);
    machines.assert_fit(NAMES);
    // Another run would overwrite the old shares.
    assert!(machines.refusal(|_| {}).await.contains("alpha.old is left from an earlier run"));
}

#[tokio::test]
async fn a_wrong_message_is_noticed_and_changes_no_file() {
    let (wrong, other) = ("signer gamma sent wrong values", "got other values than this one");
    let started_again: Edit = |items| {
        let mut introduction: Introduction = serde_json::from_slice(&items[0]).unwrap();
        introduction.run ^= 1;
        items[0] = serde_json::to_vec(&introduction).unwrap();
    };
    let cases: [(u32, Edit, &str); 7] = [
        (1, |items| items[0].truncate(5), wrong),
        (1, started_again, other),
        (2, |items| items[0].truncate(32), wrong),
        (2, |items| items[0].copy_within(..32, 32), other),
        (3, |items| items[0][0] ^= 1, "signer gamma got other values"),
        (3, |items| items[1][0] ^= 1, wrong),
        (4, Items::clear, wrong),
    ];
    for (round, change, expected) in cases {
        let error = Machines::new().refusal(in_round(round, change)).await;
        assert!(error.contains(expected), "round {round}: {error}");
    }
}

#[tokio::test]
async fn signers_with_different_chains_commands_or_keys_change_no_file() {
    let mut machines = Machines::new();
    machines.wanted[2].1 = "chain-2";
    let theirs = "signer gamma wants new shares for chain chain-2, 2 of alpha, beta, gamma, but";
    assert!(machines.refusal(|_| {}).await.contains(theirs));
    machines.wanted[2] = (Wanted::NewKey, "chain-1");
    std::fs::remove_file(machines.path("gamma")).unwrap();
    assert!(machines.refusal(|_| {}).await.contains("signer gamma wants a new key"));
    machines.wanted[2].0 = Wanted::SameKey;
    secret_file(machines.directory.path(), "gamma", &shares_of(2)[1].to_text());
    assert!(machines.refusal(|_| {}).await.contains("they are of different keys"));
}

/// Such a file may be the only copy of a share.
#[tokio::test]
async fn a_share_file_that_cannot_be_read_does_not_count_as_absent() {
    let mut machines = Machines::new();
    secret_file(machines.directory.path(), "alpha", "{");
    secret_file(machines.directory.path(), "beta", "");
    std::fs::remove_file(machines.path("gamma")).unwrap();
    std::os::unix::fs::symlink(machines.path("not-mounted"), machines.path("gamma")).unwrap();
    let results = machines.run(|_| {}).await;
    assert!(results.iter().all(|it| matches!(it, Err(DealingError::File(_)))), "{results:?}");
    machines.wanted = [(Wanted::NewKey, "chain-1"); 3];
    let results = machines.run(|_| {}).await;
    assert!(results.iter().all(|it| matches!(it, Err(DealingError::HasShare(_)))), "{results:?}");
}

#[tokio::test]
async fn no_share_is_replaced_if_one_signer_finds_an_invalid_trial_signature() {
    let cases: [(Edit, &str); 2] =
        [(|items| items[0][0] ^= 1, "beta + gamma"), (|items| items[2][0] ^= 1, "gamma + alpha")];
    for (change, set) in cases {
        let machines = Machines::new();
        let before = machines.files();
        let [alpha, others @ ..] = machines.run(in_round(5, change)).await;
        assert!(matches!(&alpha, Err(DealingError::Trial(found)) if found == set), "{alpha:?}");
        // They cannot know whether another signer has finished.
        assert!(others.iter().all(|it| matches!(it, Err(DealingError::Unconfirmed { .. }))), "{others:?}");
        let mut after = machines.files();
        assert!(after.remove("beta.new").is_some() && after.remove("gamma.new").is_some());
        assert_eq!(after, before);
    }
}

#[tokio::test]
async fn a_signer_that_cannot_finish_keeps_both_shares_because_the_others_may_have() {
    for is_disk_broken in [false, true] {
        let machines = Machines::new();
        let (before, old_file) = (machines.files(), machines.path("alpha.old"));
        let hinder = move |message: &mut RoundMessage| match message.round {
            6 if is_disk_broken => std::fs::create_dir_all(&old_file).unwrap(),
            6 => message.failure = "it was stopped".to_owned(),
            _ => {}
        };
        let [alpha, beta, gamma] = machines.run(hinder).await;
        let new_file = machines.path("alpha.new");
        assert!(
            matches!(&alpha, Err(DealingError::Unconfirmed { file, .. }) if *file == new_file),
            "{alpha:?}"
        );
        assert_eq!(beta.unwrap().public_key, gamma.unwrap().public_key);
        assert_eq!(machines.files()["alpha"], before["alpha"]);
        machines.assert_fit(["alpha.new", "beta", "gamma"]);
    }
}

#[test]
fn signers_without_a_usable_id_get_the_free_ones() {
    for (ids, expected) in [
        ([None, None, None], ["alpha", "beta", "gamma"]),
        ([None, Some(3), Some(1)], ["gamma", "alpha", "beta"]),
        ([Some(5), Some(1), Some(4)], ["beta", "alpha", "gamma"]),
        ([Some(2), Some(2), Some(0)], ["beta", "alpha", "gamma"]),
    ] {
        let introduction =
            |id: Option<u16>| Introduction { split: String::new(), old: id.map(|id| (id, [1; 32])), run: 0 };
        let introduced = NAMES.map(signer).into_iter().zip(ids.map(introduction)).collect();
        assert_eq!(order_of(&introduced), expected.map(signer), "{ids:?}");
    }
}

#[test]
fn a_power_cut_loses_no_share_and_takes_no_replacement_back() {
    let directory = Path::new("/keys");
    let [file, new_file, old_file] = ["share", "share.new", "share.old"].map(|name| directory.join(name));
    let (old, new) = (Some(b"old".to_vec()), Some(b"new".to_vec()));
    for (has_old, steps) in [true, false].into_iter().flat_map(|has_old| (0..8).map(move |at| (has_old, at)))
    {
        let disk = SimDisk::new();
        disk.create_dir(directory).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        if has_old {
            replace_file(&disk, &file, b"old").unwrap();
        }
        replace_file(&disk, &new_file, b"new").unwrap();
        disk.cut_after(steps);
        let replaced = replace(&disk, &file, &new_file, has_old.then_some(old_file.as_path()));
        let durable = disk.durable_copy(directory);
        let found = [&file, &new_file, &old_file].map(|path| durable.contents(path));
        assert!(found.contains(&new) && found.contains(&old) == has_old, "{steps}: {found:?}");
        match replaced {
            Ok(()) => assert_eq!(found, [new.clone(), None, old.clone().filter(|_| has_old)], "{steps}"),
            Err(error) => assert!(steps < 7, "{error}"),
        }
    }
}

/// The other signers may use the shares of that run already.
#[tokio::test]
async fn a_new_share_of_an_earlier_run_is_not_overwritten() {
    let machines = Machines::new();
    for name in NAMES {
        secret_file(machines.directory.path(), &format!("{name}.new"), "earlier");
    }
    assert!(machines.refusal(|_| {}).await.contains("alpha.new is left from an earlier run"));
}

#[tokio::test]
async fn a_lost_share_is_replaced_but_without_old_shares_no_key_is_made() {
    let machines = Machines::new();
    std::fs::remove_file(machines.path("alpha")).unwrap();
    let made = machines.run(|_| {}).await.map(Result::unwrap);
    assert_eq!(made.each_ref().map(|it| it.old_file.is_some()), [false, true, true]);
    assert_eq!(&made[0].public_key, shares_of(1)[0].public_key());
    machines.assert_fit(NAMES);
    for name in machines.files().keys() {
        std::fs::remove_file(machines.path(name)).unwrap();
    }
    assert!(machines.refusal(|_| {}).await.contains("no signer has an old share"));
}
