//! Finds the user and the time of a withdrawal in the journal.

use super::{Stop, units};
use hale_host::journal::Query;
use hale_host::systemd;
use hale_model::Timestamp;

/// How many of the latest entries are searched.
const MAX_ENTRIES: usize = 200;
const MAX_COMMAND_CHARS: usize = 160;

/// Returns `: alice ran `…` at …` for the latest logged command that contains one of the verbs and
/// names the object, or an empty string. With `at`, only a command shortly before then counts.
pub(super) async fn of(verbs: &[&str], object: &str, at: Option<Timestamp>, stop: &Stop) -> String {
    if verbs.is_empty() || !systemd::is_booted() {
        return String::new();
    }
    let sources = ["SYSLOG_IDENTIFIER=sudo", "SYSLOG_IDENTIFIER=userdel"];
    let entries = units::journal(&Query::latest(MAX_ENTRIES).matching(&sources), stop).await;
    let described = entries.iter().rev().find_map(|entry| {
        let when = entry.time()?;
        // A unit may take the default stop timeout of 90 s.
        if at.is_some_and(|at| when > at || at.since(when).as_secs() > 100) {
            return None;
        }
        let who = describe(entry.field("MESSAGE")?, verbs, object)?;
        Some(format!(": {who} at {when}"))
    });
    described.unwrap_or_default()
}

/// Reads a line of sudo (`alice : TTY=pts/0 ; USER=root ; COMMAND=/bin/x y`) or of userdel.
fn describe(message: &str, verbs: &[&str], object: &str) -> Option<String> {
    if verbs.contains(&"userdel") && message == format!("delete user '{object}'") {
        return Some("`userdel` ran".to_owned());
    }
    let (user, rest) = message.split_once(" : ")?;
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
