//! Reads the runs of root's cron jobs, as Debian's cron logs them.

use super::{Run, TOLERANCE, commands_of, messages};
use hale_host::ReadError;
use hale_host::journal::Entry;
use hale_model::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

/// When a run began and ended.
type Period = (Timestamp, Option<Timestamp>);

/// Returns the runs since a time.
pub(super) async fn runs(since: Timestamp) -> Result<Vec<Run>, ReadError> {
    // Any account can log under cron's name, but the journal adds the sender's ID.
    let entries = messages(since, &["SYSLOG_IDENTIFIER=CRON", "_UID=0"]).await?;
    let found = periods(&entries);

    let lines = BTreeSet::from_iter(found.iter().map(|(line, _)| *line));
    let commands = commands_of(lines.iter().map(|line| (*line).to_owned()).collect()).await?;
    let commands = BTreeMap::from_iter(lines.into_iter().zip(commands));

    let run = |(line, (began_at, ended_at)): (&str, Period)| Run {
        name: "cron".into(),
        commands: commands.get(line).cloned().unwrap_or_default(),
        began_at,
        ended_at,
    };
    Ok(found.into_iter().map(run).collect())
}

/// Returns each command with its period. Only the end of its session is logged, by another process, so
/// the jobs that start together count as running until the last has ended.
fn periods(entries: &[Entry]) -> Vec<(&str, Period)> {
    let mut sessions: Vec<(Option<&str>, Period)> = vec![];
    let mut commands = vec![];
    for (entry, at) in entries.iter().filter_map(|one| Some((one, one.time()?))) {
        let (pid, message) = (entry.field("_PID"), entry.field("MESSAGE"));
        let message = message.unwrap_or_default();

        if let Some(command) = message.strip_prefix("(root) CMD (") {
            commands.push((command.strip_suffix(')').unwrap_or(command), at));
        } else if message.starts_with("pam_unix(cron:session): session opened for user root") {
            sessions.push((pid, (at, None)));
        } else if message.starts_with("pam_unix(cron:session): session closed")
            && let Some((_, (_, end))) = sessions.iter_mut().rfind(|(own, _)| *own == pid)
        {
            *end = Some(at);
        }
    }

    let with_end = |(command, at): (_, Timestamp)| {
        let periods = sessions.iter().map(|(_, period)| period);
        let own = periods.filter(|(opened_at, _)| (at.minus(TOLERANCE)..=at).contains(opened_at));
        let (_, ended_at) = own.max_by_key(|(_, end)| (end.is_none(), *end))?;
        Some((command, (at, *ended_at)))
    };
    commands.into_iter().filter_map(with_end).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_of_root_runs_until_its_session_closes() {
        let opened = "pam_unix(cron:session): session opened for user root(uid=0) by (uid=0)";
        let entries = super::super::entries(&[
            (0, 6, "(root) CMD (without-a-session)"),
            (60, 7, opened),
            (60, 8, "(root) CMD (apt-get -y upgrade)"),
            (60, 9, "(ann) CMD (apt-get -y upgrade)"),
            (120, 10, opened),
            (120, 11, "(root) CMD (backup)"),
            (
                130,
                7,
                "pam_unix(cron:session): session closed for user root",
            ),
        ]);
        let at = Timestamp::from_secs;
        assert_eq!(
            periods(&entries),
            [
                ("apt-get -y upgrade", (at(60), Some(at(130)))),
                ("backup", (at(120), None))
            ]
        );
    }
}
