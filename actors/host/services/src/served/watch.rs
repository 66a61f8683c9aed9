//! Reads what one service's clients receive, at each poll.

use super::flow::Flow;
use super::formats::Format;
use super::logs::{self, Tail};
use super::requests::{Requests, is_slow};
use super::worker::{self, Worker};
use super::{Finding, Rates, SERVICES, TTL, is_down, is_explained, line, signs};
use crate::health::{Failure, FailureKind, answers};
use hale_host::manager::{self, Status};
use hale_host::proc::{self, Descriptor, Process, net, usage};
use hale_host::{ReadError, Target};
use hale_model::sync::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const MAX_PROCESSES: usize = 16;
const MAX_DESCRIPTORS: usize = 1024;
/// A service is inspected less often the longer it has been as it is.
const MAX_INSPECTION_INTERVAL: Duration = Duration::from_secs(300);
/// This many of Hale's own requests in a row must be slow.
const SLOW_REQUESTS: u32 = 4;

/// The observer of one service's clients.
#[derive(Debug, Default)]
pub struct Watch {
    /// The service's settings, with its `name`.
    pub target: Target,
    /// The local service to which it forwards all requests.
    pub upstream: Option<String>,
    /// Its connections, log lines and queues.
    pub flow: Flow,
    /// Its processes at the last inspection, oldest first.
    processes: Vec<Process>,
    /// When its main process last changed, and when it is inspected again.
    inspection: Option<(Instant, Instant)>,
    /// When it was last seen to start.
    started_at: Option<Instant>,
    pub(super) is_worker: bool,
    /// Its address for plain HTTP.
    web: Option<SocketAddr>,
    ports: BTreeSet<u16>,
    /// Whether its access logs tell Hale's probes from the requests of clients.
    names_probes: bool,
    pub(super) logs: BTreeMap<PathBuf, Tail>,
    formats: Vec<Format>,
    pub(super) requests: Requests,
    worker: Worker,
    timing: Timing,
    /// Whether its latest failures are also in the logs of its upstream or, without one, of its proxy.
    is_echoed: bool,
}

/// The durations of Hale's own requests, for a server that does not log any.
#[derive(Debug, Default)]
struct Timing {
    usual: Option<f32>,
    /// The number of slow requests in a row, and the duration of the last.
    slow: (u32, f32),
}

impl Watch {
    /// Returns the service's name.
    pub fn name(&self) -> &str {
        self.target.text("name").unwrap_or_default()
    }

    /// Returns the totals of its access logs, if it has any requests.
    pub fn rates(&self) -> Option<Rates> {
        Some(self.requests.rates).filter(|rates| rates.requests > 0.0)
    }

    /// Returns the service's state if its main process has ended, or an inspection is due.
    pub async fn prepare(&mut self) -> Option<Status> {
        let main = self.processes.first().map(|main| main.pid);
        answers::tend(&self.target, main, self.upstream.as_deref());
        self.time();
        Box::pin(self.flow.prepare(&self.target)).await;
        let has_ended = self.processes.first().is_some_and(|main| {
            !proc::of(main.pid)
                .stat()
                .is_ok_and(|now| now.is_running() && now.started_ticks == main.started_ticks)
        });
        let is_due = has_ended || self.inspection.is_none_or(|(_, due)| Instant::now() >= due);
        is_due.then_some(())?;

        // A manager that is too slow to respond says nothing about a restart.
        let status = Box::pin(manager::locate(&self.target)).await;
        if let (Err(ReadError::TimedOut(_)), Some((_, due))) = (&status, &mut self.inspection) {
            *due = Instant::now() + TTL;
            return None;
        }
        Some(status.unwrap_or_default())
    }

    /// Reads the logs and publishes the finding. `status` is from [`Self::prepare`]. This blocks.
    pub fn poll(&mut self, status: Option<Status>) {
        let now = Instant::now();
        if let Some(status) = status {
            self.inspect(status, now);
        }
        let failed_before = self.requests.rates.failures;
        let errors = self.read(now);
        let has_errors = self.is_worker && errors > 0;
        self.compare_logs(now, self.requests.rates.failures - failed_before, errors);
        let outcomes = std::mem::take(&mut self.requests.outcomes);
        let tally = std::mem::take(&mut self.requests.tally);
        for service in self.upstream.as_deref().into_iter().chain([self.name()]) {
            super::count(service, now, outcomes);
            if self.has_logged_clients() {
                super::traffic::count(service, self.name(), &tally);
            }
        }
        if is_down(self.name()) || self.upstream.as_deref().is_some_and(is_down) {
            self.timing.slow.0 = 0;
            self.requests.reset();
        }
        self.requests.judge(now, self.started_at);
        self.note_changed_answers(now);
        if let Some((_, due)) = &mut self.inspection
            && logs::may_have_moved(&self.logs)
        {
            *due = now;
        }
        let is_locked = self.is_worker && self.is_locked().unwrap_or(false);
        self.worker
            .record(now, self.started_at, has_errors, is_locked);
        let (count, seconds) = self.timing.slow;
        let slow = format!("a request takes {seconds:.1} s, over 10 times as long as usual");
        let slow = (count >= SLOW_REQUESTS).then(|| Failure::new(FailureKind::RequestsSlow, slow));
        // Its manager reports a worker that is down or keeps crashing.
        let counts = self
            .processes
            .first()
            .is_some_and(|main| main.elapsed() > TTL)
            || super::failure(self.name()).is_some();
        // Only the proxy's log shows whether a single client provokes the failures.
        let is_left_to_proxy =
            self.is_echoed && self.upstream.is_none() && self.requests.fails_one_client();
        let failure = self
            .requests
            .failure()
            .filter(|_| !is_left_to_proxy)
            .or_else(|| super::lack(self.name()))
            .or(slow)
            .or(self.worker.failure(now).filter(|_| counts))
            .or_else(|| self.flow.failure());

        let name = self.name().to_owned();
        let upstream = self.upstream.as_deref();
        let is_explained =
            failure.is_some() || is_explained(&name) || upstream.is_some_and(is_explained);
        self.flow.poll(&name, upstream, is_explained);
        self.publish(
            now,
            failure,
            self.requests.is_in_doubt(now, self.started_at)
                || self.worker.is_in_doubt()
                || self.flow.is_in_doubt,
        );
    }

    /// Returns whether its access logs have more than Hale's probes. Not all of them name the user agent.
    fn has_logged_clients(&self) -> bool {
        let probes: u64 = self.ports.iter().copied().map(hale_host::tcp::opened).sum();
        self.names_probes || self.requests.rates.requests > probes as f64
    }

    /// Notes a deviation of the requests. Other evidence shows which side of a proxy is at fault.
    fn note_changed_answers(&mut self, now: Instant) {
        let deviation = self.requests.deviation(now);
        let mut is_failing = false;
        for service in self.upstream.as_deref().into_iter().chain([self.name()]) {
            if let Some(text) = &deviation {
                signs::note_deviation(service, signs::Evidence::Requests, text);
            }
            is_failing |= signs::failure(service).is_some();
        }
        self.requests.is_failing = is_failing;
    }

    /// Compares the earlier polls with the other side of a proxy, and records this one.
    fn compare_logs(&mut self, now: Instant, failed_requests: f64, errors: usize) {
        let name = self.name().to_owned();
        let mut services = lock(&SERVICES);
        if let Some(upstream) = self.upstream.clone().filter(|_| failed_requests > 0.0) {
            services.entry(upstream).or_default().proxy = Some(name.clone());
        }

        let own = services.get(&name);
        let other = self
            .upstream
            .as_ref()
            .or(own.and_then(|s| s.proxy.as_ref()));
        let other = other.and_then(|other| services.get(other));
        let echo = own
            .zip(other)
            .and_then(|(own, other)| own.failures.are_in(&other.failures, now));
        self.is_echoed = echo.unwrap_or(self.is_echoed);
        let is_comparable = self.upstream.is_some() && other.is_some_and(|s| s.has_requests);

        let own = services.entry(name).or_default();
        own.answers_itself = is_comparable && !self.is_echoed;
        own.has_requests = self.rates().is_some();
        let count = match own.has_requests {
            true => failed_requests,
            false => errors as f64,
        };
        own.failures.record(now, count);
    }

    fn publish(&self, at: Instant, failure: Option<Failure>, is_in_doubt: bool) {
        // A proxy that cannot reach a working upstream, or that does not ask it, is at fault itself.
        let is_relayed = failure.as_ref().is_none_or(|f| match f.status {
            Some(status) => status != 502 && self.is_echoed,
            None => f.kind == FailureKind::RequestsSlow,
        });
        let service = self
            .upstream
            .as_deref()
            .filter(|_| is_relayed)
            .unwrap_or(self.name())
            .to_owned();
        let finding = (is_in_doubt || failure.is_some()).then_some(Finding {
            at,
            service,
            failure,
        });
        lock(&SERVICES)
            .entry(self.name().into())
            .or_default()
            .finding = finding;
    }

    fn inspect(&mut self, status: Status, now: Instant) {
        let mut processes = proc::existing(&status.pids).unwrap_or_default();
        processes.retain(Process::is_running);
        processes.sort_by_key(|process| (process.started_ticks, process.pid));
        let is_new = processes.first().map(|p| p.pid) != self.processes.first().map(|p| p.pid);
        if is_new && self.inspection.is_some() {
            self.started_at = Some(now);
            signs::clear(self.name());
        }
        let since = self
            .inspection
            .filter(|_| !is_new)
            .map_or(now, |(since, _)| since);
        self.inspection = Some((
            since,
            now + (now - since + TTL / 2).min(MAX_INSPECTION_INTERVAL),
        ));
        self.processes = processes;
        let (mut paths, mut sockets) = (BTreeSet::from_iter(status.logs), BTreeSet::new());
        for (pid, open) in self.open_files() {
            paths.extend(logs::written(pid, &open));
            sockets.extend(open.iter().filter_map(Descriptor::socket_inode));
        }
        if let Some(main) = self.processes.first() {
            let mut listeners = net::listeners().unwrap_or_default();
            listeners.retain(|socket| sockets.contains(&socket.inode));
            let is_server = !listeners.is_empty()
                || net::listening_unix_paths()
                    .is_ok_and(|all| sockets.iter().any(|inode| all.contains_key(inode)));
            self.is_worker = !is_server
                && !self.target.settings.contains_key("health_url")
                && self.target.text("container").is_none();
            self.ports = listeners
                .iter()
                .map(|socket| socket.local_address.port())
                .collect();
            self.web = listeners
                .iter()
                .map(|socket| socket.local_address)
                .find(|address| address.port() == 80);
            self.formats = logs::formats(main);
            self.flow.inspect(&self.processes, sockets, &listeners);
        }
        paths.extend(self.target.text("unit").and_then(logs::of_unit));
        logs::choose(&mut self.logs, &self.target, paths);
    }

    fn open_files(&self) -> impl Iterator<Item = (i32, Vec<Descriptor>)> {
        let open = |p: &Process| {
            (
                p.pid,
                proc::of(p.pid)
                    .first_descriptors(MAX_DESCRIPTORS)
                    .unwrap_or_default(),
            )
        };
        self.processes.iter().take(MAX_PROCESSES).map(open)
    }

    /// Counts the new requests. Returns the number of error lines, if no access log can show more.
    fn read(&mut self, now: Instant) -> usize {
        let mut services = lock(&SERVICES);
        let shared = services.entry(self.name().into()).or_default();
        let journal = std::mem::take(&mut shared.lines);
        let output = std::mem::take(&mut shared.output);
        let needs_errors = self.is_worker || shared.proxy.is_some() && !shared.has_requests;
        drop(services);

        let count = |requests: &mut Requests, text: &str, weight| {
            let parsed = text
                .lines()
                .filter_map(|line| line::parse(line, &self.formats));
            parsed
                .map(|request| requests.record(request, weight, now))
                .count()
                > 0
        };
        for (path, tail) in self.logs.iter_mut().filter(|(_, tail)| tail.is_new()) {
            let (text, _) = tail.read(path).unwrap_or_default();
            tail.note(&text, count(&mut self.requests, &text, 0.0));
            self.requests.learn();
        }
        let errors_in = |text: &str| match needs_errors {
            true => text.lines().filter(|line| worker::is_error(line)).count(),
            false => 0,
        };
        let is_request =
            |text: &str| line::is_own(text) || line::parse(text, &self.formats).is_some();
        let mut errors = errors_in(&journal);
        self.names_probes = self.names_probes || line::is_own(&journal);
        self.flow.take_lines(&journal, is_request);
        self.flow.take_lines(&output, is_request);
        count(&mut self.requests, &journal, 1.0);
        for (path, tail) in &mut self.logs {
            let (text, weight) = tail.read(path).unwrap_or_default();
            tail.note(&text, count(&mut self.requests, &text, weight));
            errors += errors_in(&text);
            self.names_probes = self.names_probes || line::is_own(&text);
            self.flow.take_lines(&text, is_request);
        }
        errors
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
        let sockets = BTreeSet::from_iter(
            self.open_files()
                .flat_map(|(_, open)| open)
                .filter_map(|fd| fd.socket_inode()),
        );
        Ok(!sockets.is_empty()
            && net::tcp()?
                .iter()
                .any(|socket| socket.rx_queue > 0 && sockets.contains(&socket.inode)))
    }

    /// Judges how long the probe of `GET /` took, while clients request it too and the log has no
    /// durations.
    fn time(&mut self) {
        let now = Instant::now();
        let is_wanted = !self.requests.has_durations
            && self.requests.rates.requests > 0.0
            && self.requests.serves(line::route("GET", "/"), now)
            && !self.requests.is_in_doubt(now, None);
        let port = self.web.map(|address| address.port());
        let took = port.and_then(|port| answers::take_duration(self.name(), port));

        let timing = &mut self.timing;
        if let Some(took) = took.filter(|_| is_wanted || timing.slow.0 > 0) {
            let seconds = took.as_secs_f32();
            let is_slow = is_slow(seconds, *timing.usual.get_or_insert(seconds));
            timing.slow = (if is_slow { timing.slow.0 + 1 } else { 0 }, seconds);
        }
    }
}
