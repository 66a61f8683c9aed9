//! Splits the clients' requests and responses by key and scope, and checks each part with
//! [`linear`](crate::linear). A history is linearizable if the history of each object is (Herlihy
//! and Wing, 1990, theorem 1).

use crate::event::{Happened, Operation, Outcome, What};
use crate::linear::{self, Finding, Lease, NEVER, Register, Timed, Watched};
use crate::oracle::Violation;
use hale_model::ledger::Scope;
use hale_model::{ExecutionId, Fence};
use std::collections::BTreeMap;
use std::fmt;

/// The number of lease observations per search.
const WINDOW: usize = 100;

/// An object with its own history.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Key(String),
    Leases(Scope),
    Watched(Scope),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key(key) => write!(f, "key {key}"),
            Self::Leases(scope) => write!(f, "the leases on {scope}"),
            Self::Watched(scope) => write!(f, "what was seen of the leases on {scope}"),
        }
    }
}

/// An event and its index in the log.
type Indexed<'a> = (usize, &'a Happened);

/// Returns the linearizability violations in a log.
pub(crate) fn judge(log: &[Happened]) -> Vec<Violation> {
    let mut violations = vec![];
    for (subject, events) in histories(log) {
        match decide(&subject, &events) {
            Finding::Linear => {}
            Finding::Impossible => violations.push(first_impossible(&subject, &events)),
            Finding::Undecided => violations.push(Violation::Undecided {
                history: subject.to_string(),
                events: events.len(),
            }),
        }
    }
    violations
}

/// Groups the events by object.
fn histories(log: &[Happened]) -> BTreeMap<Subject, Vec<Indexed<'_>>> {
    let mut all: BTreeMap<Subject, Vec<Indexed<'_>>> = BTreeMap::new();
    let mut requested: BTreeMap<u64, Subject> = BTreeMap::new();
    let mut runs: BTreeMap<&ExecutionId, &Scope> = BTreeMap::new();
    let mut grants: BTreeMap<Fence, &Scope> = BTreeMap::new();
    for (index, happened) in log.iter().enumerate() {
        let subject = match &happened.what {
            What::Asked { ask, operation, .. } => {
                let subject = match operation {
                    Operation::Write { key, .. } | Operation::Read { key } => {
                        Some(Subject::Key(key.clone()))
                    }
                    Operation::Acquire { scope, execution } => {
                        runs.insert(execution, scope);
                        Some(Subject::Leases(scope.clone()))
                    }
                    Operation::Renew { execution, .. } | Operation::Close { execution, .. } => {
                        runs.get(execution).map(|s| Subject::Leases((*s).clone()))
                    }
                    Operation::Watch { scope } => Some(Subject::Watched(scope.clone())),
                };
                requested.extend(subject.clone().map(|subject| (*ask, subject)));
                subject
            }
            What::Answered { ask, .. } => requested.get(ask).cloned(),
            What::Granted { fence, scope, .. } => {
                grants.insert(*fence, scope);
                None
            }
            What::Expired { fence } => grants.get(fence).map(|s| Subject::Leases((*s).clone())),
            _ => None,
        };
        if let Some(subject) = subject {
            all.entry(subject).or_default().push((index, happened));
        }
    }
    all
}

fn decide(subject: &Subject, events: &[Indexed<'_>]) -> Finding {
    match subject {
        Subject::Key(_) => linear::check(&register(events)),
        Subject::Leases(_) => linear::check(&leases(events)),
        Subject::Watched(_) => in_windows(watched(events)),
    }
}

/// Finds the event that ends the shortest prefix that is not linearizable.
fn first_impossible(subject: &Subject, events: &[Indexed<'_>]) -> Violation {
    // Every prefix of a linearizable history is linearizable, so a binary search works.
    let is_possible = |lines: &usize| decide(subject, &events[..*lines]) != Finding::Impossible;
    let (mut good, mut bad) = (0, events.len());
    while bad - good > 1 {
        let middle = good.midpoint(bad);
        match is_possible(&middle) {
            true => good = middle,
            false => bad = middle,
        }
    }
    let at_ms = events[bad - 1].1.at_ms;
    let what = match &events[bad - 1].1.what {
        What::Answered { ask, outcome } => {
            let requested = events.iter().find_map(|(_, h)| match &h.what {
                What::Asked {
                    ask: a, operation, ..
                } if a == ask => Some(operation),
                _ => None,
            });
            requested.map_or_else(
                || format!("{outcome:?}"),
                |requested| format!("{requested:?} was answered {outcome:?}, which"),
            )
        }
        other => format!("{other:?}"),
    };
    Violation::NotLinearizable {
        at_ms,
        history: subject.to_string(),
        what,
    }
}

/// A request and its response, if any, with their indices in the log.
type Exchange<'a> = (usize, &'a Operation, Option<(usize, &'a Outcome)>);

fn exchanges<'a>(events: &[Indexed<'a>]) -> Vec<Exchange<'a>> {
    let mut all: Vec<Exchange<'a>> = vec![];
    let mut requested: BTreeMap<u64, usize> = BTreeMap::new();
    for (index, happened) in events {
        match &happened.what {
            What::Asked { ask, operation, .. } => {
                requested.insert(*ask, all.len());
                all.push((*index, operation, None));
            }
            What::Answered { ask, outcome } => {
                let exchange = requested.get(ask).and_then(|n| all.get_mut(*n));
                if let Some((_, _, response)) = exchange {
                    response.get_or_insert((*index, outcome));
                }
            }
            _ => {}
        }
    }
    all
}

fn register(events: &[Indexed<'_>]) -> Vec<Timed<Register>> {
    let mut all = vec![];
    for (from, operation, response) in exchanges(events) {
        let (until, what) = match (operation, response) {
            (Operation::Write { value, .. }, Some((until, Outcome::Written))) => {
                (until, Register::Write(*value))
            }
            (Operation::Write { value, .. }, _) => (NEVER, Register::Write(*value)),
            (_, Some((until, Outcome::Value(value)))) => (until, Register::Read(*value)),
            // A read without a response constrains nothing.
            _ => continue,
        };
        all.push(Timed { from, until, what });
    }
    close_open_writes(&mut all);
    all
}

/// Eliminates open-ended writes from the search. An unacknowledged write that was never read is
/// dropped. One that was read took effect before the first such read returned.
fn close_open_writes(all: &mut Vec<Timed<Register>>) {
    let mut read: BTreeMap<u64, usize> = BTreeMap::new();
    let mut writes: BTreeMap<u64, usize> = BTreeMap::new();
    for timed in &*all {
        match timed.what {
            Register::Read(Some(value)) => {
                let first = read.entry(value).or_insert(NEVER);
                *first = timed.until.min(*first);
            }
            Register::Read(None) => {}
            Register::Write(value) => *writes.entry(value).or_default() += 1,
        }
    }
    all.retain_mut(|timed| match (timed.what, timed.until) {
        (Register::Write(value), NEVER) => {
            let first = read.get(&value);
            // This requires the value to identify the write.
            if writes.get(&value) == Some(&1) {
                timed.until = first.map_or(NEVER, |first| timed.from.max(*first));
            }
            first.is_some()
        }
        _ => true,
    });
}

/// Builds the history of a scope's leases. A run may repeat its request but has one grant, which
/// took effect between the first request and the first evidence of it. The same holds for closing.
fn leases(events: &[Indexed<'_>]) -> Vec<Timed<Lease>> {
    let mut first_request: BTreeMap<&ExecutionId, usize> = BTreeMap::new();
    // The indices of the first request and the first evidence, by fencing token.
    let mut grants: BTreeMap<Fence, (usize, usize)> = BTreeMap::new();
    let mut closes: BTreeMap<Fence, (usize, usize)> = BTreeMap::new();
    let mut observed: Vec<Timed<Fence>> = vec![];
    let exchanges = exchanges(events);
    for (from, operation, _) in &exchanges {
        if let Operation::Acquire { execution, .. } = operation {
            first_request.entry(execution).or_insert(*from);
        }
    }
    let mut record_evidence = |execution: &ExecutionId, fence: Fence, at: usize| {
        if let Some(from) = first_request.get(execution) {
            let grant = grants.entry(fence).or_insert((*from, at));
            grant.1 = grant.1.min(at);
        }
    };
    for (from, operation, response) in exchanges {
        let mut seen = |what: Fence, until: usize| observed.push(Timed { from, until, what });
        match (operation, response) {
            (Operation::Acquire { execution, .. }, Some((at, Outcome::Granted(fence)))) => {
                record_evidence(execution, *fence, at);
                seen(*fence, at);
            }
            (Operation::Acquire { .. }, Some((at, Outcome::Held(fence)))) => seen(*fence, at),
            (Operation::Renew { execution, fence }, response) => {
                record_evidence(execution, *fence, from);
                if let Some((at, Outcome::Renewed)) = response {
                    seen(*fence, at);
                }
            }
            (Operation::Close { execution, fence }, response) => {
                record_evidence(execution, *fence, from);
                let close = closes.entry(*fence).or_insert((from, NEVER));
                if let Some((at, Outcome::Closed)) = response {
                    close.1 = close.1.min(at);
                }
            }
            _ => {}
        }
    }
    let mut all: Vec<Timed<Lease>> = vec![];
    let mut add = |(from, until): (usize, usize), what| all.push(Timed { from, until, what });
    for (fence, span) in &grants {
        add(*span, Lease::Grant(fence.0));
    }
    for (fence, span) in closes {
        add(span, Lease::Close(fence.0));
    }
    // Without evidence from its holder, the time of a grant is unknown.
    observed.retain(|seen| grants.contains_key(&seen.what));
    for Timed { from, until, what } in observed {
        add((from, until), Lease::Live(what.0));
    }
    for (index, happened) in events {
        if let What::Expired { fence } = &happened.what
            && grants.contains_key(fence)
        {
            add((*index, *index), Lease::Expire(fence.0));
        }
    }
    all
}

fn watched(events: &[Indexed<'_>]) -> Vec<Timed<Watched>> {
    let mut all = vec![];
    for (from, _, response) in exchanges(events) {
        if let Some((until, Outcome::Live(fence))) = response {
            let what = Watched(fence.map(|f| f.0));
            all.push(Timed { from, until, what });
        }
    }
    all
}

/// Checks observations in windows, which is sound because they have no effect. Each window also
/// gets 2 earlier observations: the highest fencing token, and the latest absence of a lease.
fn in_windows(mut views: Vec<Timed<Watched>>) -> Finding {
    views.sort_by_key(|v| v.from);
    let mut found = Finding::Linear;
    let mut before: Vec<Timed<Watched>> = vec![];
    for part in views.chunks(WINDOW) {
        let mut window = before.clone();
        window.extend_from_slice(part);
        match linear::check(&window) {
            Finding::Linear => {}
            Finding::Impossible => return Finding::Impossible,
            Finding::Undecided => found = Finding::Undecided,
        }
        let highest = window.iter().filter(|v| v.what.0.is_some());
        let highest = highest.max_by_key(|v| (v.what.0, std::cmp::Reverse(v.until)));
        let none = window.iter().filter(|v| v.what.0.is_none());
        let none = none.max_by_key(|v| v.from);
        before = highest.into_iter().chain(none).cloned().collect();
    }
    found
}

#[cfg(test)]
mod tests;
