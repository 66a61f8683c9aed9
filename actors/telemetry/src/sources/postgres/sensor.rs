//! A PostgreSQL server, seen over a connection that stays until another is open: when others are
//! refused, it still sees why.

mod ask;
mod connect;

use crate::config::PostgresConfig;
use crate::consumers;
use crate::sensors::status::Status;
use crate::sensors::{Evidence, Found, Holders, event, lock};
use ask::{Activity, Counters, Server};
use connect::{Failure, connect, failure};
use hale_model::{Event, EventKind, Harm, Level, Sample, SeriesKey, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};
use tokio::time::timeout;
use tokio_postgres::Client;

/// A server whose main process is stopped still answers on the connections that it has: a new one shows
/// whether others get in.
const RENEWED_AFTER: Duration = Duration::from_secs(10);
/// The server logs each denied login as a fatal error, so frequent attempts would open an incident.
const LOGIN_RETRY_DELAY: Duration = Duration::from_secs(300);
const LOGIN_REMEDY: &str = "set user and password_file in [[telemetry.postgres]]";
const LACKS_MONITOR: &str = "warning: the role lacks pg_monitor, so the state, locks and queries of \
                             other roles' sessions are not monitored; run GRANT pg_monitor TO ROLE";
/// The superuser that `initdb` is usually told to create.
const USUAL_SUPERUSER: &str = "postgres";

/// Blocks read between two rounds, below which a hit ratio would be noise.
const MIN_BLOCKS: f64 = 1_000.0;
/// Whoever waits for a lock for less than this, in seconds, gets it in the ordinary course of work.
const LOCK_WAIT_GRAIN_S: f64 = 1.0;
/// The most applications told of as holders of connections.
const MAX_HOLDERS: usize = 20;

/// One server.
#[derive(Debug)]
pub struct Postgres {
    config: PostgresConfig,
    origin: String,
    evidence: Arc<Evidence>,
    client: Option<Open>,
    /// What was last known, for when the server refuses.
    last_server: Server,
    last_blocks: Option<(f64, f64)>,
    /// Since when each statement that waits for a lock has been seen to.
    waits: BTreeMap<String, Instant>,
    hit_ratio: Option<f64>,
    status: Status,
    has_worked: bool,
    /// When and why a login was last denied for lack of credentials.
    denied: Option<(Instant, String)>,
    /// When the password file had last changed at the previous read.
    password_changed: Option<SystemTime>,
}

struct Open {
    client: Client,
    /// When it was opened, or another was refused while it stayed.
    since: Instant,
}

impl Open {
    fn now(client: Client) -> Self {
        let since = Instant::now();
        Self { client, since }
    }
}

impl std::fmt::Debug for Open {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("connection")
    }
}

impl Postgres {
    /// A sensor of the server that `config` describes. It connects when it is first read.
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

    /// Reads the server once, within the configured timeout for each of connecting and asking.
    pub async fn read(&mut self, at: Timestamp) -> Found {
        let mut found = Found::default();
        let file = self.config.password_file.as_ref();
        let changed = file.and_then(|file| hale_host::path::metadata(file).ok()?.modified().ok());
        if std::mem::replace(&mut self.password_changed, changed) != changed {
            self.denied = None;
        }
        let recently_denied = self.denied.clone();
        let recently_denied = recently_denied.filter(|(at, _)| at.elapsed() < LOGIN_RETRY_DELAY);
        let result = match &recently_denied {
            Some(_) => {
                let answer = timeout(self.config.timeout.0, connect::ping(&self.config)).await;
                answer.unwrap_or_else(|_| Err(Failure::new(self.too_slow())))
            }
            None => self.ask_again_if_needed(at, &mut found).await,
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

    /// Reports a failure as an outage, unless Hale's settings are at fault. Returns its cause.
    fn report(&mut self, at: Timestamp, failure: Failure, found: &mut Found) -> String {
        let config = &self.config;
        self.denied = None;
        let is_unknown_host = hale_host::address::is_lookup_failure(&failure.message);
        if failure.is_misconfigured || is_unknown_host && !self.has_worked {
            return failure.message;
        }
        // A login that used to work and no longer does can be locking out the applications too.
        if failure.is_denied && (config.is_found || !self.has_worked) {
            let reason = failure.message.rsplit(": ").next().unwrap_or_default();
            let cause = format!("cannot log in: {reason}; {LOGIN_REMEDY}");
            self.denied = Some((Instant::now(), cause.clone()));
            found.samples.extend(self.up(true, false));
            return cause;
        }
        let is_starting = config.is_found && !self.has_worked && failure.ends;
        if !is_starting {
            *found = self.tell_failure(at, &failure);
        }
        failure.message
    }

    /// Asks a second time if the server has closed the connection meanwhile, as in a restart, or if
    /// its superuser is not named after its account.
    async fn ask_again_if_needed(
        &mut self,
        at: Timestamp,
        found: &mut Found,
    ) -> Result<(), Failure> {
        let Err(failure) = self.ask(at, found).await else {
            return Ok(());
        };
        let was_closed = self.client.take().is_some() && failure.message != self.too_slow();
        let lacks_role = failure.is_denied && failure.message.contains("does not exist");
        if self.config.peer && lacks_role && self.config.user != USUAL_SUPERUSER {
            USUAL_SUPERUSER.clone_into(&mut self.config.user);
        } else if !was_closed {
            return Err(failure);
        }
        let result = self.ask(at, found).await;
        self.client.take_if(|_| result.is_err());
        result
    }

    async fn ask(&mut self, at: Timestamp, found: &mut Found) -> Result<(), Failure> {
        let patience = self.config.timeout.0;
        let slow = self.too_slow();
        let late = || Failure::new(slow.clone());
        let open = match self.client.take() {
            Some(open) if open.since.elapsed() < RENEWED_AFTER => open,
            before => {
                let opening = timeout(patience, connect(&self.config)).await;
                match (opening.map_err(|_| late())?, before) {
                    (Ok(client), _) => Open::now(client),
                    // Where all slots are taken, it has the only one that tells by whom, and where its own password
                    // was changed, others may still get in.
                    (Err(failure), Some(before)) if !failure.ends => Open::now(before.client),
                    // A server that is to end once its clients have left would wait for this one for ever.
                    (Err(failure), _) => return Err(failure),
                }
            }
        };
        let client = &open.client;
        let limit = self.config.longest_query;
        let all = async {
            let all = ask::all(client).await?;
            let longest = match limit {
                Some(_) => ask::longest_query(client).await?,
                None => None,
            };
            Ok((all, longest))
        };
        let asked = timeout(patience, all).await.map_err(|_| late())?;
        self.client = Some(open);
        let ((activity, server, counters), longest) = asked.map_err(|e| failure(&e))?;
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
        self.tell_connections(&activity, &server, &mut found.samples);
        self.tell_server(&server, &mut found.samples);
        self.tell_counters(&counters, at, found);
        self.remember(&activity, &server);
        if server.max > 0.0 && activity.total() >= server.max {
            self.tell_full(at, activity.total(), server.max, found)
                .await;
        }
        self.last_server = server;
        Ok(())
    }

    fn too_slow(&self) -> String {
        format!("the database did not answer within {}", self.config.timeout)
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
        match &self.config.service {
            Some(service) => sample.of(service),
            None => sample,
        }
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

    /// A long report hides that another transaction is long, but not that somebody waits for it.
    fn longest_wait(&self) -> f64 {
        let longest = self.waits.values().map(Instant::elapsed).max();
        longest.unwrap_or_default().as_secs_f64()
    }

    fn tell_connections(&self, activity: &Activity, server: &Server, out: &mut Vec<Sample>) {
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

    /// Over 1 where superusers use the slots that are reserved for them.
    fn utilization(&self, value: f64) -> Sample {
        self.sample("connections_utilization", value.min(1.0))
            .up_to(1.0)
            .harm(Harm::High)
    }

    fn tell_server(&self, server: &Server, out: &mut Vec<Sample>) {
        out.push(self.sample("replicas", server.replicas).harm(Harm::Low));
        if let Some(lag) = server.lag_seconds {
            out.push(self.sample("replication_lag_seconds", lag).harm(Harm::High));
        }
        if let Some(bytes) = server.wal_bytes {
            out.push(self.sample("wal_size_bytes", bytes).harm(Harm::High));
        }
    }

    fn tell_counters(&mut self, c: &Counters, at: Timestamp, found: &mut Found) {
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

    /// Of the blocks read since the last round; of all since the server's start as long as there
    /// were too few, so that a quiet database has no noise for a ratio.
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

    /// Keeps who holds connections, and where the server keeps its data, for evidence.
    fn remember(&self, activity: &Activity, server: &Server) {
        let others = activity.groups.iter().filter(|g| g.state != ask::OWN);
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

    /// Every slot is taken: what does a newcomer hear? A superuser may still be let in; then it
    /// is told what the others hear.
    async fn tell_full(&self, at: Timestamp, total: f64, max: f64, found: &mut Found) {
        let newcomer = timeout(Duration::from_secs(1), connect(&self.config)).await;
        let message = match newcomer {
            Ok(Err(f)) if f.refused => f.message,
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

    fn tell_failure(&self, at: Timestamp, failure: &Failure) -> Found {
        let mut found = Found::default();
        found.samples.extend(self.up(false, failure.refused));
        if failure.refused {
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
        let message = failure.message.as_str();
        let cause = match failure {
            Failure { refused: true, .. } => {
                return self.critical(at, EventKind::DatabaseConnectionsExhausted, message);
            }
            Failure {
                is_denied: true, ..
            } => "denied",
            Failure {
                is_unreachable: true,
                ..
            } => "refused",
            _ if message == self.too_slow() => "timeout",
            _ => "other",
        };
        let error = message.trim_start_matches(connect::UNREACHABLE);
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
