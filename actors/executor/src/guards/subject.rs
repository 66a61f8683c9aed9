//! Resolves a step's target to a unit, a configured service and processes.

use super::{Guards, blocking, output, process, units};
use hale_host::belonging::{self, PidFile};
use hale_host::systemd;
use hale_model::ServiceName;
use hale_playbooks::effects::Target;
use serde_json::Value;
use std::collections::BTreeMap;

/// What a step acts on.
#[derive(Debug, Clone, Default)]
pub(super) struct Subject {
    /// Its name in messages.
    pub(super) name: String,
    pub(super) unit: Option<String>,
    pub(super) service: Option<ServiceName>,
    /// The service's configuration.
    pub(super) facts: BTreeMap<String, Value>,
    /// The processes, if the step addresses them directly.
    pub(super) chosen: Option<Vec<i32>>,
}

impl Subject {
    pub(super) fn fact(&self, name: &str) -> Option<&str> {
        self.facts.get(name)?.as_str()
    }

    /// Returns whether the operator wants it running even after a deliberate stop.
    pub(super) fn keeps_running(&self) -> bool {
        self.facts.get("keep_running") == Some(&Value::Bool(true))
    }

    /// Returns the TCP port on which it listens on this host.
    pub(super) fn port(&self) -> Option<u64> {
        let url = self
            .fact("health_url")
            .and_then(|u| reqwest::Url::parse(u).ok());
        let is_local = |url: &reqwest::Url| {
            let host = url.host_str().unwrap_or_default();
            host == "localhost" || host == "[::1]" || host.starts_with("127.")
        };
        let of_url = || Some(url.filter(is_local)?.port_or_known_default()?.into());
        self.facts
            .get("port")
            .and_then(Value::as_u64)
            .or_else(of_url)
    }
}

impl Guards<'_> {
    pub(super) async fn subject(&self, target: &Target) -> Subject {
        let chosen = match target {
            Target::Unit(unit) => return self.of_unit(unit),
            Target::Service => return self.own(),
            Target::Supervised(_, name) | Target::Container(_, name) => {
                return Subject {
                    name: name.clone(),
                    unit: None,
                    ..self.own()
                };
            }
            // The incident's service is the most likely target, so its guards apply.
            Target::Unknown => return self.own(),
            Target::Pids(pids) => pids.clone(),
            Target::Named(name) => process::named(name),
            Target::Matching(matching) => process::matching(matching, self.env).await,
        };
        let own = self.own();
        let own_pids = self.pids(&own).await;
        let owner = match chosen.iter().find_map(|pid| process::unit_of(*pid)) {
            _ if chosen.iter().any(|pid| own_pids.contains(pid)) => own,
            Some(unit) => self.of_unit(&unit),
            None => Subject::default(),
        };
        let name = match chosen.first() {
            Some(pid) if owner.service.is_none() => format!("process {pid}"),
            _ => owner.name.clone(),
        };
        Subject {
            name,
            chosen: Some(chosen),
            ..owner
        }
    }

    fn own(&self) -> Subject {
        let service = self.intent.plan.service.as_ref();
        service
            .map(|name| self.of_service(name))
            .unwrap_or_default()
    }

    fn of_service(&self, service: &ServiceName) -> Subject {
        let facts = self.services.get(service).cloned().unwrap_or_default();
        let unit = facts.get("unit").and_then(Value::as_str).map(str::to_owned);
        Subject {
            name: unit.clone().unwrap_or_else(|| service.to_string()),
            unit: unit.filter(|_| systemd::is_booted()),
            service: Some(service.clone()),
            facts,
            chosen: None,
        }
    }

    /// A timer or socket belongs to the service whose unit has the same stem.
    pub(super) fn of_unit(&self, unit: &str) -> Subject {
        let is_its = |name: &&ServiceName| {
            let configured = self
                .services
                .get(*name)
                .and_then(|f| f.get("unit")?.as_str());
            configured.is_some_and(|other| units::stem(other) == units::stem(unit))
        };
        let own = self.intent.plan.service.iter();
        let service = own.chain(self.services.keys()).find(is_its);
        Subject {
            name: unit.to_owned(),
            unit: Some(unit.to_owned()).filter(|_| systemd::is_booted()),
            ..service
                .map(|name| self.of_service(name))
                .unwrap_or_default()
        }
    }

    /// Returns the processes of the subject's unit or service.
    pub(super) async fn pids(&self, subject: &Subject) -> Vec<i32> {
        if let Some(unit) = subject.unit.clone() {
            let of_unit = move || {
                process::pids()
                    .filter(|p| process::is_in_unit(*p, &unit))
                    .collect()
            };
            return blocking(of_unit).await.unwrap_or_default();
        }
        let file = subject.fact("pid_file").map(str::to_owned);
        let mut listeners = vec![];
        if let Some(port) = subject.port() {
            let filter = format!("sport = :{port}");
            let listed = output(&["ss", "-Hltnp", &filter], &self.stop).await;
            let listed = listed.unwrap_or_default();
            let pid = |rest: &str| rest.split(',').next()?.parse::<i32>().ok();
            listeners.extend(listed.split("pid=").skip(1).filter_map(pid));
        }
        let read = move || PidFile::read(file?).ok();
        blocking(move || belonging::without_unit(read().as_ref(), listeners).unwrap_or_default())
            .await
            .unwrap_or_default()
    }
}
