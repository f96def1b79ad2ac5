//! An operator's pager. It has a port on the loopback of each guard node, so no fault of the network delays a post.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use interlock_testkit::http_server::{Server, response};
use serde_json::Value;

use super::Shown;
use super::messages::Message;
use super::watch::no_leader;
use crate::world::World;

/// The same on each guard node. With other addresses, the nodes would have different receivers, and each would send.
const PROBLEMS_PORT: u16 = 7480;
const INCIDENTS_PORT: u16 = 7481;
/// An outside service pages after this time without a sign of life.
const SILENCE: Duration = Duration::from_secs(25);
/// A new leader sends the last messages of the previous one again, if the log does not show their delivery yet.
const TAKE_OVER: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(crate) struct Receiver {
    /// Each problem, and the signs of life.
    pub(super) problems: Posts,
    /// Only a fleet with pairs sends them.
    pub(super) incidents: Posts,
}

#[derive(Debug, Default)]
pub(super) struct Posts(Arc<Mutex<Vec<(Instant, Value)>>>);

impl Receiver {
    /// Listens in the network of the calling thread. Returns the sections for a guard node there.
    pub(crate) fn listen(&self, with_incidents: bool) -> String {
        let section = self.problems.listen(PROBLEMS_PORT);
        let mut text =
            format!("{section}severity = \"warning\"\n{section}format = \"heartbeat\"\nevery_seconds = 2\n");
        if with_incidents {
            text += &format!(
                "{}severity = \"warning\"\nincidents = true\n",
                self.incidents.listen(INCIDENTS_PORT)
            );
        }
        text
    }
}

impl Posts {
    /// Returns the start of a section.
    fn listen(&self, port: u16) -> String {
        let posts = Arc::clone(&self.0);
        let server = Server::start_at(port, move |request| {
            posts.lock().unwrap_or_else(PoisonError::into_inner).push((Instant::now(), request.json()));
            response("204 No Content", "")
        });
        format!("\n[[webhook]]\nurl = {:?}\n", server.url())
    }

    /// The starts and ends so far, without retries and reminders.
    pub(super) fn messages(&self, world: &World) -> Vec<Message> {
        let posts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut messages = Vec::new();
        let mut ids = BTreeSet::new();
        let mut last_sent = BTreeMap::new();
        let mut last_sign = world.began;

        for (at, post) in posts.iter() {
            let listed = post["messages"].as_array().map_or(&[][..], Vec::as_slice);
            let new = listed.iter().filter(|it| ids.insert(it["id"].as_str()) && it["repeat"] != true);
            for message in new.filter_map(|message| read(message, world.ms_of(*at))) {
                let sent = (message.kind.clone(), &post["node"], *at);
                let before =
                    last_sent.insert((message.problem.kind.clone(), message.problem.about.clone()), sent);
                let is_retry = before.is_some_and(|(kind, node, then)| {
                    kind == message.kind && *node != post["node"] && *at < then + TAKE_OVER
                });
                messages.extend((!is_retry).then_some(message));
            }

            if listed.is_empty() {
                let due = std::mem::replace(&mut last_sign, *at) + SILENCE;
                let silence = [(due, "alarm"), (*at, "alarm_over")].into_iter().filter(|_| *at > due);
                messages.extend(silence.map(|(at, kind)| Message {
                    at_ms: world.ms_of(at),
                    kind: kind.to_owned(),
                    problem: no_leader(),
                }));
            }
        }
        messages.sort_by_key(|message| message.at_ms);
        messages
    }
}

fn read(message: &Value, at_ms: u64) -> Option<Message> {
    let text = |field: &str| message[field].as_str().map(str::to_owned);
    let about = text("key").map(|key| format!("key {key}")).or_else(|| text("about"));
    let about = about.unwrap_or_else(|| "guard cluster".to_owned());
    Some(Message {
        at_ms,
        kind: text("kind")?,
        problem: Shown { kind: text("alarm")?, about, text: text("text")? },
    })
}
