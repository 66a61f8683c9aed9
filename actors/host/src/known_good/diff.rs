//! Describes how two versions of a file differ, without their secrets.

use super::mask;
use hale_model::redact;
use similar::{Algorithm, DiffTag, capture_diff_slices_deadline, group_diff_ops};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

const CONTEXT_LINES: usize = 2;
const MAX_LINES: usize = 40;
const MAX_LINE_CHARS: usize = 160;
const MAX_NAMES: usize = 10;
/// After this time the diff is completed with larger hunks than necessary.
const DIFF_TIMEOUT: Duration = Duration::from_millis(500);

/// Returns the hunks of a unified diff, or `None` for a file of keys. The original lines are
/// compared, so a changed secret appears as two equal masked lines.
pub(super) fn unified(path: &Path, old: &str, new: &str) -> Option<String> {
    if mask::is_key_file(path) {
        return None;
    }
    let [old_lines, new_lines] = [old, new].map(|text| Vec::from_iter(text.split_inclusive('\n')));
    let [old_shown, new_shown] = [old, new].map(mask::lines);
    let deadline = Some(Instant::now() + DIFF_TIMEOUT);
    let operations =
        capture_diff_slices_deadline(Algorithm::Myers, &old_lines, &new_lines, deadline);
    let mut lines = vec![];
    for hunk in group_diff_ops(operations, CONTEXT_LINES) {
        let (first, last) = hunk.first().zip(hunk.last())?;
        let range = |start: usize, end: usize| {
            format!(
                "{},{}",
                start + usize::from(end > start),
                end.saturating_sub(start)
            )
        };
        let before = range(first.old_range().start, last.old_range().end);
        let after = range(first.new_range().start, last.new_range().end);
        lines.push(format!("@@ -{before} +{after} @@"));
        for (tag, before, after) in hunk.iter().map(|operation| operation.as_tag_tuple()) {
            let (before, after) = (old_shown.get(before)?.iter(), new_shown.get(after)?.iter());
            if tag == DiffTag::Equal {
                // An edit can move a line into or out of a block of secrets.
                let agreed = before.zip(after).map(|(a, b)| {
                    if a.shown == b.shown {
                        a.shown.as_str()
                    } else {
                        redact::MASK
                    }
                });
                lines.extend(agreed.map(|line| format!(" {line}")));
            } else {
                lines.extend(before.map(|line| format!("-{}", line.shown)));
                lines.extend(after.map(|line| format!("+{}", line.shown)));
            }
        }
    }
    let printable = |line: &String| -> String {
        let line = redact::text(line);
        let chars = line.chars().filter(|c| *c == '\t' || !c.is_control());
        chars.take(MAX_LINE_CHARS).collect()
    };
    let mut shown: Vec<String> = lines.iter().take(MAX_LINES).map(printable).collect();
    if lines.len() > MAX_LINES {
        shown.push(format!("\\ {} more lines", lines.len() - MAX_LINES));
    }
    if !old.is_empty() && !old.contains("\r\n") && new.contains("\r\n") {
        shown.push("\\ the new version has CRLF line endings".to_owned());
    }
    (!shown.is_empty()).then(|| shown.join("\n"))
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
pub(super) fn variables(text: &str) -> BTreeMap<&str, Vec<&str>> {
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
