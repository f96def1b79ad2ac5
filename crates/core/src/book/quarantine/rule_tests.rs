//! Each protocol, times each answer of two signers, times each statement, against the words of the rule.

use super::*;

#[derive(Clone, Copy, Debug)]
enum Directory {
    Lost,
    Empty,
    /// It was created after the loss, and has been enrolled in two other restores since.
    New(u64),
    Old(u64),
}

#[derive(Clone, Copy, Debug)]
enum Said {
    Nothing,
    AtRestore(Scope, u64),
    Import(u64),
}

fn check(mut world: World, directories: [Directory; 2], said: Said) {
    match said {
        Said::AtRestore(scope, duty) => world.restore(world.statement(scope, duty)),
        Said::Nothing | Said::Import(_) => world.restore(Sources::default()),
    }
    if let Said::Import(duty) = said {
        world.import(duty);
    }

    let mut lost = Vec::new();
    let mut reported = 0;
    for (signer, directory) in ["alpha", "beta"].into_iter().zip(directories) {
        match directory {
            Directory::Lost => lost.push(signer),
            Directory::Empty => world.report_nothing(signer),
            Directory::New(duty) => {
                world.report_on(world.id(), signer, Some(duty), &[ClusterId([8; 16]), ClusterId([9; 16])])
            }
            Directory::Old(duty) => world.report(signer, duty),
        }
        if let Directory::New(duty) | Directory::Old(duty) = directory {
            reported = duty.max(reported);
        }
    }
    if let Some(duty) = world.unconfirmed() {
        assert_eq!(duty, FAR);
        assert!(matches!(
            world.lift(&lost),
            Err(Denial::JumpUnconfirmed { .. } | Denial::ReportUnconfirmed { .. })
        ));
        world.import(duty);
    }

    let is_exact = matches!(directories, [Directory::Old(_), Directory::Old(_)]) && reported >= 99;
    let is_stated = match said {
        Said::Nothing | Said::AtRestore(Scope::Past, _) => false,
        Said::AtRestore(Scope::Chain | Scope::Key, duty) => duty >= reported,
        Said::Import(duty) => duty > reported.max(100),
    };
    let above = world.needs_import(&lost);
    assert_eq!(above.is_none(), is_exact || is_stated, "{:?} {directories:?} {said:?}", world.protocol);

    if let Some(above) = above {
        assert_eq!(above, world.record().duty());
        world.import(above + 1);
        assert_eq!(world.needs_import(&lost), None);
    }
    assert!(world.record().duty() >= reported && world.record().is_starting);
    world.sign(world.record().duty() + 1).unwrap();
}

#[test]
fn a_key_needs_all_old_directories_or_a_statement_that_no_report_contradicts() {
    use Directory::{Empty, Lost, New, Old};
    let directories = [Lost, Empty, New(200), Old(98), Old(99), Old(200), Old(201), Old(FAR)];
    let mut statements = vec![Said::Nothing, Said::Import(100), Said::Import(201)];
    for scope in [Scope::Chain, Scope::Key, Scope::Past] {
        statements.extend([200, FAR].map(|duty| Said::AtRestore(scope, duty)));
    }

    for protocol in [Protocol::Cometbft, Protocol::Ethereum, Protocol::Tezos, Protocol::Generic] {
        let world = World::new(protocol);
        for (at, alpha) in directories.into_iter().enumerate() {
            for beta in &directories[at..] {
                statements.iter().for_each(|said| check(world.clone(), [alpha, *beta], *said));
            }
        }
    }
}
