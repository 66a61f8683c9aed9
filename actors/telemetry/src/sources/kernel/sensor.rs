//! Reads the kernel's reports and attributes them to services.

use super::report::{Report, Reports, Task};
use crate::config::{ContainerConfig, ServiceConfig};
use crate::sensors::{Found, Sensor, blocking, event, lock};
use hale_host::container::Reference;
use hale_host::{belonging, proc};
use hale_model::{Event, EventKind, ServiceName, Timestamp};
use std::any::Any;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::sync::{Arc, Mutex};

/// The maximum number of records per cycle. An OOM kill writes one for each process.
const MAX_RECORDS: usize = 5_000;

/// The kernel's log.
#[derive(Debug)]
pub(crate) struct Kernel {
    log: Arc<Mutex<Option<Log>>>,
    services: Vec<ServiceConfig>,
    containers: Vec<ContainerConfig>,
}

#[derive(Debug)]
struct Log {
    file: File,
    reports: Reports,
}

impl Kernel {
    /// Starts at the end of the log. If that is unreadable, as in a container, there are no events.
    pub(crate) fn new(services: Vec<ServiceConfig>, containers: Vec<ContainerConfig>) -> Self {
        let file = proc::kernel_log::open().inspect_err(
            |e| tracing::info!(error = %e, "kernel log is not readable; kernel events are disabled"),
        );
        let reports = Reports::default();
        Self {
            log: Arc::new(Mutex::new(file.ok().map(|file| Log { file, reports }))),
            services,
            containers,
        }
    }

    /// Returns the service of a container, if it is watched.
    async fn service_of_container(&self, id: &str) -> Option<ServiceName> {
        if self.containers.is_empty() {
            return None;
        }
        let reference = Reference {
            engine: None,
            name: id.to_owned(),
        };
        let container = reference.inspect().await.ok()?;
        let mut watched = self.containers.iter();
        let own = watched.find(|c| container.is_named(&c.container.name))?;
        Some(own.service.clone())
    }

    /// Returns the service of a process outside containers. Any user can choose a process's name,
    /// so it counts only if the control group cannot decide.
    fn service_of(&self, task: &Task) -> Option<ServiceName> {
        let group = task.group.as_deref().unwrap_or_default();
        let all = || self.services.iter();
        let mut namesakes = all().filter(|s| s.has_process(&task.name));
        let Some(unit) = belonging::unit_of_group(group) else {
            // With cgroup v1, a unit without memory accounting shares the group of its slice.
            let is_shared = matches!(group.rsplit(['/', '.']).next(), Some("" | "slice"));
            return namesakes
                .find(|s| is_shared || s.unit.is_none())
                .map(|s| s.name.clone());
        };
        let stem = unit.strip_suffix(".service");
        let owns = |s: &&ServiceConfig| {
            s.unit
                .as_deref()
                .is_some_and(|own| own == unit || Some(own) == stem)
        };
        match all()
            .find(owns)
            .or_else(|| namesakes.find(|s| s.unit.is_none()))
        {
            Some(service) => Some(service.name.clone()),
            // The systemd sensor gives a failed unit the same name, so both reach one incident.
            None => ServiceName::new(stem?).ok(),
        }
    }
}

#[async_trait::async_trait]
impl Sensor for Kernel {
    async fn read(&mut self, at: Timestamp) -> Found {
        let reports = blocking(&self.log, |log| log.as_mut().map(Log::drain)).await;
        let mut found = Found::default();
        if lock(&self.log).is_none() {
            let cause =
                "the file is not readable; run the node as root, or set `telemetry.kernel = false`";
            let status = hale_model::SourceStatus::failing("kernel", "/dev/kmsg", cause);
            found.status.push(status);
        }
        let mut inspected = BTreeMap::<String, Option<ServiceName>>::new();
        for report in reports.flatten().unwrap_or_default() {
            let task = report.task.as_ref();
            let service = match task.and_then(|task| container_id(task.group.as_deref()?)) {
                Some(id) => {
                    if !inspected.contains_key(id) {
                        inspected.insert(id.to_owned(), self.service_of_container(id).await);
                    }
                    inspected.get(id).cloned().flatten()
                }
                None => task.and_then(|task| self.service_of(task)),
            };
            let new = kernel_event(at, service.as_ref(), &report);
            let is_same = |e: &&mut Event| e.template == new.template && e.service == new.service;
            match found.events.iter_mut().find(is_same) {
                Some(same) => same.count += 1,
                None => found.events.push(new),
            }
        }
        found
    }

    /// Continues at the previous position in the kernel log.
    fn inherit(&mut self, previous: &mut dyn Any) {
        let Some(previous) = previous.downcast_ref::<Self>() else {
            return;
        };
        self.log = Arc::clone(&previous.log);
    }
}

fn kernel_event(at: Timestamp, service: Option<&ServiceName>, report: &Report) -> Event {
    let of_kind = |kind| event(at, kind, service, report.level, &report.message, "kernel");
    match report.task.as_ref().filter(|task| task.is_oom_killed) {
        Some(task) => {
            let event = of_kind(EventKind::ProcessOomKilled);
            event
                .with("process", task.name.as_str())
                .with("pid", task.pid)
        }
        None => of_kind(EventKind::Kernel),
    }
}

impl Log {
    /// Reads the pending records. `EPIPE` means that some were overwritten before they were read.
    fn drain(&mut self) -> Vec<Report> {
        let mut reports = Vec::new();
        let mut buffer = [0; 8_192];
        for _ in 0..MAX_RECORDS {
            match self.file.read(&mut buffer) {
                Ok(0) => break,
                Ok(n) => reports.extend(self.reports.push(&String::from_utf8_lossy(&buffer[..n]))),
                Err(e)
                    if matches!(
                        e.kind(),
                        io::ErrorKind::BrokenPipe | io::ErrorKind::Interrupted
                    ) => {}
                Err(_) => break,
            }
        }
        for task in reports.iter_mut().filter_map(|report| report.task.as_mut()) {
            task.group = task.group.take().or_else(|| live_group(task));
        }
        reports
    }
}

/// Returns the ID of the container that has a control group, whether systemd or the engine created
/// the group. Groups below a unit are not considered, because its user may name them.
fn container_id(group: &str) -> Option<&str> {
    let name = match belonging::unit_of_group(group) {
        Some(unit) => unit.strip_suffix(".scope")?,
        None => group.split('/').nth(2)?,
    };
    let id = name.rsplit('-').next()?;
    (id.len() == 64 && id.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(id)
}

/// Returns the control group of a process that still exists.
fn live_group(task: &Task) -> Option<String> {
    let process = proc::of(task.pid);
    process.stat().ok().filter(|p| p.is_named(&task.name))?;
    process.systemd_group().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sensor() -> Kernel {
        let service = |name: &str, process: &str, unit: Option<&str>| ServiceConfig {
            name: ServiceName::new(name).unwrap(),
            processes: vec![process.into()],
            unit: unit.map(Into::into),
        };
        Kernel {
            log: Arc::new(Mutex::new(None)),
            containers: vec![],
            services: vec![
                service("db", "postgres", Some("postgresql@15-main.service")),
                service("store", "java", Some("shop.service")),
                service("worker", "celery", None),
            ],
        }
    }

    /// The system's root is not `/` in a container without a cgroup namespace.
    fn root() -> String {
        let init = proc::of(1).systemd_group().unwrap_or_default();
        init.trim_end_matches("/init.scope")
            .trim_end_matches('/')
            .to_owned()
    }

    #[test]
    fn a_container_is_found_with_either_cgroup_driver() {
        let (root, id) = (root(), "1f".repeat(32));
        for (group, is_container) in [
            (format!("{root}/system.slice/docker-{id}.scope"), true),
            (
                format!("{root}/machine.slice/libpod-{id}.scope/container"),
                true,
            ),
            (format!("/docker/{id}"), true),
            (format!("/libpod_parent/libpod-{id}"), true),
            (
                format!("{root}/system.slice/ci.service/docker-{id}.scope"),
                false,
            ),
            (format!("{root}/user.slice/session-3.scope"), false),
        ] {
            assert_eq!(
                container_id(&group),
                is_container.then_some(&*id),
                "{group}"
            );
        }
    }

    #[test]
    fn the_control_group_decides_before_the_name() {
        let root = root();
        for (group, name, expected) in [
            ("/system.slice/shop.service", "postgres", "store"),
            (
                "/system.slice/system-postgresql.slice/postgresql@15-main.service/a",
                "x",
                "db",
            ),
            ("/system.slice/batch.service", "java", "batch"),
            (
                "/system.slice/ci.service/system.slice/shop.service",
                "java",
                "ci",
            ),
            ("/user.slice/user-7.slice/session-3.scope", "java", ""),
            ("/system.slice/supervisor.service", "celery", "worker"),
            ("/kubepods/burstable/pod7", "java", ""),
            ("/system.slice", "java", "store"),
            ("/", "python3", ""),
        ] {
            let task = Task {
                pid: 71,
                name: name.into(),
                group: Some(format!("{root}{group}")),
                is_oom_killed: true,
            };
            let service = sensor().service_of(&task).map(|s| s.to_string());
            assert_eq!(service.unwrap_or_default(), expected, "{group}");
        }
    }

    #[test]
    fn an_oom_kill_names_its_process() {
        let sample = EventKind::ProcessOomKilled.spec().samples[0];
        let report = Reports::default().push(&format!("3,812,5140900,-;{sample}"));
        let killed = kernel_event(Timestamp::default(), None, &report.unwrap());
        assert_eq!(killed.check_against_kind(), Ok(()));
        assert_eq!(killed.fields["process"], "postgres");
        assert_eq!(killed.fields["pid"], 4711);
    }

    #[tokio::test]
    async fn an_unreadable_kernel_log_yields_no_events() {
        assert!(
            sensor()
                .read(Timestamp::from_secs(1))
                .await
                .events
                .is_empty()
        );
    }
}
