//! What can go wrong in this crate.

/// Why a baseline can't be configured or restored.
#[derive(Debug, thiserror::Error)]
pub enum BaselineError {
    /// A time zone that the host does not know.
    #[error(
        "baseline.timezone: unknown time zone `{name}`; use a name such as `Europe/Berlin`, \
         `UTC` or `system`, and check that the tzdata package is installed"
    )]
    Zone {
        /// As it was written.
        name: String,
        /// Why not.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// A setting out of its range.
    #[error("baseline.{field}: {found} is out of range; use a value from {least} to {most}")]
    Range {
        /// Which setting.
        field: &'static str,
        /// What was written.
        found: u64,
        /// The least allowed.
        least: u64,
        /// The most allowed.
        most: u64,
    },
    /// An override that says nothing, or too much.
    #[error("baseline.overrides[{index}]: {why}")]
    Override {
        /// Which, from 0.
        index: usize,
        /// What is wrong, and what to write.
        why: String,
    },
    /// A state of a version that this binary does not know.
    #[error(
        "the saved baseline has version {0}, but this binary supports {known}; use a newer \
         binary, or let the series be relearned",
        known = crate::engine::STATE_VERSION
    )]
    Version(u8),
    /// A state whose bytes can't be read.
    #[error("cannot decode the saved baseline; the series will be relearned")]
    Unreadable(#[source] hale_model::wire::WireError),
    /// A state that can be read and makes no sense.
    #[error("the saved baseline is damaged: {0}; the series will be relearned")]
    Damaged(&'static str),
}
