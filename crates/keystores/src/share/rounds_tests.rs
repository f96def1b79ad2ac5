//! What alpha makes of the messages in its inbox.

use super::dealer_server::Dealer as _;
use super::*;
use interlock_client::fake_guard::Pki;
use interlock_proto::{Identity, Role};
use std::net::SocketAddr;
use tokio::time::Instant;

const PATIENCE: Duration = Duration::from_secs(10);

/// The sender, the round and the only item. Round 0: the sender gives up. Item 3 comes from another run of the sender,
/// item 4 is for another run of alpha, and item 5 names no run.
type Sent = (&'static str, u32, u8);

async fn deliver(inbox: &Inbox, (from, round, item): Sent) -> Result<(), Code> {
    let failure = if round == 0 { "no disk".to_owned() } else { String::new() };
    let runs = match item {
        3 => vec![2; 8],
        4 => [[1; 8], inbox.1.map(|byte| !byte)].concat(),
        5 => Vec::new(),
        _ => [[1; 8], inbox.1].concat(),
    };
    let mut request = Request::new(RoundMessage { round, items: vec![vec![item], runs], failure });
    request.extensions_mut().insert(Identity::new(from, Role::Signer).unwrap());
    inbox.deliver(request).await.map(drop).map_err(|status| status.code())
}

/// The messages arrive one a second. Returns the items of round 1 or the error, and the seconds that the round took.
async fn first_round(messages: &[Sent]) -> (Result<Vec<u8>, String>, u64) {
    let tls = Pki::new().files("alpha", Role::Signer).load().unwrap();
    let bind = || Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0)));
    let silent = bind().await.unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let cosigner = |name| Arc::new(Cosigner::new(&SignerId::parse(name).unwrap(), &address, &tls).unwrap());
    let cosigners = ["beta", "gamma"].map(cosigner);
    let mut rounds = Rounds::open(bind().await.unwrap(), tls, &cosigners, PATIENCE);
    let (inbox, since) = (rounds.inbox.clone(), Instant::now());
    assert_eq!(deliver(&inbox, ("delta", 1, 9)).await, Err(Code::PermissionDenied));
    assert_eq!(deliver(&inbox, ("beta", ROUNDS_MAX + 1, 9)).await, Err(Code::InvalidArgument));
    let arriving = async {
        for message in messages {
            sleep(Duration::from_secs(1)).await;
            let expected = if message.2 == 3 { Err(Code::Unavailable) } else { Ok(()) };
            assert_eq!(deliver(&inbox, *message).await, expected);
        }
    };
    let round = async { (rounds.exchange(|_| Items::new()).await, since.elapsed().as_secs()) };
    let ((got, seconds), ()) = tokio::join!(round, arriving);
    (
        got.map(|got| got.into_values().flatten().flatten().collect()).map_err(|error| error.to_string()),
        seconds,
    )
}

#[tokio::test(start_paused = true)]
async fn a_round_ends_with_the_messages_of_all_signers() {
    for (messages, what) in [
        ([("beta", 1, 1), ("beta", 1, 1), ("gamma", 1, 2)], "a message that is sent again"),
        ([("beta", 0, 4), ("beta", 1, 1), ("gamma", 1, 2)], "a failure of an earlier run"),
        ([("beta", 1, 4), ("beta", 1, 1), ("gamma", 1, 2)], "a message of an earlier run"),
        ([("gamma", 1, 2), ("gamma", 2, 7), ("beta", 1, 1)], "a signer that is ahead"),
        ([("beta", 1, 1), ("beta", 0, 0), ("gamma", 1, 2)], "a signer that gives up after its message"),
    ] {
        assert_eq!(first_round(&messages).await, (Ok(vec![1, 2]), 3), "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_round_names_the_signer_that_gave_up_started_again_or_is_silent() {
    for (messages, expected, seconds) in [
        (&[("gamma", 0, 0)][..], "signer gamma gave up: no disk", 1),
        (&[("gamma", 2, 1), ("gamma", 1, 3), ("beta", 1, 1)], "signer gamma gave up: it started again", 2),
        (&[("gamma", 1, 5)], "signer gamma gave up: it runs an older release", 1),
        (&[("beta", 1, 1), ("gamma", 2, 2)], "signer gamma did not take part within 10 s", 10),
    ] {
        let (found, took) = first_round(messages).await;
        assert!(found.as_ref().is_err_and(|error| error.starts_with(expected)), "{found:?}");
        assert_eq!(took, seconds, "{expected}");
    }
}
