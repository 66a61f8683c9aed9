//! Finds out in a service's log whether it has rejected a reload.

use crate::facts::Facts;
use hale_host::{ReadError, Target};
use hale_model::Timestamp;
use hale_model::pattern::Pattern;
use std::time::Duration;

/// How long before and after a reload a server's complaint counts against it.
const COMPLAINT_PERIODS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(3)];

/// Shows that a reload was rejected in whole or in part, or that the workers are new because they
/// crashed. It can only keep a change pending.
static COMPLAINT: Pattern = Pattern::new(
    r"\[emerg\]|syntax error|without restarting|(on|by) signal (6|9|11)\b|(conf|reload|setting).*\b(errors?|fail\w*|invalid|rejected|ignored)\b|\b(error|fail\w*|invalid|bad|cannot|could not|keeping)\b.*(conf|reload|setting)",
);

/// Returns whether the service complained about the reload at this time.
pub(super) async fn was_rejected(facts: &Facts, at: Timestamp) -> Result<bool, ReadError> {
    let facts = facts.about(Target {
        settings: facts.target().settings.clone(),
        incident: serde_json::json!({ "opened_at": at }),
    });
    let (from, to) = (
        at.minus(COMPLAINT_PERIODS[0]),
        at.plus(COMPLAINT_PERIODS[1]),
    );
    let log = facts.log().await?;
    Ok(log.is_some_and(|log| log.between(from, to).any(|line| COMPLAINT.matches(line))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complaints_count_against_a_reload() {
        for (line, expected) in [
            (
                "LOG:  received SIGHUP, reloading configuration files",
                false,
            ),
            ("[ERROR] Worker (pid:7) was sent SIGTERM!", false),
            (
                "LOG:  parameter \"port\" cannot be changed without restarting the server",
                true,
            ),
            ("level=error msg=\"Error reloading config\"", true),
            ("[alert] 7#7: worker process 8 exited on signal 9", true),
        ] {
            assert_eq!(COMPLAINT.matches(line), expected, "{line}");
        }
    }
}
