//! Work on other machines: the files of a new machine, and the scripts that install, change and restore machines.

pub(crate) mod apply;
pub(crate) mod certificates;
pub(crate) mod key_task;
pub(crate) mod script;
pub(crate) mod setup;
