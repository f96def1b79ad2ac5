//! A signer against a node that the test plays by hand, with the names and bytes of libp2p's specification.

use super::*;
use snow::TransportState;
use tokio::io::DuplexStream;

type Connected = Result<NoiseConnection<DuplexStream>, HandshakeError>;

const PATIENCE: Duration = Duration::from_secs(20);
const SIGNER: u8 = 1;
const NODE: u8 = 2;

fn key(seed: u8) -> SigningKey {
    SigningKey::from_bytes(&[seed; 32])
}

/// The proof that names one identity, with a signature of `signer` over this key of a handshake.
fn proof(named: u8, signer: u8, handshake_key: &[u8]) -> Vec<u8> {
    let signature = key(signer).sign(&[b"noise-libp2p-static-key:", handshake_key].concat()).to_bytes();
    let identity = key(named).verifying_key().to_bytes();
    [&[0x0a, 36, 0x08, 0x01, 0x12, 32][..], &identity, &[0x12, 64], &signature].concat()
}

fn frame(fill: impl FnOnce(&mut [u8]) -> Result<usize, snow::Error>) -> Vec<u8> {
    let mut sealed = vec![0; 1024];
    let length = fill(&mut sealed).unwrap();
    [&u16::try_from(length).unwrap().to_be_bytes(), &sealed[..length]].concat()
}

/// `None`: the signer closed the connection.
async fn receive(
    stream: &mut DuplexStream,
    open: impl FnOnce(&[u8], &mut [u8]) -> Result<usize, snow::Error>,
) -> Option<Vec<u8>> {
    let mut sealed = vec![0; usize::from(stream.read_u16().await.ok()?)];
    stream.read_exact(&mut sealed).await.unwrap();
    let mut content = vec![0; sealed.len()];
    let length = open(&sealed, &mut content).unwrap();
    Some(content[..length].to_vec())
}

async fn dial(stream: DuplexStream, deadline: Duration) -> Connected {
    let expected = NoiseId::of(&key(NODE).verifying_key());
    handshake(stream, &key(SIGNER), End::Signer, expected, deadline).await
}

/// Runs a handshake in which the node sends this proof. The node is `None` if the signer proved nothing to it.
async fn against(prove: fn(&[u8]) -> Vec<u8>) -> (Connected, Option<(DuplexStream, TransportState)>) {
    let (near, mut far) = tokio::io::duplex(4096);
    let node = async move {
        let builder = || Builder::new("Noise_XX_25519_ChaChaPoly_SHA256".parse().unwrap());
        let own = builder().generate_keypair().unwrap();
        let mut noise = builder().local_private_key(&own.private).unwrap().build_responder().unwrap();
        let first = receive(&mut far, |sealed, content| noise.read_message(sealed, content)).await?;
        assert!(first.is_empty(), "the first message is not encrypted");
        far.write_all(&frame(|sealed| noise.write_message(&prove(&own.public), sealed))).await.unwrap();
        let last = receive(&mut far, |sealed, content| noise.read_message(sealed, content)).await?;
        assert_eq!(last, proof(SIGNER, SIGNER, noise.get_remote_static().unwrap()));
        Some((far, noise.into_transport_mode().unwrap()))
    };
    tokio::join!(dial(near, PATIENCE), node)
}

async fn connected() -> (NoiseConnection<DuplexStream>, DuplexStream, TransportState) {
    let (signer, node) = against(|own| proof(NODE, NODE, own)).await;
    let (far, noise) = node.unwrap();
    (signer.unwrap(), far, noise)
}

#[tokio::test]
async fn frames_of_a_node_arrive_in_any_pieces() {
    let (mut signer, mut far, mut noise) = connected().await;
    let frames = [&b"pre"[..], b"", b"vote"].map(|data| frame(|sealed| noise.write_message(data, sealed)));
    let send = async {
        for byte in frames.concat() {
            far.write_all(&[byte]).await.unwrap();
            tokio::task::yield_now().await;
        }
    };
    let mut received = [0; 7];
    let (read, ()) = tokio::join!(tokio::time::timeout(PATIENCE, signer.read_exact(&mut received)), send);
    read.unwrap().unwrap();
    assert_eq!(&received, b"prevote");
    signer.write_all(b"signed").await.unwrap();
    signer.flush().await.unwrap();
    let answer = receive(&mut far, |sealed, content| noise.read_message(sealed, content));
    assert_eq!(tokio::time::timeout(PATIENCE, answer).await.unwrap().unwrap(), b"signed");
}

/// Everyone knows the peer ID of a node. Only its signature over the key of this handshake proves it.
#[tokio::test]
async fn a_node_must_prove_the_identity_that_it_names() {
    type Prove = fn(&[u8]) -> Vec<u8>;
    let proofs: [Prove; 5] = [
        |own| proof(NODE, 3, own),
        |_| proof(NODE, NODE, &[7; 32]),
        |own| proof(NODE, NODE, own)[..38].to_vec(),
        |own| proof(3, 3, own),
        |_| Vec::new(),
    ];
    for (index, prove) in proofs.into_iter().enumerate() {
        let (signer, node) = against(prove).await;
        match (index, signer.unwrap_err()) {
            (0..=2, HandshakeError::WrongSignature { .. })
            | (3, HandshakeError::WrongPeer { .. })
            | (4, HandshakeError::NotEd25519) => {}
            (_, error) => panic!("{index}: {error}"),
        }
        assert!(node.is_none(), "{index}");
    }
}

#[tokio::test]
async fn a_changed_or_repeated_frame_is_an_error_and_gives_no_data() {
    for is_repeated in [false, true] {
        let (mut signer, mut far, mut noise) = connected().await;
        let first = frame(|sealed| noise.write_message(b"one", sealed));
        let mut changed = frame(|sealed| noise.write_message(b"two", sealed));
        changed[2] ^= 1;
        far.write_all(&first).await.unwrap();
        far.write_all(if is_repeated { &first } else { &changed }).await.unwrap();
        drop(far);
        let mut received = Vec::new();
        let error = signer.read_to_end(&mut received).await.unwrap_err();
        assert_eq!((error.kind(), &received[..]), (io::ErrorKind::InvalidData, &b"one"[..]));
    }
}

#[tokio::test]
async fn a_node_that_stalls_meets_the_deadline() {
    let (near, _far) = tokio::io::duplex(4096);
    let dialed = tokio::time::timeout(PATIENCE, dial(near, Duration::from_millis(20))).await.unwrap();
    assert!(matches!(dialed, Err(HandshakeError::DeadlinePassed { deadline_ms: 20 })));
}

#[tokio::test]
async fn long_data_is_sent_in_frames_of_the_longest_size() {
    let (mut signer, mut far, mut noise) = connected().await;
    let data: Vec<u8> = (0..=250).cycle().take(65_520).collect();
    let send = async {
        signer.write_all(&data).await.unwrap();
        signer.flush().await.unwrap();
    };
    let check = async {
        for expected in [&data[..65_519], &data[65_519..]] {
            let found = receive(&mut far, |sealed, content| noise.read_message(sealed, content)).await;
            assert!(found.as_deref() == Some(expected), "a frame of {} bytes", expected.len());
        }
    };
    tokio::time::timeout(PATIENCE, async { tokio::join!(send, check) }).await.unwrap();
}
