//! Searches an order for the calls of a history. The history is linearizable if there is an order in which a sequential
//! model gives the same answers. Each call counts as a single moment between its start and its answer.
//!
//! The algorithm is from Wing and Gong, with Lowe's cache: each pair of (placed calls, state of the model) is visited
//! only once. A call with an unknown outcome can be omitted, or placed at any time after its start. Its effect is
//! permanent and happens only once (see [`crate::model`]), so the cache need not include such calls.
//!
//! The search has a limit: after [`STATES_MAX`] states, it gives up and reports that.

use std::collections::HashSet;
use std::hash::Hash;

/// Most states in the cache for one key.
pub(crate) const STATES_MAX: usize = 500_000;

/// A call with an answer. It must be placed between its start and its answer.
#[derive(Debug, Clone)]
pub(crate) struct Call<O> {
    pub(crate) asked_ns: u64,
    pub(crate) answered_ns: u64,
    pub(crate) what: O,
}

/// An operation that may have happened once, at any time from then on.
#[derive(Debug, Clone)]
pub(crate) struct Perhaps<O> {
    pub(crate) from_ns: u64,
    pub(crate) what: O,
}

/// A sequential object.
pub(crate) trait Sequential: Clone + Eq + Hash {
    /// An operation, with its answer if there was one.
    type Operation;

    /// The state after this operation; `None` if the model would have answered differently.
    fn step(&self, operation: &Self::Operation) -> Option<Self>;
}

/// How a search ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Search {
    /// There is an order.
    Found,
    /// There is no order. In the longest attempt, the search placed `last`, but then could not place `stuck`.
    None { last: Option<usize>, stuck: usize },
    /// The search gave up. The fields show its longest attempt.
    GaveUp { last: Option<usize>, stuck: usize },
}

/// Which calls are placed: all before `base`, and some after it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
struct Placed {
    base: usize,
    ahead: Vec<usize>,
}

impl Placed {
    fn with(&self, index: usize) -> Self {
        let mut ahead = self.ahead.clone();
        let place = ahead.partition_point(|other| *other < index);
        ahead.insert(place, index);
        let filled = ahead.iter().zip(self.base..).take_while(|(index, base)| **index == *base).count();
        ahead.drain(..filled);
        Self { base: self.base + filled, ahead }
    }

    fn contains(&self, index: usize) -> bool {
        index < self.base || self.ahead.binary_search(&index).is_ok()
    }

    fn count(&self) -> usize {
        self.base + self.ahead.len()
    }
}

struct Frame<S> {
    placed: Placed,
    state: S,
    last: Option<usize>,
    /// The possible next steps: first the calls, then the operations that may have happened.
    next_calls: Vec<usize>,
    /// A call that started after this time cannot be next.
    limit_ns: u64,
    tried: usize,
}

struct Searching<'a, S: Sequential> {
    calls: &'a [Call<S::Operation>],
    perhaps: &'a [Perhaps<S::Operation>],
    seen: HashSet<(Placed, S)>,
    furthest: (usize, Option<usize>, usize),
}

impl<S: Sequential> Searching<'_, S> {
    fn frame(&mut self, placed: Placed, state: S, last: Option<usize>) -> Frame<S> {
        let (mut limit_ns, mut stuck) = (u64::MAX, placed.base);
        let mut next_calls = Vec::new();
        for (index, call) in self.calls.iter().enumerate().skip(placed.base) {
            if call.asked_ns > limit_ns {
                break;
            }
            if placed.contains(index) {
                continue;
            }
            next_calls.push(index);
            if call.answered_ns < limit_ns {
                (limit_ns, stuck) = (call.answered_ns, index);
            }
        }
        // An earlier candidate may have started after a later one was answered.
        next_calls.retain(|index| self.calls[*index].asked_ns <= limit_ns);
        if placed.count() >= self.furthest.0 {
            self.furthest = (placed.count(), last, stuck);
        }
        Frame { placed, state, last, next_calls, limit_ns, tried: 0 }
    }

    /// The next state to visit from this frame; `None` after all were tried.
    fn advance(&self, frame: &mut Frame<S>) -> Option<(Placed, S, Option<usize>)> {
        while let Some(index) = frame.next_calls.get(frame.tried).copied() {
            frame.tried += 1;
            if let Some(state) = frame.state.step(&self.calls[index].what) {
                return Some((frame.placed.with(index), state, Some(index)));
            }
        }
        while let Some(perhaps) = self.perhaps.get(frame.tried - frame.next_calls.len()) {
            frame.tried += 1;
            if perhaps.from_ns > frame.limit_ns {
                continue;
            }
            match frame.state.step(&perhaps.what) {
                Some(state) if state != frame.state => {
                    return Some((frame.placed.clone(), state, frame.last));
                }
                _ => {}
            }
        }
        None
    }
}

/// Searches an order of `calls` (sorted by their start), beginning with `start`. It may include operations that may
/// have happened.
pub(crate) fn search<S: Sequential>(
    start: S,
    calls: &[Call<S::Operation>],
    perhaps: &[Perhaps<S::Operation>],
    states_max: usize,
) -> Search {
    debug_assert!(calls.is_sorted_by_key(|call| call.asked_ns), "calls come in the order they were asked");
    let mut searching = Searching { calls, perhaps, seen: HashSet::new(), furthest: (0, None, 0) };
    let first = searching.frame(Placed::default(), start, None);
    let mut stack = vec![first];
    while let Some(frame) = stack.last_mut() {
        if frame.placed.base == calls.len() {
            return Search::Found;
        }
        let Some((placed, state, last)) = searching.advance(frame) else {
            stack.pop();
            continue;
        };
        if searching.seen.len() >= states_max {
            let (_, last, stuck) = searching.furthest;
            return Search::GaveUp { last, stuck };
        }
        if searching.seen.insert((placed.clone(), state.clone())) {
            let frame = searching.frame(placed, state, last);
            stack.push(frame);
        }
    }
    let (_, last, stuck) = searching.furthest;
    Search::None { last, stuck }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Clone, PartialEq, Eq, Hash)]
    struct Register(u32);

    enum Op {
        Write(u32),
        Read(u32),
    }

    impl Sequential for Register {
        type Operation = Op;

        fn step(&self, operation: &Op) -> Option<Self> {
            match operation {
                Op::Write(value) => Some(Self(*value)),
                Op::Read(value) => (self.0 == *value).then(|| self.clone()),
            }
        }
    }

    fn call(asked_ns: u64, answered_ns: u64, what: Op) -> Call<Op> {
        Call { asked_ns, answered_ns, what }
    }

    fn find(calls: &[Call<Op>], perhaps: &[Perhaps<Op>]) -> Search {
        search(Register(0), calls, perhaps, STATES_MAX)
    }

    #[test]
    fn calls_that_overlap_may_swap_and_others_may_not() {
        let overlap = [call(0, 10, Op::Write(1)), call(5, 8, Op::Read(0))];
        assert_eq!(find(&overlap, &[]), Search::Found);
        let apart = [call(0, 4, Op::Write(1)), call(5, 8, Op::Read(0))];
        assert_eq!(find(&apart, &[]), Search::None { last: Some(0), stuck: 1 });
        let touching = [call(0, 5, Op::Write(1)), call(5, 8, Op::Read(0))];
        assert_eq!(find(&touching, &[]), Search::Found, "equal times do not say which was first");
    }

    #[test]
    fn the_choice_that_looks_good_first_is_taken_back() {
        let calls = [
            call(0, 10, Op::Write(1)),
            call(0, 10, Op::Write(2)),
            call(1, 9, Op::Read(2)),
            call(11, 12, Op::Read(1)),
        ];
        assert_eq!(find(&calls, &[]), Search::Found);
        let calls = [
            call(0, 10, Op::Write(1)),
            call(0, 10, Op::Write(2)),
            call(11, 12, Op::Read(1)),
            call(13, 14, Op::Read(2)),
        ];
        assert_eq!(find(&calls, &[]), Search::None { last: Some(2), stuck: 3 });
    }

    #[test]
    fn what_perhaps_happened_explains_an_answer_but_not_one_from_before_it() {
        let calls = [call(5, 6, Op::Read(7))];
        assert_eq!(find(&calls, &[Perhaps { from_ns: 0, what: Op::Write(7) }]), Search::Found);
        assert_eq!(find(&calls, &[Perhaps { from_ns: 6, what: Op::Write(7) }]), Search::Found);
        let late = [Perhaps { from_ns: 7, what: Op::Write(7) }];
        assert_eq!(find(&calls, &late), Search::None { last: None, stuck: 0 });
    }

    #[test]
    fn a_search_that_gives_up_says_so() {
        let calls: Vec<Call<Op>> = (0..12).map(|value| call(0, 10, Op::Write(value))).collect();
        let with_read: Vec<_> = calls.into_iter().chain([call(11, 12, Op::Read(99))]).collect();
        assert!(matches!(search(Register(0), &with_read, &[], 100), Search::GaveUp { .. }));
        assert!(matches!(search(Register(0), &with_read, &[], STATES_MAX), Search::None { stuck: 12, .. }));
    }

    #[test]
    fn many_calls_one_after_another_take_one_look_each() {
        let calls: Vec<Call<Op>> =
            (0..5_000).map(|at| call(u64::from(at) * 2, u64::from(at) * 2 + 1, Op::Write(at))).collect();
        assert_eq!(search(Register(0), &calls, &[], calls.len()), Search::Found);
    }
}
