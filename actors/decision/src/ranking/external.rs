//! Validates and stores the vectors of an external embedding model.

pub use super::cosines::Cosines;

use super::ranker::Ranker;
use crate::catalogue::sentences;
use crate::embed::Embedding;
use std::collections::{BTreeMap, BTreeSet};

/// Limit on a vector's length. The library's vectors take about 9 kB per dimension.
pub const MAX_DIMENSIONS: usize = 4096;

/// Why an external model's vectors cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unusable {
    /// More or fewer vectors than texts.
    #[error("the endpoint returned {vectors} vectors for {texts} texts")]
    Count {
        /// The number of texts sent.
        texts: usize,
        /// The number of vectors received.
        vectors: usize,
    },
    /// Empty, too long, all zeros, or not finite.
    #[error("a vector must have 1 to {MAX_DIMENSIONS} finite numbers, not all zero")]
    Values,
    /// The model has changed.
    #[error("the vector size changed from {before} to {now} dimensions")]
    Dimensions {
        /// The length of the earlier vectors.
        before: usize,
        /// The length of the new vector.
        now: usize,
    },
    /// A text of the library has no vector.
    #[error("the endpoint has not embedded the playbooks yet")]
    Incomplete,
}

/// An external model's vectors of the library's texts, all of equal length.
#[derive(Debug, Default)]
pub struct Vectors(BTreeMap<String, Embedding>);

impl Vectors {
    /// Returns the distinct texts of a library that have no vector yet.
    pub fn missing(&self, ranker: &Ranker) -> Vec<String> {
        let missing = texts(ranker)
            .into_iter()
            .filter(|t| !self.0.contains_key(*t));
        missing.map(str::to_owned).collect()
    }

    /// Drops the vectors of texts that are not in this library.
    pub fn retain(&mut self, ranker: &Ranker) {
        let texts = texts(ranker);
        self.0.retain(|text, _| texts.contains(text.as_str()));
    }

    /// Stores one vector per text. If one is unusable, those before it are kept.
    pub fn insert(&mut self, texts: Vec<String>, vectors: Vec<Vec<f32>>) -> Result<(), Unusable> {
        check_count(texts.len(), &vectors)?;
        for (text, vector) in texts.into_iter().zip(vectors) {
            let vector = self.checked(vector)?;
            self.0.insert(text, vector);
        }
        Ok(())
    }

    /// Compares a response of exactly one vector with the library, which must be fully embedded.
    pub fn cosines(&self, ranker: &Ranker, response: Vec<Vec<f32>>) -> Result<Cosines, Unusable> {
        check_count(1, &response)?;
        let vector = self.checked(response.concat())?;
        let to = |text: &str| Some(self.0.get(text)?.cosine(&vector));
        let both = ranker.entries().iter().map(|entry| {
            let mut each = sentences(&entry.description);
            let nearest = each.try_fold(-1.0, |best: f32, s| Some(best.max(to(s)?)));
            to(&entry.description).zip(nearest)
        });
        let both: Option<Vec<_>> = both.collect();
        both.map(Cosines).ok_or(Unusable::Incomplete)
    }

    fn checked(&self, vector: Vec<f32>) -> Result<Embedding, Unusable> {
        let now = vector.len();
        let squares: f32 = vector.iter().map(|v| v * v).sum();
        if now > MAX_DIMENSIONS || !squares.is_normal() {
            return Err(Unusable::Values);
        }
        match self.0.values().next().map(|v| v.values().len()) {
            Some(before) if before != now => Err(Unusable::Dimensions { before, now }),
            _ => Ok(Embedding::new(vector)),
        }
    }
}

fn check_count(texts: usize, vectors: &[Vec<f32>]) -> Result<(), Unusable> {
    let vectors = vectors.len();
    let count = Unusable::Count { texts, vectors };
    (texts == vectors).then_some(()).ok_or(count)
}

fn texts(ranker: &Ranker) -> BTreeSet<&str> {
    let descriptions = ranker.entries().iter().map(|e| e.description.as_str());
    descriptions.flat_map(|d| sentences(d).chain([d])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embed::Embedder;
    use crate::ranking::query::Query;
    use crate::ranking::{Ranking, features::Similar};
    use proptest::prelude::*;

    fn ranker(descriptions: &[&str]) -> Ranker {
        let line = |(n, d)| format!("{{\"playbook\":\"p{n}\",\"description\":\"{d}\"}}\n");
        let lines: String = descriptions.iter().enumerate().map(line).collect();
        let entries = crate::replay::catalogue(&lines).unwrap();
        Ranker::build(Embedder::embedded().unwrap(), entries)
    }

    fn filled(ranker: &Ranker, model: impl Fn(&str) -> Vec<f32>) -> Vectors {
        let mut vectors = Vectors::default();
        let texts = vectors.missing(ranker);
        let response = texts.iter().map(|t| model(t)).collect();
        vectors.insert(texts, response).unwrap();
        vectors
    }

    fn ranked(ranker: &Ranker, text: &str, model: impl Fn(&str) -> Vec<f32>) -> [Ranking; 2] {
        let query = Query {
            text: text.to_owned(),
            ..Query::default()
        };
        let response = vec![model(&ranker.text_to_embed(&query))];
        let cosines = filled(ranker, model).cosines(ranker, response).unwrap();
        let embedding = ranker.embedding(&query);
        [
            ranker.rank(&query, &embedding),
            ranker.rank_by(&query, &embedding, &cosines),
        ]
    }

    fn shares(ranking: &Ranking) -> Vec<(usize, f64)> {
        let each = ranking.playbooks.iter();
        each.map(|k| (k.entry, k.probability)).collect()
    }

    const TWO: [&str; 2] = [
        "The kettle of the kitchen is cold and does not boil",
        "The lamp of the hall is dark and does not shine",
    ];

    #[test]
    fn a_multilingual_model_promotes_the_playbook_that_it_matches() {
        let ranker = ranker(&TWO);
        let of_the_lamp = |word: &'static str| {
            let model = move |text: &str| {
                let is_it = text.contains(word) || text.contains("valaisin");
                vec![f32::from(u8::from(is_it)), 0.1]
            };
            let [_, by_it] = ranked(&ranker, "valaisin rikki", model);
            let lamp = by_it.playbooks.iter().find(|k| k.entry == 1);
            lamp.unwrap().probability
        };
        assert!(of_the_lamp("lamp") > of_the_lamp("kettle"));
    }

    #[test]
    fn a_rescaled_or_constant_model_changes_nothing() {
        let ranker = ranker(&TWO);
        let embedder = Embedder::embedded().unwrap();
        let shifted = |text: &str| [embedder.embed(text).values(), &[2.0]].concat();
        let [own, other] = ranked(&ranker, "the light has gone out", shifted);
        assert_eq!(shares(&own), shares(&other));
        let [own, other] = ranked(&ranker, "the light has gone out", |_| vec![1.0]);
        assert_eq!(shares(&own), shares(&other));
    }

    #[test]
    fn only_new_texts_are_missing_and_they_block_comparisons() {
        let mut vectors = filled(&ranker(&TWO[..1]), |_| vec![1.0]);
        let (before, changed) = (vectors.0.len(), ranker(&TWO[1..]));
        assert_eq!(vectors.missing(&changed), [TWO[1]]);
        let cosines = vectors.cosines(&changed, vec![vec![1.0]]);
        assert_eq!(cosines, Err(Unusable::Incomplete));
        vectors.retain(&changed);
        assert_eq!(vectors.0.len(), before - 1);
    }

    #[test]
    fn invalid_vectors_are_rejected() {
        let ranker = ranker(&TWO);
        let vectors = filled(&ranker, |_| vec![1.0, 2.0]);
        let refused = |response| vectors.cosines(&ranker, response).unwrap_err();
        let too_long = vec![1.0; MAX_DIMENSIONS + 1];
        for bad in [
            vec![],
            vec![0.0; 2],
            vec![f32::NAN; 2],
            vec![3e38; 2],
            too_long,
        ] {
            assert_eq!(refused(vec![bad]), Unusable::Values);
        }
        let (before, now) = (2, 1);
        assert_eq!(
            refused(vec![vec![1.0]]),
            Unusable::Dimensions { before, now }
        );
        assert!(matches!(refused(vec![]), Unusable::Count { .. }));
    }

    proptest! {
        #[test]
        fn reordering_keeps_the_values_and_takes_the_external_order(
            both in prop::collection::vec((-1.0f32..1.0, -1.0f64..1.0), 0..40),
        ) {
            let of = |(entry, (_, dense)): (usize, &(f32, f64))| {
                (entry, Similar { dense: *dense, ..Similar::default() })
            };
            let mut similar: Vec<_> = both.iter().enumerate().map(of).collect();
            Cosines(both.iter().map(|(other, _)| (*other, 0.0)).collect()).reorder(&mut similar);
            for ((a, new_a), (b, new_b)) in similar.iter().zip(similar.iter().skip(1)) {
                prop_assert!(both[*a].0 >= both[*b].0 || new_a.dense <= new_b.dense);
            }
            let sorted = |mut values: Vec<f64>| {
                values.sort_by(f64::total_cmp);
                values
            };
            prop_assert_eq!(
                sorted(similar.iter().map(|(_, s)| s.dense).collect()),
                sorted(both.iter().map(|(_, own)| *own).collect())
            );
        }
    }
}
