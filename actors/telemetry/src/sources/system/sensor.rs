//! Converts the kernel's host-wide counters to samples.

mod links;
mod mounts;

use super::rates::Rates;
use crate::sensors::{CPU_PERSISTENCE_S, Found, Hint, Sensor, blocking};
use hale_host::proc::system::{self, CpuTime, PressureRecord};
use hale_host::proc::{self, sysctl};
use hale_model::{Harm, Sample, SeriesKey, Timestamp};
use links::Links;
use mounts::Mounts;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The kernel counts sectors of this size, regardless of the disk's own.
const SECTOR_BYTES: f64 = 512.0;
/// The maximum number of reported disks, and of reported interfaces.
const MAX_DEVICES: usize = 64;

/// The sensor for the host's resources.
pub(crate) struct System {
    counters: Arc<Mutex<Counters>>,
    mounts: Mounts,
    links: Links,
}

#[derive(Debug)]
struct Counters {
    cpu: Option<CpuTime>,
    rates: Rates,
    started_at: Instant,
}

impl System {
    /// Takes a first reading, so that the first cycle has rates.
    pub(crate) fn new() -> Self {
        let mut counters = Counters {
            cpu: None,
            rates: Rates::default(),
            started_at: Instant::now(),
        };
        counters.read();
        Self {
            counters: Arc::new(Mutex::new(counters)),
            mounts: Mounts::default(),
            links: Links::default(),
        }
    }
}

#[async_trait::async_trait]
impl Sensor for System {
    async fn read(&mut self, at: Timestamp) -> Found {
        let mut found = self.mounts.read(at).await;
        let links = self.links.read(at).await;
        found.samples.extend(links.samples);
        found.events.extend(links.events);
        found.is_unconfirmed = links.is_unconfirmed;
        let samples = blocking(&self.counters, Counters::read).await;
        found.samples.extend(samples.unwrap_or_default());
        found
    }

    /// Reads only the links.
    async fn read_quick(&mut self, at: Timestamp, _hint: Hint) -> Found {
        self.links.read(at).await
    }
}

impl Counters {
    fn read(&mut self) -> Vec<Sample> {
        let mut out = Vec::with_capacity(64);
        let now = self.started_at.elapsed();
        self.rates.next_cycle();
        self.cpu(&mut out);
        memory(&mut out);
        connections_tracked(&mut out);
        load(&mut out);
        pressure(&mut out);
        descriptors(&mut out);
        self.disks(now, &mut out);
        self.network(now, &mut out);
        out
    }

    /// Reports each mode's share of the time since the last read. `user` includes guest time.
    fn cpu(&mut self, out: &mut Vec<Sample>) {
        let Ok(stats) = system::cpu() else {
            return;
        };
        out.push(gauge(
            "processes_running",
            f64::from(stats.procs_running.unwrap_or(0)),
        ));
        out.push(
            gauge(
                "processes_blocked",
                f64::from(stats.procs_blocked.unwrap_or(0)),
            )
            .harm(Harm::High),
        );
        let Some(before) = self.cpu.replace(stats.total.clone()) else {
            return;
        };
        let modes = |t: &CpuTime| {
            [
                ("user", t.user),
                ("nice", t.nice),
                ("system", t.system),
                ("iowait", t.iowait.unwrap_or(0)),
                ("irq", t.irq.unwrap_or(0)),
                ("softirq", t.softirq.unwrap_or(0)),
                ("steal", t.steal.unwrap_or(0)),
                ("idle", t.idle),
            ]
        };
        // The kernel's iowait counter can decrease, which counts as 0.
        let spent: Vec<(&str, u64)> = modes(&stats.total)
            .into_iter()
            .zip(modes(&before))
            .map(|((mode, now), (_, then))| (mode, now.saturating_sub(then)))
            .collect();
        let total: u64 = spent.iter().map(|(_, t)| t).sum();
        if total == 0 {
            return;
        }
        let share = |ticks: u64| 100.0 * ticks as f64 / total as f64;
        let resting = |mode: &str| mode == "idle" || mode == "iowait";
        let busy: u64 = spent
            .iter()
            .filter(|(m, _)| !resting(m))
            .map(|(_, t)| t)
            .sum();
        out.push(percent("cpu_percent", share(busy)).lasting(CPU_PERSISTENCE_S));
        for (mode, ticks) in spent.into_iter().filter(|(m, _)| *m != "idle") {
            let series = SeriesKey::new("system.cpu_mode_percent").with("mode", mode);
            // `cpu_percent` covers work. Only stolen time and I/O waits are unhealthy by themselves.
            let harm = match mode {
                "iowait" | "steal" => Harm::High,
                _ => Harm::Neither,
            };
            out.push(Sample::percent(series, share(ticks)).harm(harm));
        }
    }

    fn disks(&mut self, now: Duration, out: &mut Vec<Sample>) {
        let Ok(disks) = system::disks() else {
            return;
        };
        for disk in disks.take(MAX_DEVICES) {
            let mut rate = |what: &str, total: f64| {
                self.rates
                    .per_second(&format!("{}/{what}", disk.name), total, now)
            };
            let read = rate("read", disk.sectors_read as f64 * SECTOR_BYTES);
            let written = rate("write", disk.sectors_written as f64 * SECTOR_BYTES);
            let operations = rate("ops", (disk.reads + disk.writes) as f64);
            let waited = rate("wait", (disk.time_reading + disk.time_writing) as f64);
            // Milliseconds with I/O in flight, per second.
            let busy = rate("busy", disk.time_in_progress as f64);
            let series = |name: &str| {
                SeriesKey::new(format!("system.{name}")).with("device", disk.name.as_str())
            };
            for (name, value) in [
                ("disk_read_bytes_per_second", read),
                ("disk_write_bytes_per_second", written),
                ("disk_operations_per_second", operations),
            ] {
                // Throughput is context for an incident, and never opens one.
                out.extend(value.map(|v| Sample::gauge(series(name), v).harm(Harm::Neither)));
            }
            out.extend(
                busy.map(|ms| Sample::percent(series("disk_busy_percent"), (ms / 10.0).min(100.0))),
            );
            if let (Some(ms), Some(operations)) = (waited, operations) {
                let each = if operations > 0.0 {
                    ms / operations / 1000.0
                } else {
                    0.0
                };
                out.push(Sample::gauge(series("disk_await_seconds"), each).harm(Harm::High));
            }
        }
    }

    fn network(&mut self, now: Duration, out: &mut Vec<Sample>) {
        let mut interfaces = proc::links::counters().unwrap_or_default();
        interfaces.remove("lo");
        for i in interfaces.values().take(MAX_DEVICES) {
            let series = |name: &str| {
                SeriesKey::new(format!("system.network_{name}")).with("interface", i.name.as_str())
            };
            for (name, total) in [
                ("receive_bytes", i.recv_bytes),
                ("send_bytes", i.sent_bytes),
            ] {
                let rate = self
                    .rates
                    .per_second(&format!("{}/{name}", i.name), total as f64, now);
                let series = series(&format!("{name}_per_second"));
                out.extend(rate.map(|r| Sample::gauge(series, r).harm(Harm::Neither)));
            }
            for (name, total) in [
                ("receive_errors", i.recv_errs),
                ("send_errors", i.sent_errs),
                ("receive_drops", i.recv_drop),
                ("send_drops", i.sent_drop),
            ] {
                out.push(Sample::counter(series(name), total as f64));
            }
        }
    }
}

fn series(name: &str) -> SeriesKey {
    SeriesKey::new(format!("system.{name}"))
}

fn gauge(name: &str, value: f64) -> Sample {
    Sample::gauge(series(name), value)
}

fn percent(name: &str, value: f64) -> Sample {
    Sample::percent(series(name), value)
}

/// Reports memory use. Memory that the kernel can reclaim without swapping counts as free.
fn memory(out: &mut Vec<Sample>) {
    let Ok(m) = system::memory() else { return };
    let total = m.mem_total as f64;
    let available = m.mem_available.unwrap_or(m.mem_free + m.buffers + m.cached) as f64;
    if total > 0.0 {
        out.push(percent(
            "memory_percent",
            100.0 * (total - available) / total,
        ));
        out.push(
            gauge("memory_available_bytes", available)
                .up_to(total)
                .harm(Harm::Low),
        );
        out.push(gauge("memory_total_bytes", total).harm(Harm::Neither));
    }
    let swap = m.swap_total as f64;
    let used = m.swap_total.saturating_sub(m.swap_free) as f64;
    out.push(percent(
        "swap_percent",
        if swap > 0.0 { 100.0 * used / swap } else { 0.0 },
    ));
}

/// Reports the use of the connection tracking table. When it is full, the kernel drops new
/// connections, and healthy services appear to fail.
fn connections_tracked(out: &mut Vec<Sample>) {
    let read =
        |name| sysctl::number(&format!("net.netfilter.nf_conntrack_{name}")).map(|n| n as f64);
    if let (Ok(count), Ok(max)) = (read("count"), read("max"))
        && max > 0.0
    {
        out.push(percent("conntrack_percent", 100.0 * count / max));
    }
}

fn load(out: &mut Vec<Sample>) {
    let Ok(l) = system::load() else {
        return;
    };
    for (name, value) in [("1m", l.one), ("5m", l.five), ("15m", l.fifteen)] {
        out.push(gauge(&format!("load_average_{name}"), f64::from(value)).harm(Harm::High));
    }
}

/// Reports pressure stall information, if the kernel has it.
fn pressure(out: &mut Vec<Sample>) {
    let sample = |name: &str, record: PressureRecord| {
        percent(&format!("psi_{name}_avg10"), record.avg10.into())
    };
    out.extend(system::cpu_pressure().map(|some| sample("cpu_some", some)));
    for resource in ["memory", "io"] {
        if let Ok([some, full]) = system::pressure(resource) {
            out.push(sample(&format!("{resource}_some"), some));
            out.push(sample(&format!("{resource}_full"), full));
        }
    }
}

fn descriptors(out: &mut Vec<Sample>) {
    let Ok(files) = system::open_files() else {
        return;
    };
    let (used, max) = (files.allocated as f64, files.max as f64);
    out.push(
        gauge("file_descriptors_used", used)
            .up_to(max)
            .harm(Harm::High),
    );
    out.push(gauge("file_descriptors_max", max).harm(Harm::Neither));
    if max > 0.0 {
        out.push(percent("file_descriptors_percent", 100.0 * used / max));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn this_host_reports_its_resources() {
        let mut system = System::new();
        // Some CPU time must pass between two reads; ticks are 10 ms.
        let started_at = Instant::now();
        while started_at.elapsed() < Duration::from_millis(60) {
            std::hint::spin_loop();
        }
        let found = system.read(Timestamp::from_secs(1)).await;
        let value = |name: &str| {
            found
                .samples
                .iter()
                .find(|s| s.series.metric == name)
                .map(|s| s.value)
        };
        for name in [
            "system.cpu_percent",
            "system.memory_percent",
            "system.swap_percent",
            "system.load_average_1m",
            "system.disk_usage_percent",
            "system.disk_inodes_percent",
            "system.file_descriptors_used",
        ] {
            let v = value(name).unwrap_or(f64::NAN);
            assert!(v >= 0.0, "{name}: {v}");
        }
        assert!(value("system.cpu_percent").unwrap() <= 100.0);
        let modes: f64 = found
            .samples
            .iter()
            .filter(|s| s.series.metric == "system.cpu_mode_percent")
            .map(|s| s.value)
            .sum();
        assert!(modes <= 100.001, "{modes}");
    }
}
