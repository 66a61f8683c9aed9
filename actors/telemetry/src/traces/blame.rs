//! Decides whether a service's failed or slow requests are caused by one of its dependencies.
//!
//! Each operation is examined separately, because a dependency often serves only some of them.
//! `docs/sources/traces.md` states the rules.

mod cause;

use super::service::{Kept, Service};
use super::span::label;
use cause::{Cause, Index};
use hale_model::trace::{Downstream, MAX_EVIDENCE_AGE, ONSET_TOLERANCE};
use hale_model::{ServiceName, Timestamp, TraceEvidence};
use std::collections::BTreeMap;
use std::time::Duration;

const MAX_TRACE_IDS: usize = 3;
/// The number of an operation's latest affected requests that decide its cause.
const SAMPLE: usize = 10;
/// This many affected requests in a row are a fault, and this many normal ones end it.
const RUN: usize = 3;
/// Fewer requests are a fault if the operation had no other for this long.
const SPARSE_INTERVAL: Duration = Duration::from_secs(4);

/// A request, and the failed or slow call that it made, if any.
struct Request<'a> {
    span: &'a Kept,
    cause: Option<Cause<'a>>,
}

/// The current fault of one operation.
struct Fault<'a> {
    since: Timestamp,
    /// The dependency that causes it; none if the service does.
    cause: Option<Cause<'a>>,
    /// The requests succeed although their calls fail.
    is_tolerated: bool,
    /// Its latest requests, newest first.
    examples: Vec<&'a Kept>,
}

/// Returns the evidence for each local service that has spans.
pub(super) fn all(services: &[Service]) -> BTreeMap<ServiceName, TraceEvidence> {
    let index = Index::new(services);
    let traced = services.iter().filter(|service| !service.spans.is_empty());
    traced
        .filter_map(|service| Some((service.local_name()?, of_service(service, &index))))
        .collect()
}

fn of_service<'a>(service: &'a Service, index: &Index<'a>) -> TraceEvidence {
    if !service.spans.iter().any(|span| index.covers(span)) {
        return TraceEvidence::default();
    }
    let mut spans: Vec<&Kept> = service.spans.iter().filter(|s| s.is_request()).collect();
    spans.reverse();
    spans.sort_by_key(|span| std::cmp::Reverse(span.ended_at));
    let mut operations: BTreeMap<&str, Vec<Request<'_>>> = BTreeMap::new();
    for span in &spans {
        let cause = index.cause(service, span);
        let requests = operations.entry(&span.operation).or_default();
        requests.push(Request { span, cause });
    }
    let is_current = |span: &Kept| spans[0].ended_at.since(span.ended_at) <= MAX_EVIDENCE_AGE;
    let faults = operations.iter().filter_map(|(name, requests)| {
        let operation = service.operations.get(*name);
        let has_unusual_errors = operation.is_some_and(|o| o.has_unusual_errors());
        fault_of(requests, has_unusual_errors).filter(|fault| is_current(fault.examples[0]))
    });
    let faults: Vec<Fault<'_>> = faults.collect();
    if let Some(fault) = decisive(&faults) {
        return TraceEvidence {
            ongoing: true,
            downstream: downstream(fault),
            ..examples(&fault.examples)
        };
    }
    let bad: Vec<&Kept> = spans.iter().copied().filter(|s| s.is_bad()).collect();
    examples(&bad)
}

/// Returns the fault that explains the service's state. A dependency is at fault unless the
/// service's own failures began clearly later, or only a single request points to it.
fn decisive<'f, 'a>(faults: &'f [Fault<'a>]) -> Option<&'f Fault<'a>> {
    let own = faults.iter().filter(|fault| fault.cause.is_none());
    let own = own.max_by_key(|fault| fault.since);
    let is_overruled = |fault: &Fault<'_>| {
        own.is_some_and(|own| {
            own.since.since(fault.since) > ONSET_TOLERANCE
                || fault.examples.len() == 1 && own.examples.len() > 1
        })
    };
    let caused = faults.iter().filter(|f| f.cause.is_some());
    let caused = caused.filter(|fault| !is_overruled(fault));
    caused.max_by_key(|f| (!f.is_tolerated, f.since)).or(own)
}

/// Examines the requests of one operation, which are sorted newest first.
fn fault_of<'a>(requests: &[Request<'a>], has_unusual_errors: bool) -> Option<Fault<'a>> {
    let calls = episode(requests, false, &|request| request.cause.is_some());
    let bad = episode(requests, has_unusual_errors, &|r| r.span.is_bad());
    let is_tolerated = bad.is_none();
    let onset = |episode: &[&Request<'_>]| Some(episode.last()?.span.ended_at);
    let calls_since = calls.as_deref().and_then(onset);
    let affected = bad.or(calls)?;
    let since = onset(&affected)?;
    let latest = &affected[..affected.len().min(SAMPLE)];
    // Requests that survived the failing calls for a while have since failed for another reason.
    let had_survived = calls_since.is_some_and(|calls| since.since(calls) > ONSET_TOLERANCE);
    let cause = common_cause(latest).filter(|_| !had_survived);
    let is_example = |request: &&&Request<'_>| match (&cause, &request.cause) {
        (Some(cause), other) => other.as_ref().is_some_and(|o| o.path[0] == cause.path[0]),
        (None, _) => true,
    };
    Some(Fault {
        since,
        is_tolerated,
        examples: latest.iter().filter(is_example).map(|r| r.span).collect(),
        cause,
    })
}

/// Returns the affected requests of an episode that is still in progress, newest first. They must
/// be most of the latest requests, unless they are known to be unusual.
fn episode<'r, 'a>(
    requests: &'r [Request<'a>],
    is_unusual: bool,
    is_affected: &dyn Fn(&Request<'_>) -> bool,
) -> Option<Vec<&'r Request<'a>>> {
    let places = (0..requests.len()).filter(|i| is_affected(&requests[*i]));
    let places: Vec<usize> = places.collect();
    let newest = *places.first()?;
    let among_latest = |n: usize| places.partition_point(|place| *place < n);
    let age = |request: &Request<'_>| requests[0].span.ended_at.since(request.span.ended_at);
    let sparse = requests.partition_point(|request| age(request) < SPARSE_INTERVAL);
    let is_dense = among_latest(RUN) == RUN
        || among_latest(SAMPLE) > SAMPLE / 2
        || among_latest(sparse) == sparse;
    if !is_dense && !is_unusual {
        return None;
    }
    // If only some requests are affected, it takes a longer run of normal ones to end the episode.
    let sample = places.len().min(SAMPLE);
    let max_gap = match is_dense {
        true => RUN,
        false => RUN * (places[sample - 1] - newest + 1).div_ceil(sample),
    };
    let ends = places.windows(2).position(|p| p[1] - p[0] > max_gap);
    let episode = &places[..ends.map_or(places.len(), |last| last + 1)];
    (newest < max_gap).then(|| episode.iter().map(|i| &requests[*i]).collect())
}

/// Returns the cause that at least half of the requests share. The longest chain is used, because
/// the spans of a deeper service may not have arrived for every trace.
fn common_cause<'a>(requests: &[&Request<'a>]) -> Option<Cause<'a>> {
    let causes = || requests.iter().rev().filter_map(|r| r.cause.as_ref());
    let support = |cause: &Cause<'_>| causes().filter(|c| c.path[0] == cause.path[0]).count();
    let best = causes().max_by_key(|cause| (support(cause), cause.path.len()));
    let is_common = 2 * causes().count() >= requests.len();
    best.filter(|_| is_common).cloned()
}

fn downstream(fault: &Fault<'_>) -> Option<Downstream> {
    let cause = fault.cause.as_ref()?;
    let (name, via) = cause.path.split_last()?;
    Some(Downstream {
        name: label(name),
        via: via.iter().map(|name| label(name)).collect(),
        symptom: cause.symptom,
        since: fault.since,
        tolerated: fault.is_tolerated,
    })
}

fn examples(examples: &[&Kept]) -> TraceEvidence {
    let mut trace_ids: Vec<String> = vec![];
    for span in examples.iter().take(SAMPLE) {
        let id = format!("{:032x}", u128::from_be_bytes(span.ids.trace));
        if trace_ids.len() < MAX_TRACE_IDS && !trace_ids.contains(&id) {
            trace_ids.push(id);
        }
    }
    TraceEvidence {
        trace_ids,
        last_seen_at: examples.first().map(|span| span.ended_at),
        ..TraceEvidence::default()
    }
}
