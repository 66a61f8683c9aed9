//! The restart that is offered when a service fails and no playbook applies.

use hale_model::decision::{LAST_RESORT_GATE, Limit};
use hale_model::{Confidence, Decision, Gate};

/// Turns the decision for that restart into a request. Nothing shows that it will help, so it has no
/// confidence. `unmatched` is the result of the search by text.
pub(crate) fn offer(mut restart: Decision, unmatched: &Decision) -> Decision {
    // The closest candidates show the approver what Hale has ruled out.
    restart.matches.truncate(1);
    for only in &mut restart.matches {
        only.similarity = 0.0;
    }
    let others = unmatched.matches.iter().take(super::MAX_MATCHES - 1);
    restart.matches.extend(others.cloned());
    restart.read_by.clone_from(&unmatched.read_by);
    restart.confidence = Confidence::default();

    // These gates warn the approver whatever the playbook is.
    let warnings = ["danger", "frozen"].map(|name| unmatched.gate(name));
    let warnings = warnings.into_iter().flatten().filter(|gate| !gate.passed);
    let mut gates = Vec::from_iter(warnings.cloned());

    // Without this gate, the request would accept a standing approval that can never apply.
    let lasting = restart.beyond_standing();
    let lasting = lasting.filter(|own| gates.iter().all(|gate| gate.name != own.name));
    gates.extend(lasting.cloned());
    restart.gates = gates;
    restart.object(Gate {
        name: LAST_RESORT_GATE.into(),
        passed: false,
        objection: Some(Limit::Ask.into()),
        value: "nothing shows that a restart treats the cause".into(),
        needed: "a playbook that probes confirm".into(),
        flip: "a playbook for this fault".into(),
    });
    restart
}
