//! The sizes of configured directories.

pub(crate) mod config;
pub mod sensor;

pub use config::DirectoryConfig;
