//! Compares the digest at the end of the period with those of other guard nodes. A person who changes all files of one
//! node can recalculate its digests, but not those of the others.

use interlock_client::OperatorClient;
use interlock_core::{AuditChain, LogPosition};
use interlock_proto::v1;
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
    /// Asks each of these nodes for the record at this place.
    pub(super) async fn ask(
        client: &OperatorClient,
        nodes: impl IntoIterator<Item = u64>,
        (at, digest): (LogPosition, AuditChain),
    ) -> Self {
        let request =
            v1::AuditPageRequest { from_log_index: at.log_index, from_item: at.item, count: 1, key_id: None };
        let mut comparison = Self::default();
        for node in nodes {
            let answer = client.audit_page(Some(node), &request).await;
            let record = answer.ok().and_then(|(_, page)| page.records.into_iter().next());
            comparison.add(node, at, digest, record.as_ref());
        }
        comparison
    }

    fn add(&mut self, node: u64, at: LogPosition, digest: AuditChain, record: Option<&v1::AuditRecord>) {
        let record = record.filter(|record| (record.log_index, record.item) == (at.log_index, at.item));
        self.count(node, record.map(|record| record.chain == digest.as_bytes()));
    }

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
    fn only_the_same_record_counts_as_an_answer() {
        let (at, digest) = (LogPosition { log_index: 7, item: 1 }, AuditChain::start());
        let record = |item, chain: &[u8]| v1::AuditRecord {
            log_index: 7,
            item,
            chain: chain.to_vec(),
            ..v1::AuditRecord::default()
        };
        let mut comparison = Comparison::default();
        comparison.add(2, at, digest, Some(&record(1, digest.as_bytes())));
        comparison.add(3, at, digest, Some(&record(1, &[0; 32])));
        comparison.add(4, at, digest, Some(&record(2, digest.as_bytes())));
        comparison.add(5, at, digest, None);
        comparison.add(6, at, digest, Some(&v1::AuditRecord { log_index: 8, ..record(1, &[0; 32]) }));
        let expected = Comparison { same_on: vec![2], differs_on: vec![3], unknown_on: vec![4, 5, 6] };
        assert_eq!(comparison, expected);
        let text = comparison.to_string();
        assert!(
            text.contains("ANOTHER DIGEST on guard node 3\n") && !text.contains("not compared"),
            "{text}"
        );
        assert_eq!(Comparison::default().to_string(), "not compared with another guard node\n");
    }
}
