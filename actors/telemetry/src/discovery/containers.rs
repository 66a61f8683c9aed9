//! Finds the containers that are servers and that nothing but their engine manages.

use hale_host::container::{self, Container, Engine, Reference, State};
use hale_host::{Optional, ReadError, proc};
use hale_model::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// The maximum number of discovered containers.
pub const MAX_CONTAINERS: usize = 32;
/// A container that was stopped or removed is forgotten after this time, unless it is back.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(60);
/// How often Podman is run while the same containers are running.
const PODMAN_INTERVAL: Duration = Duration::from_secs(300);

/// A discovered container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Known {
    /// The name of its service, which does not change.
    pub service: String,
    /// Its name.
    pub name: String,
    /// Its engine.
    pub engine: Engine,
    /// The host's ports that lead to it.
    pub ports: BTreeSet<u16>,
    /// The pattern of its log file.
    pub log: Option<String>,
    /// Whether it was never seen to serve, so that it may be a job.
    pub may_exit: bool,
    /// Since when it is down.
    pub missing_since: Option<Timestamp>,
}

impl Known {
    fn of(container: &Container, service: String) -> Self {
        // With a pattern, the file is not taken for the service's `log_path`: it is the engine's.
        let directory = container.json_log.as_ref().and_then(|log| log.parent());
        Self {
            service,
            name: container.name.clone(),
            engine: container.engine,
            ports: container.ports.clone(),
            log: directory.map(|directory| format!("{}/*-json.log", directory.display())),
            may_exit: !container.is_server,
            missing_since: None,
        }
    }

    /// Returns the sections of a configuration file that watch it.
    pub fn sections(&self) -> Value {
        let service = self.service.as_str();
        let mut settings = json!({ "container": self.name, "container_engine": self.engine });
        if self.may_exit {
            settings["may_exit"] = true.into();
        }
        let mut sections = json!({ "services": { service: settings } });
        if let Some(path) = &self.log {
            sections["telemetry"] = json!({ "logs": [{ "path": path, "service": service }] });
        }
        sections
    }

    fn refresh(&mut self, container: &Container) {
        *self = Self {
            may_exit: self.may_exit && !container.is_server,
            ..Self::of(container, self.service.clone())
        };
    }

    fn is(&self, container: &Container) -> bool {
        self.engine == container.engine && self.name == container.name
    }
}

/// Scans the engines. An engine that does not run costs a few system calls.
#[derive(Debug, Clone, Default)]
pub struct Scanner {
    /// When Podman was last run, its monitors at that time, and its result.
    podman: Option<(Instant, Vec<i32>, Vec<Container>)>,
}

impl Scanner {
    /// Updates the known containers and adds new ones. `is_taken` tests a service's name, and
    /// `is_missed` whether a reboot has stopped it. Returns what was skipped or could not be read.
    pub fn scan(
        &mut self,
        known: &mut Vec<Known>,
        is_taken: impl Fn(&str) -> bool,
        is_missed: impl Fn(&str) -> bool,
        forget_after: Duration,
        now: Timestamp,
    ) -> Vec<String> {
        let (mut running, mut notes) = (vec![], vec![]);
        for (engine, listed) in [
            (Engine::Docker, Engine::Docker.running()),
            (Engine::Podman, self.in_podman()),
        ] {
            match listed.optional() {
                Ok(containers) => running.extend(containers.into_iter().flatten()),
                Err(error) => notes.push(format!("cannot list {engine}'s containers: {error}")),
            }
        }
        // Docker also lists those that it is about to restart.
        running.retain(|c| c.state != State::Exited && c.contains(proc::own()) != Ok(true));
        if running
            .iter()
            .any(|c| (c.is_server || c.may_be_server) && known.iter().all(|k| !k.is(c)))
        {
            let units = container::launched_by_units();
            for container in &mut running {
                container.owner = container
                    .owner
                    .take()
                    .or(units.get(&container.name).cloned());
            }
        }
        notes.extend(update(known, &running, is_taken, now));
        known.retain(|known| {
            known.missing_since.is_none_or(|since| {
                let down_for = now.since(since);
                let may_return = down_for < REPLACEMENT_TIMEOUT || is_missed(&known.service);
                down_for < forget_after && (may_return || !is_withdrawn(known))
            })
        });
        notes
    }

    fn in_podman(&mut self) -> Result<Vec<Container>, ReadError> {
        let monitors = container::podman_monitors();
        if monitors.is_empty() {
            return Ok(vec![]);
        }
        if let Some((at, before, containers)) = &self.podman
            && *before == monitors
            && at.elapsed() < PODMAN_INTERVAL
            && containers
                .iter()
                .all(|c| c.is_server || c.health != container::Health::Starting)
        {
            return Ok(containers.clone());
        }
        let containers = Engine::Podman.running()?;
        // A monitor starts before its container does.
        let is_young = |pid: &i32| {
            proc::of(*pid)
                .stat()
                .is_ok_and(|p| p.elapsed() < REPLACEMENT_TIMEOUT)
        };
        let is_complete = containers.len() >= monitors.len() || !monitors.iter().any(is_young);
        self.podman = is_complete.then(|| (Instant::now(), monitors, containers.clone()));
        Ok(containers)
    }
}

/// Returns whether a container was removed, was stopped on request or has done its job, or its engine
/// was stopped.
fn is_withdrawn(known: &Known) -> bool {
    let reference = Reference {
        engine: Some(known.engine),
        name: known.name.clone(),
    };
    let found = reference.inspect_blocking().optional();
    let is_done = |c: &Container| c.is_job || known.may_exit && c.has_finished();
    found.is_ok_and(|container| container.is_none_or(|c| c.was_stopped || is_done(&c)))
}

/// Merges the running containers into the known ones, and returns why some are skipped.
fn update(
    known: &mut Vec<Known>,
    running: &[Container],
    is_taken: impl Fn(&str) -> bool,
    now: Timestamp,
) -> Vec<String> {
    known.retain_mut(|known| {
        match running.iter().find(|container| known.is(container)) {
            Some(container) if container.owner.is_some() || container.is_job => return false,
            Some(container) => known.refresh(container),
            None => known.missing_since = known.missing_since.or(Some(now)),
        }
        !is_taken(&known.service)
    });
    let mut notes = vec![];
    for container in running.iter().filter(|c| !c.is_job) {
        let name = &container.name;
        if known.iter().any(|known| known.is(container)) {
            continue;
        } else if let Some(owner) = &container.owner {
            notes.push(format!("skipped the container {name}: {owner} manages it"));
        } else if !container.is_server && !container.may_be_server {
            let why = "it may be a job; configure it to have it watched";
            notes.push(format!("skipped the container {name}: {why}"));
        } else {
            let is_free = |s: &String| !is_taken(s) && known.iter().all(|k| k.service != *s);
            let names = [name.clone(), format!("{name}-{}", container.engine)];
            let service = names.into_iter().find(is_free);
            known.extend(service.map(|service| Known::of(container, service)));
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(name: &str) -> Container {
        Container {
            name: name.into(),
            state: State::Running,
            is_server: true,
            ..Container::default()
        }
    }

    #[test]
    fn only_servers_without_an_owner_are_discovered_and_they_stay_known_while_down() {
        let running = [
            server("shop"),
            server("redis"),
            Container {
                is_job: true,
                ..server("migrate")
            },
            Container {
                is_server: false,
                ..server("backup")
            },
            Container {
                owner: Some("wiki.service".into()),
                ..server("wiki")
            },
        ];
        let (mut known, at) = (vec![], Timestamp::from_secs);
        let notes = update(&mut known, &running, |name| name == "redis", at(0));
        assert!(
            notes.len() == 2 && notes[1].ends_with("wiki.service manages it"),
            "{notes:?}"
        );
        update(&mut known, &running[1..], |name| name == "redis", at(10));
        let found = Vec::from_iter(known.iter().map(|k| (k.service.as_str(), k.missing_since)));
        assert_eq!(found, [("shop", Some(at(10))), ("redis-docker", None)]);
    }
}
