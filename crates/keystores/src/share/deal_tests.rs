//! Signers make new shares on simulated disks. Their messages pass through a network that can change or drop them.

use super::*;
use crate::share::rounds::Items;
use interlock_disk::sim::SplitMix;
use interlock_disk::{DirectoryLock, DiskFile, LockError, SimDisk, replace_file};
use interlock_shares::{check_sets, split};
use std::cell::RefCell;
use tokio::sync::watch;

const NAMES: [&str; 3] = ["alpha", "beta", "gamma"];
const FILES: [&str; 2] = ["/hub", "/consumer"];
const CODE: &str = "0123456789abcdef0123456789abcdef";

type Results = [Result<NewShare, DealingError>; 3];
/// The sender, the receiver and the round.
type Route = (usize, usize, u32);
/// Returns false to drop the message.
type Change<'a> = &'a dyn Fn(Route, &mut Items) -> bool;

/// `None`: the message will never arrive.
struct Network<'a>(watch::Sender<BTreeMap<Route, Option<Items>>>, Change<'a>);

struct Port<'a> {
    network: &'a Network<'a>,
    me: usize,
    round: u32,
}

impl<'a> Network<'a> {
    fn new(change: Change<'a>) -> Self {
        Self(watch::channel(BTreeMap::new()).0, change)
    }

    fn port(&'a self, me: usize) -> Port<'a> {
        Port { network: self, me, round: 0 }
    }
}

impl Exchange for Port<'_> {
    async fn exchange(
        &mut self,
        mut message_for: impl FnMut(&SignerId) -> Items,
    ) -> Result<BTreeMap<SignerId, Items>, DealingError> {
        self.round += 1;
        let (Network(sent, change), me, round) = (self.network, self.me, self.round);
        let others = (0..3).filter(|other| *other != me);
        for to in others.clone() {
            let mut items = message_for(&signer(to));
            let items = change((me, to, round), &mut items).then_some(items);
            sent.send_modify(|sent| drop(sent.insert((me, to, round), items)));
        }
        let (mut got, mut sent) = (BTreeMap::new(), sent.subscribe());
        for from in others {
            let items = sent.wait_for(|sent| sent.contains_key(&(from, me, round))).await.unwrap()
                [&(from, me, round)]
                .clone();
            let gave_up = DealingError::GaveUp { signer: signer(from), reason: String::new() };
            got.insert(signer(from), items.ok_or(gave_up)?);
        }
        Ok(got)
    }
}

impl Drop for Port<'_> {
    fn drop(&mut self) {
        let routes = (self.round + 1..=5).flat_map(|round| [0, 1, 2].map(|to| ((self.me, to, round), None)));
        self.network.0.send_modify(|sent| sent.extend(routes));
    }
}

fn signer(at: usize) -> SignerId {
    SignerId::parse(NAMES[at]).unwrap()
}

fn shares_of(seed: u8) -> Vec<Share> {
    split(&[seed; 32], 2, 3, &mut OsRng).unwrap()
}

struct Machine {
    disk: SimDisk,
    dealing: Dealing<'static>,
    code: &'static str,
}

impl Machine {
    fn put(&self, file: &str, share: &Share) {
        replace_file(&self.disk, Path::new(file), share.to_text().as_bytes()).unwrap();
    }

    fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let names = self.disk.list(Path::new("/")).unwrap().into_iter().map(|name| format!("/{name}"));
        names.map(|name| (name.clone(), self.disk.contents(Path::new(&name)).unwrap())).collect()
    }

    fn share(&self, file: &str) -> Option<Share> {
        Share::parse(std::str::from_utf8(&self.disk.contents(Path::new(file))?).ok()?).ok()
    }

    async fn run(&self, mut port: Port<'_>) -> Result<NewShare, DealingError> {
        Box::pin(self.dealing.run(&mut port, &self.dealing.open(&self.disk)?, self.code)).await
    }
}

struct Machines([Machine; 3]);

impl Machines {
    /// The first `holders` have a share for two chains. The ids are not in the order of the names.
    fn new(wanted: Wanted, holders: usize) -> Self {
        let section = |file: &'static str| (&file[1..], ShareFile { file: file.into(), threshold: 2 });
        let machines = [0, 1, 2].map(|at| {
            let dealing = Dealing {
                wanted,
                me: signer(at),
                signers: (0..3).map(signer).collect(),
                chain_id: "chain-1",
                sections: FILES.map(section)[..if wanted == Wanted::SameKey { 2 } else { 1 }].to_vec(),
                code_file: None,
            };
            Machine { disk: SimDisk::new(), dealing, code: "" }
        });
        let shares = shares_of(1);
        for (machine, id) in machines.iter().zip([3, 1, 2]).take(holders) {
            FILES.iter().for_each(|file| machine.put(file, &shares[id - 1]));
        }
        Self(machines)
    }

    async fn run(&self, change: Change<'_>) -> Results {
        let network = Network::new(change);
        let one = |at: usize| self.0[at].run(network.port(at));
        tokio::join!(one(0), one(1), one(2)).into()
    }

    fn files(&self) -> [BTreeMap<String, Vec<u8>>; 3] {
        self.0.each_ref().map(Machine::files)
    }

    /// All must fail, and no file may change. Returns the error of alpha.
    async fn refusal(&self, change: Change<'_>) -> String {
        let before = self.files();
        let errors = self.run(change).await.map(Result::unwrap_err);
        assert_eq!(self.files(), before, "{errors:?}");
        errors[0].to_string()
    }

    /// Returns the public key and the fingerprint.
    #[track_caller]
    fn assert_fit(&self, file: &str) -> (String, String) {
        let shares = self.0.each_ref().map(|machine| machine.share(file).unwrap());
        check_sets(&shares, 2).unwrap();
        let public_key = *shares[0].public_key();
        (
            BASE64_STANDARD.encode(public_key),
            fingerprint_of(&public_key, shares.iter().map(Share::public)).unwrap().to_string(),
        )
    }
}

fn unchanged(_: Route, _: &mut Items) -> bool {
    true
}

/// Cuts the power of one machine at a step of its disk, or drops one message. Returns false if there is no such step.
async fn interrupt(machines: &Machines, (at, step): (usize, u64), seen: &mut Seen, seed: u64) -> bool {
    let (disk, messages) = (&machines.0[at].disk, 10);
    if let Some(operations) = step.checked_sub(messages) {
        disk.cut_after(operations);
    }
    let dropped = (at, (at + 1 + usize::from(step % 2 == 1)) % 3, u32::try_from(step / 2 + 1).unwrap());
    let results = machines.run(&|route, _| route != dropped).await;
    seen.printed.extend(results.iter().flatten().map(|made| made.public_key.clone()));
    // The others may lose their power too, before they sync anything more.
    machines.0.iter().for_each(|machine| machine.disk.power_cut(seed));
    seen.check(machines);
    results.iter().any(Result::is_err)
}

#[derive(Default)]
struct Seen {
    /// Each share that a machine had in use or pending between two runs.
    shares: [BTreeSet<Vec<u8>>; 3],
    /// The public keys that the operator may have used.
    printed: BTreeSet<String>,
}

impl Seen {
    fn check(&mut self, machines: &Machines) {
        for (files, seen) in machines.files().into_iter().zip(&mut self.shares) {
            assert!(seen.iter().all(|share| files.values().any(|it| it == share)), "a share is deleted");
            seen.extend(files.into_iter().filter(|(name, _)| !name.contains(".tmp")).map(|(_, share)| share));
        }
    }
}

/// The first interruption is at each step of alpha in turn. The seed chooses the machines and steps of the next ones.
#[tokio::test]
async fn after_any_interruptions_the_same_command_gives_shares_that_fit_and_deletes_none() {
    for (wanted, holders) in [(Wanted::SameKey, 2), (Wanted::NewKey, 0)] {
        for step in 0.. {
            let (machines, mut seen) = (Machines::new(wanted, holders), Seen::default());
            seen.printed.extend(
                machines.0[0].share(FILES[0]).map(|share| BASE64_STANDARD.encode(share.public_key())),
            );
            seen.check(&machines);
            let mut random = SplitMix::new(step);
            if !interrupt(&machines, (0, step), &mut seen, random.next_u64()).await {
                assert!(step > 20, "the run has more steps than {step}");
                break;
            }
            for _ in 0..random.below(3) {
                let next = (usize::try_from(random.below(3)).unwrap(), random.below(45));
                interrupt(&machines, next, &mut seen, random.next_u64()).await;
            }
            let results = machines.run(&unchanged).await;
            machines.0.iter().for_each(|machine| machine.disk.power_cut(random.next_u64()));
            seen.check(&machines);
            let (public_key, fingerprint) = machines.assert_fit(FILES[0]);
            assert!(seen.printed.iter().all(|key| *key == public_key), "{wanted:?} {step}: another key");
            for result in results {
                match result {
                    Ok(made) => {
                        assert_eq!((&made.public_key, &made.fingerprint), (&public_key, &fingerprint))
                    }
                    Err(error) => assert!(matches!(error, DealingError::HasShare(_)), "{step}: {error}"),
                }
            }
            if wanted == Wanted::SameKey {
                assert_eq!(machines.assert_fit(FILES[1]), (public_key, fingerprint), "{step}");
            }
        }
    }
}

#[tokio::test]
async fn each_signer_keeps_its_id_and_its_old_shares_and_a_listener_reads_nothing() {
    let (machines, heard) = (Machines::new(Wanted::SameKey, 3), RefCell::new(Vec::new()));
    let before = machines.files();
    let listen = |_: Route, items: &mut Items| {
        heard.borrow_mut().extend(items.concat());
        true
    };
    let results = machines.run(&listen).await;
    for (((machine, id), made), before) in machines.0.iter().zip([3, 1, 2]).zip(results).zip(before) {
        let (made, share) = (made.unwrap(), machine.share("/hub").unwrap());
        assert_eq!((made.signers, share.signer()), ([1, 2, 0].map(|at| NAMES[at].to_owned()).to_vec(), id));
        assert_eq!(made.old_files, ["/hub.old", "/consumer.old"]);
        assert_eq!(machine.files()["/hub.old"], before["/hub"]);
        assert_eq!(machine.files().len(), 4);
        // All rounds after the first are encrypted alike, and the test knows the content of this one.
        assert!(!heard.borrow().windows(32).any(|bytes| bytes == share.public().to_bytes()));
    }
    let [again, ..] = machines.run(&unchanged).await;
    assert_eq!(again.unwrap().old_file, Some("/hub.old2".into()));
}

#[tokio::test]
async fn a_changed_message_changes_no_file_and_no_honest_signer_is_named() {
    let other_run: fn(&mut Items) = |items| {
        let mut introduction: Introduction = serde_json::from_slice(&items[0]).unwrap();
        introduction.exchange_key[0] ^= 1;
        items[0] = serde_json::to_vec(&introduction).unwrap();
    };
    let flip: fn(&mut Items) = |items| items[1][0] ^= 1;
    let (wrong, other) = ("signer gamma sent wrong values", "an unknown party forged");
    let cases = [(1, Items::clear as _, wrong), (1, other_run, other), (2, flip, wrong), (3, flip, wrong)];
    for (round, edit, expected) in cases {
        let change = |route: Route, items: &mut Items| {
            if route == (2, 0, round) {
                edit(items);
            }
            true
        };
        let error = Machines::new(Wanted::SameKey, 3).refusal(&change).await;
        assert!(error.contains(expected), "round {round}: {error}");
    }
}

/// Gamma claims `share`. In round 2 it shows each of the others what `show` returns for the split of this run.
async fn play_gamma(
    mut port: Port<'_>,
    [alpha, beta]: [PublicShare; 2],
    share: &Share,
    show: impl Fn(NewSplit) -> Vec<u8>,
) {
    let (me, secret) = (signer(2), [7; 32]);
    let ours = Introduction {
        split: "new shares for chain chain-1, 2 of alpha, beta, gamma (protocol 2)".to_owned(),
        exchange_key: x25519(secret, X25519_BASEPOINT_BYTES),
        in_use: Some(share.into()),
        ..Introduction::default()
    };
    let theirs = port.exchange(|_| vec![serde_json::to_vec(&ours).unwrap()]).await.unwrap();
    let theirs = theirs.values().map(|items| serde_json::from_slice(&items[0]).unwrap());
    let all: Vec<Introduction> = theirs.chain([ours]).collect();
    let keys = (0..3).map(|at| (signer(at), all[at].exchange_key));
    let mut sealed = Sealed::new(&mut port, (&me, &secret), keys, (&serde_json::to_vec(&all).unwrap(), ""));
    let dealers = [alpha, beta, share.public()].map(|half| (half.id(), half)).into();
    let split = NewSplit { threshold: 2, signers: 3, me: share.signer(), dealers, run: sealed.agreed };
    let shown = [show(split.clone()), show(split)];
    sealed.exchange(|to| &shown[usize::from(*to == signer(1))]).await.unwrap();
}

/// With `ca.key`, an attacker can take the place of gamma, and pass on what gamma signed for another key of the cipher.
#[tokio::test]
async fn only_the_owner_of_a_share_gets_its_pieces_and_it_must_show_all_the_same_coefficients() {
    for is_replay in [true, false] {
        let (machines, digests) = (Machines::new(Wanted::SameKey, 3), RefCell::new(BTreeSet::new()));
        let [alpha, beta, gamma] = machines.0.each_ref().map(|machine| machine.share("/hub").unwrap());
        let record = |(.., round): Route, items: &mut Items| {
            digests.borrow_mut().extend((round == 3).then(|| items[0].clone()));
            true
        };
        let show = |split: NewSplit| {
            let run = if is_replay { [0; 32] } else { split.run };
            NewSplit { run, ..split }.begin(Some(&gamma), &mut OsRng).unwrap().1
        };
        let network = Network::new(&record);
        let one = |at: usize| machines.0[at].run(network.port(at));
        let playing = play_gamma(network.port(2), [alpha.public(), beta.public()], &gamma, show);
        let (first, second, ()) = tokio::join!(one(0), one(1), playing);
        for error in [first, second].map(Result::unwrap_err) {
            assert_eq!(matches!(&error, DealingError::Wrong(who) if *who == signer(2)), is_replay, "{error}");
        }
        assert_eq!(digests.borrow().len(), if is_replay { 0 } else { 2 });
    }
}

#[tokio::test]
async fn signers_with_different_settings_or_keys_change_no_file() {
    type Edit = fn(&mut [Machine; 3]);
    let cases: [(Edit, &str); 7] = [
        (|all| all[2].dealing.chain_id = "chain-2", "signer gamma wants new shares for chain chain-2, 2 of"),
        (|all| all[2].dealing.wanted = Wanted::NewKey, "signer gamma wants a new key"),
        (|all| all[2].code = CODE, "their code files differ"),
        (|all| all[2].put("/hub", &shares_of(2)[1]), "they are of different keys"),
        (|all| all[0].dealing.sections[1].1.threshold = 3, "key consumer gets the same new share, but"),
        (|all| all[0].put("/consumer", &shares_of(2)[0]), "key consumer gets the same new share, but"),
        (|all| all[1..].iter().for_each(|it| it.put("/hub", &shares_of(1)[1])), "were not made together"),
    ];
    for (edit, expected) in cases {
        let mut machines = Machines::new(Wanted::SameKey, 3);
        edit(&mut machines.0);
        let error = machines.refusal(&unchanged).await;
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn a_share_of_another_split_is_replaced_and_another_key_is_left_alone() {
    let mut machines = Machines::new(Wanted::SameKey, 3);
    let other_key = shares_of(2);
    for (machine, share) in machines.0.iter_mut().zip(&other_key) {
        machine.put("/consumer", share);
        machine.code = CODE;
    }
    machines.0[1].put("/hub", &shares_of(1)[0]);
    let untouched = machines.assert_fit("/consumer");
    for made in machines.run(&unchanged).await.map(Result::unwrap) {
        assert_eq!((made.new_signers, made.keys), (vec!["beta".to_owned()], vec!["hub".to_owned()]));
    }
    machines.assert_fit("/hub");
    assert_eq!(machines.assert_fit("/consumer"), untouched);
}

/// Gives the share in use when the pending one is opened.
#[derive(Debug)]
struct StaleDisk(SimDisk);

impl Disk for StaleDisk {
    fn open(&self, _: &Path) -> Result<Box<dyn DiskFile>, DiskError> {
        self.0.open(Path::new(FILES[0]))
    }
    fn create_dir(&self, path: &Path) -> Result<(), DiskError> {
        self.0.create_dir(path)
    }
    fn list(&self, path: &Path) -> Result<Vec<String>, DiskError> {
        self.0.list(path)
    }
    fn create(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError> {
        self.0.create(path)
    }
    fn remove(&self, path: &Path) -> Result<(), DiskError> {
        self.0.remove(path)
    }
    fn sync_dir(&self, path: &Path) -> Result<(), DiskError> {
        self.0.sync_dir(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.0.rename(from, to)
    }
    fn lock(&self, path: &Path) -> Result<DirectoryLock, LockError> {
        self.0.lock(path)
    }
}

#[tokio::test]
async fn no_share_is_replaced_if_a_disk_does_not_return_the_new_one() {
    let machines = Machines::new(Wanted::SameKey, 3);
    let (before, network, [alpha, beta, gamma]) = (machines.files(), Network::new(&unchanged), &machines.0);
    let disk = StaleDisk(alpha.disk.clone());
    let files = alpha.dealing.open(&disk).unwrap();
    let first = Box::pin(async { alpha.dealing.run(&mut network.port(0), &files, "").await });
    let (first, second, third) = tokio::join!(first, beta.run(network.port(1)), gamma.run(network.port(2)));
    assert!(first.unwrap_err().to_string().contains("on the disks do not fit"));
    assert!(second.is_err() && third.is_err());
    assert_eq!(machines.files()[1..], before[1..]);
}

#[test]
fn signers_without_a_usable_id_get_the_free_ones() {
    let introduced = (0..3).map(|at| (signer(at), Introduction::default())).collect();
    for (ids, expected) in [([0, 0, 0], [0, 1, 2]), ([0, 3, 1], [2, 0, 1]), ([5, 1, 4], [1, 0, 2])] {
        let dealer = |at: usize| Some((signer(at), Share::random(ids[at], &mut OsRng).ok()?.public()));
        assert_eq!(
            deal_plan::order_of(&introduced, &(0..3).filter_map(dealer).collect()),
            expected.map(signer),
            "{ids:?}"
        );
    }
}
