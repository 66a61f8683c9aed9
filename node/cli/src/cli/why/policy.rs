//! Explains a decision step by step, in the terms of `docs/decisions.md`.

use super::Page;
use crate::cli::out::Style;
use hale_model::decision::{Grounds, Limit, format_confidence};
use hale_model::{Decision, Gate, Outcome, Route};

const STEPS: [&str; 7] = [
    "Measure", "Wait", "Rule out", "Choose", "Weigh", "Act", "Verify",
];

impl Page<'_> {
    pub(super) fn policy(&mut self, decision: &Decision, outcome: Option<&Outcome>) {
        let Some(grounds) = &decision.grounds else {
            return;
        };
        self.heading("Policy");
        for (n, (step, answer)) in STEPS
            .iter()
            .zip(answers(decision, grounds, outcome))
            .enumerate()
        {
            self.item(&format!("  {}. {step:<9} ", n + 1), Style::Plain, &answer);
        }
    }
}

fn answers(decision: &Decision, grounds: &Grounds, outcome: Option<&Outcome>) -> [String; 7] {
    let limit = |gate: &Gate| gate.objection.as_ref().map(|objection| objection.limit);
    let wait = decision
        .gates
        .iter()
        .find(|gate| limit(gate) == Some(Limit::Wait));
    let objections = decision
        .blocking_gates()
        .filter_map(|gate| match limit(gate)? {
            Limit::Wait => None,
            Limit::Ask => Some(format!("`{}` requires approval", gate.name)),
            Limit::Escalate => Some(format!("`{}` forbids a run", gate.name)),
        });
    let refuted = decision.matches.iter().filter_map(|candidate| {
        let finding = candidate
            .findings
            .iter()
            .find(|f| f.is_strong && f.found == Some(false))?;
        (!grounds.tried.contains(&candidate.playbook))
            .then(|| format!("{} (probe {})", candidate.playbook, finding.probe))
    });
    let tried = grounds
        .tried
        .iter()
        .map(|name| format!("{name} (already tried)"));
    // The rows of earlier releases had other numbers.
    let row = grounds.place.zip(grounds.row.as_ref());
    [
        match (&grounds.cause, grounds.is_hint) {
            (None, _) => "no cause was found".into(),
            (Some(cause), true) => format!("a hint: {cause}"),
            (Some(cause), false) => format!("confirmed: {cause}"),
        },
        wait.map_or(
            "no dependency or maintenance window holds it".into(),
            |gate| format!("{}: {}", gate.name, gate.value),
        ),
        list(
            tried.chain(refuted).chain(grounds.set_aside.clone()),
            "none of the best candidates",
        ),
        match (decision.proposed(), row) {
            (Some(name), Some((n, fault))) => format!("{name}, by row {n}: {fault}"),
            (Some(name), None) if grounds.place.is_some() => name.to_string(),
            (Some(name), None) => format!("{name}, which may not run"),
            (None, _) => "no playbook".into(),
        },
        format!(
            "confidence {}; {}",
            format_confidence(decision.confidence.total),
            list(objections, "no gate objects")
        ),
        match decision.route {
            _ if wait.is_some() => "wait",
            _ if grounds.place.is_none() => "leave it to an operator",
            Route::Execute => "run unattended, if the checks and guards pass",
            Route::Ask => "request approval",
            Route::Escalate => "leave it to an operator",
        }
        .into(),
        outcome.map_or("no outcome yet".into(), |o| {
            format!("{}: {}", o.status.as_str(), o.reason)
        }),
    ]
}

fn list(items: impl Iterator<Item = String>, otherwise: &str) -> String {
    items
        .reduce(|all, next| format!("{all}, {next}"))
        .unwrap_or_else(|| otherwise.into())
}
