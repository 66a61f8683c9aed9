//! Validates the configuration beyond its types.

use super::{MIN_INTERVAL, TelemetryConfig};
use crate::error::Error;
use crate::sources;
use hale_model::ConfigDuration;
use std::collections::BTreeSet;

/// The maximum number of entries in one section.
pub(crate) const MAX_SOURCES: usize = 100;
const MAX_TAGS: usize = 64;

pub(super) fn all(config: &TelemetryConfig) -> Result<(), Error> {
    let interval = config.interval;
    if interval < MIN_INTERVAL || interval > ConfigDuration::secs(3600) {
        return Err(Error::config(
            "interval",
            format!("{interval} is out of range"),
            "a duration from \"100ms\" to \"1h\"",
        ));
    }
    if config.environment.is_empty() || config.environment.len() > 64 {
        return Err(Error::config(
            "environment",
            "empty or longer than 64 bytes",
            "a short name such as \"production\"",
        ));
    }
    at_most("tags", config.tags.len(), MAX_TAGS)?;
    at_most("services", config.services.len(), MAX_SOURCES)?;
    sources::ALL.iter().try_for_each(|s| s.validate(config))?;
    limits(config)
}

fn limits(config: &TelemetryConfig) -> Result<(), Error> {
    let l = &config.limits;
    for (field, value, min, max) in [
        ("series", l.series as u64, 100, 1_000_000),
        ("statsd_series", l.statsd_series as u64, 1, 100_000),
        ("source_series", l.source_series as u64, 1, 1_000_000),
        ("metric_series", l.metric_series as u64, 1, 1_000_000),
        ("templates", l.templates as u64, 10, 100_000),
        ("events", l.events as u64, 1, 10_000),
        ("line_bytes", l.line_bytes as u64, 256, 1 << 20),
        ("files", l.files as u64, 1, 5_000),
        ("read_bytes", l.read_bytes, 64 << 10, 1 << 30),
        ("backlog_bytes", l.backlog_bytes, 1 << 20, 1 << 40),
    ] {
        if value < min || value > max {
            return Err(Error::config(
                format!("limits.{field}"),
                format!("{value} is out of range"),
                format!("a number from {min} to {max}"),
            ));
        }
    }
    Ok(())
}

/// Checks that the servers of one kind have distinct names, which keep their series apart.
pub(crate) fn unique_names<'a>(
    field: &str,
    names: impl Iterator<Item = Option<&'a str>>,
) -> Result<(), Error> {
    let mut seen = BTreeSet::new();
    for (i, name) in names.enumerate() {
        if !seen.insert(name.unwrap_or_default()) {
            return Err(Error::config(
                format!("{field}[{i}].name"),
                "another server has the same name or is also unnamed",
                "a unique name for each server, such as name = \"orders\"",
            ));
        }
    }
    Ok(())
}

pub(crate) fn at_most(field: &str, count: usize, max: usize) -> Result<(), Error> {
    if count <= max {
        return Ok(());
    }
    Err(Error::config(
        field,
        format!("too many entries ({count})"),
        format!("at most {max}"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::*;
    use expect_test::{Expect, expect};
    use hale_model::ServiceName;

    fn check(text: &str, want: Expect) {
        let got = match serde_json::from_str::<TelemetryConfig>(text) {
            Err(e) => e.to_string(),
            Ok(config) => match config.validate() {
                Err(e) => e.to_string(),
                Ok(()) => "fine".to_owned(),
            },
        };
        want.assert_eq(&got);
    }

    #[test]
    fn an_empty_configuration_is_valid_and_has_defaults() {
        let config: TelemetryConfig = serde_json::from_str("{}").unwrap();
        config.validate().unwrap();
        assert_eq!(config.interval, ConfigDuration::secs(30));
        assert_eq!(
            PostgresConfig::default().service,
            ServiceName::new("postgresql").ok()
        );
        assert_eq!(
            RedisConfig::default().service,
            ServiceName::new("redis").ok()
        );
    }

    #[test]
    fn every_error_names_the_expected_value() {
        check(
            r#"{"intervall": "1s"}"#,
            expect![
                "unknown field `intervall`, expected one of `interval`, `host`, `environment`, `tags`, `services`, `postgres`, `mysql`, `redis`, `statsd`, `statsd_dialect`, `otlp`, `prometheus`, `remote_write`, `logs`, `kubernetes`, `aws`, `syslog`, `journal`, `discover`, `forget_after`, `health`, `checks`, `directories`, `systemd`, `kernel`, `limits` at line 1 column 12"
            ],
        );
        check(
            r#"{"interval": "5"}"#,
            expect![
                "`5` is not a duration; use a number and a unit, such as 100ms, 30s, 1m30s, 2h or 7d at line 1 column 17"
            ],
        );
        check(
            r#"{"interval": "50ms"}"#,
            expect![[
                r#"telemetry.interval: 50ms is out of range; expected a duration from "100ms" to "1h""#
            ]],
        );
        check(
            r#"{"postgres": [{}, {}]}"#,
            expect![[
                r#"telemetry.postgres[1].name: another server has the same name or is also unnamed; expected a unique name for each server, such as name = "orders""#
            ]],
        );
        check(
            r#"{"postgres": [{"url": "mysql://x"}]}"#,
            expect![[
                r#"telemetry.postgres[0].url: not a PostgreSQL URL; expected "postgres://user@host:5432/dbname?sslmode=require""#
            ]],
        );
        check(
            r#"{"logs": [{"path": "var/log/x"}]}"#,
            expect![[
                r#"telemetry.logs[0].path: the path is relative, contains ** or is too long; expected an absolute path such as "/var/log/nginx/*.log""#
            ]],
        );
        check(
            r#"{"health": [{"service": "x"}]}"#,
            expect![
                "telemetry.health[0]: the check needs exactly one target; expected one of http, tcp, unix and pid_file"
            ],
        );
        check(
            r#"{"health": [{"service": "x", "http": "ftp://x/"}]}"#,
            expect![[
                r#"telemetry.health[0].http: not an HTTP or HTTPS URL; expected "http://127.0.0.1:8080/healthz""#
            ]],
        );
        check(
            r#"{"health": [{"service": "x", "tcp": "a:1"}, {"service": "x", "tcp": "a:2"}]}"#,
            expect![
                "telemetry.health[1].name: another check has this name; expected a unique name for each check of a service"
            ],
        );
        check(
            r#"{"checks": [{"name": "load", "argv": ["plugins/check_load"]}]}"#,
            expect![[
                r#"telemetry.checks[0].argv: the first element is not a program name or an absolute path; expected ["/usr/lib/nagios/plugins/check_load", "-w", "5"]"#
            ]],
        );
        check(
            r#"{"checks": [{"name": "a", "argv": ["/x"]}, {"name": "a", "argv": ["/y"]}]}"#,
            expect![
                "telemetry.checks[1].name: another check has this name; expected a unique name for each check"
            ],
        );
        check(
            r#"{"limits": {"series": 1}}"#,
            expect![
                "telemetry.limits.series: 1 is out of range; expected a number from 100 to 1000000"
            ],
        );
        check(
            r#"{"health": [{"service": "x", "http": "http://h/p?q"}], "postgres": [{"name": "a"}, {}], "statsd": "127.0.0.1:8125"}"#,
            expect!["fine"],
        );
    }

    #[test]
    fn a_password_in_an_address_is_never_shown() {
        let text = r#"{"postgres": [{"url": "postgres://u:hunter2@h/d"}]}"#;
        let config: TelemetryConfig = serde_json::from_str(text).unwrap();
        assert!(!format!("{config:?}").contains("hunter2"));
    }
}
