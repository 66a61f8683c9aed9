//! A MariaDB or MySQL server, asked by its own client program: that knows each way to log in that the
//! server knows, and an administrator comes in by the socket without a password.

use crate::config::MysqlConfig;
use crate::sensors::program::event_text;
use crate::sensors::status::Status;
use crate::sensors::{Found, event};
use hale_model::{Event, EventKind, Harm, Level, Sample, SeriesKey, Timestamp};
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How often it is asked, whatever the interval: each question starts a program.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(2);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// Whoever waits for a lock for less than this, in seconds, gets it in the ordinary course of work.
const LOCK_WAIT_GRAIN_S: f64 = 1.0;
/// The name of the first column of the first answer.
const FIRST: &str = "max_connections";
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
const QUESTION: &str = "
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
const SYNTAX_ERROR: &str = "ERROR 1064";

/// One server.
#[derive(Debug)]
pub struct Mysql {
    config: MysqlConfig,
    origin: String,
    gap: Duration,
    due: Instant,
    status: Status,
    has_worked: bool,
}

impl Mysql {
    /// A sensor of the server that `config` describes, on a host that is read at this interval.
    pub fn new(config: MysqlConfig, interval: Duration) -> Self {
        let name = config.name.as_deref();
        let service = config.service.as_ref().map(|s| s.as_str());
        let origin = name.or(service).unwrap_or("mysql").to_owned();
        Self {
            status: Status::new("mysql", &origin),
            has_worked: false,
            origin,
            // A little early rather than a round late.
            gap: interval
                .clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)
                .mul_f64(0.9),
            due: Instant::now(),
            config,
        }
    }

    /// Asks once, on a connection of its own, if it is time.
    pub async fn read(&mut self, at: Timestamp) -> Found {
        let mut found = Found::default();
        let now = Instant::now();
        if now >= self.due {
            self.due = now + self.gap;
            found = self.ask(at).await;
        }
        found.status.push(self.status.get());
        found
    }

    async fn ask(&mut self, at: Timestamp) -> Found {
        let server = self.config.server();
        let output = server.run(&["--batch", "--force"], QUESTION, self.config.timeout.0);
        let output = match output.await {
            Ok(output) => output,
            Err(error) => return self.silent(at, &event_text(error)),
        };
        // The client's warnings precede its errors.
        let errors: Vec<_> = output
            .stderr
            .lines()
            .filter(|l| l.starts_with("ERROR"))
            .collect();
        let error = errors
            .iter()
            .find(|e| !e.starts_with(SYNTAX_ERROR))
            .copied();
        if !output.stdout.starts_with(FIRST) {
            let first = output.stderr.lines().chain(output.stdout.lines()).next();
            return self.silent(at, error.or(first).unwrap_or_default());
        }
        self.has_worked = true;
        self.status.set(None);
        let warning = error.or(errors.get(1).copied());
        let warning = warning.map(|why| format!("warning: replication is not monitored: {why}"));
        self.status.warn(warning.as_deref());
        self.tell(at, &output.stdout)
    }

    fn tell(&self, at: Timestamp, text: &str) -> Found {
        let mut results = results(text).into_iter();
        let server = results
            .next()
            .and_then(|mut rows| rows.pop())
            .unwrap_or_default();
        let number = |name: &str| server.get(name).and_then(|v| v.parse::<f64>().ok());
        let value = |name: &str| number(name).unwrap_or_default();
        let (max, connections) = (value(FIRST), value("connections"));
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
        if let Some(channels) = results.next() {
            self.tell_replication(at, &channels, &mut found);
        }
        found
    }

    /// Reports the worst of a replica's channels. MySQL 8.0.22 renamed the columns.
    fn tell_replication(&self, at: Timestamp, channels: &[Row<'_>], found: &mut Found) {
        let values = |names: &[&str]| -> Vec<&str> {
            let cells = channels.iter().flatten();
            cells
                .filter(|(name, _)| names.contains(name))
                .map(|(_, value)| *value)
                .collect()
        };
        let threads = [
            "Slave_IO_Running",
            "Slave_SQL_Running",
            "Replica_IO_Running",
            "Replica_SQL_Running",
        ];
        let runs = !values(&threads).contains(&"No");
        let runs = self.sample("replication_runs", f64::from(u8::from(runs)));
        found.samples.push(runs.up_to(1.0).harm(Harm::Low));
        let lags = values(&["Seconds_Behind_Master", "Seconds_Behind_Source"]);
        if let Some(behind) = lags.iter().filter_map(|lag| lag.parse::<u32>().ok()).max() {
            let behind = self.sample("replication_lag_seconds", behind.into());
            found.samples.push(behind.harm(Harm::High));
        }
        for part in ["IO", "SQL"] {
            let errors = values(&[&format!("Last_{part}_Error")]);
            for why in errors.into_iter().filter(|why| !why.is_empty()) {
                let message = format!("replication fails: Last_{part}_Error: {why}");
                let event = self.event(at, EventKind::ReplicationFailed, Level::Error, &message);
                let event = event.with("thread", part.to_lowercase());
                found.events.push(event.with("error", why));
            }
        }
    }

    /// Reports a failed query as an outage, unless Hale only lacks a client or a login, or the state
    /// of the server's unit already shows whether it runs.
    fn silent(&mut self, at: Timestamp, why: &str) -> Found {
        let config = &self.config;
        let is_denied = DENIALS.iter().any(|denial| why.contains(denial));
        let remedy = if why.starts_with("there is no program") {
            Some("install the client, or set client in [[telemetry.mysql]]")
        } else if is_denied && (config.is_found || !self.has_worked) {
            Some("set connect = [\"--defaults-file=FILE\"] in [[telemetry.mysql]]")
        } else if why.contains(" can't be started")
            || !self.has_worked && SETTINGS_ERRORS.iter().any(|text| why.contains(text))
        {
            Some("check client and connect in [[telemetry.mysql]]")
        } else {
            None
        };
        let is_probe = !config.is_found || config.is_probe;
        let mut found = Found::default();
        if remedy.is_none() && is_probe || why.contains("ERROR 1040") {
            found.events.push(self.outage(at, why, is_denied));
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
        match &self.config.service {
            Some(service) => sample.of(service),
            None => sample,
        }
    }
}

/// A row's values by the names of their columns.
type Row<'a> = HashMap<&'a str, &'a str>;

/// Splits the client's output into the rows of each statement that returned any.
fn results(text: &str) -> Vec<Vec<Row<'_>>> {
    let (mut all, mut names) = (Vec::new(), "");
    for line in text.lines() {
        let is_header = all.is_empty() || line.split('\t').any(|name| name == "Last_SQL_Error");
        match all.last_mut().filter(|_| !is_header) {
            Some(rows) => Vec::push(rows, names.split('\t').zip(line.split('\t')).collect()),
            None => {
                names = line;
                all.push(Vec::new());
            }
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Found {
        let config = MysqlConfig::default();
        Mysql::new(config, Duration::from_secs(1)).tell(Timestamp::default(), text)
    }

    fn value(found: &Found, name: &str) -> Option<f64> {
        let mut samples = found.samples.iter();
        let sample = samples.find(|s| s.series.metric == format!("mysql.{name}"))?;
        Some(sample.value)
    }

    #[test]
    fn who_waits_for_a_lock_and_for_how_long_is_told() {
        let server = "max_connections\tconnections\tactive\ttable_waits\ttable_wait\trow_waits\trow_wait\n\
                      151\t12\t4\t2\t7\t1\t3\n";
        let told = found(server);
        assert_eq!(value(&told, "connections_total"), Some(12.0));
        assert_eq!(value(&told, "table_lock_waits"), Some(2.0));
        assert_eq!(value(&told, "row_lock_waits"), Some(1.0));
        assert_eq!(value(&told, "longest_lock_wait_seconds"), Some(7.0));
        assert_eq!(value(&told, "replication_runs"), None);
        assert!(told.events.is_empty());
        let full = server.replace("\t12\t", "\t151\t");
        let event = &found(&full).events[0];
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
    fn a_replica_that_stopped_says_why() {
        let server = "max_connections\tconnections\n151\t1\n";
        let status = "Slave_IO_Running\tSlave_SQL_Running\tSeconds_Behind_Master\tLast_IO_Error\tLast_SQL_Error\n\
                      Yes\tNo\tNULL\t\tDuplicate entry '7'\n";
        let told = found(&format!("{server}{status}"));
        assert_eq!(value(&told, "replication_runs"), Some(0.0));
        assert_eq!(value(&told, "replication_lag_seconds"), None);
        assert_eq!(told.events.len(), 1);
        let event = &told.events[0];
        assert_eq!(event.message, event.kind.spec().samples[0]);
        assert_eq!(event.check_against_kind(), Ok(()));
        assert_eq!(event.fields["thread"], "sql");
    }

    #[test]
    fn the_worst_channel_counts_once_if_both_statements_return_it() {
        let status =
            "Replica_SQL_Running\tSeconds_Behind_Source\tLast_SQL_Error\nYes\t9\t\nNo\t3\tlost\n";
        let told = found(&format!("max_connections\n151\n{status}{status}"));
        assert_eq!(value(&told, "replication_runs"), Some(0.0));
        assert_eq!(value(&told, "replication_lag_seconds"), Some(9.0));
        assert_eq!(told.events.len(), 1);
    }

    #[test]
    fn whatever_a_client_prints_is_no_panic() {
        for text in [
            "",
            "max_connections",
            "max_connections\n",
            "max_connections\nx\ny",
            "\t\n\t\n\t\n",
        ] {
            assert!(found(text).events.is_empty(), "{text:?}");
        }
    }
}
