//! The processes of a user's program, one on each signer host.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use interlock_testkit::process::ProcessSpec;

use super::files::LOCAL_API;
use super::start::disk_root;
use super::{LOOK, PlacedValidator, Station, World, signer_name};
use crate::error::ChaosError;
use crate::load::{Answer, Pipes, ProgramDriver, Validator};
use crate::scenario::{OwnProgram, Scenario};

/// Each start gets a new pipe, without the rest of a line that the last process was reading. The program also has its
/// writing end, so it never sees the end of its input. For the signal, see `IGNORE_LIMIT`.
const START: &str =
    r#"trap '' XFSZ; rm -f "$1" && mkfifo "$1" && exec <>"$1" >>"$2" && printf '\0' && exec sh -c "$0""#;
/// The directory for the program's own files, on the disk of its station.
pub(crate) const PROGRAM_STATE: &str = "program";

#[derive(Debug)]
pub(crate) struct Programs {
    pub(crate) own: Option<OwnProgram>,
    /// By the index of the signer on the same host. With the library there are none: the programs are the signers.
    pub(crate) stations: Vec<Station>,
    /// Also those of clones.
    pipes: Mutex<Vec<Arc<Pipes>>>,
}

impl Programs {
    pub(super) fn new(scenario: &Scenario) -> Self {
        Self { own: scenario.program.clone(), stations: Vec::new(), pipes: Mutex::default() }
    }

    pub(crate) fn is_library(&self) -> bool {
        self.own.as_ref().is_some_and(|own| own.is_library)
    }

    pub(crate) fn pipes(&self) -> MutexGuard<'_, Vec<Arc<Pipes>>> {
        self.pipes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Starts the program on the host of an enrolled signer. With the library, it takes the place of that signer.
pub(super) fn start(
    world: &mut World,
    own: &OwnProgram,
    index: usize,
    signer: &mut Station,
) -> Result<(), ChaosError> {
    let host = signer_name(index);
    let (spec, validator);
    if own.is_library {
        (spec, validator) = world.drive_program(own, index, (host, host), &signer.disk_root)?;
        signer.spec = spec;
    } else {
        let name = format!("{host}-program");
        let (root, disk) = disk_root(world, &name)?;
        (spec, validator) = world.drive_program(own, index, (host, host), &root)?;
        let station = Station::new(host, spec, root, disk);
        station.start(&world.lab)?;
        world.programs.stations.push(station);
    }
    world.validators.push(PlacedValidator { signer: index, validator });
    Ok(())
}

/// Waits for the first signature. A program that never reports one is usually started wrongly, so the run ends early.
pub(super) fn await_signature(world: &World, scenario: &Scenario) -> Result<(), ChaosError> {
    let deadline = Instant::now() + scenario.liveness_budget;
    while world.answers.first(Instant::now() + LOOK, Answer::is_signature).is_none() {
        let mut problem = world.programs.pipes().iter().find_map(|pipes| pipes.lines().problem.clone());
        for station in world.all_signers() {
            if let Some((status, log, _)) = station.take_end()? {
                problem = Some(format!("{} ended ({status}): {}", station.name, log.trim()));
            }
        }
        if problem.is_some() || Instant::now() >= deadline {
            let late = || format!("no line `signed` within {} s", scenario.liveness_budget.as_secs());
            return Err(ChaosError::Other(format!(
                "--program reported no signature: {}; see docs/own-signer.md, and the logs in {}",
                problem.unwrap_or_else(late),
                world.files.home.join("logs").display()
            )));
        }
    }
    Ok(())
}

impl World {
    /// Starts the requests for the program beside a `process` of a `signer`, and returns how to start that program.
    /// `index` is the signer or clone on its host.
    pub(crate) fn drive_program(
        &self,
        own: &OwnProgram,
        index: usize,
        (signer, process): (&str, &str),
        disk_root: &Path,
    ) -> Result<(ProcessSpec, Validator), ChaosError> {
        let name = if own.is_library { process.to_owned() } else { format!("{process}-program") };
        let log = self.files.log(&name);
        let pipes =
            Pipes::create(signer, self.files.home.join(format!("{name}.in")), log.with_extension("out"));
        let pipes = Arc::new(pipes.map_err(ChaosError::file(log.with_extension("out")))?);
        pipes.lines().has_slots = own.has_slots;
        let state = disk_root.join(PROGRAM_STATE);
        std::fs::create_dir_all(&state).map_err(ChaosError::file(&state))?;
        let spec = ProcessSpec::new(name, "sh", log).argument("-c").argument(START).argument(&own.command);
        let spec = spec.argument(&pipes.input).argument(&pipes.output);
        let spec = spec.environment("INTERLOCK_PROGRAM_DIR", &state.to_string_lossy());
        let spec = if own.is_library {
            spec.environment("INTERLOCK_SIGNER_CONFIG", &self.files.signer_config(process).to_string_lossy())
        } else {
            spec.environment(
                "INTERLOCK_KEY_URL",
                &format!("http://{LOCAL_API}/v1/keys/{}", self.keys[0].name),
            )
        };
        self.programs.pipes().push(Arc::clone(&pipes));
        let chain = self.chains[0].clone();
        let driver = ProgramDriver { signer: index, chain, pipes, answers: Arc::clone(&self.answers) };
        Ok((spec, Validator::start(self.lab.host(signer_name(index))?, driver)?))
    }
}
