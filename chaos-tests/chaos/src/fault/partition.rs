//! Broken connections between hosts, in several shapes. Packets are lost without an error.

use std::time::{Duration, Instant};

use super::target::{draw_below, leader, nodes, pick};
use super::{InjectError, InjectedFault};
use crate::error::ChaosError;
use crate::random::{Random, mix};
use crate::scenario::Shape;
use crate::world::{Role, World};

/// Shortest and longest half period of a flapping host, in milliseconds.
const FLAP_MS: (u64, u64) = (100, 900);

type Ways = Vec<(String, String)>;

pub(super) fn strike(
    world: &World,
    shape: Shape,
    draw: u64,
    lasts: Duration,
) -> Result<InjectedFault, InjectError> {
    if shape == Shape::Flapping {
        return flap(world, draw, lasts);
    }
    let (what, ways) = ways(world, shape, draw)?;
    world.net.cut(&world.lab, &ways)?;
    Ok(InjectedFault::lasting(what, move |world| world.net.mend(&world.lab, &ways)))
}

/// The connections that break, as a text and as directions.
fn ways(world: &World, shape: Shape, draw: u64) -> Result<(String, Ways), InjectError> {
    let node = || Ok::<_, InjectError>(host(world, pick(&nodes(world), draw)?));
    let all_but =
        |host: &str| world.net.hosts().iter().filter(|other| *other != host).cloned().collect::<Vec<_>>();
    Ok(match shape {
        Shape::IsolateNode | Shape::IsolateLeader | Shape::IsolateSigner | Shape::Flapping => {
            let host = match shape {
                Shape::IsolateLeader => host(world, leader(world)?),
                Shape::IsolateSigner => {
                    world.signers[draw_below(draw, world.signers.len())].host().to_owned()
                }
                _ => node()?,
            };
            (format!("cut off: {host}"), world.net.around(&host))
        }
        Shape::Halves => halves(world, draw),
        Shape::DeafNode => {
            let host = node()?;
            let ways = all_but(&host).into_iter().map(|other| (other, host.clone())).collect();
            (format!("{host} receives nothing"), ways)
        }
        Shape::MuteNode => {
            let host = node()?;
            let ways = all_but(&host).into_iter().map(|other| (host.clone(), other)).collect();
            (format!("{host} cannot send"), ways)
        }
        Shape::Ring => ring(world),
        Shape::Pair => {
            let hosts = node_hosts(world);
            let one = draw_below(draw, hosts.len());
            let other = (one + 1 + draw_below(mix(draw), hosts.len().saturating_sub(1))) % hosts.len().max(1);
            let [Some(one), Some(other)] = [hosts.get(one), hosts.get(other)] else {
                return Err(InjectError::Busy("fewer than two guard nodes run".to_owned()));
            };
            let ways = vec![(one.clone(), other.clone()), (other.clone(), one.clone())];
            (format!("no connection between {one} and {other}"), ways)
        }
    })
}

/// Splits the hosts into two groups.
fn halves(world: &World, draw: u64) -> (String, Ways) {
    let side = |index: usize| mix(draw ^ mix(index as u64)) & 1;
    let hosts = world.net.hosts();
    let (mut one, mut ways) = (Vec::new(), Ways::new());
    for (index, host) in hosts.iter().enumerate() {
        if side(index) == 0 {
            one.push(host.as_str());
        }
        for (other_index, other) in hosts.iter().enumerate() {
            if side(index) != side(other_index) {
                ways.push((host.clone(), other.clone()));
            }
        }
    }
    (format!("two halves; on one side: {}", one.join(", ")), ways)
}

/// Each guard node is connected only to the previous and the next one. Signers and operators are connected to all.
fn ring(world: &World) -> (String, Ways) {
    let hosts = node_hosts(world);
    let count = hosts.len();
    let mut ways = Ways::new();
    for (index, host) in hosts.iter().enumerate() {
        for (other_index, other) in hosts.iter().enumerate() {
            // With three nodes, every node would be a neighbor of every other. So the ring is open between the last and
            // the first.
            let is_next = index + 1 == other_index || (count > 3 && (index + 1) % count == other_index);
            let is_before = other_index + 1 == index || (count > 3 && (other_index + 1) % count == index);
            if index != other_index && !is_next && !is_before {
                ways.push((host.clone(), other.clone()));
            }
        }
    }
    ("each guard node reaches only its neighbors in a ring".to_owned(), ways)
}

/// Connects and disconnects a guard node repeatedly, like a bad cable.
fn flap(world: &World, draw: u64, lasts: Duration) -> Result<InjectedFault, InjectError> {
    let (what, ways) = ways(world, Shape::Flapping, draw)?;
    let mut random = Random::new(draw);
    let (until, mut turns) = (Instant::now() + lasts, 0);
    let mut goes_on = true;
    while goes_on && Instant::now() < until {
        turns += 1;
        world.net.cut(&world.lab, &ways)?;
        goes_on = world.rest(Duration::from_millis(random.between(FLAP_MS.0, FLAP_MS.1)));
        world.net.mend(&world.lab, &ways)?;
        goes_on = goes_on && world.rest(Duration::from_millis(random.between(FLAP_MS.0, FLAP_MS.1)));
    }
    Ok(InjectedFault::act(format!("{what}, and healed, {turns} times"), None))
}

fn node_hosts(world: &World) -> Vec<String> {
    nodes(world).into_iter().map(|role| host(world, role)).collect()
}

fn host(world: &World, role: Role) -> String {
    world.station(role).map(|station| station.host().to_owned()).unwrap_or_default()
}

impl From<interlock_testkit::lab::LabError> for InjectError {
    fn from(error: interlock_testkit::lab::LabError) -> Self {
        Self::Failed(ChaosError::from(error))
    }
}
