//! Monitors a MariaDB or MySQL server.

use crate::config::MysqlConfig;
use crate::sensors::program::event_text;
use crate::sensors::status::Status;
use crate::sensors::{Found, Sensor, attributed, event};
use hale_host::clients::mysql;
use hale_model::{Event, EventKind, Harm, Level, Sample, SeriesKey, Timestamp};
use hale_monitor::{Failure, FailureKind, Observation, Seen, Source};
use serde_json::Value;
use std::time::{Duration, Instant, SystemTime};

/// Each poll starts a program, so its interval has limits of its own.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(2);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The server logs each denied login.
const LOGIN_RETRY_DELAY: Duration = Duration::from_secs(300);
/// A lock wait of fewer seconds is normal.
const LOCK_WAIT_GRAIN_S: f64 = 1.0;
/// The client's errors for a connection that could not be made or was closed.
const CONNECTION_ERRORS: [&str; 4] = ["ERROR 2002", "ERROR 2003", "ERROR 2006", "ERROR 2013"];
/// The client's errors for a denied login, a missing privilege, an expired password, a locked
/// account, required TLS, and a socket that this user may not open (`EACCES`).
const DENIALS: [&str; 10] = [
    "ERROR 1045",
    "ERROR 1698",
    "ERROR 1130",
    "ERROR 1227",
    "ERROR 1862",
    "ERROR 2061",
    "ERROR 3118",
    "ERROR 4151",
    "ERROR 3159",
    "' (13)",
];

/// The client's errors for an unknown host, TLS, an authentication plugin, a database and its options.
const SETTINGS_ERRORS: [&str; 8] = [
    "ERROR 2005",
    "ERROR 2026",
    "ERROR 2059",
    "ERROR 1044",
    "ERROR 1049",
    "unknown option",
    "unknown variable",
    "defaults file",
];

/// Waits for a named lock (`GET_LOCK`) can be endless and are not counted. MySQL 8.4 knows only the
/// first form of the replica's status, and older servers only the second.
const QUERIES: &str = "
SELECT @@global.max_connections AS max_connections, COUNT(*) AS connections,
       COALESCE(SUM(command NOT IN ('Sleep', 'Daemon', 'Binlog Dump', 'Binlog Dump GTID')), 0) AS active,
       COALESCE(SUM(state LIKE 'Waiting for%lock'), 0) AS table_waits,
       COALESCE(MAX(IF(state LIKE 'Waiting for%lock', time, 0)), 0) AS table_wait,
       (SELECT COUNT(*) FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT') AS row_waits,
       (SELECT COALESCE(MAX(TIMESTAMPDIFF(SECOND, trx_wait_started, NOW())), 0)
          FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT') AS row_wait
  FROM information_schema.processlist
 WHERE id <> CONNECTION_ID() AND user NOT IN ('system user', 'event_scheduler');
SHOW REPLICA STATUS;
SHOW SLAVE STATUS;
";
const SYNTAX_ERROR: u32 = 1064;

/// One server.
#[derive(Debug)]
pub struct Mysql {
    config: MysqlConfig,
    origin: String,
    poll_interval: Duration,
    due: Instant,
    status: Status,
    has_worked: bool,
    /// When a login was denied for lack of credentials.
    denied: Option<(Instant, Circumstances)>,
}

/// Whether the server listens, and when the option file was modified. A change of either ends the
/// pause after a denied login.
type Circumstances = (bool, Option<SystemTime>);

#[async_trait::async_trait]
impl Sensor for Mysql {
    /// Polls the server on a new connection, if a poll is due.
    async fn read(&mut self, at: Timestamp) -> Found {
        let mut found = Found::default();
        let now = Instant::now();
        if now >= self.due {
            self.due = now + self.poll_interval;
            found = self.poll_unless_denied(at).await;
        }
        found.status.push(self.status.get());
        found
    }
}

impl Mysql {
    /// Creates the sensor for a host with this collection interval.
    pub fn new(config: MysqlConfig, interval: Duration) -> Self {
        let name = config.name.as_deref();
        let service = config.service.as_ref().map(|s| s.as_str());
        let origin = name.or(service).unwrap_or("mysql").to_owned();
        Self {
            status: Status::new("mysql", &origin),
            has_worked: false,
            denied: None,
            origin,
            // The margin keeps jitter from delaying a poll by a whole collection cycle.
            poll_interval: interval
                .clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)
                .mul_f64(0.9),
            due: Instant::now(),
            config,
        }
    }

    async fn poll_unless_denied(&mut self, at: Timestamp) -> Found {
        if let Some((since, then)) = self.denied
            && since.elapsed() < LOGIN_RETRY_DELAY
            && self.circumstances().await == then
        {
            return Found::default();
        }
        self.denied = None;
        let found = self.poll(at).await;
        if let Some((since, _)) = self.denied {
            self.denied = Some((since, self.circumstances().await));
        }
        found
    }

    async fn circumstances(&self) -> Circumstances {
        let server = self.config.server();
        let file = server.option(&["--defaults-file", "--defaults-extra-file"]);
        let modified = file.and_then(|file| hale_host::path::metadata(file).ok()?.modified().ok());
        (server.listens(self.config.timeout.0).await, modified)
    }

    async fn poll(&mut self, at: Timestamp) -> Found {
        let server = self.config.server();
        let output = server.run(QUERIES, self.config.timeout.0);
        let output = match output.await {
            Ok(output) => output,
            Err(error) => return self.report_failure(at, &event_text(error)),
        };
        let batch = match mysql::parse(&output) {
            Ok(batch) => batch,
            Err(error) if output.stderr.contains("ERROR ") => {
                return self.report_failure(at, &error.to_string());
            }
            // The client rejected its options, and names the cause first.
            Err(_) => {
                return self.report_failure(at, output.stderr.lines().next().unwrap_or_default());
            }
        };
        let error = batch
            .errors
            .iter()
            .find(|(number, _)| *number != SYNTAX_ERROR);
        let first = batch.results.first().and_then(|rows| rows.first());
        let Some(server) = first.filter(|row| row["max_connections"].is_number()) else {
            let error = error.or(batch.errors.first());
            return self.report_failure(at, error.map_or("", |(_, why)| why));
        };
        self.has_worked = true;
        self.status.set(None);
        let warning = error.or(batch.errors.get(1));
        let warning =
            warning.map(|(_, why)| format!("warning: replication is not monitored: {why}"));
        self.status.warn(warning.as_deref());
        let mut found = self.report(at, server, &batch.results[1..]);
        self.observe(Seen::Good, &mut found);
        found
    }

    /// Returns whether a failed query shows an outage. Otherwise the state of the server's unit does.
    fn is_probe(&self) -> bool {
        !self.config.is_found || self.config.is_probe
    }

    /// Tells the service's monitor the result of a poll.
    fn observe(&self, result: Seen, found: &mut Found) {
        let observation = Observation {
            result,
            ..Observation::unknown(Source::Sensor, format!("mysql {}", self.origin))
        };
        let service = self.config.service.clone().filter(|_| self.is_probe());
        found
            .observations
            .extend(service.map(|own| (own, observation)));
    }

    /// Converts the server's row and the results of both forms of the replica's status.
    fn report(&self, at: Timestamp, server: &Value, replication: &[Vec<Value>]) -> Found {
        let value = |name: &str| server[name].as_f64().unwrap_or_default();
        let (max, connections) = (value("max_connections"), value("connections"));
        let mut found = Found::default();
        for (name, value) in [
            ("connections_total", connections),
            ("connections_active", value("active")),
        ] {
            let sample = self.sample(name, value).up_to(max);
            found.samples.push(sample.harm(Harm::High));
        }
        for (name, value) in [
            ("table_lock_waits", value("table_waits")),
            ("row_lock_waits", value("row_waits")),
        ] {
            found
                .samples
                .push(self.sample(name, value).harm(Harm::High));
        }
        let longest = value("table_wait").max(value("row_wait"));
        let longest = self.sample("longest_lock_wait_seconds", longest);
        let longest = longest.harm(Harm::High).grained(LOCK_WAIT_GRAIN_S);
        found.samples.push(longest);
        if max > 0.0 && connections >= max {
            let message = format!("Too many connections: all {max} of the server are taken");
            let kind = EventKind::DatabaseConnectionsExhausted;
            let event = self.event(at, kind, Level::Critical, &message);
            found.events.push(event.with("limit", max as u64));
        }
        if let Some(channels) = replication.iter().find(|rows| !rows.is_empty()) {
            self.report_replication(at, channels, &mut found);
        }
        found
    }

    /// Reports the worst of a replica's channels. MySQL 8.0.22 renamed the columns.
    fn report_replication(&self, at: Timestamp, channels: &[Value], found: &mut Found) {
        let values = |names: &[&str]| -> Vec<&Value> {
            let cells = channels
                .iter()
                .flat_map(|row| names.iter().map(move |name| &row[*name]));
            cells.collect()
        };
        let threads = [
            "Slave_IO_Running",
            "Slave_SQL_Running",
            "Replica_IO_Running",
            "Replica_SQL_Running",
        ];
        let runs = !values(&threads).into_iter().any(|state| state == "No");
        let runs = self.sample("replication_runs", f64::from(u8::from(runs)));
        found.samples.push(runs.up_to(1.0).harm(Harm::Low));
        let lags = values(&["Seconds_Behind_Master", "Seconds_Behind_Source"]);
        if let Some(behind) = lags.iter().filter_map(|lag| lag.as_u64()).max() {
            let behind = self.sample("replication_lag_seconds", behind as f64);
            found.samples.push(behind.harm(Harm::High));
        }
        for part in ["IO", "SQL"] {
            let errors = values(&[&format!("Last_{part}_Error")]);
            let errors = errors.into_iter().filter_map(Value::as_str);
            for why in errors.filter(|why| !why.is_empty()) {
                let message = format!("replication fails: Last_{part}_Error: {why}");
                let event = self.event(at, EventKind::ReplicationFailed, Level::Error, &message);
                let event = event.with("thread", part.to_lowercase());
                found.events.push(event.with("error", why));
            }
        }
    }

    /// Reports a failed query as an outage, unless Hale only lacks a client or a login, or the state
    /// of the server's unit already shows whether it runs.
    fn report_failure(&mut self, at: Timestamp, why: &str) -> Found {
        let config = &self.config;
        let is_denied = DENIALS.iter().any(|denial| why.contains(denial));
        let remedy = if why.starts_with("there is no program") {
            Some("install the client, or set client in [[telemetry.mysql]]")
        } else if is_denied && (config.is_found || !self.has_worked) {
            self.denied = Some((Instant::now(), Circumstances::default()));
            Some("set connect = [\"--defaults-file=FILE\"] in [[telemetry.mysql]]")
        } else if why.contains(" can't be started")
            || !self.has_worked && SETTINGS_ERRORS.iter().any(|text| why.contains(text))
        {
            Some("check client and connect in [[telemetry.mysql]]")
        } else {
            None
        };
        let mut found = Found::default();
        if remedy.is_none() && self.is_probe() || why.contains("ERROR 1040") {
            found.events.push(self.outage(at, why, is_denied));
            let failure = Failure::new(FailureKind::Other, "its database sensor fails");
            self.observe(Seen::Bad(failure), &mut found);

            // The next read may be the one that verifies a fix.
            self.due = Instant::now();
        } else {
            self.observe(Seen::Unknown, &mut found);
        }
        let cause = remedy.map_or(why.to_owned(), |remedy| format!("{why}; {remedy}"));
        self.status.set(Some(cause));
        found
    }

    fn outage(&self, at: Timestamp, why: &str, is_denied: bool) -> Event {
        let message = format!("the database can't be read: {why}");
        let of_kind = |kind| self.event(at, kind, Level::Critical, &message);
        let cause = match why {
            _ if why.contains("ERROR 1040") => {
                return of_kind(EventKind::DatabaseConnectionsExhausted);
            }
            _ if is_denied => "denied",
            _ if CONNECTION_ERRORS.iter().any(|code| why.contains(code)) => "refused",
            _ if why.contains(" did not end within ") => "timeout",
            _ => "other",
        };
        let event = of_kind(EventKind::DatabaseUnavailable).with("cause", cause);
        event.with("error", (cause != "timeout").then_some(why))
    }

    fn event(&self, at: Timestamp, kind: EventKind, level: Level, message: &str) -> Event {
        let service = self.config.service.as_ref();
        event(at, kind, service, level, message, &self.origin).with("product", "mysql")
    }

    fn sample(&self, name: &str, value: f64) -> Sample {
        let series = SeriesKey::new(format!("mysql.{name}"));
        let series = match &self.config.name {
            Some(name) => series.with("instance", name.as_str()),
            None => series,
        };
        let sample = Sample::gauge(series, value);
        attributed(sample, self.config.service.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn found(server: &Value, replication: &[Vec<Value>]) -> Found {
        let config = MysqlConfig::default();
        Mysql::new(config, Duration::from_secs(1)).report(Timestamp::default(), server, replication)
    }

    fn value(found: &Found, name: &str) -> Option<f64> {
        let mut samples = found.samples.iter();
        let sample = samples.find(|s| s.series.metric == format!("mysql.{name}"))?;
        Some(sample.value)
    }

    #[test]
    fn lock_waits_and_a_full_server_are_reported() {
        let mut server = json!({
            "max_connections": 151, "connections": 12, "active": 4,
            "table_waits": 2, "table_wait": 7, "row_waits": 1, "row_wait": 3,
        });
        let result = found(&server, &[vec![], vec![]]);
        assert_eq!(value(&result, "connections_total"), Some(12.0));
        assert_eq!(value(&result, "table_lock_waits"), Some(2.0));
        assert_eq!(value(&result, "row_lock_waits"), Some(1.0));
        assert_eq!(value(&result, "longest_lock_wait_seconds"), Some(7.0));
        assert_eq!(value(&result, "replication_runs"), None);
        assert!(result.events.is_empty());
        server["connections"] = 151.into();
        let event = &found(&server, &[]).events[0];
        assert_eq!(event.message, event.kind.spec().samples[0]);
        assert_eq!(event.check_against_kind(), Ok(()));
        assert_eq!(event.fields["limit"], 151);
    }

    #[test]
    fn an_outage_is_classified_by_the_clients_error() {
        let sensor = Mysql::new(MysqlConfig::default(), Duration::from_secs(1));
        let outage = |why| sensor.outage(Timestamp::default(), why, false);
        let down = outage("ERROR 2002 (HY000): Can't connect to local server through socket");
        assert_eq!(down.check_against_kind(), Ok(()));
        assert_eq!(down.fields["cause"], "refused");
        assert_eq!(
            outage("mysql did not end within 2s").fields["cause"],
            "timeout"
        );
        let full = outage("ERROR 1040 (HY000): Too many connections");
        assert_eq!(full.kind, EventKind::DatabaseConnectionsExhausted);
    }

    #[test]
    fn a_stopped_replica_is_reported_with_its_error() {
        let status = json!({
            "Slave_IO_Running": "Yes", "Slave_SQL_Running": "No", "Seconds_Behind_Master": null,
            "Last_IO_Error": "", "Last_SQL_Error": "Duplicate entry '7'",
        });
        let result = found(&json!({}), &[vec![status]]);
        assert_eq!(value(&result, "replication_runs"), Some(0.0));
        assert_eq!(value(&result, "replication_lag_seconds"), None);
        assert_eq!(result.events.len(), 1);
        let event = &result.events[0];
        assert_eq!(event.message, event.kind.spec().samples[0]);
        assert_eq!(event.check_against_kind(), Ok(()));
        assert_eq!(event.fields["thread"], "sql");
    }

    #[test]
    fn the_worst_channel_counts_once_if_both_statements_return_it() {
        let channels = vec![
            json!({ "Replica_SQL_Running": "Yes", "Seconds_Behind_Source": 9 }),
            json!({ "Replica_SQL_Running": "No", "Seconds_Behind_Source": 3, "Last_SQL_Error": "lost" }),
        ];
        let result = found(&json!({}), &[channels.clone(), channels]);
        assert_eq!(value(&result, "replication_runs"), Some(0.0));
        assert_eq!(value(&result, "replication_lag_seconds"), Some(9.0));
        assert_eq!(result.events.len(), 1);
    }
}
