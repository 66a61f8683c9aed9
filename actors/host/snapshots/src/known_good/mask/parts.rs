//! Finds the parts of secrets in a text. A parser that stumbles over a character in a password quotes
//! only what precedes or follows it.

use super::context;
use std::collections::HashSet;
use std::ops::Range;

/// A shorter part occurs in messages by chance.
const MIN_PART_BYTES: usize = 6;
const MAX_PARTS: usize = 16_384;

/// Every run of [`MIN_PART_BYTES`] in some secrets.
#[derive(Default)]
pub(super) struct Parts(HashSet<[u8; MIN_PART_BYTES]>);

impl Parts {
    pub(super) fn learn(&mut self, secret: &str) {
        // A run across a space, such as ` the s`, occurs in any sentence.
        let words = secret.split_whitespace();
        let runs = words.flat_map(|word| word.as_bytes().windows(MIN_PART_BYTES));
        self.extend(runs.filter_map(|run| run.first_chunk()));
    }

    pub(super) fn inherit(&mut self, earlier: &Self) {
        self.extend(earlier.0.iter());
    }

    fn extend<'a>(&mut self, runs: impl Iterator<Item = &'a [u8; MIN_PART_BYTES]>) {
        self.0.extend(runs.take(MAX_PARTS - self.0.len()));
    }

    /// Returns where a text has such parts, in order and without overlaps.
    pub(super) fn find(&self, text: &str) -> Vec<Range<usize>> {
        let mut found: Vec<Range<usize>> = vec![];
        if self.0.is_empty() {
            return found;
        }
        for (at, run) in text.as_bytes().windows(MIN_PART_BYTES).enumerate() {
            if !self.0.contains(run) {
                continue;
            }
            let start = text.floor_char_boundary(at);
            let end = text.ceil_char_boundary(at + MIN_PART_BYTES);
            match found.last_mut() {
                Some(last) if start <= last.end => last.end = end,
                _ => found.push(start..end),
            }
        }
        found.retain(|range| !context::is_within_word(text, range));
        found
    }
}
