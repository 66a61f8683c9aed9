//! The final checks of a run. The oracle gets every host's audit log and the clients' history.
//! Overlapping use of a lease is detected with the clock of the machine that all hosts share.

use super::RealError;
use super::audit::Sampler;
use super::hosts::{Hosts, LEASES};
use super::workload::Observations;
use crate::event::{Happened, What};
use crate::oracle::judge;
use hale_model::ledger::{Disposition, Scope};
use hale_model::{Digest, ExecutionId, Fence};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long the cluster may take to settle.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(180);
/// How long no lease may be held for the cluster to count as settled.
const QUIET_PERIOD: Duration = Duration::from_secs(5);

/// The violations and statistics of a run.
#[derive(Debug, Default)]
pub(super) struct Verdict {
    pub(super) violations: Vec<String>,
    pub(super) log: Vec<Happened>,
    pub(super) entries: usize,
    pub(super) grants: usize,
    /// The host and the reason of each removal in the audit log.
    pub(super) removals: Vec<(String, String)>,
    /// The periods of lease use, in milliseconds since the clients started.
    pub(super) held: Vec<(String, u64, u64)>,
}

pub(super) async fn of(
    hosts: &Hosts,
    seen: &Observations,
    sampler: Sampler,
    start: Instant,
) -> Result<Verdict, RealError> {
    let mut verdict = Verdict::default();
    if !settle(hosts).await {
        let why =
            format!("leases were still held or queued {SETTLE_TIMEOUT:?} after the last fault");
        verdict.violations.push(why);
    }
    let chains = chains(hosts).await?;
    let first = chains.first().map_or(&[][..], Vec::as_slice);
    verdict.entries = first.len();
    let mut log = seen.history.clone();
    match sampler.finish(hosts).await {
        Some(samples) => log.extend(samples),
        None => verdict
            .violations
            .push("the audit log could not be exported".into()),
    }
    let mut emit = |what| log.push(Happened { at_ms: 0, what });
    let mut by_writer: BTreeMap<&str, usize> = BTreeMap::new();
    for entry in first {
        let (Some(index), Some(hash), Some(previous)) = (
            entry["index"].as_u64(),
            digest(&entry["hash"]),
            digest(&entry["previous"]),
        ) else {
            return Err(RealError::NotReady(format!(
                "invalid audit log entry: {entry}"
            )));
        };
        emit(What::Appended {
            index,
            hash,
            previous,
        });
        let fence = entry["fence"].as_u64().map(Fence);
        match (entry["kind"].as_str(), fence) {
            (Some("intent"), Some(fence)) => {
                verdict.grants += 1;
                let execution = entry["body"]["plan"]["execution"].as_str();
                let execution = execution.and_then(|e| ExecutionId::new(e).ok());
                if let Some(execution) = execution {
                    // The audit log does not record expiry, so give each grant its own scope.
                    // `check_exclusive_use` verifies mutual exclusion instead.
                    let scope = Scope::Custom(execution.to_string());
                    let host = 0;
                    emit(What::Granted {
                        fence,
                        scope,
                        host,
                        execution,
                    });
                }
            }
            (Some("record"), Some(fence)) => {
                let disposition = Disposition::Done;
                emit(What::Closed { fence, disposition });
            }
            (Some("removal"), _) => {
                let text = |key: &str| entry["body"][key].as_str().unwrap_or_default().to_owned();
                verdict.removals.push((text("host"), text("reason")));
            }
            (Some("budget"), _) => {
                if let Some(by) = entry["body"]["actor"]["claimed_name"].as_str() {
                    *by_writer.entry(by).or_default() += 1;
                }
            }
            _ => {}
        }
    }
    for (host, chain) in chains.iter().enumerate().skip(1) {
        for entry in chain {
            if let (Some(index), Some(hash)) = (entry["index"].as_u64(), digest(&entry["hash"])) {
                emit(What::Copied { host, index, hash });
            }
        }
    }
    emit(What::Quiet);
    for (host, chain) in chains.iter().enumerate() {
        let entries = chain.len() as u64;
        emit(What::Ends { host, entries });
    }
    verdict
        .violations
        .extend(judge(&log).iter().map(ToString::to_string));
    verdict.log = log;
    for (by, _) in &seen.acked {
        if !by_writer.contains_key(by.as_str()) {
            let lost = format!("the write `{by}` was acknowledged but is not in the audit log");
            verdict.violations.push(lost);
        }
    }
    let twice = by_writer.iter().filter(|(_, n)| **n > 1);
    verdict
        .violations
        .extend(twice.map(|(by, n)| format!("the write `{by}` is in the audit log {n} times")));
    for lease in LEASES {
        check_exclusive_use(hosts, lease, start, &mut verdict);
    }
    Ok(verdict)
}

/// Waits until no host reports an open or queued lease for [`QUIET_PERIOD`]. One idle sample is not
/// enough, because a queued run gets its lease shortly after another ends.
async fn settle(hosts: &Hosts) -> bool {
    let start = Instant::now();
    let mut quiet_since = None;
    while start.elapsed() < SETTLE_TIMEOUT {
        let mut is_quiet = true;
        for host in (0..hosts.all.len()).filter(|h| Some(*h) != hosts.lost) {
            let view = hosts.client(host).get("/v1/leases").await;
            is_quiet &= view.is_some_and(|v| v["leases"] == json!([]) && v["waiting"] == json!([]));
        }
        quiet_since = is_quiet.then(|| quiet_since.unwrap_or_else(Instant::now));
        if quiet_since.is_some_and(|since| since.elapsed() >= QUIET_PERIOD) {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    false
}

/// Returns every host's audit log, once all are equally long and have no open lease, or after
/// [`SETTLE_TIMEOUT`].
async fn chains(hosts: &Hosts) -> Result<Vec<Vec<Value>>, RealError> {
    let start = Instant::now();
    loop {
        let mut chains = vec![];
        // A host that was not replaced has no audit log.
        for host in (0..hosts.all.len()).filter(|h| Some(*h) != hosts.lost) {
            chains.push(chain(hosts, host).await?);
        }
        let lengths: BTreeSet<usize> = chains.iter().map(Vec::len).collect();
        // A restarted host can resume a run after the cluster has looked idle.
        let with_lease = |kind: &str| {
            let entries = chains.iter().take(1).flatten();
            entries
                .filter(|e| e["kind"] == kind && e["fence"].as_u64() > Some(0))
                .count()
        };
        let is_settled = lengths.len() <= 1 && with_lease("intent") <= with_lease("record");
        if is_settled || start.elapsed() > SETTLE_TIMEOUT {
            return Ok(chains);
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

async fn chain(hosts: &Hosts, host: usize) -> Result<Vec<Value>, RealError> {
    let (mut entries, mut from) = (vec![], Some(0));
    while let Some(start) = from {
        let path = format!("/v1/audit/entries?from={start}&limit=500&consistency=stale");
        let page = hosts.client(host).get(&path).await;
        let name = &hosts.all[host].name;
        let no_response = || RealError::NotReady(format!("{name} did not return its audit log"));
        let page = page.ok_or_else(no_response)?;
        entries.extend(page["entries"].as_array().into_iter().flatten().cloned());
        from = page["next"].as_u64();
    }
    Ok(entries)
}

fn digest(value: &Value) -> Option<Digest> {
    serde_json::from_value(value.clone()).ok()
}

/// Checks that the holders of a lease never acted concurrently.
fn check_exclusive_use(hosts: &Hosts, lease: &str, start: Instant, verdict: &mut Verdict) {
    let mut spans: BTreeMap<String, (u128, u128)> = BTreeMap::new();
    for (holder, at) in hosts.ticks(lease) {
        let span = spans.entry(holder).or_insert((at, at));
        *span = (span.0.min(at), span.1.max(at));
    }
    let mut spans: Vec<(String, (u128, u128))> = spans.into_iter().collect();
    spans.sort_by_key(|(_, (first, _))| *first);
    for pair in spans.windows(2) {
        let ((one, (_, last)), (other, (first, _))) = (&pair[0], &pair[1]);
        if last >= first {
            let ms = (last - first) / 1_000_000;
            let overlap =
                format!("lease {lease}: {one} and {other} acted concurrently for {ms} ms");
            verdict.violations.push(overlap);
        }
    }
    let now_ns = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .map_or(0, |d| d.as_nanos());
    let start_ns = now_ns.saturating_sub(start.elapsed().as_nanos());
    let ms = |at: u128| (at.saturating_sub(start_ns) / 1_000_000) as u64;
    for (_, (first, last)) in spans {
        verdict.held.push((lease.to_owned(), ms(first), ms(last)));
    }
}
