//! Formats the results of a study.

use super::Report;
use super::gossip::{Gossip, Spread};
use super::leader::Leader;
use std::fmt::Write;

/// Renders the report as Markdown.
pub fn markdown(report: &Report) -> String {
    let mut out = String::new();
    let result = render(&mut out, report);
    // Writing to a string cannot fail.
    debug_assert!(result.is_ok());
    out
}

fn render(out: &mut String, report: &Report) -> std::fmt::Result {
    writeln!(out, "# Scalability\n")?;
    writeln!(
        out,
        "Measured on this machine ({} cores), seed {}. Rows with ~ are extrapolated from \
         smaller clusters.\n",
        report.cores, report.seed
    )?;
    writeln!(out, "## Gossip, simulated with Hale's state machines\n")?;
    rows(
        out,
        &[
            "nodes",
            "join known: 99 %",
            "all",
            "max",
            "death known: 99 %",
            "all",
            "max",
            "packets/s quiet",
            "B/s",
            "packets/s at 5 % loss",
            "B/s",
            "false suspicions",
            "false downs",
            "exchange",
            "CPU time",
            "virtual",
        ],
        report.gossip.iter().map(gossip_row),
    )?;
    writeln!(
        out,
        "\nTimes are the median and maximum of 5 samples. Packets and bytes are per node, \
         without headers. Each node takes part in about {:.0} exchanges per minute.\n",
        report
            .gossip
            .last()
            .map_or(0.0, |g| g.quiet.exchanges * 60.0)
    )?;
    costs(out, report)?;
    let a = &report.assumed;
    writeln!(
        out,
        "## Leader load per second\n\n{} incidents per host per hour; a run holds its lease \
         for {} s and renews it every {} s; {} nodes in the Raft group.\n",
        a.incidents_per_hour, a.run_seconds, a.renew_seconds, a.group
    )?;
    rows(
        out,
        &[
            "nodes",
            "commands",
            "signatures",
            "renewals",
            "heartbeats",
            "requests",
            "bytes out",
            "followers",
            "connections",
            "handshakes",
            "one core",
            "ledger",
            "gossip",
            "port",
            "disk syncs",
            "snapshot",
            "roster",
        ],
        report.leaders.iter().map(leader_row),
    )?;
    writeln!(out, "\n## Limits, in the order they are reached\n")?;
    let limits = report.limits.iter().map(|l| {
        let nodes = l.nodes.map_or("never".into(), |n| n.to_string());
        let runs = l.incidents_per_hour.map_or("-".into(), short);
        vec![l.what.clone(), short(l.of), nodes, runs]
    });
    rows(
        out,
        &["what", "capacity", "at nodes", "incidents/h at the limit"],
        limits,
    )?;
    if let Some(first) = report.limits.first()
        && let Some(nodes) = first.nodes
    {
        writeln!(out, "\nThe first limit: {}, at {nodes} nodes.", first.what)?;
    }
    Ok(())
}

fn costs(out: &mut String, report: &Report) -> std::fmt::Result {
    let (ledger, disk, quic) = (&report.ledger, &report.disk, &report.quic);
    writeln!(out, "## Component costs\n")?;
    for (what, cost) in [
        ("acquire", ledger.acquire),
        ("renew", ledger.renew),
        ("close", ledger.close),
    ] {
        let (us, size) = (cost.apply_us, cost.bytes);
        writeln!(out, "- {what}: {us:.0} us of CPU, {size:.0} bytes")?;
    }
    writeln!(
        out,
        "- each open grant adds {:.2} us to an acquire",
        ledger.acquire_us_per_open
    )?;
    for s in &report.states {
        writeln!(
            out,
            "- a state with {} nodes: {}, {:.1} ms to write, {:.1} ms to read",
            s.nodes,
            bytes(s.bytes),
            s.encode_ms,
            s.decode_ms
        )?;
    }
    writeln!(
        out,
        "- QUIC, one end: handshake {:.0} us, request and response {:.0} us, datagram {:.0} us",
        quic.handshake_us, quic.question_us, quic.datagram_us
    )?;
    writeln!(
        out,
        "- disk sync: p50 {:.0} us, p99 {:.0} us, {:.0} per second\n",
        disk.sync_p50_us, disk.sync_p99_us, disk.syncs_per_second
    )
}

fn rows(
    out: &mut String,
    head: &[&str],
    rows: impl Iterator<Item = Vec<String>>,
) -> std::fmt::Result {
    writeln!(out, "| {} |", head.join(" | "))?;
    writeln!(out, "|{}", " --- |".repeat(head.len()))?;
    for row in rows {
        writeln!(out, "| {} |", row.join(" | "))?;
    }
    Ok(())
}

fn seconds(s: Option<f64>) -> String {
    s.map_or("never".into(), |s| format!("{s:.1} s"))
}

fn spread(s: &Spread) -> [String; 3] {
    let max = match s.unknown {
        0 => seconds(s.all_max_s),
        n => format!("{n} incomplete"),
    };
    [seconds(s.most_median_s), seconds(s.all_median_s), max]
}

fn gossip_row(g: &Gossip) -> Vec<String> {
    let mut row = vec![g.nodes.to_string()];
    row.extend(spread(&g.joins));
    row.extend(spread(&g.deaths));
    row.extend([
        format!("{:.1}", g.quiet.packets),
        bytes(g.quiet.bytes),
        format!("{:.1}", g.lossy.packets),
        bytes(g.lossy.bytes),
        format!("{} in {:.0} s", g.false_suspicions, g.lossy_s),
        g.false_downs.to_string(),
        bytes(g.exchange_bytes as f64),
        format!("{:.0} s", g.cpu_s),
        format!("{:.0} s", g.virtual_s),
    ]);
    row
}

fn leader_row(l: &Leader) -> Vec<String> {
    let percent = |share: f64| format!("{:.2} %", share * 100.0);
    let mark = if l.measured { "" } else { "~" };
    vec![
        format!("{mark}{}", l.nodes),
        short(l.commands),
        short(l.entries),
        short(l.renewals),
        short(l.heartbeats),
        short(l.requests),
        bytes(l.bytes_out),
        short(l.followers),
        short(l.connections),
        short(l.handshakes),
        percent(l.core),
        percent(l.core_ledger),
        percent(l.core_gossip),
        percent(l.core_port),
        percent(l.disk),
        bytes(l.state_bytes),
        bytes(l.roster_bytes),
    ]
}

fn bytes(n: f64) -> String {
    match n {
        n if n < 1e4 => format!("{n:.0} B"),
        n => format!("{}B", short(n)),
    }
}

/// Formats a number with about 3 significant digits.
fn short(n: f64) -> String {
    match n {
        n if n >= 1e9 => format!("{:.1} G", n / 1e9),
        n if n >= 1e6 => format!("{:.1} M", n / 1e6),
        n if n >= 1e4 => format!("{:.1} k", n / 1e3),
        n if n >= 10.0 => format!("{n:.0}"),
        n => format!("{n:.2}"),
    }
}
