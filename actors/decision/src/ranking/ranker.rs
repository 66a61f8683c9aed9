//! Ranks a library: retrieves dense and lexical candidates, scores their features with a conditional
//! logit, and applies a softmax.

use super::candidates::{Candidate, MIN_FAST_CONFIDENCE, Ranking, Stage};
use super::coefficients::{CALIBRATION, Support};
use super::cosines::Cosines;
use super::equivalence;
use super::evidence::{self, Evidence};
use super::features::{self, PreparedQuery, Similar};
use super::index::Index;
use super::lexical::Lexical;
use super::profiles::Profiles;
use super::query::Query;
use crate::catalogue::{Entry, sentences};
use crate::embed::{Embedder, Embedding, Projections};
use crate::text::products::{self, Product, Products};
use crate::text::words;
use hale_model::Finding;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// A library of up to this size is scored in full; a larger one is shortlisted.
const MAX_FULLY_SCORED: usize = 1024;
/// Limit on the top-ranked candidates that are probed, and their minimum share in the first round.
const MAX_PROBED: usize = 16;
const MIN_PROBED_SHARE: f64 = 0.0005;
/// The minimum share in later rounds. It is higher, because each round delays the decision.
const MIN_LATER_SHARE: f64 = 0.05;
/// In later rounds, this fraction of the first candidate's share is also enough.
const MIN_RELATIVE_SHARE: f64 = 0.1;
/// The minimum share if the first candidate is refuted, so that an operator is needed otherwise.
const MIN_FALLBACK_SHARE: f64 = 0.005;
/// That minimum also applies if the unprobed candidates have this share in total.
const MAX_UNPROBED_SHARE: f64 = 0.12;
/// The number of candidates that each search adds to the shortlist.
const SHORTLIST: usize = 64;

/// An indexed library.
#[derive(Debug)]
pub struct Ranker {
    embedder: &'static Embedder,
    /// The projection of each entry, for first-stage ranking.
    projections: Projections,
    entries: Vec<Entry>,
    profiles: Profiles,
    sentences: Vec<Vec<Embedding>>,
    /// The products that have a playbook.
    products: Products,
    index: Index,
    lexical: Lexical,
}

impl Ranker {
    /// Indexes the entries and the escalation classes. It blocks for a few milliseconds per text
    /// without a precomputed vector, so do not call it on an async thread.
    pub fn build(embedder: &'static Embedder, mut entries: Vec<Entry>) -> Self {
        entries.extend(crate::catalogue::escalations());
        let lexical_texts: Vec<String> = entries.iter().map(Entry::lexical_text).collect();
        let lexical = Lexical::build(lexical_texts.iter().map(String::as_str));
        let profiles = Profiles::of(&entries, &lexical);
        let sentences = entries.iter().map(|e| {
            sentences(&e.description)
                .map(|s| embedder.embed(s))
                .collect()
        });
        let sentences = sentences.collect();
        let vectors: Vec<_> = entries
            .iter()
            .map(|e| embedder.embed(&e.description))
            .collect();
        let relation = embedder.fast_relation();
        Self {
            embedder,
            projections: relation.to(&vectors).into_iter().collect(),
            entries,
            products: profiles.products(),
            profiles,
            sentences,
            index: Index::build(vectors),
            lexical,
        }
    }

    /// Returns the built-in library's texts to embed, or the lint findings if it is invalid.
    pub fn shipped_texts() -> Result<Vec<String>, String> {
        let playbooks = hale_playbooks::load_all(hale_playbooks::library());
        let playbooks = playbooks.map_err(|found| format!("{found:?}"))?;
        let entries = playbooks.iter().map(Entry::from);
        let entries = entries.chain(crate::catalogue::escalations());
        let texts = entries.flat_map(|e| {
            let of_it = sentences(&e.description).chain([e.description.as_str()]);
            of_it.map(str::to_owned).collect::<Vec<_>>()
        });
        Ok(texts.collect())
    }

    /// Returns the entries that candidates refer to by index.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Returns the search text, in which a product without playbooks is replaced by a compatible one
    /// that has some. Such a match still counts as another product's, and needs approval.
    pub fn search_text<'q>(&self, query: &'q Query) -> Cow<'q, str> {
        let known_as = |product: Product| {
            let compatible = product
                .compatible()
                .filter(|compatible| self.products.contains(*compatible))?;
            (!self.products.contains(product)).then_some(compatible.name())
        };
        products::renamed(&query.text, known_as)
    }

    /// Embeds a query. It blocks for milliseconds, so do not call it on an async thread.
    pub fn embedding(&self, query: &Query) -> Embedding {
        self.embedder.embed(&self.text_to_embed(query))
    }

    /// Returns the text that an embedding model receives.
    pub fn text_to_embed(&self, query: &Query) -> String {
        words::condensed(&self.search_text(query)).spaced()
    }

    /// Returns the first-stage vector of a [search text](Ranker::search_text).
    pub fn fast_vector(&self, search_text: &str) -> Embedding {
        self.embedder.word_sum(&words::condensed(search_text))
    }

    /// Ranks with the first stage or, if that is inconclusive, blocks to run the embedding model.
    pub fn search(&self, query: &Query) -> Ranking {
        self.finish_search(query, self.rank_fast(query))
    }

    /// Returns the first-stage ranking if there is one, and otherwise ranks with the embedding model.
    pub fn finish_search(&self, query: &Query, fast: Option<Ranking>) -> Ranking {
        fast.unwrap_or_else(|| self.rank(query, &self.embedding(query)))
    }

    /// Returns the first-stage ranking if it is conclusive. This takes tens of microseconds.
    pub fn rank_fast(&self, query: &Query) -> Option<Ranking> {
        let search_text = self.search_text(query);
        let vector = self.fast_vector(&search_text);
        let prepared = PreparedQuery::of(query, &search_text, &self.profiles);
        let similar = self.similar(Stage::Fast, &prepared, &vector);
        // The scores alone usually show that it is inconclusive, so check them first. A danger phrase
        // could only lower the confidence.
        let coefficients = Stage::Fast.coefficients();
        let evidence = evidence::of(query);
        let score = |(i, similar): &(usize, Similar)| {
            let features = features::of(&prepared, *i, self.profiles.get(*i), *similar);
            coefficients.score(&features) + evidence(&self.entries[*i]).score()
        };
        let shares = shares(similar.iter().map(score).collect());
        let escalations = similar.partition_point(|(i, _)| !self.profiles.get(*i).is_escalation);
        let (playbooks, escalations) = shares.split_at(escalations);
        let calibration_inputs = calibration_inputs(query, None, playbooks, escalations);
        if coefficients.calibrate(&calibration_inputs, Support::Observations) < MIN_FAST_CONFIDENCE
        {
            return None;
        }
        let candidates = similar
            .iter()
            .map(|s| self.candidate(&evidence, &prepared, *s));
        let ranking = self.weigh(Stage::Fast, query, &prepared, candidates.collect());
        Some(ranking).filter(Ranking::is_conclusive)
    }

    /// Ranks with the result of [`Ranker::embedding`].
    pub fn rank(&self, query: &Query, embedding: &Embedding) -> Ranking {
        self.scored(query, embedding, None)
    }

    /// Like [`Ranker::rank`], with an external model's cosines for this library.
    pub fn rank_by(&self, query: &Query, embedding: &Embedding, cosines: &Cosines) -> Ranking {
        self.scored(query, embedding, Some(cosines))
    }

    fn scored(&self, query: &Query, embedding: &Embedding, other: Option<&Cosines>) -> Ranking {
        let prepared = PreparedQuery::of(query, &self.search_text(query), &self.profiles);
        let mut similar = self.similar(Stage::Embedding, &prepared, embedding);
        if let Some(cosines) = other {
            cosines.reorder(&mut similar);
        }
        let evidence = evidence::of(query);
        let candidates = similar
            .into_iter()
            .map(|s| self.candidate(&evidence, &prepared, s))
            .collect();
        self.weigh(Stage::Embedding, query, &prepared, candidates)
    }

    /// Returns the entries worth probing, best first, except those already `visited`.
    pub fn to_probe(&self, ranking: &Ranking, visited: &BTreeSet<usize>) -> Vec<usize> {
        let from = match ranking.playbooks.first() {
            Some(_) if visited.is_empty() => MIN_PROBED_SHARE,
            // After a refutation, all remaining candidates may have small shares.
            Some(first) => {
                let from = if first.evidence.is_refuted || self.is_crowded(ranking, visited) {
                    MIN_FALLBACK_SHARE
                } else {
                    MIN_LATER_SHARE
                };
                from.min(first.probability * MIN_RELATIVE_SHARE)
            }
            None => return vec![],
        };
        let likely = ranking.playbooks.iter().take(MAX_PROBED);
        let likely = likely.filter(|k| k.probability >= from);
        let probed = likely.filter(|k| self.entries[k.entry].has_probes);
        let probed = probed.map(|k| k.entry);
        probed.filter(|entry| !visited.contains(entry)).collect()
    }

    /// Returns whether the unprobed candidates together keep the first one's confidence low.
    fn is_crowded(&self, ranking: &Ranking, visited: &BTreeSet<usize>) -> bool {
        let open = |k: &&Candidate| self.entries[k.entry].has_probes && !visited.contains(&k.entry);
        let shares = ranking.playbooks.iter().filter(open).map(|k| k.probability);
        shares.sum::<f64>() >= MAX_UNPROBED_SHARE
    }

    /// Returns the playbooks that are for another product than the query's.
    pub fn for_other_products(&self, query: &Query) -> Vec<usize> {
        let search_text = self.search_text(query);
        let prepared = PreparedQuery::of(query, &search_text, &self.profiles);
        let is_other = |entry: &usize| {
            let profile = self.profiles.get(*entry);
            !profile.is_escalation && features::is_for_another_product(&prepared, profile)
        };
        (0..self.entries.len()).filter(is_other).collect()
    }

    /// Ranks the same candidates again with the probe findings of each entry.
    pub fn diagnosed(
        &self,
        query: &Query,
        ranking: Ranking,
        mut findings: BTreeMap<usize, Vec<Finding>>,
    ) -> Ranking {
        let stage = ranking.stage;
        let mut candidates = ranking.playbooks;
        for candidate in &mut candidates {
            if let Some(found) = findings.remove(&candidate.entry) {
                candidate
                    .evidence
                    .diagnosed(&self.entries[candidate.entry], &found);
                candidate.findings = found;
            }
        }
        candidates.extend(ranking.escalations);
        let prepared = PreparedQuery::of(query, &self.search_text(query), &self.profiles);
        self.weigh(stage, query, &prepared, candidates)
    }

    /// Scores and sorts candidates. In the input, playbooks must precede escalation classes.
    fn weigh(
        &self,
        stage: Stage,
        query: &Query,
        prepared: &PreparedQuery,
        mut candidates: Vec<Candidate>,
    ) -> Ranking {
        let scores = scores(stage, &candidates);
        for (candidate, share) in candidates.iter_mut().zip(shares(scores)) {
            candidate.probability = share;
        }
        let playbooks = candidates.partition_point(|k| !self.profiles.get(k.entry).is_escalation);
        let escalations = best_first(&mut candidates[playbooks..]);
        let mut playbooks = best_first(&mut candidates[..playbooks]);
        equivalence::merge(&self.entries, &mut playbooks);
        let is_other_product = playbooks.first().is_some_and(|k| {
            features::is_for_another_product(prepared, self.profiles.get(k.entry))
        });
        let has_strong_match = playbooks.first().is_some_and(Candidate::has_strong_match);
        let danger = prepared.danger(query, has_strong_match).filter(|word| {
            let first = playbooks.first();
            !first.is_some_and(|first| self.treats(first, word))
        });
        let [mut of_playbooks, of_escalations] = [&playbooks, &escalations].map(|kind| {
            let shares = kind.iter().map(|k| k.probability);
            shares.collect::<Vec<_>>()
        });
        // A compatible product's playbook never runs unattended. An approval request only needs the
        // fault to be recognized, because the operator can choose between two remedies.
        let is_borrowed = |k: &Candidate| prepared.is_for_compatible(self.profiles.get(k.entry));
        if let [first, second, ..] = &playbooks[..]
            && is_other_product
            && is_borrowed(first)
            && is_borrowed(second)
        {
            of_playbooks[0] += std::mem::take(&mut of_playbooks[1]);
        }
        let calibration_inputs = calibration_inputs(query, danger, &of_playbooks, &of_escalations);
        Ranking {
            stage,
            is_nearest_by_sentence: leads(&playbooks, stage.closeness_feature(), |k| {
                !k.evidence.is_refuted
            }),
            playbooks,
            escalations,
            calibration_inputs,
            is_other_product,
            danger,
            nomination: None,
        }
    }

    /// Returns whether a playbook treats the damage that a danger phrase reports, such as a corrupt
    /// index: its log patterns contain the phrase, one of them matched, and a probe supports it.
    fn treats(&self, candidate: &Candidate, word: &str) -> bool {
        let evidence = &candidate.evidence;
        let mut lines = self.entries[candidate.entry].logs.iter();
        evidence.found > 0
            && evidence.logs > 0
            && lines.any(|line| line.as_str().to_ascii_lowercase().contains(word))
    }

    /// Returns the shortlisted entries in index order, with their similarities to the text.
    fn similar(
        &self,
        stage: Stage,
        prepared: &PreparedQuery,
        vector: &Embedding,
    ) -> Vec<(usize, Similar)> {
        let lexical = self.lexical.scores(prepared.search_terms());
        let mut chosen = self.shortlist(stage, vector, &lexical);
        chosen.retain(|entry| self.entries[*entry].is_ranked_by_text());
        let scores = chosen.iter().map(|entry| lexical[*entry]);
        let best = scores.fold(f64::MIN_POSITIVE, f64::max);
        chosen.retain(|at| prepared.admits(*at, &self.entries[*at]));
        let learned: Vec<f64> = match stage {
            Stage::Fast => self.projections.scores(&chosen, vector),
            Stage::Embedding => {
                let projection = self.embedder.projection(vector, prepared.search_terms());
                let entry = |i: &usize| {
                    self.index
                        .vector(*i)
                        .map_or(0.0, |entry| projection.to(entry))
                };
                chosen.iter().map(entry).collect()
            }
        };
        let similar = |(i, learned): (usize, f64)| {
            let first_stage = Similar {
                learned,
                lexical: lexical[i] / best,
                ..Similar::default()
            };
            let similar = match stage {
                Stage::Fast => first_stage,
                Stage::Embedding => {
                    let sentence = self.sentences[i].iter().map(|s| s.cosine(vector));
                    Similar {
                        dense: f64::from(self.index.cosine(vector, i)),
                        sentence: f64::from(sentence.fold(-1.0, f32::max)),
                        ..first_stage
                    }
                }
            };
            (i, similar)
        };
        chosen.into_iter().zip(learned).map(similar).collect()
    }

    fn candidate(
        &self,
        evidence: impl Fn(&Entry) -> Evidence,
        prepared: &PreparedQuery,
        (i, similar): (usize, Similar),
    ) -> Candidate {
        Candidate {
            entry: i,
            features: features::of(prepared, i, self.profiles.get(i), similar),
            evidence: evidence(&self.entries[i]),
            findings: vec![],
            probability: 0.0,
        }
    }

    fn shortlist(&self, stage: Stage, vector: &Embedding, lexical: &[f64]) -> Vec<usize> {
        if self.entries.len() <= MAX_FULLY_SCORED {
            return (0..self.entries.len()).collect();
        }
        let mut by_words: Vec<usize> = (0..lexical.len()).collect();
        by_words.sort_by(|a, b| lexical[*b].total_cmp(&lexical[*a]));
        // First-stage vectors are not comparable with the index, so that stage uses only BM25.
        let dense = match stage {
            Stage::Fast => vec![],
            Stage::Embedding => self.index.nearest(vector, SHORTLIST),
        };
        let dense = dense.into_iter().map(|(i, _)| i);
        let escalations = (0..self.entries.len()).filter(|i| self.entries[*i].is_escalation);
        let mut chosen: Vec<usize> = dense
            .chain(by_words.into_iter().take(SHORTLIST))
            .chain(escalations)
            .collect();
        chosen.sort_unstable();
        chosen.dedup();
        chosen
    }
}

/// Scores the candidates. If a log line and a probe support the best one, the lines are explained
/// away (Pearl, Probabilistic Reasoning in Intelligent Systems, 1988, section 2.2.4) and no longer
/// support refuted candidates. This never changes which candidate is best.
fn scores(stage: Stage, candidates: &[Candidate]) -> Vec<f64> {
    let mut scores: Vec<f64> = candidates.iter().map(|k| k.score(stage)).collect();
    let scored = candidates.iter().zip(&scores);
    let explains =
        |k: &Candidate| k.evidence.logs > 0 && k.has_strong_match() && !k.evidence.is_refuted;
    let best = scored.max_by(|a, b| a.1.total_cmp(b.1));
    if best.is_some_and(|(k, _)| explains(k)) {
        let scored = candidates.iter().zip(&mut scores);
        for (refuted, score) in scored.filter(|(k, _)| k.evidence.is_refuted) {
            *score -= refuted.evidence.of_lines();
        }
    }
    scores
}

/// Sorts candidates by descending share. They are large, so each is moved only once.
fn best_first(candidates: &mut [Candidate]) -> Vec<Candidate> {
    // Non-negative floats sort like their bits. Ties keep the order of the entries.
    let key = |(at, k): (usize, &Candidate)| {
        let rank = u128::from(!k.probability.to_bits()) << 64;
        rank | (k.entry as u128) << 32 | at as u128
    };
    let mut order: Vec<u128> = candidates.iter().enumerate().map(key).collect();
    order.sort_unstable();
    let indexes = order.iter().map(|key| *key as u32 as usize);
    indexes
        .map(|at| std::mem::take(&mut candidates[at]))
        .collect()
}

/// Returns whether no candidate that `counts` has a higher value of a feature than the first.
fn leads(playbooks: &[Candidate], name: &str, counts: impl Fn(&Candidate) -> bool) -> bool {
    let of = |k: &Candidate| k.features[features::index_of(name)];
    let mut others = playbooks.iter().skip(1).filter(|k| counts(k));
    playbooks
        .first()
        .is_some_and(|first| others.all(|k| of(k) <= of(first)))
}

/// Returns the softmax of the scores.
fn shares(mut scores: Vec<f64>) -> Vec<f64> {
    let top = scores.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    scores.iter_mut().for_each(|s| *s = (*s - top).exp());
    let sum: f64 = scores.iter().sum();
    scores.iter_mut().for_each(|s| *s /= sum);
    scores
}

/// Computes the calibration's inputs from the shares of a ranking.
fn calibration_inputs(
    query: &Query,
    danger: Option<&str>,
    playbooks: &[f64],
    escalations: &[f64],
) -> [f64; CALIBRATION.len()] {
    if playbooks.is_empty() {
        return Default::default();
    }
    let clamp = |p: f64| p.clamp(1e-6, 1.0 - 1e-6);
    let two = playbooks.iter().fold([0.0; 2], |[first, second], p| {
        if *p > first {
            [*p, first]
        } else {
            [first, second.max(*p)]
        }
    });
    let [p, second] = two.map(clamp);
    let escalation = clamp(escalations.iter().sum());
    let yes = |b: bool| f64::from(u8::from(b));
    [
        (p / (1.0 - p)).ln(),
        (p / second).ln().min(6.0),
        (p / escalation).ln().clamp(-6.0, 6.0),
        yes(query.is_harmless_fall()),
        yes(danger.is_some()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a candidate with a matching log line and one strong probe result.
    fn probed(found: bool) -> Candidate {
        let mut candidate = Candidate::default();
        candidate.findings.push(Finding {
            probe: "it_is_so".to_owned(),
            found: Some(found),
            is_strong: true,
            rules_out: false,
            timed_out: false,
            saw: String::new(),
            facts: Default::default(),
            took_ms: 0,
        });
        candidate.evidence.logs = 1;
        candidate.evidence.is_refuted = !found;
        candidate.evidence.probes = if found { 2.0 } else { -5.0 };
        candidate
    }

    #[test]
    fn explaining_away_needs_a_probe_and_a_log_line() {
        let stage = Stage::Embedding;
        let beside = |first: Candidate| scores(stage, &[first, probed(false)])[1];
        let alone = probed(false).score(stage);
        assert!(beside(probed(true)) < alone - 2.0);
        let (mut silent, mut unprobed) = (probed(true), probed(true));
        silent.evidence.logs = 0;
        unprobed.findings.clear();
        for first in [silent, unprobed, probed(false)] {
            assert!((beside(first) - alone).abs() < 1e-9);
        }
    }
}
