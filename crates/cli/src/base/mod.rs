//! What all commands need: errors, output, questions and files. It asks no guard cluster.

pub(crate) mod confirm;
pub(crate) mod error;
pub(crate) mod fsync;
pub(crate) mod git_ignore;
pub(crate) mod input_file;
pub(crate) mod new_files;
pub(crate) mod output;
#[cfg(test)]
pub(crate) mod test_disk;
pub(crate) mod toml_file;
