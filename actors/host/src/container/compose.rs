//! A container's place in a Compose project, from its labels.

use super::Container;
use super::state::text;
use crate::proc::namespace::Network;
use crate::proc::{self, net};
use serde_json::Value;
use std::path::PathBuf;

/// A service of a Compose project.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    project: String,
    service: String,
    depends_on: Vec<String>,
    /// The directory of its project's files.
    pub directory: Option<PathBuf>,
}

impl Member {
    /// Returns the name of its Compose project.
    pub fn project(&self) -> &str {
        &self.project
    }

    pub(super) fn parse(labels: &Value) -> Option<Self> {
        let label = |name: &str| text(&labels[format!("com.docker.compose.{name}")]);

        // An image that Compose has built passes on the other labels, but not this one.
        label("config-hash")?;

        // Each item has the form `db:service_started:false`.
        let items = label("depends_on")
            .into_iter()
            .flat_map(|all| all.split(','));
        let names = items.filter_map(|item| item.split(':').next());
        Some(Self {
            project: label("project")?.into(),
            service: label("service")?.into(),
            depends_on: names.map(str::to_owned).collect(),
            directory: label("project.working_dir").map(PathBuf::from),
        })
    }

    /// Returns whether a container with these labels waits for it to exit with status 0.
    pub(super) fn is_awaited_by(&self, labels: &Value) -> bool {
        let condition = format!("{}:service_completed_successfully", self.service);
        let items = text(&labels["com.docker.compose.depends_on"]).unwrap_or_default();
        labels["com.docker.compose.project"] == self.project
            && items.split(',').any(|item| item.starts_with(&condition))
    }

    /// Returns whether it declares that it needs another.
    pub fn needs(&self, other: &Self) -> bool {
        self.project == other.project && self.depends_on.contains(&other.service)
    }
}

impl Container {
    /// Returns whether it listens for the rest of its project, which needs no declared port. This blocks.
    pub(super) fn serves_its_project(&self) -> bool {
        let listens = || {
            let mut listeners = Network::of(self.pid).ok()?.run(net::listeners).ok()?;
            listeners.retain(|socket| !socket.local_address.ip().is_loopback());

            let open = proc::each(&self.pids().ok()?, |pid| proc::of(pid).descriptors()).ok()?;
            let mut own = open.iter().flatten().filter_map(|fd| fd.socket_inode());
            Some(own.any(|inode| listeners.iter().any(|socket| socket.inode == inode)))
        };
        self.compose.is_some() && listens() == Some(true)
    }
}
