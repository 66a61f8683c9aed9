//! Reads the connections of this host's services: often after a change, and then once a minute.

use super::edges::Edges;
use crate::Context;
use hale_config::Config;
use hale_facts::connections::{self, Connections};
use hale_facts::facts::Facts;
use hale_host::proc::net;
use hale_model::ServiceName;
use hale_model::map::Source;
use hale_model::sync::lock;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

const FIRST_INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_secs(60);
/// Watching for short connections costs more, so it follows a change and is otherwise this rare.
const WATCH_INTERVAL: Duration = Duration::from_secs(600);
const WATCH_AFTER_CHANGE: Duration = Duration::from_secs(45);
const MAX_HOST_ADDRESSES: usize = 64;

impl Context {
    pub(crate) async fn sample_connections(self: Arc<Self>) {
        let mut reloads = self.deps.config.subscribe();
        let (mut changed_at, mut watched_at) = (Instant::now(), Instant::now());
        let mut pause = Duration::ZERO;
        loop {
            // The first sample does not wait, so that lasting connections are known at once.
            let watches = !pause.is_zero()
                && (changed_at.elapsed() < WATCH_AFTER_CHANGE
                    || watched_at.elapsed() >= WATCH_INTERVAL);
            if watches {
                watched_at = Instant::now();
            }
            Box::pin(self.sample_services(watches, pause)).await;
            pause = (changed_at.elapsed() / 3).clamp(FIRST_INTERVAL, MAX_INTERVAL);
            match tokio::time::timeout(pause, reloads.changed()).await {
                Ok(Ok(())) => (changed_at, pause) = (Instant::now(), Duration::ZERO),
                Ok(Err(_)) => return,
                Err(_) => {}
            }
        }
    }

    async fn sample_services(&self, watches: bool, elapsed: Duration) {
        let config = self.deps.config.current();
        let names = config.local_services();
        let facts = Vec::from_iter(names.iter().map(|name| self.facts_with_port(&config, name)));
        let found = match facts.is_empty() {
            true => Ok(vec![]),
            false => connections::read(&facts, watches).await,
        };
        let found = found
            .inspect_err(|error| tracing::debug!(%error, "cannot read the services' connections"));
        let addresses = tokio::task::spawn_blocking(net::own_addresses).await;
        let mut state = lock(&self.map.state);
        if let Ok(Ok(addresses)) = addresses {
            state.addresses = addresses.into_iter().take(MAX_HOST_ADDRESSES).collect();
        }
        // Discovery may miss a service that is down, so its edges only age.
        let sampled = found.as_deref().unwrap_or_default();
        state.services.retain(|name, edges| {
            if !names.contains(name) {
                edges.age(elapsed);
                // A container is often replaced by one with another name and the same port.
                let is_taken = |at: &String| sampled.iter().any(|s| s.listens.contains(at));
                edges.listens.retain(|at| !is_taken(at));
            }
            names.contains(name) || !edges.by_address.is_empty()
        });
        if !sampled.is_empty() {
            let sites = sampled.iter().map(|found| found.sites.clone());
            state.sites = names.iter().cloned().zip(sites).collect();
        }
        for (at, name) in names.iter().enumerate() {
            let edges = state
                .services
                .entry(name.clone())
                .or_insert_with(|| self.edges_in_snapshot(name));
            edges.replace(Source::Declared, &depends_on(&config, name));
            if let Some(found) = sampled.get(at) {
                let report = self.report(name);
                if !report.is_amiss() && (report.passed_at.is_some() || !found.pids.is_empty()) {
                    edges.age(elapsed);
                }
                add(edges, found);
                for neighbor in found.neighbors.iter().filter_map(|at| names.get(*at)) {
                    edges.see(neighbor.as_str(), Source::Connection);
                }
            }
        }
        self.map.changed.notify_one();
    }

    /// A database without a unit or a check is found by its sensor's address.
    fn facts_with_port(&self, config: &Config, name: &ServiceName) -> Facts {
        let facts = self.known_good.facts(name);
        let postgres = config
            .telemetry
            .postgres
            .iter()
            .find(|p| p.service.as_ref() == Some(name) && p.url.is_none());
        let redis = config.executor.monitored.redis.get(name);
        let redis = redis.and_then(|server| hale_host::address::split(server.address()));
        let mut target = facts.target().clone();
        if let Some((host, port)) = postgres.map(|p| (p.host.as_str(), p.port)).or(redis)
            && target.number("port").is_none()
        {
            let host = if host.starts_with('/') {
                "localhost"
            } else {
                host
            };
            target.settings.insert("host".into(), host.into());
            target.settings.insert("port".into(), port.into());
        }
        facts.about(target)
    }

    fn edges_in_snapshot(&self, name: &ServiceName) -> Edges {
        let mut edges = Edges::default();
        if let Ok(Some(snapshot)) = self.known_good.store.latest(name) {
            edges.listens.clone_from(&snapshot.listens);
            for peer in &snapshot.peers {
                edges.see(peer, Source::Connection);
            }
        }
        edges
    }
}

fn add(edges: &mut Edges, found: &Connections) {
    // A service that is down keeps its addresses.
    if !found.listens.is_empty() {
        edges.listens.clone_from(&found.listens);
    }
    edges.listens.retain(|address| !address.starts_with('*'));
    edges
        .listens
        .extend(found.port.map(|port| format!("*:{port}")));
    edges.replace(Source::Upstream, &found.upstreams);
    for peer in &found.peers {
        edges.see(peer, Source::Connection);
    }
}

fn depends_on(config: &Config, name: &ServiceName) -> BTreeSet<String> {
    let settings = config.executor.services.get(name);
    let list = settings.and_then(|settings| settings.get("depends_on")?.as_array());
    list.into_iter()
        .flatten()
        .filter_map(|item| Some(item.as_str()?.to_owned()))
        .collect()
}
