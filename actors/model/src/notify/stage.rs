//! The stages through which every message passes.

use serde::{Deserialize, Serialize};

/// A stage that can hold a message, in the order in which they apply. The paging policy has the
/// first three, and the notification engine the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "`explanation` describes them")]
pub enum Stage {
    Window,
    Dependency,
    Wait,
    Silence,
    Route,
    Group,
}

impl Stage {
    /// Names the stage, and says why it holds a message.
    pub fn explanation(self) -> &'static str {
        match self {
            Self::Window => {
                "stage `window`: a maintenance window covers the service, or a dependency that it cannot reach"
            }
            Self::Dependency => "stage `dependency`: it shares the page of a failing dependency",
            Self::Wait => {
                "stage `wait`: a fix or ordinary work may end the harm before the deadline"
            }
            Self::Silence => "stage `silence`: a silence covers it; see `hale silence ls`",
            Self::Route => "stage `route`: none of this host's notifiers matches it",
            Self::Group => "stage `group`: its alert has already reported this",
        }
    }
}
