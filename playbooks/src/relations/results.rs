//! Checks that expressions read only the results of steps that have run.

use super::{DIAGNOSE, Placed, list};
use crate::check::Reading;
use crate::finding::{Findings, nearest};

pub(super) fn check(steps: &[Placed<'_>], readings: &[Reading], findings: &mut Findings) {
    for reading in readings {
        unknown_checks(steps, reading, findings);
        // The step that reads is the last one that begins at or before the expression.
        let reader = steps.iter().rposition(|s| s.node.at <= reading.at);
        for name in reading
            .paths
            .iter()
            .filter(|p| p[0] == "steps")
            .filter_map(|p| p.get(1))
        {
            // Probes run separately, so they and the steps cannot read each other's results.
            let of_run = |s: &&Placed<'_>| s.section != DIAGNOSE;
            let names = || steps.iter().filter(of_run).map(|s| s.name);
            let place = steps.iter().position(|s| of_run(&s) && s.name == name);
            match (place, reader) {
                (None, _) => {
                    let instead = match nearest(name, names()) {
                        Some(near) => format!("did you mean `steps.{near}`?"),
                        None => format!(
                            "defined checks and steps: {}",
                            list(&names().collect::<Vec<_>>())
                        ),
                    };
                    findings.error(
                        reading.at,
                        format!("unknown check or step `{name}`"),
                        instead,
                    );
                }
                (Some(read), Some(reader)) if read == reader => {
                    findings.error(
                        reading.at,
                        format!("`{name}` reads its own result"),
                        "use `result` in `expect`",
                    );
                }
                (Some(read), Some(reader)) if read > reader => {
                    let instead = format!("move `{name}` before this step");
                    findings.error(
                        reading.at,
                        format!("the result of `{name}` is read before that step runs"),
                        instead,
                    );
                }
                _ => {}
            }
        }
    }
}

/// Warns about a check that does not exist. It is no error, because 0.5 loads such a playbook.
fn unknown_checks(steps: &[Placed<'_>], reading: &Reading, findings: &mut Findings) {
    let checks = || {
        steps
            .iter()
            .filter(|s| s.section == "pre_execution_checks")
            .map(|s| s.name)
    };
    let read = reading.paths.iter().filter(|path| path[0] == "checks");
    for name in read.filter_map(|path| path.get(1)) {
        if !checks().any(|check| check == name) {
            let instead = format!("defined checks: {}", list(&Vec::from_iter(checks())));
            findings.warning(reading.at, format!("unknown check `{name}`"), instead);
        }
    }
}
