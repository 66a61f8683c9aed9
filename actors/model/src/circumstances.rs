//! What a page quotes and recounts besides the cause that Hale has measured.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What was logged during an outage, and what happened just before it. All text is redacted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Circumstances {
    /// Up to 3 lines that the service or a dependency never wrote while it worked, each with its source.
    pub log_lines: Vec<String>,
    /// The upgrades, restarts of dependencies, reboot and run of Hale that shortly preceded it.
    pub just_before: Vec<String>,
    /// Whether it began during a run of Hale on a service that had been working.
    pub follows_own_run: bool,
    /// Whether the cause that was measured with this reading quotes a line itself.
    #[serde(skip)]
    pub has_evidence: bool,
}

impl Circumstances {
    /// Returns whether there is nothing to say.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether it has a line that complains or keeps coming, and is not merely new.
    pub fn has_telling_lines(&self) -> bool {
        let is_merely_new = |line: &String| {
            let (_, statement) = line.split_once(' ').unwrap_or_default();
            statement.starts_with(MERELY_NEW)
        };
        !self.log_lines.iter().all(is_merely_new)
    }

    /// Returns whether it has a line from a service's log.
    pub fn quotes(&self, service: &crate::ServiceName) -> bool {
        let source = format!("{service} logs");
        self.log_lines.iter().any(|line| line.starts_with(&source))
    }

    /// Takes a later reading. A repair hides much, as a restart does the age of a process, so a
    /// reading without any quote erases nothing.
    pub fn update(&mut self, later: &Self) {
        if !later.log_lines.is_empty() || later.has_evidence {
            self.log_lines.clone_from(&later.log_lines);
        }
        if later.just_before.len() > self.just_before.len() {
            self.just_before.clone_from(&later.just_before);
        }
        self.follows_own_run |= later.follows_own_run;
    }
}

/// How long before an outage something must have happened to be mentioned.
pub const LEAD_PERIOD: std::time::Duration = std::time::Duration::from_mins(15);
/// What stands between a service's name and a line that is new, but neither complains nor keeps coming.
pub const MERELY_NEW: &str = "has newly logged";
