//! Reads node conditions and Warning events from the Kubernetes API by list and watch.

mod config;
mod events;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod nodes;
mod objects;
mod sensor;
#[cfg(test)]
mod tests;

pub use config::KubernetesConfig;
pub use sensor::run;
