//! Links that delay, lose, duplicate or reorder packets, for one host or for all hosts.

use interlock_testkit::lab::LineSettings;

use super::target::draw_below;
use super::{InjectError, InjectedFault};
use crate::scenario::LinkTrouble;
use crate::world::{Station, World};

pub(super) fn strike(
    world: &World,
    trouble: LinkTrouble,
    everywhere: bool,
    draw: u64,
) -> Result<InjectedFault, InjectError> {
    let (what, ways) = if everywhere {
        let hosts = world.net.hosts();
        let pairs = hosts.iter().flat_map(|one| hosts.iter().map(move |other| (one.clone(), other.clone())));
        ("all links".to_owned(), pairs.filter(|(one, other)| one != other).collect::<Vec<_>>())
    } else {
        let hosts: Vec<&str> =
            world.stations().filter(|station| station.is_wanted()).map(Station::host).collect();
        let host = *hosts
            .get(draw_below(draw, hosts.len()))
            .ok_or_else(|| InjectError::Busy("no process runs".to_owned()))?;
        (format!("links of {host}"), world.net.around(host))
    };
    let worse = |from: &str, to: &str| {
        let usual = world.usual_line(from, to);
        let LinkTrouble { delay, jitter, loss, duplicate, reorder } = trouble;
        LineSettings { delay: usual.delay + delay, jitter, loss, duplicate, reorder, ..usual }
    };
    let number = world.net.shape(&world.lab, &ways, worse)?;
    let LinkTrouble { delay, jitter, loss, duplicate, reorder } = trouble;
    let what = format!(
        "{what}: {} ms later, up to {} ms more, {:.0}% lost, {:.0}% twice, {:.0}% out of order",
        delay.as_millis(),
        jitter.as_millis(),
        loss * 100.0,
        duplicate * 100.0,
        reorder * 100.0
    );
    Ok(InjectedFault::lasting(what, move |world| {
        world.net.unshape(&world.lab, &ways, number, |from, to| world.usual_line(from, to))
    }))
}
