//! Words a decision from its gates.

use super::{Confidence, Gate, Match, NOMINATED_GATE, Route, SUPPORT_GATE, format_confidence};

/// Returns the sentence for a candidate that the host does not support.
pub fn unsupported_rationale(why: &str) -> String {
    format!("No playbook matches, so the incident is escalated: {why}.")
}

/// Returns the sentence that explains a route.
pub fn rationale(matches: &[Match], c: &Confidence, route: Route, gates: &[Gate]) -> String {
    let Some(first) = matches.first() else {
        return "No playbook is loaded, so the incident is escalated.".into();
    };
    let named = |name: &str| gates.iter().find(|gate| gate.name == name);
    if let Some(gate) = named(SUPPORT_GATE) {
        return unsupported_rationale(&gate.value);
    }
    if gates.iter().any(Gate::rejects_match) {
        return format!(
            "No playbook matches (best confidence {}), so the incident is escalated.",
            format_confidence(c.total)
        );
    }
    let summary = match named(NOMINATED_GATE) {
        Some(gate) => format!("Hale chose {} because {}", first.playbook, gate.value),
        None => format!(
            "The top candidate is {}, with confidence {} (similarity {:.2}, history {:+.2}, \
         recurrence {:+.2})",
            first.playbook,
            format_confidence(c.total),
            c.similarity,
            c.history,
            c.recurrence
        ),
    };
    let failed_gates: Vec<&str> = gates
        .iter()
        .filter(|g| !g.passed)
        .map(|g| g.name.as_str())
        .collect();
    match route {
        Route::Execute => format!("{summary}; every gate passed, so it runs."),
        Route::Ask => format!(
            "{summary}; approval is required (failed gates: {}).",
            failed_gates.join(", ")
        ),
        Route::Escalate => format!(
            "{summary}; the incident is escalated (failed gates: {}).",
            failed_gates.join(", ")
        ),
    }
}
