//! The readable name and the unit of a series, for titles and charts.

use crate::{SeriesKey, human};

/// The unit of a series' evaluated values. A counter is evaluated as a rate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// A count, or a value whose unit is unknown.
    Number,
    /// A share from 0 to 100.
    Percent,
    /// A share from 0 to 1.
    Ratio,
    /// Bytes.
    Bytes,
    /// Bytes per second.
    ByteRate,
    /// Seconds.
    Seconds,
    /// Events per second.
    Rate,
    /// 1 for up and 0 for down.
    UpDown,
}

/// What a series measures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Quantity {
    /// A singular noun phrase that includes the labels, such as `disk usage of /var`.
    pub name: String,
    /// The unit of its values.
    pub unit: Unit,
}

/// Returns the name and the unit of a built-in metric.
fn built_in(metric: &str) -> Option<(&'static str, Unit)> {
    use Unit::*;
    Some(match metric {
        "check.seconds" => ("run time", Seconds),
        "check.state" => ("state", Number),
        "check.value" => ("value", Number),
        "database.archived_wal_files" => ("WAL archiving rate", Rate),
        "database.archiver_failures" => ("WAL archiving failure rate", Rate),
        "database.cache_hit_ratio" => ("cache hit ratio", Ratio),
        "database.commits" => ("commit rate", Rate),
        "database.connections_active" => ("active connection count", Number),
        "database.connections_idle" => ("idle connection count", Number),
        "database.connections_idle_in_transaction" => ("idle transaction count", Number),
        "database.connections_max" => ("connection limit", Number),
        "database.connections_refused" => ("refusal of connections", Number),
        "database.connections_total" => ("connection count", Number),
        "database.connections_utilization" => ("connection usage", Ratio),
        "database.deadlocks" => ("deadlock rate", Rate),
        "database.longest_lock_wait_seconds" => ("longest lock wait", Seconds),
        "database.longest_transaction_seconds" => ("longest transaction", Seconds),
        "database.replicas" => ("replica count", Number),
        "database.replication_lag_seconds" => ("replication lag", Seconds),
        "database.rollbacks" => ("rollback rate", Rate),
        "database.temporary_bytes" => ("temporary file output", ByteRate),
        "database.up" => ("database server", UpDown),
        "database.waiting_locks" => ("lock wait count", Number),
        "database.wal_size_bytes" => ("WAL size", Bytes),
        "disk.directory_bytes" => ("size", Bytes),
        "disk.directory_files" => ("file count", Number),
        "health.latency_seconds" => ("response time", Seconds),
        "health.up" => ("health", UpDown),
        "log.errors" => ("error rate", Rate),
        "log.lines" => ("line rate", Rate),
        "log.warnings" => ("warning rate", Rate),
        "mysql.connections_active" => ("active connection count", Number),
        "mysql.connections_total" => ("connection count", Number),
        "mysql.longest_lock_wait_seconds" => ("longest lock wait", Seconds),
        "mysql.replication_lag_seconds" => ("replication lag", Seconds),
        "mysql.replication_runs" => ("replication", UpDown),
        "mysql.row_lock_waits" => ("row lock wait count", Number),
        "mysql.table_lock_waits" => ("table lock wait count", Number),
        "process.count" => ("process count", Number),
        "process.container_restarts" => ("container restart count", Number),
        "process.container_up" => ("container state", UpDown),
        "process.cpu_percent" => ("CPU usage", Percent),
        "process.instances" => ("process count", Number),
        "process.memory_bytes" => ("memory usage", Bytes),
        "process.threads" => ("thread count", Number),
        "process.total" => ("process count", Number),
        "process.zombies" => ("zombie process count", Number),
        "redis.blocked_clients" => ("blocked client count", Number),
        "redis.connected_clients" => ("client count", Number),
        "redis.evicted_keys" => ("key eviction rate", Rate),
        "redis.fragmentation_ratio" => ("memory fragmentation", Number),
        "redis.master_link_up" => ("link to the primary", UpDown),
        "redis.max_memory_bytes" => ("memory limit", Bytes),
        "redis.memory_percent" => ("memory usage", Percent),
        "redis.operations_per_second" => ("command rate", Rate),
        "redis.rejected_connections" => ("rejected connection rate", Rate),
        "redis.up" => ("Redis server", UpDown),
        "redis.used_memory_bytes" => ("used memory", Bytes),
        "statsd.lines_malformed" => ("malformed StatsD line rate", Rate),
        "statsd.metrics_received" => ("StatsD metric rate", Rate),
        "system.conntrack_percent" => ("connection tracking table usage", Percent),
        "system.cpu_mode_percent" => ("CPU share", Percent),
        "system.cpu_percent" => ("CPU usage", Percent),
        "system.disk_await_seconds" => ("I/O latency", Seconds),
        "system.disk_busy_percent" => ("busy time", Percent),
        "system.disk_free_bytes" => ("free space", Bytes),
        "system.disk_inodes_percent" => ("inode usage", Percent),
        "system.disk_operations_per_second" => ("I/O rate", Rate),
        "system.disk_read_bytes_per_second" => ("read rate", ByteRate),
        "system.disk_usage_percent" => ("disk usage", Percent),
        "system.disk_write_bytes_per_second" => ("write rate", ByteRate),
        "system.file_descriptors_max" => ("open file limit", Number),
        "system.file_descriptors_percent" => ("file table usage", Percent),
        "system.file_descriptors_used" => ("open file count", Number),
        "system.load_average_15m" => ("15 min load average", Number),
        "system.load_average_1m" => ("1 min load average", Number),
        "system.load_average_5m" => ("5 min load average", Number),
        "system.memory_available_bytes" => ("available memory", Bytes),
        "system.memory_percent" => ("memory usage", Percent),
        "system.memory_total_bytes" => ("total memory", Bytes),
        "system.network_receive_bytes_per_second" => ("incoming traffic", ByteRate),
        "system.network_receive_drops" => ("incoming packet drop rate", Rate),
        "system.network_receive_errors" => ("receive error rate", Rate),
        "system.network_send_bytes_per_second" => ("outgoing traffic", ByteRate),
        "system.network_send_drops" => ("outgoing packet drop rate", Rate),
        "system.network_send_errors" => ("send error rate", Rate),
        "system.processes_blocked" => ("blocked process count", Number),
        "system.processes_running" => ("runnable process count", Number),
        "system.psi_cpu_some_avg10" => ("CPU pressure", Percent),
        "system.psi_io_full_avg10" => ("time stalled on I/O", Percent),
        "system.psi_io_some_avg10" => ("I/O pressure", Percent),
        "system.psi_memory_full_avg10" => ("time stalled on memory", Percent),
        "system.psi_memory_some_avg10" => ("memory pressure", Percent),
        "system.swap_percent" => ("swap usage", Percent),
        "systemd.unit_active" => ("state", UpDown),
        "systemd.unit_descriptors" => ("open file count", Number),
        "systemd.unit_open_files_percent" => ("open file usage", Percent),
        "systemd.unit_restarts" => ("restart rate", Rate),
        "systemd.units_failed" => ("failed unit count", Number),
        "trace.call_errors" => ("failed call rate", Rate),
        "trace.call_p95_seconds" => ("p95 call latency", Seconds),
        "trace.calls" => ("call rate", Rate),
        "trace.error_percent" => ("share of failed requests", Percent),
        "trace.errors" => ("failed request rate", Rate),
        "trace.latency_p50_seconds" => ("median latency", Seconds),
        "trace.latency_p95_seconds" => ("p95 latency", Seconds),
        "trace.requests" => ("request rate", Rate),
        "trace.requests_per_second" => ("average request rate", Rate),
        _ => return None,
    })
}

/// The labels of built-in series that name the measured object.
const OBJECT_LABELS: &[&str] = &[
    "check",
    "device",
    "interface",
    "mount",
    "name",
    "path",
    "service",
    "unit",
];

/// The conventional endings of other metrics' names. The first match applies.
const SUFFIXES: &[(&str, Unit)] = &[
    ("bytes_total", Unit::ByteRate),
    ("bytes_per_second", Unit::ByteRate),
    ("_total", Unit::Rate),
    ("per_second", Unit::Rate),
    ("_bytes", Unit::Bytes),
    ("_seconds", Unit::Seconds),
    ("_percent", Unit::Percent),
];

impl Quantity {
    /// Describes a series. An outside series keeps the name that its sender chose.
    pub fn of(series: &SeriesKey) -> Self {
        let known = built_in(&series.metric);
        let (name, unit) = known.unwrap_or_else(|| {
            let name = series.metric.trim_start_matches("custom.");
            let suffix = SUFFIXES
                .iter()
                .find(|(end, _)| Self::stem(name).ends_with(end));
            (name, suffix.map_or(Unit::Number, |(_, unit)| *unit))
        });
        let (mut name, mut others) = (name.to_owned(), vec![]);
        for (label, value) in &series.labels {
            match known.is_some() && OBJECT_LABELS.contains(&label.as_str()) {
                true => name = format!("{name} of {value}"),
                false => others.push(format!("{label} {value}")),
            }
        }
        if !others.is_empty() {
            name = format!("{name} ({})", others.join(", "));
        }
        Self { name, unit }
    }

    /// Returns a metric's name without a statistic that keeps its unit, such as `.p95` or `.mean`.
    pub fn stem(metric: &str) -> &str {
        let is_quantile = |last: &str| {
            let digits = last.strip_prefix('p');
            digits.is_some_and(|digits| digits.starts_with(|c: char| c.is_ascii_digit()))
        };
        match metric.rsplit_once('.') {
            Some((stem, "mean" | "max" | "min")) => stem,
            Some((stem, last)) if is_quantile(last) => stem,
            _ => metric,
        }
    }
}

impl Unit {
    /// Formats a value with the unit.
    pub fn format(self, value: f64) -> String {
        match self {
            _ if !value.is_finite() => "unknown".to_owned(),
            Self::Number => number(value),
            Self::Percent => format!("{} %", number(value)),
            Self::Ratio => Self::Percent.format(value * 100.0),
            Self::Bytes if value < 0.0 => format!("-{}", self.format(-value)),
            Self::Bytes => human::size(value as u64),
            Self::ByteRate => format!("{}/s", Self::Bytes.format(value)),
            Self::Seconds => match value.abs() {
                ..1.0 => format!("{} ms", number(value * 1e3)),
                1.0..120.0 => format!("{} s", number(value)),
                120.0..7200.0 => format!("{:.0} min", value / 60.0),
                _ => format!("{} h", number(value / 3600.0)),
            },
            Self::Rate => format!("{}/s", number(value)),
            Self::UpDown => if value < 0.5 { "down" } else { "up" }.to_owned(),
        }
    }
}

/// Formats a number with about 3 significant digits.
fn number(value: f64) -> String {
    let scale = match value.abs() {
        ..0.1 => 1e4,
        0.1..10.0 => 100.0,
        10.0..100.0 => 10.0,
        100.0..1e4 => 1.0,
        _ => return human::number(value),
    };
    // Adding 0 turns -0 into 0.
    ((value * scale).round() / scale + 0.0).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_has_a_name_with_its_labels_and_a_unit() {
        for (series, value, expected) in [
            (
                r#"system.disk_free_bytes{mount="/var"}"#,
                6e7,
                "free space of /var: 60.0 MB",
            ),
            (
                "database.connections_utilization",
                0.975,
                "connection usage: 97.5 %",
            ),
            (
                r#"job_seconds.p95{queue="mail"}"#,
                0.25,
                "job_seconds.p95 (queue mail): 250 ms",
            ),
            ("job_seconds.count", 3.0, "job_seconds.count: 3"),
            ("custom.baskets", f64::NAN, "baskets: unknown"),
        ] {
            let Quantity { name, unit } = Quantity::of(&SeriesKey::parse(series).unwrap());
            assert_eq!(format!("{name}: {}", unit.format(value)), expected);
        }
    }
}
