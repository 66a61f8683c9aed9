//! `journal`: reads a unit's or the kernel's latest lines from the systemd journal.

use super::{Attempt, Tried, command, systemd_unit};
use crate::actions::ActionError::{Failed, Invalid};
use crate::plan::cut;
use crate::run::ActionResult;
use hale_host::journal::{Journal, Query};
use hale_playbooks::steps::journal::JournalStep;
use hale_playbooks::steps::service::unit_of;
use regex::Regex;
use serde_json::{Value, json};

/// The number of latest entries that are searched.
const MAX_ENTRIES: usize = 10_000;
const MAX_OUTPUT_BYTES: usize = 4 << 20;
const MAX_LINE_BYTES: usize = 500;

pub(super) async fn run(attempt: &Attempt<'_>, step: &JournalStep) -> Tried {
    let mut query = Query::latest(MAX_ENTRIES).newest_first_within(step.since);
    let source = match step.kernel {
        true => "the kernel".to_owned(),
        false => unit_of(step.unit.as_ref(), attempt.env)
            .map_err(Invalid)?
            .ok_or_else(|| {
                Invalid("the service has no `unit`; set it under `[services.NAME]`".into())
            })?,
    };
    query = match step.kernel {
        true => query.matching(&["--dmesg"]),
        false => query.unit(systemd_unit::checked_name(&source)?),
    };
    if let Some(priority) = &step.priority {
        query = query.matching(&["--priority", priority]);
    }
    let pattern = step.pattern.as_deref().map(Regex::new).transpose();
    let pattern = pattern.map_err(|e| Invalid(format!("invalid `pattern`: {e}")))?;
    let runner = command::runner(&attempt.stop).max_output_bytes(MAX_OUTPUT_BYTES);
    let text = Journal::new(runner).messages(&query).await;
    let text = text.map_err(|e| Failed(format!("failed to read the journal of {source}: {e}")))?;
    let result = select(&text, pattern.as_ref(), step.limit as usize);
    let message = format!("{} lines of {source}", result["count"]);
    Ok(ActionResult::success(result, message))
}

/// Returns the result for lines that are ordered newest first.
fn select(text: &str, pattern: Option<&Regex>, limit: usize) -> Value {
    let matches = || {
        let lines = text.lines();
        lines.filter(move |line| pattern.is_none_or(|pattern| pattern.is_match(line)))
    };
    let short = |line| cut(&hale_model::redact::output(line), MAX_LINE_BYTES);
    let mut lines: Vec<String> = matches().take(limit).map(short).collect();
    lines.reverse();
    let is_complete = text.len() < MAX_OUTPUT_BYTES && text.lines().count() < MAX_ENTRIES;
    json!({"lines": lines, "count": matches().count(), "is_complete": is_complete})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_match_is_counted_and_the_latest_are_kept_in_order() {
        let pattern = Regex::new("^error").unwrap();
        let result = select("error 3\nok\nerror 2\nerror 1\n", Some(&pattern), 2);
        let expected = json!({"lines": ["error 2", "error 3"], "count": 3, "is_complete": true});
        assert_eq!(result, expected);
        let flood = select(&"ok\n".repeat(MAX_ENTRIES), Some(&pattern), 2);
        assert_eq!(flood["is_complete"], false);
    }
}
