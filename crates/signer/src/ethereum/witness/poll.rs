//! Decides what the account records if beacon nodes differ. Pure.
//!
//! A node on a minority fork lacks duties that the chain has, and shows duties that the chain lacks. So each answer
//! stays open until a second node agrees.

use std::collections::BTreeMap;

#[derive(Debug)]
pub(super) struct Poll<'a, Duty, Answer> {
    pub(super) duties: &'a [Duty],
    /// Of each node that has answered, in the order of `beacon_nodes`.
    answers: Vec<BTreeMap<Duty, Answer>>,
}

impl<'a, Duty: Copy + Ord, Answer: Copy + Eq> Poll<'a, Duty, Answer> {
    pub(super) fn new(duties: &'a [Duty]) -> Self {
        Self { duties, answers: Vec::new() }
    }

    /// The duties about which the next node must be asked.
    pub(super) fn open(&self) -> Vec<Duty> {
        self.duties.iter().copied().filter(|duty| self.settled(*duty).is_none()).collect()
    }

    pub(super) fn add(&mut self, answers: BTreeMap<Duty, Answer>) {
        self.answers.push(answers);
    }

    pub(super) fn has_answers(&self) -> bool {
        !self.answers.is_empty()
    }

    /// The answer that counts when no node is left to ask. `None`: it is unknown.
    ///
    /// If only one node answers, it is believed. Otherwise a stack that fails together with its node would raise no
    /// alarm.
    pub(super) fn result(&self, duty: Duty) -> Option<Answer> {
        let only = || self.answers_about(duty).next().filter(|_| self.answers_about(duty).count() == 1);
        self.settled(duty).or_else(only)
    }

    fn settled(&self, duty: Duty) -> Option<Answer> {
        let is_repeated = |answer: &Answer| self.answers_about(duty).filter(|it| it == answer).count() >= 2;
        self.answers_about(duty).find(is_repeated)
    }

    fn answers_about(&self, duty: Duty) -> impl Iterator<Item = Answer> {
        self.answers.iter().filter_map(move |answers| answers.get(&duty).copied())
    }
}
