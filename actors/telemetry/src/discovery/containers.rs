//! Finds the containers that are servers and that nothing but their engine manages.

mod labels;

pub use labels::LabeledCheck;

use hale_host::container::{self, Container, Engine, Reference, Role, State};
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
/// A deploy runs the old and the new container together for at most this long.
const MAX_OVERLAP: Duration = Duration::from_secs(600);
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
    /// What its successors will have in common with it.
    pub role: Option<Role>,
    /// When its service was discovered.
    pub found_at: Timestamp,
    /// Its engine.
    pub engine: Engine,
    /// The host's ports that lead to it.
    pub ports: BTreeSet<u16>,
    /// The pattern of its log file.
    pub log: Option<String>,
    /// The check that its labels describe.
    pub check: Option<LabeledCheck>,
    /// Whether it was never seen to serve, so that it may be a job.
    pub may_exit: bool,
    /// Since when it is down.
    pub missing_since: Option<Timestamp>,
}

impl Known {
    fn of(container: &Container, service: String, found_at: Timestamp) -> Self {
        // With a pattern, the file is not taken for the service's `log_path`: it is the engine's.
        let directory = container.json_log.as_ref().and_then(|log| log.parent());
        Self {
            service,
            name: container.name.clone(),
            role: container.role.clone(),
            found_at,
            engine: container.engine,
            ports: container.ports.clone(),
            log: directory.map(|directory| format!("{}/*-json.log", directory.display())),
            check: LabeledCheck::of(container).and_then(Result::ok),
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
            sections["telemetry"]["logs"] = json!([{ "path": path, "service": service }]);
        }
        if let Some(check) = &self.check {
            sections["telemetry"]["health"] = json!([check.section(service)]);
        }
        sections
    }

    fn refresh(&mut self, container: &Container) {
        *self = Self {
            may_exit: self.may_exit && !container.is_server,
            ..Self::of(container, self.service.clone(), self.found_at)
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
    /// The main processes of the running containers that may get a successor.
    replaceable: Vec<i32>,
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
        let replaceable = running.iter().filter(|c| c.role.is_some() && c.pid > 0);
        self.replaceable = replaceable.map(|container| container.pid).collect();

        notes.extend(update(known, &running, is_taken, now));
        follow_successors(known, is_withdrawn, now);
        known.retain(|known| {
            known.missing_since.is_none_or(|since| {
                let down_for = now.since(since);
                let may_return = down_for < REPLACEMENT_TIMEOUT || is_missed(&known.service);
                down_for < forget_after && (may_return || !is_withdrawn(known))
            })
        });
        notes
    }

    /// Returns whether a container may be replaced under another name.
    pub fn has_replaceable(&self) -> bool {
        !self.replaceable.is_empty()
    }

    /// Returns whether one of those has ended since the last scan. This starts no program.
    pub fn has_lost_one(&self) -> bool {
        let runs = |pid: &i32| proc::of(*pid).stat().is_ok_and(|p| p.is_running());
        !self.replaceable.iter().all(runs)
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

/// Moves each service whose container is down to the one that has replaced it.
///
/// A deploy starts the new container after the old one has ended, or shortly before it stops that.
/// Any other container with the same role is a replica, and must not hide the failure of this one.
fn follow_successors(
    known: &mut Vec<Known>,
    is_withdrawn: impl Fn(&Known) -> bool,
    now: Timestamp,
) {
    let succeeds = |new: &Known, old: &Known| {
        let is_alike = old.role.is_some() && (&new.role, new.engine) == (&old.role, old.engine);
        let Some(ended_at) = old
            .missing_since
            .filter(|_| is_alike && new.missing_since.is_none())
        else {
            return false;
        };
        let is_recent = new.found_at > old.found_at && now.since(new.found_at) < MAX_OVERLAP;
        new.found_at >= ended_at || is_recent && is_withdrawn(old)
    };
    let pair = |all: &[Known]| {
        let successor = |old| all.iter().position(|new| succeeds(new, old));
        all.iter()
            .enumerate()
            .find_map(|(at, old)| Some((at, successor(old)?)))
    };

    while let Some((old, new)) = pair(known) {
        known[old] = Known {
            service: known[old].service.clone(),
            found_at: known[old].found_at,
            ..known[new].clone()
        };
        known.remove(new);
    }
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
        if let Some(Err(why)) = LabeledCheck::of(container) {
            notes.push(format!("ignored the label hale.watch.url of {name}: {why}"));
        }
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
            let lasting = container
                .role
                .as_ref()
                .and_then(|role| role.lasting_name(name));
            let service = lasting
                .map(str::to_owned)
                .into_iter()
                .chain(names)
                .find(is_free);
            known.extend(service.map(|service| Known::of(container, service, now)));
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

    /// Returns the services and their containers after scans that are 1 min apart.
    fn after(scans: &[&[&str]], is_stop_requested: bool) -> Vec<String> {
        let release = |version: &&str| Container {
            role: Some(Role::Kamal("app-web".into())),
            ..server(&format!("app-web-{version}"))
        };
        let mut known = vec![];
        for (minute, running) in (0..).zip(scans) {
            let now = Timestamp::from_secs(60 * minute);
            update(
                &mut known,
                &Vec::from_iter(running.iter().map(release)),
                |_| false,
                now,
            );
            follow_successors(&mut known, |_| is_stop_requested, now);
        }
        Vec::from_iter(known.iter().map(|k| format!("{}={}", k.service, k.name)))
    }

    #[test]
    fn a_service_follows_the_container_that_replaces_its_own() {
        let followed = ["app-web=app-web-b"];
        assert_eq!(after(&[&["a"], &["b"]], true), followed);
        assert_eq!(after(&[&["a"], &["a", "b"], &["b"]], true), followed);
        assert_eq!(after(&[&["a"], &[], &["b"]], false), followed);
    }

    #[test]
    fn a_replica_does_not_take_the_place_of_one_that_fails_or_is_stopped() {
        let both = ["app-web=app-web-a", "app-web-b=app-web-b"];
        assert_eq!(after(&[&["a"], &["a", "b"], &["b"]], false), both);
        assert_eq!(after(&[&["a", "b"], &["b"]], true), both);
    }
}
