//! Polls the sources of one service, and passes what they have seen to its monitor.

use super::line;
use super::logs;
use super::queues::{Queues, RedisServer};
use super::reader::{Rates, Reader};
use super::sockets::{Held, Sockets};
use crate::health::answers::PROBE_LAG;
use crate::health::{Failure, FailureKind, Probe, configured};
use crate::monitoring::{Monitoring, Service};
use hale_host::manager::{self, Managed, Status};
use hale_host::proc::{self, Descriptor, Process, net, usage};
use hale_host::{ReadError, Target};
use hale_model::sync::lock;
use hale_monitor::{Input, Observation, Role, Source};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

const MAX_DESCRIPTORS: usize = 1024;
/// A service is inspected less often the longer it has been as it is.
const MIN_INSPECTION_INTERVAL: Duration = Duration::from_secs(5);
const MAX_INSPECTION_INTERVAL: Duration = Duration::from_secs(300);

/// The observer of one service's clients.
#[derive(Debug, Default)]
pub struct Watch {
    /// The service's settings, with its `name`.
    pub target: Target,
    /// The local service to which it forwards all requests.
    pub upstream: Option<String>,
    /// The Redis servers in which it may have queues. With `None`, no broker is asked about it.
    pub brokers: Option<Vec<RedisServer>>,
    monitoring: Monitoring,
    pub(super) service: Arc<Service>,
    /// Its processes at the last inspection, oldest first.
    processes: Vec<Process>,
    /// When its main process last changed, and when it was last inspected.
    inspection: Option<(Instant, Instant)>,
    /// Whether something has changed that only an inspection shows.
    is_unsettled: bool,
    pub(super) is_worker: bool,
    /// Whether one of its processes has been seen to listen.
    has_listened: bool,
    pub(super) sockets: Sockets,
    pub(super) reader: Reader,
    pub(super) queues: Queues,
    /// The connections of Hale that a container has yet to close.
    unclosed_probes: usize,
    client_at: Option<Instant>,
}

impl Watch {
    /// Creates the watch of one of a node's services.
    pub fn new(monitoring: &Monitoring, name: &str) -> Self {
        let service = monitoring.service(name);
        *lock(&service.lines) = Some(String::new());
        Self {
            monitoring: monitoring.clone(),
            service,
            ..Self::default()
        }
    }

    /// Returns the service's name.
    pub fn name(&self) -> &str {
        self.target.text("name").unwrap_or_default()
    }

    /// Returns the totals of its access logs, if it has any requests.
    pub fn rates(&self) -> Option<Rates> {
        Some(self.reader.rates).filter(|rates| rates.requests > 0.0)
    }

    /// Advances the probes and the samples of queues, which run in the background. Returns the
    /// service's state if its main process has ended, or an inspection is due.
    pub async fn prepare(&mut self) -> Option<Status> {
        let report = self.service.feed.report();
        self.service.prober.tend(&self.target, &report);
        let shows =
            |is_wanted: fn(Source) -> bool| report.findings.iter().any(|one| is_wanted(one.source));
        if let Some(upstream) = self.upstream.as_deref().filter(|_| shows(Source::is_probe)) {
            self.monitoring.service(upstream).prober.suspect();
        }
        if let Some(brokers) = &self.brokers {
            let pids = Vec::from_iter(self.processes.iter().map(|process| process.pid));
            let is_connected_to = |port| self.sockets.servers.contains(&port);
            Box::pin(
                self.queues
                    .advance(&self.target, &pids, is_connected_to, brokers),
            )
            .await;
        }

        self.is_unsettled |= shows(|source| matches!(source, Source::Listener | Source::Start));
        self.is_inspection_due().then_some(())?;

        // A manager that is too slow to respond says nothing about a restart.
        let status = Box::pin(manager::locate(&self.target)).await;
        if let (Err(ReadError::TimedOut(_)), Some((_, at))) = (&status, &mut self.inspection) {
            (*at, self.is_unsettled) = (Instant::now(), true);
            return None;
        }
        Some(status.unwrap_or_default())
    }

    fn is_inspection_due(&self) -> bool {
        let Some((since, at)) = self.inspection else {
            return true;
        };
        let has_ended = self.processes.first().is_some_and(|main| {
            let now = proc::of(main.pid).stat();
            !now.is_ok_and(|now| now.is_running() && now.started_ticks == main.started_ticks)
        });

        let interval = match self.is_unsettled {
            true => MIN_INSPECTION_INTERVAL,
            false => (at - since + MIN_INSPECTION_INTERVAL).min(MAX_INSPECTION_INTERVAL),
        };
        has_ended || at.elapsed() >= interval
    }

    /// Reads the sources. `status` is from [`Self::prepare`]. This blocks.
    pub fn poll(&mut self, status: Option<Status>) {
        if let Some(status) = status {
            self.inspect(status);
        }
        self.read_clients();
        self.observe_work();
        self.is_unsettled |=
            logs::may_have_moved(&self.reader.logs) || self.sockets.has_closed_listener();

        self.take(Input::Polled(Role {
            upstream: self.upstream.clone(),
            is_worker: self.is_worker,
            ..self.service.prober.role()
        }));
    }

    pub(super) fn take(&self, input: Input) {
        self.service.feed.take(input);
    }

    fn inspect(&mut self, status: Status) {
        let now = Instant::now();
        let processes = status.main_processes().unwrap_or_default();
        let is_new = processes.first().map(|p| p.pid) != self.processes.first().map(|p| p.pid);
        if is_new {
            self.queues.restart();
        }
        if is_new && self.inspection.is_some() && !processes.is_empty() {
            self.take(Input::Started);
        }
        let since = self
            .inspection
            .filter(|_| !is_new)
            .map_or(now, |(since, _)| since);
        (self.inspection, self.is_unsettled) = (Some((since, now)), false);
        self.processes = processes;

        let mut paths = BTreeSet::from_iter(status.logs);
        let mut held = Held::new();
        for (pid, open) in self.open_files() {
            paths.extend(logs::written(pid, &open));
            for descriptor in open {
                if let Some(inode) = descriptor.socket_inode() {
                    held.entry(inode).or_insert((pid, descriptor.number));
                }
            }
        }
        paths.extend(self.target.text("unit").and_then(logs::of_unit));
        logs::choose(&mut self.reader.logs, &self.target, paths);

        // The runtime or a check reports a service that is down, and one that is idle has lost nothing.
        let Some(main) = self.processes.first() else {
            self.sockets.forget_holders();
            return;
        };
        *lock(&self.service.logs) = self.reader.logs.keys().cloned().collect();
        self.reader.formats = logs::formats(main);
        self.reader.own_routes = own_routes(&self.target);
        let unix = net::listening_unix_paths().unwrap_or_default();
        let has_unix_listener = held.keys().any(|inode| unix.contains_key(inode));

        let before = self.sockets.listeners.clone();
        self.sockets.inspect(&self.processes, held, status.forwards);
        self.take(Input::Listening(self.sockets.open.clone()));
        if self.sockets.listeners != before {
            self.take(Input::Observed(Observation::unknown(Source::Start, "")));
        }

        let is_container = matches!(Managed::of(&self.target), Some(Managed::Container(_)));
        let is_server = self.sockets.has_tcp()
            || has_unix_listener
            || self.target.settings.contains_key("health_url");

        // A server that is seen between its start and its listening, as in a crash loop, is no worker.
        self.has_listened |= is_server;
        self.is_worker = !self.has_listened && !is_container;
    }

    fn open_files(&self) -> Vec<(i32, Vec<Descriptor>)> {
        let open = |pid| {
            proc::of(pid)
                .first_descriptors(MAX_DESCRIPTORS)
                .unwrap_or_default()
        };
        self.processes
            .iter()
            .map(|p| (p.pid, open(p.pid)))
            .collect()
    }

    /// Passes on the requests, connections and errors that Hale has not caused itself.
    fn read_clients(&mut self) {
        let probes = self.sockets.count_own_connections();
        let lines = lock(&self.service.lines).replace(String::new());
        let mut news = self
            .reader
            .read(&lines.unwrap_or_default(), probes, self.is_worker);
        let is_probed = self.service.prober.has_sent_within(PROBE_LAG);

        // An engine forwards a probe from a port of its own, so only its number and size are known.
        let mut connections = std::mem::take(&mut self.sockets.closed);
        if !self.sockets.network.is_own() {
            self.unclosed_probes = probes + if is_probed { self.unclosed_probes } else { 0 };
            while let Some(at) = (0..connections.len()).min_by_key(|at| connections[*at].bytes[0])
                && self.unclosed_probes > 0
            {
                connections.remove(at);
                self.unclosed_probes -= 1;
            }
        }

        if !connections.is_empty() || !news.requests.is_empty() {
            self.client_at = Some(Instant::now());
        }
        let is_provoked = is_probed && self.client_at.is_none_or(|at| at.elapsed() >= PROBE_LAG);
        for (is_past, all) in [(true, news.past), (false, news.requests)] {
            if !all.is_empty() {
                self.take(Input::Requests { is_past, all });
            }
        }
        if !connections.is_empty() {
            self.take(Input::Connections(connections));
        }

        // A page may also quote a warning, or a last line.
        for line in &news.sample {
            self.service.prober.has_provoked(line);
        }
        if !news.sample.is_empty() {
            let wordings = news.sample.iter().map(|line| hale_monitor::wording(line));
            self.take(Input::Lines {
                is_past: false,
                wordings: wordings.collect(),
            });
        }
        news.errors
            .retain(|line| !self.service.prober.has_provoked(line));
        if !news.errors.is_empty() && !is_provoked {
            self.take(Input::Errors(news.errors));
        }
    }

    fn observe_work(&self) {
        if self.is_worker {
            let why = "it leaves its input unread, and all its threads wait for a lock";
            let deadlock =
                (self.is_locked() == Ok(true)).then(|| Failure::new(FailureKind::Deadlock, why));
            self.take(Input::Observed(Observation::new(
                Source::Deadlock,
                "",
                deadlock,
            )));
        }
        if self.queues.is_linked {
            let stall = self.queues.backlog.failure();
            self.take(Input::Observed(Observation::new(Source::Queue, "", stall)));
        }
    }

    /// Returns whether it has unread input, and no thread that could ever read it.
    fn is_locked(&self) -> Result<bool, ReadError> {
        for process in &self.processes {
            // A child may have ended since the inspection.
            if proc::of(process.pid).stat().is_ok_and(|p| p.is_running())
                && !usage::is_locked(process.pid)?
            {
                return Ok(false);
            }
        }

        let open = self.open_files().into_iter().flat_map(|(_, open)| open);
        let sockets = BTreeSet::from_iter(open.filter_map(|fd| fd.socket_inode()));
        let has_input =
            |socket: &net::TcpSocket| socket.rx_queue > 0 && sockets.contains(&socket.inode);
        Ok(!sockets.is_empty() && net::tcp()?.iter().any(has_input))
    }
}

/// Returns the routes that Hale's probes and the service's checks request.
fn own_routes(target: &Target) -> Vec<u32> {
    let checked = configured::probes(target)
        .into_iter()
        .filter_map(|probe| match probe {
            Probe::Http(request) => Some(line::route("GET", request.url().as_str())),
            _ => None,
        });
    checked.chain([line::route("GET", "/")]).collect()
}
