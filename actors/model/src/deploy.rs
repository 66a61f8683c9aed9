//! A deploy that its author has announced. `docs/deploys.md` describes its course.

use crate::ledger::{MAINTENANCE_SCHEMA, Window, WindowEnd};
use crate::{HostName, IncidentId, ServiceName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The schema of a [`Deploy`].
pub const DEPLOY_SCHEMA: &str = "hale.deploy.v1";
/// The playbook that undoes a deploy. It is the only one that runs within the deploy's window.
pub const UNDO_PLAYBOOK: &str = "deploy_undo";
/// The variable in which a deploy's command gets the ID, by which Hale recognizes its processes.
pub const ID_VARIABLE: &str = "HALE_DEPLOY_ID";
/// The most services that one deploy names.
pub const MAX_SERVICES: usize = 16;
/// The longest time for each of a deploy's steps, its start and its watch.
pub const MAX_PERIOD: Duration = Duration::from_hours(6);
/// The time that a deploy's window leaves for the undo.
pub const UNDO_TIMEOUT: Duration = Duration::from_mins(10);

/// How far a deploy has come. The last 4 are results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeployState {
    /// Its author's steps run.
    Running,
    /// Hale watches the release.
    Watching,
    /// It has failed, and Hale takes it back.
    Undoing,
    /// The release works.
    Works,
    /// It failed, and the earlier version works.
    Undone,
    /// It failed, and Hale could not take it back.
    NotUndone,
    /// It was not ended in time, so Hale has neither judged nor undone it.
    Expired,
}

impl DeployState {
    /// Returns whether the deploy has no result yet.
    pub const fn is_open(self) -> bool {
        matches!(self, Self::Running | Self::Watching | Self::Undoing)
    }

    /// Returns what follows "the deploy" in a sentence.
    pub const fn predicate(self) -> &'static str {
        match self {
            Self::Running => "has begun",
            Self::Watching => "is being watched",
            Self::Undoing => "is being undone",
            Self::Works => "works",
            Self::Undone => "failed and was undone",
            Self::NotUndone => "failed and was not undone",
            Self::Expired => "expired and was not undone",
        }
    }
}

/// A deploy on one host. It is the body of a `deploy` audit entry, which that host
/// writes at the beginning and again with the result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Deploy {
    /// Always `hale.deploy.v1`.
    pub schema: String,
    /// Its ID, which is also that of its maintenance window.
    pub id: String,
    /// The host.
    pub host: HostName,
    /// The service.
    pub service: ServiceName,
    /// The further services that its author named.
    #[serde(default)]
    pub other_services: Vec<ServiceName>,
    /// Whether it has no steps, and returns to the previous release on request.
    #[serde(default)]
    pub is_return: bool,
    /// The authenticated name of its author.
    pub by: String,
    /// The name that its author gave, which nothing verifies.
    pub claimed_name: Option<String>,
    /// The commit or version that its author named, or else that of the service's checkout.
    pub commit: Option<String>,
    /// Whether its author has forbidden an undo.
    pub is_irreversible: bool,
    /// Its stage or result.
    pub state: DeployState,
    /// When it reached that state.
    pub at: Timestamp,
    /// When it began.
    pub started_at: Timestamp,
    /// When it expires unless its author has ended it.
    pub expires_at: Timestamp,
    /// How long the release may take to respond.
    pub start_timeout_seconds: u64,
    /// How long it must work from then on.
    pub watch_seconds: u64,
    /// The exit code of its command, once that has ended.
    pub command_exit: Option<u8>,
    /// If it has failed, when its steps ended.
    pub failed_at: Option<Timestamp>,
    /// When the earlier version worked again.
    pub recovered_at: Option<Timestamp>,
    /// How it failed, or why it expired.
    pub error: Option<String>,
    /// Why it was not undone.
    pub obstacle: Option<String>,
    /// Up to 20 of the changes that it made.
    pub changes: Vec<String>,
    /// Up to 20 changes from its time that the undo has left as they are.
    #[serde(default)]
    pub left: Vec<String>,
    /// The images, networks and containers that it had deleted, and that Hale has created again.
    #[serde(default)]
    pub recreated: Vec<String>,
    /// Whether the node waits for the author's own undo command.
    #[serde(default)]
    pub awaits_undo_command: bool,
    /// The exit code of that command, once it has ended.
    #[serde(default)]
    pub undo_exit: Option<u8>,
    /// The requests that access logs showed during the watch.
    pub requests: u32,
    /// What Hale could not judge, and what else its author should know.
    pub warnings: Vec<String>,
    /// What Hale is waiting for, while it has no result.
    pub progress: Option<String>,
    /// The incident under which the run of its undo is recorded.
    pub incident: Option<IncidentId>,
}

/// Whether Hale could undo a deploy that began now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeployCheck {
    /// The host.
    pub host: HostName,
    /// The services.
    pub services: Vec<ServiceName>,
    /// Whether there is no obstacle. What the deploy then does can still raise one, as a migration does.
    pub can_undo: bool,
    /// Why it could not.
    pub obstacles: Vec<String>,
    /// What else the author should know before the first step.
    pub warnings: Vec<String>,
}

impl Deploy {
    /// Returns all services that its author named.
    pub fn services(&self) -> impl Iterator<Item = &ServiceName> {
        std::iter::once(&self.service).chain(&self.other_services)
    }

    /// Returns whether Hale or the author's command has acted to take it back.
    pub fn has_undo(&self) -> bool {
        self.incident.is_some() || self.undo_exit.is_some()
    }

    /// Returns its author, with the claimed name.
    pub fn author(&self) -> String {
        match self.claimed_name.as_ref().filter(|name| **name != self.by) {
            Some(name) => format!("{name} ({})", self.by),
            None => self.by.clone(),
        }
    }

    /// Describes it in one line.
    pub fn summary(&self) -> String {
        let commit = self
            .commit
            .as_ref()
            .map(|commit| format!(" at {commit:.16}"))
            .unwrap_or_default();
        let services = Vec::from_iter(self.services().map(ServiceName::as_str)).join(", ");
        let (host, author) = (&self.host, self.author());

        if self.is_return {
            let predicate = match self.state {
                DeployState::Undone => "succeeded",
                state if state.is_open() => "is in progress",
                _ => "failed",
            };
            return format!(
                "The return of {services} on {host} to the previous release by {author} {predicate}"
            );
        }

        let predicate = match self.state {
            DeployState::Undone if !self.has_undo() => "failed and changed nothing",
            state => state.predicate(),
        };
        format!("The deploy of {services}{commit} on {host} by {author} {predicate}")
    }

    /// Returns the window that holds the service's repairs and pages until the result.
    pub fn window(&self) -> Window {
        let periods = [self.start_timeout_seconds, self.watch_seconds];
        let [start, watch] = periods.map(|seconds| Duration::from_secs(seconds).min(MAX_PERIOD));
        Window {
            schema: MAINTENANCE_SCHEMA.into(),
            id: self.id.clone(),
            host: Some(self.host.clone()),
            service: Some(self.service.clone()),
            by: self.by.clone(),
            reason: "deploy".into(),
            started_at: self.started_at,
            // One restart of the service begins the watch again.
            until: self.expires_at.plus(start + 2 * watch + UNDO_TIMEOUT),
            ended: (!self.state.is_open()).then(|| WindowEnd {
                by: self.by.clone(),
                at: self.at,
            }),
        }
    }
}
