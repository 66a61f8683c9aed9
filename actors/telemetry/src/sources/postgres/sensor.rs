//! Monitors a PostgreSQL server. The sensor keeps each connection until the next one is open, so
//! that it can still read a server that refuses new clients.

mod queries;

use crate::config::PostgresConfig;
use crate::consumers;
use crate::sensors::status::Status;
use crate::sensors::{Evidence, Found, Holders, Sensor, attributed, event, lock, password};
use hale_host::clients::Refusal;
use hale_host::clients::postgres::{Address, DEFAULT_NAME, Failure, Session};
use hale_model::{Event, EventKind, Harm, Level, Sample, SeriesKey, Timestamp};
use queries::{Activity, Counters, Server};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};
use tokio::time::timeout;

/// A server whose main process is stopped still responds on its open connections. Only a new one
/// shows whether it accepts clients.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(10);
/// The server logs each denied login as a fatal error, so frequent attempts would open an incident.
const LOGIN_RETRY_DELAY: Duration = Duration::from_secs(300);
const UNREACHABLE: &str = "the database can't be reached: ";
const LOGIN_REMEDY: &str = "set user and password_file in [[telemetry.postgres]]";
const LACKS_MONITOR: &str = "warning: the role lacks pg_monitor, so the state, locks and queries of \
                             other roles' sessions are not monitored; run GRANT pg_monitor TO ROLE";

/// The blocks read between 2 collections, below which a hit ratio would be noise.
const MIN_BLOCKS: f64 = 1_000.0;
/// A lock wait of fewer seconds is normal.
const LOCK_WAIT_GRAIN_S: f64 = 1.0;
/// The most applications that are reported as holders of connections.
const MAX_HOLDERS: usize = 20;

/// One server.
#[derive(Debug)]
pub struct Postgres {
    config: PostgresConfig,
    origin: String,
    evidence: Arc<Evidence>,
    client: Option<Open>,
    /// The last result, which is used while the server refuses connections.
    last_server: Server,
    last_blocks: Option<(f64, f64)>,
    /// When each statement was first seen waiting for a lock.
    waits: BTreeMap<String, Instant>,
    hit_ratio: Option<f64>,
    status: Status,
    has_worked: bool,
    /// When and why a login was last denied for lack of credentials.
    denied: Option<(Instant, String)>,
    /// When the password file had last changed at the previous read.
    password_changed: Option<SystemTime>,
}

#[derive(Debug)]
struct Open {
    client: Session,
    /// When it was opened, or when its replacement was last refused.
    since: Instant,
    /// When the login for its replacement was last denied.
    denied_at: Option<Instant>,
}

impl Open {
    fn now(client: Session) -> Self {
        let since = Instant::now();
        Self {
            client,
            since,
            denied_at: None,
        }
    }
}

#[async_trait::async_trait]
impl Sensor for Postgres {
    /// Reads the server once. The timeout applies to the login and to the queries separately.
    async fn read(&mut self, at: Timestamp) -> Found {
        let mut found = Found::default();
        let file = self.config.password_file.as_ref();
        let changed = file.and_then(|file| hale_host::path::metadata(file).ok()?.modified().ok());
        if std::mem::replace(&mut self.password_changed, changed) != changed {
            self.denied = None;
        }
        let recently_denied = self.denied.clone();
        let recently_denied = recently_denied.filter(|(at, _)| at.elapsed() < LOGIN_RETRY_DELAY);
        let result = match &recently_denied {
            Some(_) => self.ping().await,
            None => self.poll_with_retry(at, &mut found).await,
        };
        let cause = match (result, recently_denied) {
            (Ok(()), None) => {
                self.has_worked = true;
                None
            }
            (Ok(()), Some((_, cause))) => {
                found.samples.extend(self.up(true, false));
                Some(cause)
            }
            (Err(failure), _) => Some(self.report(at, failure, &mut found)),
        };
        self.status.set(cause);
        self.status
            .warn(self.last_server.hides_sessions.then_some(LACKS_MONITOR));
        found.status.push(self.status.get());
        found
    }
}

impl Postgres {
    /// Creates the sensor, which connects when it is first read.
    pub fn new(config: PostgresConfig, evidence: Arc<Evidence>) -> Self {
        let at = format!("postgresql at {}:{}", config.host, config.port);
        let origin = config.name.clone().unwrap_or(match &config.url {
            Some(url) => hale_model::redact::text(url.reveal()).into_owned(),
            None => at,
        });
        let address = format!("{}:{}", config.host, config.port);
        let target = config.url.as_ref().map_or(&address, |_| &origin);
        Self {
            status: Status::new("postgres", target),
            has_worked: false,
            denied: None,
            password_changed: None,
            config,
            origin,
            evidence,
            client: None,
            last_server: Server::default(),
            last_blocks: None,
            waits: BTreeMap::new(),
            hit_ratio: None,
        }
    }

    /// Reports a failure as an outage, unless Hale's settings are at fault. Returns its cause.
    fn report(&mut self, at: Timestamp, failure: Failure, found: &mut Found) -> String {
        let config = &self.config;
        self.denied = None;
        let message = self.message(&failure);
        let is_unknown_host = hale_host::address::is_lookup_failure(&message);
        if matches!(failure, Failure::Settings(_)) || is_unknown_host && !self.has_worked {
            return message;
        }
        // A login that used to work and no longer does can be locking out the applications too.
        if failure.is_denied() && (config.is_found || !self.has_worked) {
            let reason = message.rsplit(": ").next().unwrap_or_default();
            let cause = format!("cannot log in: {reason}; {LOGIN_REMEDY}");
            self.denied = Some((Instant::now(), cause.clone()));
            found.samples.extend(self.up(true, false));
            return cause;
        }
        let is_starting =
            config.is_found && !self.has_worked && failure.refusal() == Refusal::Starting;
        if !is_starting {
            *found = self.report_failure(at, &failure);
        }
        message
    }

    /// Polls a second time if the server has closed the connection meanwhile, as in a restart, or if
    /// its superuser is not named after its account.
    async fn poll_with_retry(&mut self, at: Timestamp, found: &mut Found) -> Result<(), Failure> {
        let Err(failure) = self.poll(at, found).await else {
            return Ok(());
        };
        let was_closed = self.client.take().is_some() && !matches!(failure, Failure::Timeout(_));
        let lacks_role = failure.is_denied() && failure.to_string().contains("does not exist");
        if self.config.peer && lacks_role && self.config.user != DEFAULT_NAME {
            DEFAULT_NAME.clone_into(&mut self.config.user);
        } else if !was_closed {
            return Err(failure);
        }
        let result = self.poll(at, found).await;
        self.client.take_if(|_| result.is_err());
        result
    }

    async fn poll(&mut self, at: Timestamp, found: &mut Found) -> Result<(), Failure> {
        let time_limit = self.config.timeout.0;
        let open = match self.client.take() {
            Some(open) if open.since.elapsed() < RECONNECT_INTERVAL => open,
            Some(mut open)
                if open
                    .denied_at
                    .is_some_and(|at| at.elapsed() < LOGIN_RETRY_DELAY) =>
            {
                self.ping().await?;
                open.since = Instant::now();
                open
            }
            before => match (self.connect(time_limit).await, before) {
                (Ok(client), _) => Open::now(client),
                // The old connection shows who holds the slots of a full server, and outlasts a
                // changed password. But it would hide a hung server, and block a smart shutdown.
                (Err(failure), Some(before))
                    if !matches!(failure.refusal(), Refusal::Starting | Refusal::Timeout) =>
                {
                    Open {
                        denied_at: failure.is_denied().then(Instant::now),
                        ..Open::now(before.client)
                    }
                }
                (Err(failure), _) => return Err(failure),
            },
        };
        let client = &open.client;
        let limit = self.config.longest_query;
        let all = async {
            let all = queries::all(client).await?;
            let longest = match limit {
                Some(_) => queries::longest_query(client).await?,
                None => None,
            };
            Ok::<_, Failure>((all, longest))
        };
        let result = timeout(time_limit, all).await;
        let result = result.map_err(|_| Failure::Timeout(time_limit))?;
        self.client = Some(open);
        let ((activity, server, counters), longest) = result?;
        if let (Some((application, took)), Some(limit)) = (longest, limit)
            && took > limit.0
        {
            let message = format!(
                "a query of application {application} has been running for {} s, longer than the {limit} it may take",
                took.as_secs()
            );
            let event = self.event(at, EventKind::QueryTooLong, Level::Error, &message);
            let event = event.with("application", application);
            found.events.push(event.with("seconds", took.as_secs()));
        }
        self.follow_waits(&activity.waiters);
        self.report_connections(&activity, &server, &mut found.samples);
        self.report_server(&server, &mut found.samples);
        self.report_counters(&counters, at, found);
        self.remember(&activity, &server);
        if server.max > 0.0 && activity.total() >= server.max {
            self.report_full(at, activity.total(), server.max, found)
                .await;
        }
        self.last_server = server;
        Ok(())
    }

    fn address(&self) -> Result<Address, String> {
        let config = &self.config;
        let mut address: Address = config.connection_string().parse()?;
        if address.config.get_application_name().is_none() {
            address.config.application_name("hale");
        }
        let (variable, file) = (&config.password_env, &config.password_file);
        if let Some(password) = password(variable.as_deref(), file.as_deref())? {
            address.config.password(password);
        }
        Ok(address)
    }

    async fn connect(&self, limit: Duration) -> Result<Session, Failure> {
        let socket = self.config.peer.then(|| self.config.socket());
        let address = self.address().map_err(Failure::Settings)?;
        Box::pin(address.connect(socket.as_deref(), limit)).await
    }

    /// Checks that the server responds, without a login that it would log as an error.
    async fn ping(&self) -> Result<(), Failure> {
        let address = self.address().map_err(Failure::Settings)?;
        match Box::pin(address.ping(self.config.timeout.0)).await {
            Err(failure) if failure.is_denied() => Ok(()),
            result => result,
        }
    }

    /// Describes a failure. Playbook patterns and the ranking model depend on this wording.
    fn message(&self, failure: &Failure) -> String {
        match failure {
            Failure::Server { message, .. } => message.clone(),
            Failure::Transport(cause) => format!("{UNREACHABLE}{cause}"),
            Failure::Timeout(_) => {
                format!("the database did not answer within {}", self.config.timeout)
            }
            Failure::Settings(_) | Failure::Account(_) => failure.to_string(),
        }
    }

    fn sample(&self, name: &str, value: f64) -> Sample {
        let series = SeriesKey::new(format!("database.{name}"));
        let sample = Sample::gauge(
            match &self.config.name {
                Some(name) => series.with("instance", name.as_str()),
                None => series,
            },
            value,
        );
        attributed(sample, self.config.service.as_ref())
    }

    fn up(&self, up: bool, refused: bool) -> [Sample; 2] {
        let as_number = |b: bool| f64::from(u8::from(b));
        [
            self.sample("up", as_number(up)).up_to(1.0).harm(Harm::Low),
            self.sample("connections_refused", as_number(refused))
                .up_to(1.0)
                .harm(Harm::High),
        ]
    }

    fn follow_waits(&mut self, waiters: &str) {
        let before = std::mem::take(&mut self.waits);
        let since = |one: &str| before.get(one).copied().unwrap_or_else(Instant::now);
        let waits = waiters.split(' ').filter(|one| !one.is_empty());
        self.waits = waits.map(|one| (one.to_owned(), since(one))).collect();
    }

    /// Returns the longest lock wait. Unlike the longest transaction, a long report cannot mask it.
    fn longest_wait(&self) -> f64 {
        let longest = self.waits.values().map(Instant::elapsed).max();
        longest.unwrap_or_default().as_secs_f64()
    }

    fn report_connections(&self, activity: &Activity, server: &Server, out: &mut Vec<Sample>) {
        let total = activity.total();
        out.extend(self.up(true, false));
        let count = |name, value| self.sample(name, value).up_to(server.max).harm(Harm::High);
        out.push(count("connections_total", total));
        out.push(
            self.sample("connections_max", server.max)
                .harm(Harm::Neither),
        );
        if server.max > 0.0 {
            out.push(self.utilization(total / server.max));
        }
        if server.hides_sessions {
            return;
        }
        let in_transaction = ["idle in transaction", "idle in transaction (aborted)"];
        out.extend([
            count(
                "connections_active",
                activity.in_state(&["active", "fastpath function call"]),
            ),
            count("connections_idle", activity.in_state(&["idle"])),
            count(
                "connections_idle_in_transaction",
                activity.in_state(&in_transaction),
            ),
        ]);
        out.push(
            self.sample("waiting_locks", activity.waiting)
                .harm(Harm::High),
        );
        out.push(
            self.sample("longest_lock_wait_seconds", self.longest_wait())
                .harm(Harm::High)
                .grained(LOCK_WAIT_GRAIN_S),
        );
        out.push(
            self.sample("longest_transaction_seconds", activity.longest)
                .harm(Harm::High),
        );
    }

    /// Caps the value, which exceeds 1 if superusers use their reserved slots.
    fn utilization(&self, value: f64) -> Sample {
        self.sample("connections_utilization", value.min(1.0))
            .up_to(1.0)
            .harm(Harm::High)
    }

    fn report_server(&self, server: &Server, out: &mut Vec<Sample>) {
        out.push(self.sample("replicas", server.replicas).harm(Harm::Low));
        if let Some(lag) = server.lag_seconds {
            out.push(self.sample("replication_lag_seconds", lag).harm(Harm::High));
        }
        if let Some(bytes) = server.wal_bytes {
            out.push(self.sample("wal_size_bytes", bytes).harm(Harm::High));
        }
    }

    fn report_counters(&mut self, c: &Counters, at: Timestamp, found: &mut Found) {
        let counter = |s: Sample, harm: Harm| Sample {
            kind: hale_model::SeriesKind::Counter,
            harm,
            ..s
        };
        for (name, value, harm) in [
            ("deadlocks", c.deadlocks, Harm::High),
            ("commits", c.commits, Harm::Both),
            ("rollbacks", c.rollbacks, Harm::High),
            ("temporary_bytes", c.temporary_bytes, Harm::High),
            ("archiver_failures", c.archive_failures, Harm::High),
            ("archived_wal_files", c.archived, Harm::Both),
        ] {
            found.samples.push(counter(self.sample(name, value), harm));
        }
        if let Some(ratio) = self.cache_hit_ratio(c) {
            found.samples.push(
                self.sample("cache_hit_ratio", ratio)
                    .up_to(1.0)
                    .harm(Harm::Low),
            );
        }
        if c.archiving_fails {
            let message = format!(
                "archiving WAL fails: {} failures, last of file {}",
                c.archive_failures, c.last_failed_wal
            );
            let event = self.event(at, EventKind::WalArchivingFailed, Level::Error, &message);
            let event = event.with("failures", c.archive_failures as u64);
            found
                .events
                .push(event.with("file", c.last_failed_wal.as_str()));
        }
    }

    /// Returns the ratio for the latest batch of at least [`MIN_BLOCKS`] blocks.
    fn cache_hit_ratio(&mut self, c: &Counters) -> Option<f64> {
        let (hit, read) = (c.blocks_hit, c.blocks_read);
        let (then_hit, then_read) = self.last_blocks.unwrap_or((0.0, 0.0));
        let (new_hit, new_read) = (hit - then_hit, read - then_read);
        let reset = new_hit < 0.0 || new_read < 0.0;
        if reset || new_hit + new_read >= MIN_BLOCKS {
            self.last_blocks = Some((hit, read));
            if !reset {
                self.hit_ratio = Some(new_hit / (new_hit + new_read));
            }
        }
        self.hit_ratio
    }

    /// Records the holders of connections and the WAL directory as evidence.
    fn remember(&self, activity: &Activity, server: &Server) {
        let others = activity.groups.iter().filter(|g| g.state != queries::OWN);
        let holders = others.take(MAX_HOLDERS);
        let holders = holders.map(|g| consumers::of_connections(&g.application, &g.state, g.count));
        let holders = Holders {
            service: self.config.service.clone(),
            consumers: holders.collect(),
        };
        lock(&self.evidence.connections).insert(self.origin.clone(), holders);
        if let Some(directory) = &server.data_directory {
            let wal = std::path::Path::new(directory).join("pg_wal");
            lock(&self.evidence.directories)
                .entry(wal)
                .or_insert(self.config.service.clone());
        }
    }

    /// Reports a full server with the error that a new client gets. A superuser may still be
    /// admitted, in which case the sensor words the message itself.
    async fn report_full(&self, at: Timestamp, total: f64, max: f64, found: &mut Found) {
        let message = match self.connect(Duration::from_secs(1)).await {
            Err(failure) if failure.refusal() == Refusal::Full => self.message(&failure),
            _ => format!(
                "all {max} connection slots for ordinary users are taken ({total} connections): newcomers are refused"
            ),
        };
        found
            .samples
            .retain(|s| s.series.metric != "database.connections_refused");
        let [_, refused] = self.up(true, true);
        found.samples.push(refused);
        let event = self.critical(at, EventKind::DatabaseConnectionsExhausted, &message);
        found.events.push(event.with("limit", max as u64));
    }

    fn report_failure(&self, at: Timestamp, failure: &Failure) -> Found {
        let mut found = Found::default();
        let is_full = failure.refusal() == Refusal::Full;
        found.samples.extend(self.up(false, is_full));
        if is_full {
            found.samples.push(self.utilization(1.0));
            if self.last_server.max > 0.0 {
                let max = self.last_server.max;
                found
                    .samples
                    .push(self.sample("connections_max", max).harm(Harm::Neither));
                found.samples.push(
                    self.sample("connections_total", max)
                        .up_to(max)
                        .harm(Harm::High),
                );
            }
        }
        found.events.push(self.outage(at, failure));
        found
    }

    fn outage(&self, at: Timestamp, failure: &Failure) -> Event {
        let message = &self.message(failure);
        let cause = match failure {
            _ if failure.refusal() == Refusal::Full => {
                return self.critical(at, EventKind::DatabaseConnectionsExhausted, message);
            }
            _ if failure.is_denied() => "denied",
            Failure::Transport(_) => "refused",
            Failure::Timeout(_) => "timeout",
            _ => "other",
        };
        let error = message.trim_start_matches(UNREACHABLE);
        let event = self.critical(at, EventKind::DatabaseUnavailable, message);
        let event = event.with("error", (cause != "timeout").then_some(error));
        event.with("cause", cause)
    }

    fn critical(&self, at: Timestamp, kind: EventKind, message: &str) -> Event {
        let event = self.event(at, kind, Level::Critical, message);
        event.with("product", "postgresql")
    }

    fn event(&self, at: Timestamp, kind: EventKind, level: Level, message: &str) -> Event {
        let service = self.config.service.as_ref();
        event(at, kind, service, level, message, &self.origin)
    }
}
