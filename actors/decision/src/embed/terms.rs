//! What was learned of single words: the network's vector of a text blurs the one word that turns trouble into a
//! notice, or one trouble into another ("link is up", "paused", "descriptor"). Fitted with [`super::Relation`].
//!
//! `model/terms.txt` has a term a line, as [`crate::words::terms`] cuts them; `model/terms.bin` a scale (`f32`,
//! little-endian) for each, then a row of [`DIMENSIONS`] `i8` for each: what a trouble with that term looks for.

use super::weights::{Cursor, Matrix};
use super::{BadModel, DIMENSIONS, Related};
use crate::words::Words;
use rustc_hash::FxHashMap;

static NAMES: &str = include_str!("../../model/terms.txt");
static ROWS: &[u8] = include_bytes!("../../model/terms.bin");

/// The terms that were seen often enough to be learned.
#[derive(Debug)]
pub(super) struct Terms {
    places: FxHashMap<&'static str, usize>,
    rows: Matrix,
}

impl Terms {
    pub(super) fn embedded() -> Result<Self, BadModel> {
        let places: FxHashMap<_, _> = NAMES.lines().zip(0..).collect();
        let mut cursor = Cursor::of(ROWS);
        let rows = cursor.matrix(places.len(), DIMENSIONS)?;
        cursor.finished()?;
        Ok(Self { places, rows })
    }

    /// Adds the rows of the known terms, each once, over the root of their number: a long text says no more than a
    /// short one.
    pub(super) fn add_to(&self, sought: &mut Related, said: &Words) {
        let known = said.iter().filter_map(|term| self.places.get(term));
        let mut known: Vec<usize> = known.copied().collect();
        known.sort_unstable();
        known.dedup();
        let weight = (known.len() as f32).sqrt().recip();
        for row in known {
            sought.add(&self.rows, row, weight);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embed::Embedder;
    use crate::words::terms;

    #[test]
    fn a_term_counts_once_and_an_unknown_one_not_at_all() {
        let embedder = Embedder::embedded().unwrap();
        let trouble = embedder.embed("the disk is full");
        let sought = |said| embedder.sought(&trouble, &terms(said));
        assert_eq!(sought("disk full"), sought("full disks xqzzy full"));
        assert_ne!(sought("disk full"), sought("disk"));
        assert_eq!(sought("xqzzy"), embedder.relation().of(&trouble));
    }

    #[test]
    fn no_term_is_listed_twice() {
        assert_eq!(
            Terms::embedded().unwrap().places.len(),
            NAMES.lines().count()
        );
    }
}
