//! The RPC of a simulated CometBFT node, which the witness of its signer reads.
//!
//! All nodes of a chain serve the same blocks. They have every vote that any node received, also a node of a clone.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;

use super::clock::Requests;
use super::cometbft::CometbftNode;
use super::validator::Life;

/// The node of the first key has this port, on the loopback interface of its host. The others use the next ports.
const RPC_PORT: usize = 26_857;
/// Pause before it tries a port again that is still in use.
const LISTEN_PAUSE: Duration = Duration::from_millis(5);

fn rpc_address(key: usize) -> String {
    format!("127.0.0.1:{}", RPC_PORT + key)
}

/// The section of a signer's configuration that lets the witness of a key freeze it.
pub(crate) fn witness_section(key: usize) -> String {
    format!("\n[key.witness]\nrpc_addresses = [\"http://{}\"]\non_foreign = \"freeze\"\n", rpc_address(key))
}

/// A node with its RPC.
pub(crate) struct WatchedNode(pub(crate) CometbftNode);

impl Life for WatchedNode {
    fn name(&self) -> String {
        self.0.name()
    }

    async fn live(&self) {
        tokio::join!(self.0.live(), self.serve(), self.commit_blocks());
    }
}

impl WatchedNode {
    async fn serve(&self) {
        loop {
            match TcpListener::bind(rpc_address(self.0.key)).await {
                Ok(listener) => Arc::clone(&self.0.chain.rpc).serve(listener).await,
                Err(_) => tokio::time::sleep(LISTEN_PAUSE).await,
            }
        }
    }

    /// A halted chain and a node that was reset have no new blocks.
    async fn commit_blocks(&self) {
        let chain = &self.0.chain;
        loop {
            let number = chain.now();
            if chain.clock.requests() == Requests::Usual {
                chain.rpc.commit(chain.step(number).height - 1);
            }
            tokio::time::sleep_until(chain.end_of(number).into()).await;
        }
    }
}
