//! Compares the digest at the end of the period with those of other guard nodes. A person who changes all files of one
//! node can recalculate its digests, but not those of the others.

use serde::Serialize;
use std::fmt;

/// The IDs of the other guard nodes, grouped by their answers.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Comparison {
    pub(super) same_on: Vec<u64>,
    pub(super) differs_on: Vec<u64>,
    /// They did not answer, or do not have the record.
    pub(super) unknown_on: Vec<u64>,
}

impl Comparison {
    pub(super) fn count(&mut self, node: u64, agrees: Option<bool>) {
        let list = match agrees {
            Some(true) => &mut self.same_on,
            Some(false) => &mut self.differs_on,
            None => &mut self.unknown_on,
        };
        list.push(node);
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lists = [
            ("same digest on", &self.same_on),
            ("ANOTHER DIGEST on", &self.differs_on),
            ("digest unknown on", &self.unknown_on),
        ];
        for (what, nodes) in lists.into_iter().filter(|(_, nodes)| !nodes.is_empty()) {
            let nodes: Vec<String> = nodes.iter().map(u64::to_string).collect();
            writeln!(f, "{what} guard node {}", nodes.join(", "))?;
        }
        if self.same_on.is_empty() && self.differs_on.is_empty() {
            writeln!(f, "not compared with another guard node")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_is_listed_by_its_answer() {
        let mut comparison = Comparison::default();
        for (node, agrees) in [(2, Some(true)), (3, Some(false)), (4, None)] {
            comparison.count(node, agrees);
        }
        let expected = Comparison { same_on: vec![2], differs_on: vec![3], unknown_on: vec![4] };
        assert_eq!(comparison, expected);
        let text = comparison.to_string();
        assert!(
            text.contains("ANOTHER DIGEST on guard node 3\n") && !text.contains("not compared"),
            "{text}"
        );
        assert_eq!(Comparison::default().to_string(), "not compared with another guard node\n");
    }
}
