//! Classifies a job's output by whether another run could succeed.

use hale_model::log_meaning::{Meaning, Meaning::*, is_any};
use serde::Serialize;

/// Why a job's run failed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Failure {
    /// Nothing shows a failure.
    #[default]
    None,
    /// It received `SIGKILL`, and not from the OOM killer.
    Killed,
    /// It could not reach a server.
    Unreachable,
    /// Another program changed its files or locked its rows.
    Contention,
    /// A file or directory was missing.
    MissingFile,
    /// It ran out of space.
    DiskFull,
    /// Another run would fail in the same way, or make things worse.
    Permanent,
    /// Any other error.
    Other,
}

/// The first row that matches any line applies, so the rows that forbid a retry come first.
const ROWS: &[(Failure, &[Meaning])] = &[
    (Failure::Permanent, &[PermissionDenied, MentionsAccess]),
    (Failure::Permanent, &[ReadOnlyFilesystem, MentionsOtherRun]),
    (Failure::Permanent, &[MentionsDamage]),
    (Failure::Permanent, &[MentionsMistake, MentionsRateLimit]),
    (Failure::DiskFull, &[NoSpace, StorageQuota, MentionsSpace]),
    (Failure::Unreachable, &[ConnectFailed, NoRoute, Outage]),
    (Failure::Unreachable, &[DatabaseLost, DatabaseNotReady]),
    (Failure::MissingFile, &[NoSuchFile, NoDestination]),
    (Failure::Contention, &[ConcurrentChange, LockTimeout]),
    (Failure::Other, &[MentionsFailure]),
];

/// Returns the failure that the lines show, and the first line that shows it.
pub(super) fn classify(lines: &[String]) -> Option<(Failure, &str)> {
    ROWS.iter().find_map(|(failure, meanings)| {
        let line = lines.iter().find(|line| is_any(line, meanings))?;
        Some((*failure, line.as_str()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(text: &str) -> Option<Failure> {
        let lines: Vec<String> = text.lines().map(str::to_owned).collect();
        classify(&lines).map(|(failure, _)| failure)
    }

    #[test]
    fn the_messages_of_common_tools_are_classified() {
        for (expected, meanings) in ROWS {
            for line in meanings.iter().flat_map(|meaning| meaning.samples()) {
                assert_eq!(failure(line), Some(*expected), "{line}");
            }
        }
        let no_socket = r#"pg_dump: error: connection to server on socket "/var/run/postgresql/.s.PGSQL.5432" failed: No such file or directory"#;
        assert_eq!(failure(no_socket), Some(Failure::Unreachable));
        assert_eq!(failure("snapshot 4a72fb18 saved"), None);
    }

    #[test]
    fn a_permanent_failure_outweighs_a_transient_one() {
        let text = "Connection reset by peer\nPermission denied (publickey).\nConnection refused";
        assert_eq!(failure(text), Some(Failure::Permanent));
    }
}
