//! Examines a unit's last run: whether it crashed on start, and whether its configuration changed
//! since its last good run. If both hold, another start would most likely fail the same way.

use crate::journal::{Query, UNIT_PROCESS_EXITED, UNIT_STARTED};
use crate::{Journal, Properties, Runner};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// A process that fails within this time has most likely hit an error that recurs on every start.
pub const STARTUP_PERIOD: Duration = Duration::from_secs(10);
/// How many start and exit messages are read from the journal.
const MAX_JOURNAL_LINES: usize = 200;
/// How far back the journal is read.
const MAX_JOURNAL_AGE: Duration = Duration::from_hours(30 * 24);
/// The unit properties that this module reads.
pub const PROPERTIES: &str = "ExecMainStartTimestampMonotonic,\
    ExecMainExitTimestampMonotonic,ExecMainCode,ExecMainStatus,ExecStart,FragmentPath,DropInPaths,\
    EnvironmentFiles,Type,Result,ActiveEnterTimestampMonotonic,InactiveExitTimestampMonotonic";
/// Directories in which programs keep configuration under their own name.
const CONFIG_DIRS: [&str; 4] = ["/etc", "/etc/default", "/opt", "/usr/local/etc"];
const CONFIG_EXTENSIONS: [&str; 11] = [
    "conf",
    "cfg",
    "cnf",
    "ini",
    "json",
    "yaml",
    "yml",
    "toml",
    "env",
    "properties",
    "xml",
];
/// Names of directories that programs write to at run time.
const RUNTIME_DIR_NAMES: [&str; 6] = ["cache", "data", "log", "run", "state", "tmp"];
const MAX_FILES: usize = 2000;
const MAX_DEPTH: usize = 3;

/// Returns a configuration file that changed between the last good run and a crash on start.
pub async fn changed_config_file(
    unit: &str,
    shown: &Properties,
    runner: &Runner,
) -> Option<PathBuf> {
    if !crashed_on_start(shown) {
        return None;
    }
    let (good, crash) = last_runs(unit, shown.get("Type") == "oneshot", runner).await?;
    let (unit, shown) = (unit.to_owned(), shown.clone());
    let scan = move || changed_between(good, crash, config_files(&unit, &shown));
    tokio::task::spawn_blocking(scan).await.ok().flatten()
}

/// Returns whether the unit's last start ended with an error before the unit was up.
pub fn crashed_on_start(shown: &Properties) -> bool {
    let number = |name: &str| shown.number(name);
    let began = number("ExecMainStartTimestampMonotonic");
    let ended = number("ExecMainExitTimestampMonotonic");
    // 1 is CLD_EXITED. A process that was killed did not fail by itself.
    let ended_badly = number("ExecMainCode") == Some(1) && number("ExecMainStatus") != Some(0);
    let lived = began.zip(ended).and_then(|(b, e)| e.checked_sub(b));
    if ended_badly && lived.is_some_and(|us| Duration::from_micros(us) < STARTUP_PERIOD) {
        return true;
    }
    // A unit that reports readiness may take longer to fail, and the process of a forking unit may
    // be unknown. Neither has been active since its start.
    let has_run = number("ActiveEnterTimestampMonotonic");
    let was_started = number("InactiveExitTimestampMonotonic").filter(|at| *at > 0);
    // While it waits to restart a unit, systemd reports it as newly started.
    let waits = shown.get("SubState").starts_with("auto-restart");
    let has_failed = matches!(shown.get("Result"), "exit-code" | "protocol");
    has_failed && !waits && was_started > has_run
}

/// Returns the start of the unit's last good run and the time of its last exit, from the journal.
async fn last_runs(
    unit: &str,
    is_job: bool,
    runner: &Runner,
) -> Option<(SystemTime, Option<SystemTime>)> {
    let query = Query::latest(MAX_JOURNAL_LINES)
        .unit(unit)
        .matching(&[UNIT_STARTED])
        .or(&UNIT_PROCESS_EXITED)
        .newest_first_within(MAX_JOURNAL_AGE);
    runs_in(&read_journal(&query, runner).await, is_job)
}

/// Like [`last_runs`], for the lines of the journal, newest first.
fn runs_in(journal: &str, is_job: bool) -> Option<(SystemTime, Option<SystemTime>)> {
    // Before version 245, systemd calls a one-shot unit "started" when it has finished.
    let journal = match is_job {
        true => journal.replace("]: Started ", "]: Finished "),
        false => journal.to_owned(),
    };
    let journal: Vec<&str> = journal.trim_end().lines().rev().collect();
    let end = journal
        .iter()
        .rfind(|line| line.contains(": Main process exited"));
    let end = end.and_then(|line| line.split_once(' ')?.0.parse().ok());
    // systemd logs no start for a one-shot unit, so an exit without one implies no earlier good run.
    if is_job && !journal.iter().any(|line| line.contains(": Finished ")) {
        return None;
    }
    Some((good_start_in(&journal.join("\n"))?, end.and_then(at_second)))
}

/// Returns the matching journal lines that can be read, each with its timestamp.
pub(super) async fn read_journal(query: &Query, runner: &Runner) -> String {
    let lines = Journal::new(runner.clone()).timestamped(query).await;
    lines.unwrap_or_else(|error| error.stdout().to_owned())
}

/// Converts a journal timestamp, in seconds since the epoch.
pub(super) fn at_second(at: f64) -> Option<SystemTime> {
    SystemTime::UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(at).ok()?)
}

fn good_start_in(journal: &str) -> Option<SystemTime> {
    let lines = journal.lines().filter_map(|line| {
        let (at, rest) = line.split_once(' ')?;
        Some((at.parse::<f64>().ok()?, rest))
    });
    let lines: Vec<(f64, &str)> = lines.collect();
    // For a one-shot unit, systemd logs only the completion.
    let done = lines.iter().rfind(|(_, rest)| rest.contains(": Finished "));
    let done = done.map(|(at, _)| *at);
    let is_start = |(at, rest): &(f64, &str)| (*at, rest.contains(": Started "));
    let events: Vec<(f64, bool)> = lines.iter().map(is_start).collect();
    let is_good =
        |pair: &[(f64, bool)]| pair[0].1 && pair[1].0 - pair[0].0 > STARTUP_PERIOD.as_secs_f64();
    // A run that started before the queried period shows only its exit.
    let long_ago = events.first().filter(|_| events.len() < MAX_JOURNAL_LINES);
    let long_ago = long_ago.filter(|(_, is_start)| !is_start);
    let long_ago = long_ago.map(|(ended, _)| ended - MAX_JOURNAL_AGE.as_secs_f64());
    let good = events.windows(2).rfind(|pair| is_good(pair));
    let good = good.map(|pair| pair[0].0);
    let at = good.into_iter().chain(done).reduce(f64::max).or(long_ago)?;
    at_second(at)
}

/// Returns the first file that changed after a good start and before a crash. A later change has
/// not been tried yet and may be the fix.
fn changed_between(
    good: SystemTime,
    crash: Option<SystemTime>,
    files: Vec<PathBuf>,
) -> Option<PathBuf> {
    let is_newer = |path: &PathBuf| {
        let found = crate::path::metadata(path).ok().filter(|m| m.is_file());
        let changed = found.and_then(|m| m.modified().ok());
        changed.is_some_and(|at| at > good && crash.is_none_or(|crash| at <= crash))
    };
    files.into_iter().find(is_newer)
}

/// Returns the files that a unit probably reads. This blocks.
pub fn config_files(unit: &str, shown: &Properties) -> Vec<PathBuf> {
    let mut files = [referenced_files(shown), config_files_named_after(unit)].concat();
    files.retain(|path| crate::path::metadata(path).is_ok_and(|found| found.is_file()));
    files
}

/// Returns the unit files, the environment file and the paths on the command line of a unit.
fn referenced_files(shown: &Properties) -> Vec<PathBuf> {
    let files = ["FragmentPath", "DropInPaths", "EnvironmentFiles"];
    let files = files.into_iter().map(|name| shown.get(name));
    // `{ path=/usr/bin/python3 ; argv[]=/usr/bin/python3 /opt/shop.py --config=/etc/shop.ini ; …`
    let started = shown.get("ExecStart").split_once("argv[]=");
    let started = started.map(|(_, argv)| argv.split(" ; ").next().unwrap_or(argv));
    let words = files.chain(started).flat_map(|text| text.split([' ', '=']));
    let paths = words
        .filter(|word| word.starts_with('/'))
        .map(PathBuf::from);
    paths.filter(|path| !is_runtime_file(path)).collect()
}

/// Returns the configuration files named after a unit, such as `/etc/shop/*`, `/etc/default/shop`
/// and `/opt/shop/shop.ini`.
fn config_files_named_after(unit: &str) -> Vec<PathBuf> {
    let stem = unit.trim_end_matches(".service");
    let stem = stem.split_once('@').map_or(stem, |(template, _)| template);
    // `rabbitmq-server` reads `/etc/rabbitmq`.
    let stems = [stem, stem.trim_end_matches("-server")];
    let is_its = |path: &Path| {
        let name = path.file_stem().or(path.file_name());
        name.is_some_and(|name| stems.iter().any(|stem| name == *stem))
    };
    let mut found = vec![];
    let mut visited = 0;
    for root in CONFIG_DIRS {
        let mut queue: Vec<(PathBuf, usize)> = entries(Path::new(root))
            .filter(|path| is_its(path))
            .map(|path| (path, 1))
            .collect();
        while let Some((path, depth)) = queue.pop() {
            visited += 1;
            if visited > MAX_FILES {
                return found;
            }
            if path.is_symlink() && path.is_dir() || is_runtime_file(&path) {
                continue;
            }
            if path.is_dir() && depth <= MAX_DEPTH {
                queue.extend(entries(&path).map(|inner| (inner, depth + 1)));
            } else if path.starts_with("/etc") || has_config_extension(&path) {
                found.push(path);
            }
        }
    }
    found
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    crate::path::list(PathBuf::from(directory))
        .into_iter()
        .flatten()
}

fn has_config_extension(path: &Path) -> bool {
    let extension = path.extension().and_then(|e| e.to_str());
    extension.is_some_and(|e| CONFIG_EXTENSIONS.iter().any(|s| e.eq_ignore_ascii_case(s)))
}

/// Returns whether a program may have written the file at run time.
fn is_runtime_file(path: &Path) -> bool {
    let runtime_roots = ["/var", "/run", "/tmp", "/dev", "/proc", "/sys"];
    runtime_roots.iter().any(|root| path.starts_with(root))
        || path
            .iter()
            .any(|part| RUNTIME_DIR_NAMES.iter().any(|w| part == *w))
        || path.ends_with("sentinel.conf")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::tests::Fixture;

    fn crashed(shown: &str) -> bool {
        crashed_on_start(&Properties::parse(shown))
    }

    #[test]
    fn an_error_exit_right_after_the_start_is_a_crash_on_start() {
        let shown = |code: u8, status: u8, ended: u64| {
            format!(
                "ExecMainStartTimestampMonotonic=5000000\nExecMainExitTimestampMonotonic={ended}\n\
                 ExecMainCode={code}\nExecMainStatus={status}\n"
            )
        };
        assert!(crashed(&shown(1, 1, 5_400_000)));
        assert!(!crashed(&shown(1, 0, 5_400_000)), "it succeeded");
        assert!(!crashed(&shown(2, 9, 5_400_000)), "it was killed");
        assert!(!crashed(&shown(1, 1, 15_000_001)), "it ran before");
        assert!(!crashed(&shown(1, 1, 4_000_000)), "it runs again");
        assert!(!crashed(""));
        let waited = |result: &str, ran: u64| {
            format!(
                "ExecMainStartTimestampMonotonic=0\nExecMainExitTimestampMonotonic=0\nResult={result}\n\
                 InactiveExitTimestampMonotonic=70\nActiveEnterTimestampMonotonic={ran}\n"
            )
        };
        assert!(crashed(&waited("protocol", 60)), "it never got ready");
        assert!(crashed(&waited("exit-code", 0)));
        assert!(!crashed(&waited("exit-code", 71)), "it ran since");
        assert!(!crashed(&waited("signal", 60)), "it was killed");
        let again = waited("exit-code", 60) + "SubState=auto-restart\n";
        assert!(!crashed(&again), "it may have run for a long time");
    }

    #[test]
    fn the_last_start_that_lasted_was_good() {
        let journal = "100.5 host systemd[1]: Started shop.service - The shop.\n\
            400.0 host systemd[1]: shop.service: Main process exited, code=exited, status=1/FAILURE\n\
            500.0 host systemd[1]: Started shop.service - The shop.\n\
            500.4 host systemd[1]: shop.service: Main process exited, code=exited, status=1/FAILURE\n";
        let at = |s: f64| SystemTime::UNIX_EPOCH + Duration::from_secs_f64(s);
        assert_eq!(good_start_in(journal), Some(at(100.5)));
        assert_eq!(good_start_in("500.0 host systemd[1]: Started x.\n"), None);
        assert_eq!(good_start_in("x\n\n -5 y\n"), None);
        let job = "100.0 host systemd[1]: Finished backup.service - The backup.\n\
            200.0 host systemd[1]: backup.service: Main process exited, code=exited, status=1/FAILURE\n";
        assert_eq!(good_start_in(job), Some(at(100.0)), "a job that was done");
        let ended =
            "2592100.0 host systemd[1]: shop.service: Main process exited, code=exited, status=1\n";
        assert_eq!(good_start_in(ended), Some(at(100.0)), "long ago");
    }

    /// The fields and words are those of `service_sigchld_event` in `src/core/service.c` and of
    /// `job_log_done_status_message` in `src/core/job.c`, at
    /// <https://github.com/redhat-plumbers/systemd-rhel8>.
    #[tokio::test]
    async fn the_last_runs_are_found_in_the_journal_of_systemd_239() {
        let started = format!("{UNIT_STARTED}\nJOB_TYPE=start\nMESSAGE=Started The shop.");
        let exited = "EXIT_CODE=exited\nEXIT_STATUS=1\n\
            MESSAGE=shop.service: Main process exited, code=exited, status=1/FAILURE";
        // The job's failure follows its last success too soon for that to be a daemon's good run.
        for (is_job, crash_after) in [(false, 60), (true, 2)] {
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
            let (good, crash) = (now - 100, now - 100 + crash_after);
            let entries = [
                (good, "shop.service", started.as_str()),
                (crash, "shop.service", exited),
                (crash + 1, "till.service", exited),
            ];
            let Some(journal) = Fixture::of(&entries).await else {
                return;
            };
            let at = |second| SystemTime::UNIX_EPOCH + Duration::from_secs(second);
            let found = last_runs("shop.service", is_job, &journal.runner()).await;
            assert_eq!(found, Some((at(good), Some(at(crash)))), "{is_job}");
        }
    }

    #[test]
    fn a_unit_names_the_files_that_it_reads() {
        let shown = "FragmentPath=/etc/systemd/system/shop.service\nDropInPaths=\n\
            EnvironmentFiles=/etc/default/till (ignore_errors=yes)\n\
            ExecStart={ path=/usr/bin/python3 ; argv[]=/usr/bin/python3 /opt/shop.py --config=/srv/shop.ini \
            --spool /var/spool/shop ; ignore_errors=no }\n";
        let named = [
            "/etc/systemd/system/shop.service",
            "/etc/default/till",
            "/usr/bin/python3",
            "/opt/shop.py",
            "/srv/shop.ini",
        ];
        assert_eq!(
            referenced_files(&Properties::parse(shown)),
            named.map(PathBuf::from)
        );
        assert_eq!(
            referenced_files(&Properties::default()),
            Vec::<PathBuf>::new()
        );
    }

    #[test]
    fn a_file_that_is_newer_was_changed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let written = std::fs::metadata(file.path()).unwrap().modified().unwrap();
        let files = || vec!["/no/such/file".into(), file.path().to_owned()];
        let before = written - Duration::from_secs(1);
        let changed = |good, crash| changed_between(good, crash, files());
        assert_eq!(changed(before, None), Some(file.path().to_owned()));
        assert_eq!(changed(before, Some(written)), Some(file.path().to_owned()));
        assert_eq!(changed(written, None), None);
        let earlier = before - Duration::from_secs(1);
        assert_eq!(
            changed(earlier, Some(before)),
            None,
            "fixed after the crash"
        );
    }
}
