//! Beacon nodes that differ, in any order. The judge knows the true chain.

use super::super::super::account::{Accountant, Reading, Roster};
use super::super::super::standing_of;
use super::super::super::streaks::Streaks;
use super::beacon_node::{BeaconNode, View};
use super::{Beacon, World};
use interlock_core::KeyId;
use interlock_core::events::{Absence, EpochNote, Proposal, ValidatorDuties};
use interlock_health::Standing;
use interlock_messages::ethereum::EthereumEpoch;
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};

const KEYS: usize = 6;
const PRESENT: u64 = 100;
/// The epoch whose duties are read.
const READ: u64 = PRESENT - 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Honest,
    NoRewards,
    NoBlocks,
    Down,
    Behind,
    OtherFork,
    Optimistic,
    ElOffline,
    /// Nothing shows that its chain is wrong.
    Liar,
}

impl Kind {
    fn is_truthful(self) -> bool {
        matches!(self, Self::Honest | Self::NoRewards | Self::NoBlocks)
    }

    fn is_heard(self) -> bool {
        self != Self::Down
    }
}

struct Dice(u64);

impl Dice {
    fn roll(&mut self, sides: usize) -> usize {
        self.0 += 1;
        usize::from(Sha256::digest(self.0.to_le_bytes())[0]) % sides
    }

    /// Each with a chance of one in `sides`.
    fn indices(&mut self, sides: usize) -> BTreeSet<usize> {
        (0..8).filter(|_| self.roll(sides) == 0).collect()
    }

    /// Validator 0 always owes an attestation. The last key may have no deposit.
    fn chain(&mut self, base: &View) -> View {
        let exited = self.indices(6).into_iter().filter(|index| *index > 0);
        let exit_epochs: BTreeMap<usize, u64> = exited.map(|index| (index, READ - 1)).collect();
        let absent = self.indices(3);
        View {
            validators: base.validators[..KEYS - self.roll(2)].to_vec(),
            attesting: (0..8).filter(|it| !absent.contains(it) && !exit_epochs.contains_key(it)).collect(),
            losing_payloads: self.indices(4),
            slashed: self.indices(20),
            exit_epochs,
            ..base.clone()
        }
    }

    fn kinds(&mut self) -> Vec<Kind> {
        use Kind::*;
        let all =
            [Honest, Honest, Honest, NoRewards, NoBlocks, Down, Behind, OtherFork, Optimistic, ElOffline];
        let mut kinds: Vec<Kind> = (0..=self.roll(4)).map(|_| all[self.roll(all.len())]).collect();
        if self.roll(2) == 0 {
            kinds.insert(self.roll(kinds.len() + 1), Liar);
        }
        kinds
    }

    fn view(&mut self, kind: Kind, truth: &View, base: &View) -> View {
        let mut view = if kind.is_truthful() { truth.clone() } else { self.chain(base) };
        view.refused = vec![[("v1/validator/duties", 410), ("v2/validator/duties", 404)][self.roll(2)]];
        match kind {
            Kind::Honest => {}
            Kind::NoRewards => view.refused.push(("rewards", 500)),
            Kind::NoBlocks => view.refused.push(("blocks", [404, 500][self.roll(2)])),
            Kind::Down => view.refused.push(("", 503)),
            Kind::Behind => view.slots_behind = 5,
            Kind::OtherFork if base.gloas_epoch > Some(PRESENT) => view.gloas_epoch = Some(READ),
            Kind::OtherFork => view.gloas_epoch = [None, Some(PRESENT + 1)][self.roll(2)],
            Kind::Optimistic => view.is_optimistic = true,
            Kind::ElOffline => view.el_offline = true,
            Kind::Liar => view.validators.rotate_left(self.roll(2)),
        }
        view
    }
}

struct Case {
    kinds: Vec<Kind>,
    truth: View,
    views: Vec<View>,
    /// In the order of the true indices.
    keys: Vec<(KeyId, String)>,
    name: String,
}

impl Case {
    fn count(&self, kinds: &[Kind]) -> usize {
        self.kinds.iter().filter(|kind| kinds.contains(kind)).count()
    }

    fn true_duties(&self, index: usize) -> ValidatorDuties {
        let (key, truth) = (self.keys[index].0, &self.truth);
        if index >= truth.validators.len() {
            return ValidatorDuties { key, absence: Some(Absence::Pending), proposals: Vec::new() };
        }
        if truth.exit_epochs.contains_key(&index) {
            return ValidatorDuties { key, absence: Some(Absence::Exited), proposals: Vec::new() };
        }

        let is_up = truth.attesting.contains(&index);
        let lacks_payload = truth.gloas_epoch <= Some(READ) && truth.losing_payloads.contains(&index);
        let proposal = Proposal { slot: READ * 8 + index as u64, is_made: is_up && !lacks_payload };
        ValidatorDuties { key, absence: (!is_up).then_some(Absence::Missed), proposals: vec![proposal] }
    }

    /// Returns what was checked.
    fn judge_account(&self, note: Option<EpochNote>) -> &'static str {
        let name = &self.name;
        let truth = Vec::from_iter((0..KEYS).map(|index| self.true_duties(index)));
        let (honest, has_liar) = (self.count(&[Kind::Honest]), self.count(&[Kind::Liar]) > 0);
        if self.count(&[Kind::Honest, Kind::NoBlocks, Kind::Liar]) == 0 {
            assert_eq!(note, None, "{name}");
            return "unknown";
        }

        let note = note.unwrap_or_else(|| panic!("{name}"));
        if (honest >= 1 && !has_liar) || honest >= 2 {
            assert_eq!((&note.validators, note.has_proposals), (&truth, true), "{name}");
            return if has_liar { "outvoted" } else { "exact" };
        }
        if has_liar && honest == 0 {
            return "no honest node";
        }

        for (index, real) in truth.iter().enumerate() {
            let found = note.validators.iter().find(|it| it.key == real.key);
            assert!(found.is_some() || has_liar, "{name}: {index} is unknown without a dispute");
            let Some(found) = found else { continue };
            assert_eq!(found.absence, real.absence, "{name}: {index}");
            assert!(found.proposals.iter().all(|it| real.proposals.contains(it)), "{name}: {index}");
            assert!(!note.has_proposals || found == real, "{name}: {index}");
        }
        if note.has_proposals { "no false miss" } else { "unknown proposals" }
    }

    /// With several nodes, an epoch is true or counts toward a warning. Two honest nodes cause no warning.
    fn judge_warning(&self, reading: Option<&Reading>) {
        let confirmed = reading.filter(|reading| reading.is_confirmed);
        assert!(confirmed.is_some() || self.count(&[Kind::Honest]) < 2, "{}", self.name);

        if let Some(Reading { note, .. }) = confirmed.filter(|_| self.kinds.len() > 1) {
            let truth = Vec::from_iter((0..KEYS).map(|index| self.true_duties(index)));
            assert_eq!((&note.validators, note.has_proposals), (&truth, true), "{}", self.name);
        }
    }

    /// Whether a node that answers has the key in this set.
    fn any_shows(&self, key: &str, set: fn(&View) -> &BTreeSet<usize>) -> bool {
        let mut heard = self.kinds.iter().zip(&self.views).filter(|(kind, _)| kind.is_heard());
        heard.any(|(_, view)| {
            view.validators.iter().position(|it| it == key).is_some_and(|at| set(view).contains(&at))
        })
    }

    fn judge_alarms(&self, nodes: &[Beacon], streaks: &Streaks) {
        let name = &self.name;
        let truthful = self.kinds.iter().filter(|kind| kind.is_truthful()).count();
        let liars = self.count(&[Kind::Liar]);
        for (index, (key, public)) in self.keys.iter().enumerate() {
            let is_quiet = truthful + liars > 0 && !self.any_shows(public, |view| &view.attesting);
            assert_eq!(streaks.quiet(*key).count(), usize::from(is_quiet), "{name}: {index}");

            let expected = match self.true_duties(index).absence {
                _ if self.any_shows(public, |view| &view.slashed) => Some(Standing::Slashed),
                _ if truthful + liars == 0 => None,
                _ if truthful <= liars => continue,
                Some(Absence::Pending) => Some(Standing::Pending),
                Some(Absence::Exited) => Some(Standing::Exited),
                Some(Absence::Missed) | None => Some(Standing::Active),
            };
            assert_eq!(standing_of(*key, nodes, PRESENT), expected, "{name}: {index}");
        }
    }
}

/// Bugs: the first node was believed, also if it had missed the fork. A block without its payload counted as made.
#[tokio::test]
async fn one_node_spoils_no_account_and_hides_no_danger() {
    let world = World::new(KEYS as u32).await;
    let mut base = View { epoch: Some(PRESENT), ..world.node.view.lock().clone() };
    let mut servers = Vec::new();
    for _ in 0..5 {
        servers.push(BeaconNode::start("", Vec::new()).await);
    }

    let mut checked = BTreeMap::new();
    for seed in 0..400 {
        let mut dice = Dice(seed << 32);
        let fork = [READ - 5, READ, READ + 1, PRESENT, PRESENT + 9][dice.roll(5)];
        base.gloas_epoch = Some(fork);
        let network = world.network.clone().with_genesis_time(0).with_gloas_epoch(EthereumEpoch(fork));
        let (truth, kinds) = (dice.chain(&base), dice.kinds());
        let case = Case {
            views: kinds.iter().map(|kind| dice.view(*kind, &truth, &base)).collect(),
            keys: world.keys.keys().copied().zip(base.validators.clone()).collect(),
            name: format!("seed {seed}, {kinds:?}"),
            kinds,
            truth,
        };

        let (mut urls, mut nodes, mut answers) = (Vec::new(), Vec::new(), Vec::new());
        for (server, view) in servers.iter().zip(&case.views) {
            *server.view.lock() = view.clone();
            let mut node = Beacon::new(&server.url).unwrap();
            if node.read_validators(&network, PRESENT - 1, &world.keys).await.is_ok() {
                answers.push(node.liveness(&network, PRESENT - 1, &world.keys).await.unwrap());
            }
            urls.push(server.url.clone());
            nodes.push(node);
        }
        let mut streaks = Streaks::default();
        streaks.add(PRESENT - 1, answers.iter());
        case.judge_alarms(&nodes, &streaks);

        let roster = Roster::new(&network, PRESENT - 1, &world.keys, &nodes);
        let reading = Accountant::new(&urls).unwrap().read(&roster, READ).await;
        case.judge_warning(reading.as_ref());
        let note = reading.map(|reading| reading.note);
        *checked.entry(case.judge_account(note)).or_insert(0) += 1;

        // The rewards cost most. So only a dispute makes a third node build a state.
        let asked: usize = servers[..urls.len()].iter().map(|server| server.asked("rewards")).sum();
        let is_clear = case.count(&[Kind::Liar, Kind::NoRewards]) == 0;
        assert!(!is_clear || asked <= 2, "{}", case.name);
    }
    assert!(checked.len() == 6 && checked.values().all(|count| *count >= 10), "{checked:?}");
}
