//! Keeps the screen up to date. The chain sends its events. The guard cluster is asked regularly, as an operator would
//! ask it.

use super::board::Board;
use super::screen::{Screen, Status};
use super::world::KEY_NAME;
use interlock_client::{KeySelector, OperatorClient};
use interlock_toychain::Chain;
use std::time::Duration;
use tokio::sync::broadcast::error::RecvError;
use tokio::task::JoinSet;

const REDRAW_INTERVAL: Duration = Duration::from_millis(100);
const LEASE_INTERVAL: Duration = Duration::from_millis(100);
const LEADER_INTERVAL: Duration = Duration::from_millis(300);

/// Starts the tasks that update the screen. They end when the returned set is dropped.
pub(super) fn start(screen: &Screen<Board>, chain: &Chain, operator: &OperatorClient) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let (on, mut events) = (screen.clone(), chain.events());
    tasks.spawn(async move {
        loop {
            match events.recv().await {
                Ok(event) => on.board().record(&event),
                // Some events were missed, so numbers on the screen may be too low. The result is not affected: it
                // comes from the ledger of the chain.
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    });
    tasks.spawn(redraw(screen.clone()));
    tasks.spawn(watch_lease(screen.clone(), operator.clone()));
    tasks.spawn(watch_leader(screen.clone(), operator.clone()));
    tasks
}

/// Redraws the screen regularly.
pub(super) async fn redraw<S: Status>(screen: Screen<S>) {
    let mut ticks = tokio::time::interval(REDRAW_INTERVAL);
    ticks.tick().await;
    loop {
        ticks.tick().await;
        screen.tick();
    }
}

async fn watch_lease(screen: Screen<Board>, operator: OperatorClient) {
    let key = KeySelector::Name(KEY_NAME.to_owned());
    loop {
        // During an election there is no answer. Then the screen keeps the last state.
        if let Ok(answer) = operator.show_key(&key).await
            && let Some(lease) = answer.key.and_then(|key| key.lease)
        {
            let mut board = screen.board();
            board.holder = lease.holder.map(|holder| holder.signer);
            board.epoch = lease.epoch;
        }
        tokio::time::sleep(LEASE_INTERVAL).await;
    }
}

async fn watch_leader(screen: Screen<Board>, operator: OperatorClient) {
    loop {
        let leader = super::nodes::leader_of(&operator).await;
        screen.board().leader = leader;
        tokio::time::sleep(LEADER_INTERVAL).await;
    }
}
