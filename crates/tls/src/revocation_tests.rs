//! When a revocation takes effect: on SIGHUP, during a handshake, and on each open connection.

use crate::guarded::{AllOpen, Guarded, Open};
use crate::test_ca::Authority;
use crate::tests::{YEAR, files, place};
use crate::{Look, Speaks};
use interlock_testkit::wait::eventually;
use std::io::{ErrorKind, IoSlice};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

#[tokio::test]
async fn a_list_that_arrives_during_a_handshake_refuses_only_whom_it_revokes() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let (node_files, signer_files) = (files(directory.path(), "node"), files(directory.path(), "signer"));
    let node = authority.issue("1.node.interlock", 1, YEAR);
    let signer = authority.issue("alpha.signer.interlock", 2, YEAR);
    let other = authority.issue("beta.signer.interlock", 3, YEAR);
    let ca = authority.issuer.pem();
    for (at_server, revoked, refused) in
        [(true, &signer, true), (true, &other, false), (false, &node, true), (false, &other, false)]
    {
        place(&node_files, &ca, &node);
        place(&signer_files, &ca, &signer);
        let (server, client) = (node_files.load().unwrap(), signer_files.load().unwrap());
        let (near, far) = tokio::io::duplex(64 * 1024);
        let name = server.identity().dns_name().try_into().unwrap();
        let (mut accept, mut connect) =
            (pin!(server.accept(far, Speaks::Http2)), pin!(client.connect(name, near)));
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        assert!(accept.as_mut().poll(&mut context).is_pending());
        assert!(connect.as_mut().poll(&mut context).is_pending());
        let (material, files) = if at_server { (&server, &node_files) } else { (&client, &signer_files) };
        std::fs::write(&files.ca, ca.clone() + &authority.list(1, &[revoked])).unwrap();
        assert!(matches!(material.look(), Look::Renewed { closed: 0 }));
        let (accepted, connected) = tokio::join!(accept, connect);
        let error = if at_server { accepted.err() } else { connected.err() };
        assert_eq!(error.map(|error| error.kind()), refused.then_some(ErrorKind::ConnectionAborted));
    }
}

#[tokio::test]
async fn each_sighup_reads_the_files_without_waiting_for_the_schedule() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let files = files(directory.path(), "alpha");
    place(&files, &authority.issuer.pem(), &authority.issue("alpha.signer.interlock", 7, YEAR));
    let material = files.load().unwrap();
    let stolen = authority.issue("beta.signer.interlock", 8, YEAR);
    let _fresh = tokio::spawn(material.clone().keep_fresh(Duration::from_secs(1_000)));
    for number in 1..=3 {
        std::fs::write(&files.ca, authority.issuer.pem() + &authority.list(number, &[&stolen])).unwrap();
        // The first check needs no signal. After it, this process listens for one.
        if number > 1 {
            let hangup = format!("kill -s HUP {}", std::process::id());
            assert!(std::process::Command::new("sh").args(["-c", &hangup]).status().unwrap().success());
        }
        eventually("the new list", async || material.status().renewals >= number).await;
    }
}

#[tokio::test]
async fn all_refused_connections_and_no_others_stop_reading_and_writing() {
    let (all, mut streams) = (AllOpen::default(), Vec::new());
    for number in 0..30 {
        let refused = number % 3 != 0;
        let open = Open::new(Vec::new(), refused.then(|| "1.node.interlock".try_into().unwrap()));
        all.add(&open);
        all.add(&Open::new(Vec::new(), open.name.clone()));
        streams
            .push((Guarded { stream: std::io::Cursor::new(vec![0; 8]), watch: Arc::clone(&open) }, refused));
    }
    assert_eq!(all.close_where(|open| open.name.is_some()), 20);
    for (mut stream, refused) in streams {
        let read = stream.read(&mut [0]).await;
        let written = stream.write(b"x").await;
        for result in [read, written, stream.write_vectored(&[IoSlice::new(b"x")]).await] {
            let expected = if refused { Err(ErrorKind::ConnectionAborted) } else { Ok(1) };
            assert_eq!(result.map_err(|error| error.kind()), expected);
        }
    }
}

#[test]
fn each_ca_is_reported_with_its_own_newest_list() {
    let directory = tempfile::tempdir().unwrap();
    let files = files(directory.path(), "alpha");
    let (first, namesake, other) = (Authority::new(), Authority::new(), Authority::named("other"));
    let stolen = first.issue("beta.signer.interlock", 8, YEAR);
    place(&files, &first.issuer.pem(), &first.issue("alpha.signer.interlock", 7, YEAR));
    let material = files.load().unwrap();
    let (mut lists, before) = (material.revocation_lists(), files.trust(&[]).unwrap().by_authority());
    assert!(*lists.borrow() == before && before[0].number == 0 && before[0].serials.is_empty());

    let authorities = [&first, &namesake, &other].map(|authority| authority.issuer.pem()).concat();
    std::fs::write(&files.ca, authorities + &first.list(300, &[&stolen]) + &first.list(2, &[])).unwrap();
    assert!(matches!(material.look(), Look::Renewed { .. }) && lists.has_changed().unwrap());
    let after = lists.borrow_and_update().clone();
    let summary = |list: &crate::AuthorityList| {
        (list.authority == before[0].authority, list.number, list.serials.len())
    };
    assert_eq!(after.iter().map(summary).collect::<Vec<_>>(), [(true, 300, 1), (false, 0, 0), (false, 0, 0)]);
    assert!(after[0].serials.contains("08"), "{after:?}");
}
