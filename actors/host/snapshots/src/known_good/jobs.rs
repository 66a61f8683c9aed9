//! Finds the scheduled job that has made a change.
//!
//! A change by a person or a remote tool leaves no reliable trace, so only the opposite can be shown: a
//! job of root that a timer or cron started was running at that time, and has the command for it.

mod commands;
mod cron;
mod timers;

pub use commands::Act;

use commands::Commands;
use hale_host::journal::{Entry, Query};
use hale_host::tool::journal;
use hale_host::{ReadError, blocking};
use hale_model::Timestamp;
use std::time::Duration;

/// How long before a change its job may have started.
const MAX_JOB_PERIOD: Duration = Duration::from_secs(3600);
const MAX_ENTRIES: usize = 1000;
/// The journal may receive the message about a start after the job's first change.
const TOLERANCE: Duration = Duration::from_secs(2);

/// Who has made some changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Author {
    /// Jobs that have ended.
    NoOne,
    /// This job, which may have further steps.
    RunningJob(String),
    /// Perhaps a person or a remote tool.
    Unknown,
}

/// What the author of a `chown` did, for [`doubt`].
pub const OWNER_CHANGE: &str = "changed the owner";

/// Says why a change by an unknown author needs approval.
pub fn doubt(deed: &str) -> String {
    format!("a person or a remote tool may have {deed} as the first of several steps")
}

/// One run of a job.
#[derive(Debug, Clone)]
struct Run {
    /// Its unit, or `cron`.
    name: String,
    commands: Commands,
    began_at: Timestamp,
    ended_at: Option<Timestamp>,
}

/// Returns who has done these acts, each at its time.
pub async fn author(acts: &[(Act, Timestamp)]) -> Author {
    let Some(first_at) = acts.iter().map(|(_, at)| *at).min() else {
        return Author::NoOne;
    };
    let since = first_at.minus(MAX_JOB_PERIOD);

    // What cannot be read is no evidence.
    let (timed, of_cron) = tokio::join!(
        Box::pin(timers::runs(acts, since)),
        Box::pin(cron::runs(since))
    );
    let runs = Vec::from_iter([timed, of_cron].into_iter().flatten().flatten());
    judge(acts, &runs)
}

fn judge(acts: &[(Act, Timestamp)], runs: &[Run]) -> Author {
    let mut author = Author::NoOne;
    for (act, at) in acts {
        let has_done = |run: &&Run| {
            run.began_at <= at.plus(TOLERANCE)
                && run.ended_at.is_none_or(|end| *at <= end)
                && run.commands.include(act)
        };
        match runs.iter().find(has_done) {
            None => return Author::Unknown,
            Some(run) if run.ended_at.is_none() => author = Author::RunningJob(run.name.clone()),
            Some(_) => {}
        }
    }
    author
}

/// Returns the journal's messages since a time.
async fn messages(since: Timestamp, matches: &[&str]) -> Result<Vec<Entry>, ReadError> {
    let since = format!("--since=@{}", since.as_millis() / 1000);
    let query = Query::latest(MAX_ENTRIES).matching(&[&since]);
    let query = query.matching(matches);
    Ok(journal().readable_entries(&query, "MESSAGE,_PID").await?)
}

/// Reads the commands of some jobs, given their command lines.
async fn commands_of(lines: Vec<String>) -> Result<Vec<Commands>, ReadError> {
    blocking(move || lines.iter().map(|line| Commands::read(line)).collect()).await
}

/// Builds entries from their second, process and message.
#[cfg(test)]
fn entries(all: &[(i64, u32, &str)]) -> Vec<Entry> {
    let line = |(second, pid, message): &(i64, u32, &str)| {
        let (at, pid) = ((second * 1_000_000).to_string(), pid.to_string());
        serde_json::json!({"__REALTIME_TIMESTAMP": at, "_PID": pid, "MESSAGE": message}).to_string()
    };
    Entry::parse_all(&Vec::from_iter(all.iter().map(line)).join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_must_have_been_running_and_have_the_command() {
        let run = |line: &str, end: Option<i64>| Run {
            name: "nightly.service".into(),
            commands: Commands::read(line),
            began_at: Timestamp::from_secs(100),
            ended_at: end.map(Timestamp::from_secs),
        };
        let chown = "chown -R www-data /srv";
        let act = |second| (Act::Chown("/srv/shop".into()), Timestamp::from_secs(second));

        for (seconds, run, expected) in [
            (vec![105], run(chown, Some(110)), Author::NoOne),
            (vec![90], run(chown, Some(110)), Author::Unknown),
            (vec![105, 111], run(chown, Some(110)), Author::Unknown),
            (vec![105], run("tar -c /srv", Some(110)), Author::Unknown),
            (
                vec![105],
                run(chown, None),
                Author::RunningJob("nightly.service".into()),
            ),
        ] {
            let acts = Vec::from_iter(seconds.iter().copied().map(act));
            assert_eq!(judge(&acts, &[run]), expected, "{seconds:?}");
        }
    }
}
