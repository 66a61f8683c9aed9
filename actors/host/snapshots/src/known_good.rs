//! The snapshot of a healthy service and its store, how a service differs from it, and what undoes that.

mod access;
pub mod compare;
pub mod data;
pub mod diff;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
pub mod jobs;
pub mod layout;
pub(crate) mod mask;
pub mod packages;
pub(crate) mod places;
mod relocation;
mod reopening;
pub(crate) mod revert;
pub mod running;
pub mod scan;
pub mod snapshot;
pub mod sources;
pub(crate) mod store;
#[cfg(test)]
mod tests;
pub mod tree;
pub mod versions;

pub use layout::{is_code, is_key, is_shared};
pub(crate) use layout::{is_packaged, is_settings, purpose};
pub use mask::Mask;
pub use packages::{Obstacle, Package, PackageKeeper, apt};
pub use revert::{Goal, Revert};
pub use snapshot::{
    Attributes, DataRole, File, Habits, Link, Mount, Origin, Place, Purpose, Snapshot, changed_at,
};
pub use sources::Sources;
pub use store::objects::{DEFAULT_BUDGET_MIB, Objects};
pub use store::{Announced, Bar, Consent, Rejections, Store};

use std::time::Duration;

/// How long a good change remains a suspect.
pub const RECENT_PERIOD: Duration = Duration::from_secs(3600);
