//! A refusal as clients see it: the number of its rule, and its text.

use crate::{Denial, Rule};
use alloc::string::{String, ToString as _};
use core::fmt;

/// A refusal by an approval rule. It is committed, final, and equal on every node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub rule: u32,
    /// One line that starts with the name of the rule.
    pub message: String,
}

impl Refusal {
    pub fn is(&self, rule: Rule) -> bool {
        self.rule == rule.number()
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<&Denial> for Refusal {
    fn from(denial: &Denial) -> Self {
        Self { rule: denial.rule().number(), message: denial.to_string() }
    }
}
