//! Examines a unit's last run: whether it crashed on start, and whether its configuration changed
//! since its last good run. If both hold, another start would most likely fail the same way.

use super::{Stop, command};
use hale_host::journal::{Query, UNIT_PROCESS_EXITED, UNIT_STARTED};
use hale_host::{Journal, Properties};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// A process that fails within this time has most likely hit an error that recurs on every start.
const AT_START: Duration = Duration::from_secs(10);
/// How many start and exit messages are read from the journal.
const MOST_TOLD: usize = 200;
/// How far back the journal is read.
const REACH: Duration = Duration::from_hours(30 * 24);
/// The unit properties that this module reads.
pub(crate) const PROPERTIES: &str = "ExecMainStartTimestampMonotonic,\
    ExecMainExitTimestampMonotonic,ExecMainCode,ExecMainStatus,ExecStart,FragmentPath,DropInPaths,\
    EnvironmentFiles,Type,Result,ActiveEnterTimestampMonotonic,InactiveExitTimestampMonotonic";
/// Directories in which programs keep configuration under their own name.
const HOMES: [&str; 4] = ["/etc", "/etc/default", "/opt", "/usr/local/etc"];
const SETTINGS: [&str; 11] = [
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
const WRITTEN: [&str; 6] = ["cache", "data", "log", "run", "state", "tmp"];
const MOST_FILES: usize = 2000;
const MOST_DEPTH: usize = 3;

/// Returns a configuration file that changed between the last good run and a crash on start.
pub(crate) async fn changed_config_file(
    unit: &str,
    shown: &Properties,
    stop: &Stop,
) -> Option<PathBuf> {
    if !fell_at_start(shown) {
        return None;
    }
    let (good, fall) = last_runs(unit, shown.get("Type") == "oneshot", stop).await?;
    let (unit, named) = (unit.to_owned(), named_in(shown));
    let scan = move || {
        let changed = changed_between(good, fall, named);
        changed.or_else(|| changed_between(good, fall, called_after(&unit)))
    };
    tokio::task::spawn_blocking(scan).await.ok().flatten()
}

/// Returns whether the unit's last start ended with an error before the unit was up.
pub(crate) fn fell_at_start(shown: &Properties) -> bool {
    let number = |name: &str| shown.number(name);
    let began = number("ExecMainStartTimestampMonotonic");
    let ended = number("ExecMainExitTimestampMonotonic");
    // 1 is CLD_EXITED. A process that was killed did not fail by itself.
    let ended_badly = number("ExecMainCode") == Some(1) && number("ExecMainStatus") != Some(0);
    let lived = began.zip(ended).and_then(|(b, e)| e.checked_sub(b));
    if ended_badly && lived.is_some_and(|us| Duration::from_micros(us) < AT_START) {
        return true;
    }
    // A unit that reports readiness may take longer to fail, and the process of a forking unit may
    // be unknown. Neither has been active since its start.
    let has_run = number("ActiveEnterTimestampMonotonic");
    let was_started = number("InactiveExitTimestampMonotonic").filter(|at| *at > 0);
    // While it waits to restart a unit, systemd reports it as newly started.
    let waits = shown.get("SubState").starts_with("auto-restart");
    let fell = matches!(shown.get("Result"), "exit-code" | "protocol");
    fell && !waits && was_started > has_run
}

/// Returns the start of the unit's last good run and the time of its last exit, from the journal.
async fn last_runs(
    unit: &str,
    is_job: bool,
    stop: &Stop,
) -> Option<(SystemTime, Option<SystemTime>)> {
    let query = Query::latest(MOST_TOLD)
        .unit(unit)
        .matching(&[UNIT_STARTED, UNIT_PROCESS_EXITED])
        .newest_first_within(REACH);
    let said = read_journal(&query, stop).await;
    let said: Vec<&str> = said.trim_end().lines().rev().collect();
    let end = said
        .iter()
        .rfind(|line| line.contains(": Main process exited"));
    let end = end.and_then(|line| line.split_once(' ')?.0.parse().ok());
    // systemd logs no start for a one-shot unit, so an exit without one implies no earlier good run.
    if is_job && !said.iter().any(|line| line.contains(": Finished ")) {
        return None;
    }
    Some((good_start_in(&said.join("\n"))?, end.and_then(at_second)))
}

/// Returns the matching journal lines that can be read, each with its timestamp.
pub(super) async fn read_journal(query: &Query, stop: &Stop) -> String {
    let lines = Journal::new(command::runner(stop)).timestamped(query).await;
    lines.unwrap_or_else(|error| error.stdout().to_owned())
}

/// Converts a journal timestamp, in seconds since the epoch.
pub(super) fn at_second(at: f64) -> Option<SystemTime> {
    SystemTime::UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(at).ok()?)
}

fn good_start_in(said: &str) -> Option<SystemTime> {
    let lines = said.lines().filter_map(|line| {
        let (at, rest) = line.split_once(' ')?;
        Some((at.parse::<f64>().ok()?, rest))
    });
    let lines: Vec<(f64, &str)> = lines.collect();
    // For a one-shot unit, systemd logs only the completion.
    let done = lines.iter().rfind(|(_, rest)| rest.contains(": Finished "));
    let done = done.map(|(at, _)| *at);
    let is_start = |(at, rest): &(f64, &str)| (*at, rest.contains(": Started "));
    let told: Vec<(f64, bool)> = lines.iter().map(is_start).collect();
    let is_good =
        |pair: &[(f64, bool)]| pair[0].1 && pair[1].0 - pair[0].0 > AT_START.as_secs_f64();
    // A run that started before the queried period shows only its exit.
    let long_ago = told.first().filter(|_| told.len() < MOST_TOLD);
    let long_ago = long_ago.filter(|(_, is_start)| !is_start);
    let long_ago = long_ago.map(|(ended, _)| ended - REACH.as_secs_f64());
    let good = told.windows(2).rfind(|pair| is_good(pair));
    let good = good.map(|pair| pair[0].0);
    let at = good.into_iter().chain(done).reduce(f64::max).or(long_ago)?;
    at_second(at)
}

/// Returns the first file that changed after a good start and before a crash. A later change has
/// not been tried yet and may be the fix.
fn changed_between(
    good: SystemTime,
    fall: Option<SystemTime>,
    files: Vec<PathBuf>,
) -> Option<PathBuf> {
    let is_newer = |path: &PathBuf| {
        let found = std::fs::metadata(path).ok().filter(|m| m.is_file());
        let changed = found.and_then(|m| m.modified().ok());
        changed.is_some_and(|at| at > good && fall.is_none_or(|fall| at <= fall))
    };
    files.into_iter().find(is_newer)
}

/// Returns the unit files, the environment file and the paths on the command line of a unit.
fn named_in(shown: &Properties) -> Vec<PathBuf> {
    let files = ["FragmentPath", "DropInPaths", "EnvironmentFiles"];
    let files = files.into_iter().map(|name| shown.get(name));
    // `{ path=/usr/bin/python3 ; argv[]=/usr/bin/python3 /opt/shop.py --config=/etc/shop.ini ; …`
    let started = shown.get("ExecStart").split_once("argv[]=");
    let started = started.map(|(_, argv)| argv.split(" ; ").next().unwrap_or(argv));
    let words = files.chain(started).flat_map(|text| text.split([' ', '=']));
    let paths = words
        .filter(|word| word.starts_with('/'))
        .map(PathBuf::from);
    paths.filter(|path| !is_written(path)).collect()
}

/// Returns the configuration files named after a unit, such as `/etc/shop/*`, `/etc/default/shop`
/// and `/opt/shop/shop.ini`.
fn called_after(unit: &str) -> Vec<PathBuf> {
    let stem = unit.trim_end_matches(".service");
    let stem = stem.split_once('@').map_or(stem, |(template, _)| template);
    // `rabbitmq-server` reads `/etc/rabbitmq`.
    let stems = [stem, stem.trim_end_matches("-server")];
    let is_its = |path: &Path| {
        let name = path.file_stem().or(path.file_name());
        name.is_some_and(|name| stems.iter().any(|stem| name == *stem))
    };
    let mut found = vec![];
    let mut looked_at = 0;
    for home in HOMES {
        let mut due: Vec<(PathBuf, usize)> = entries(Path::new(home))
            .filter(|path| is_its(path))
            .map(|path| (path, 1))
            .collect();
        while let Some((path, depth)) = due.pop() {
            looked_at += 1;
            if looked_at > MOST_FILES {
                return found;
            }
            if path.is_symlink() && path.is_dir() || is_written(&path) {
                continue;
            }
            if path.is_dir() && depth <= MOST_DEPTH {
                due.extend(entries(&path).map(|inner| (inner, depth + 1)));
            } else if path.starts_with("/etc") || is_setting(&path) {
                found.push(path);
            }
        }
    }
    found
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let all = std::fs::read_dir(directory).into_iter().flatten();
    all.flatten().map(|entry| entry.path())
}

fn is_setting(path: &Path) -> bool {
    let extension = path.extension().and_then(|e| e.to_str());
    extension.is_some_and(|e| SETTINGS.iter().any(|s| e.eq_ignore_ascii_case(s)))
}

/// Returns whether a program may have written the file at run time.
fn is_written(path: &Path) -> bool {
    let at_work = ["/var", "/run", "/tmp", "/dev", "/proc", "/sys"];
    at_work.iter().any(|root| path.starts_with(root))
        || path.iter().any(|part| WRITTEN.iter().any(|w| part == *w))
        || path.ends_with("sentinel.conf")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn crashed(shown: &str) -> bool {
        fell_at_start(&Properties::parse(shown))
    }

    #[test]
    fn who_ends_with_an_error_right_after_his_start_fell() {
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
        let said = "100.5 host systemd[1]: Started shop.service - The shop.\n\
            400.0 host systemd[1]: shop.service: Main process exited, code=exited, status=1/FAILURE\n\
            500.0 host systemd[1]: Started shop.service - The shop.\n\
            500.4 host systemd[1]: shop.service: Main process exited, code=exited, status=1/FAILURE\n";
        let at = |s: f64| SystemTime::UNIX_EPOCH + Duration::from_secs_f64(s);
        assert_eq!(good_start_in(said), Some(at(100.5)));
        assert_eq!(good_start_in("500.0 host systemd[1]: Started x.\n"), None);
        assert_eq!(good_start_in("x\n\n -5 y\n"), None);
        let job = "100.0 host systemd[1]: Finished backup.service - The backup.\n\
            200.0 host systemd[1]: backup.service: Main process exited, code=exited, status=1/FAILURE\n";
        assert_eq!(good_start_in(job), Some(at(100.0)), "a job that was done");
        let ended =
            "2592100.0 host systemd[1]: shop.service: Main process exited, code=exited, status=1\n";
        assert_eq!(good_start_in(ended), Some(at(100.0)), "long ago");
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
            named_in(&Properties::parse(shown)),
            named.map(PathBuf::from)
        );
        assert_eq!(named_in(&Properties::default()), Vec::<PathBuf>::new());
    }

    #[test]
    fn a_file_that_is_newer_was_changed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let written = std::fs::metadata(file.path()).unwrap().modified().unwrap();
        let files = || vec!["/no/such/file".into(), file.path().to_owned()];
        let before = written - Duration::from_secs(1);
        let changed = |good, fall| changed_between(good, fall, files());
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
