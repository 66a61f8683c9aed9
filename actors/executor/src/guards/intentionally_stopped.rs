//! Whether a unit that does not run is to stay so: somebody has put it aside, or it says itself that it
//! is not for this host now. Whoever starts it all the same acts against its owner.

use super::{Stop, command};
use std::path::Path;
use std::time::{Duration, SystemTime};

/// What `systemctl show` has to tell for it.
pub(crate) const PROPERTIES: &str = "UnitFileState,ActiveEnterTimestampMonotonic";
/// systemd's messages that a unit is started, runs, and is stopped (sd-messages(3)).
const STARTS: &str = "MESSAGE_ID=7d4958e842da4a758f6c1cdc7b36dcc5";
const RUNS: &str = "MESSAGE_ID=39f53479d3a045ac8e11786248231fbf";
const STOPS: &str = "MESSAGE_ID=de5b426a63be47a7b6ac3eaac82e2f6f";
/// Where units are enabled by links in directories.
const ENABLED: &str = "/etc/systemd/system";
/// Whoever disables a unit within this time before he stops it, or later, means both.
const AT_ONCE: Duration = Duration::from_secs(5);

/// Why it is to stay down, in words; `None` if nothing speaks against a start. `shown` is what
/// `systemctl show` tells of it.
pub(crate) async fn why(unit: &str, shown: &str, stop: Stop) -> Option<String> {
    let property = |name: &str| {
        let mut all = shown.lines().filter_map(|line| line.split_once('='));
        all.find(|(found, _)| *found == name)
            .map_or("", |(_, value)| value)
    };
    let has_run = !matches!(property("ActiveEnterTimestampMonotonic"), "" | "0");
    match property("UnitFileState") {
        "masked" | "masked-runtime" => return Some("it is masked".into()),
        "disabled" => match last_done(unit, stop.clone()).await {
            Last::Nothing if !has_run => {
                return Some("it is disabled and has not been started since boot".into());
            }
            Last::Stopped(at) if was_enabled_changed_since(Path::new(ENABLED), at) => {
                return Some("it was stopped and disabled".into());
            }
            Last::Unknown => {
                return Some(
                    "it is disabled, and the journal does not show when it last ran".into(),
                );
            }
            // The journal may no longer reach so far back.
            Last::Nothing | Last::Stopped(_) | Last::Started => {}
        },
        _ => {}
    }
    let argv = ["systemd-analyze", "condition", &format!("--unit={unit}")].map(str::to_owned);
    let said = command::run(command::Wanted::of(argv.into()), &[0, 1], stop).await;
    let text = |name| said.result.get(name).and_then(|v| v.as_str());
    let lines = [text("stdout"), text("stderr")].into_iter().flatten();
    unmet(lines.flat_map(str::lines))
}

/// What was last done with a unit since the host was booted.
#[derive(Debug, PartialEq)]
enum Last {
    Nothing,
    Started,
    Stopped(SystemTime),
    /// The journal can't be read.
    Unknown,
}

async fn last_done(unit: &str, stop: Stop) -> Last {
    let argv = ["journalctl", "--boot", "--unit", unit, STARTS, RUNS, STOPS];
    let more = ["--lines=1", "--output=short-unix", "--quiet", "--no-pager"];
    let argv = argv.into_iter().chain(more).map(str::to_owned).collect();
    let said = command::run(command::Wanted::of(argv), &[0], stop).await;
    match said.result.get("stdout").and_then(|v| v.as_str()) {
        Some(line) if said.result.get("exit").and_then(|v| v.as_i64()) == Some(0) => last_in(line),
        _ => Last::Unknown,
    }
}

/// `1766540000.123456 host systemd[1]: Stopping shop.service - The shop...`
fn last_in(said: &str) -> Last {
    let Some(line) = said.lines().rfind(|line| !line.trim().is_empty()) else {
        return Last::Nothing;
    };
    if !line.contains(": Stopping ") {
        return Last::Started;
    }
    let at = line.split(' ').next().and_then(|at| at.parse().ok());
    let at = at.and_then(|at| Duration::try_from_secs_f64(at).ok());
    at.and_then(|at| SystemTime::UNIX_EPOCH.checked_add(at))
        .map_or(Last::Unknown, Last::Stopped)
}

/// Whether a unit was enabled or disabled since then, or shortly before.
fn was_enabled_changed_since(home: &Path, stopped: SystemTime) -> bool {
    let since = stopped.checked_sub(AT_ONCE).unwrap_or(stopped);
    let wanted_by = std::fs::read_dir(home).into_iter().flatten().flatten();
    let directories = wanted_by.map(|entry| entry.path()).chain([home.to_owned()]);
    directories
        .filter_map(|path| std::fs::symlink_metadata(path).ok())
        .filter(std::fs::Metadata::is_dir)
        .any(|found| found.modified().is_ok_and(|at| at > since))
}

/// The condition by which it is not for this host now: one about a file, a directory or the host. Others
/// (of the kernel, of its capabilities) say what can't be, not what somebody wants.
fn unmet<'a>(said: impl Iterator<Item = &'a str>) -> Option<String> {
    let said: Vec<&str> = said.collect();
    if !said.iter().any(|line| line.contains("Conditions failed")) {
        return None;
    }
    let kinds = ["Path", "File", "Directory", "Host"].map(|kind| format!("Condition{kind}"));
    let is_its = |line: &str| {
        line.trim_end().trim_end_matches('.').ends_with("failed")
            && kinds.iter().any(|kind| line.contains(kind.as_str()))
    };
    let line = said.into_iter().find(|line| is_its(line))?;
    let condition = line.find("Condition").map_or(line, |at| &line[at..]);
    Some(format!("its start condition is not met: {condition}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_last_done_is_read_from_the_journal() {
        let at = SystemTime::UNIX_EPOCH + Duration::from_millis(1_500_000_000_500);
        let stopping = "1500000000.500000 host systemd[1]: Stopping shop.service - The shop...\n";
        assert_eq!(last_in(stopping), Last::Stopped(at));
        let started = "1500000000.500000 host systemd[1]: Started shop.service - The shop.\n";
        assert_eq!(last_in(started), Last::Started);
        assert_eq!(last_in("\n"), Last::Nothing);
        assert_eq!(last_in("soon host systemd[1]: Stopping it"), Last::Unknown);
        assert_eq!(last_in("-1e300 x: Stopping it"), Last::Unknown);
    }

    #[test]
    fn who_disables_a_unit_changes_a_directory() {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join("multi-user.target.wants")).unwrap();
        let now = SystemTime::now();
        assert!(was_enabled_changed_since(home.path(), now));
        let later = now + Duration::from_secs(60);
        assert!(!was_enabled_changed_since(home.path(), later));
        assert!(!was_enabled_changed_since(Path::new("/no/such"), now));
    }

    #[test]
    fn only_conditions_about_files_and_the_host_keep_it_down() {
        let of = |said: &'static str| unmet(said.lines());
        let file =
            "shop.service: ConditionPathExists=!/etc/shop/standby failed.\nConditions failed.\n";
        let told = "its start condition is not met: ConditionPathExists=!/etc/shop/standby failed.";
        assert_eq!(of(file).as_deref(), Some(told));
        assert_eq!(
            of("x: ConditionCapability=CAP_SYS_TIME failed.\nConditions failed.\n"),
            None
        );
        assert_eq!(
            of("x: ConditionPathExists=/a succeeded.\nConditions succeeded.\n"),
            None
        );
        assert_eq!(of(""), None);
    }
}
