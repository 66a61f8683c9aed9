//! Aligns the lines of two versions of a file.

use crate::known_good::mask::{self, Line, source};
use hale_model::redact::MASK;
use similar::{Algorithm, DiffTag, capture_diff_slices_deadline};
use std::path::Path;
use std::time::{Duration, Instant};

/// After this time the diff is completed with larger hunks than necessary.
const DIFF_TIMEOUT: Duration = Duration::from_millis(500);
pub(super) const BYTE_ORDER_MARK: char = '\u{feff}';

/// The versions that have a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Both,
    Old,
    New,
}

/// One line of a diff.
pub(crate) struct Row<'a> {
    pub(crate) side: Side,
    /// The original text, which may have secrets.
    pub(crate) text: &'a str,
    pub(crate) masked: Line,
    /// The number of earlier lines in the old and in the new version.
    pub(crate) offsets: [usize; 2],
    /// The row that opens its block or section.
    pub(crate) parent: Option<usize>,
}

/// Returns all lines of both versions. Line endings and a byte order mark are not compared.
pub(crate) fn rows<'a>(old: &'a str, new: &'a str) -> Vec<Row<'a>> {
    let texts = [old, new].map(|text| text.trim_start_matches(BYTE_ORDER_MARK));
    let [old_lines, new_lines] = texts.map(|text| Vec::from_iter(text.lines()));
    let deadline = Some(Instant::now() + DIFF_TIMEOUT);
    let operations =
        capture_diff_slices_deadline(Algorithm::Myers, &old_lines, &new_lines, deadline);
    let sides = operations
        .iter()
        .flat_map(|operation| match operation.as_tag_tuple() {
            (DiffTag::Equal, same, _) => vec![Side::Both; same.len()],
            (_, old, new) => [vec![Side::Old; old.len()], vec![Side::New; new.len()]].concat(),
        });
    let [mut old, mut new] = texts.map(|text| text.lines().zip(mask::lines(text)));
    let (mut all, mut offsets) = (vec![], [0, 0]);
    for side in sides {
        let line = match side {
            Side::Old => old.next(),
            Side::New => new.next(),
            Side::Both => old.next().zip(new.next()).map(|(mut a, b)| {
                // An edit can move a line into or out of a block of secrets.
                if a.1.shown != b.1.shown {
                    a.1.shown = MASK.into();
                }
                a
            }),
        };
        all.extend(line.map(|(text, masked)| Row {
            side,
            text,
            masked,
            offsets,
            parent: None,
        }));
        offsets[0] += usize::from(side != Side::New);
        offsets[1] += usize::from(side != Side::Old);
    }
    set_parents(&mut all);
    all
}

/// Makes the rows of a source file readable, as far as each version that has them allows.
pub(super) fn show_source(rows: &mut [Row<'_>], path: &Path, texts: [&str; 2]) {
    let versions = texts.map(|text| source::lines(path, text.trim_start_matches(BYTE_ORDER_MARK)));
    for row in rows {
        let [old, new] = [0, 1].map(|at| versions[at].get(row.offsets[at]).cloned().flatten());
        let shown = match row.side {
            Side::Old => old,
            Side::New => new,
            Side::Both => old.filter(|old| Some(old) == new.as_ref()),
        };
        if let Some(shown) = shown {
            row.masked.shown = shown;
        }
    }
}

fn set_parents(rows: &mut [Row<'_>]) {
    let mut open: Vec<(usize, usize)> = vec![];
    for (index, row) in rows
        .iter_mut()
        .enumerate()
        .filter(|(_, row)| row.has_effect())
    {
        let text = row.text.trim_start();
        let depth = match row.text.starts_with('[') {
            true => 0,
            false => 1 + row.text.len() - text.len() + usize::from(text.starts_with("- ")),
        };
        open.retain(|(outer, _)| *outer < depth);
        row.parent = open.last().map(|(_, parent)| *parent);
        open.push((depth, index));
    }
}

impl Row<'_> {
    /// Returns whether it is neither empty nor a comment.
    pub(crate) fn has_effect(&self) -> bool {
        let text = self.text.trim_start();
        !(text.is_empty() || text.starts_with(['#', ';']) || text.starts_with("//"))
    }
}

/// Returns the name under which a row's first masked value stands, as far as it may be shown.
pub(in crate::known_good) fn name<'a>(rows: &'a [Row<'_>], row: &'a Row<'_>) -> &'a str {
    let mut outwards = std::iter::successors(Some(row), |row| rows.get(row.parent?));
    let last_name = |row: &'a Row<'_>| {
        let before = row.masked.shown.split(MASK).next()?;
        let mut words = before.rsplit(|c: char| !c.is_alphanumeric() && !"_-./:".contains(c));

        // In Python, `or` stands between a variable and its default.
        let is_name = |word: &&str| word.contains(char::is_alphabetic) && !word.contains('/');
        let word = words.find(|word| is_name(word) && *word != "or")?;
        Some(word.trim_end_matches(':'))
    };
    outwards.find_map(last_name).unwrap_or("a value")
}
