//! Watermark files of `octez-signer` and Signatory, which say what a baking key signed.
//!
//! Octez has one file for each kind of message, and only its name says which kind. Signatory has one file for each
//! chain, and only its name says which chain. Invariant: without a file, a kind counts as unknown, never as unsigned.

use interlock_core::tezos::{Kind, LevelRound, TezosClaim};
use interlock_document as document;
use interlock_document::{JsonError, UniqueMap, quoted_or_not};
use interlock_messages::tezos::{Address, format_chain_id, parse_chain_id};
use serde::Deserialize;

/// How Octez ends the names of these files.
const OCTEZ_ENDING: &str = "_high_watermarks";
const KINDS: [Kind; 3] = [Kind::Block, Kind::Preattestation, Kind::Attestation];

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WatermarkFileError {
    #[error(transparent)]
    Json(#[from] JsonError),
    #[error(
        "it is not a watermark file: use block_high_watermarks, preattestation_high_watermarks and attestation_high_watermarks of octez-signer, or \
            watermark_v2/CHAIN_ID.json of Signatory, with their original names"
    )]
    Name,
    #[error("it is for chain {found}, but the key is for chain {ours}")]
    OtherChain { found: String, ours: String },
    #[error("it has an unknown kind of message, {found:?}")]
    Kind { found: String },
    #[error("level {level} or its round is not a number that a chain can have")]
    Level { level: i64 },
}

#[derive(Deserialize)]
struct Mark {
    #[serde(deserialize_with = "quoted_or_not")]
    level: i64,
    /// Missing in files of Octez before 2022.
    #[serde(default, deserialize_with = "quoted_or_not")]
    round: Option<i64>,
}

/// Octez: by chain, then by key. Signatory: by key, then by kind.
type File = UniqueMap<UniqueMap<Mark>>;

/// What files say about one kind of message. Of two files, the greater value counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
enum Newest {
    #[default]
    Unknown,
    Never,
    At(LevelRound),
}

/// What files say about a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Marks {
    kinds: [Newest; 3],
    /// No message of any kind may be signed up to this level, because the file does not have the exact round.
    floor_level: Option<u32>,
}

/// Which signer wrote a file, according to its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatermarkFile {
    Octez(Kind),
    Signatory { chain: [u8; 4] },
}

impl WatermarkFile {
    /// Recognizes a file by its name, without its directory.
    pub fn of_name(name: &str) -> Option<Self> {
        let stem = name.strip_suffix(".json").unwrap_or(name);
        match stem.strip_suffix(OCTEZ_ENDING) {
            Some(kind) => kind_of(kind).map(Self::Octez),
            None => parse_chain_id(stem).map(|chain| Self::Signatory { chain }),
        }
    }

    /// Reads what the file says about a key on this chain.
    pub fn read(self, text: &str, chain: [u8; 4], key: &Address) -> Result<Marks, WatermarkFileError> {
        let ours = format_chain_id(chain);
        let key = key.to_string();
        let mut marks = Marks::default();
        match self {
            Self::Octez(kind) => {
                let UniqueMap(file): File = document::json(text)?;
                marks.add(kind, file.get(&ours).and_then(|keys| keys.0.get(&key)))?;
            }
            Self::Signatory { chain: found } if found != chain => {
                return Err(WatermarkFileError::OtherChain { found: format_chain_id(found), ours });
            }
            Self::Signatory { .. } => {
                let UniqueMap(file): File = document::json(text)?;
                KINDS.into_iter().try_for_each(|kind| marks.add(kind, None))?;
                for (name, mark) in file.get(&key).into_iter().flat_map(|kinds| &kinds.0) {
                    let kind =
                        kind_of(name).ok_or_else(|| WatermarkFileError::Kind { found: name.clone() })?;
                    // The round of a block is that of its payload, which may be lower than the round that was signed.
                    let round = mark.round.filter(|_| kind != Kind::Block);
                    marks.add(kind, Some(&Mark { level: mark.level, round }))?;
                }
            }
        }
        Ok(marks)
    }
}

/// Both signers have renamed these messages.
fn kind_of(name: &str) -> Option<Kind> {
    match name {
        "block" => Some(Kind::Block),
        "preattestation" | "preendorsement" => Some(Kind::Preattestation),
        "attestation" | "attestation_with_dal" | "endorsement" => Some(Kind::Attestation),
        _ => None,
    }
}

impl Marks {
    fn add(&mut self, kind: Kind, mark: Option<&Mark>) -> Result<(), WatermarkFileError> {
        let newest = match mark {
            None => Newest::Never,
            Some(Mark { level, round }) => {
                let wrong = |_| WatermarkFileError::Level { level: *level };
                let level = u32::try_from(*level).map_err(wrong)?;
                if round.is_none() {
                    self.floor_level = self.floor_level.max(Some(level));
                }
                Newest::At(LevelRound { level, round: u32::try_from(round.unwrap_or(0)).map_err(wrong)? })
            }
        };
        self.raise(kind, newest);
        Ok(())
    }

    fn raise(&mut self, kind: Kind, newest: Newest) {
        let known = &mut self.kinds[kind as usize];
        *known = newest.max(*known);
    }

    /// Adds what another file says.
    #[must_use]
    pub fn and(mut self, other: &Self) -> Self {
        KINDS.into_iter().for_each(|kind| self.raise(kind, other.kinds[kind as usize]));
        self.floor_level = self.floor_level.max(other.floor_level);
        self
    }

    /// Notes that there is no file about the other kinds, because the signer never signed one.
    #[must_use]
    pub fn and_no_others(mut self) -> Self {
        KINDS.into_iter().for_each(|kind| self.raise(kind, Newest::Never));
        self
    }

    /// The kinds that no file is about, in the names of Octez.
    pub fn unknown(&self) -> Vec<&'static str> {
        let names = ["block", "preattestation", "attestation"];
        let kinds = names.into_iter().zip(self.kinds);
        kinds.filter(|(_, newest)| *newest == Newest::Unknown).map(|(name, _)| name).collect()
    }

    /// The signing history. `None`: nothing was signed, or it is unknown.
    pub fn claim(&self) -> Option<TezosClaim> {
        let [block, preattestation, attestation] = self.kinds.map(|newest| match newest {
            Newest::At(at) => Some(at),
            Newest::Never | Newest::Unknown => None,
        });
        let claim = TezosClaim { floor_level: self.floor_level, block, preattestation, attestation };
        (claim != TezosClaim::default()).then_some(claim)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "tz1Yi6aFVS85UZAUFqKn696Uv8tEP1AAQnJB";
    const CHAIN: &str = "NetXxkAx4woPLyu";

    fn read(name: &str, text: &str) -> Result<Marks, WatermarkFileError> {
        let chain = parse_chain_id(CHAIN).unwrap();
        WatermarkFile::of_name(name).ok_or(WatermarkFileError::Name)?.read(text, chain, &KEY.parse().unwrap())
    }

    fn at(level: u32, round: u32) -> Option<LevelRound> {
        Some(LevelRound { level, round })
    }

    #[test]
    fn files_of_octez_are_each_about_one_kind() {
        let of =
            |level: u32| format!(r#"{{"{CHAIN}":{{"{KEY}":{{"level":{level},"round":2,"hash":"07"}}}}}}"#);
        let attested = read("attestation_high_watermarks", &of(30)).unwrap();
        assert_eq!(attested.unknown(), ["block", "preattestation"]);
        let all = attested.and(&read("preattestation_high_watermarks", &of(31)).unwrap());
        let all = all.and(&read("block_high_watermarks", "{}").unwrap());
        assert!(all.unknown().is_empty());
        let claim = TezosClaim { preattestation: at(31, 2), attestation: at(30, 2), ..TezosClaim::default() };
        assert_eq!(all.claim(), Some(claim));
        assert_eq!(attested.and_no_others().claim().unwrap().attestation, at(30, 2));
        assert_eq!(read("block_high_watermarks", "{}").unwrap().claim(), None);

        let old = read("endorsement_high_watermarks", &of(9).replace(r#""round":2,"#, "")).unwrap();
        assert_eq!(old.claim().unwrap().floor_level, Some(9));
        assert!(matches!(read("high_watermarks", "{}"), Err(WatermarkFileError::Name)));
        assert!(matches!(read("block_high_watermarks", "[]"), Err(WatermarkFileError::Json(_))));
        let negative = of(30).replace("30", "-30");
        assert!(matches!(read("block_high_watermarks", &negative), Err(WatermarkFileError::Level { .. })));
    }

    #[test]
    fn a_file_of_signatory_is_about_all_kinds_of_its_chain() {
        let mark = |kind: &str, level: u32| format!(r#""{kind}":{{"level":{level},"round":1,"hash":"vh1"}}"#);
        let marks = [mark("block", 20), mark("attestation", 30), mark("attestation_with_dal", 31)].join(",");
        let text = format!(r#"{{"{KEY}":{{{marks}}}}}"#);
        let claim = read(&format!("{CHAIN}.json"), &text).unwrap();
        assert!(claim.unknown().is_empty());
        let claim = claim.claim().unwrap();
        assert_eq!((claim.attestation, claim.preattestation), (at(31, 1), None));
        assert_eq!(claim.floor_level, Some(20), "the round of a block is not exact");

        let other = read("NetXdQprcVkpaWU.json", &text).unwrap_err().to_string();
        assert!(
            other.contains("for chain NetXdQprcVkpaWU, but the key is for chain NetXxkAx4woPLyu"),
            "{other}"
        );
        let unknown = text.replace("attestation_with_dal", "vote");
        assert!(read(&format!("{CHAIN}.json"), &unknown).unwrap_err().to_string().contains("\"vote\""));
    }
}
