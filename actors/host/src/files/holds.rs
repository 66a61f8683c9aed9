//! Guesses from names and content that a file must be kept. This is only an additional veto beside
//! [`super::protection`]. A false alarm leaves the cleanup to an operator, so the patterns are broad.

use super::{Entry, Scan, read_at, read_end};
use regex::RegexSet;
use serde::Serialize;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::LazyLock;

/// How much of a file is read to judge its content.
const SAMPLE_BYTES: usize = 16 << 10;

/// Why a file must be kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// It is protected, or a name or a note asks to keep it.
    OnHold,
    /// It records who did what.
    AuditTrail,
    /// Its name suggests business records, or logs that exist nowhere else.
    Records,
    /// It is data, whatever its name says.
    NotALog,
    /// logrotate is configured to keep it for long.
    Retention,
    /// A process has it open, or it was read recently.
    InUse,
}

/// A file that must be kept.
#[derive(Debug, Clone, PartialEq, Serialize, schemars::JsonSchema)]
pub struct Hold {
    /// The file, or the note or marker that protects its directory.
    pub path: String,
    /// Why it must be kept.
    pub reason: Reason,
}

impl Hold {
    /// Creates a hold.
    pub fn new(path: &str, reason: Reason) -> Self {
        let path = path.to_owned();
        Self { path, reason }
    }
}

/// The indexes of [`PATTERNS`].
#[derive(Clone, Copy)]
enum Pattern {
    HoldName,
    NoteName,
    NoteText,
    StoreFile,
    Segment,
    DataDirectory,
    Records,
    Archive,
    Diagnostics,
}

const PATTERNS: [&str; 9] = [
    "(do.?not|don.?t|never).?(delete|remove|clean|touch)|/[._]?keep([^a-z]|$)|[^a-z]legal|forensic\
     |evidence|investigat|litigation|incident|subpoena|lawsuit|complian|retention|preserve",
    r"readme|note|hold|\.txt$|\.md$",
    "(not|don.?t|never) (to )?(be )?(delete|remove|clean|touch|truncate)|only copy\
     |no (other )?(copy|backup)|be (kept|preserved|retained)|keep (this|these|them|until)\
     |legal hold|evidence|forensic",
    r"\.timeindex$|\.sst$|/manifest-\d+$|/pg_version$|/ibdata1$",
    r"(\D0\d{3,}|/\d+)\.log$|bin\.\d+$",
    "^/var/lib/|(sql|/pg|maria|mongo|redis|kafka|cassandra).*/",
    "payment|invoice|billing|ledger|journal|transaction|accounting|booking|receipt|medical|patient\
     |consent|contract",
    "auth|secur|archiv|remote|unsent|outbox|spool",
    r#"debug|info|notice|warn|error|fail|fatal|trace|exception|time.{0,2}out|refused|http/|(get|head) /"#,
];

/// Returns whether lower-cased text matches a pattern.
fn matches(pattern: Pattern, text: &str) -> bool {
    static SET: LazyLock<Option<RegexSet>> = LazyLock::new(|| RegexSet::new(PATTERNS).ok());
    let text = text.to_ascii_lowercase();
    SET.as_ref()
        .is_none_or(|set| set.matches(&text).matched(pattern as usize))
}

fn sample_matches(pattern: Pattern, path: &str) -> Option<bool> {
    let sample = read_at(path, 0, SAMPLE_BYTES)?;
    let text = String::from_utf8_lossy(&sample);
    Some(matches(
        pattern,
        &text.split_whitespace().collect::<Vec<_>>().join(" "),
    ))
}

/// Returns a note or marker that protects a whole directory: one of its entries, or a file in its
/// parent. A parent that others share, such as `/tmp`, does not count.
pub fn of_directory(directory: &Path, entries: &[Entry]) -> Option<Hold> {
    let is_own = |p: &&Path| p.metadata().is_ok_and(|m| m.mode() & 0o002 == 0);
    let parent = directory.parent().filter(is_own);
    let beside = parent.map(|parent| Scan::of(parent, 1)).unwrap_or_default();
    let mut all = entries.iter().chain(beside.files());
    let marker = all.find(|entry| matches(Pattern::HoldName, &entry.path) || is_note(entry))?;
    Some(Hold::new(&marker.path, Reason::OnHold))
}

fn is_note(entry: &Entry) -> bool {
    entry.metadata.is_file()
        && entry.metadata.len() <= SAMPLE_BYTES as u64
        && matches(Pattern::NoteName, entry.name())
        && sample_matches(Pattern::NoteText, &entry.path).unwrap_or(true)
}

/// Returns a file which shows that a directory belongs to a database. Kafka, RocksDB and LevelDB
/// name their data files `*.log`.
pub fn of_data_store(entries: &[Entry]) -> Option<Hold> {
    let file = entries
        .iter()
        .find(|entry| matches(Pattern::StoreFile, &entry.path))?;
    Some(Hold::new(&file.path, Reason::NotALog))
}

/// Returns a reason to keep a log, judging by its path alone.
pub fn by_name(path: &str) -> Option<Reason> {
    let is_system_log = ["syslog", "messages", "maillog"].contains(&super::name(path));
    if path.to_ascii_lowercase().contains("audit") {
        Some(Reason::AuditTrail)
    } else if matches(Pattern::HoldName, path) {
        Some(Reason::OnHold)
    } else if matches(Pattern::Segment, path) {
        Some(Reason::NotALog)
    } else if is_system_log && !path.starts_with("/var/log/") {
        // A log server keeps these for other hosts.
        Some(Reason::Records)
    } else {
        None
    }
}

/// Returns whether a path is where databases keep their data.
pub fn is_in_data_directory(path: &str) -> bool {
    !path.starts_with("/var/log/") && matches(Pattern::DataDirectory, path)
}

/// Returns whether a log's name suggests that its old copies may be required.
pub fn may_be_required(path: &str) -> bool {
    matches(Pattern::Records, path) || matches(Pattern::Archive, path)
}

/// Returns a reason to keep an uncompressed log, judging by its content.
pub fn by_content(path: &str, is_open: bool) -> Option<Reason> {
    let (Some(start), Some(end)) = (read_at(path, 0, SAMPLE_BYTES), read_end(path, 1000)) else {
        return Some(Reason::NotALog);
    };
    let is_binary = |byte: &u8| matches!(byte, 0..=8 | 14..=26);
    // An open file of zeros may be space that a database has reserved.
    let is_empty = !is_open && start.iter().chain(&end).all(|byte| *byte == 0);
    // Rotation by `copytruncate` can leave zeros at the start.
    let mut text = start.iter().filter(|byte| **byte != 0).chain(&end);
    if !is_empty && text.any(is_binary) {
        return Some(Reason::NotALog);
    }
    // The diagnostic log of a billing service has levels or requests; its ledger has neither.
    let is_diagnostic = || sample_matches(Pattern::Diagnostics, path) == Some(true);
    (matches(Pattern::Records, path) && !is_diagnostic()).then_some(Reason::Records)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::create;

    #[test]
    fn a_note_or_marker_protects_its_directory() {
        for (name, text, is_held) in [
            (
                "logs/README",
                "These must\nnot be deleted before May.",
                true,
            ),
            ("logs/DO_NOT_DELETE", "", true),
            ("logs/case/LEGAL_HOLD.txt", "", true),
            ("notes.md", "The logs are our only copy.", true),
            ("logs/README", "The shop writes its logs here.", false),
            ("logs/keepalived.log", "", false),
            ("logs/illegal_requests.log", "", false),
        ] {
            let root = tempfile::tempdir().unwrap();
            create(root.path(), name, text.as_bytes(), 0);
            let logs = root.path().join("logs");
            let hold = of_directory(&logs, &Scan::of(&logs, 3).entries);
            assert_eq!(hold.is_some(), is_held, "{name}");
        }
    }

    #[test]
    fn names_reveal_audit_trails_segments_and_other_hosts_logs() {
        for (path, reason) in [
            ("/var/log/audit/audit.log", Some(Reason::AuditTrail)),
            ("/srv/log/orders-0001.log", Some(Reason::NotALog)),
            ("/srv/log/web-1/messages", Some(Reason::Records)),
            ("/var/log/messages", None),
            ("/var/log/shop/shop-20260131.log", None),
        ] {
            assert_eq!(by_name(path), reason, "{path}");
        }
    }

    #[test]
    fn content_reveals_data_and_business_records() {
        let root = tempfile::tempdir().unwrap();
        let check =
            |name, text: &[u8], is_open| by_content(&create(root.path(), name, text, 0), is_open);
        assert_eq!(check("a.log", b"\x1b[31mred\x1b[0m\n", true), None);
        assert_eq!(
            check("a.log", b"\0\0\0\x05first", false),
            Some(Reason::NotALog)
        );
        assert_eq!(check("a.log", &[0; 64], true), Some(Reason::NotALog));
        assert_eq!(check("a.log", &[0; 64], false), None);
        assert_eq!(
            check("payments.log", b"4711;12.50;EUR\n", true),
            Some(Reason::Records)
        );
        assert_eq!(
            check("payments.log", b"DEBUG pool has 4 idle\n", true),
            None
        );
    }
}
