//! Why an incident happened, in the bounded form that requests, records and messages carry.

use crate::change::{Change, State};
use crate::human::{truncate, utc};
use crate::peers::PeerDifference;
use crate::{Decision, Incident, redact};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// The maximum number of changes, of holders and of guards' reasons.
const MAX_ITEMS: usize = 10;
/// The longest text other than a diff.
const MAX_TEXT_BYTES: usize = 600;
/// The maximum size of all diffs together.
const MAX_DIFF_BYTES: usize = 8 << 10;
/// The line that ends a shortened diff.
const DIFF_CUT: &str = "… (shortened; see `hale changes`)";

/// The cause of an incident, and what changed before it. All text is redacted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Analysis {
    /// Why the service fails, with the error that shows it. Absent if Hale found no cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The units, jobs or clients that hold an exhausted resource, with their shares.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holders: Vec<String>,
    /// Up to 10 changes of the service: causes first, then suspects, good changes and pending edits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    /// The number of further changes.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub changes_omitted: usize,
    /// Up to 10 differences from the same service on healthy hosts, most telling first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<PeerDifference>,
    /// Why guards required approval for the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guard_reasons: Vec<String>,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl Analysis {
    /// Returns the analysis of an incident, with the guards that held its decision.
    pub fn of(incident: &Incident, decision: Option<&Decision>) -> Self {
        let holders = incident.holders.iter().map(|holder| line(&holder.text));
        let reasons = decision.into_iter().flat_map(Decision::guard_reasons);
        Self {
            cause: incident.cause.as_deref().map(line),
            holders: holders.take(MAX_ITEMS).collect(),
            peers: incident.peers.clone(),
            guard_reasons: reasons.map(line).take(MAX_ITEMS).collect(),
            ..Self::of_changes(&incident.changes)
        }
    }

    /// Orders changes by relevance, so that the limits cut the least relevant.
    fn of_changes(changes: &[Change]) -> Self {
        let mut ordered = Vec::from_iter(changes);
        ordered.sort_by_key(|change| {
            // A fault may follow from Hale's own restore, so that comes right after the causes.
            let is_minor = change.evidence.is_none() && change.rejected_at.is_none();
            (is_minor, change.relevance(), Reverse(change.at))
        });
        let mut room = MAX_DIFF_BYTES;
        let bounded = |change: &Change| {
            let diff = change.diff.as_deref().map(|diff| shorten_diff(diff, room));
            room = room.saturating_sub(diff.as_ref().map_or(0, String::len));
            Change {
                service: change.service.clone(),
                subject: truncate(&change.subject, MAX_TEXT_BYTES),
                summary: truncate(&change.summary, MAX_TEXT_BYTES),
                evidence: change.evidence.as_deref().map(line),
                diff,
                ..*change
            }
        };
        Self {
            changes: ordered.into_iter().take(MAX_ITEMS).map(bounded).collect(),
            changes_omitted: changes.len().saturating_sub(MAX_ITEMS),
            ..Self::default()
        }
    }

    /// Returns whether the cause or a holder already contains a text.
    pub fn mentions(&self, text: &str) -> bool {
        let mut lines = self.cause.iter().chain(&self.holders);
        lines.any(|line| line.contains(text.trim().trim_end_matches('.')))
    }

    /// Returns the evidence against a change, unless the cause already gives it.
    pub fn evidence_of<'a>(&self, change: &'a Change) -> Option<&'a str> {
        change
            .evidence
            .as_deref()
            .filter(|text| !self.mentions(text))
    }
}

fn line(text: &str) -> String {
    truncate(&redact::text(text), MAX_TEXT_BYTES)
}

/// Keeps the whole lines that fit `max_bytes`, because part of a line would show a false value.
pub fn shorten_diff(diff: &str, max_bytes: usize) -> String {
    if diff.len() <= max_bytes {
        return diff.to_owned();
    }
    let head = &diff[..diff.floor_char_boundary(max_bytes.saturating_sub(DIFF_CUT.len()))];
    let end = head.rfind('\n').map_or(0, |at| at + 1);
    format!("{}{DIFF_CUT}", &head[..end])
}

/// How a change relates to a fault, most relevant first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relevance {
    /// A test or the error ties it to the fault.
    Cause,
    /// It is in effect, and the checks have not passed since.
    Suspect,
    /// The service passed its checks with it.
    Good,
    /// The service has not loaded it.
    Pending,
}

impl Relevance {
    /// Returns the words that people see beside a change.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Cause => "the cause",
            Self::Suspect => "a suspect",
            Self::Good => "passed its checks",
            Self::Pending => "pending, not loaded",
        }
    }
}

impl Change {
    /// Returns how the change relates to a fault of its service.
    pub fn relevance(&self) -> Relevance {
        match self.state {
            _ if self.evidence.is_some() => Relevance::Cause,
            State::Unverified => Relevance::Suspect,
            State::Good => Relevance::Good,
            State::Pending => Relevance::Pending,
        }
    }

    /// Describes the change with its time and relevance.
    pub fn headline(&self) -> String {
        let (at, label) = (utc(self.at), self.relevance().label());
        match self.rejected_at {
            Some(_) if self.state == State::Good => format!("{} ({at})", self.summary),
            _ => format!("{} ({at}; {label})", self.summary),
        }
    }

    /// Returns the lines of the diff, without a header that would repeat the path.
    pub fn diff_lines(&self) -> impl Iterator<Item = &str> {
        let lines = self.diff.iter().flat_map(|diff| diff.lines());
        lines.skip_while(|line| line.starts_with("--- ") || line.starts_with("+++ "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;
    use crate::change::{Kind, Part};

    fn change(second: i64, state: State) -> Change {
        Change {
            service: "shop".parse().unwrap(),
            at: Timestamp::from_secs(second),
            part: Part::Configuration,
            kind: Kind::Modified,
            state,
            subject: "/etc/shop.conf".into(),
            summary: "/etc/shop.conf changed".into(),
            diff: Some("+größe = 1000\n".repeat(400)),
            evidence: None,
            rejected_at: None,
        }
    }

    #[test]
    fn the_limits_spare_the_cause_and_cut_diffs_between_lines() {
        let mut changes = Vec::from_iter((10..40).map(|n| change(n, State::Pending)));
        changes.extend([change(2, State::Unverified), change(1, State::Good)]);
        changes[31].evidence = Some("line 1: password=hunter2".into());
        let analysis = Analysis::of_changes(&changes);
        let kept = &analysis.changes;
        assert_eq!((kept.len(), analysis.changes_omitted), (10, 22));
        assert_eq!(
            Vec::from_iter(kept[..3].iter().map(Change::headline)),
            [
                "/etc/shop.conf changed (1970-01-01 00:00:01 UTC; the cause)",
                "/etc/shop.conf changed (1970-01-01 00:00:02 UTC; a suspect)",
                "/etc/shop.conf changed (1970-01-01 00:00:39 UTC; pending, not loaded)",
            ]
        );
        assert_eq!(kept[0].diff, changes[31].diff);
        assert_eq!(kept[1].diff_lines().last(), Some(DIFF_CUT));
        let mut lines = kept.iter().flat_map(Change::diff_lines);
        assert!(lines.all(|line| ["+größe = 1000", DIFF_CUT].contains(&line)));
        let text = serde_json::to_string(&analysis).unwrap();
        assert!(text.len() < 2 * MAX_DIFF_BYTES && !text.contains("hunter2"));
    }
}
