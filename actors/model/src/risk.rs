//! Risks: states in which a working service would not survive a restart, a reboot or the next 2 weeks.

use crate::{HostName, ServiceName, Timestamp, human, redact};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const MAX_TEXT_BYTES: usize = 500;
/// Starts the key of a notice about a risk, which no pager receives.
pub const KEY_PREFIX: &str = "risk/";

/// How often a node tests whether it must examine a service. Hosts can report one risk this far apart.
pub const POLL_INTERVAL: std::time::Duration = std::time::Duration::from_secs(15);

/// The kinds of risk.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "RiskKind")]
pub enum Kind {
    /// The configuration on disk fails the product's test.
    Config,
    /// A program, file, directory or account is gone.
    Missing,
    /// A path is closed to the service's account.
    Access,
    /// Nothing starts the service at boot.
    Boot,
    /// Nothing mounts its volume at boot.
    Mount,
    /// A certificate expires soon.
    Expiry,
    /// A certificate does not match its key.
    Key,
    /// A disk is nearly full.
    Disk,
}

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 8] = [
        Self::Config,
        Self::Missing,
        Self::Access,
        Self::Boot,
        Self::Mount,
        Self::Expiry,
        Self::Key,
        Self::Disk,
    ];

    /// Returns its name in JSON.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// One risk on one host. Its texts are redacted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Risk {
    /// The service. Null for the host itself.
    pub service: Option<ServiceName>,
    /// The kind.
    pub kind: Kind,
    /// The file, directory, unit or account.
    pub subject: String,
    /// What is wrong.
    pub problem: String,
    /// What corrects it.
    pub remedy: String,
    /// Whether it will soon do harm without a restart.
    pub is_imminent: bool,
    /// Whether a start is certain to fail.
    pub blocks_start: bool,
}

impl Risk {
    /// Creates a risk. `predicate` follows the subject in a sentence.
    pub fn new(kind: Kind, subject: impl std::fmt::Display, predicate: &str, remedy: &str) -> Self {
        let line = |text: &str| {
            human::truncate(
                redact::text(text).replace(char::is_control, " ").trim(),
                MAX_TEXT_BYTES,
            )
        };
        let subject = line(&subject.to_string());
        Self {
            service: None,
            kind,
            problem: format!("{subject} {}", line(predicate)),
            subject,
            remedy: line(remedy),
            is_imminent: false,
            blocks_start: false,
        }
    }

    /// Marks it as certain to make a start fail.
    #[must_use]
    pub fn blocking(self) -> Self {
        Self {
            blocks_start: true,
            ..self
        }
    }

    /// Returns its name, which is the same on every host: `SERVICE:KIND:SUBJECT`.
    pub fn id(&self) -> String {
        let service = self.service.as_ref();
        format!(
            "{}:{}:{}",
            service.map_or("host", ServiceName::as_str),
            self.kind.name(),
            self.subject
        )
    }

    /// Returns whether a list names it, in full or by its first parts. A part may be `*`.
    pub fn is_among(&self, patterns: &[String]) -> bool {
        let id = self.id();
        patterns.iter().any(|pattern| {
            let mut parts = pattern.splitn(3, ':').zip(id.splitn(3, ':'));
            parts.all(|(wanted, own)| wanted == "*" || wanted == own)
        })
    }

    /// Says what is at stake.
    pub fn headline(&self, host: &HostName) -> String {
        let outlook = match self.kind {
            _ if self.blocks_start => "would not survive a restart",
            Kind::Config | Kind::Missing | Kind::Access | Kind::Key => "may not survive a restart",
            Kind::Boot | Kind::Mount => "would not survive a reboot",
            Kind::Expiry => "needs a new certificate",
            Kind::Disk => "is running out of disk space",
        };
        match &self.service {
            Some(service) => format!("{service} on {host} {outlook}"),
            None => format!("{host} {outlook}"),
        }
    }
}

/// A risk that a node is watching.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WatchedRisk {
    /// The risk.
    pub risk: Risk,
    /// When the node first saw it.
    pub since: Timestamp,
    /// Whether it appeared after the node's first look at the service.
    pub is_new: bool,
    /// Whether a notice was queued.
    pub is_announced: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silence_matches_whole_parts() {
        let risk = Risk {
            service: "shop".parse().ok(),
            ..Risk::new(Kind::Mount, "/srv/a:b", "", "")
        };
        for pattern in ["shop", "*:mount", "shop:mount:/srv/a:b"] {
            assert!(risk.is_among(&[pattern.into()]), "{pattern}");
        }
        assert!(!risk.is_among(&["", "sho", "shop:boot", "shop:mount:/srv/a"].map(String::from)));
    }
}
