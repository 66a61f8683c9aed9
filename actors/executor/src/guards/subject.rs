//! Resolves a step's target to a unit, a configured service and processes.

use super::Guards;
use crate::actions::process;
use hale_host::container::{Container, Engine, Reference};
use hale_host::proc::{self, Process, net};
use hale_host::{Optional, ReadError, manager, systemd};
use hale_model::ServiceName;
use hale_playbooks::effects::Target;
use serde_json::Value;

/// What a step acts on.
#[derive(Debug, Clone, Default)]
pub(super) struct Subject {
    /// Its name in messages.
    pub(super) name: String,
    pub(super) unit: Option<String>,
    pub(super) service: Option<ServiceName>,
    /// The service's configuration.
    pub(super) config: hale_host::Target,
    /// The processes, if the step addresses them directly.
    pub(super) chosen: Option<Vec<i32>>,
}

impl Subject {
    /// Returns whether the operator wants it running even after a deliberate stop.
    pub(super) fn keeps_running(&self) -> bool {
        self.config.settings.get("keep_running") == Some(&Value::Bool(true))
    }

    /// Returns the TCP port on which it listens on this host.
    pub(super) fn port(&self) -> Option<u16> {
        let url = self
            .config
            .text("health_url")
            .and_then(|u| reqwest::Url::parse(u).ok());
        let is_local = |url: &reqwest::Url| {
            let host = url.host_str().unwrap_or_default();
            host == "localhost" || host == "[::1]" || host.starts_with("127.")
        };
        match self.config.number("port") {
            Some(port) => port.try_into().ok(),
            None => url.filter(is_local)?.port_or_known_default(),
        }
    }

    /// Returns the processes of its unit or service.
    pub(super) async fn pids(&self) -> Result<Vec<i32>, ReadError> {
        // A step may address another unit than the service's own, or none.
        let mut target = self.config.clone();
        target
            .settings
            .insert("unit".into(), self.unit.clone().into());
        Ok(Box::pin(manager::locate(&target)).await?.pids)
    }

    /// Returns its container, if it has one.
    pub(super) async fn container(&self) -> Result<Option<Container>, ReadError> {
        match Reference::of(&self.config) {
            Some(reference) => reference.inspect().await.optional(),
            None => Ok(None),
        }
    }

    /// Returns the processes that the step acts on.
    pub(super) async fn affected_pids(&self) -> Result<Vec<i32>, ReadError> {
        match &self.chosen {
            Some(chosen) => Ok(chosen.clone()),
            None => self.pids().await,
        }
    }

    /// Returns whether it is known to have no process.
    pub(super) async fn has_crashed(&self) -> Result<bool, ReadError> {
        let processes = proc::existing(&self.affected_pids().await?)?;
        Ok(match self.port().filter(|_| self.unit.is_none()) {
            _ if processes.iter().any(Process::is_running) => false,
            // Without root, the process behind another user's port cannot be found.
            Some(port) => net::listeners_on(port)?.is_empty(),
            None => self.unit.is_some() || self.config.text("pid_file").is_some(),
        })
    }
}

/// Returns a unit's name without its type.
pub(crate) fn stem(unit: &str) -> &str {
    let kinds = [".service", ".timer", ".socket", ".path"];
    let mut stems = kinds.iter().filter_map(|kind| unit.strip_suffix(kind));
    stems.next().unwrap_or(unit)
}

impl Guards<'_> {
    pub(super) async fn subject(&self, target: &Target) -> Result<Subject, ReadError> {
        let chosen = match target {
            Target::Unit(unit) => return Ok(self.of_unit(unit)),
            Target::Service => return Ok(self.own()),
            Target::Watched(service) => return Ok(self.of_service(service)),
            Target::Container(program, name) => return Ok(self.of_container(program, name)),
            Target::Supervised(_, name) => {
                return Ok(Subject {
                    name: name.clone(),
                    unit: None,
                    ..self.own()
                });
            }
            // The incident's service is the most likely target, so its guards apply.
            Target::Unknown => return Ok(self.own()),
            Target::Pids(pids) => pids.clone(),
            Target::Named(name) => process::named(name)?,
            Target::Matching(matching) => process::matching(matching, self.env).await,
        };
        let own = self.own();
        let own_pids = own.pids().await?;
        let units = proc::each(&chosen, |pid| proc::of(pid).unit())?;
        let owner = match units.into_iter().flatten().next() {
            _ if chosen.iter().any(|pid| own_pids.contains(pid)) => own,
            Some(unit) => self.of_unit(&unit),
            None => Subject::default(),
        };
        let name = match chosen.first() {
            Some(pid) if owner.service.is_none() => format!("process {pid}"),
            _ => owner.name.clone(),
        };
        Ok(Subject {
            name,
            chosen: Some(chosen),
            ..owner
        })
    }

    pub(super) fn own(&self) -> Subject {
        let service = self.intent.plan.service.as_ref();
        service
            .map(|name| self.of_service(name))
            .unwrap_or_default()
    }

    pub(super) fn of_service(&self, service: &ServiceName) -> Subject {
        let mut config = hale_host::Target::default();
        config
            .settings
            .extend(self.services.get(service).cloned().unwrap_or_default());
        config
            .settings
            .insert("name".into(), service.as_str().into());
        let unit = config.text("unit").map(str::to_owned);
        Subject {
            name: unit.clone().unwrap_or_else(|| service.to_string()),
            unit: unit.filter(|_| systemd::is_booted()),
            service: Some(service.clone()),
            config,
            chosen: None,
        }
    }

    /// A container belongs to the service that names it, or else to the incident's.
    fn of_container(&self, program: &str, name: &str) -> Subject {
        let services = self.intent.plan.service.iter().chain(self.services.keys());
        let mut all = services.map(|service| self.of_service(service));
        let owner = all.find(|subject| subject.config.text("container") == Some(name));
        let mut subject = owner.unwrap_or_else(|| self.own());
        (subject.name, subject.unit) = (name.to_owned(), None);
        if let Some(engine) = Engine::named(program.trim_start_matches("/usr/bin/")) {
            let settings = &mut subject.config.settings;
            settings.insert("container".into(), name.into());
            settings.insert("container_engine".into(), engine.as_str().into());
        }
        subject
    }

    /// A timer or socket belongs to the service whose unit has the same stem.
    pub(super) fn of_unit(&self, unit: &str) -> Subject {
        let has_unit = |name: &&ServiceName| {
            let configured = self
                .services
                .get(*name)
                .and_then(|f| f.get("unit")?.as_str());
            configured.is_some_and(|other| stem(other) == stem(unit))
        };
        let own = self.intent.plan.service.iter();
        let service = own.chain(self.services.keys()).find(has_unit);
        Subject {
            name: unit.to_owned(),
            unit: Some(unit.to_owned()).filter(|_| systemd::is_booted()),
            ..service
                .map(|name| self.of_service(name))
                .unwrap_or_default()
        }
    }
}
