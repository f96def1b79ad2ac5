//! The judge is the person with the pager: one outage, one page, one end.

use crate::fleet::Fault::{self, *};
use crate::fleet::{ALL, CRITICAL, Fleet, Validator, name, signer};
use interlock_core::events::AlarmRecord;
use interlock_core::{KeyName, KeyState};
use interlock_health::incident::{Alarm, Audience, Change, Style};
use interlock_health::{Kind, LISTED_MAX, Problem, Severity, Standing, Subject};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use std::time::Duration;

const NONE: [&str; 0] = [];
const VALIDATORS: usize = 3;
/// All times of the property are in looks.
const PAGED_WITHIN: u32 = 20;
/// A shorter recovery does not end an outage.
const OUTAGES_APART: u32 = 20;

fn fault() -> impl Strategy<Value = Fault> {
    let validator = || 0..VALIDATORS;
    prop_oneof![
        4 => (0..4_usize).prop_map(SignerDown),
        3 => (validator(), select(&[3, 6, u64::MAX])).prop_map(|(number, every)| VotesLost(number, every)),
        2 => (validator(), select(&[Standing::Jailed, Standing::NotInSet]))
            .prop_map(|(number, it)| Outside(number, it)),
        3 => validator().prop_map(Blind),
        1 => validator().prop_map(Pause),
        1 => Just(PagerDown),
    ]
}

/// What really happens to one validator.
#[derive(Debug, Default)]
struct Truth {
    /// For how long the present loss could be seen. Once that is enough for a page, blindness does not reset it.
    seen_for: u32,
    at_risk_at: Option<u32>,
    lost_at: Option<u32>,
    outages: usize,
    /// It was seen without a loss since its incident began, or since it last left the set.
    was_well: bool,
    /// It leaves the set now, after such a time.
    leaves_after_recovery: bool,
}

impl Truth {
    fn record(&mut self, number: usize, validator: &Validator, faults: &[Fault], look: u32) {
        let (is_blind, pauses) = (faults.contains(&Blind(number)), faults.contains(&Pause(number)));
        let is_down = !validator.has_signer(faults);
        let is_hit =
            faults.iter().any(|it| matches!(*it, VotesLost(hit, _) | Outside(hit, _) if hit == number));

        let loses = is_hit && !pauses;
        let is_known = !is_blind || self.seen_for >= PAGED_WITHIN && self.lost_at == Some(look - 1);
        self.seen_for = if is_down || loses && is_known { self.seen_for + 1 } else { 0 };
        // A signer that returns without its witness hides whether votes arrive.
        self.lost_at = (self.seen_for > 0 && !is_down).then_some(look);

        let is_outside = faults.iter().any(|it| matches!(*it, Outside(hit, _) if hit == number));
        let is_seen_outside = is_outside && !is_blind && !is_down;
        self.leaves_after_recovery = is_seen_outside && self.was_well;
        self.was_well = !is_seen_outside && (self.was_well || self.seen_for == 0);

        // Without a witness, a pause looks like a validator node without peers.
        if is_down || is_hit || validator.has_missed_lately() || pauses && is_blind {
            self.at_risk_at = Some(look);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        max_shrink_iters: 20,
        ..ProptestConfig::with_cases(96)
    })]

    /// Each fault has a start, a length, and the period of its flapping.
    #[test]
    fn each_outage_pages_once_and_ends_once(
        spans in prop::collection::vec((fault(), 1..100_u32, 1..100_u32, select(&[3, 8, 1_000, 1_000])), 1..8),
        elections in prop::collection::vec(1..240_u32, 0..4),
        pairs in 1..=2_usize,
    ) {
        let mut fleet = Fleet::new(VALIDATORS, pairs, CRITICAL);
        let mut truths: [Truth; VALIDATORS] = Default::default();
        let mut covered_at = [None; VALIDATORS];
        let mut was_pager_down = false;

        for look in 1..300_u32 {
            let is_on = |from: u32, length: u32, period: u32| {
                (from..from + length).contains(&look) && ((look - from) / period).is_multiple_of(2)
            };
            let faults: Vec<Fault> = spans.iter().filter(|it| is_on(it.1, it.2, it.3)).map(|it| it.0).collect();
            fleet.leader.take_if(|_| elections.contains(&look));
            let pages = fleet.run(2, &faults);

            let members = &fleet.leader.as_ref().unwrap().incidents.open().members;
            for (number, (truth, validator)) in truths.iter_mut().zip(&fleet.validators).enumerate() {
                truth.record(number, validator, &faults, look);
                let key = validator.subject().id();
                let member = members.get(&key).filter(|it| it.severity == Severity::Critical);
                let incident = member.map(|it| name(&it.owner, it.kind));
                match (&incident, covered_at[number]) {
                    (Some(_), None) => {
                        truth.outages += 1;
                        truth.was_well = false;
                    }
                    (Some(_), Some(_)) if truth.leaves_after_recovery => truth.outages += 1,
                    (None, Some(lost_at)) => prop_assert!(look > lost_at + OUTAGES_APART, "{look}: an early end"),
                    _ => {}
                }
                let lost_at = covered_at[number].filter(|_| truth.seen_for < PAGED_WITHIN / 2).unwrap_or(look);
                covered_at[number] = incident.as_ref().map(|_| lost_at);

                if truth.seen_for >= PAGED_WITHIN && !faults.contains(&PagerDown) {
                    let open = fleet.pager.open.iter();
                    let covering = open.filter(|(name, it)| Some(*name) == incident.as_ref() || it.subject.id() == key);
                    prop_assert_eq!(covering.count(), 1, "{}: validator {}", look, number);
                }
            }

            let is_at_risk = truths.iter().any(|it| it.at_risk_at.is_some_and(|at| look <= at + 2));
            prop_assert!(pages.is_empty() || is_at_risk || was_pager_down, "{look}: {pages:?} for nothing");
            if spans.iter().all(|span| span.0 != PagerDown) {
                prop_assert_eq!(fleet.alertmanager.pages, fleet.pager.pages.len(), "{}: through Alertmanager", look);
            }
            was_pager_down = faults.contains(&PagerDown);
        }
        let outages: usize = truths.iter().map(|truth| truth.outages).sum();
        prop_assert!(fleet.pager.pages.len() <= outages, "{:?}", fleet.pager.pages);
        prop_assert!(fleet.pager.open.is_empty() && fleet.logged().is_empty(), "{:?}", fleet.logged());
    }
}

#[test]
fn an_outage_that_flaps_goes_blind_and_leads_to_jail_is_one_page_and_one_end() {
    let mut fleet = Fleet::new(1, 1, CRITICAL);
    let stages: [&[Fault]; 6] = [
        &[VotesLost(0, 3)],
        &[VotesLost(0, 6), Blind(0)],
        &[SignerDown(0), SignerDown(1)],
        &[Outside(0, Standing::Jailed)],
        &[Outside(0, Standing::NotInSet)],
        &[Blind(0)],
    ];
    for faults in stages {
        fleet.leader = None;
        fleet.run(200, faults);
        assert_eq!(fleet.pager.open.len(), 1, "{faults:?}");
    }
    fleet.run(100, &[]);
    assert_eq!(fleet.pager.pages, ["key k0/missing_blocks"]);
    assert!(
        fleet.pager.open.is_empty()
            && fleet.pager.messages.iter().any(|(_, it)| it.text.starts_with("jailed"))
    );
}

/// The person has ended the outage, and has gone back to sleep.
#[test]
fn leaving_the_set_after_a_recovery_pages_again_but_not_each_time() {
    let outages: [&[Fault]; 2] = [&[SignerDown(0), SignerDown(1)], &[VotesLost(0, 6)]];
    for (outage, standing) in outages.iter().flat_map(|it| [(it, Standing::Jailed), (it, Standing::NotInSet)])
    {
        for well_seconds in [30, 60] {
            let mut fleet = Fleet::new(1, 1, CRITICAL);
            assert_eq!(fleet.run(24, outage).len(), 1);
            for (seconds, pages) in [(well_seconds, 1), (30, 0)] {
                fleet.run(seconds, &[]);
                assert_eq!(fleet.pager.open.len(), 1, "the incident is still open");
                let found = fleet.run(20, &[Outside(0, standing)]).len();
                assert_eq!(
                    (found, fleet.pager.open.len()),
                    (pages, 1),
                    "{outage:?} {standing:?} {well_seconds}"
                );
                assert_eq!(fleet.alertmanager.pages, fleet.pager.pages.len());
            }
        }
    }
}

#[test]
fn the_warning_of_a_standby_waits_for_the_end_of_the_outage() {
    for keys in [1, LISTED_MAX + 9] {
        let mut fleet = Fleet::new(keys, 1, ALL);
        assert_eq!(fleet.run(40, &[SignerDown(0), SignerDown(1)]), ["signer s0/signer_disconnected"]);
        assert_eq!(fleet.run(90, &[]), NONE);
        assert!(fleet.pager.open.is_empty());
    }

    let mut fleet = Fleet::new(1, 1, ALL);
    fleet.run(40, &[SignerDown(0), SignerDown(1)]);
    assert_eq!(fleet.run(40, &[SignerDown(1)]), NONE);
    fleet.run(80, &[SignerDown(1)]);
    assert_eq!(fleet.pager.open.keys().collect::<Vec<_>>(), ["signer s1/signer_disconnected"]);

    // Another key of that standby still signs.
    let mut fleet = Fleet::new(2, 1, ALL);
    let pages = fleet.run(40, &[Outside(0, Standing::Jailed), SignerDown(1)]);
    assert_eq!(pages, ["key k0/jailed", "signer s1/signer_disconnected"]);
}

#[test]
fn a_near_jail_lasts_while_no_witness_reads_the_chain() {
    for style in [Style::Alarms, Style::Pager] {
        let mut fleet = Fleet::new(1, 1, Audience { style, ..CRITICAL });
        let key = fleet.validators[0].subject();
        fleet.problems.push(Problem::new(Severity::Critical, Kind::JailNear, &key, "100 more"));
        fleet.run(20, &[]);
        fleet.problems.clear();
        for (faults, open) in [(&[Blind(0)][..], 1), (&[], 0)] {
            fleet.run(200, faults);
            assert_eq!(fleet.pager.open.len(), open);
        }
    }
}

#[test]
fn an_operator_ends_an_unknown_incident_by_removing_the_witness_or_the_key() {
    let mut fleet = Fleet::new(2, 1, CRITICAL);
    assert_eq!(fleet.run(60, &[VotesLost(0, 6), VotesLost(1, 6)]).len(), 2);
    fleet.run(120, &[Unwatched(0), Blind(1)]);
    assert_eq!(fleet.pager.open.keys().collect::<Vec<_>>(), ["key k1/missing_blocks"]);

    fleet.validators[1].record.state = KeyState::Retired { reason: "sold".parse().unwrap() };
    fleet.run(2, &[Blind(1)]);
    assert!(fleet.pager.open.is_empty());
}

#[test]
fn leaving_the_set_pages_at_once_and_a_confirmed_pause_after_ten_minutes() {
    let mut fleet = Fleet::new(2, 1, CRITICAL);
    assert_eq!(fleet.run(14, &[Outside(0, Standing::NotInSet)]), ["key k0/not_in_set"]);
    assert_eq!(fleet.run(300, &[Pause(1)]), NONE);
    assert_eq!(fleet.run(4, &[Pause(1), Blind(1)]), NONE);
    assert_eq!(fleet.run(290, &[Pause(1)]), NONE);
    assert_eq!(fleet.run(20, &[Pause(1)]), ["key k1/silent"]);
}

#[test]
fn announced_work_pages_only_after_its_time_or_for_what_it_does_not_explain() {
    let mut fleet = Fleet::new(1, 1, ALL);
    assert_eq!(fleet.run(100, &[SignerAnnounced(1), SignerDown(1)]), NONE);
    assert_eq!(fleet.run(100, &[Announced(0), SignerDown(0), SignerDown(1)]), NONE);
    assert_eq!(
        fleet.run(2, &[SignerAnnounced(1), SignerDown(0), SignerDown(1)]),
        ["signer s0/signer_disconnected"]
    );
    fleet.run(120, &[]);
    assert_eq!(fleet.run(20, &[Announced(0), Outside(0, Standing::Jailed)]), ["key k0/jailed"]);
}

#[test]
fn a_lost_signer_is_one_short_message_and_few_records_however_many_keys_it_has() {
    let mut fleet = Fleet::new(1_100, 1, ALL);
    assert_eq!(fleet.run(24, &[SignerDown(1)]), ["signer s1/signer_disconnected"]);
    assert_eq!(fleet.run(24, &[SignerDown(0), SignerDown(1)]), ["signer s0/signer_disconnected"]);
    let alarms = |kind: Kind| fleet.logged().iter().filter(|it| it.id.1 == kind.label()).count();
    assert_eq!([Kind::HolderNotHeard, Kind::NoCandidate].map(alarms), [LISTED_MAX + 1, 1_001]);

    let [_, (_, notice)] = &fleet.pager.messages[..] else { panic!("{:?}", fleet.pager.messages) };
    assert!(notice.text.contains("1100 affected") && notice.text.len() < 300, "{}", notice.text);
    let context = "host 192.0.2.1, 0 of 1100 keys can sign; \
                   k0 on chain chain does not sign, s0 at 192.0.2.1 holds the lease, s1 is not ready";
    assert_eq!((notice.severity, notice.context.as_deref()), (Severity::Critical, Some(context)));
}

#[test]
fn many_failures_are_one_page_also_without_a_known_cause() {
    let primaries: Vec<usize> = (0..80).map(|number| 2 * number).collect();
    let faults: Vec<Fault> = primaries.iter().copied().map(SignerDown).collect();
    assert_eq!(Fleet::new(80, 80, ALL).run(30, &faults), ["group signer_disconnected/signer_disconnected"]);

    let mut fleet = Fleet::new(80, 80, ALL);
    fleet.sites = primaries.iter().map(|it| (Subject::Signer(signer(*it)), "par".to_owned())).collect();
    assert_eq!(fleet.run(30, &faults), ["site par/site_down"]);
    assert!(fleet.logged().iter().all(|record| record.text.len() < 150));
    assert!(
        fleet.pager.messages[0].1.context.as_ref().unwrap().contains("can sign, s1 got the lease 20 s ago")
    );

    let wants = &|_: Severity, keys: &[KeyName]| keys.iter().any(|key| key.as_str() == "k205");
    let mut fleet = Fleet::new(LISTED_MAX + 9, 1, Audience { wants, ..ALL });
    for validator in &mut fleet.validators {
        validator.record.state = KeyState::Frozen { reason: "stolen".parse().unwrap() };
    }
    assert_eq!(fleet.run(30, &[]), ["group frozen/frozen"]);
}

#[test]
fn an_open_incident_hides_neither_the_outage_of_another_key_nor_a_copy() {
    let mut fleet = Fleet::new(2, 1, CRITICAL);
    let (down, jailed) = ([SignerDown(0), SignerDown(1)], [Outside(0, Standing::Jailed)]);
    assert_eq!(fleet.run(30, &down).len(), 1);
    assert_eq!(fleet.run(200, &jailed), NONE);
    assert_eq!(fleet.run(30, &down).len(), 1);

    fleet.problems.push(Problem::of(Kind::ForeignSignature, &fleet.validators[0].subject(), "a copy"));
    assert_eq!(fleet.run(2, &down), ["key k0/foreign_signature"]);
}

#[test]
fn a_message_names_the_chain_of_the_key_that_has_not_recovered() {
    let mut fleet = Fleet::new(2, 1, CRITICAL);
    fleet.run(30, &[SignerDown(0), SignerDown(1)]);
    fleet.run(30, &[]);
    fleet.run(20, &[Outside(1, Standing::Jailed)]);

    let (_, notice) = fleet.pager.messages.last().unwrap();
    assert!(notice.context.as_ref().is_some_and(|it| it.starts_with("k1 on chain ")), "{notice:?}");
}

#[test]
fn a_chat_reads_of_no_end_when_things_get_worse() {
    let mut fleet = Fleet::new(1, 1, Audience { style: Style::Chat, ..ALL });
    fleet.problems.push(Problem::of(Kind::SignerUnfit, &Subject::Signer(signer(0)), "its disk hangs"));
    fleet.run(30, &[Blind(0)]);
    fleet.problems.clear();
    fleet.run(200, &[SignerDown(0), SignerDown(1)]);
    assert!(fleet.pager.messages.iter().all(|(change, _)| matches!(change, Change::Start | Change::Repeat)));
}

#[test]
fn only_a_critical_incident_repeats_and_a_filter_keeps_other_keys_quiet() {
    let wants = &|severity, keys: &[KeyName]| severity == Severity::Critical && keys[0].as_str() == "k0";
    let mut fleet = Fleet::new(2, 1, Audience { wants, every: Duration::from_secs(100), ..CRITICAL });
    let mut changes = |severity, kind| {
        fleet.problems =
            fleet.validators.iter().map(|it| Problem::new(severity, kind, &it.subject(), "why")).collect();
        fleet.run(150, &[]);
        fleet.pager.messages.drain(..).map(|(change, _)| change).collect::<Vec<_>>()
    };
    assert_eq!(changes(Severity::Warning, Kind::JailNear), []);
    assert_eq!(changes(Severity::Critical, Kind::JailNear), [Change::Start], "each block has its vote");
    assert_eq!(changes(Severity::Warning, Kind::JailNear), [Change::End]);
    assert_eq!(changes(Severity::Critical, Kind::Refused), [Change::Start, Change::Repeat]);
}

/// Each bit of `losses` loses the leader at one place: before and after the delivery of the start, and of the end.
#[test]
fn each_kind_has_one_start_and_one_end_whenever_the_leader_is_lost() {
    for (&kind, style) in Kind::ALL.iter().flat_map(|kind| [(kind, Style::Alarms), (kind, Style::Pager)]) {
        let has_own_message = kind == Kind::Paused || (kind, style) == (Kind::Frozen, Style::Alarms);
        // The first kind has all combinations.
        let first = if kind == Kind::ALL[0] { 0 } else { 15 };
        for losses in (first..16).filter(|_| !has_own_message) {
            let mut fleet = Fleet::new(0, 1, Audience { style, ..ALL });
            let lasted = Some(Duration::from_hours(1));
            fleet.problems.push(Problem { lasted, ..Problem::of(kind, &Subject::Node(1), "why") });
            for (losses, seconds) in [(losses, 2), (losses >> 2, 80)] {
                for (bit, faults) in [(1, &[PagerDown][..]), (2, &[])] {
                    fleet.run(seconds, faults);
                    fleet.leader.take_if(|_| losses & bit > 0);
                }
                fleet.problems.clear();
            }
            fleet.run(2, &[]);
            let changes: Vec<_> = fleet.pager.messages.iter().map(|(change, _)| *change).collect();
            assert_eq!(
                (changes, fleet.logged()),
                (vec![Change::Start, Change::End], vec![]),
                "{kind:?} {losses}"
            );
        }
    }
}

/// An older release opened an alert for each alarm, and logged no incidents.
#[test]
fn an_inherited_problem_ends_only_when_this_leader_could_have_found_it() {
    let mut fleet = Fleet::new(1, 1, CRITICAL);
    let key = fleet.validators[0].subject();
    let record =
        Alarm::of(&Problem::of(Kind::Refused, &key, "R13"), None).to_record((key.id(), Kind::Refused));
    fleet.log(vec![AlarmRecord { is_delivered: true, ..record }]);
    fleet.leader = None;

    fleet.run(14, &[]);
    assert_eq!(fleet.pager.messages, []);
    fleet.run(2, &[]);
    assert!(matches!(&fleet.pager.messages[..], [(Change::End, notice)] if notice.kind == Kind::Refused));
}

#[test]
fn a_second_outage_pages_while_the_first_still_counts_for_the_jail() {
    let mut fleet = Fleet::new(1, 1, CRITICAL);
    let key = fleet.validators[0].subject();
    fleet.problems.push(Problem::new(Severity::Critical, Kind::JailNear, &key, "100 more"));
    for _ in 0..2 {
        assert_eq!(fleet.run(100, &[VotesLost(0, 6)]).len(), 1);
        assert_eq!(fleet.run(200, &[]), NONE);
        assert_eq!(fleet.pager.open.len(), 1);
    }
}
