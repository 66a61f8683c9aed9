//! A Redis server, polled with `INFO`.

use crate::config::RedisConfig;
use crate::sensors::status::Status;
use crate::sensors::{Found, event};
use hale_model::{Event, EventKind, Harm, Level, Sample, SeriesKey, Timestamp};
use std::collections::HashMap;
use std::io;
use std::time::Duration;
use tokio::time::timeout;

/// A master lets a replica that has just come wait five seconds for others (`repl-diskless-sync-delay`).
const MASTER_LINK_TIMEOUT: Duration = Duration::from_secs(7);

/// One server.
#[derive(Debug)]
pub struct Redis {
    config: RedisConfig,
    origin: String,
    /// Since when it is a replica that gets nothing from its master.
    unlinked_since: Option<Timestamp>,
    status: Status,
    has_worked: bool,
}

impl Redis {
    /// A sensor of the server that `config` describes.
    pub fn new(config: RedisConfig) -> Self {
        let address = config.server().map(|server| server.address().to_owned());
        let address = address.unwrap_or_default();
        let origin = (config.name.clone()).unwrap_or_else(|| format!("redis at {address}"));
        Self {
            status: Status::new("redis", &address),
            has_worked: false,
            config,
            origin,
            unlinked_since: None,
        }
    }

    /// Asks once, on a connection of its own.
    pub async fn read(&mut self, at: Timestamp) -> Found {
        let asked = timeout(self.config.timeout.0, Box::pin(info(&self.config))).await;
        let (mut found, failure) = match asked {
            Ok(Ok(text)) => {
                self.has_worked = true;
                let mut found = self.tell(&parse(&text));
                found.events.extend(self.unsaved(at, &text));
                self.link(at, &text, &mut found);
                (found, None)
            }
            Ok(Err(e)) => match self.remedy(&e) {
                // A reply shows that the server is up.
                Some(remedy) if e.to_string().starts_with('-') => {
                    (self.tell(&HashMap::new()), Some(format!("{e}; {remedy}")))
                }
                Some(remedy) => (Found::default(), Some(format!("{e}; {remedy}"))),
                None => self.outage(at, format!("redis can't be read: {e}"), Some(&e)),
            },
            // A port without TLS waits for the end of what it takes for a command.
            Err(_) if !self.has_worked && self.config.server().is_ok_and(|s| s.tls.is_some()) => {
                let problem = "no response to the TLS handshake; check that the port uses TLS";
                (Found::default(), Some(problem.to_owned()))
            }
            Err(_) => {
                let problem = format!("redis did not answer within {}", self.config.timeout);
                self.outage(at, problem, None)
            }
        };
        self.status.set(failure);
        found.status.push(self.status.get());
        found
    }

    /// Returns what to do if the sensor's settings are at fault. A login that used to work and no
    /// longer does is an outage, because it can be locking out the applications too.
    fn remedy(&self, error: &io::Error) -> Option<&'static str> {
        use io::ErrorKind as Kind;
        let answer = error.to_string();
        let is_any = |starts: &[&str]| starts.iter().any(|start| answer.starts_with(start));
        let is_denied = is_any(&[
            "-NOAUTH",
            "-DENIED",
            "-WRONGPASS",
            "-ERR AUTH",
            "-ERR invalid",
        ]);
        let is_own = self.config.is_found || !self.has_worked;
        Some(match error.kind() {
            Kind::InvalidInput => "check [[telemetry.redis]]",
            Kind::InvalidData => "check tls, ca_file and cert_file in [[telemetry.redis]]",
            _ if is_own && is_denied => "set user and password_file in [[telemetry.redis]]",
            _ if is_own && is_any(&["-NOPERM"]) => "allow the user +info",
            _ if self.has_worked => return None,
            Kind::ConnectionReset | Kind::UnexpectedEof | Kind::BrokenPipe => {
                "if the port uses TLS, set tls and ca_file in [[telemetry.redis]]"
            }
            Kind::PermissionDenied => "give the node's user access to the socket",
            _ if is_any(&["-ERR unknown"]) => "Hale needs the INFO command",
            _ if is_any(&["-ERR DB", "-ERR SELECT", "HTTP/"])
                || hale_host::address::is_lookup_failure(&answer) =>
            {
                "check address in [[telemetry.redis]]"
            }
            _ => return None,
        })
    }

    fn event(&self, at: Timestamp, kind: EventKind, level: Level, message: &str) -> Event {
        let service = self.config.service.as_ref();
        event(at, kind, service, level, message, &self.origin).with("product", "redis")
    }

    /// Reports that the server cannot be read: because of `error`, or else a timeout.
    fn outage(
        &self,
        at: Timestamp,
        problem: String,
        error: Option<&io::Error>,
    ) -> (Found, Option<String>) {
        let of_kind = |kind| self.event(at, kind, Level::Critical, &problem);
        let event = match problem.contains("max number of clients") {
            true => of_kind(EventKind::DatabaseConnectionsExhausted),
            false => of_kind(EventKind::DatabaseUnavailable)
                .with("cause", error.map_or("timeout", cause))
                .with("error", error.map(ToString::to_string)),
        };
        let found = Found {
            samples: vec![self.sample("up", 0.0).up_to(1.0).harm(Harm::Low)],
            events: vec![event],
            ..Found::default()
        };
        (found, Some(problem))
    }

    /// A server that can't save refuses writes, unless it was told otherwise.
    fn unsaved(&self, at: Timestamp, info: &str) -> Option<Event> {
        let failed = info
            .lines()
            .any(|l| l.trim_end() == "rdb_last_bgsave_status:err");
        let told = "redis can't save its data: rdb_last_bgsave_status:err";
        failed.then(|| self.event(at, EventKind::SnapshotFailed, Level::Error, told))
    }

    /// A replica without its master answers on, with what gets ever older.
    fn link(&mut self, at: Timestamp, info: &str, found: &mut Found) {
        let says = |line: &str| info.lines().any(|l| l.trim_end() == line);
        let is_down = says("master_link_status:down")
            && says("master_sync_in_progress:0")
            && says("loading:0");
        self.unlinked_since = is_down.then(|| self.unlinked_since.unwrap_or(at));
        let is_lost = self
            .unlinked_since
            .is_some_and(|since| at.since(since) >= MASTER_LINK_TIMEOUT);
        if says("role:slave") {
            let up = self.sample("master_link_up", f64::from(u8::from(!is_lost)));
            found.samples.push(up.up_to(1.0).harm(Harm::Low));
        }
        let told = "the replica has lost its master: master_link_status:down";
        found.events.extend(
            is_lost.then(|| self.event(at, EventKind::ReplicationFailed, Level::Error, told)),
        );
    }

    fn sample(&self, name: &str, value: f64) -> Sample {
        let series = SeriesKey::new(format!("redis.{name}"));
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

    fn tell(&self, info: &HashMap<&str, f64>) -> Found {
        let mut samples = vec![self.sample("up", 1.0).up_to(1.0).harm(Harm::Low)];
        for (field, name, harm) in [
            ("used_memory", "used_memory_bytes", Harm::High),
            ("maxmemory", "max_memory_bytes", Harm::Neither),
            ("connected_clients", "connected_clients", Harm::High),
            ("blocked_clients", "blocked_clients", Harm::High),
            ("mem_fragmentation_ratio", "fragmentation_ratio", Harm::High),
            (
                "instantaneous_ops_per_sec",
                "operations_per_second",
                Harm::Both,
            ),
        ] {
            samples.extend(info.get(field).map(|v| self.sample(name, *v).harm(harm)));
        }
        for (field, name) in [
            ("evicted_keys", "evicted_keys"),
            ("rejected_connections", "rejected_connections"),
        ] {
            let counter = |v: &f64| Sample {
                kind: hale_model::SeriesKind::Counter,
                ..self.sample(name, *v).harm(Harm::High)
            };
            samples.extend(info.get(field).map(counter));
        }
        if let (Some(used), Some(max)) = (info.get("used_memory"), info.get("maxmemory"))
            && *max > 0.0
        {
            samples.push(
                self.sample("memory_percent", 100.0 * used / max)
                    .up_to(100.0)
                    .harm(Harm::High),
            );
        }
        Found {
            samples,
            ..Found::default()
        }
    }
}

/// Returns the field `cause` for an error of the connection or a reply of the server.
fn cause(error: &io::Error) -> &'static str {
    let reply = error.to_string();
    let denials = ["-NOAUTH", "-NOPERM", "-DENIED", "-WRONGPASS"];
    match error.kind() {
        _ if denials.iter().any(|start| reply.starts_with(start)) => "denied",
        io::ErrorKind::PermissionDenied => "denied",
        io::ErrorKind::TimedOut => "timeout",
        io::ErrorKind::Other | io::ErrorKind::InvalidData => "other",
        _ => "refused",
    }
}

/// The lines `field:number` of an answer; others are left out.
pub(crate) fn parse(text: &str) -> HashMap<&str, f64> {
    let number = |line: &'_ str| -> Option<(usize, f64)> {
        let at = line.find(':')?;
        Some((
            at,
            line[at + 1..]
                .trim()
                .parse()
                .ok()
                .filter(|v: &f64| v.is_finite())?,
        ))
    };
    text.lines()
        .filter_map(|line| number(line).map(|(at, v)| (&line[..at], v)))
        .collect()
}

async fn info(config: &RedisConfig) -> io::Result<String> {
    let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidInput, why);
    let password = crate::sensors::password(
        config.password_env.as_deref(),
        config.password_file.as_deref(),
    );
    let (server, password) = (
        config.server().map_err(invalid)?,
        password.map_err(invalid)?,
    );
    server.connect(password).await?.info().await
}
