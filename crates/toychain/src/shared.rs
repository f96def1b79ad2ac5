//! Data that the nodes and the chain share: configuration, ledger, events, and values to wait for.

use crate::config::ChainConfig;
use crate::event::Event;
use crate::ledger::{Ledger, Report, SignatureRecord};
use crate::request::{Answer, Request};
use interlock_privval::{Vote, decode_canonical_vote};
use std::time::{Duration, Instant};
use tokio::sync::{broadcast, watch};

/// If a slow receiver is this many events behind, it loses the oldest.
const EVENTS_MAX: usize = 4096;

pub(crate) struct Shared {
    pub(crate) config: ChainConfig,
    pub(crate) height: watch::Sender<i64>,
    pub(crate) ledger: watch::Sender<Ledger>,
    pub(crate) events: broadcast::Sender<Event>,
    /// Which nodes are connected to their signer.
    pub(crate) connected: watch::Sender<Vec<bool>>,
}

impl Shared {
    pub(crate) fn new(config: ChainConfig) -> Self {
        Self {
            height: watch::Sender::new(config.first_height.saturating_sub(1)),
            ledger: watch::Sender::default(),
            events: broadcast::Sender::new(EVENTS_MAX),
            connected: watch::Sender::new(vec![false; config.listen.len()]),
            config,
        }
    }

    pub(crate) fn emit(&self, event: Event) {
        // It is no error if there are no receivers: most runs have none.
        let _listeners = self.events.send(event);
    }

    pub(crate) fn set_connected(&self, node: usize, is_connected: bool) {
        self.connected.send_modify(|nodes| nodes[node] = is_connected);
    }

    pub(crate) fn count(&self, change: impl FnOnce(&mut Report)) {
        self.ledger.send_modify(|ledger| change(&mut ledger.report));
    }

    /// Adds a valid signature to the ledger, and publishes it. Returns whether it conflicts with an earlier one.
    pub(crate) fn record(
        &self,
        node: usize,
        request: &Request,
        sign_bytes: Vec<u8>,
        signature: Vec<u8>,
        is_repeat: bool,
    ) -> bool {
        if let (Some(rpc), Request::Vote(asked)) = (&self.config.rpc, request) {
            let timestamp = decode_canonical_vote(&sign_bytes).ok().map(|signed| signed.timestamp);
            rpc.add_vote(Vote { timestamp, signature: signature.clone(), ..asked.clone() });
        }
        let height = request.height();
        let step = request.step();
        let mut conflicts = false;
        self.ledger.send_modify(|ledger| {
            // The clock is read under the lock, so the ledger is in the order of time.
            let at = Instant::now();
            conflicts =
                ledger.record(SignatureRecord { at, node, height, step, sign_bytes, signature, is_repeat });
        });
        conflicts
    }

    /// Adds an answer to the ledger, then sends its event.
    pub(crate) fn settle(&self, node: usize, request: &Request, answer: Answer, latency: Duration) {
        let height = request.height();
        let step = request.step();
        match answer {
            Answer::Signed { sign_bytes, signature } => {
                let is_repeat = sign_bytes != request.sign_bytes(&self.config.chain_id);
                let conflicts = self.record(node, request, sign_bytes, signature, is_repeat);
                let latency_us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
                self.emit(Event::Signed { node, height, step, latency_us, is_repeat });
                if conflicts {
                    self.emit(Event::Conflict { height, step });
                }
            }
            Answer::Refused(error) => {
                self.count(|report| report.refused += 1);
                self.emit(Event::Refused { node, height, step, description: error.description });
            }
            Answer::Invalid(fault) => {
                self.count(|report| report.invalid += 1);
                self.emit(Event::Invalid { node, height, step, reason: fault.to_string() });
            }
        }
    }

    pub(crate) fn end_height(&self, height: i64, is_signed: bool) {
        if let Some(rpc) = &self.config.rpc {
            rpc.commit(height);
        }
        self.count(|report| {
            report.heights += 1;
            report.signed += u64::from(is_signed);
            report.missed += u64::from(!is_signed);
        });
        self.emit(if is_signed { Event::HeightSigned { height } } else { Event::HeightMissed { height } });
    }
}
