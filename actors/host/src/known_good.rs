//! Snapshots of healthy services, and how a service differs from them now.

mod snapshot;

pub use snapshot::{Attributes, DataRole, File, Habits, Link, Mount, Place, Purpose, Snapshot};
