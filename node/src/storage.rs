//! The node's files: the data directory with its keys, the local store and the reserved disk space.

pub(crate) mod ballast;
pub(crate) mod data_dir;
pub(crate) mod store;
