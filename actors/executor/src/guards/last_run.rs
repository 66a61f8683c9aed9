//! How a unit's last run went: whether it fell as it began, and whether somebody has changed its settings
//! since it last ran well. Then the next start would most likely end like the last.

use super::{Stop, command};
use serde_json::{Map, Value};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Who ends by himself within this time trips over something that he meets at each start.
const AT_START: Duration = Duration::from_secs(10);
/// How many of its starts and ends the journal is asked for.
const MOST_TOLD: usize = 200;
/// How far back the journal is asked.
const REACH: Duration = Duration::from_hours(30 * 24);
/// What `systemctl show` has to tell for it.
pub(crate) const PROPERTIES: &str = "ExecMainStartTimestampMonotonic,ExecMainExitTimestampMonotonic,\
                                     ExecMainCode,ExecMainStatus,ExecStart,FragmentPath,DropInPaths,\
                                     EnvironmentFiles,Type,Result,ActiveEnterTimestampMonotonic,\
                                     InactiveExitTimestampMonotonic";
/// systemd's messages that a unit was started, and that its process has ended (sd-messages(3)).
const STARTED: &str = "MESSAGE_ID=39f53479d3a045ac8e11786248231fbf";
const ENDED: &str = "MESSAGE_ID=98e322203f7a4ed290d09fe03c09fe15";
/// Where programs keep their settings, in files or directories that are called after them.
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
/// What programs write themselves.
const WRITTEN: [&str; 6] = ["cache", "data", "log", "run", "state", "tmp"];
const MOST_FILES: usize = 2000;
const MOST_DEPTH: usize = 3;

/// Adds `fell_at_start` and `changed_settings`, the path of a file or nothing, to what is known of a unit.
pub(crate) async fn tell(unit: &str, shown: &str, state: &mut Map<String, Value>, stop: Stop) {
    let fell = fell_at_start(shown);
    let is_job = property(shown, "Type") == Some("oneshot");
    let mut changed = None;
    if fell && let Some((good, fall)) = last_runs(unit, is_job, stop).await {
        let (unit, named) = (unit.to_owned(), named_in(shown));
        let look = move || {
            let changed = changed_between(good, fall, named);
            changed.or_else(|| changed_between(good, fall, called_after(&unit)))
        };
        changed = tokio::task::spawn_blocking(look).await.ok().flatten();
    }
    let changed = changed.map(|path| path.to_string_lossy().into_owned());
    state.insert("fell_at_start".into(), fell.into());
    state.insert(
        "changed_settings".into(),
        changed.unwrap_or_default().into(),
    );
}

pub(crate) fn property<'a>(shown: &'a str, name: &str) -> Option<&'a str> {
    let mut values = shown.lines().filter_map(|l| l.split_once('='));
    values.find(|(found, _)| *found == name).map(|(_, v)| v)
}

pub(crate) fn fell_at_start(shown: &str) -> bool {
    let number = |name: &str| property(shown, name)?.parse::<u64>().ok();
    let began = number("ExecMainStartTimestampMonotonic");
    let ended = number("ExecMainExitTimestampMonotonic");
    // 1 is an exit of its own (CLD_EXITED); whoever was killed is not to blame.
    let ended_badly = number("ExecMainCode") == Some(1) && number("ExecMainStatus") != Some(0);
    let lived = began.zip(ended).and_then(|(b, e)| e.checked_sub(b));
    if ended_badly && lived.is_some_and(|us| Duration::from_micros(us) < AT_START) {
        return true;
    }
    // One that says when it is ready may take longer, and of one that forks the process may not be known: neither
    // has run since it was started.
    let has_run = number("ActiveEnterTimestampMonotonic");
    let was_started = number("InactiveExitTimestampMonotonic").filter(|at| *at > 0);
    // On its way to the next try systemd takes every unit for one that was started anew.
    let waits = property(shown, "SubState").is_some_and(|s| s.starts_with("auto-restart"));
    let fell = matches!(property(shown, "Result"), Some("exit-code" | "protocol"));
    fell && !waits && was_started > has_run
}

/// When it was last started for longer than a moment, and when it last ended, as the journal has it.
async fn last_runs(
    unit: &str,
    is_job: bool,
    stop: Stop,
) -> Option<(SystemTime, Option<SystemTime>)> {
    let argv = [
        "journalctl",
        "--unit",
        unit,
        STARTED,
        ENDED,
        &format!("--lines={MOST_TOLD}"),
    ];
    let more = [
        &format!("--since=-{}s", REACH.as_secs()),
        "--reverse",
        "--output=short-unix",
        "--quiet",
        "--no-pager",
    ];
    let argv = argv.into_iter().chain(more).map(str::to_owned).collect();
    let said = command::run(command::Wanted::of(argv), &[0], stop).await;
    // The newest come first: else some versions of systemd tell of the oldest only.
    let said: Vec<&str> = said.result.get("stdout")?.as_str()?.lines().rev().collect();
    let end = said
        .iter()
        .rfind(|line| line.contains(": Main process exited"));
    let end = end.and_then(|line| line.split_once(' ')?.0.parse().ok());
    // Of a job systemd tells no start: one that has only ever failed did not run well long ago.
    if is_job && !said.iter().any(|line| line.contains(": Finished ")) {
        return None;
    }
    Some((good_start_in(&said.join("\n"))?, end.and_then(at_second)))
}

/// A time as the journal writes it, in seconds since the epoch.
pub(crate) fn at_second(at: f64) -> Option<SystemTime> {
    SystemTime::UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(at).ok()?)
}

fn good_start_in(said: &str) -> Option<SystemTime> {
    let lines = said.lines().filter_map(|line| {
        let (at, rest) = line.split_once(' ')?;
        Some((at.parse::<f64>().ok()?, rest))
    });
    let lines: Vec<(f64, &str)> = lines.collect();
    // Of a job systemd tells only that it is done.
    let done = lines.iter().rfind(|(_, rest)| rest.contains(": Finished "));
    let done = done.map(|(at, _)| *at);
    let is_start = |(at, rest): &(f64, &str)| (*at, rest.contains(": Started "));
    let told: Vec<(f64, bool)> = lines.iter().map(is_start).collect();
    let is_good =
        |pair: &[(f64, bool)]| pair[0].1 && pair[1].0 - pair[0].0 > AT_START.as_secs_f64();
    // Of one that had run for longer than the journal reaches back only the end is told.
    let long_ago = told.first().filter(|_| told.len() < MOST_TOLD);
    let long_ago = long_ago.filter(|(_, is_start)| !is_start);
    let long_ago = long_ago.map(|(ended, _)| ended - REACH.as_secs_f64());
    let good = told.windows(2).rfind(|pair| is_good(pair));
    let good = good.map(|pair| pair[0].0);
    let at = good.into_iter().chain(done).reduce(f64::max).or(long_ago)?;
    at_second(at)
}

/// The first of these files that was changed after a good start and before a fall. What was written later has not been
/// tried yet: it may be the mended one.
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

/// The files that a unit names: its own, those of its environment, and what its command line holds.
fn named_in(shown: &str) -> Vec<PathBuf> {
    let files = ["FragmentPath", "DropInPaths", "EnvironmentFiles"];
    let files = files.into_iter().filter_map(|name| property(shown, name));
    // `{ path=/usr/bin/python3 ; argv[]=/usr/bin/python3 /opt/shop.py --config=/etc/shop.ini ; …`
    let started = property(shown, "ExecStart").and_then(|all| all.split_once("argv[]="));
    let started = started.map(|(_, argv)| argv.split(" ; ").next().unwrap_or(argv));
    let words = files.chain(started).flat_map(|text| text.split([' ', '=']));
    let paths = words
        .filter(|word| word.starts_with('/'))
        .map(PathBuf::from);
    paths.filter(|path| !is_written(path)).collect()
}

/// The settings that are called after a unit: `/etc/shop/*`, `/etc/default/shop`, `/opt/shop/shop.ini`.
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

/// Whether a program may have written it while it ran.
fn is_written(path: &Path) -> bool {
    let at_work = ["/var", "/run", "/tmp", "/dev", "/proc", "/sys"];
    at_work.iter().any(|root| path.starts_with(root))
        || path.iter().any(|part| WRITTEN.iter().any(|w| part == *w))
        || path.ends_with("sentinel.conf")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_ends_with_an_error_right_after_his_start_fell() {
        let shown = |code: u8, status: u8, ended: u64| {
            format!(
                "ExecMainStartTimestampMonotonic=5000000\nExecMainExitTimestampMonotonic={ended}\n\
                 ExecMainCode={code}\nExecMainStatus={status}\n"
            )
        };
        assert!(fell_at_start(&shown(1, 1, 5_400_000)));
        assert!(!fell_at_start(&shown(1, 0, 5_400_000)), "it did its work");
        assert!(!fell_at_start(&shown(2, 9, 5_400_000)), "it was killed");
        assert!(!fell_at_start(&shown(1, 1, 15_000_001)), "it ran before");
        assert!(!fell_at_start(&shown(1, 1, 4_000_000)), "it runs again");
        assert!(!fell_at_start(""));
        let waited = |result: &str, ran: u64| {
            format!(
                "ExecMainStartTimestampMonotonic=0\nExecMainExitTimestampMonotonic=0\nResult={result}\n\
                 InactiveExitTimestampMonotonic=70\nActiveEnterTimestampMonotonic={ran}\n"
            )
        };
        assert!(fell_at_start(&waited("protocol", 60)), "it never got ready");
        assert!(fell_at_start(&waited("exit-code", 0)));
        assert!(!fell_at_start(&waited("exit-code", 71)), "it ran since");
        assert!(!fell_at_start(&waited("signal", 60)), "it was killed");
        let again = waited("exit-code", 60) + "SubState=auto-restart\n";
        assert!(!fell_at_start(&again), "it may have run for long");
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
        assert_eq!(named_in(shown), named.map(PathBuf::from));
        assert_eq!(named_in(""), Vec::<PathBuf>::new());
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
        assert_eq!(changed(earlier, Some(before)), None, "mended since it fell");
    }
}
