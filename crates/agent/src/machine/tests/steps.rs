//! Single cases: what the machine requests, step by step.

use super::world::settings;
use crate::machine::{
    Effect, Hook, Input, Machine, Mode, Owner, Seen, SeenHolder, Settings, State, Step, Why,
};
use crate::moment::Moment;
use interlock_core::Epoch;
use std::time::Duration;

const OURS: Seen = Seen {
    epoch: Epoch(3),
    holder: SeenHolder::Us,
    active: true,
    lets_run: true,
    must_stop: false,
    silent_after: Duration::from_secs(60),
};

struct Story {
    machine: Machine,
    now_ms: u64,
    effects: Vec<Effect>,
}

fn at(ms: u64) -> Moment {
    Moment::after_start(Duration::from_millis(ms))
}

impl Story {
    fn new(settings: Settings) -> Self {
        let (machine, effects) = Machine::new(settings, at(0));
        Self { machine, now_ms: 0, effects }
    }

    /// Without optional hooks, so that the cases stay short.
    fn plain(mode: Mode) -> Self {
        let mut settings = settings(mode, Owner::Child);
        settings.limits.on_standby = None;
        settings.limits.check = None;
        Self::new(settings)
    }

    fn tell(&mut self, ms: u64, input: Input) -> Vec<Effect> {
        assert!(ms >= self.now_ms, "time runs forwards");
        self.now_ms = ms;
        self.effects = self.machine.step(at(ms), input);
        self.effects.clone()
    }

    /// The newest requested call.
    fn call(&self) -> u64 {
        let call = self.effects.iter().rev().find_map(|effect| match effect {
            Effect::Renew { call, .. } | Effect::Acquire { call, .. } | Effect::Release { call, .. } => {
                Some(*call)
            }
            _ => None,
        });
        call.unwrap_or_else(|| panic!("no call in {:?}", self.effects))
    }

    fn renewed(&mut self, sent_ms: u64, ms: u64, seen: Seen) -> Vec<Effect> {
        let call = self.call();
        self.tell(ms, Input::Renewed { call, sent: at(sent_ms), seen })
    }

    /// Active since a renewal that was sent at time 0.
    fn active(mode: Mode) -> Self {
        let mut story = Self::plain(mode);
        if mode == Mode::Identity {
            let call = story.call();
            story.tell(0, Input::Started);
            story.effects = vec![Effect::Renew { call, fit: true }];
        }
        story.renewed(0, 10, OURS);
        story.tell(10, Input::HookEnded { hook: Hook::OnGain, worked: true });
        assert_eq!(story.machine.state(), State::Active);
        story
    }
}

#[test]
fn the_deadline_is_held_before_the_first_thing_that_could_make_the_validator_active() {
    for mode in [Mode::Run, Mode::Identity] {
        let mut story = Story::plain(mode);
        let call = story.call();
        story.tell(0, Input::Started);
        let effects = story.tell(10, Input::Renewed { call, sent: at(0), seen: OURS });
        let fence_at = at(6_000 - 12 - 750);
        assert_eq!(effects[0], Effect::RunUntil(fence_at), "{mode:?}: {effects:?}");
        assert!(matches!(effects[1], Effect::RunHook { hook: Hook::OnGain, .. }), "{mode:?}: {effects:?}");
        assert_eq!(story.machine.fence_at(), Some(fence_at));
    }
}

#[test]
fn a_grant_alone_makes_nothing_active() {
    let mut story = Story::plain(Mode::Run);
    let nobody = Seen { epoch: Epoch(2), holder: SeenHolder::Nobody, ..OURS };
    let effects = story.renewed(0, 10, nobody);
    assert!(matches!(effects[..], [Effect::Acquire { expected: Epoch(2), .. }]), "{effects:?}");
    let call = story.call();
    let effects = story.tell(20, Input::Acquired { call, epoch: Epoch(3) });
    assert!(matches!(effects[..], [Effect::Renew { .. }]), "only a renewal counts time: {effects:?}");
    assert!(!story.machine.is_exposed());
}

#[test]
fn a_renewal_counts_from_when_it_was_sent() {
    let mut story = Story::active(Mode::Identity);
    let effects = story.tell(1_000, Input::Tick);
    assert!(matches!(effects[..], [Effect::Renew { .. }]), "{effects:?}");
    let effects = story.renewed(1_000, 2_800, OURS);
    assert_eq!(effects[0], Effect::RunUntil(at(1_000 + 6_000 - 12 - 750)));
    // A late answer to an older renewal does not shorten the time.
    let call = story.call();
    story.tell(2_900, Input::Renewed { call, sent: at(500), seen: OURS });
    assert_eq!(story.machine.fence_at(), Some(at(1_000 + 6_000 - 12 - 750)));
}

#[test]
fn an_unconfirmed_renewal_extends_nothing_and_the_answer_of_an_abandoned_call_neither() {
    let mut story = Story::active(Mode::Identity);
    let before = story.machine.fence_at();
    story.tell(1_000, Input::Tick);
    let call = story.call();
    story.tell(1_300, Input::NotRenewed { call });
    assert_eq!(story.machine.fence_at(), before);
    story.tell(1_310, Input::Renewed { call, sent: at(1_000), seen: OURS });
    assert_eq!(story.machine.fence_at(), before);
}

#[test]
fn a_renewal_that_lets_nobody_run_extends_nothing_and_begins_nothing() {
    let unlet = Seen { lets_run: false, ..OURS };
    let mut story = Story::active(Mode::Identity);
    let before = story.machine.fence_at();
    story.tell(1_000, Input::Tick);
    story.renewed(1_000, 1_010, unlet);
    assert_eq!((story.machine.state(), story.machine.fence_at()), (State::Active, before));

    let mut story = Story::plain(Mode::Run);
    story.renewed(0, 10, unlet);
    assert_eq!(story.machine.state(), State::Standby);
}

#[test]
fn a_renewal_whose_answer_is_late_begins_nothing() {
    let mut story = Story::plain(Mode::Run);
    story.renewed(0, 3_000, OURS);
    assert_eq!(story.machine.state(), State::Standby);
}

#[test]
fn silence_demotes_in_order_and_only_then_gives_the_lease_back() {
    let mut story = Story::active(Mode::Identity);
    let effects = story.tell(3_000, Input::Tick);
    assert!(
        matches!(effects[0], Effect::RunHook { hook: Hook::OnLose, why: Why::Silence, .. }),
        "{effects:?}"
    );
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Release { .. })));
    let effects = story.tell(3_400, Input::HookEnded { hook: Hook::OnLose, worked: true });
    assert_eq!(effects[0], Effect::RunUntil(Moment::NEVER));
    assert!(matches!(effects[1], Effect::Release { epoch: Epoch(3), .. }), "{effects:?}");
}

#[test]
fn a_demotion_that_fails_or_hangs_ends_in_a_kill() {
    for worked in [Some(false), None] {
        let mut story = Story::active(Mode::Identity);
        story.tell(3_000, Input::Tick);
        let effects = match worked {
            Some(worked) => story.tell(3_200, Input::HookEnded { hook: Hook::OnLose, worked }),
            None => story.tell(4_400, Input::Tick),
        };
        assert!(matches!(effects[0], Effect::Kill { .. }), "{worked:?}: {effects:?}");
        assert!(story.machine.is_exposed(), "a kill is not a death");
        let Effect::Kill { order } = effects[0] else { unreachable!() };
        let effects = story.tell(4_500, Input::Gone { order: order - 1 });
        assert!(effects.is_empty(), "an older order confirms nothing: {effects:?}");
        let effects = story.tell(4_600, Input::Gone { order });
        assert!(effects.iter().any(|effect| matches!(effect, Effect::Release { .. })), "{effects:?}");
    }
}

/// The validator crashed as a standby, and its report crossed the order to run `on_gain`. So the hook may still act
/// later, on a restarted validator.
#[test]
fn a_crash_that_is_heard_of_while_gaining_kills_the_hook_before_the_lease_is_given_back() {
    let mut story = Story::plain(Mode::Identity);
    let call = story.call();
    story.tell(0, Input::Started);
    story.tell(10, Input::Renewed { call, sent: at(0), seen: OURS });
    assert_eq!(story.machine.state(), State::Gaining);
    let effects = story.tell(20, Input::Ended);
    let [Effect::Kill { order }] = effects[..] else { panic!("{effects:?}") };
    assert!(story.machine.is_exposed(), "a kill is not a death");
    let effects = story.tell(30, Input::Gone { order });
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Release { .. })), "{effects:?}");
}

#[test]
fn in_run_mode_the_hook_alone_is_not_enough() {
    let mut story = Story::active(Mode::Run);
    story.tell(3_000, Input::Tick);
    let effects = story.tell(3_100, Input::HookEnded { hook: Hook::OnLose, worked: true });
    let Effect::Terminate { order, .. } = effects[0] else { panic!("{effects:?}") };
    assert!(matches!(story.machine.state(), State::Demoting { step: Step::Terminate, .. }));
    let effects = story.tell(3_200, Input::Gone { order });
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Release { .. })), "{effects:?}");
}

#[test]
fn a_lost_lease_kills_at_once_and_releases_nothing() {
    let lost = [
        Seen { epoch: Epoch(4), holder: SeenHolder::Another, ..OURS },
        Seen { epoch: Epoch(4), holder: SeenHolder::Us, ..OURS },
        Seen { epoch: Epoch(3), holder: SeenHolder::Nobody, ..OURS },
    ];
    for seen in lost {
        let mut story = Story::active(Mode::Identity);
        story.tell(1_000, Input::Tick);
        let effects = story.renewed(1_000, 1_010, seen);
        let Effect::Kill { order } = effects[0] else { panic!("{seen:?}: {effects:?}") };
        let effects = story.tell(1_100, Input::Gone { order });
        assert!(!effects.iter().any(|effect| matches!(effect, Effect::Release { .. })), "{effects:?}");
        assert_eq!(story.machine.state(), State::Standby);
    }
}

#[test]
fn an_answer_of_before_the_grant_is_passed_over() {
    let mut story = Story::active(Mode::Identity);
    story.tell(1_000, Input::Tick);
    let before = Seen { epoch: Epoch(2), holder: SeenHolder::Another, ..OURS };
    story.renewed(1_000, 1_010, before);
    assert_eq!(story.machine.state(), State::Active);
}

#[test]
fn what_comes_after_the_deadline_saves_nothing() {
    let mut story = Story::active(Mode::Identity);
    story.tell(1_000, Input::Tick);
    let effects = story.renewed(1_000, 5_300, OURS);
    assert!(matches!(effects[0], Effect::Kill { .. }), "{effects:?}");
}

#[test]
fn failures_pause_longer_each_time_and_give_the_lease_back_meanwhile() {
    let mut story = Story::plain(Mode::Run);
    let mut now = 10;
    let mut pauses = Vec::new();
    let mut epoch = 0;
    for round in 0..6 {
        let began = now;
        // While it pauses, the machine gives back each lease that it is granted.
        loop {
            epoch += 1;
            story.renewed(now, now, Seen { epoch: Epoch(epoch), ..OURS });
            match story.machine.state() {
                State::Gaining => break,
                State::Releasing { .. } => {
                    let call = story.call();
                    story.tell(now, Input::ReleaseEnded { call });
                }
                state => panic!("{state:?}"),
            }
            now += 500;
            if !story.effects.iter().any(|effect| matches!(effect, Effect::Renew { .. })) {
                story.tell(now, Input::Tick);
            }
        }
        pauses.push(now - began);
        story.tell(now, Input::HookEnded { hook: Hook::OnGain, worked: false });
        story.tell(now, Input::HookEnded { hook: Hook::OnLose, worked: true });
        let order = story.effects.iter().find_map(|effect| match effect {
            Effect::Terminate { order, .. } => Some(*order),
            _ => None,
        });
        story.tell(now, Input::Gone { order: order.expect("run mode terminates") });
        let call = story.call();
        story.tell(now, Input::ReleaseEnded { call });
        assert!(
            round == 0 || pauses[round] >= 2 * pauses[round - 1] || pauses[round] >= 60_000,
            "{pauses:?}"
        );
    }
    assert_eq!(pauses, [0, 2_000, 4_000, 8_000, 16_000, 32_000]);
}

#[test]
fn a_validator_that_crashes_at_once_in_stand_by_is_started_after_longer_pauses() {
    let mut story = Story::plain(Mode::Identity);
    let starts = |effects: &[Effect]| effects.iter().any(|effect| matches!(effect, Effect::Start { .. }));
    let mut now = 0;
    let mut pause_after = |ran_ms: Option<u64>| {
        if let Some(ran_ms) = ran_ms {
            story.tell(now, Input::Started);
            now += ran_ms;
        }
        let crashed = now;
        let mut effects = story.tell(now, Input::Ended);
        while !starts(&effects) {
            now += 500;
            effects = story.tell(now, Input::Tick);
        }
        now - crashed
    };
    let pauses: Vec<u64> = (0..8).map(|_| pause_after(Some(10))).collect();
    assert_eq!(pauses, [0, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000]);
    assert_eq!(pause_after(Some(60_000)), 0, "one that ran for long ends the series");
    let not_started: Vec<u64> = (0..8).map(|_| pause_after(None)).collect();
    assert_eq!(not_started, [2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000, 60_000]);
}

#[test]
fn a_release_that_is_still_under_way_cannot_hit_an_active_validator() {
    let mut story = Story::active(Mode::Identity);
    story.tell(3_000, Input::Tick);
    story.tell(3_100, Input::HookEnded { hook: Hook::OnLose, worked: true });
    let call = story.call();
    story.tell(5_200, Input::ReleaseEnded { call });
    // It is unknown whether the release arrived. The lease still appears to be ours, long after the pause.
    let effects = story.renewed(9_000, 9_010, OURS);
    assert!(matches!(effects[..], [Effect::Release { epoch: Epoch(3), .. }]), "{effects:?}");
    let call = story.call();
    story.tell(9_100, Input::ReleaseEnded { call });
    story.renewed(9_200, 9_210, Seen { epoch: Epoch(4), ..OURS });
    assert_eq!(story.machine.state(), State::Gaining, "another epoch is another lease");
}

#[test]
fn a_planned_stop_demotes_releases_and_ends() {
    let mut story = Story::active(Mode::Run);
    story.tell(500, Input::Stop);
    let effects = story.tell(600, Input::HookEnded { hook: Hook::OnLose, worked: true });
    let Effect::Terminate { order, .. } = effects[0] else { panic!("{effects:?}") };
    story.tell(700, Input::Gone { order });
    let call = story.call();
    let effects = story.tell(800, Input::ReleaseEnded { call });
    assert_eq!(effects, [Effect::Finish]);
    assert_eq!(story.machine.wake_at(), Moment::NEVER);
}

#[test]
fn an_agent_that_ends_leaves_the_host_as_a_stand_by() {
    let mut settings = settings(Mode::Run, Owner::Child);
    settings.limits.check = None;
    let mut story = Story::new(settings);
    let tells = |effect: &Effect| matches!(effect, Effect::RunHook { hook: Hook::OnStandby, .. });
    assert!(tells(&story.effects[0]), "{:?}", story.effects);
    let effects = story.tell(100, Input::Stop);
    assert!(!effects.contains(&Effect::Finish), "the hook is not over: {effects:?}");
    let effects = story.tell(200, Input::HookEnded { hook: Hook::OnStandby, worked: false });
    assert_eq!(effects, [Effect::Finish]);
}

#[test]
fn a_lost_watchdog_fences_and_a_unit_is_cleaned_at_the_start() {
    let mut story = Story::active(Mode::Identity);
    let effects = story.tell(100, Input::WatchdogLost);
    assert!(matches!(effects[0], Effect::Kill { .. }), "{effects:?}");

    let story = Story::new(settings(Mode::Identity, Owner::Unit));
    let first = story.effects[0];
    assert!(matches!(first, Effect::RunHook { hook: Hook::OnLose, why: Why::Started, .. }), "{first:?}");
    let mut settings = settings(Mode::Run, Owner::Unit);
    settings.limits.on_lose = None;
    let story = Story::new(settings);
    assert!(matches!(story.effects[0], Effect::Terminate { .. }), "{:?}", story.effects);
}

const FREE: Seen = Seen { epoch: Epoch(2), holder: SeenHolder::Nobody, ..OURS };

fn runs_check(effects: &[Effect]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::RunHook { hook: Hook::Check, .. }))
}

#[test]
fn a_host_is_ready_only_after_its_validator_its_hook_and_its_check() {
    let ended = |hook, worked| Input::HookEnded { hook, worked };
    let (started, stood_by) = (Input::Started, ended(Hook::OnStandby, true));
    let (fit, unfit) = (ended(Hook::Check, true), ended(Hook::Check, false));
    for (inputs, is_checked, is_ready) in [
        (&[started, stood_by, fit][..], true, true),
        (&[stood_by, started, unfit, fit], true, true),
        (&[started, stood_by], true, false),
        (&[started, stood_by, fit, unfit], true, false),
        (&[started, fit], false, false),
        (&[stood_by, fit], false, false),
        (&[started, stood_by, fit, Input::Ended], true, false),
        (&[started, stood_by, fit, Input::StepDown], true, false),
    ] {
        for (seen, if_ready) in [(FREE, State::Acquiring), (OURS, State::Gaining)] {
            let mut story = Story::new(settings(Mode::Identity, Owner::Child));
            let call = story.call();
            let effects: Vec<Effect> = inputs.iter().flat_map(|input| story.tell(10, *input)).collect();
            assert_eq!(runs_check(&effects), is_checked, "{inputs:?}");
            story.tell(20, Input::Renewed { call, sent: at(0), seen });
            assert_eq!(story.machine.state() == if_ready, is_ready, "{inputs:?}, {seen:?}");
        }
    }
}

#[test]
fn a_stopped_key_is_not_taken_and_its_holder_steps_down() {
    let mut story = Story::plain(Mode::Run);
    story.renewed(0, 10, Seen { active: false, ..FREE });
    assert_eq!(story.machine.state(), State::Standby);
    let mut story = Story::active(Mode::Run);
    story.tell(1_000, Input::Tick);
    story.renewed(1_000, 1_010, Seen { active: false, ..OURS });
    assert!(matches!(story.machine.state(), State::Demoting { why: Why::Inactive, .. }));
}

#[test]
fn a_stop_waits_for_the_answer_to_an_acquisition_and_gives_a_grant_back() {
    for is_granted in [false, true] {
        let mut story = Story::plain(Mode::Run);
        story.renewed(0, 10, FREE);
        let call = story.call();
        let stale =
            [Input::NotAcquired { call: call - 1 }, Input::Acquired { call: call - 1, epoch: Epoch(2) }];
        for input in [Input::Stop, stale[0], stale[1]] {
            assert_eq!(
                (story.tell(20, input), story.machine.state()),
                (vec![], State::Acquiring),
                "{input:?}"
            );
        }
        let effects = if is_granted {
            let effects = story.tell(30, Input::Acquired { call, epoch: Epoch(3) });
            assert!(matches!(effects[..], [Effect::Release { epoch: Epoch(3), .. }]), "{effects:?}");
            let release = story.call();
            assert_eq!(story.tell(40, Input::ReleaseEnded { call }), [], "the end of another call");
            story.tell(50, Input::ReleaseEnded { call: release })
        } else {
            story.tell(30, Input::NotAcquired { call })
        };
        assert_eq!(effects, [Effect::Finish]);
    }
}

#[test]
fn a_failed_acquisition_or_renewal_is_followed_by_a_renewal() {
    for acquires in [false, true] {
        let mut story = Story::plain(Mode::Run);
        if acquires {
            story.renewed(0, 10, FREE);
        }
        let call = story.call();
        story.tell(20, if acquires { Input::NotAcquired { call } } else { Input::NotRenewed { call } });
        assert!(story.machine.wake_at() <= at(1_020));
        let effects = story.tell(1_020, Input::Tick);
        assert!(matches!(effects[..], [Effect::Renew { fit: true, .. }]), "{effects:?}");
    }
}

#[test]
fn a_validator_that_ends_gives_its_lease_back_and_its_host_pauses() {
    for is_demoting in [false, true] {
        let mut story = Story::active(Mode::Run);
        if is_demoting {
            story.tell(100, Input::StepDown);
        }
        let effects = story.tell(200, Input::Ended);
        let is_released =
            matches!(effects[..], [Effect::RunUntil(Moment::NEVER), Effect::Release { epoch: Epoch(3), .. }]);
        assert!(is_released, "{effects:?}");
        let call = story.call();
        let effects = story.tell(300, Input::ReleaseEnded { call });
        assert!(matches!(effects[..], [Effect::Renew { fit: false, .. }]), "{effects:?}");
    }
}

#[test]
fn renewals_extend_the_deadline_during_a_demotion_and_do_not_restart_it() {
    for (mode, active) in [(Mode::Identity, true), (Mode::Run, false)] {
        let mut story = Story::active(mode);
        story.tell(100, Input::StepDown);
        let demoting = story.machine.state();
        assert!(story.machine.wake_at() <= at(1_000));
        let effects = story.tell(1_000, Input::Tick);
        assert!(matches!(effects[..], [Effect::Renew { fit: false, .. }]), "{effects:?}");
        let effects = story.renewed(1_000, 1_010, Seen { active, ..OURS });
        assert_eq!(effects, [Effect::RunUntil(at(1_000 + 6_000 - 12 - 750))]);
        assert_eq!(story.machine.state(), demoting);
    }
}

#[test]
fn three_renewals_fit_into_the_allowed_silence_but_they_keep_a_pause() {
    for (silent_ms, next_ms) in [(900, 1_300), (0, 1_050), (60_000, 2_000)] {
        let mut story = Story::active(Mode::Identity);
        story.tell(1_000, Input::Tick);
        story.renewed(1_000, 1_010, Seen { silent_after: Duration::from_millis(silent_ms), ..OURS });
        assert_eq!(story.machine.wake_at(), at(next_ms));
    }
}

#[test]
fn an_order_to_stop_is_a_demotion_without_a_pause() {
    let mut story = Story::active(Mode::Identity);
    assert_eq!(story.machine.active_epoch(), Some(OURS.epoch));
    story.tell(1_000, Input::Tick);
    story.renewed(1_000, 1_010, Seen { must_stop: true, ..OURS });
    assert!(matches!(story.machine.state(), State::Demoting { why: Why::StepDown, .. }));
    assert_eq!(story.machine.active_epoch(), None);

    story.tell(1_100, Input::HookEnded { hook: Hook::OnLose, worked: true });
    let effects = story.tell(1_110, Input::ReleaseEnded { call: story.call() });
    assert!(matches!(effects[..], [Effect::Renew { fit: true, .. }]), "{effects:?}");
    let effects = story.renewed(1_110, 1_120, Seen { epoch: Epoch(5), must_stop: true, ..OURS });
    assert!(matches!(effects[..], [Effect::Release { .. }]), "no activation for nothing: {effects:?}");
}
