//! Lint rules for what may run unattended: declared impact and measured evidence.

use crate::expr::Env;
use crate::finding::Findings;
use crate::flow::Output;
use crate::language::{Impact, Playbook, Probe};
use crate::node::Node;
use crate::steps::inspect::Source;
use hale_model::{Route, SeriesKey};

/// Programs and paths by which a probe reads log text.
const LOG_READERS: [&str; 6] = [
    "journalctl",
    "dmesg",
    "log_path",
    "log_dir",
    "/var/log",
    ".log",
];

pub(crate) fn check(playbook: &Playbook, root: &Node, findings: &mut Findings) {
    let nodes = root.list("steps");
    for (step, node) in playbook.steps.iter().zip(nodes) {
        let is_change = step.is_change(&Env::new());
        let is_declared = step.impact == Some(Impact::Change) && step.when.is_some();
        if playbook.impact == Impact::Routine && is_change && !is_declared {
            findings.warning(
                node.at,
                format!(
                    "the playbook is `routine`, but step `{}` is a change",
                    step.name
                ),
                "set `impact: change` in `metadata`, or on the step if it has a `when`",
            );
        }
    }
    let signature = root.get("metadata").and_then(|meta| meta.get("signature"));
    if let Some(signature) = signature.filter(|_| rests_on_log_text(playbook)) {
        findings.warning(
            signature.at,
            "the playbook relies on log text alone, which any client of the service can influence",
            "add a measured series to `signature.series`, or a `diagnose` probe of the system",
        );
    }
}

fn rests_on_log_text(playbook: &Playbook) -> bool {
    let signature = &playbook.signature;
    let mut series = signature.series.iter();
    playbook.max_route == Route::Execute
        && !(signature.logs.is_empty() && signature.series.is_empty())
        && signature.events.is_empty()
        && signature.changes.is_empty()
        && series.all(|series| SeriesKey::is_derived_from_logs(&series.metric))
        && !playbook.diagnose.iter().any(examines_the_system)
}

/// Returns whether a probe reads anything but log text.
pub(crate) fn examines_the_system(probe: &Probe) -> bool {
    let reads_logs = |text: &str| LOG_READERS.iter().any(|reader| text.contains(reader));
    match probe.step.action.flow().output {
        _ if probe.measures => true,
        Output::Listing(step) if step.source == Source::Lines => {
            step.tail.is_none() && !step.path.iter().any(|path| reads_logs(path.as_str()))
        }
        Output::Computed | Output::Values(_) => probe
            .step
            .facts()
            .iter()
            .any(|p| p.first().is_some_and(|f| f != "log")),
        Output::LogText => false,
        Output::Series(series) => !SeriesKey::is_derived_from_logs(series.as_str()),
        Output::Program(argv) => !argv.iter().any(|word| reads_logs(word.as_str())),
        Output::Measured | Output::Facts | Output::Listing(_) => true,
    }
}
