//! The node's files: the data directory with its keys, the local store and the reserved disk space.

pub mod ballast;
pub mod data_dir;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod store;
