//! Words a decision from its gates.

use super::{Decision, Gate, Limit, NOMINATED_GATE, Route, SUPPORT_GATE, format_confidence};

/// Returns the sentence that explains a decision's route.
pub(super) fn of(decision: &Decision) -> String {
    let (gates, c) = (&decision.gates, &decision.confidence);
    let named = |name: &str| decision.gate(name);

    // A wait overrides whatever the candidates would have led to.
    let objections = gates.iter().filter_map(|gate| gate.objection.as_ref());
    let mut waits = objections.rev().filter(|o| o.limit == Limit::Wait);
    if let Some(sentence) = waits.find_map(|wait| wait.reason.clone()) {
        return sentence;
    }

    // Without a plan, the other gates judge a playbook that does not matter.
    let Some(first) = decision.chosen() else {
        return "No playbook is loaded, so the incident is escalated.".into();
    };
    if let Some(clause) = decision.refusal_clause() {
        return format!("The incident is escalated, because {clause}.");
    }
    if let Some(gate) = named(SUPPORT_GATE) {
        let why = &gate.value;
        return format!("No playbook matches, so the incident is escalated: {why}.");
    }
    if gates.iter().any(Gate::rejects_match) {
        return format!(
            "No playbook matches (best confidence {}), so the incident is escalated.",
            format_confidence(c.total)
        );
    }
    if decision.is_last_resort() && decision.route == Route::Ask {
        return "The service is failing and no playbook applies, so Hale offers a restart.".into();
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
    let failed = gates.iter().filter(|gate| !gate.passed);
    let mut failed_gates = Vec::from_iter(failed.map(|gate| gate.name.as_str()));
    failed_gates.dedup();
    match decision.route {
        Route::Execute => match &decision.standing {
            Some(cited) => format!(
                "{summary}; it runs under the standing approval {} of {}.",
                cited.id, cited.by
            ),
            None => format!("{summary}; every gate passed, so it runs."),
        },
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
