//! The results of a run as JSON, Markdown and an SVG timeline of leaders, leases and faults.

use super::faults::RealFault;
use super::hosts::{Hosts, LEASES};
use super::link::Frames;
use super::network::Network;
use super::verdict::Verdict;
use super::workload::Observations;
use super::{Plan, Scenario};
use serde::Serialize;
use std::fmt::Write;
use std::time::{Duration, Instant};

/// An injected fault.
#[derive(Debug, Clone, Serialize)]
pub struct Done {
    /// The start, in milliseconds since the clients started.
    pub from_ms: u64,
    /// The end.
    pub until_ms: u64,
    /// The fault.
    pub fault: RealFault,
    /// Whether there was a leader at the start.
    pub was_led: bool,
    /// A description for the report.
    #[serde(rename = "told")]
    pub description: String,
}

/// The results of a run.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// The schema version.
    pub schema: &'static str,
    /// The schedule's seed.
    pub seed: u64,
    /// The scenario from which faults were drawn.
    pub scenario: Scenario,
    /// The number of hosts.
    pub hosts: usize,
    /// The kind of network, with the reason if it is loopback.
    pub network: String,
    /// The frames that slow links delayed or dropped.
    pub frames: Frames,
    /// The time of the fastest acknowledged write. It includes the client's own round trip.
    pub fastest_write_ms: Option<u64>,
    /// The host and the reason of each removal in the audit log.
    pub removals: Vec<(String, String)>,
    /// The duration, including the time to settle.
    pub took_ms: u64,
    /// The faults, in order.
    pub faults: Vec<Done>,
    /// The skipped faults, with the reasons.
    pub left_out: Vec<(RealFault, String)>,
    /// The number of faults that killed the leader.
    pub leader_kills: usize,
    /// Writes that were acknowledged.
    pub acknowledged: usize,
    /// Writes that were rejected or got no response.
    pub unanswered: u64,
    /// Completed reads of keys and leases, which must be consistent with the writes and grants.
    pub reads: u64,
    /// Runs that started.
    pub runs: u64,
    /// Leases that were granted.
    pub grants: usize,
    /// Entries in the audit log.
    pub entries: usize,
    /// The share of seconds in which a write was acknowledged.
    pub write_availability: f64,
    /// The longest time without an acknowledged write.
    pub longest_write_gap_ms: u64,
    /// The median time from a leader kill to the next acknowledged write.
    pub write_after_kill_ms: Option<u64>,
    /// The median time from a leader kill until a host reports that it is the leader.
    pub leader_after_kill_ms: Option<u64>,
    /// The median time from a leader kill until a new lease is used.
    pub lease_after_kill_ms: Option<u64>,
    /// The longest time without a lease in use.
    pub longest_lease_gap_ms: u64,
    /// The violations. The run passes only if there are none.
    pub wrong: Vec<String>,
    /// The periods of leadership: start and end in milliseconds, and host.
    pub leaders: Vec<(u64, u64, usize)>,
    /// The periods of lease use: lease, start and end.
    pub held: Vec<(String, u64, u64)>,
}

/// A longer gap between a leader's reports ends its period in the timeline.
const MAX_LEADER_GAP_MS: u64 = 1_500;

pub(super) fn of(
    plan: &Plan,
    hosts: &Hosts,
    (done, left_out): (&[Done], Vec<(RealFault, String)>),
    seen: Observations,
    verdict: Verdict,
    elapsed: Duration,
) -> Report {
    let network = match &hosts.loopback {
        None if plan.wide_area => "a network namespace each, 300 ms apart with 1 % loss".to_owned(),
        None => "a network namespace each".to_owned(),
        Some(why) => format!("ports on loopback ({why})"),
    };
    let acked = acked_ms(&seen, elapsed);
    let end = done.last().map_or(0, |d| d.until_ms);
    let is_kill = |d: &&Done| d.fault.kills_leader() && d.was_led;
    let kills: Vec<u64> = done.iter().filter(is_kill).map(|d| d.from_ms).collect();
    let leaders = spans(&seen.leads);
    let starts: Vec<u64> = verdict.held.iter().map(|(_, from, _)| *from).collect();
    let terms: Vec<u64> = leaders.iter().map(|(from, ..)| *from).collect();
    let busy: Vec<u64> = verdict.held.iter().flat_map(|(_, a, b)| [*a, *b]).collect();
    Report {
        schema: "hale.chaos.real.v1",
        seed: plan.seed,
        scenario: plan.scenario,
        left_out,
        hosts: plan.hosts,
        network,
        frames: (hosts.network.as_ref().map(Network::frames)).unwrap_or_default(),
        fastest_write_ms: seen.fastest_write.map(|time| time.as_millis() as u64),
        removals: verdict.removals,
        took_ms: elapsed.as_millis() as u64,
        leader_kills: kills.len(),
        acknowledged: seen.acked.len(),
        unanswered: seen.failed,
        reads: seen.reads,
        runs: seen.runs,
        grants: verdict.grants,
        entries: verdict.entries,
        write_availability: availability(&acked, end),
        longest_write_gap_ms: longest_gap(&acked, end),
        write_after_kill_ms: median_after(&kills, &acked),
        leader_after_kill_ms: median_after(&kills, &terms),
        lease_after_kill_ms: median_after(&kills, &starts),
        longest_lease_gap_ms: longest_gap(&busy, end),
        wrong: verdict.violations,
        leaders,
        held: verdict.held,
        faults: done.to_vec(),
    }
}

/// Returns the times of the acknowledgements, in milliseconds since the clients started.
fn acked_ms(seen: &Observations, elapsed: Duration) -> Vec<u64> {
    let now = Instant::now();
    let ms = |at: &Instant| elapsed.saturating_sub(now.duration_since(*at)).as_millis() as u64;
    seen.acked.iter().map(|(_, at)| ms(at)).collect()
}

fn availability(acked: &[u64], end: u64) -> f64 {
    let seconds = (end / 1000).max(1);
    let with = (0..seconds).filter(|s| acked.iter().any(|at| at / 1000 == *s));
    with.count() as f64 / seconds as f64
}

fn longest_gap(moments: &[u64], end: u64) -> u64 {
    let mut all: Vec<u64> = moments.iter().copied().filter(|m| *m < end).collect();
    all.extend([0, end]);
    all.sort_unstable();
    all.windows(2).map(|w| w[1] - w[0]).max().unwrap_or(0)
}

/// Returns the median time from each element of `from` to the next element of `moments`.
fn median_after(from: &[u64], moments: &[u64]) -> Option<u64> {
    let next = |at: &u64| moments.iter().filter(|m| *m > at).min().map(|m| m - at);
    let mut all: Vec<u64> = from.iter().filter_map(next).collect();
    all.sort_unstable();
    all.get(all.len() / 2).copied()
}

/// Merges leadership samples into periods.
fn spans(leads: &[(u64, usize, u64)]) -> Vec<(u64, u64, usize)> {
    let mut leads = leads.to_vec();
    leads.sort_unstable();
    let mut out: Vec<(u64, u64, usize, u64)> = vec![];
    for (at, host, term) in leads {
        let same = out
            .iter_mut()
            .rev()
            .find(|(_, until, h, t)| *h == host && *t == term && at < *until + MAX_LEADER_GAP_MS);
        match same {
            Some(span) => span.1 = at,
            None => out.push((at, at, host, term)),
        }
    }
    out.into_iter()
        .map(|(a, b, host, _)| (a, b, host))
        .collect()
}

/// Renders the report as Markdown.
pub fn markdown(report: &Report) -> String {
    let ms = |m: Option<u64>| m.map_or_else(|| "-".to_owned(), |m| format!("{m} ms"));
    let verdict = match report.wrong.len() {
        0 => "No violations.".to_owned(),
        n => format!("**{n} violations.**"),
    };
    let elapsed = Duration::from_millis(report.took_ms).as_secs();
    let lines = [
        ("hosts", format!("{}, {}", report.hosts, report.network)),
        ("seed", report.seed.to_string()),
        ("took", format!("{elapsed} s")),
        (
            "faults injected, skipped",
            format!("{}, {}", report.faults.len(), report.left_out.len()),
        ),
        (
            "frames delayed, dropped",
            format!("{}, {}", report.frames.delayed, report.frames.lost),
        ),
        ("nodes removed", report.removals.len().to_string()),
        ("fastest write", ms(report.fastest_write_ms)),
        ("leader kills", report.leader_kills.to_string()),
        ("writes acknowledged", report.acknowledged.to_string()),
        (
            "writes rejected or without response",
            report.unanswered.to_string(),
        ),
        ("reads completed", report.reads.to_string()),
        (
            "runs started, leases granted",
            format!("{}, {}", report.runs, report.grants),
        ),
        ("entries in every audit log", report.entries.to_string()),
        (
            "seconds with an acknowledged write",
            format!("{:.1} %", report.write_availability * 100.0),
        ),
        (
            "longest time without an acknowledged write",
            ms(Some(report.longest_write_gap_ms)),
        ),
        (
            "after a kill: the next write (median)",
            ms(report.write_after_kill_ms),
        ),
        (
            "after a kill: new leader (median)",
            ms(report.leader_after_kill_ms),
        ),
        (
            "after a kill: a new lease is used (median)",
            ms(report.lease_after_kill_ms),
        ),
        (
            "longest time without a lease in use",
            ms(Some(report.longest_lease_gap_ms)),
        ),
    ];
    let mut out = format!("# Real faults\n\n{verdict}\n\n| measure | value |\n| --- | --- |\n");
    for (measure, figure) in lines {
        let _ = writeln!(out, "| {measure} | {figure} |");
    }
    if !report.wrong.is_empty() {
        out += "\n## Violations\n\n";
        for violation in &report.wrong {
            let _ = writeln!(out, "- {violation}");
        }
    }
    out += "\n## Faults\n\n| start (s) | end (s) | fault |\n| --- | --- | --- |\n";
    for done in &report.faults {
        let (from, until) = (done.from_ms as f64 / 1e3, done.until_ms as f64 / 1e3);
        let _ = writeln!(out, "| {from:.1} | {until:.1} | {} |", done.description);
    }
    out
}

/// Renders an SVG timeline, with a lane for each host's leadership, a lane for each lease, and the
/// faults as vertical bands.
pub fn timeline(report: &Report) -> String {
    const LEFT: f64 = 90.0;
    const WIDTH: f64 = 1400.0;
    const LANE: f64 = 22.0;
    let lanes = report.hosts + LEASES.len();
    let height = 30.0 + LANE * (lanes as f64 + 1.0);
    let end = report.took_ms.max(1) as f64;
    let x = |ms: u64| LEFT + ms as f64 / end * WIDTH;
    let y = |lane: usize| 20.0 + LANE * lane as f64;
    let width = LEFT + WIDTH + 20.0;
    let mut out = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" \
         font-family=\"sans-serif\" font-size=\"12\">\n\
         <rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n"
    );
    for done in &report.faults {
        let (from, to) = (x(done.from_ms), x(done.until_ms));
        let (w, h) = ((to - from).max(1.0), LANE * lanes as f64);
        let description = done.description.replace('&', "&amp;").replace('<', "&lt;");
        let _ = writeln!(
            out,
            "<rect x=\"{from:.1}\" y=\"16\" width=\"{w:.1}\" height=\"{h}\" fill=\"#e4572e\" \
             opacity=\"0.18\"><title>{description}</title></rect>"
        );
    }
    let mut lane = |n: usize, name: &str, spans: Vec<(u64, u64)>, colour: &str| {
        let at = y(n);
        let _ = writeln!(out, "<text x=\"4\" y=\"{:.1}\">{name}</text>", at + 12.0);
        for (from, until) in spans {
            let (from, to) = (x(from), x(until));
            let w = (to - from).max(1.0);
            let _ = writeln!(
                out,
                "<rect x=\"{from:.1}\" y=\"{at:.1}\" width=\"{w:.1}\" height=\"14\" fill=\"{colour}\"/>"
            );
        }
    };
    for host in 0..report.hosts {
        let led = report.leaders.iter().filter(|(.., h)| *h == host);
        let led = led.map(|(a, b, _)| (*a, *b)).collect();
        lane(host, &format!("host-{}", host + 1), led, "#2e6f95");
    }
    for (n, lease) in LEASES.iter().enumerate() {
        let held = report.held.iter().filter(|(l, ..)| l == lease);
        let held = held.map(|(_, a, b)| (*a, *b)).collect();
        lane(report.hosts + n, &format!("lease {lease}"), held, "#76a21e");
    }
    let seconds = report.took_ms / 1000;
    let at = y(lanes) + 12.0;
    for n in 0..=10 {
        let second = seconds * n / 10;
        let at_x = x(second * 1000);
        let _ = writeln!(out, "<text x=\"{at_x:.1}\" y=\"{at:.1}\">{second} s</text>");
    }
    out.push_str("</svg>\n");
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leadership_period_ends_at_a_gap_or_a_new_term() {
        let leads = [
            (0, 1, 1),
            (200, 1, 1),
            (400, 1, 1),
            (600, 2, 2),
            (9_000, 2, 2),
        ];
        assert_eq!(
            spans(&leads),
            [(0, 400, 1), (600, 600, 2), (9_000, 9_000, 2)]
        );
    }

    #[test]
    fn gaps_and_medians_cover_the_whole_run() {
        assert_eq!(longest_gap(&[1_000, 1_500, 4_000], 5_000), 2_500);
        assert_eq!(longest_gap(&[], 5_000), 5_000);
        assert_eq!(median_after(&[100, 200, 900], &[150, 1_000]), Some(100));
        assert_eq!(median_after(&[100], &[50]), None);
        assert!((availability(&[100, 1_900, 1_950], 4_000) - 0.5).abs() < 1e-9);
    }
}
