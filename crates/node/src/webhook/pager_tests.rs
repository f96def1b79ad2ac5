//! What an operator with only a pager learns. Problems pass the real alarms, log and notifier, on a simulated clock.

use super::message::{Message, Urgency};
use super::news::Notifier;
use crate::config::{Format, Level, Webhook};
use crate::failover::Alarms;
use crate::health::alarms::select;
use interlock_core::events::{AlarmRecord, Note, Stamp};
use interlock_core::{ClusterId, KeyId, State};
use interlock_health::Severity::{Advice, Critical, Warning};
use interlock_health::{Assessment, Delivery, FirstSeen, KeyHealth, Kind, Problem, Subject, link_causes};
use std::time::{Duration, Instant};

const STEP: Duration = Duration::from_secs(5);

type LeaderMemory = (Alarms, Notifier, FirstSeen<(Kind, Subject)>);

struct Cluster {
    state: State,
    settings: Webhook,
    now: Instant,
    /// `None`: there is no leader, and nothing but the log is left.
    leader: Option<LeaderMemory>,
    /// Messages wait in the memory of the leader.
    is_receiver_down: bool,
}

impl Cluster {
    fn new(settings: Webhook) -> Self {
        Self {
            state: State::genesis(ClusterId([1; 16])),
            settings,
            now: Instant::now(),
            leader: None,
            is_receiver_down: false,
        }
    }

    fn run(&mut self, seconds: u64, keys: &Assessment, problems: &[Problem]) -> Vec<Message> {
        (0..seconds / STEP.as_secs()).flat_map(|_| self.step(keys, problems)).collect()
    }

    fn step(&mut self, keys: &Assessment, problems: &[Problem]) -> Vec<Message> {
        self.now += STEP;
        let now = self.now;
        let logged: Vec<AlarmRecord> =
            self.state.trail().iter().flat_map(|it| it.alarms.values().cloned()).collect();
        let (alarms, notifier, first_seen) = self.leader.get_or_insert_with(|| {
            let alarms = Alarms::default();
            alarms.add_receiver();
            alarms.inherit(|_| None, now);
            alarms.take_over(Some(logged.clone()), now);
            let notifier = Notifier::new(&self.settings, &alarms.delivered_before().unwrap(), now);
            (alarms, notifier, FirstSeen::default())
        });

        let mut found = keys.problems(problems.to_vec(), first_seen, now);
        link_causes(&mut found, &[(Subject::Node(2), "par".to_owned()), (beta(), "par".to_owned())].into());
        alarms.set_problems(select(&found, &alarms.known(), now), now);
        let mut messages = notifier.tick(&alarms.known(), now);
        if self.is_receiver_down {
            messages.clear();
        } else {
            alarms.set_delivered(0, alarms.known().into_keys().collect());
        }

        let notes = alarms.unlogged(&logged).into_iter().map(|it| Note::Alarm(Box::new(it))).collect();
        self.state.record(1, Some(&Stamp { notes, ..Stamp::default() }), &[], &[]);
        messages
    }
}

fn beta() -> Subject {
    Subject::Signer("beta".parse().unwrap())
}

fn key(name: &str, number: u8) -> Subject {
    Subject::Key(name.parse().unwrap(), KeyId([number; 32]))
}

fn kinds(messages: &[Message]) -> Vec<String> {
    messages.iter().map(|it| format!("{} {}", it.kind, it.topic())).collect()
}

/// Each bit of `losses` loses the leader at one place: before and after the delivery of the start, and of the end.
#[test]
fn each_kind_has_one_start_and_one_end_for_each_subject_whenever_the_leader_is_lost() {
    for (kind, losses) in Kind::ALL.iter().flat_map(|kind| (0..16).map(move |losses| (*kind, losses))) {
        let severity = match kind.delivery() {
            Delivery::Alarm => Critical,
            Delivery::Message => Warning,
            Delivery::Advice => Advice,
            // `poster_tests` has the first, and no node has the second.
            Delivery::OwnMessage | Delivery::Command => continue,
        };
        let subjects =
            if kind.is_about_key() { [key("a", 1), key("b", 2)] } else { [Subject::Node(1), beta()] };
        let lasted = Some(Duration::from_hours(1));
        let problems = subjects.map(|it| Problem { lasted, ..Problem::new(severity, kind, &it, "why") });
        let mut cluster = Cluster::new(Webhook::default());

        let [starts, ends] = [(&problems[..], losses), (&[], losses >> 2)].map(|(problems, losses)| {
            let mut messages = Vec::new();
            for bit in [1, 2, 0] {
                cluster.is_receiver_down = bit == 1 && losses & bit > 0;
                messages.extend(cluster.run(25, &Assessment::default(), problems));
                cluster.leader.take_if(|_| losses & bit > 0);
            }
            messages
        });
        let subjects = |messages: &[Message]| messages.iter().map(Message::subject).collect::<Vec<_>>();
        assert!(starts.len() == 2 && subjects(&starts) == subjects(&ends), "{losses}: {starts:?} {ends:?}");
        assert!(starts[0].subject() != starts[1].subject() && starts[0].topic() == kind.label());
        assert!(starts[0].urgency() != Urgency::End && ends[0].urgency() == Urgency::End);
        assert!(cluster.state.trail().unwrap().alarms.is_empty());
    }
}

#[test]
fn only_a_critical_problem_repeats_and_a_filter_keeps_test_networks_quiet() {
    let settings =
        Webhook { severity: Level::Critical, except_keys: vec!["*-test".to_owned()], ..Webhook::default() };
    let (mut cluster, none) = (Cluster::new(settings), Assessment::default());
    let near = |severity| {
        [key("hub", 1), key("hub-test", 2)].map(|it| Problem::new(severity, Kind::JailNear, &it, "why"))
    };

    assert_eq!(cluster.run(4_000, &none, &near(Warning)), []);
    let messages = cluster.run(4_000, &none, &near(Critical));
    let sent: Vec<_> = messages.iter().map(|it| (it.key.as_deref().unwrap(), it.repeat)).collect();
    assert_eq!(sent, [("hub", false), ("hub", true)]);
    assert_eq!(cluster.run(4_000, &none, &near(Warning)), []);
    assert_eq!(kinds(&cluster.run(4_000, &none, &[])), ["alarm_over jail_near"]);
}

#[test]
fn a_lost_site_is_one_message_for_people_and_hides_nothing_worse_or_longer() {
    let without_beta = |severity, kind| {
        let mut keys = Assessment::default();
        for number in 0..80 {
            let problem = Problem::new(severity, kind, &key(&format!("k{number}"), number), "why");
            let problems = vec![Problem { lasted: Some(Duration::from_secs(60)), ..problem }];
            let of_signers = vec![Problem::new(Warning, Kind::SignerDisconnected, &beta(), "gone")];
            keys.add_key(&"k".parse().unwrap(), KeyHealth { problems, of_signers, ..KeyHealth::default() });
        }
        keys
    };
    let at_risk = Problem::new(Warning, Kind::MajorityAtRisk, &Subject::Cluster, "why");
    let node = [Problem::new(Warning, Kind::NodeDown, &Subject::Node(2), "gone"), at_risk];
    let mut cluster = Cluster::new(Webhook { format: Format::PagerDuty, ..Webhook::default() });
    let standbys = without_beta(Warning, Kind::NoStandby);

    let first = cluster.run(60, &standbys, &node);
    assert!(kinds(&first) == ["warning site_down"] && first[0].text.ends_with("and 79 more"), "{first:?}");
    assert_eq!(kinds(&cluster.run(15, &standbys, &[])), ["warning_over site_down"]);
    assert_eq!(kinds(&cluster.run(60, &standbys, &[])), ["warning signer_disconnected"]);
    assert_eq!(cluster.run(60, &without_beta(Critical, Kind::HolderGone), &[]).len(), 80);
    assert_eq!(Cluster::new(Webhook::default()).run(60, &standbys, &node).len(), 84, "a program gets each");
}
