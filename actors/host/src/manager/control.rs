//! How a service is started or restarted.

use super::Managed;
use crate::Target;
use crate::container::Container;
use crate::{Optional, ReadError};

/// The means of starting or restarting a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Control {
    /// A job of systemd for this unit.
    Unit(String),
    /// This command, which also starts a service that is down.
    Command(Vec<String>),
}

impl Control {
    /// Returns the means for a service. There is none for a process that was started by hand and has
    /// no `restart_command`, or for a container that is a job or has another owner.
    pub async fn of(target: &Target) -> Result<Option<Self>, ReadError> {
        let configured = target.settings.get("restart_command").cloned();
        let configured = configured.and_then(|argv| serde_json::from_value(argv).ok());
        Ok(match (Managed::of(target), configured) {
            (Some(Managed::Unit(unit)), _) => Some(Self::Unit(unit)),
            (_, Some(argv)) => Some(Self::Command(argv)),
            (Some(Managed::Container(own)), None) => match own.inspect().await.optional()? {
                Some(own) if own.is_free() => Some(Self::Command(Box::pin(restart(own)).await)),
                _ => None,
            },
            _ => None,
        })
    }
}

/// Returns the command that restarts a container, and then those that share its network.
async fn restart(container: Container) -> Vec<String> {
    // Podman would otherwise leave the container's monitor in the caller's unit.
    let timeout = container.stop_timeout_seconds.to_string();
    let command = [
        "env",
        "--unset=INVOCATION_ID",
        container.engine.as_str(),
        "container",
        "restart",
        "-t",
        &timeout,
        &container.name,
    ];
    let command = command.map(str::to_owned).into_iter();
    command.chain(container.find_sidecars().await).collect()
}
