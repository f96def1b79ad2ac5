//! Random bytes that a simulation can repeat, as a cloned virtual machine does.

pub fn random_bytes() -> Result<[u8; 32], getrandom::Error> {
    let mut bytes = [0; 32];
    #[cfg(feature = "simulation")]
    if crate::simulation::repeats_random_bytes() {
        return Ok(bytes);
    }
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}
