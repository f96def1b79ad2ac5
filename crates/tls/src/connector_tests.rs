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
