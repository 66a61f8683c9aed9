//! Reads and classifies the kernel's messages.

use crate::config::ServiceConfig;
use crate::log_line::syslog_level;
use crate::sensors::{Found, Sensor, blocking, event, lock};
use hale_model::{Event, EventKind, Level, ServiceName, Timestamp};
use std::any::Any;
use std::fs::File;
use std::io::{self, Read};
use std::sync::{Arc, Mutex};

/// The maximum number of records per cycle. Only a flood exceeds it.
const MAX_RECORDS: usize = 1_000;
/// These messages are reported at any priority.
const SEVERE_PHRASES: [&str; 9] = [
    "Out of memory",
    "out of memory",
    "oom-kill",
    "I/O error",
    "EXT4-fs error",
    "Remounting filesystem read-only",
    "blocked for more than",
    "Link is Down",
    "soft lockup",
];

/// The kernel's log.
#[derive(Debug)]
pub(crate) struct Kernel {
    log: Arc<Mutex<Option<File>>>,
    services: Vec<ServiceConfig>,
}

impl Kernel {
    /// Starts at the end of the log. If that is unreadable, as in a container, there are no events.
    pub(crate) fn new(services: Vec<ServiceConfig>) -> Self {
        let log = hale_host::proc::kernel_log::open().inspect_err(
            |e| tracing::info!(error = %e, "kernel log is not readable; kernel events are disabled"),
        );
        Self {
            log: Arc::new(Mutex::new(log.ok())),
            services,
        }
    }
}

#[async_trait::async_trait]
impl Sensor for Kernel {
    async fn read(&mut self, at: Timestamp) -> Found {
        let lines = blocking(&self.log, |log| log.as_mut().map(drain).unwrap_or_default()).await;
        let mut found = Found::default();
        if lock(&self.log).is_none() {
            let cause =
                "the file is not readable; run the node as root, or set `telemetry.kernel = false`";
            let status = hale_model::SourceStatus::failing("kernel", "/dev/kmsg", cause);
            found.status.push(status);
        }
        for (level, message) in lines.unwrap_or_default() {
            let service = victim(&message, &self.services);
            let new = kernel_event(at, service, level, &message);
            match found
                .events
                .iter_mut()
                .find(|e| e.template == new.template && e.service == new.service)
            {
                Some(same) => same.count += 1,
                None => {
                    found.events.push(new);
                }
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

fn kernel_event(
    at: Timestamp,
    service: Option<&ServiceName>,
    level: Level,
    message: &str,
) -> Event {
    let of_kind = |kind| event(at, kind, service, level, message, "kernel");
    match oom_kill(message) {
        Some((pid, process)) => {
            let event = of_kind(EventKind::ProcessOomKilled);
            event.with("process", process).with("pid", pid)
        }
        None => of_kind(EventKind::Kernel),
    }
}

/// Returns the process ID and name in the OOM killer's report. The start of the message must match,
/// because other messages quote names that any user can choose.
fn oom_kill(message: &str) -> Option<(u32, &str)> {
    let (head, rest) = message.split_once("Killed process ")?;
    let heads = [
        "",
        "Out of memory: ",
        "Out of memory (oom_kill_allocating_task): ",
        "Memory cgroup out of memory: ",
    ];
    let (pid, rest) = rest.split_once(" (").filter(|_| heads.contains(&head))?;
    Some((pid.parse().ok()?, rest.split_once(')')?.0))
}

/// Reads the pending records. `EPIPE` means that some were overwritten before they were read.
fn drain(log: &mut File) -> Vec<(Level, String)> {
    let mut out = Vec::new();
    let mut buffer = [0; 8_192];
    for _ in 0..MAX_RECORDS {
        match log.read(&mut buffer) {
            Ok(0) => break,
            Ok(n) => out.extend(record(&String::from_utf8_lossy(&buffer[..n]))),
            Err(e)
                if matches!(
                    e.kind(),
                    io::ErrorKind::BrokenPipe | io::ErrorKind::Interrupted
                ) => {}
            Err(_) => break,
        }
    }
    out
}

/// Parses `priority,sequence,microseconds,flags;message`, and keeps only the kernel's own errors.
pub(crate) fn record(text: &str) -> Option<(Level, String)> {
    let (head, message) = text.split_once(';')?;
    let priority: u32 = head.split(',').next()?.parse().ok()?;
    // The facility: 0 is the kernel, others are programs that write to /dev/kmsg.
    if priority >> 3 != 0 {
        return None;
    }
    let message = message.lines().next()?.trim();
    let is_severe = SEVERE_PHRASES.iter().any(|g| message.contains(g));
    let level = syslog_level(priority);
    let level = if is_severe {
        level.max(Level::Error)
    } else {
        level
    };
    (level >= Level::Error && !message.is_empty()).then(|| (level, message.to_owned()))
}

/// Returns the service of the OOM killer's victim: `Killed process 4711 (postgres)`.
pub(crate) fn victim<'a>(message: &str, services: &'a [ServiceConfig]) -> Option<&'a ServiceName> {
    let (_, rest) = message.split_once("Killed process ")?;
    let (_, rest) = rest.split_once('(')?;
    let (name, _) = rest.split_once(')')?;
    let of = services.iter().find(|s| s.has_process(name));
    of.map(|s| &s.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oom_kill_is_attributed_to_its_service() {
        let text = "3,812,5140900,-;Out of memory: Killed process 4711 (postgres) total-vm:1kB\n SUBSYSTEM=x";
        let (level, message) = record(text).unwrap();
        assert_eq!(level, Level::Error);
        let services = [ServiceConfig {
            name: ServiceName::new("postgresql").unwrap(),
            processes: vec!["postgres".into()],
            unit: None,
        }];
        assert_eq!(victim(&message, &services), Some(&services[0].name));
    }

    #[test]
    fn only_the_oom_killers_own_report_is_an_oom_kill() {
        let of = |message: &str| kernel_event(Timestamp::default(), None, Level::Error, message);
        let sample = EventKind::ProcessOomKilled.spec().samples[0];
        let killed = of(sample);
        assert_eq!(killed.check_against_kind(), Ok(()));
        assert_eq!(killed.fields["process"], "postgres");
        assert_eq!(killed.fields["pid"], 4711);
        let quoted = of(&format!("EXT4-fs error (device sda1): name={sample}"));
        assert_eq!(quoted.kind, EventKind::Kernel);
    }

    #[test]
    fn minor_and_user_space_messages_are_ignored() {
        assert_eq!(record("6,1,2,-;eth0: renamed"), None);
        assert_eq!(record("11,1,2,-;systemd[1]: failed"), None);
        assert_eq!(record("garbage"), None);
        assert!(record("6,1,2,-;eth0: NIC Link is Down").is_some());
    }

    #[tokio::test]
    async fn an_unreadable_kernel_log_yields_no_events() {
        let mut kernel = Kernel {
            log: Arc::new(Mutex::new(None)),
            services: Vec::new(),
        };
        assert!(kernel.read(Timestamp::from_secs(1)).await.events.is_empty());
    }
}
