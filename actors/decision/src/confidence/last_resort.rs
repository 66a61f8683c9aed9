//! The restart that is offered when a service fails and no playbook applies.

use crate::catalogue::Entry;
use hale_model::decision::{LAST_RESORT_GATE, Limit};
use hale_model::{Confidence, Decision, Finding, Gate, Match, Route};
use std::collections::BTreeMap;

/// The playbook that is offered. Its probes rule out the causes that a restart cannot help.
pub(crate) const PLAYBOOK: &str = "service_restart_last_resort";

/// Returns the offer that replaces `unmatched`, if all strong probes allow it. Nothing shows that
/// the restart will help, so it has no confidence.
pub(crate) fn offer(
    unmatched: &Decision,
    entry: &Entry,
    findings: Vec<Finding>,
) -> Option<Decision> {
    let strong = || findings.iter().filter(|f| f.is_strong);
    if strong().next().is_none() || strong().any(|f| f.found != Some(true)) {
        return None;
    }
    let mut gates = vec![Gate {
        name: LAST_RESORT_GATE.into(),
        passed: false,
        objection: Some(Limit::Ask.into()),
        value: "nothing shows that a restart treats the cause".into(),
        needed: "a playbook that probes confirm".into(),
        flip: "a playbook for this fault".into(),
    }];
    // These warn the approver whatever the playbook is.
    let warnings = ["danger", "frozen"]
        .into_iter()
        .filter_map(|name| unmatched.gate(name));
    gates.extend(warnings.filter(|gate| !gate.passed).cloned());
    let mut matches = unmatched.matches.clone();
    matches.truncate(super::MAX_MATCHES - 1);
    let restart = Match {
        playbook: entry.name.clone(),
        version: entry.version.clone(),
        similarity: 0.0,
        features: BTreeMap::new(),
        findings,
    };
    matches.insert(0, restart);
    Some(Decision {
        matches,
        confidence: Confidence::default(),
        route: Route::Ask,
        rationale: "The service is failing and no playbook applies, so Hale offers a restart."
            .into(),
        gates,
        remarks: vec![],
        ..unmatched.clone()
    })
}
