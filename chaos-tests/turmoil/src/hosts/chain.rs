//! The chain of one key on a host of its own: a node for each signer, which asks it for every step, and now and then
//! for what must be refused.

use crate::hosts::{Votes, now};
use crate::keys::Key;
use crate::plan::{Plan, chain_port};
use crate::trace;
use interlock_toychain::{Address, Chain, ChainConfig, Event, Step};
use std::cell::RefCell;
use std::rc::Rc;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// Time from one height to the next.
const BLOCK_INTERVAL_MS: u64 = 250;

/// One chain, as the world sees it.
pub(crate) struct ChainHost {
    pub(crate) name: String,
    pub(crate) config: ChainConfig,
    pub(crate) votes: Votes,
    chain: Rc<RefCell<Option<Rc<Chain>>>>,
    tempt: UnboundedSender<usize>,
    tempted: Rc<RefCell<Option<UnboundedReceiver<usize>>>>,
}

impl ChainHost {
    pub(crate) fn new(plan: &Plan, name: String, key: &Key) -> ChainHost {
        let listen = (0..plan.signers).map(|signer| Address::Tcp {
            peer_id: None,
            host: "0.0.0.0".to_owned(),
            port: chain_port(signer),
        });
        let mut config = ChainConfig::new(&key.chain_id, key.secret.verifying_key(), listen.collect());
        config.block_interval_ms = BLOCK_INTERVAL_MS;
        let (tempt, tempted) = unbounded_channel();
        let tempted = Rc::new(RefCell::new(Some(tempted)));
        ChainHost { name, config, votes: Votes::default(), chain: Rc::default(), tempt, tempted }
    }

    /// What the host runs. A chain is never restarted.
    pub(crate) fn process(
        &self,
    ) -> impl Fn() -> std::pin::Pin<Box<dyn Future<Output = turmoil::Result>>> + use<> {
        let (config, slot, tempted) = (self.config.clone(), Rc::clone(&self.chain), Rc::clone(&self.tempted));
        let votes = self.votes.clone();
        move || {
            let (config, slot) = (config.clone(), Rc::clone(&slot));
            let tempted = tempted.borrow_mut().take();
            Box::pin(run(config, slot, tempted, votes.clone()))
        }
    }

    pub(crate) fn chain(&self) -> Option<Rc<Chain>> {
        self.chain.borrow().clone()
    }

    /// Has the node of a signer ask for a second vote where it has one.
    pub(crate) fn tempt(&self, signer: usize) {
        // The host is up as long as the world is.
        let _ = self.tempt.send(signer);
    }

    pub(crate) fn height(&self) -> u64 {
        self.chain().map_or(0, |chain| chain.report().heights)
    }

    /// Heights that ended with our precommit.
    pub(crate) fn signed(&self) -> u64 {
        self.chain().map_or(0, |chain| chain.report().signed)
    }
}

async fn run(
    config: ChainConfig,
    slot: Rc<RefCell<Option<Rc<Chain>>>>,
    tempted: Option<UnboundedReceiver<usize>>,
    votes: Votes,
) -> turmoil::Result {
    let chain = Rc::new(Chain::start(config).await?);
    let events = chain.events();
    chain.begin().await;
    *slot.borrow_mut() = Some(Rc::clone(&chain));
    if let Some(tempted) = tempted {
        tokio::task::spawn_local(give_in(Rc::clone(&chain), tempted));
    }
    tell(events, votes).await;
    Ok(())
}

async fn give_in(chain: Rc<Chain>, mut tempted: UnboundedReceiver<usize>) {
    while let Some(signer) = tempted.recv().await {
        match chain.attempt_double_sign(signer).await {
            Ok(outcome) => tracing::info!("tempted signer {signer}: {outcome:?}"),
            Err(error) => tracing::info!("tempted signer {signer}: {error}"),
        }
    }
}

async fn tell(mut events: tokio::sync::broadcast::Receiver<Event>, votes: Votes) {
    loop {
        match events.recv().await {
            Ok(event) => {
                tracing::info!("{event:?}");
                match event {
                    Event::HeightStarted { height } => votes.began(height.unsigned_abs(), now()),
                    Event::Signed { height, step: Step::Precommit, .. } => {
                        votes.signed(height.unsigned_abs())
                    }
                    _ => {}
                }
            }
            Err(RecvError::Lagged(count)) => trace::note(format_args!("{count} events of a chain are lost")),
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
}
