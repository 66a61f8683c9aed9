//! Collects the deviations of each service. One alone casts doubt, and 2 kinds are a failure.

use super::TTL;
use crate::health::{Failure, FailureKind};
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// How long a deviation casts doubt after it was last noted.
const DEVIATION_TTL: Duration = Duration::from_secs(30);

static SIGNS: Mutex<BTreeMap<String, Signs>> = Mutex::new(BTreeMap::new());

/// The kinds of evidence. Deviations of one kind do not confirm each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Evidence {
    /// The answer to a probe.
    Probe,
    /// The requests in an access log.
    Requests,
    /// The counters of closed connections.
    Connections,
    /// The usual lines of its logs.
    Lines,
    /// The length of a worker's queue.
    Backlog,
}

/// A way in which a service differs from its usual behavior.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Sign {
    pub(super) evidence: Evidence,
    /// A clause about the service.
    pub(super) text: String,
    /// It is set for a hint, which a healthy deploy or a quiet night also causes. A hint casts no
    /// doubt, and confirms only deviations of this kind.
    only_confirms: Option<Evidence>,
}

impl Sign {
    pub(super) fn deviation(evidence: Evidence, text: impl Into<String>) -> Self {
        Self {
            evidence,
            text: text.into(),
            only_confirms: None,
        }
    }

    pub(super) fn hint(evidence: Evidence, text: impl Into<String>, confirms: Evidence) -> Self {
        Self {
            only_confirms: Some(confirms),
            ..Self::deviation(evidence, text)
        }
    }

    pub(super) fn is_deviation(&self) -> bool {
        self.only_confirms.is_none()
    }

    fn confirms(&self, other: &Self) -> bool {
        other.is_deviation()
            && other.evidence != self.evidence
            && self.only_confirms.is_none_or(|kind| kind == other.evidence)
    }
}

/// Returns what 2 of the signs agree on.
pub(super) fn agreement(signs: &[&Sign]) -> Option<String> {
    signs.iter().find_map(|sign| {
        let other = signs.iter().find(|other| other.confirms(sign))?;
        let mut both = [sign, other];
        both.sort_by_key(|sign| sign.evidence);
        Some(format!("{}, and {}", both[0].text, both[1].text))
    })
}

#[derive(Debug, Default)]
struct Signs {
    /// Each sign, with when it was last noted and the service whose watch measures it, if one does.
    all: Vec<(Instant, Option<String>, Sign)>,
    telling_line: Option<(Instant, String)>,
}

impl Signs {
    /// Returns the signs that still hold. Only probes are further apart than polls.
    fn current(&self, now: Instant) -> Vec<&Sign> {
        let current = self.all.iter().filter(|(at, _, sign)| match sign.evidence {
            Evidence::Probe => now - *at < DEVIATION_TTL,
            _ => now - *at < TTL,
        });
        current.map(|(.., sign)| sign).collect()
    }
}

/// Notes a deviation that is no outage by itself. Call it at each poll while the deviation lasts.
/// `text` is a clause about the service, such as "its clients get no reply".
pub(crate) fn note_deviation(service: &str, evidence: Evidence, text: &str) {
    let mut services = lock(&SIGNS);
    let all = &mut services.entry(service.into()).or_default().all;
    all.retain(|(_, source, sign)| source.is_some() || sign.evidence != evidence);
    all.push((Instant::now(), None, Sign::deviation(evidence, text)));
}

/// Replaces the signs that the watch of `source`, which may be a proxy, has measured for a service.
pub(super) fn replace(service: &str, source: &str, signs: Vec<Sign>) {
    let mut services = lock(&SIGNS);
    let all = &mut services.entry(service.into()).or_default().all;
    all.retain(|(_, known, _)| known.as_deref() != Some(source));
    let dated = |sign| (Instant::now(), Some(source.to_owned()), sign);
    all.extend(signs.into_iter().map(dated));
}

/// Forgets the signs of a service that has started again. What still holds is noted again.
pub(super) fn clear(service: &str) {
    lock(&SIGNS).remove(service);
}

pub(super) fn set_telling_line(service: &str, line: Option<String>) {
    let mut services = lock(&SIGNS);
    let signs = services.entry(service.into()).or_default();
    signs.telling_line = line.map(|line| (Instant::now(), line));
}

/// Returns the new log line that has replaced the service's usual ones. It is not redacted.
pub fn telling_line(service: &str) -> Option<String> {
    let services = lock(&SIGNS);
    let (at, line) = services.get(service)?.telling_line.as_ref()?;
    (at.elapsed() < DEVIATION_TTL).then(|| line.clone())
}

/// Returns whether a deviation was noted recently.
pub(super) fn has_deviation(service: &str) -> bool {
    lock(&SIGNS).get(service).is_some_and(|signs| {
        let mut all = signs.all.iter();
        all.any(|(at, _, sign)| sign.is_deviation() && at.elapsed() < DEVIATION_TTL)
    })
}

/// Returns the failure on which 2 kinds of evidence agree. A client can provoke each of them, so it
/// has the kind that permits no unattended run.
pub(super) fn failure(service: &str) -> Option<Failure> {
    let message = agreement(&lock(&SIGNS).get(service)?.current(Instant::now()))?;
    Some(Failure {
        response: telling_line(service),
        ..Failure::new(FailureKind::SomeRequestsFail, message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_kind_casts_doubt_and_two_are_a_failure() {
        let service = "signs-of-two-kinds";
        note_deviation(service, Evidence::Requests, "a");
        note_deviation(service, Evidence::Requests, "b");
        assert!(has_deviation(service) && failure(service).is_none());

        let silence = Sign::deviation(Evidence::Connections, "c");
        replace(service, "proxy", vec![silence]);
        assert_eq!(failure(service).unwrap().message, "b, and c");
        let later = Instant::now() + TTL;
        assert!(lock(&SIGNS)[service].current(later).is_empty());

        replace(service, "proxy", vec![]);
        assert!(has_deviation(service) && failure(service).is_none());
    }

    #[test]
    fn a_hint_confirms_only_a_deviation_of_the_kind_that_it_names() {
        let smaller = Sign::hint(Evidence::Connections, "smaller", Evidence::Lines);
        let silent = Sign::hint(Evidence::Lines, "silent", Evidence::Connections);
        let [lines, requests] =
            [Evidence::Lines, Evidence::Requests].map(|e| Sign::deviation(e, ""));
        assert!(agreement(&[&smaller, &lines]).is_some());
        assert!(agreement(&[&smaller, &silent]).is_none());
        assert!(agreement(&[&smaller, &requests]).is_none());
    }
}
