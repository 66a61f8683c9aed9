//! Reads cron's tables (crontab(5)), to find where a running job is defined.

use crate::files;
use std::path::Path;

const TABLES: [&str; 4] = [
    "/etc/crontab",
    "/etc/cron.d/*",
    "/var/spool/cron/*",
    "/var/spool/cron/crontabs/*",
];
const MAX_TABLES: usize = 256;
const MAX_TABLE_BYTES: usize = 64 << 10;
const MAX_ENTRIES: usize = 4096;

/// One line of a table.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) table: String,
    /// Whether its schedule is `@reboot`, with which cron starts daemons.
    pub(super) is_at_boot: bool,
    user: String,
    /// The words of its command, each between spaces.
    words: String,
}

impl Entry {
    /// Returns whether this entry contains a process's command. The kernel puts the interpreter
    /// before the path of a script.
    pub(super) fn starts(&self, user: &str, command: &str) -> bool {
        let script = command.split_once(' ').map(|(_, rest)| rest);
        let script = script.filter(|rest| rest.contains('/'));
        let mut forms = std::iter::once(command).chain(script);
        self.user == user && forms.any(|form| self.words.contains(&spaced(form)))
    }
}

fn spaced(command: &str) -> String {
    let words = command.split([' ', '\t', ';', '"', '\'']);
    format!(
        " {} ",
        Vec::from_iter(words.filter(|w| !w.is_empty())).join(" ")
    )
}

/// Returns the entries of the readable tables. A job of another table is named without its source.
pub(super) fn all() -> Vec<Entry> {
    let tables = TABLES
        .iter()
        .flat_map(|glob| files::expand(Path::new(glob)));
    let entries = tables.take(MAX_TABLES).flat_map(|table| {
        let bytes = files::read_at(&table, 0, MAX_TABLE_BYTES).unwrap_or_default();
        parse(&table.to_string_lossy(), &String::from_utf8_lossy(&bytes))
    });
    entries.take(MAX_ENTRIES).collect()
}

pub(super) fn parse(table: &str, text: &str) -> Vec<Entry> {
    let entry = |line: &str| {
        let mut words = line.split_whitespace();
        let first = words.next()?;
        let more_fields = match first.chars().next()? {
            '@' => 0,
            '*' | '0'..='9' => 4,
            _ => return None,
        };
        let mut words = words.skip(more_fields);
        let user = match table.starts_with("/etc/") {
            true => words.next()?,
            false => files::name(table),
        };
        Some(Entry {
            table: table.to_owned(),
            is_at_boot: first == "@reboot",
            user: user.to_owned(),
            words: spaced(&Vec::from_iter(words).join(" ")),
        })
    };
    text.lines().filter_map(entry).collect()
}
