//! Tells a repeated outage from another failure of the same service.

use crate::cause::Kind;
use crate::{Digest, EventKind, Incident, Level};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const MAX_SIGNS_OF_A_KIND: usize = 16;
const LOG: &str = "log";
const CHANGE: &str = "change";

/// How an outage shows. It is the same on every host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "OutageEvidence")]
pub struct Evidence {
    /// The kind of cause, as a clause.
    pub cause: String,
    /// Hashes of the errors by their kind of event, and of the changes that are tied to the fault.
    pub signs: BTreeMap<String, BTreeSet<String>>,
}

impl Evidence {
    /// Returns the evidence that an incident has now.
    pub fn of(incident: &Incident) -> Self {
        let cause = match incident.cause_kind {
            None | Some(Kind::None) => Kind::Unknown,
            Some(Kind::CrashLoop) => Kind::Crashed,
            Some(kind) => kind,
        };
        let mut evidence = Self {
            cause: cause.description().into(),
            signs: BTreeMap::new(),
        };

        // An outage can join an incident that is open for something less.
        let host = incident.host.as_str();
        let began_at = incident.began_at().minus(crate::history::MIN_OUTAGE);
        let events = incident.events.iter();
        for event in events.filter(|e| e.level >= Level::Error && e.at >= began_at) {
            let kind = match event.kind {
                EventKind::Log | EventKind::Unknown => LOG,
                kind => kind.spec().name,
            };
            evidence.add(kind, &event.template, host);
        }
        for change in incident.changes.iter().filter(|c| c.evidence.is_some()) {
            evidence.add(CHANGE, &change.subject, host);
        }
        evidence
    }

    fn add(&mut self, kind: &str, text: &str, host: &str) {
        // Numbers and the host's name differ between hosts and between occurrences.
        let words = text.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c));
        let words = words.filter(|word| *word != host && !word.contains(char::is_numeric));
        let text = Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ");

        let known = self.signs.entry(kind.to_owned()).or_default();
        if known.len() < MAX_SIGNS_OF_A_KIND {
            known.insert(Digest::of(text.as_bytes()).short());
        }
    }

    /// Returns whether an outage with the `current` evidence is a repetition of this one.
    pub fn explains(&self, current: &Self) -> bool {
        // Which sensor notices an outage first is a matter of chance, unlike what the service logs.
        let has_same_kinds = [LOG, CHANGE]
            .iter()
            .all(|kind| self.signs.contains_key(*kind) == current.signs.contains_key(*kind));

        // The earlier outage may have lasted longer, and shown more.
        let is_known = |(kind, signs): (&String, &BTreeSet<String>)| {
            let known = self.signs.get(kind);
            known.is_none_or(|known| 2 * signs.intersection(known).count() > signs.len())
        };
        let has_shared_sign = self.signs.is_empty() && current.signs.is_empty()
            || current
                .signs
                .keys()
                .any(|kind| self.signs.contains_key(kind));
        self.cause == current.cause
            && has_same_kinds
            && has_shared_sign
            && current.signs.iter().all(is_known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn evidence(host: &str, check: &str, logs: &[&str]) -> Evidence {
        let mut evidence = Evidence::default();
        evidence.add("check_failed", check, host);
        logs.iter().for_each(|line| evidence.add(LOG, line, host));
        evidence
    }

    #[test]
    fn the_same_errors_match_on_any_host_and_other_errors_do_not() {
        let logs = ["cannot resolve pay.example from ant", "worker 12 gave up"];
        let known = evidence("ant", "status 500 after 31 ms", &logs);
        let matches = |check, logs: &[&str]| known.explains(&evidence("bee", check, logs));

        let same = "cannot resolve pay.example from bee";
        assert!(matches(
            "status 500 after 7 ms",
            &[same, "worker 9 gave up"]
        ));
        assert!(matches("status 500 after 7 ms", &[same]));

        assert!(!matches("status 500 after 7 ms", &[]));
        assert!(!matches("status 500 after 7 ms", &["no such table: carts"]));
        assert!(!matches(
            "status 500 after 7 ms",
            &["no such table: carts", "worker 9 gave up"]
        ));
        assert!(!matches("the cart is empty", &[same]));
    }

    #[test]
    fn another_cause_does_not_match() {
        let known = evidence("ant", "no response", &[]);
        let other = Evidence {
            cause: Kind::DiskFull.description().into(),
            ..known.clone()
        };
        assert!(known.explains(&known) && !known.explains(&other));
    }
}
