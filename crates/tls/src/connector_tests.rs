//! A connector with a real socket.

use crate::Speaks;
use crate::test_ca::Authority;
use crate::tests::{YEAR, files, place};
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tower_service::Service as _;

/// The server never reads. When its buffer is full, its machine confirms no more data.
#[tokio::test]
async fn a_connection_ends_if_its_data_is_not_confirmed_in_time() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let files = files(directory.path(), "node");
    place(&files, &authority.issuer.pem(), &authority.issue("1.node.interlock", 1, YEAR));
    let material = files.load().unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("https://{}", listener.local_addr().unwrap()).parse().unwrap();
    let mut connector = material.connector(material.identity()).unconfirmed_max(Duration::from_millis(500));
    let ended = async {
        let accept = async { material.accept(listener.accept().await?.0, Speaks::Http2).await };
        let (_accepted, connected) = tokio::try_join!(accept, connector.call(address)).unwrap();
        let (mut stream, bytes) = (connected.into_inner(), vec![0; 16 * 1024]);
        loop {
            if let Err(error) = stream.write_all(&bytes).await {
                return error;
            }
        }
    };
    let error = tokio::time::timeout(Duration::from_secs(30), ended).await.expect("it ends");
    assert_eq!(error.kind(), std::io::ErrorKind::TimedOut);
}

/// Bug: a leader dialed a stopped peer once for each confirmed read.
#[tokio::test]
async fn after_a_failure_each_call_gets_that_error_until_the_pause_is_over() {
    const PAUSE: Duration = Duration::from_hours(1);
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let files = files(directory.path(), "node");
    place(&files, &authority.issuer.pem(), &authority.issue("1.node.interlock", 1, YEAR));
    let material = files.load().unwrap();
    let mut connector = material.connector(material.identity()).pause_after_failure(PAUSE);
    // A socket that is bound refuses connections until it listens.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address: http::Uri = format!("https://{}", socket.local_addr().unwrap()).parse().unwrap();

    let refused = connector.call(address.clone()).await.map(drop).unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);

    let listener = socket.listen(1).unwrap();
    tokio::spawn(async move { material.accept(listener.accept().await?.0, Speaks::Http2).await });
    let repeated = connector.call(address.clone()).await.map(drop).unwrap_err();
    assert_eq!((repeated.kind(), repeated.to_string()), (refused.kind(), refused.to_string()));

    tokio::time::pause();
    tokio::time::advance(PAUSE).await;
    tokio::time::resume();
    connector.call(address).await.map(drop).unwrap();
}
