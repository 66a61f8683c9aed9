//! Reads the containers of the system's Docker and Podman. It never starts an engine.

mod compose;
mod definition;
mod docker;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod image;
mod inheritance;
mod kept;
mod launcher;
mod podman;
mod replacement;
mod role;
mod state;
#[cfg(test)]
mod tests;

pub use compose::Member;
pub use definition::Definition;
pub(crate) use docker::harm_of_cut;
pub use image::Image;
pub use kept::Kept;
pub use launcher::named_in;
pub use launcher::{is_health_check_unit, launched_by_units};
pub use podman::monitors as podman_monitors;
pub use replacement::Replacement;
pub use role::Role;
pub use state::{Container, Forward, Health, State};

use crate::{Optional, ReadError, Target, proc};
use hale_model::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::SystemTime;

/// The limit for one response of an engine.
const MAX_RESPONSE_BYTES: usize = 8 << 20;
/// The maximum number of running containers that are inspected.
const MAX_LISTED: usize = 256;

/// A container engine.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the names are those of the products")]
pub enum Engine {
    #[default]
    Docker,
    Podman,
}

impl Engine {
    /// Returns the engine whose command has this name.
    pub fn named(name: &str) -> Option<Self> {
        let mut all = [Self::Docker, Self::Podman].into_iter();
        all.find(|engine| engine.as_str() == name)
    }

    /// Returns the name of its command.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Docker => "docker",
            Self::Podman => "podman",
        }
    }

    /// Inspects the running containers that no orchestrator owns. This blocks.
    ///
    /// # Errors
    /// [`ReadError::Absent`] if the engine is gone, or why it could not be read.
    pub fn running(self) -> Result<Vec<Container>, ReadError> {
        if self == Self::Docker && !docker::is_serving()? {
            return Ok(vec![]);
        }
        let mut all = crate::command::block_on(Box::pin(async move {
            match self {
                Self::Docker => docker::running().await,
                Self::Podman => podman::running().await,
            }
        }))??;

        for container in all.iter_mut().filter(|container| !container.is_server) {
            container.is_server = container.serves_its_project();
        }
        Ok(all)
    }
}

impl fmt::Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Returns whether a unit that runs these programs is an engine. It holds the ports of all its
/// containers, unlike a unit that launches one.
pub fn is_engine<'a>(unit: &str, mut programs: impl Iterator<Item = &'a str>) -> bool {
    matches!(unit, "podman.service" | "podman-restart.service")
        || programs.any(|program| matches!(program, "dockerd" | "docker-proxy"))
}

/// Names a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reference {
    /// Its engine. Without one, Docker is asked first and then Podman.
    pub engine: Option<Engine>,
    /// Its name, or at least 12 digits of its ID.
    pub name: String,
}

impl Reference {
    /// Returns the container in a service's settings.
    pub fn of(target: &Target) -> Option<Self> {
        Some(Self {
            engine: target.text("container_engine").and_then(Engine::named),
            name: target.text("container")?.to_owned(),
        })
    }

    /// Reads the container.
    ///
    /// # Errors
    /// [`ReadError::Absent`] if it does not exist or its engine does not run.
    pub async fn inspect(&self) -> Result<Container, ReadError> {
        let mut found = Box::pin(inspect_all(std::slice::from_ref(self))).await;
        found.pop().unwrap_or_else(|| Err(not_found(&self.name)))
    }

    /// Like [`Self::inspect`], for code that is not async.
    ///
    /// # Errors
    /// As for [`Self::inspect`].
    pub fn inspect_blocking(&self) -> Result<Container, ReadError> {
        crate::command::block_on(Box::pin(self.inspect()))?
    }

    async fn in_docker(&self) -> Result<Container, ReadError> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        let name = &self.name;
        if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !name.chars().all(is_plain) {
            let why = format!("`{}` is not a container's name", name.escape_debug());
            return Err(ReadError::Malformed(why));
        }
        match self.engine {
            Some(Engine::Podman) => Err(not_found(name)),
            _ => docker::inspect(name).await,
        }
    }
}

/// Reads containers, and returns one result for each. Podman is run once for all of them.
pub async fn inspect_all(wanted: &[Reference]) -> Vec<Result<Container, ReadError>> {
    let mut results: Vec<Result<Container, ReadError>> = vec![];
    for reference in wanted {
        results.push(match results.last() {
            Some(Err(error @ ReadError::TimedOut(_)))
                if reference.engine != Some(Engine::Podman) =>
            {
                Err(error.clone())
            }
            _ => Box::pin(reference.in_docker()).await,
        });
    }
    let mut remaining = vec![];
    for (reference, result) in wanted.iter().zip(&mut results) {
        let is_absent = result.as_ref().is_err_and(ReadError::is_absent);
        if is_absent && reference.engine != Some(Engine::Docker) {
            remaining.push((reference.name.as_str(), result));
        }
    }
    if remaining.is_empty() {
        return results;
    }
    let names: Vec<&str> = remaining.iter().map(|(name, _)| *name).collect();
    let found = Box::pin(podman::inspect(&names)).await.optional();
    for (name, result) in remaining {
        match &found {
            Ok(found) => {
                if let Some(container) = found.iter().flatten().find(|c| c.is_named(name)) {
                    *result = Ok(container.clone());
                }
            }
            Err(error) => *result = Err(error.clone()),
        }
    }
    results
}

impl Container {
    /// Returns its processes, including those that `exec` started. This blocks.
    ///
    /// # Errors
    /// If the host's processes cannot be listed.
    pub fn pids(&self) -> Result<Vec<i32>, ReadError> {
        if self.pid <= 0 {
            return Ok(vec![]);
        }
        let mut pids = proc::select(|pid| self.contains(proc::of(pid)))?;
        // A container can run without a control group of its own.
        pids.retain(|pid| *pid != self.pid);
        pids.insert(0, self.pid);
        Ok(pids)
    }

    /// Returns whether only this host can reach it: its networks are Docker's bridges, and it publishes
    /// only on the loopback address.
    pub fn is_private(&self) -> bool {
        let is_bridge = |(name, id): &(String, String)| {
            let interface = id.get(..12).map(|id| format!("/sys/class/net/br-{id}"));
            name == "bridge" || interface.is_some_and(|path| std::path::Path::new(&path).exists())
        };
        !self.networks.is_empty()
            && self.networks.iter().all(is_bridge)
            && self.forwards.iter().all(|own| own.host.ip().is_loopback())
    }

    /// Returns whether a process is in the container's control group.
    ///
    /// # Errors
    /// If the process's groups cannot be read.
    pub fn contains(&self, process: proc::ProcessDir) -> Result<bool, ReadError> {
        let is_own = |group: &String| group.contains(&self.id) && !group.contains("conmon");
        Ok(process.cgroups()?.iter().any(is_own))
    }

    /// Returns the containers that share its network. They lose it when this one restarts.
    ///
    /// # Errors
    /// If the engine cannot be read.
    pub async fn guests(&self) -> Result<Vec<Self>, ReadError> {
        let mut all = match self.engine {
            Engine::Docker => Box::pin(docker::guests()).await?,
            Engine::Podman => Box::pin(podman::running()).await?,
        };
        all.retain(|other| {
            other
                .network_of
                .as_ref()
                .is_some_and(|name| self.is_named(name))
        });
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    /// Returns whether it is neither a job nor run by something other than its engine.
    pub fn is_free(&self) -> bool {
        self.owner.is_none() && !self.is_job
    }

    /// Returns the names of the guests that can be restarted after it. The guards read them again, and
    /// need approval if they cannot.
    pub async fn find_sidecars(&self) -> Vec<String> {
        let guests = self.guests().await.unwrap_or_default().into_iter();
        let free = guests.filter(|guest| guest.is_free() && guest.withdrawal().is_none());
        free.map(|guest| guest.name).collect()
    }

    /// Returns its latest output since a time, from both streams, oldest first.
    ///
    /// # Errors
    /// If the engine cannot be read, or its logging driver keeps no lines.
    pub async fn log(
        &self,
        since: Timestamp,
        max_lines: usize,
    ) -> Result<Vec<(Timestamp, String)>, ReadError> {
        let text = match self.engine {
            Engine::Docker => Box::pin(docker::log(self, max_lines)).await?,
            Engine::Podman => Box::pin(podman::log(self, max_lines)).await?,
        };
        Ok(timed_lines(&text, since))
    }
}

/// Parses lines that start with a timestamp.
fn timed_lines(text: &str, since: Timestamp) -> Vec<(Timestamp, String)> {
    let parse = |line: &str| {
        let (time, text) = line.split_once(' ')?;
        Some((time.parse::<Timestamp>().ok()?, text.to_owned()))
    };
    let mut lines: Vec<_> = text.lines().filter_map(parse).collect();
    lines.retain(|(at, _)| *at >= since);
    lines.sort_by_key(|(at, _)| *at);
    lines
}

fn not_found(name: &str) -> ReadError {
    ReadError::Absent(format!("there is no container {name}"))
}

fn now() -> Timestamp {
    crate::time::timestamp(SystemTime::now())
}
