//! Prints the plan of `hale playbook run`, including the results of a dry run's pre-checks.

use super::CliError;
use super::out::{Out, Style, Table, many, plain};
use hale_api::{PlannedStep, RunView};
use hale_model::StepStatus;
use hale_model::review::{Review, visible};

fn has_failed(step: &PlannedStep) -> bool {
    use StepStatus::{Failed, Interrupted, TimedOut};
    matches!(step.status, Some(Failed | TimedOut | Interrupted))
}

/// Returns whether the step is listed without `--verbose`. Older nodes send neither `status` nor
/// `conditional`, so all of their steps are.
fn is_notable(step: &PlannedStep) -> bool {
    match step.status {
        Some(status) => !matches!(status, StepStatus::Success | StepStatus::Skipped),
        None => step.phase != "pre_check" || !step.conditional,
    }
}

/// Prints the result first, then the plan. `given` names the parameters from the command line.
pub(super) fn print(
    run: &RunView,
    given: impl Fn(&str) -> bool,
    out: &Out,
) -> Result<(), CliError> {
    let (plan, steps) = (&run.plan, &run.steps);
    let what = format!("{} {} on {}", plan.playbook, plan.version, plan.scope);
    let (style, result) = match (&run.execution, &run.approval) {
        _ if run.dry_run => (
            Style::Bold,
            format!("Dry run of {what}: nothing was changed"),
        ),
        (_, Some(approval)) => (
            Style::Warn,
            format!("{what} is waiting for approval {approval}"),
        ),
        (Some(execution), None) => (Style::Good, format!("Started {what} as {execution}")),
        (None, None) => (Style::Bold, what),
    };
    out.wrapped("", &out.paint(style, &result))?;
    if let Some(checks) = pre_checks(steps) {
        let any_failed = steps.iter().any(has_failed);
        let style = Style::Bad.when(any_failed);
        out.fact("pre-checks", &out.paint(style, &checks))?;
    }
    let shown = plan
        .params
        .iter()
        .filter(|(name, _)| out.verbose || given(name));
    for (name, value) in shown {
        out.fact(
            "parameter",
            &out.paint(Style::Plain, &format!("{name} = {value}")),
        )?;
    }
    out.fact("plan", &run.plan_digest.to_string())?;
    if run.dry_run || out.verbose {
        out.line("")?;
        table(steps, out).print(out)?;
        out.line("")?;
    }
    if run.dry_run && !out.verbose {
        out.hint("Add --verbose for all parameters, pre-checks, conditions and commands.")?;
    }
    match run.dry_run {
        true => out.hint("To start it, repeat the command without --dry-run."),
        false => Ok(()),
    }
}

/// Prints the scripts of an approval request. Lines are not wrapped, because that changes their meaning.
pub(super) fn print_scripts(review: &Review, out: &Out) -> Result<(), CliError> {
    for step in review.steps.iter().chain(&review.rollback) {
        let Some(script) = &step.script else { continue };
        out.fact(
            "script",
            &out.paint(Style::Plain, &format!("of {}:", step.name)),
        )?;
        for (line, number) in visible(script).lines().zip(1..) {
            out.line(format!(
                "{} {line}",
                out.paint(Style::Dim, &format!("{number:>11} |"))
            ))?;
        }
    }
    Ok(())
}

/// Counts the pre-checks by result, if the node reported any result.
fn pre_checks(steps: &[PlannedStep]) -> Option<String> {
    let count = |is: &dyn Fn(&PlannedStep) -> bool| steps.iter().filter(|step| is(step)).count();
    steps.iter().find_map(|step| step.status)?;
    let with = |status| count(&|step| step.status == Some(status));
    let deferred = count(&|step| step.phase == "pre_check" && step.status.is_none());
    Some(format!(
        "{} failed, {} passed, {}, {} not applicable, {deferred} left for the real run",
        count(&has_failed),
        with(StepStatus::Success),
        many(with(StepStatus::Warned) as u64, "warning", "warnings"),
        with(StepStatus::Skipped),
    ))
}

fn table(steps: &[PlannedStep], out: &Out) -> Table {
    let mut table = Table::new(["PHASE", "STEP", "ACTION"]).with_flexible_end();
    for step in steps.iter().filter(|step| out.verbose || is_notable(step)) {
        let PlannedStep {
            phase,
            name,
            kind,
            does,
            ..
        } = step;
        let style = Style::Bad.when(has_failed(step));
        let has_detail = out.verbose || step.status.is_some();
        let action = match () {
            () if has_failed(step) => format!("{kind}, failed"),
            () if has_detail => kind.clone(),
            () if step.conditional => format!("{kind}, only if its condition holds"),
            () => out.readable(does),
        };
        table.row([plain(phase), (name.clone(), style), (action, style)]);
        if has_detail {
            table.detail(&out.readable(does));
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn steps() -> Vec<PlannedStep> {
        let step = |phase: &str, name: &str, status: Option<&str>, conditional: bool| {
            json!({
                "phase": phase, "name": name, "kind": "command", "does": "`facts.b > 0` is false",
                "status": status, "conditional": conditional,
            })
        };
        let steps = json!([
            step("pre_check", "passes", Some("success"), false),
            step("pre_check", "skipped", Some("skipped"), false),
            step("pre_check", "has_unit", Some("failed"), false),
            step("pre_check", "later", None, true),
            step("step", "restart", None, true),
            {"phase": "verification", "name": "is_up", "kind": "http_check", "does": "GET /health"},
        ]);
        serde_json::from_value(steps).unwrap()
    }

    #[test]
    fn a_dry_run_lists_failed_checks_and_steps_and_counts_the_rest() {
        assert_eq!(
            pre_checks(&steps()).unwrap(),
            "1 failed, 1 passed, 0 warnings, 1 not applicable, 1 left for the real run"
        );
        let mut out = Out::plain();
        assert_eq!(
            table(&steps(), &out).lines(&out),
            [
                "PHASE         STEP      ACTION",
                "pre_check     has_unit  command, failed",
                "  the condition is false",
                "step          restart   command, only if its condition holds",
                "verification  is_up     GET /health",
            ]
        );
        out.verbose = true;
        let all = table(&steps(), &out).lines(&out).concat();
        assert!(
            all.contains("skipped") && all.contains("facts.b > 0"),
            "{all}"
        );
    }
}
