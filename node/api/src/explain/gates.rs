//! Explains a failed gate by its name, which is stable across releases.

use hale_model::Gate;

/// Each gate's name and what its failure means, as a clause.
const MEANINGS: [(&str, &str); 20] = [
    ("open", "the incident is already resolved"),
    ("library", "no playbooks are loaded"),
    (
        "confidence_to_ask",
        "the confidence is below the approval threshold",
    ),
    (
        "confidence_to_execute",
        "unattended runs need a higher confidence",
    ),
    (
        "person",
        "the incident looks like one that needs an operator",
    ),
    ("evidence", "too little evidence supports the playbook"),
    ("measured", "Hale did not measure the fault"),
    (
        "diagnosis",
        "the diagnostic probes did not confirm the fault",
    ),
    ("product", "the playbook is for another product"),
    ("danger", "acting could make the incident worse"),
    ("nearest", "another playbook's description is closer"),
    ("not_when", "the playbook excludes this kind of incident"),
    ("direction", "the metric moved in the opposite direction"),
    ("runner_up", "another playbook matches almost as well"),
    ("known_long_enough", "the baseline is still warming up"),
    ("idempotent", "the playbook is not safe to repeat"),
    ("root_cause", "the incident keeps recurring"),
    ("level", "the playbook may not run unattended here"),
    ("frozen", "remediation is frozen"),
    ("maintenance", "a maintenance window is active"),
];

/// Returns what a gate's failure means, or its value if the gate is not in the table.
pub fn gate_meaning(gate: &Gate) -> &str {
    let known = MEANINGS.iter().find(|(name, _)| *name == gate.name);
    known.map_or(&gate.value, |(_, meaning)| meaning)
}
