//! Another model in the place of the embedded one: its vectors of the library's texts, and what they say
//! of an incident.
//!
//! The search's coefficients and its calibration were fitted to the embedded model's cosines, and every
//! model has a scale of its own. So the other model says in which *order* the playbooks are near to a text,
//! and they are given the embedded model's values in that order: quantile normalisation (Bolstad et al.,
//! Bioinformatics 19(2), 2003). No answer can put a cosine beyond what the calibration has seen.

use crate::embed::Embedding;
use crate::features::Similar;
use crate::rank::{Ranker, sentences};
use std::collections::{BTreeMap, BTreeSet};

/// The longest vector that is taken: the library's take some 9 kB for each dimension.
pub const MAX_DIMENSIONS: usize = 4096;

/// Why another model's vectors can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unusable {
    /// More or fewer vectors than texts.
    #[error("the endpoint returned {vectors} vectors for {texts} texts")]
    Count {
        /// How many were asked for.
        texts: usize,
        /// How many came.
        vectors: usize,
    },
    /// Empty, too long, all zeros, or not finite.
    #[error("a vector must have 1 to {MAX_DIMENSIONS} finite numbers, not all zero")]
    Values,
    /// It is another model than gave the vectors so far.
    #[error("the vector size changed from {before} to {now} dimensions")]
    Dimensions {
        /// Of those so far.
        before: usize,
        /// Of this one.
        now: usize,
    },
    /// A text of the library has no vector.
    #[error("the endpoint has not embedded the playbooks yet")]
    Incomplete,
}

/// Another model's vectors of a library's texts, all of one length.
#[derive(Debug, Default)]
pub struct Vectors(BTreeMap<String, Embedding>);

/// How near each entry is to one text by another model: its description, and its nearest sentence.
#[derive(Debug, Clone, PartialEq)]
pub struct Cosines(Vec<(f32, f32)>);

impl Vectors {
    /// The texts of a library that have no vector yet, each once.
    pub fn missing(&self, ranker: &Ranker) -> Vec<String> {
        let missing = texts(ranker)
            .into_iter()
            .filter(|t| !self.0.contains_key(*t));
        missing.map(str::to_owned).collect()
    }

    /// Forgets what is no text of this library.
    pub fn retain(&mut self, ranker: &Ranker) {
        let texts = texts(ranker);
        self.0.retain(|text, _| texts.contains(text.as_str()));
    }

    /// Takes in a vector for each text.
    ///
    /// # Errors
    /// If they are not as many as the texts, or one is unusable; those before it are kept.
    pub fn insert(&mut self, texts: Vec<String>, vectors: Vec<Vec<f32>>) -> Result<(), Unusable> {
        counted(texts.len(), &vectors)?;
        for (text, vector) in texts.into_iter().zip(vectors) {
            let vector = self.checked(vector)?;
            self.0.insert(text, vector);
        }
        Ok(())
    }

    /// How near the library's entries are to the one text for which `answer` came.
    ///
    /// # Errors
    /// If it is not one usable vector, or a text of the library has none.
    pub fn cosines(&self, ranker: &Ranker, answer: Vec<Vec<f32>>) -> Result<Cosines, Unusable> {
        counted(1, &answer)?;
        let vector = self.checked(answer.concat())?;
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

impl Cosines {
    /// Deals the candidates' cosines out anew, in the order in which the other model sees them.
    pub(crate) fn reorder(&self, similar: &mut [(usize, Similar)]) {
        deal(similar, |entry| self.0[entry].0, |s| &mut s.dense);
        deal(similar, |entry| self.0[entry].1, |s| &mut s.sentence);
    }
}

/// Of those that the other model does not tell apart, the embedded one's order stays.
fn deal(
    similar: &mut [(usize, Similar)],
    other: impl Fn(usize) -> f32,
    own: impl Fn(&mut Similar) -> &mut f64,
) {
    let held = similar.iter_mut().map(|(e, s)| (other(*e), own(s)));
    let mut held: Vec<(f32, &mut f64)> = held.collect();
    let mut values: Vec<f64> = held.iter().map(|(_, own)| **own).collect();
    values.sort_by(f64::total_cmp);
    held.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.total_cmp(b.1)));
    for ((_, own), value) in held.into_iter().zip(values) {
        *own = value;
    }
}

fn counted(texts: usize, vectors: &[Vec<f32>]) -> Result<(), Unusable> {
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
    use crate::query::Query;
    use crate::rank::Ranking;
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
        let answer = texts.iter().map(|t| model(t)).collect();
        vectors.insert(texts, answer).unwrap();
        vectors
    }

    fn ranked(ranker: &Ranker, text: &str, model: impl Fn(&str) -> Vec<f32>) -> [Ranking; 2] {
        let query = Query {
            text: text.to_owned(),
            ..Query::default()
        };
        let answer = vec![model(&ranker.text_to_embed(&query))];
        let cosines = filled(ranker, model).cosines(ranker, answer).unwrap();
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
    fn a_model_that_knows_another_language_moves_the_playbook_that_it_understands() {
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
    fn the_embedded_model_on_another_scale_changes_nothing_and_nor_does_one_that_knows_nothing() {
        let ranker = ranker(&TWO);
        let embedder = Embedder::embedded().unwrap();
        let shifted = |text: &str| [embedder.embed(text).values(), &[2.0]].concat();
        let [own, other] = ranked(&ranker, "the light has gone out", shifted);
        assert_eq!(shares(&own), shares(&other));
        let [own, other] = ranked(&ranker, "the light has gone out", |_| vec![1.0]);
        assert_eq!(shares(&own), shares(&other));
    }

    #[test]
    fn only_what_is_new_in_a_library_is_missing_and_until_it_has_come_nothing_is_said() {
        let mut vectors = filled(&ranker(&TWO[..1]), |_| vec![1.0]);
        let (before, changed) = (vectors.0.len(), ranker(&TWO[1..]));
        assert_eq!(vectors.missing(&changed), [TWO[1]]);
        let cosines = vectors.cosines(&changed, vec![vec![1.0]]);
        assert_eq!(cosines, Err(Unusable::Incomplete));
        vectors.retain(&changed);
        assert_eq!(vectors.0.len(), before - 1);
    }

    #[test]
    fn what_is_no_vector_of_the_same_model_is_refused() {
        let ranker = ranker(&TWO);
        let vectors = filled(&ranker, |_| vec![1.0, 2.0]);
        let refused = |answer| vectors.cosines(&ranker, answer).unwrap_err();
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
        fn the_values_stay_and_the_order_is_the_other_model_s(
            both in prop::collection::vec((-1.0f32..1.0, -1.0f64..1.0), 0..40),
        ) {
            let of = |(entry, (_, dense)): (usize, &(f32, f64))| {
                (entry, Similar { dense: *dense, ..Similar::default() })
            };
            let mut similar: Vec<_> = both.iter().enumerate().map(of).collect();
            Cosines(both.iter().map(|(other, _)| (*other, 0.0)).collect()).reorder(&mut similar);
            for ((a, dealt_a), (b, dealt_b)) in similar.iter().zip(similar.iter().skip(1)) {
                prop_assert!(both[*a].0 >= both[*b].0 || dealt_a.dense <= dealt_b.dense);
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
