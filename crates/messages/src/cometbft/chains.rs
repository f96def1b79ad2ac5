//! What differs between CometBFT chains. The doctor, the key scripts and the witness read this table, and a test
//! compares the manual with it. No signature depends on it.

/// A chain that needs more than CometBFT does.
#[derive(Debug)]
pub struct Chain {
    pub name: &'static str,
    pub known_by: KnownBy,
    /// What each of its validator nodes needs.
    pub needs: &'static [Need],
    /// The longest raw bytes that a node asks for.
    pub raw_bytes_max: usize,
    pub staking_store: StakingStore,
}

#[derive(Debug)]
pub enum KnownBy {
    /// Its chain ID begins with one of these.
    Ids(&'static [&'static str]),
    /// The `config.toml` of its nodes has this section.
    Section(&'static str),
}

#[derive(Debug)]
pub struct Need {
    pub check: Check,
    /// What an operator must do.
    pub remedy: &'static str,
    /// What happens otherwise.
    pub harm: &'static str,
}

/// How to see that a need is met. Paths start in the home directory of the node.
#[derive(Debug)]
pub enum Check {
    /// A TOML file has a text under this path of names. Without `value`, it can be any text but the empty one.
    Setting { file: &'static str, path: &'static [&'static str], value: Option<&'static str> },
    /// The node runs without this option.
    NoOption(&'static str),
    /// The node has a key file, with any key.
    AnyKey,
    /// The node has the key of the validator.
    ValidatorKey,
    /// One machine does not show it.
    ByHand,
}

/// Where an application of the Cosmos SDK has its validators.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StakingStore {
    pub name: &'static str,
    /// Whether its keys have the length of an address before the address.
    pub has_lengths: bool,
}

/// A chain without a row.
pub const USUAL: Chain = Chain {
    name: "CometBFT",
    known_by: KnownBy::Ids(&[]),
    needs: &[],
    raw_bytes_max: 0,
    staking_store: StakingStore { name: "staking", has_lengths: true },
};

pub const CHAINS: [Chain; 8] = [
    // babylon a3b6540f3: `x/checkpointing/vote_extensions/vote_ext.go`.
    Chain {
        name: "Babylon Genesis",
        known_by: KnownBy::Ids(&["bbn-"]),
        needs: &[Need {
            check: Check::ByHand,
            remedy: "copy the validator's `bls_key.json` and its password to each node",
            harm: "the node halts at the end of an epoch",
        }],
        ..USUAL
    },
    // celestia-core 0.40.8: 332 bytes, 42 for each of 800 transactions, and 68 for each 64 KiB of 32 MiB.
    Chain {
        name: "Celestia",
        known_by: KnownBy::Ids(&["celestia", "mocha-", "arabica-"]),
        raw_bytes_max: 332 + 42 * 800 + 68 * 512,
        ..USUAL
    },
    // v4-chain 84d4664ba: `protocol/app/app.go`.
    Chain {
        name: "dYdX",
        known_by: KnownBy::Ids(&["dydx-"]),
        needs: &[Need {
            check: Check::NoOption("--non-validating-full-node"),
            remedy: "start the node without `--non-validating-full-node`",
            harm: "the node makes invalid proposals, and gives no prices",
        }],
        ..USUAL
    },
    // initia 79ad1c26: `x/mstaking/keeper/keeper.go`.
    Chain {
        name: "Initia",
        known_by: KnownBy::Ids(&["interwoven-", "initiation-"]),
        staking_store: StakingStore { name: "mstaking", has_lengths: false },
        ..USUAL
    },
    // namada 6714f3a36: `crates/node/src/tendermint_node.rs`.
    Chain {
        name: "Namada",
        known_by: KnownBy::Ids(&["namada."]),
        needs: &[Need {
            check: Check::Setting {
                file: "../config.toml",
                path: &["ledger", "cometbft", "priv_validator_laddr"],
                value: None,
            },
            remedy: "set `priv_validator_laddr` under `[ledger.cometbft]` in Namada's own `config.toml`",
            harm: "the node forgets its signer at the next start",
        }],
        ..USUAL
    },
    // heimdall-v2 523d17c2: `helper/config.go`.
    Chain {
        name: "Polygon",
        known_by: KnownBy::Ids(&["heimdallv2-"]),
        needs: &[Need {
            check: Check::ValidatorKey,
            remedy: "set `priv_validator_laddr` first, and then put the validator's key file on each node",
            harm: "Heimdall cannot sign its own transactions, and does not start without a key file",
        }],
        ..USUAL
    },
    // sei-chain 6.6.2: `sei-tendermint/node/node.go`.
    Chain {
        name: "Sei",
        known_by: KnownBy::Section("priv-validator"),
        needs: &[Need {
            check: Check::Setting { file: "config/config.toml", path: &["mode"], value: Some("validator") },
            remedy: "set `mode = \"validator\"` in `config/config.toml`",
            harm: "the node accepts its signer, but never votes",
        }],
        ..USUAL
    },
    // story 3938717: `client/app/privkey.go` and `start.go`.
    Chain {
        name: "Story",
        known_by: KnownBy::Ids(&["story-"]),
        needs: &[
            Need {
                check: Check::AnyKey,
                remedy: "give the node a `priv_validator_key.json` with another key than the validator's",
                harm: "the node does not start",
            },
            Need {
                check: Check::ByHand,
                remedy: "keep a backup of the key in the node's `priv_validator_key.json`",
                harm: "the fees of your blocks are lost, because that key gets them",
            },
        ],
        ..USUAL
    },
];

impl Chain {
    /// `sections` are those of a node's `config.toml`, if that is at hand.
    pub fn find(chain_id: &str, sections: &[String]) -> &'static Self {
        let is_it = |chain: &&Self| match chain.known_by {
            KnownBy::Ids(prefixes) => prefixes.iter().any(|prefix| chain_id.starts_with(prefix)),
            KnownBy::Section(name) => sections.iter().any(|section| section == name),
        };
        CHAINS.iter().find(is_it).unwrap_or(&USUAL)
    }

    pub fn keeps_validator_key(&self) -> bool {
        self.needs.iter().any(|need| matches!(need.check, Check::ValidatorKey))
    }

    /// Whether a node works once it has lost its key file, and `config/config.toml` has `priv_validator_laddr`.
    pub fn connects_as_usual(&self) -> bool {
        self.needs.iter().all(|need| matches!(need.check, Check::NoOption(_) | Check::ByHand))
    }
}
