//! Reads the cause, changes and holders of an incident for the decision actor, and the cheap signs
//! that such a measurement is out of date.

mod explanation;

use super::State;
use super::shared::{Shared, wall};
use crate::facts::Cache;
use crate::plan;
use hale_facts::facts::cause::{Cause, Kind};
use hale_facts::facts::{Facts, Read, Signs, just_before, quotes, stack};
use hale_host::manager::Managed;
use hale_host::proc::system::stretched;
use hale_model::cause::{Origin, Restart};
use hale_model::circumstances::Circumstances;
use hale_model::diagnosis::{Blame, Condition, Diagnosis};
use hale_model::{Change, Consumer, Digest, Incident, IncidentId, redact};
use hale_services::health::FailureKind;
use ractor::RpcReplyPort;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

/// How long a decision waits for one of these facts. A busy host stretches it.
const READ_TIMEOUT: Duration = Duration::from_secs(12);
/// The same for what only a page needs, and a later measurement can add.
const CIRCUMSTANCES_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the facts outlast their measurement, for the probes of the same evaluation. A search by
/// text may come between two rounds of them.
const FACTS_TTL: Duration = Duration::from_secs(10);
/// Limit on the remembered measurements. One that is made after its incident has resolved is never
/// removed otherwise.
const MAX_MEASUREMENTS: usize = 256;
/// Limit on each of an incident's changes and holders.
const MAX_ITEMS: usize = 16;

/// What remains of an incident's latest measurement.
pub(super) struct Latest {
    facts: Weak<Cache>,
    /// It is set when the measurement ends.
    signs: Arc<OnceLock<Signs>>,
}

impl State {
    /// Reads the facts in a background task. The probes that follow share them.
    pub(super) fn measure(&mut self, incident: Incident, reply: RpcReplyPort<Diagnosis>) {
        let shared = Arc::clone(&self.shared);
        let cache = Arc::new(Cache::new(Arc::clone(&shared.tools.resources)));
        let signs = Arc::new(OnceLock::new());

        // IDs begin with their time, so the first is the oldest.
        let latest = Latest {
            facts: Arc::downgrade(&cache),
            signs: Arc::clone(&signs),
        };
        self.measurements.insert(incident.id.clone(), latest);
        if self.measurements.len() > MAX_MEASUREMENTS {
            self.measurements.pop_first();
        }

        tokio::spawn(async move {
            let incident = plan::settled(plan::with_finite_numbers(incident));
            let facts = cache.about(&shared.env(&incident, &BTreeMap::new()).await);
            let measured = Box::pin(measure(&shared, &facts, &incident)).await;
            if let Some(found) = Box::pin(Signs::of(&facts)).await {
                let _ = signs.set(found);
            }
            let _ = reply.send(measured);

            tokio::time::sleep(FACTS_TTL).await;
            drop(cache);
        });
    }

    /// Returns the facts of an incident's current measurement, or new ones.
    pub(super) fn facts_of(&self, incident: &IncidentId) -> Arc<Cache> {
        let latest = self.measurements.get(incident);
        let current = latest.and_then(|latest| latest.facts.upgrade());
        current.unwrap_or_else(|| Arc::new(Cache::new(Arc::clone(&self.shared.tools.resources))))
    }

    /// Digests the signs of an incident's latest measurement in a background task.
    pub(super) fn read_signs(&self, incident: &IncidentId, reply: RpcReplyPort<Option<Digest>>) {
        let latest = self.measurements.get(incident);
        let signs = latest.and_then(|latest| latest.signs.get().cloned());
        tokio::spawn(async move {
            let digest = async { signs?.digest().await };
            let _ = reply.send(digest.await);
        });
    }
}

/// Returns what the facts show, with the service's secrets masked.
async fn measure(shared: &Shared, facts: &Facts, incident: &Incident) -> Diagnosis {
    let mut measured = read(facts, incident).await;

    // On a host that is too slow for a comparison, the last one still names the suspects.
    if let Some(service) = &incident.service
        && measured.changes.is_none()
        && incident.changes.is_empty()
    {
        let store = &shared.tools.resources.known_good;
        let recorded = store.changes(service, incident.opened_at).changes;
        measured.changes = Some(recorded.into_iter().take(MAX_ITEMS).collect());
    }

    let is_failing = incident.failures().any(|one| one.ended_at.is_none());
    if is_failing && measured.kind.is_some() {
        let changes = measured.changes.as_deref().unwrap_or_default();
        let read = Box::pin(circumstances(facts, changes, incident));
        let read = tokio::time::timeout(stretched(CIRCUMSTANCES_TIMEOUT), read);
        measured.circumstances = read.await.unwrap_or_default();
    }

    let mask = hale_facts::facts::snapshots::mask_of(facts).await;
    for holder in measured.holders.iter_mut().flatten() {
        holder.name = mask.apply(&holder.name);
        holder.text = mask.apply_to_statement(&holder.text);
    }
    measured
}

async fn circumstances(facts: &Facts, changes: &[Change], incident: &Incident) -> Circumstances {
    let dependencies = Box::pin(stack::dependencies(facts)).await;
    let (log_lines, just_before) = tokio::join!(
        Box::pin(quotes::of(facts, &dependencies)),
        Box::pin(just_before::outage(
            facts,
            &dependencies,
            changes,
            incident.began_at()
        ))
    );

    // The state of a start does not replace the incident's cause.
    let cause = known(facts.cause()).await.flatten();
    let cause = cause.filter(|cause| !matches!(cause.kind, Kind::None | Kind::Starting));
    Circumstances {
        has_evidence: log_lines.is_ok() && cause.is_some_and(|cause| cause.evidence.is_some()),
        log_lines: log_lines.unwrap_or_default(),
        just_before,
        follows_own_run: false,
    }
}

async fn read(facts: &Facts, incident: &Incident) -> Diagnosis {
    let cause = async {
        match incident.service.is_some() {
            true => known(facts.cause()).await.flatten(),
            false => None,
        }
    };
    let (cause, changes, holders) =
        tokio::join!(cause, known(facts.changes()), known(facts.holders()));
    // The cause was derived from these, so this reads nothing.
    let (unit, service) = match cause {
        Some(_) => (
            known(facts.unit()).await.flatten(),
            known(facts.service()).await.flatten(),
        ),
        None => (None, None),
    };
    // The database cannot recover before this client lets go, so the client must not wait for it.
    let starves_itself = unit
        .zip(holders.flatten())
        .is_some_and(|(unit, all)| all.is_exhausted_by(&unit.name))
        && service.is_some_and(|service| !service.is_backend && !service.is_proxy)
        && cause.is_some_and(|cause| cause.kind.restart() != Restart::Harms)
        && facts.known_good().is_ok_and(|snapshot| snapshot.is_some())
        && !Box::pin(facts.has_reconfigured_database()).await;
    let changes = changes.map(|fact| {
        let mut items = fact.map(|fact| fact.items.clone()).unwrap_or_default();
        items.sort_by_key(|change| change.evidence.is_none());
        items.truncate(MAX_ITEMS);
        items
    });
    let holders = holders.map(|fact| {
        let all = fact.into_iter().flat_map(|fact| fact.consumers());
        all.filter(|holder| holder.amount.is_finite())
            .take(MAX_ITEMS)
            .map(redacted)
            .collect()
    });
    let is_missing_since_boot = hale_host::boot::absence(facts.target()).is_some();
    let is_blamed_on_words = Box::pin(is_refusal_blamed_on_words(facts, cause)).await;
    let explanation = match cause {
        Some(_) if is_blamed_on_words => None,
        Some(cause) if cause.kind == Kind::Finished => {
            // A job does not run while its timer is stopped.
            let trigger = known(facts.trigger()).await.flatten();
            trigger
                .filter(|t| !t.is_active && !t.is_failed)
                .map(|_| hale_model::diagnosis::Explanation::Deliberate)
        }
        // The wait for the boot is over, and no one is at work on the service.
        Some(cause) if cause.kind == Kind::Stopped && is_missing_since_boot => None,
        Some(cause) => {
            let changes = changes.as_deref().unwrap_or_default();
            explanation::of(cause.kind, unit, changes, incident, wall())
        }
        None => None,
    };
    let is_tied = changes
        .iter()
        .flatten()
        .any(|change| change.evidence.is_some());
    let kind = cause.map(|cause| cause.kind);
    let status = match kind {
        Some(Kind::Starting) => known(facts.health()).await.flatten().and_then(|h| h.status),
        _ => None,
    };
    let is_paused = kind == Some(Kind::Hung) && service.is_some_and(|service| service.is_suspended);
    let managed = Managed::of(facts.target());
    Diagnosis {
        explanation,
        is_missing_since_boot,
        is_only_a_name: incident.service.is_some() && managed.is_none(),
        is_started_by_hand: matches!(managed, Some(Managed::Process(_))),
        is_proxy: service.is_some_and(|service| service.is_proxy),
        blame: cause
            .map(|cause| blame(cause, is_tied || is_paused || starves_itself))
            .unwrap_or_default(),
        condition: match (unit, cause.map(condition).unwrap_or_default()) {
            (Some(unit), _) if unit.left_stopped_by.is_some() => Condition::Unblocked,
            // That a job runs does not show that it works, so its errors must reach a person.
            (Some(unit), Condition::Working) if unit.is_job => Condition::Unknown,
            (_, condition) => condition,
        },
        kind,
        is_hint: cause.is_some_and(|cause| !cause.is_confirmed),
        may_be_killed: is_paused
            || service.is_some_and(|service| !service.is_running)
                && unit.is_none_or(|unit| unit.result == "signal"),
        serves_nothing: starves_itself || cause.is_some_and(|cause| cause.serves_nothing),
        cause: cause.and_then(|cause| describe(cause, status)),
        changes,
        holders,
        ..Diagnosis::default()
    }
}

/// Returns `None` if a fact is unreadable, and `Some(None)` if it does not apply.
async fn known<T>(read: impl Future<Output = Read<T>>) -> Option<Option<T>> {
    let limit = stretched(READ_TIMEOUT);
    let result = tokio::time::timeout(limit, read).await.ok()?;
    result
        .inspect_err(|error| tracing::debug!("failed to measure an incident: {error}"))
        .ok()
}

/// Returns whether a server turns clients away, and only the words of a line suggest a dependency.
/// It may have logged its own refusal, so there is no dependency whose restart is worth a wait.
async fn is_refusal_blamed_on_words(facts: &Facts, cause: Option<&Cause>) -> bool {
    let is_guess = cause.is_some_and(|cause| {
        cause.kind == Kind::DependencyDown && !cause.is_confirmed && cause.peer.is_none()
    });
    if !is_guess {
        return false;
    }

    let health = known(facts.health()).await.flatten();
    health.is_some_and(|health| health.failure == Some(FailureKind::Rejected))
}

fn redacted(mut holder: Consumer) -> Consumer {
    redact::in_place(&mut holder.name);
    holder.text = redact::output(&holder.text).into_owned();
    holder
}

fn condition(cause: &Cause) -> Condition {
    match cause.kind {
        Kind::None | Kind::Starting => Condition::Working,
        // These end with the process, and the next one may exhaust them again.
        _ if matches!(cause.cleared, Some(Kind::OutOfMemory | Kind::ResourceLimit)) => {
            Condition::Failing
        }
        Kind::Crashed if cause.cleared.is_some() => Condition::Unblocked,
        kind if kind.restart() == Restart::Blocked && cause.is_confirmed => Condition::Blocked,
        _ => Condition::Failing,
    }
}

/// `is_own` is set if another measurement has found the cause in the service.
fn blame(cause: &Cause, is_own: bool) -> Blame {
    let measured = |value: &Option<String>| value.clone().filter(|_| cause.is_confirmed);
    match cause.kind.origin() {
        _ if is_own => Blame::Own,
        Origin::Dependency => Blame::Dependency(measured(&cause.peer)),
        Origin::Disk => Blame::Disk(measured(&cause.path)),
        // A client logs the errors of its server.
        Origin::Memory | Origin::Limit if !cause.is_confirmed => Blame::Dependency(None),
        Origin::Memory => Blame::Memory,
        Origin::Own | Origin::Limit => Blame::Own,
        Origin::Unknown => Blame::Unknown,
    }
}

/// Puts a cause into words. `status` is the HTTP status with which the service's check fails.
fn describe(cause: &Cause, status: Option<u16>) -> Option<String> {
    let line = cause.evidence.as_deref().map(str::trim);
    let line = line.filter(|line| !cause.summary.contains(line));
    let with_line = |text: &str| match line {
        Some(line) => format!("{text} ({line})"),
        None => text.to_owned(),
    };

    // Hale names only what it has measured. Anything else is quoted, and stands for itself.
    let is_guess = !cause.is_confirmed
        && cause.kind.origin() != Origin::Unknown
        && cause.kind != Kind::Finished;
    let detail = cause.summary.strip_prefix(cause.kind.description());
    let text = match cause.kind {
        Kind::None => return None,
        Kind::Unknown if line.is_none() && !cause.is_confirmed => return None,
        Kind::Starting if status == Some(503) => {
            "the service answers with HTTP status 503, as during a start or maintenance".to_owned()
        }
        kind if (is_guess || kind == Kind::Unknown) && detail.is_some() => {
            let detail = detail.and_then(|detail| detail.strip_prefix(": "));
            let is_new = |detail: &&str| line.is_none_or(|line| !line.contains(detail));
            match detail.filter(is_new) {
                Some(detail) => with_line(detail),
                None => format!("it reports: {}", line?),
            }
        }
        _ => with_line(&cause.summary),
    };
    Some(redact::output(&text).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_blamed_on_a_dependency_only_if_it_was_not_measured_here() {
        for (is_confirmed, expected) in [(true, Blame::Own), (false, Blame::Dependency(None))] {
            let cause = Cause {
                kind: Kind::ResourceLimit,
                is_confirmed,
                ..Cause::default()
            };
            assert_eq!(blame(&cause, false), expected);
        }
    }

    #[test]
    fn a_cause_is_named_only_if_it_was_measured_and_its_evidence_is_redacted() {
        let cause = Cause {
            kind: Kind::AuthFailed,
            summary: Kind::AuthFailed.description().into(),
            evidence: Some("login with password=hunter2 failed".into()),
            ..Cause::default()
        };
        assert_eq!(
            describe(&cause, None).unwrap(),
            "it reports: login with password=*** failed"
        );
        let measured = Cause {
            is_confirmed: true,
            ..cause
        };
        assert_eq!(
            describe(&measured, None).unwrap(),
            "a password, certificate or license was rejected (login with password=*** failed)"
        );
        assert_eq!(describe(&Cause::default(), None), None);
    }

    #[test]
    fn a_cause_is_not_called_unknown_beside_the_line_that_explains_it() {
        let described = |detail: &str| {
            let cause = Cause {
                summary: format!("{}{detail}", Kind::Unknown.description()),
                evidence: Some("KeyError: 'shelf'".into()),
                ..Cause::default()
            };
            describe(&cause, None).unwrap()
        };
        let plain = "it reports: KeyError: 'shelf'";
        assert_eq!(described(""), plain);
        let detailed = "the job failed (KeyError: 'shelf')";
        assert_eq!(described(": the job failed"), detailed);
    }
}
