//! Describes how two versions of a file differ, without their secrets.

pub(crate) mod rows;
#[cfg(test)]
mod tests;

use super::{mask, reopening};
use hale_model::pattern::Pattern;
use hale_model::redact;
use rows::{BYTE_ORDER_MARK, Row, Side};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const CONTEXT_LINES: usize = 2;
const MAX_LINES: usize = 36;
const MAX_LINE_CHARS: usize = 160;
const MAX_NAMES: usize = 10;
/// The characters that look like a space, or like nothing.
const INVISIBLE: [(char, &str); 5] = [
    (BYTE_ORDER_MARK, "a byte order mark"),
    ('\u{a0}', "a no-break space"),
    ('\u{202f}', "a narrow no-break space"),
    ('\u{200b}', "a zero-width space"),
    ('\u{ad}', "a soft hyphen"),
];
static LINE_NUMBER: Pattern = Pattern::new(r"(?:\bline:? +|[a-z]:)(\d{1,6})\b");

/// Returns the hunks of a unified diff, or `None` for a file of keys. The original lines are
/// compared, so a changed secret appears as two equal masked lines.
pub(super) fn unified(path: &Path, old: &str, new: &str) -> Option<String> {
    blaming(path, old, new, &[])
}

/// Like [`unified`]. The hunk with the line that one of the errors blames comes first, so that no
/// limit cuts it off.
pub fn blaming(path: &Path, old: &str, new: &str, errors: &[&str]) -> Option<String> {
    if mask::is_key_file(path) || old == new {
        return None;
    }
    let mut rows = rows::rows(old, new);
    let secrets = reopening::changed_secrets(&rows).into_iter();
    let secrets = Vec::from_iter(secrets.map(str::to_owned));
    rows::show_source(&mut rows, path, [old, new]);

    let around =
        |at: usize| at.saturating_sub(CONTEXT_LINES)..rows.len().min(at + CONTEXT_LINES + 1);
    let changed = (0..rows.len()).filter(|at| rows[*at].side != Side::Both);
    let mut relevant = BTreeSet::from_iter(changed.flat_map(around));
    let blamed = errors
        .iter()
        .find_map(|error| blamed(&rows, &relevant, error));
    let first = Vec::from_iter(blamed.into_iter().flat_map(around));
    relevant.retain(|at| !first.contains(at));
    let mut chosen = Vec::from_iter(first.into_iter().chain(relevant));
    let omitted = chosen.len().saturating_sub(MAX_LINES);
    match omitted {
        0 if chosen.len() <= MAX_LINES / 3 => chosen.sort_unstable(),
        _ => chosen.truncate(MAX_LINES),
    }
    let hunks = chosen.chunk_by(|a, b| a + 1 == *b);
    let mut lines = Vec::from_iter(hunks.flat_map(|indices| hunk(&rows, indices)));
    if secrets.iter().any(|name| {
        !lines
            .iter()
            .take(MAX_LINES / 3)
            .any(|line| line.contains(name))
    }) {
        let names = Vec::from_iter(secrets.into_iter().take(MAX_NAMES));
        lines.insert(0, format!("\\ these secrets differ: {}", names.join(", ")));
    }
    if omitted > 0 {
        lines.push(format!("\\ {omitted} more lines"));
    }
    lines.extend(invisible(old, new).filter(|_| !old.is_empty() && !new.is_empty()));
    if lines.is_empty() {
        lines.push("\\ only line endings or invisible characters differ".into());
    }
    Some(lines.join("\n"))
}

/// Returns the number of the line in which an error was found.
pub(crate) fn line_number(error: &str) -> Option<usize> {
    LINE_NUMBER.groups(error).pop()?.parse().ok()
}

/// Returns the row near a change whose number an error gives, or else the new row that it cites.
fn blamed(rows: &[Row<'_>], relevant: &BTreeSet<usize>, error: &str) -> Option<usize> {
    let number = line_number(error);
    let mut present = relevant
        .iter()
        .copied()
        .filter(|at| rows[*at].side != Side::Old);
    let numbered = present
        .clone()
        .find(|at| Some(rows[*at].offsets[1] + 1) == number);
    let quoted = Vec::from_iter(
        error
            .split(['"', '\'', '`'])
            .skip(1)
            .filter(|q| q.trim().len() > 3),
    );
    let is_cited = |row: &Row<'_>| {
        row.side == Side::New && row.has_effect() && quoted.iter().any(|q| row.text.contains(q))
    };
    numbered.or_else(|| present.find(|at| is_cited(&rows[*at])))
}

/// Returns the new version's line that an error blames.
pub fn blamed_line<'a>(old: &'a str, new: &'a str, errors: &[&str]) -> Option<&'a str> {
    let rows = rows::rows(old, new);
    let added = (0..rows.len())
        .filter(|at| rows[*at].side == Side::New)
        .collect();
    let found = errors.iter().find_map(|error| blamed(&rows, &added, error));
    Some(rows[found?].text)
}

fn hunk(all: &[Row<'_>], indices: &[usize]) -> Vec<String> {
    let rows = Vec::from_iter(indices.iter().map(|at| &all[*at]));
    let [before, after] = [(0, Side::New), (1, Side::Old)].map(|(version, other)| {
        let count = rows.iter().filter(|row| row.side != other).count();
        let offset = rows.first().map_or(0, |row| row.offsets[version]);
        format!("{},{count}", offset + usize::from(count > 0))
    });
    let printable = |row: &&Row<'_>| -> Vec<char> {
        let line = redact::text(&row.masked.shown);
        line.chars()
            .filter(|c| *c == '\t' || !c.is_control())
            .collect()
    };
    let texts = Vec::from_iter(rows.iter().map(printable));
    let mut lines = vec![format!("@@ -{before} +{after} @@")];
    for (row, text) in rows.iter().zip(&texts) {
        let (sign, opposite) = match row.side {
            Side::Both => (' ', None),
            Side::Old => ('-', Some(Side::New)),
            Side::New => ('+', Some(Side::Old)),
        };
        let others = rows
            .iter()
            .zip(&texts)
            .filter(|(other, _)| Some(other.side) == opposite);
        let shared =
            others.map(|(_, other)| text.iter().zip(other).take_while(|(a, b)| a == b).count());
        lines.push(format!(
            "{sign}{}",
            cut_around(text, shared.max().unwrap_or(0))
        ));
    }
    lines
}

fn cut_around(text: &[char], difference: usize) -> String {
    if text.len() <= MAX_LINE_CHARS {
        return text.iter().collect();
    }
    let start = difference.saturating_sub(MAX_LINE_CHARS / 4);
    let end = text.len().min(start + MAX_LINE_CHARS / 2);
    let mark = |is_cut: bool| is_cut.then_some(&'…');
    let chars = mark(start > 0).into_iter().chain(&text[start..end]);
    chars.chain(mark(end < text.len())).collect()
}

/// Names the differences that a reader cannot see.
fn invisible(old: &str, new: &str) -> Option<String> {
    let [old, new] = [old, new].map(|text| {
        let characters = INVISIBLE.iter().filter(|(c, _)| text.contains(*c));
        let mut traits = BTreeSet::from_iter(characters.map(|(_, name)| *name));
        let is_control = |c: char| c.is_control() && !"\t\r\n".contains(c);
        traits.extend(text.contains(is_control).then_some("a control character"));
        traits.extend(text.contains("\r\n").then_some("CRLF line endings"));
        traits.extend(
            text.contains(" \n")
                .then_some("a space at the end of a line"),
        );
        traits.extend((!text.ends_with('\n')).then_some("no final newline"));
        traits
    });
    let sides = [("new", &new - &old), ("old", &old - &new)].into_iter();
    let notes = sides.filter(|(_, only)| !only.is_empty());
    let notes = notes.map(|(side, only)| {
        format!(
            "the {side} version has {}",
            Vec::from_iter(only).join(" and ")
        )
    });
    let notes = Vec::from_iter(notes);
    (!notes.is_empty()).then(|| format!("\\ {}", notes.join("; ")))
}

/// Returns the names of the variables that differ, as the end of a summary.
pub(super) fn names(old: &str, new: &str) -> String {
    let (old, new) = (variables(old), variables(new));
    let all: BTreeSet<&str> = old.keys().chain(new.keys()).copied().collect();
    let describe = |name: &str| match (old.get(name), new.get(name)) {
        (None, _) => Some(format!("added {name}")),
        (_, None) => Some(format!("removed {name}")),
        (before, after) => (before != after).then(|| format!("new value of {name}")),
    };
    let mut names: Vec<String> = all.into_iter().filter_map(describe).collect();
    if names.len() > MAX_NAMES {
        let more = names.split_off(MAX_NAMES).len();
        names.push(format!("{more} more"));
    }
    match names.is_empty() {
        true => String::new(),
        false => format!(" ({})", redact::text(&names.join(", "))),
    }
}

/// Returns the lines of each variable. A line within a value may look like an assignment.
pub(crate) fn variables(text: &str) -> BTreeMap<&str, Vec<&str>> {
    let (mut all, mut current) = (BTreeMap::<_, Vec<_>>::new(), None);
    for (line, masked) in text.lines().zip(mask::lines(text)) {
        let line = line.trim().trim_start_matches("export ");
        let name = line.split_once('=').map(|(name, _)| name.trim());
        let name = name.filter(|name| !name.is_empty() && masked.shown.contains(name));
        if !line.is_empty() && !line.starts_with(['#', ';']) {
            current = name.or(current);
            if let Some(name) = current {
                all.entry(name).or_default().push(line);
            }
        }
    }
    all
}
