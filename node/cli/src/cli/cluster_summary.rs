//! The part of `hale status` that covers the whole cluster.

use super::out::{Out, Style, count, many};
use super::{CliError, Client};
use hale_api::{ClusterSummary, Status};
use hale_model::HostName;
use std::collections::BTreeMap;

/// Maximum number of hosts in a list, unless `--verbose` is set.
const MAX_NAMES: usize = 10;
/// Maximum number of problems of other hosts, unless `--verbose` is set.
const MAX_PROBLEMS: usize = 5;

/// Returns the summary, or `None` if the node is too old to provide one.
pub(super) async fn fetch(client: &Client) -> Result<Option<ClusterSummary>, CliError> {
    match client.get("/v1/cluster").await {
        Err(CliError::Api { status: 404, .. }) => Ok(None),
        response => response.map(Some),
    }
}

pub(super) fn print(c: &ClusterSummary, own: &Status, out: &Out) -> Result<(), CliError> {
    let text = format!(
        "{} of {} hosts responded, {} open, {} running",
        count(c.responding),
        count(c.hosts),
        many(
            c.incidents_open.saturating_sub(c.deviations_open),
            "incident",
            "incidents"
        ),
        many(c.executions_running, "playbook", "playbooks"),
    );
    out.fact("cluster", &text)?;
    if !c.silent.is_empty() {
        let text = format!("{} did not respond", names(&c.silent, out));
        out.fact("missing", &out.paint(Style::Bad, &text))?;
    }
    if !c.quorum {
        let text = format!(
            "none: {} of {} voters responded and {} are needed; ledger data may be stale",
            c.voters_responding,
            c.voters,
            c.voters / 2 + 1
        );
        out.fact("quorum", &out.paint(Style::Bad, &text))?;
    }
    let mut by_problem: BTreeMap<&str, Vec<HostName>> = BTreeMap::new();
    for other in c.unhealthy.iter().filter(|u| u.host != own.host) {
        for problem in other.problems.iter().filter(|p| !own.problems.contains(p)) {
            by_problem
                .entry(problem)
                .or_default()
                .push(other.host.clone());
        }
    }
    let shown = out.limit(MAX_PROBLEMS);
    for (problem, hosts) in by_problem.iter().take(shown) {
        let text = format!("{}: {problem}", names(hosts, out));
        out.fact("problem", &out.paint(Style::Warn, &text))?;
    }
    if by_problem.len() > shown {
        let text = format!("{} more; add --verbose", by_problem.len() - shown);
        out.fact("problem", &out.paint(Style::Dim, &text))?;
    }
    Ok(())
}

/// Lists hosts, and counts those beyond the limit.
pub(super) fn names(hosts: &[HostName], out: &Out) -> String {
    let shown = out.limit(MAX_NAMES);
    let names: Vec<&str> = hosts.iter().take(shown).map(HostName::as_str).collect();
    match hosts.len() - names.len() {
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    }
}
