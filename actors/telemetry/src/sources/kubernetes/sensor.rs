//! Watches nodes, events and workloads concurrently.

mod api;
mod credentials;
mod pods;
mod watch;

use super::workloads::{Kind, Workloads};
use super::{KubernetesConfig, nodes};
use crate::sensors::reader::{Commit, Outbox};
use hale_model::signal::{Resume, Upstream};
use std::sync::Mutex;
use watch::{Resource, Watcher};

/// Reads until the future is dropped.
pub async fn run(config: KubernetesConfig, resume: Resume, commit: Commit) {
    let known = Mutex::new(nodes::Nodes::new(resume.firing.clone()));
    let watcher = |resource: Resource, version| {
        let outbox = Outbox::new(Upstream::Kubernetes, resource.name(), commit.clone());
        let workloads = resource.kind().map(|k| Workloads::new(k, &resume.firing));
        Watcher::new(resource, &config, &known, workloads, outbox, version)
    };
    let cursor = resume
        .cursor
        .as_ref()
        .and_then(|cursor| cursor.parse().ok());
    let mut nodes = watcher(Resource::Nodes, None);
    let mut events = watcher(Resource::Events, cursor);
    let [mut pods, mut deployments, mut cron_jobs] =
        Kind::ALL.map(|kind| watcher(Resource::Workloads(kind), None));
    // The nodes come first, because their addresses attribute the events.
    Box::pin(nodes.prepare()).await;
    tokio::join!(
        Box::pin(nodes.run()),
        Box::pin(events.run()),
        Box::pin(pods.run()),
        Box::pin(deployments.run()),
        Box::pin(cron_jobs.run())
    );
}
