//! What an operator can do about a refusal, for each rule.

/// One line; empty if the rule refuses no signatures.
pub(crate) fn advice(rule: u32) -> &'static str {
    match rule {
        1 => "check the name with `interlock key list`; add a new key with `interlock key add`",
        2 => "the signer belongs to another cluster; after a restore, run `interlock signer enroll --repin`",
        3 => {
            "check the state and its reason. Frozen: `interlock key unfreeze`. Quarantined: `interlock key lift-quarantine`. A retired key never \
                signs again"
        }
        4 => {
            "only the holder signs. If no signer holds the lease, check with `interlock cluster status` that a signer is connected to its \
                validator node, or run `interlock failover`"
        }
        5 => "nothing: the signer used an old lease and gets the new one automatically",
        6 => {
            "nothing: the holder signs these heights in its reserved window. `interlock failover` ends the window and skips its heights"
        }
        7 => "the request has the wrong form for this key: check the software that sends it",
        9 => {
            "nothing: the key may have signed at this height before. The next height of the chain is approved"
        }
        10 => {
            "nothing: a higher position is already approved. If the node is behind, let it catch up. If the chain was rolled back, the key signs \
                again above this height"
        }
        11 => {
            "nothing: this would be a double sign. Find out why two different messages were requested for one position: two nodes with one key, \
                or a node with old data"
        }
        12 => {
            "usually nothing: the next round or height is approved. If the locked block is lost with its node and the chain waits for this key, \
                run `interlock key policy --lock-rule off`"
        }
        13 => {
            "check the height of the chain with another node; then run `interlock key import --confirm-jump`. Watermarks never decrease again"
        }
        17 => "nothing: with an identity lease, the validator node signs and its agent keeps the lease",
        18 => "nothing: the signer used a lease from before the key was shared, and stops that automatically",
        20 => "register the signer with `interlock key signers --add`, or stop it",
        _ => "",
    }
}

/// The section about the rule in docs/spec/rules.md.
pub(crate) fn page(rule: u32, name: &str) -> String {
    format!("docs/spec/rules.md#r{rule}-{}", name.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::Rule;

    #[test]
    fn every_rule_that_refuses_a_signature_has_advice_and_its_link_leads_there() {
        let rules = include_str!("../../../../../../docs/spec/rules.md");
        let approving = [Rule::Repeat.number(), Rule::Advance.number()];
        for number in (1..=14).chain([17, 18, 20]).filter(|number| !approving.contains(number)) {
            assert!(!advice(number).is_empty(), "R{number}");
            let head = rules.lines().find_map(|line| line.strip_prefix(&format!("### R{number} "))).unwrap();
            assert!(page(number, head).ends_with(&format!("#r{number}-{}", head.to_lowercase())));
        }
    }
}
