//! Watches nodes and events concurrently.

mod api;
mod credentials;
mod pods;
mod watch;

use super::{KubernetesConfig, nodes};
use crate::sensors::reader::{Commit, Outbox};
use hale_model::signal::{Resume, Upstream};
use std::sync::Mutex;
use watch::{Resource, Watcher};

/// Reads until the future is dropped.
pub async fn run(config: KubernetesConfig, resume: Resume, commit: Commit) {
    let known = Mutex::new(nodes::Nodes::new(resume.firing));
    let watcher = |resource: Resource, version| {
        let outbox = Outbox::new(Upstream::Kubernetes, resource.name(), commit.clone());
        Watcher::new(resource, &config, &known, outbox, version)
    };
    let cursor = resume.cursor.and_then(|cursor| cursor.parse().ok());
    let mut nodes = watcher(Resource::Nodes, None);
    let mut events = watcher(Resource::Events, cursor);
    // The nodes come first, because their addresses attribute the events.
    Box::pin(nodes.prepare()).await;
    tokio::join!(Box::pin(nodes.run()), Box::pin(events.run()));
}
