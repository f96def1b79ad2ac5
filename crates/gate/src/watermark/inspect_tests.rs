//! Files of signers, whole and damaged.

use super::validators::{Journal, Marks, Owner};
use super::*;
use crate::watermark::tests::{mark, name, new_watermark};
use crate::watermark::{Mark, NewWatermark, Watermark, path_of};
use interlock_core::cometbft::{Position, Step};
use interlock_core::ethereum::{AttestationMark, BlockMark, ClaimedEpochs, EthereumClaim};
use interlock_core::{Digest, KeyName};
use interlock_disk::SimDisk;

/// The journal of Ethereum keys, the file of one key, and a directory with a renamed section.
#[test]
fn whatever_a_signer_leaves_is_read_for_all_its_keys() {
    let (disk, state) = (SimDisk::new(), Path::new("/state"));
    disk.create_dir(state).unwrap();
    let create = |name: &str, floor_height, height| {
        let position = Position { height, round: 0, step: Step::Prevote };
        let new_watermark = NewWatermark {
            signer: SignerId::parse("alpha").unwrap(),
            cluster: ClusterId([1; 16]),
            key: KeyId([4; 32]),
            floor_height,
            approved: Some(Mark::new(position, Digest([1; 32]))),
            protocol: interlock_core::Protocol::Cometbft,
        };
        let name = KeyName::parse(name).unwrap();
        Watermark::create(&disk, state, &name, new_watermark).unwrap();
        path_of(state, &name)
    };
    let file = create("val", 5, 9);
    let alone = read_watermarks(&disk, &file).unwrap();
    assert_eq!(alone, [read_watermark(&disk, &file).unwrap()]);
    create("renamed", 3, 12);
    let both = read_watermarks(&disk, state).unwrap();
    let [Claim::Cometbft(claim)] = &both.iter().map(|found| found.claim.clone()).collect::<Vec<_>>()[..]
    else {
        panic!("{both:?}")
    };
    assert_eq!((claim.floor_height, claim.signed.unwrap().position.height), (5, 12));

    let validators = Path::new("/validators");
    disk.create_dir(validators).unwrap();
    assert!(matches!(read_watermarks(&disk, validators), Err(WatermarkError::None { .. })));
    let owner = Owner {
        cluster: ClusterId([1; 16]),
        signer: SignerId::parse("beta").unwrap(),
        genesis_validators_root: Digest([2; 32]),
        clusters: Vec::new(),
    };
    let attestation = AttestationMark { source_epoch: 7, target_epoch: 9, signing_root: None };
    let newest = |slot| EthereumRecord {
        block: Some(BlockMark { slot, signing_root: Some(Digest([1; 32])) }),
        attestation: Some(attestation),
    };
    let id = |number: u64| {
        let mut id = [1; 32];
        id[..8].copy_from_slice(&number.to_be_bytes());
        KeyId(id)
    };
    let marks: Marks = (0..50_000).map(|number| (id(number), newest(number))).collect();
    Journal::create(&disk, validators, &owner, &marks).unwrap();
    let journal = validators.join("validators.journal");
    let found = read_watermarks(&disk, &journal).unwrap();
    assert_eq!((found.len(), &found), (marks.len(), &read_watermarks(&disk, validators).unwrap()));
    let epochs = Some(ClaimedEpochs { source_epoch: 7, target_epoch: 9 });
    let claim = Claim::Ethereum(EthereumClaim { slot: Some(5), epochs });
    assert_eq!(
        (found[5].key, &found[5].claim, &found[5].signer),
        (id(5), &claim, &Some(owner.signer.clone()))
    );

    // Files of two signers in one directory are refused.
    Journal::create(&disk, state, &owner, &marks).unwrap();
    let mixed = read_watermarks(&disk, state).unwrap_err().to_string();
    assert!(mixed.contains("alpha") && mixed.contains("beta"), "{mixed}");
    disk.damage(&file, 0, &[0; 16 * 1024]);
    for path in [&file, state] {
        let damaged = read_watermarks(&disk, path).unwrap_err().to_string();
        assert!(damaged.contains(&file.display().to_string()), "{damaged}");
    }
}

/// Writes a watermark into the root directory. Its newest position is a prevote at `height`.
fn write(disk: &SimDisk, file: &str, key: u8, (floor_height, height): (u64, Option<u64>), by_kind: bool) {
    let approved = height.map(|height| mark(height, 1));
    let protocol = if by_kind { interlock_core::Protocol::Tezos } else { interlock_core::Protocol::Cometbft };
    let content =
        NewWatermark { key: KeyId([key; 32]), protocol, ..new_watermark(7, floor_height, approved) };
    Watermark::create_at(disk, &root().join(file), &name(), content).unwrap();
}

fn root() -> &'static Path {
    Path::new("/")
}

fn claim(floor_height: u64, height: Option<u64>) -> Claim {
    let signed = |height| ClaimedMessage {
        position: mark(height, 1).position,
        content: None,
        block: None,
        pending: Some(mark(height, 1).payload),
    };
    Claim::Cometbft(CometbftClaim { floor_height, signed: height.map(signed) })
}

fn set_signer(disk: &SimDisk, file: &str, key: u8, signer: Option<&str>) {
    let mut watermark = Watermark::open_at(disk, &root().join(file), &name(), KeyId([key; 32])).unwrap();
    watermark.record.signer = signer.map(|signer| signer.parse().unwrap());
    watermark.write().unwrap();
}

#[test]
fn two_files_of_one_key_give_the_higher_of_each_value_in_any_order() {
    for (one, other, floor_height, height) in [
        ((5, Some(9)), (3, Some(12)), 5_u32, Some(12_u32)),
        ((5, Some(12)), (3, Some(9)), 5, Some(12)),
        ((14, None), (3, Some(19)), 14, Some(19)),
        ((14, Some(19)), (3, None), 14, Some(19)),
        ((5, None), (3, None), 5, None),
    ] {
        let block = height.map(|level| LevelRound { level, round: 0 });
        let tezos =
            Claim::Tezos(TezosClaim { floor_level: Some(floor_height), block, ..TezosClaim::default() });
        for (by_kind, expected) in [(false, claim(floor_height.into(), height.map(u64::from))), (true, tezos)]
        {
            for [first, second] in [[one, other], [other, one]] {
                let disk = SimDisk::new();
                write(&disk, "a.watermark", 1, first, by_kind);
                write(&disk, "b.watermark", 1, second, by_kind);
                let found = read_watermarks(&disk, root()).unwrap();
                assert_eq!((found.len(), &found[0].claim), (1, &expected), "{first:?} {second:?}");
            }
        }
    }
}

#[test]
fn a_directory_gives_every_key_and_is_not_changed() {
    let disk = SimDisk::new();
    write(&disk, "a.watermark", 1, (5, Some(9)), false);
    write(&disk, "b.watermark", 2, (6, None), false);
    write(&disk, "c.watermark", 3, (7, Some(20)), false);
    for other in ["lock", "noise.key", "validators.journal.tmp"] {
        disk.create(&root().join(other)).unwrap();
    }
    let before = disk.operations();
    let found = read_watermarks(&disk, root()).unwrap();
    let found: Vec<_> =
        found.into_iter().map(|found| (found.key.0[0], found.cluster.0[0], found.claim)).collect();
    assert_eq!(found, [(1, 7, claim(5, Some(9))), (2, 7, claim(6, None)), (3, 7, claim(7, Some(20)))]);
    assert_eq!(disk.operations(), before);
    disk.create(&root().join("validators.journal")).unwrap();
    assert!(matches!(read_watermarks(&disk, root()), Err(WatermarkError::Unreadable { .. })));
}

#[test]
fn any_file_of_another_signer_is_noticed_and_an_older_file_has_none() {
    let (disk, files) = (SimDisk::new(), ["a.watermark", "b.watermark", "c.watermark", "d.watermark"]);
    for file in files {
        write(&disk, file, 1, (5, None), false);
    }
    for older in [files[3], files[0]] {
        set_signer(&disk, older, 1, None);
        assert_eq!(read_watermarks(&disk, root()).unwrap()[0].signer, "alpha".parse().ok());
    }
    for file in files {
        set_signer(&disk, file, 1, Some("beta"));
        let found = read_watermarks(&disk, root());
        assert!(matches!(found, Err(WatermarkError::SeveralSigners { .. })), "{file}");
        set_signer(&disk, file, 1, Some("alpha"));
    }
}

#[test]
fn a_copy_of_a_journal_is_read_under_any_name() {
    let (disk, copy) = (SimDisk::new(), Path::new("/copy"));
    let (cluster, signer) = (ClusterId([3; 16]), SignerId::parse("beta").unwrap());
    let owner = Owner { cluster, signer, genesis_validators_root: Digest([2; 32]), clusters: Vec::new() };
    let marks = Marks::from([(KeyId([1; 32]), EthereumRecord::default())]);
    Journal::create(&disk, root(), &owner, &marks).unwrap();
    disk.rename(&validators::journal_path(root()), copy).unwrap();
    let found = read_watermarks(&disk, copy).unwrap();
    assert_eq!((found.len(), found[0].key, found[0].cluster), (1, KeyId([1; 32]), cluster));
    disk.open(copy).unwrap().set_size(100_000).unwrap();
    let error = read_watermarks(&disk, copy).unwrap_err().to_string();
    assert!(error.contains("cut short"), "{error}");
}

#[test]
fn a_generic_watermark_gives_its_floor_its_payload_and_only_the_clusters_that_are_certain() {
    let (disk, state) = (SimDisk::new(), Path::new("/"));
    let (cluster, payload) = (ClusterId([1; 16]), Digest([1; 32]));
    let new = NewWatermark {
        signer: SignerId::parse("alpha").unwrap(),
        cluster,
        key: KeyId([4; 32]),
        floor_height: 5,
        approved: Some(Mark::generic([7, 0, 3], payload)),
        protocol: interlock_core::Protocol::Generic,
    };
    Watermark::create(&disk, state, &name(), new).unwrap();
    let found = read_watermark(&disk, &path_of(state, &name())).unwrap();
    let claim = GenericClaim { floor_height: Some(5), newest: Some([7, 0, 3]), pending: Some(payload) };
    assert_eq!((found.claim, found.clusters), (Claim::Generic(claim), vec![cluster]));

    // An older release lists no clusters. After its `--repin`, the first one is unknown.
    for (may_have_signed_height, expected) in [(Some(0), vec![cluster]), (Some(7), vec![]), (None, vec![])] {
        let record = read_file(&disk, &found.file).unwrap();
        assert_eq!(
            Record { clusters: Vec::new(), may_have_signed_height, ..record }.known_clusters(),
            expected
        );
    }
}
