//! Detects an exit after which systemd was explicitly configured to leave a unit down.

use crate::{Optional, Properties, ReadError, path};

/// `ExecMainCode` of a process that exited by itself (`CLD_EXITED` in sigaction(2)).
const EXITED: u64 = 1;
/// The names that `systemctl show` gives the signals from 1 on.
const SIGNALS: [&str; 31] = [
    "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2",
    "PIPE", "ALRM", "TERM", "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG",
    "XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO", "PWR", "SYS",
];
/// The units of packages, and those that are generated for init scripts. `Restart=no` only repeats
/// the default there, whereas an administrator or a cluster manager writes it for a reason.
const SHIPPED_UNITS: [&str; 3] = ["/lib/", "/usr/lib/", "/run/systemd/generator.late/"];

/// Describes the instruction that keeps a unit down after its last run, if there is one.
///
/// # Errors
/// If a file of the unit cannot be read.
pub fn reason(unit: &Properties) -> Result<Option<String>, ReadError> {
    let is_down = matches!(unit.get("ActiveState"), "inactive" | "failed");
    let is_finished_job = unit.is_job() && unit.get("Result") == "success";
    let Some((listed_as, ending)) = ending(unit).filter(|_| is_down && !is_finished_job) else {
        return Ok(None);
    };

    // An exit that counts as a success is an instruction only to a unit that restarts on failure.
    let has_policy = unit.get("Restart") != "no";
    let lists = |setting| unit.list(setting).any(|entry| entry == listed_as);
    let instruction = if lists("RestartPreventExitStatus") {
        Some("its setting RestartPreventExitStatus".to_owned())
    } else if has_policy && unit.get("Result") == "success" && lists("SuccessExitStatus") {
        Some("its setting SuccessExitStatus".to_owned())
    } else if has_policy {
        None
    } else {
        file_with_restart_no(unit)?.map(|file| format!("`Restart=no` in {file}"))
    };
    Ok(instruction.map(|by| format!("ended with {ending}, after which {by} forbids a restart")))
}

/// Returns how the main process ended: as systemd's lists name that, and in words.
fn ending(unit: &Properties) -> Option<(String, String)> {
    let code = unit.number("ExecMainCode").filter(|code| *code > 0)?;
    let status = unit.number("ExecMainStatus")?;
    if code == EXITED {
        return Some((status.to_string(), format!("exit status {status}")));
    }

    let name = (1..).zip(SIGNALS).find(|(number, _)| *number == status);
    let name = name.map_or("", |(_, name)| name);
    Some((name.to_owned(), format!("signal {status}")))
}

/// Returns the drop-in, or the administrator's unit file, that sets `Restart=no`.
pub fn file_with_restart_no(unit: &Properties) -> Result<Option<&str>, ReadError> {
    let is_shipped = |file: &str| SHIPPED_UNITS.iter().any(|root| file.starts_with(root));
    let own = unit.list("FragmentPath").filter(|file| !is_shipped(file));
    let says_no = |line: &str| {
        line.split_once('=')
            .is_some_and(|(key, value)| (key.trim(), value.trim()) == ("Restart", "no"))
    };

    for file in own.chain(unit.list("DropInPaths")).rev() {
        let text = path::read_to_string(file).map_err(|error| ReadError::io(file, &error));
        if text.optional()?.is_some_and(|t| t.lines().any(says_no)) {
            return Ok(Some(file));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAILED: &str = "ActiveState=failed;Result=exit-code;ExecMainCode=1;ExecMainStatus=65";
    const ABORTED: &str = "ActiveState=failed;Result=core-dump;ExecMainCode=3;ExecMainStatus=6";

    fn of(shown: &str) -> Option<String> {
        reason(&Properties::parse(&shown.replace(';', "\n"))).unwrap()
    }

    #[test]
    fn only_the_listed_status_or_signal_forbids_a_restart() {
        for (ending, listed, is_forbidden) in [
            (FAILED, "3 65", true),
            (FAILED, "6 KILL", false),
            (FAILED, "", false),
            (ABORTED, "65 ABRT", true),
            (ABORTED, "6", false),
            (
                "ActiveState=failed;ExecMainCode=0;ExecMainStatus=0",
                "0",
                false,
            ),
            (
                "ActiveState=activating;ExecMainCode=1;ExecMainStatus=65",
                "65",
                false,
            ),
        ] {
            let shown = format!("{ending};Restart=always;RestartPreventExitStatus={listed}");
            assert_eq!(of(&shown).is_some(), is_forbidden, "{shown}");
        }
    }

    #[test]
    fn a_status_that_was_declared_a_success_keeps_a_daemon_down() {
        let ended = "ActiveState=inactive;Result=success;ExecMainCode=1;ExecMainStatus=75";
        let with = |more: &str| of(&format!("{ended};SuccessExitStatus=75;{more}")).is_some();
        assert!(with("Restart=on-failure"));
        assert!(!with("Restart=on-failure;Type=oneshot"));
        assert!(!with("Restart=no"));
    }

    #[test]
    fn restart_no_counts_only_if_it_is_written_and_in_force() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let with = |text: &str, policy: &str, key: &str| {
            std::fs::write(file.path(), format!("[Service]\n{text}\n")).unwrap();
            let path = file.path().display();
            of(&format!("{ABORTED};Restart={policy};{key}={path}")).is_some()
        };
        assert!(with("Restart=no", "no", "FragmentPath"));
        assert!(with("Restart = no", "no", "DropInPaths"));
        assert!(!with("RestartSec=5\n# Restart=no", "no", "FragmentPath"));
        assert!(!with("Restart=no", "on-abort", "FragmentPath"));
    }
}
