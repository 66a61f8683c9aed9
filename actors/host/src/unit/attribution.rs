//! Finds the user and the time of a withdrawal in the journal.

use crate::journal::{Entry, Query};
use crate::{Journal, Runner, account, systemd};
use hale_model::Timestamp;

/// How many of the latest entries are searched.
const MAX_ENTRIES: usize = 200;
const MAX_COMMAND_CHARS: usize = 160;
const SUDO: &str = "/usr/bin/sudo";

/// Describes the latest logged command that contains one of the verbs and names the object: its
/// user, text and time. With `at`, only a command shortly before then counts.
pub async fn of(
    verbs: &[&str],
    object: &str,
    at: Option<Timestamp>,
    runner: &Runner,
) -> Option<String> {
    if verbs.is_empty() || !systemd::is_booted() {
        return None;
    }
    let sources = ["SYSLOG_IDENTIFIER=sudo", "SYSLOG_IDENTIFIER=userdel"];
    let query = Query::latest(MAX_ENTRIES).matching(&sources);
    let entries = Journal::new(runner.clone())
        .entries(&query, "MESSAGE,_UID,_GID,_EXE")
        .await;
    let entries = entries.unwrap_or_else(|error| Entry::parse_all(error.stdout()));
    entries
        .iter()
        .rev()
        .filter(|e| is_authentic(e))
        .find_map(|entry| {
            let when = entry.time()?;
            // A unit may take the default stop timeout of 90 s.
            if at.is_some_and(|at| when > at || at.since(when).as_secs() > 100) {
                return None;
            }
            let who = describe(entry.field("MESSAGE")?, verbs, object)?;
            Some(format!("{who} at {when}"))
        })
}

/// Returns whether the fields that journald sets confirm an entry, whose tag anyone can choose.
///
/// sudo logs as root, or under its caller's real user ID. In that case the line must name the caller,
/// because a process can log a line and execute sudo before journald reads its program.
fn is_authentic(entry: &Entry) -> bool {
    let Some(uid) = entry.field("_UID").and_then(|id| id.parse().ok()) else {
        return false;
    };
    let is_sudo = entry.field("_GID") == Some("0") || entry.field("_EXE") == Some(SUDO);
    let claim = entry.field("MESSAGE").and_then(|m| m.split_once(" : "));
    let is_sender = |user: &str| account::name(uid).is_some_and(|name| name == user.trim());
    uid == 0 || is_sudo && claim.is_some_and(|(user, _)| is_sender(user))
}

/// Reads a line of sudo (`alice : TTY=pts/0 ; USER=root ; COMMAND=/bin/x y`) or of userdel.
fn describe(message: &str, verbs: &[&str], object: &str) -> Option<String> {
    if verbs.contains(&"userdel") && message == format!("delete user '{object}'") {
        return Some("`userdel` ran".to_owned());
    }
    let (user, rest) = message.split_once(" : ")?;
    // The line of a refused command starts with the reason instead of a field.
    if !rest.split(' ').next()?.contains('=') {
        return None;
    }
    let (_, command) = rest.split_once("COMMAND=")?;
    let mut words = command.split([' ', '/']);
    let is_it = words.any(|word| verbs.contains(&word)) && command.contains(object);
    let command: String = command.chars().take(MAX_COMMAND_CHARS).collect();
    is_it.then(|| format!("{} ran `{command}`", user.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_counts_only_if_journald_confirms_its_sender() {
        for (user, uid, gid, program, expected) in [
            ("alice", "0", "0", "", true),
            ("nobody", "65534", "0", "", true),
            ("nobody", "65534", "65534", SUDO, true),
            ("nobody", "65534", "65534", "/usr/bin/logger", false),
            ("alice", "65534", "65534", SUDO, false),
            ("alice", "", "", "", false),
        ] {
            let message = format!("  {user} : PWD=/ ; USER=root ; COMMAND=/bin/true");
            let line =
                serde_json::json!({"MESSAGE": message, "_UID": uid, "_GID": gid, "_EXE": program});
            let entries = Entry::parse_all(&line.to_string());
            assert_eq!(is_authentic(&entries[0]), expected, "{line}");
        }
    }

    #[test]
    fn a_command_that_sudo_refused_names_no_operator() {
        let line = "eve : user NOT in sudoers ; USER=root ; COMMAND=/usr/bin/systemctl stop shop";
        assert_eq!(describe(line, &["stop"], "shop"), None);
    }

    #[test]
    fn a_sudo_line_names_the_operator_only_for_the_same_verb_and_object() {
        let line =
            "   alice : TTY=pts/0 ; PWD=/ ; USER=root ; COMMAND=/usr/bin/systemctl stop shop";
        let expected = "alice ran `/usr/bin/systemctl stop shop`";
        assert_eq!(describe(line, &["stop"], "shop").as_deref(), Some(expected));
        assert_eq!(describe(line, &["mask"], "shop"), None);
        assert_eq!(describe(line, &["stop"], "nginx"), None);
        assert!(describe("delete user 'shop'", &["userdel"], "shop").is_some());
    }
}
