//! How a node takes part in its cluster: whether it votes, and whether its host expires.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The allowed time after which an absent ephemeral host expires.
pub const EXPIRE_AFTER: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(30 * 86_400);

/// Whether a node should be a Raft voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum VoterPreference {
    /// It is chosen before the others.
    Prefer,
    /// It may be chosen.
    Allow,
    /// It is neither a voter nor a learner.
    Never,
}

impl fmt::Display for VoterPreference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Prefer => "prefer",
            Self::Allow => "allow",
            Self::Never => "never",
        })
    }
}

/// A node's settings that the leader needs. The default is that of a node that has stated none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Participation {
    /// The configured preference, if there is one.
    pub voter: Option<VoterPreference>,
    /// For an ephemeral host, the milliseconds of absence after which it is removed.
    pub expire_after_ms: Option<u64>,
}

impl Participation {
    /// Returns whether the host may disappear without a page.
    pub fn is_ephemeral(&self) -> bool {
        self.expire_after_ms.is_some()
    }

    /// Returns the time of absence after which an ephemeral host is removed.
    pub fn expire_after(&self) -> Option<Duration> {
        self.expire_after_ms.map(Duration::from_millis)
    }

    /// Returns whether the node may be a voter.
    pub fn may_vote(&self) -> bool {
        self.voter != Some(VoterPreference::Never)
    }
}
