//! BM25 over the words of playbooks: finds the exact terms that vectors blur (Robertson and
//! Zaragoza, "The Probabilistic Relevance Framework: BM25 and Beyond", 2009).

use crate::text::words::{self, Words};
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

/// Term frequency saturation.
const K1: f64 = 1.2;
/// Strength of the length normalisation.
const B: f64 = 0.75;

/// An inverted index over short texts.
#[derive(Debug, Default)]
pub struct Lexical {
    /// For each term, the texts that contain it and its length-normalised frequency in each.
    postings: FxHashMap<String, Vec<(usize, f64)>>,
    texts: usize,
}

impl Lexical {
    /// Builds an index in which texts are identified by position.
    pub fn build<'a>(texts: impl IntoIterator<Item = &'a str>) -> Self {
        let texts: Vec<Words> = texts.into_iter().map(words::terms).collect();
        let total: usize = texts.iter().map(Words::len).sum();
        let mean = (total as f64 / texts.len().max(1) as f64).max(1.0);
        let mut lexical = Self {
            postings: FxHashMap::default(),
            texts: texts.len(),
        };
        for (i, terms) in texts.iter().enumerate() {
            let mut counts: FxHashMap<&str, f64> = FxHashMap::default();
            terms
                .iter()
                .for_each(|t| *counts.entry(t).or_default() += 1.0);
            let length = 1.0 - B + B * terms.len() as f64 / mean;
            for (term, count) in counts {
                let weight = count * (K1 + 1.0) / (count + K1 * length);
                lexical
                    .postings
                    .entry(term.to_owned())
                    .or_default()
                    .push((i, weight));
            }
        }
        lexical
    }

    /// Scores every text against the distinct terms of a query. A text that has none scores 0.
    pub fn scores(&self, terms: &Words) -> Vec<f64> {
        let mut scores = vec![0.0; self.texts];
        let mut counted = FxHashSet::with_capacity_and_hasher(terms.len(), FxBuildHasher);
        let terms = terms.iter().filter(|t| counted.insert(*t));
        for postings in terms.filter_map(|t| self.postings.get(t)) {
            let rarity = self.rarity_among(postings.len());
            postings
                .iter()
                .for_each(|(i, weight)| scores[*i] += rarity * weight);
        }
        scores
    }

    /// Returns a stemmed term's inverse document frequency, which is never negative.
    pub fn rarity(&self, term: &str) -> f64 {
        self.rarity_among(self.postings.get(term).map_or(0, Vec::len))
    }

    /// Returns the inverse document frequency of a term that occurs in `n` texts.
    fn rarity_among(&self, n: usize) -> f64 {
        let n = n as f64;
        (1.0 + (self.texts as f64 - n + 0.5) / (n + 0.5)).ln()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_rare_word_that_is_shared_wins() {
        let lexical = Lexical::build([
            "the disk is full of logs",
            "the pool is full",
            "full full full",
        ]);
        let scores = lexical.scores(&words::terms("logs fill the disk full"));
        assert!(scores[0] > scores[1] && scores[0] > scores[2]);
        assert!(Lexical::build([]).scores(&words::terms("x")).is_empty());
    }

    proptest! {
        #[test]
        fn scores_are_finite_and_never_negative(texts in proptest::collection::vec(".{0,40}", 0..6), query in ".{0,60}") {
            let lexical = Lexical::build(texts.iter().map(String::as_str));
            let scores = lexical.scores(&words::terms(&query));
            prop_assert_eq!(scores.len(), texts.len());
            prop_assert!(scores.iter().all(|s| s.is_finite() && *s >= 0.0));
        }
    }
}
