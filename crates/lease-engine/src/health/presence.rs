//! Whether a key has a client. Bakers and the programs of generic keys do not stay connected, so their requests show
//! it.

use crate::health::KeyBoard;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

#[derive(Debug)]
pub struct Presence {
    board: KeyBoard,
    requests: watch::Sender<()>,
    /// A client that asks for nothing for this long is gone.
    silence_max: Duration,
}

impl Presence {
    pub fn new(board: KeyBoard, silence_max: Duration) -> Self {
        Self { board, requests: watch::channel(()).0, silence_max }
    }

    /// Notes a request of a client.
    pub fn note(&self) {
        self.requests.send_replace(());
    }

    /// Reports a connected node while a client asks. Ends with `self`.
    pub fn follow(&self) -> impl Future<Output = ()> + Send + use<> {
        let (board, mut requests) = (self.board.clone(), self.requests.subscribe());
        let silence_max = self.silence_max;
        async move {
            while requests.changed().await.is_ok() {
                let _connected = board.connected();
                while let Ok(Ok(())) = timeout(silence_max, requests.changed()).await {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::boards;
    use interlock_core::KeyId;

    const SILENCE_MAX: Duration = Duration::from_secs(600);

    #[tokio::test(start_paused = true)]
    async fn a_key_has_a_baker_while_one_asks() {
        let (mut boards, _health) = boards(&[KeyId([1; 32])], &Default::default());
        let board = boards.remove(0);
        let presence = Presence::new(board.clone(), SILENCE_MAX);
        let following = tokio::spawn(presence.follow());
        let connected = || board.now().unwrap().node_connected;
        let pass = tokio::time::sleep;
        pass(Duration::from_secs(1)).await;
        assert!(!connected());
        for _ in 0..2 {
            presence.note();
            pass(SILENCE_MAX - Duration::from_secs(1)).await;
            assert!(connected());
        }
        pass(Duration::from_secs(2)).await;
        assert!(!connected());
        presence.note();
        pass(Duration::from_secs(1)).await;
        assert!(connected(), "the baker came back");
        drop(presence);
        following.await.unwrap();
    }
}
