//! The crate's error type.

/// An invalid configuration or saved state.
#[derive(Debug, thiserror::Error)]
pub enum BaselineError {
    /// The time zone is unknown on this host.
    #[error(
        "baseline.timezone: unknown time zone `{name}`; use a name such as `Europe/Berlin`, \
         `UTC` or `system`, and check that the tzdata package is installed"
    )]
    Zone {
        /// The configured name.
        name: String,
        /// The cause.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// A setting is out of range.
    #[error("baseline.{field}: {found} is out of range; use a value from {least} to {most}")]
    Range {
        /// The setting's name.
        field: &'static str,
        /// The configured value.
        found: u64,
        /// The minimum.
        least: u64,
        /// The maximum.
        most: u64,
    },
    /// An override is incomplete or contradictory.
    #[error("baseline.overrides[{index}]: {why}")]
    Override {
        /// The override's zero-based index.
        index: usize,
        /// The problem and how to fix it.
        why: String,
    },
    /// The saved state has an unsupported version.
    #[error(
        "the saved baseline has version {0}, but this binary supports {known}; use a newer \
         binary, or let the series be relearned",
        known = crate::engine::STATE_VERSION
    )]
    Version(u8),
    /// The saved state cannot be decoded.
    #[error("cannot decode the saved baseline; the series will be relearned")]
    Unreadable(#[source] hale_model::wire::WireError),
    /// The saved state is empty or has invalid values.
    #[error("the saved baseline is damaged: {0}; the series will be relearned")]
    Damaged(&'static str),
}
