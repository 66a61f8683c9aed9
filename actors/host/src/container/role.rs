//! What a container is for, according to the tool that deploys it. That outlasts the container's name.

use super::state::text;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The labels that a container shares with its replicas and its successors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// A Compose project and one of its services.
    Compose(String, String),
    /// Kamal's labels `service`, `role` and `destination`, joined as in the container's name.
    Kamal(String),
}

impl Role {
    pub(super) fn parse(labels: &Value) -> Option<Self> {
        let label = |name: &str| text(&labels[name]);

        // An image that Compose has built passes on the other labels, but not this one.
        if label("com.docker.compose.config-hash").is_some() {
            let project = label("com.docker.compose.project")?;
            let service = label("com.docker.compose.service")?;
            return Some(Self::Compose(project.into(), service.into()));
        }

        let parts = [label("service")?, label("role")?];
        let parts = parts.into_iter().chain(label("destination"));
        Some(Self::Kamal(Vec::from_iter(parts).join("-")))
    }

    /// Returns a name for its service, if the names of its containers have a version appended.
    pub fn lasting_name(&self, container: &str) -> Option<&str> {
        match self {
            Self::Kamal(name) if container.starts_with(name) => Some(name),
            Self::Kamal(_) | Self::Compose(..) => None,
        }
    }
}
