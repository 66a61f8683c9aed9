//! Reads the process table, and attributes CPU and memory to names and services.

use crate::config::{MAX_COMM_BYTES, ServiceConfig, kernel_name};
use crate::consumers;
use crate::discovery::running;
use crate::sensors::{CPU_PERSISTENCE_S, Evidence, Found, Sensor, attributed, blocking, lock};
use hale_host::belonging::account_of;
use hale_host::proc;
use hale_model::{Harm, Sample, SeriesKey, ServiceName, Timestamp};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The number of top consumers that are reported.
const TOP: usize = 10;
/// The maximum number of names with their own series. A former top consumer keeps its series for a
/// while, so that its baseline has no gaps.
const MAX_NAMES: usize = 40;
const RETENTION_CYCLES: u64 = 240;
/// The maximum number of processes read per cycle.
const MAX_PROCESSES: usize = 50_000;
/// A script's path is among this many of its interpreter's arguments.
const MAX_SCRIPT_POSITION: usize = 4;

/// The host's processes.
#[derive(Debug)]
pub(crate) struct Processes {
    table: Arc<Mutex<Table>>,
    evidence: Arc<Evidence>,
}

#[derive(Debug)]
struct Table {
    ticks: HashMap<(i32, u64), u64>,
    read_at: Option<Instant>,
    names: BTreeMap<String, u64>,
    cycle: u64,
    services: Vec<ServiceConfig>,
    max_cpu_percent: f64,
    max_memory_bytes: f64,
}

#[derive(Debug, Clone)]
struct Process {
    pid: i32,
    name: String,
    cpu_percent: f64,
    memory_bytes: f64,
}

/// All processes of one name.
#[derive(Default)]
struct Sum<'a> {
    cpu_percent: f64,
    memory_bytes: f64,
    largest: Option<&'a Process>,
}

#[derive(Default)]
struct Census {
    states: BTreeMap<&'static str, u64>,
    threads: f64,
    zombie_parents: BTreeMap<i32, u64>,
    /// How many live processes have each name.
    names: HashMap<String, u64>,
    /// The names of the processes that also existed in the previous cycle.
    old: HashSet<String>,
    processes: Vec<Process>,
}

impl Processes {
    /// Takes the first reading. Processes are attributed to `services`.
    pub(crate) fn new(services: Vec<ServiceConfig>, evidence: Arc<Evidence>) -> Self {
        let mut table = Table {
            ticks: HashMap::new(),
            read_at: None,
            names: BTreeMap::new(),
            cycle: 0,
            services,
            max_cpu_percent: 100.0
                * std::thread::available_parallelism().map_or(1.0, |n| n.get() as f64),
            max_memory_bytes: proc::system::memory().map_or(0.0, |m| m.mem_total as f64),
        };
        table.census();
        Self {
            table: Arc::new(Mutex::new(table)),
            evidence,
        }
    }
}

#[async_trait::async_trait]
impl Sensor for Processes {
    async fn read(&mut self, _at: Timestamp) -> Found {
        let evidence = Arc::clone(&self.evidence);
        blocking(&self.table, move |t| t.read(&evidence))
            .await
            .unwrap_or_default()
    }
}

impl Table {
    fn read(&mut self, evidence: &Evidence) -> Found {
        self.cycle += 1;
        let census = self.census();
        let by_cpu = largest(&census.processes, |p| p.cpu_percent);
        let by_memory = largest(&census.processes, |p| p.memory_bytes);
        *lock(&evidence.cpu) = significant(&by_cpu, |p| p.cpu_percent)
            .map(|p| consumers::of_cpu(&p.name, p.pid, p.cpu_percent))
            .collect();
        *lock(&evidence.memory) = significant(&by_memory, |p| p.memory_bytes)
            .map(|p| consumers::of_memory(&p.name, p.pid, p.memory_bytes))
            .collect();
        let mut found = Found {
            extra: vec![
                ("process.top_cpu", top(&by_cpu)),
                ("process.top_memory", top(&by_memory)),
                (
                    "process.zombie_parents",
                    json!(
                        census
                            .zombie_parents
                            .iter()
                            .take(TOP)
                            .map(|(pid, n)| json!({"pid": pid, "zombies": n}))
                            .collect::<Vec<_>>()
                    ),
                ),
            ],
            ..Found::default()
        };
        self.remember(by_cpu.iter().chain(&by_memory).map(|p| p.name.as_str()));
        self.report_names(&census, &mut found.samples);
        self.report_services(&census, &mut found.samples);
        report_counts(&census, &mut found.samples);
        found
    }

    fn census(&mut self) -> Census {
        let mut census = Census::default();
        let now = Instant::now();
        let elapsed = self
            .read_at
            .replace(now)
            .map_or(Duration::ZERO, |then| now - then);
        let before = std::mem::take(&mut self.ticks);
        let pids = proc::list().unwrap_or_default().into_iter();
        for pid in pids.take(MAX_PROCESSES) {
            // The process may have exited since it was listed.
            let Ok(stat) = proc::of(pid).stat() else {
                continue;
            };
            *census.states.entry(state(stat.state)).or_default() += 1;
            census.threads += stat.threads as f64;
            if stat.state == 'Z' {
                *census.zombie_parents.entry(stat.parent).or_default() += 1;
                continue;
            }
            if stat.is_kernel_thread {
                continue;
            }
            *census.names.entry(stat.name.clone()).or_default() += 1;
            for name in self.long_names(pid, &stat.name) {
                *census.names.entry(name).or_default() += 1;
            }
            let ticks = stat.cpu_ticks;
            let key = (pid, stat.started_ticks);
            self.ticks.insert(key, ticks);
            if before.contains_key(&key) && !census.old.contains(&stat.name) {
                census.old.insert(stat.name.clone());
            }
            // A new process has used all of its CPU time since the previous read, if there was one.
            let then =
                before
                    .get(&key)
                    .copied()
                    .unwrap_or(if before.is_empty() { ticks } else { 0 });
            let seconds = ticks.saturating_sub(then) as f64 / proc::TICKS_PER_SECOND;
            census.processes.push(Process {
                pid,
                name: stat.name,
                cpu_percent: if elapsed.is_zero() {
                    0.0
                } else {
                    100.0 * seconds / elapsed.as_secs_f64()
                },
                memory_bytes: stat.rss_bytes as f64,
            });
        }
        census
    }

    /// Returns the configured names that the kernel would cut to `comm` and that this process has.
    /// Its program or script distinguishes them, unless it has overwritten its arguments.
    fn long_names(&self, pid: i32, comm: &str) -> BTreeSet<String> {
        let is_cut = |name: &&String| name.len() > MAX_COMM_BYTES && kernel_name(name) == comm;
        let configured = self.services.iter().flat_map(|service| &service.processes);
        let mut names: BTreeSet<String> = configured.filter(is_cut).cloned().collect();
        if !names.is_empty() {
            let mut paths = proc::of(pid).arguments().unwrap_or_default();
            paths.truncate(MAX_SCRIPT_POSITION);
            paths.extend(proc::of(pid).exe().map(|path| path.display().to_string()));
            let mut own = paths.iter().filter_map(|path| path.rsplit('/').next());
            if let Some(own) = own.find(|own| kernel_name(own) == comm) {
                // A title such as `name: idle` starts with the name.
                let is_end = |rest: &str| rest.is_empty() || rest.starts_with([' ', ':']);
                names.retain(|name| own.strip_prefix(name).is_some_and(is_end));
            }
        }
        names
    }

    fn remember<'a>(&mut self, names: impl Iterator<Item = &'a str>) {
        let oldest = self.cycle.saturating_sub(RETENTION_CYCLES);
        self.names.retain(|_, seen| *seen >= oldest);
        for name in names {
            if let Some(seen) = self.names.get_mut(name) {
                *seen = self.cycle;
            } else if self.names.len() < MAX_NAMES {
                self.names.insert(name.to_owned(), self.cycle);
            }
        }
    }

    /// Reports the sum over the processes of each name, or 0 if they have all exited.
    fn report_names(&self, census: &Census, out: &mut Vec<Sample>) {
        let mut sums: BTreeMap<&str, Sum> = self
            .names
            .keys()
            .map(|n| (n.as_str(), Sum::default()))
            .collect();
        let namesakes = self.namesakes(census);
        for p in census
            .processes
            .iter()
            .filter(|p| !namesakes.contains(&p.pid))
        {
            if let Some(sum) = sums.get_mut(p.name.as_str()) {
                sum.cpu_percent += p.cpu_percent;
                sum.memory_bytes += p.memory_bytes;
                if sum.largest.is_none_or(|l| l.memory_bytes < p.memory_bytes) {
                    sum.largest = Some(p);
                }
            }
        }
        for (name, sum) in sums {
            let service = self.service_of(name).or_else(|| self.service_running(&sum));
            // The range is the host's capacity, so that an idle process that wakes is not anomalous.
            let of = |metric: &str, value: f64, max: f64| {
                let series = SeriesKey::new(metric).with("name", name);
                let sample = Sample::gauge(series, value).up_to(max.max(value));
                attributed(sample.harm(Harm::High), service)
            };
            let cpu = of("process.cpu_percent", sum.cpu_percent, self.max_cpu_percent);
            out.push(Sample {
                // An older process may have been busy before it had a series.
                from_zero: !census.old.contains(name),
                ..cpu.lasting(CPU_PERSISTENCE_S)
            });
            out.push(of(
                "process.memory_bytes",
                sum.memory_bytes,
                self.max_memory_bytes,
            ));
        }
    }

    /// Returns the processes that have the name of a running unit's, but belong neither to that unit,
    /// nor to root, nor to one of its accounts. Their usage must not count as the service's.
    fn namesakes(&self, census: &Census) -> HashSet<i32> {
        let mut namesakes = HashSet::new();
        for service in &self.services {
            let Some(unit) = &service.unit else { continue };
            let is_named = |p: &&Process| {
                service.has_process(&p.name) && self.service_of(&p.name) == Some(&service.name)
            };
            let named = census.processes.iter().filter(is_named).map(|p| p.pid);
            let (own, others): (Vec<_>, Vec<_>) =
                named.partition(|pid| proc::of(*pid).is_in_unit(unit) == Ok(true));
            if own.is_empty() || others.is_empty() {
                continue;
            }
            let accounts: HashSet<u32> =
                own.into_iter().filter_map(account_of).chain([0]).collect();
            let is_foreign =
                |pid: &i32| account_of(*pid).is_none_or(|uid| !accounts.contains(&uid));
            namesakes.extend(others.into_iter().filter(is_foreign));
        }
        namesakes
    }

    fn report_services(&self, census: &Census, out: &mut Vec<Sample>) {
        for service in self.services.iter().filter(|s| !s.processes.is_empty()) {
            let n: u64 = service
                .processes
                .iter()
                .filter_map(|p| census.names.get(p))
                .sum();
            let series = SeriesKey::new("process.instances").with("service", service.name.as_str());
            out.push(Sample::gauge(series, n as f64).of(&service.name));
        }
    }

    /// Returns the service whose unit runs the largest process of a name, if that process has most
    /// of the name's memory. A name such as `python3` can belong to any service.
    fn service_running(&self, sum: &Sum) -> Option<&ServiceName> {
        let mut of_units = self.services.iter().filter(|s| s.unit.is_some()).peekable();
        of_units.peek()?;
        let is_most = |p: &&Process| 2.0 * p.memory_bytes > sum.memory_bytes;
        let unit = running::unit_of(proc::of(sum.largest.filter(is_most)?.pid))?;
        let mut of_units = of_units.filter(|s| s.unit.as_ref() == Some(&unit));
        of_units.next().map(|s| &s.name)
    }

    fn service_of(&self, process: &str) -> Option<&ServiceName> {
        let owns = |s: &&ServiceConfig| s.has_process(process);
        self.services.iter().find(owns).map(|s| &s.name)
    }
}

fn report_counts(census: &Census, out: &mut Vec<Sample>) {
    let count = |state: &str| census.states.get(state).copied().unwrap_or(0) as f64;
    for state in ["running", "sleeping", "disk_sleep", "stopped", "zombie"] {
        let series = SeriesKey::new("process.count").with("state", state);
        // Only blocked processes indicate a fault. Zombies have a separate series.
        let harm = if state == "disk_sleep" {
            Harm::High
        } else {
            Harm::Neither
        };
        out.push(Sample::gauge(series, count(state)).harm(harm));
    }
    let total: u64 = census.states.values().sum();
    for (name, value) in [
        ("process.total", total as f64),
        ("process.threads", census.threads),
    ] {
        out.push(Sample::gauge(SeriesKey::new(name), value).harm(Harm::Neither));
    }
    out.push(Sample::gauge(SeriesKey::new("process.zombies"), count("zombie")).harm(Harm::High));
}

/// Names a state of proc(5). Idle kernel threads count as sleeping, and traced ones as stopped.
fn state(letter: char) -> &'static str {
    match letter {
        'R' => "running",
        'D' => "disk_sleep",
        'T' | 't' => "stopped",
        'Z' | 'X' | 'x' => "zombie",
        _ => "sleeping",
    }
}

fn largest(all: &[Process], by: impl Fn(&Process) -> f64) -> Vec<Process> {
    let mut sorted: Vec<&Process> = all.iter().collect();
    sorted.sort_by(|a, b| by(b).total_cmp(&by(a)).then(a.pid.cmp(&b.pid)));
    sorted.into_iter().take(TOP).cloned().collect()
}

/// Omits the processes that use less than 10% of what the largest uses.
fn significant(sorted: &[Process], by: impl Fn(&Process) -> f64) -> impl Iterator<Item = &Process> {
    let max = sorted.first().map_or(0.0, &by);
    sorted.iter().take_while(move |p| by(p) * 10.0 >= max)
}

fn top(processes: &[Process]) -> Value {
    let row = |p: &Process| {
        json!({
            "pid": p.pid,
            "name": p.name,
            "cpu_percent": crate::snapshot::number(p.cpu_percent),
            "memory_bytes": crate::snapshot::number(p.memory_bytes),
        })
    };
    processes.iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(found: &Found, series: &str) -> Option<f64> {
        found
            .samples
            .iter()
            .find(|s| s.series.to_string() == series)
            .map(|s| s.value)
    }

    #[tokio::test]
    async fn a_busy_process_and_a_zombie_are_found() {
        let evidence = Arc::new(Evidence::default());
        let mut busy = std::process::Command::new("sh")
            .args(["-c", "while :; do :; done"])
            .spawn()
            .unwrap();
        let mut ended = std::process::Command::new("true").spawn().unwrap();
        let services = vec![ServiceConfig {
            name: ServiceName::new("shells").unwrap(),
            processes: vec!["sh".into()],
            unit: None,
        }];
        let mut processes = Processes::new(services, Arc::clone(&evidence));
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            tokio::time::sleep(Duration::from_millis(100)).await;
            let found = processes.read(Timestamp::default()).await;
            let zombies = value(&found, "process.zombies").unwrap_or(0.0);
            let cpu = value(&found, "process.cpu_percent{name=\"sh\"}").unwrap_or(0.0);
            let ours = std::process::id() as i32;
            let is_top = lock(&evidence.cpu)
                .iter()
                .any(|c| c.text.starts_with("sh (pid "));
            if zombies >= 1.0 && cpu > 0.0 && is_top {
                assert!(value(&found, "process.instances{service=\"shells\"}") >= Some(1.0));
                let parents = found
                    .extra
                    .iter()
                    .find(|(p, _)| *p == "process.zombie_parents");
                assert!(parents.unwrap().1.to_string().contains(&ours.to_string()));
                break;
            }
            assert!(Instant::now() < deadline, "zombies {zombies}, cpu {cpu}");
        }
        busy.kill().unwrap();
        busy.wait().unwrap();
        ended.wait().unwrap();
    }

    #[tokio::test]
    async fn long_names_with_the_same_kernel_name_are_distinguished() {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("payment-gateway-worker");
        std::os::unix::fs::symlink("/bin/sleep", &program).unwrap();
        let mut child = std::process::Command::new(program)
            .arg("60")
            .spawn()
            .unwrap();
        let services = serde_json::json!([
            { "name": "worker", "processes": ["payment-gateway-worker"] },
            { "name": "api", "processes": ["payment-gateway-api"] },
            { "name": "cut", "processes": ["payment-gateway"] },
        ]);
        let mut processes =
            Processes::new(serde_json::from_value(services).unwrap(), Arc::default());
        let found = processes.read(Timestamp::default()).await;
        child.kill().unwrap();
        child.wait().unwrap();
        let count = |name| value(&found, &format!("process.instances{{service=\"{name}\"}}"));
        assert_eq!(
            ["worker", "api", "cut"].map(count),
            [1.0, 0.0, 1.0].map(Some)
        );
    }

    #[test]
    fn short_lived_names_stay_within_the_limit() {
        let evidence = Arc::new(Evidence::default());
        let processes = Processes::new(Vec::new(), evidence);
        let mut table = lock(&processes.table);
        for cycle in 0..2_000u64 {
            table.cycle = cycle;
            let name = format!("job-{cycle}");
            table.remember([name.as_str(), "steady"].into_iter());
            assert!(table.names.len() <= MAX_NAMES);
            assert!(table.names.contains_key("steady"));
        }
    }
}
