//! Reads `interlock status`, the status page and the metrics, as an operator and Prometheus do.

use std::time::{Duration, Instant};

use interlock_testkit::http;
use interlock_testkit::process::RunError;
use serde_json::Value;

use super::messages::{Message, open};
use super::receiver::Posts;
use super::{COUNTED, Look, Shown};
use crate::error::ChaosError;
use crate::world::{Supervisor, World};

const LOOK_EVERY: Duration = Duration::from_secs(2);
/// One minute without a problem, and the time for the post.
const INCIDENT_ENDS_WITHIN: Duration = Duration::from_secs(75);
/// The status page lists this many problems of one kind.
const LISTED_OF_KIND: usize = 5;
/// The node may be paused just after `status` named it.
const PAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// Looks regularly until the supervisor stops.
pub(crate) fn watch(world: &World, supervisor: &Supervisor) -> Vec<Look> {
    let mut looks = Vec::new();
    while !supervisor.is_over() {
        looks.push(look(world));
        std::thread::sleep(LOOK_EVERY);
    }
    looks
}

/// Returns the first look without problems, or the first one after the deadline.
pub(crate) fn wait_until_well(world: &World, deadline: Instant) -> Look {
    loop {
        let (is_late, look) = (Instant::now() >= deadline, look(world));
        if is_late || look.is_well() {
            return look;
        }
        std::thread::sleep(LOOK_EVERY / 8);
    }
}

/// Returns the messages of the webhook when each start has its end, or after the deadline.
pub(crate) fn wait_for_ends(world: &World, deadline: Instant) -> Option<Vec<Message>> {
    Some(ended(world, &world.receiver.as_ref()?.problems, deadline))
}

/// The same for incidents. They end later than their problems.
pub(crate) fn wait_for_incidents(world: &World) -> Option<Vec<Message>> {
    let receiver = world.receiver.as_ref().filter(|_| world.has_pairs())?;
    Some(ended(world, &receiver.incidents, Instant::now() + INCIDENT_ENDS_WITHIN))
}

fn ended(world: &World, posts: &Posts, deadline: Instant) -> Vec<Message> {
    loop {
        // A new leader sends its first sign of life within this time.
        std::thread::sleep(3 * LOOK_EVERY);
        let messages = posts.messages(world);
        if Instant::now() >= deadline || open(&messages).is_empty() {
            return messages;
        }
    }
}

fn look(world: &World) -> Look {
    let status = match world.operate(&["status", "--output", "json"]) {
        // It prints its answer with every exit code, unless no node answers.
        Ok(stdout) | Err(ChaosError::Command(RunError::Failed { stdout, .. })) => {
            serde_json::from_str(&stdout).ok()
        }
        Err(_) => None,
    };
    let Some(status): Option<Value> = status else {
        // The page fades, and the alert about a missing leader fires for targets that are down.
        return Look { at_ms: world.now_ms(), shown: [(); 3].map(|()| Some(vec![no_leader()])) };
    };
    let mut answering =
        status["nodes"].as_array().into_iter().flatten().filter(|node| node["reachable"] == true);
    let node = status["leader"].as_u64().or_else(|| answering.next()?["node_id"].as_u64());
    let get = |path| {
        let index = usize::try_from(node?).ok()?.checked_sub(1)?;
        let (host, address) = (world.nodes.get(index)?.host(), world.files.members().get(index)?.http?);
        let page =
            world.lab.host(host).ok()?.within(|| http::get_within(address, path, PAGE_TIMEOUT)).ok()?.ok()?;
        page.is_ok().then_some(page.body)
    };
    let page = get("/page/overview").and_then(|body| serde_json::from_str::<Value>(&body).ok());
    // The operator's configuration also lists the spares. A killed node does not run either, but only a member is down.
    let is_spare = |problem: &Shown| {
        let mut nodes = (1..).zip(&world.nodes);
        problem.kind != "node_down"
            && nodes.any(|(id, node)| !node.is_wanted() && problem.about == format!("guard node {id}"))
    };
    let of_status = listed(&status["problems"], "problem");
    let shown = [
        of_status.map(|problems| problems.into_iter().filter(|problem| !is_spare(problem)).collect()),
        page.and_then(|page| of_page(&page)),
        get("/metrics").map(|text| of_metrics(&text)),
    ];
    Look { at_ms: world.now_ms(), shown }
}

pub(super) fn no_leader() -> Shown {
    Shown { kind: "no_leader".to_owned(), about: "guard cluster".to_owned(), text: "no answer".to_owned() }
}

fn listed(problems: &Value, text_field: &str) -> Option<Vec<Shown>> {
    let read = |problem: &Value| {
        let text = |field: &str| problem[field].as_str().map(str::to_owned);
        Some(Shown { kind: text("kind")?, about: text("about")?, text: text(text_field)? })
    };
    problems.as_array()?.iter().map(read).collect()
}

fn of_page(page: &Value) -> Option<Vec<Shown>> {
    let mut shown = listed(&page["concerns"], "text")?;
    let is_cut = |of_kind: &&[Shown]| of_kind.len() >= LISTED_OF_KIND && page["more_concerns"] != 0;
    let cut = shown.chunk_by(|one, other| one.kind == other.kind).filter(is_cut);
    let counted =
        |of_kind: &[Shown]| Shown { about: COUNTED.to_owned(), text: String::new(), ..of_kind[0].clone() };
    let counted: Vec<Shown> = cut.map(counted).collect();
    shown.extend(counted);
    Some(shown)
}

fn of_metrics(text: &str) -> Vec<Shown> {
    let read = |line: &str| {
        if line == "interlock_has_leader 0" {
            return Some(no_leader());
        }
        let labels = line.strip_prefix("interlock_problem{")?;
        let label =
            |name: &str| Some(labels.split_once(&format!("{name}=\""))?.1.split('"').next()?.to_owned());
        Some(Shown { kind: label("kind")?, about: label("about")?, text: String::new() })
    };
    text.lines().filter_map(read).collect()
}
