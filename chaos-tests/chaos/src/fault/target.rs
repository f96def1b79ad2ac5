//! Converts a target in a scenario to the processes that it currently means.

use crate::fault::InjectError;
use crate::scenario::Target;
use crate::world::{Claim, REGIONS, Role, Station, World, signer_name};

/// The affected processes. No other fault can affect them meanwhile.
#[derive(Debug)]
pub(crate) struct InjectedFault {
    pub(crate) claim: Claim,
    pub(crate) names: String,
}

impl InjectedFault {
    /// The processes among them.
    pub(crate) fn stations<'a>(&'a self, world: &'a World) -> impl Iterator<Item = &'a Station> {
        self.claim.roles.iter().filter_map(|role| world.station(*role))
    }
}

/// Finds and claims them.
pub(crate) fn find(world: &World, target: Target, draw: u64) -> Result<InjectedFault, InjectError> {
    find_roles(world, target, draw, target == Target::Everything)
}

/// Like [`find`], for a fault of whole machines: a user's program fails with the signer on its host.
pub(crate) fn find_machines(world: &World, target: Target, draw: u64) -> Result<InjectedFault, InjectError> {
    find_roles(world, target, draw, true)
}

fn find_roles(
    world: &World,
    target: Target,
    draw: u64,
    with_programs: bool,
) -> Result<InjectedFault, InjectError> {
    let programs = 0..world.programs.stations.len();
    let mut roles = match target {
        Target::Validator if !programs.is_empty() => vec![Role::Program(holder(world, draw)?)],
        Target::Leader => vec![leader(world)?],
        Target::Node => vec![pick(&nodes(world), draw)?],
        Target::AllNodes => nodes(world),
        Target::Holder => vec![Role::Signer(holder(world, draw)?)],
        Target::Signer => vec![pick(&all_signers(world), draw)?],
        Target::AllSigners => all_signers(world),
        Target::LeaderAndHolder => vec![leader(world)?, Role::Signer(holder(world, draw)?)],
        Target::Validator => {
            signers(world).get(draw_below(draw, world.signers.len())).map_or_else(Vec::new, |role| {
                let Role::Signer(index) = role else { return Vec::new() };
                vec![Role::Validator(*index)]
            })
        }
        Target::Everything => everything(world),
        Target::Agent => vec![pick(&agents(world), draw)?],
        Target::Site => {
            let site = Some(REGIONS[draw_below(draw, REGIONS.len())]);
            let is_there =
                |role: &Role| world.station(*role).is_some_and(|it| world.net.region(it.host()) == site);
            everything(world).into_iter().filter(is_there).collect()
        }
    };
    // An agent has the faults of the signer on its host.
    for (index, agent) in world.agents.iter().enumerate() {
        let shares_host = agent.host() == signer_name(index) && roles.contains(&Role::Signer(index));
        if shares_host && !roles.contains(&Role::Agent(index)) {
            roles.push(Role::Agent(index));
        }
    }
    let programs = programs.filter(|index| with_programs && roles.contains(&Role::Signer(*index)));
    let programs: Vec<Role> = programs.map(Role::Program).collect();
    roles.extend(programs);
    if roles.is_empty() {
        return Err(InjectError::Busy("no target".to_owned()));
    }
    let names: Vec<String> = roles.iter().map(|role| name(world, *role)).collect();
    let names = names.join(", ");
    let claim = world.claim(&roles);
    let claim = claim.ok_or_else(|| InjectError::Busy(format!("{names}: already has another fault")))?;
    Ok(InjectedFault { claim, names })
}

/// Guard nodes that should run, because they are members of the cluster.
pub(crate) fn nodes(world: &World) -> Vec<Role> {
    let nodes = world.nodes.iter().enumerate().filter(|(_, node)| node.is_wanted());
    nodes.map(|(index, _)| Role::Node(index)).collect()
}

fn signers(world: &World) -> Vec<Role> {
    let signers = world.signers.iter().enumerate().filter(|(_, signer)| signer.is_wanted());
    signers.map(|(index, _)| Role::Signer(index)).collect()
}

fn agents(world: &World) -> Vec<Role> {
    (0..world.agents.len()).map(Role::Agent).collect()
}

fn everything(world: &World) -> Vec<Role> {
    [nodes(world), all_signers(world), agents(world)].concat()
}

/// All signers, including those of Ethereum keys.
pub(crate) fn all_signers(world: &World) -> Vec<Role> {
    let ethereum = world.ethereum.signers.iter().enumerate().filter(|(_, signer)| signer.is_wanted());
    signers(world).into_iter().chain(ethereum.map(|(index, _)| Role::EthereumSigner(index))).collect()
}

pub(crate) fn leader(world: &World) -> Result<Role, InjectError> {
    match world.leader() {
        Ok(Some(index)) => Ok(Role::Node(index)),
        Ok(None) => Err(InjectError::Busy("no leader".to_owned())),
        Err(error) => Err(InjectError::busy(error)),
    }
}

/// The index of the holder of a random key.
pub(super) fn holder(world: &World, draw: u64) -> Result<usize, InjectError> {
    let key = &world.keys[draw_below(draw, world.keys.len())];
    match world.holder(key) {
        Ok(Some(index)) => Ok(index),
        Ok(None) => Err(InjectError::Busy(format!("no signer holds the lease of {}", key.name))),
        Err(error) => Err(InjectError::busy(error)),
    }
}

pub(crate) fn pick(roles: &[Role], draw: u64) -> Result<Role, InjectError> {
    let found = roles.get(draw_below(draw, roles.len())).copied();
    found.ok_or_else(|| InjectError::Busy("no target".to_owned()))
}

/// An index below `end` from a random number; 0 if `end` is 0.
pub(crate) fn draw_below(draw: u64, end: usize) -> usize {
    usize::try_from(draw % (end.max(1) as u64)).unwrap_or_default()
}

pub(crate) fn reason(text: &str) -> String {
    // A failed command is shown with its complete output. The line with the error has the reason.
    let reason = text.lines().find(|line| line.starts_with("error")).or_else(|| text.lines().next());
    reason.unwrap_or_default().chars().take(200).collect()
}

fn name(world: &World, role: Role) -> String {
    match role {
        Role::Validator(index) => world
            .signers
            .get(index)
            .map_or_else(String::new, |signer| format!("the validators beside {}", signer.name)),
        Role::Program(index) => format!("the program beside {}", signer_name(index)),
        role => world.station(role).map_or_else(String::new, |station| station.name.clone()),
    }
}
