//! Takes the measurements and prints them. No check depends on a time.

use crate::browser::{Browser, Load};
use crate::cluster::{Cluster, REAL_HOSTS};
use crate::scenarios::SEARCH_WORD;
use hale_harness::pause;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const OVERVIEW: &str = "/ui/";
const WARM_LOADS: usize = 20;
const BURST_LOADS: usize = 100;
const PEER_CALLS: usize = 5;
/// Interval at which an incomplete page is loaded again, and the request counter is read.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a page may stay incomplete.
const COLLECTION_TIMEOUT: Duration = Duration::from_secs(300);
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
const REFRESHES: usize = 20;
/// How long the hosts are observed after the last load. The node should poll them for 60 s.
const IDLE_PERIOD: Duration = Duration::from_secs(80);

/// Measures everything, and returns the checks that failed.
pub(crate) fn run(cluster: &Cluster) -> BTreeSet<String> {
    let mut bench = Bench {
        cluster,
        browser: Browser::log_in(cluster.measured()),
        failures: BTreeSet::new(),
    };
    bench.print_state("Before");
    let idle = bench.repeat(REFRESHES / 4, REFRESH_INTERVAL, |_| Duration::ZERO);
    println!("Without the console, the node uses {}.", idle.cpu_share());
    bench.pages();
    bench.compare_with_fan_out();
    bench.refresh();
    let last_load = Instant::now();
    bench.print_state("\nAfter the last load");
    bench.idle(last_load);
    bench.print_state("When idle again");
    bench.failures
}

/// The cost of a repeated operation.
struct Series {
    /// Each operation's duration, sorted.
    times: Vec<Duration>,
    /// The requests that reached the simulated hosts, including those of the background polling.
    requests: u64,
    /// The node's CPU time, including its background work.
    cpu: Duration,
    elapsed: Duration,
}

impl Series {
    /// Returns a nearest-rank percentile in milliseconds.
    fn percentile(&self, percent: usize) -> f64 {
        millis(self.times[(self.times.len() * percent).div_ceil(100) - 1])
    }

    fn requests_each(&self) -> f64 {
        self.requests as f64 / self.times.len() as f64
    }

    fn cpu_share(&self) -> String {
        let percent = self.cpu.div_duration_f64(self.elapsed) * 100.0;
        format!("{percent:.0} % of a core")
    }

    fn print(&self, name: &str) {
        let (count, median, p95) = (self.times.len(), self.percentile(50), self.percentile(95));
        let (cpu, requests) = (millis(self.cpu) / count as f64, self.requests_each());
        println!("{name:<20}{count:>7}{median:>11.1}{p95:>11.1}{cpu:>13.1}{requests:>15.1}");
    }
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

struct Bench<'a> {
    cluster: &'a Cluster,
    browser: Browser,
    failures: BTreeSet<String>,
}

impl Bench<'_> {
    fn pages(&mut self) {
        let (history, host) = (&self.cluster.history, &self.cluster.hosts[0].name);
        let open = self.cluster.fleet.members[1].get("/v1/incidents");
        let mut open = open["incidents"].as_array().unwrap().iter();
        let kept = &open.find(|row| row["service"] == "shop").unwrap()["id"];
        let (kept, forgotten) = (kept.as_str().unwrap(), history.forgotten());
        let other = &self.cluster.fleet.members[1].host;
        println!(
            "\nTimes in ms. `complete` is the time from the first load until all data is shown."
        );
        println!(
            "`slowest` includes the loads until then. `requests` reached the hosts, per warm load."
        );
        println!(
            "{:<44}{:>7}{:>9}{:>8}{:>8}{:>8}{:>6}{:>9}",
            "page", "first", "complete", "median", "p95", "slowest", "kB", "requests"
        );
        for path in [
            OVERVIEW,
            "/ui/incidents",
            &format!("/ui/incidents?state=all&search={SEARCH_WORD}"),
            &format!("/ui/incidents/{kept}"),
            &format!("/ui/incidents/{forgotten}"),
            "/ui/approvals",
            "/ui/hosts",
            &format!("/ui/hosts/{other}"),
            "/ui/playbooks",
            "/ui/playbooks/service_restart",
            "/ui/audit",
            &format!("/ui/audit?kind=record&host={host}"),
            "/ui/cluster",
        ] {
            let name = path.replace(kept, "ID (on its host)");
            let name = name.replace(forgotten.as_str(), "ID (only in the audit log)");
            self.page(&name, path);
        }
        let hosts = format!(" {} hosts", self.cluster.hosts.len() + REAL_HOSTS);
        if !self.load(OVERVIEW).text().to_lowercase().contains(&hosts) {
            self.fail(format!("the overview does not show{hosts}"));
        }
    }

    fn page(&mut self, name: &str, path: &str) {
        let started = Instant::now();
        let mut load = self.load(path);
        let (first, mut slowest) = (millis(load.took), load.took);
        while !load.is_complete() && started.elapsed() < COLLECTION_TIMEOUT {
            pause(POLL_INTERVAL);
            load = self.load(path);
            slowest = slowest.max(load.took);
        }
        if !load.is_complete() {
            self.fail(format!("{path} never has all of its data"));
        }
        let (complete, size) = (millis(started.elapsed()), load.html.len() as f64 / 1e3);
        let warm = self.load_repeatedly(path, WARM_LOADS);
        let (median, p95) = (warm.percentile(50), warm.percentile(95));
        let (slowest, requests) = (
            warm.percentile(100).max(millis(slowest)),
            warm.requests_each(),
        );
        println!(
            "{name:<44}{first:>7.1}{complete:>9.0}{median:>8.1}{p95:>8.1}{slowest:>8.1}{size:>6.0}\
             {requests:>9.1}"
        );
    }

    /// Compares the overview with `GET /v1/cluster`, which queries every host on each call.
    fn compare_with_fan_out(&mut self) {
        println!("\nin a row              calls  median ms     p95 ms  node CPU ms  requests each");
        let overview = self.load_repeatedly(OVERVIEW, BURST_LOADS);
        overview.print("GET /ui/");
        let mut silent = 0;
        let peer = self.repeat(PEER_CALLS, Duration::ZERO, |bench| {
            let started = Instant::now();
            let summary = bench.cluster.measured().get("/v1/cluster");
            silent += summary["silent"].as_array().unwrap().len();
            started.elapsed()
        });
        peer.print("GET /v1/cluster");
        let ratio = peer.percentile(50) / overview.percentile(50);
        println!(
            "GET /v1/cluster takes {ratio:.0} times as long. {silent} of its requests failed."
        );
    }

    fn refresh(&mut self) {
        let series = self.repeat(REFRESHES, REFRESH_INTERVAL, |b| b.load(OVERVIEW).took);
        let rate = series.requests as f64 / series.elapsed.as_secs_f64();
        let (median, slowest) = (series.percentile(50), series.percentile(100));
        println!(
            "\nOne overview that refreshes every {REFRESH_INTERVAL:?} for {:.0?}: median \
             {median:.1} ms, slowest {slowest:.1} ms.\nThe hosts receive {rate:.0} requests a \
             second in total, and the node uses {}.",
            series.elapsed,
            series.cpu_share(),
        );
    }

    fn idle(&self, last_load: Instant) {
        let (mut requests, mut last_request) = (self.cluster.requests(), Duration::ZERO);
        while last_load.elapsed() < IDLE_PERIOD {
            pause(POLL_INTERVAL);
            if std::mem::replace(&mut requests, self.cluster.requests()) != requests {
                last_request = last_load.elapsed();
            }
        }
        println!(
            "The last request reached a host {:.0} s after the last load (observed for \
             {IDLE_PERIOD:?}).",
            last_request.as_secs_f64()
        );
    }

    fn print_state(&self, when: &str) {
        let (cluster, node) = (self.cluster, self.cluster.measured());
        let megabytes = self.metric("process_resident_memory_bytes") / 1e6;
        let alive = REAL_HOSTS + cluster.hosts.len() - cluster.missing_at(node).len();
        let status = node.get("/v1/status?consistency=stale");
        let role = status["ledger"]["role"].as_str().unwrap();
        println!(
            "{when}: the node ({role}) has {megabytes:.0} MB resident and sees {alive} hosts."
        );
    }

    fn load(&mut self, path: &str) -> Load {
        let load = self.browser.load(path);
        if load.status != 200 {
            self.fail(format!("{path} has status {}", load.status));
        }
        load
    }

    /// Loads a page without pauses, and checks that the loads do not query every host.
    fn load_repeatedly(&mut self, path: &str, count: usize) -> Series {
        let mut fewest = u64::MAX;
        let series = self.repeat(count, Duration::ZERO, |bench| {
            let before = bench.cluster.requests();
            let took = bench.load(path).took;
            // The background polling adds requests to some loads, but not to all.
            fewest = fewest.min(bench.cluster.requests() - before);
            took
        });
        // The first host has the incident that is loaded, so one request is expected.
        if fewest > 1 && fewest >= self.cluster.hosts.len() as u64 {
            self.fail(format!("each load of {path} queries every host"));
        }
        series
    }

    /// Repeats an operation that returns its duration, with a pause before each.
    fn repeat(
        &mut self,
        count: usize,
        interval: Duration,
        mut operation: impl FnMut(&mut Self) -> Duration,
    ) -> Series {
        let cpu = self.metric("process_cpu_seconds_total");
        let (started, requests) = (Instant::now(), self.cluster.requests());
        let once = |_| {
            pause(interval);
            operation(self)
        };
        let mut times: Vec<Duration> = (0..count).map(once).collect();
        times.sort();
        Series {
            times,
            elapsed: started.elapsed(),
            requests: self.cluster.requests() - requests,
            cpu: Duration::from_secs_f64(self.metric("process_cpu_seconds_total") - cpu),
        }
    }

    fn metric(&self, name: &str) -> f64 {
        let metrics = self.cluster.measured().client().try_get("/metrics").text();
        let value = metrics.lines().find_map(|line| line.strip_prefix(name));
        value.unwrap().trim().parse().unwrap()
    }

    fn fail(&mut self, what: String) {
        self.failures.insert(what);
    }
}
