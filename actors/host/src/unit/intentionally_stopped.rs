//! Detects a stopped unit that must stay stopped: an operator has masked or disabled it, or its own
//! start conditions exclude this host. Starting it would override its owner's intent.

use crate::journal::Query;
use crate::{Journal, Properties, Runner, Systemd};
use std::path::Path;
use std::time::{Duration, SystemTime};

/// The unit properties that [`reason`] reads.
pub const PROPERTIES: &str = "UnitFileState,ActiveEnterTimestampMonotonic,FragmentPath,DropInPaths";
/// The reason for a unit that may only be waiting for a socket, or that no one has enabled.
pub const NEVER_STARTED: &str = "it is disabled and has not been started since boot";
/// The directory in which symbolic links enable units.
const UNIT_LINK_DIR: &str = "/etc/systemd/system";
/// Disabling a unit up to this long before stopping it, or any time after, is one operation.
const DISABLE_MARGIN: Duration = Duration::from_secs(5);

/// Returns why the unit must stay stopped; `None` if it may be started.
pub async fn reason(unit: &str, shown: &Properties, runner: &Runner) -> Option<String> {
    let has_run = !matches!(shown.get("ActiveEnterTimestampMonotonic"), "" | "0");
    match shown.get("UnitFileState") {
        "masked" | "masked-runtime" => return Some("it is masked".into()),
        "disabled" => match last_transition_of(unit, runner).await {
            Transition::Nothing if !has_run => return Some(NEVER_STARTED.into()),
            Transition::Stopped(at) if was_enabled_changed_since(Path::new(UNIT_LINK_DIR), at) => {
                return Some("it was stopped and disabled".into());
            }
            Transition::Unknown => {
                return Some(
                    "it is disabled, and the journal does not show when it last ran".into(),
                );
            }
            // The entry may have been rotated out of the journal.
            Transition::Nothing | Transition::Stopped(_) | Transition::Started => {}
        },
        _ => {}
    }
    if !may_have_conditions(shown) {
        return None;
    }
    let systemd = Systemd::new(runner.clone());
    unmet_condition(systemd.condition_report(unit).await.ok()?.lines())
}

/// Evaluating conditions makes `systemd-analyze` load every unit, so the unit's files are read first.
fn may_have_conditions(shown: &Properties) -> bool {
    let mut files = shown.list("FragmentPath").chain(shown.list("DropInPaths"));
    files.any(|path| {
        crate::path::read_to_string(path).map_or(true, |text| text.contains("Condition"))
    })
}

/// A unit's latest start or stop since boot.
#[derive(Debug, PartialEq)]
enum Transition {
    Nothing,
    Started,
    Stopped(SystemTime),
    /// The journal is unreadable.
    Unknown,
}

async fn last_transition_of(unit: &str, runner: &Runner) -> Transition {
    let journal = Journal::new(runner.clone());
    let lines = journal.timestamped(&Query::last_transition(unit)).await;
    lines.map_or(Transition::Unknown, |lines| parse_transition(&lines))
}

/// Parses `1766540000.123456 host systemd[1]: Stopping shop.service - The shop...`
fn parse_transition(output: &str) -> Transition {
    let Some(line) = output.lines().rfind(|line| !line.trim().is_empty()) else {
        return Transition::Nothing;
    };
    if !line.contains(": Stopping ") {
        return Transition::Started;
    }
    let at = line.split(' ').next().and_then(|at| at.parse().ok());
    let at = at.and_then(|at| Duration::try_from_secs_f64(at).ok());
    at.and_then(|at| SystemTime::UNIX_EPOCH.checked_add(at))
        .map_or(Transition::Unknown, Transition::Stopped)
}

/// Returns whether any unit was enabled or disabled after the stop, or shortly before it.
fn was_enabled_changed_since(root: &Path, stopped: SystemTime) -> bool {
    let since = stopped.checked_sub(DISABLE_MARGIN).unwrap_or(stopped);
    let wanted_by = std::fs::read_dir(root).into_iter().flatten().flatten();
    let directories = wanted_by.map(|entry| entry.path()).chain([root.to_owned()]);
    directories
        .filter_map(|path| std::fs::symlink_metadata(path).ok())
        .filter(std::fs::Metadata::is_dir)
        .any(|found| found.modified().is_ok_and(|at| at > since))
}

/// Describes an unmet condition on a file, a directory or the host. Other conditions, such as those
/// on the kernel or on capabilities, express a limitation rather than an operator's intent.
fn unmet_condition<'a>(output: impl Iterator<Item = &'a str>) -> Option<String> {
    let output: Vec<&str> = output.collect();
    if !output.iter().any(|line| line.contains("Conditions failed")) {
        return None;
    }
    let kinds = ["Path", "File", "Directory", "Host"].map(|kind| format!("Condition{kind}"));
    let is_intentional = |line: &str| {
        line.trim_end().trim_end_matches('.').ends_with("failed")
            && kinds.iter().any(|kind| line.contains(kind.as_str()))
    };
    let line = output.into_iter().find(|line| is_intentional(line))?;
    let condition = line.find("Condition").map_or(line, |at| &line[at..]);
    Some(format!("its start condition is not met: {condition}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_transition_is_parsed_from_the_journal() {
        let at = SystemTime::UNIX_EPOCH + Duration::from_millis(1_500_000_000_500);
        let stopping = "1500000000.500000 host systemd[1]: Stopping shop.service - The shop...\n";
        assert_eq!(parse_transition(stopping), Transition::Stopped(at));
        let started = "1500000000.500000 host systemd[1]: Started shop.service - The shop.\n";
        assert_eq!(parse_transition(started), Transition::Started);
        assert_eq!(parse_transition("\n"), Transition::Nothing);
        assert_eq!(
            parse_transition("soon host systemd[1]: Stopping it"),
            Transition::Unknown
        );
        assert_eq!(
            parse_transition("-1e300 x: Stopping it"),
            Transition::Unknown
        );
    }

    #[test]
    fn disabling_a_unit_shows_as_a_modified_directory() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("multi-user.target.wants")).unwrap();
        let now = SystemTime::now();
        assert!(was_enabled_changed_since(root.path(), now));
        let later = now + Duration::from_secs(60);
        assert!(!was_enabled_changed_since(root.path(), later));
        assert!(!was_enabled_changed_since(Path::new("/no/such"), now));
    }

    #[test]
    fn conditions_are_evaluated_unless_no_file_of_the_unit_has_one() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let may_have = |text: &str, drop_ins: &str| {
            std::fs::write(file.path(), text).unwrap();
            let shown = format!(
                "FragmentPath={}\nDropInPaths={drop_ins}",
                file.path().display()
            );
            may_have_conditions(&Properties::parse(&shown))
        };
        assert!(!may_have("[Unit]\n", ""));
        assert!(may_have("[Unit]\nConditionPathExists=!/etc/standby\n", ""));
        assert!(may_have("[Unit]\n", "/no/such.conf"));
    }

    #[test]
    fn only_file_and_host_conditions_keep_a_unit_stopped() {
        let of = |output: &'static str| unmet_condition(output.lines());
        let file =
            "shop.service: ConditionPathExists=!/etc/shop/standby failed.\nConditions failed.\n";
        let expected =
            "its start condition is not met: ConditionPathExists=!/etc/shop/standby failed.";
        assert_eq!(of(file).as_deref(), Some(expected));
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
