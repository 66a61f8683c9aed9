//! Finds in the journal who has run a command, and when.

use crate::journal::{Entry, Query};
use crate::{Journal, Runner, account, systemd};
use hale_model::learned::SudoCommand;
use hale_model::{Timestamp, human, redact};
use std::time::Duration;

/// How many of the latest entries are searched.
const MAX_ENTRIES: usize = 200;
const MAX_COMMAND_CHARS: usize = 160;
const MAX_QUOTED_BYTES: usize = 400;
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

/// Returns the recent `sudo` commands, redacted and oldest first, except those from within some units.
///
/// # Errors
/// If the journal cannot be read.
pub async fn commands(
    age: Duration,
    excluded_units: &[&str],
    runner: &Runner,
) -> Result<Vec<SudoCommand>, crate::Error> {
    let query = Query::latest(MAX_ENTRIES).matching(&["SYSLOG_IDENTIFIER=sudo"]);
    let query = query.newest_first_within(age);
    let fields = "MESSAGE,_UID,_GID,_EXE,_TRANSPORT,_SYSTEMD_UNIT";
    let entries = Journal::new(runner.clone()).entries(&query, fields).await?;
    let quoted = |entry: &Entry| quote(entry, excluded_units);
    Ok(entries.iter().rev().filter_map(quoted).collect())
}

fn quote(entry: &Entry, excluded_units: &[&str]) -> Option<SudoCommand> {
    // A service that runs as root can log any text with any tag, so only sudo's program counts there.
    let is_sudo = entry
        .field("_EXE")
        .map_or(entry.field("_UID") != Some("0"), |exe| exe == SUDO);
    let unit = entry.field("_SYSTEMD_UNIT");
    let is_of_service = entry.field("_TRANSPORT") != Some("syslog")
        || unit.is_some_and(|unit| excluded_units.contains(&unit));
    if !is_authentic(entry) || !is_sudo || is_of_service {
        return None;
    }

    let (user, command) = parse(entry.field("MESSAGE")?)?;
    let line = |text: &str| {
        let text = redact::text(text).replace(hale_model::review::is_hidden, " ");
        human::truncate(&text.replace(['\n', '\t'], " "), MAX_QUOTED_BYTES)
    };
    Some(SudoCommand {
        at: entry.time()?,
        by: line(user),
        text: line(&without_credentials(command)),
    })
}

/// Prepares a command for redaction, whose rules find only secrets that an option or a key names.
fn without_credentials(command: &str) -> String {
    // sudo logs white space in octal, which would join the words around it.
    let spaces = ["#011", "#012", "#015", "#040"];
    let command = (spaces.iter()).fold(command.to_owned(), |text, code| text.replace(code, " "));

    // In `mysqladmin password NEW` or `echo USER:NEW | chpasswd`, any argument may be the secret.
    let is_about_credentials = |word: &str| {
        let word = word.to_ascii_lowercase();
        !word.starts_with('-') && !word.contains('=') && (word.contains("passw") || word == "auth")
    };
    let words = Vec::from_iter(command.split_whitespace());
    match words.iter().copied().any(is_about_credentials) {
        true => format!("{} {}", words[0], redact::MASK),
        false => command,
    }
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
    let (user, command) = parse(message)?;
    let mut words = command.split([' ', '/']);
    let is_it = words.any(|word| verbs.contains(&word)) && command.contains(object);
    let command: String = command.chars().take(MAX_COMMAND_CHARS).collect();
    is_it.then(|| format!("{user} ran `{command}`"))
}

/// Returns the user and the command of a line of sudo, unless it refused the command.
fn parse(message: &str) -> Option<(&str, &str)> {
    let (user, rest) = message.split_once(" : ")?;
    // The line of a refused command starts with the reason instead of a field.
    if !rest.split(' ').next()?.contains('=') {
        return None;
    }
    Some((user.trim(), rest.split_once("COMMAND=")?.1))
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
    fn the_output_of_a_service_is_never_quoted_as_a_command() {
        for (program, transport, unit, expected) in [
            (Some(SUDO), "syslog", "session-4.scope", true),
            (Some(SUDO), "syslog", "shop.service", false),
            (Some(SUDO), "stdout", "other.service", false),
            (Some("/usr/bin/python3"), "syslog", "other.service", false),
            (None, "syslog", "other.service", false),
        ] {
            let line = serde_json::json!({
                "MESSAGE": "ana : PWD=/ ; USER=root ; COMMAND=/usr/bin/shopctl --password=hunter2\nid",
                "_UID": "0", "_GID": "0", "_EXE": program, "_TRANSPORT": transport,
                "_SYSTEMD_UNIT": unit, "__REALTIME_TIMESTAMP": "1000000",
            });
            let quoted = quote(&Entry::parse_all(&line.to_string())[0], &["shop.service"]);
            assert_eq!(quoted.is_some(), expected, "{line}");
            assert!(quoted.is_none_or(|c| !c.text.contains("hunter2") && !c.text.contains('\n')));
        }
    }

    #[test]
    fn a_secret_that_no_option_names_is_masked_too() {
        let shown = |command| redact::text(&without_credentials(command)).to_string();
        for command in [
            "/usr/sbin/rabbitmqctl change_password app hunter2",
            "/usr/bin/redis-cli AUTH hunter2",
            "/usr/bin/htpasswd -b /etc/users ana hunter2",
            "/bin/sh -c 'echo app:hunter2 | chpasswd'",
            "/bin/sh -c 'cd /srv#012mysql -phunter2'",
        ] {
            assert!(!shown(command).contains("hunter2"), "{command}");
        }
        assert_eq!(shown("/bin/rm /run/shop.lock"), "/bin/rm /run/shop.lock");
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
