//! The search over one library of playbooks: dense and lexical candidates, their features, a
//! conditional logit over them, a softmax over all, and a calibrated probability for the best.

use crate::catalogue::Entry;
use crate::coefficients::{Coefficients, Support};
use crate::confidence;
use crate::embed::{Embedder, Embedding, Mends};
use crate::equivalence;
use crate::evidence::{self, Evidence};
use crate::external::Cosines;
use crate::features::{self, Asked, Features, Similar};
use crate::index::Index;
use crate::lexical::Lexical;
use crate::products::{self, Product, Products};
use crate::profiles::Profiles;
use crate::query::Query;
use crate::words;
use hale_model::Finding;
use serde::Serialize;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// Up to so many entries all are scored; of more, the best of each search.
const SCORE_ALL_UP_TO: usize = 1024;
/// How many of the likeliest are looked at on the host, and how likely they must be for it.
const PROBED: usize = 16;
const PROBED_FROM: f64 = 0.0005;
/// Who takes the place of refuted ones must be likelier, for the decision waits once more.
const PROBED_LATER_FROM: f64 = 0.05;
/// Of the likeliest's share.
const PROBED_BESIDE: f64 = 0.1;
/// Where the likeliest is refuted a human would be asked anyway: what is less likely is worth a look.
const PROBED_INSTEAD_FROM: f64 = 0.005;
/// So it is where those that were not looked at have this share together.
const CROWD: f64 = 0.12;
/// How many candidates each search brings beyond that.
const SHORTLIST: usize = 64;

/// Confidence above which first-stage ranking is enough. Measured to be as accurate there as the
/// embedding model is for unattended runs.
const MIN_FAST_CONFIDENCE: f64 = 0.995;

/// The ranker that produced a ranking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// First-stage ranking by single words and non-text features: tens of microseconds.
    #[serde(rename = "glance")]
    Fast,
    /// Ranking of the whole text by the embedding model: a few milliseconds.
    Embedding,
}

impl Stage {
    /// The numbers fitted for it.
    pub fn coefficients(self) -> &'static Coefficients {
        match self {
            Self::Fast => Coefficients::of_a_glance(),
            Self::Embedding => Coefficients::embedded(),
        }
    }

    /// Returns the name of the model, for operators.
    pub const fn reader(self) -> &'static str {
        match self {
            Self::Fast => "first-stage ranking (keywords)",
            Self::Embedding => crate::embed::MODEL_NAME,
        }
    }

    /// The feature by which one playbook is nearer to a text than another.
    const fn nearness(self) -> &'static str {
        match self {
            Self::Fast => "learned",
            Self::Embedding => "dense_sentence",
        }
    }
}

/// A library, indexed.
#[derive(Debug)]
pub struct Ranker {
    embedder: &'static Embedder,
    /// What each entry mends, for glances.
    mends: Mends,
    entries: Vec<Entry>,
    profiles: Profiles,
    sentences: Vec<Vec<Embedding>>,
    /// The products that there is a playbook for.
    products: Products,
    index: Index,
    lexical: Lexical,
}

/// A candidate with what speaks for it.
#[derive(Debug, Clone, Default)]
pub struct Candidate {
    /// Its place among the entries.
    pub entry: usize,
    /// What the text says.
    pub features: Features,
    /// What the host's signals say.
    pub evidence: Evidence,
    /// What its probes found.
    pub findings: Vec<Finding>,
    /// Its share of the softmax over all candidates.
    pub probability: f64,
}

impl Candidate {
    /// Whether a strong probe has found what it is for.
    pub(crate) fn is_shown(&self) -> bool {
        self.findings
            .iter()
            .any(|f| f.is_strong && f.found == Some(true))
    }

    /// Returns whether it lacks a program and might otherwise have been chosen instead of `first`.
    pub(crate) fn lacks_only_programs(&self, first: &Self, stage: Stage) -> bool {
        let before_probes = |k: &Self| k.score(stage) - k.evidence.probes;
        let mut others = self.findings.iter().filter(|f| !f.is_unmet_requirement());
        let is_refuted = others.any(|f| f.is_strong && f.found == Some(false));
        self.findings.iter().any(Finding::is_unmet_requirement)
            && !is_refuted
            && (self.is_shown() || before_probes(self) >= before_probes(first))
    }

    /// What speaks for it, in log-odds.
    fn score(&self, stage: Stage) -> f64 {
        stage.coefficients().score(&self.features) + self.evidence.score()
    }
}

/// All candidates, the likeliest first, and how sure the first playbook is.
#[derive(Debug, Clone)]
pub struct Ranking {
    /// How the text was looked at.
    pub stage: Stage,
    /// Playbooks, the likeliest first.
    pub playbooks: Vec<Candidate>,
    /// Entries that stand for a person, the likeliest first.
    pub persons: Vec<Candidate>,
    /// What the calibration sees, in the order of [`crate::coefficients::CALIBRATION`].
    pub signs: [f64; crate::coefficients::CALIBRATION.len()],
    /// Whether none of the other playbooks that probes have not refuted has a sentence that is nearer to
    /// the text; at a glance, a description that is.
    pub is_nearest_by_sentence: bool,
    /// Whether the first playbook is for another product than the incident's.
    pub is_other_product: bool,
    /// Words of harm that acting could make worse.
    pub danger: Option<&'static str>,
}

impl Ranker {
    /// Indexes entries; those that stand for a person are added. Some milliseconds for each text
    /// whose vector did not come with the program: run it beside, not on, an async thread.
    pub fn build(embedder: &'static Embedder, mut entries: Vec<Entry>) -> Self {
        entries.extend(crate::catalogue::persons());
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
        let relation = embedder.relation_of_glances();
        Self {
            embedder,
            mends: vectors.iter().map(|v| relation.to(v)).collect(),
            entries,
            products: profiles.products(),
            profiles,
            sentences,
            index: Index::build(vectors),
            lexical,
        }
    }

    /// The texts that are embedded for the library that comes with the program.
    ///
    /// # Errors
    /// What lint finds, if a playbook of it can't be read.
    pub fn shipped_texts() -> Result<Vec<String>, String> {
        let playbooks = hale_playbooks::load_all(hale_playbooks::library());
        let playbooks = playbooks.map_err(|found| format!("{found:?}"))?;
        let entries = playbooks.iter().map(Entry::from);
        let entries = entries.chain(crate::catalogue::persons());
        let texts = entries.flat_map(|e| {
            let of_it = sentences(&e.description).chain([e.description.as_str()]);
            of_it.map(str::to_owned).collect::<Vec<_>>()
        });
        Ok(texts.collect())
    }

    /// The entries, in the order the candidates refer to.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The text that is searched with: where it names a product for which there is no playbook, and
    /// there are some for the one whose language it speaks, it names that. It is known as another
    /// product's trouble all the same, and a human is asked.
    pub fn reading<'q>(&self, query: &'q Query) -> Cow<'q, str> {
        let known_as = |product: Product| {
            let kin = product.kin().filter(|kin| self.products.contains(*kin))?;
            (!self.products.contains(product)).then_some(kin.name())
        };
        products::renamed(&query.text, known_as)
    }

    /// The network's view of a query's text: some milliseconds, not for an async thread.
    pub fn embedding(&self, query: &Query) -> Embedding {
        self.embedder.embed(&self.text_to_embed(query))
    }

    /// What a model is given of a query.
    pub fn text_to_embed(&self, query: &Query) -> String {
        words::condensed(&self.reading(query)).spaced()
    }

    /// A glance at a text as it is searched with, which is [`Ranker::reading`]'s.
    pub fn glance_at(&self, reading: &str) -> Embedding {
        self.embedder.glance(&words::condensed(reading))
    }

    /// Ranks at a glance and, where that is not sure, by the network, which takes some milliseconds: not
    /// for an async thread.
    pub fn search(&self, query: &Query) -> Ranking {
        self.closer(query, self.glance(query))
    }

    /// What a glance found, or what the network finds where that was not sure.
    pub fn closer(&self, query: &Query, glance: Option<Ranking>) -> Ranking {
        glance.unwrap_or_else(|| self.rank(query, &self.embedding(query)))
    }

    /// Ranks the candidates for a query at a glance, where that is sure of its first: some tens of
    /// microseconds.
    pub fn glance(&self, query: &Query) -> Option<Ranking> {
        let reading = self.reading(query);
        let vector = self.glance_at(&reading);
        let asked = Asked::of(query, &reading, &self.profiles);
        let similar = self.similar(Stage::Fast, &asked, &vector);
        // Mostly it is not sure, which the scores alone tell: then nothing else is worked out. Words of
        // harm could only make it less sure.
        let coefficients = Stage::Fast.coefficients();
        let evidence = evidence::of(query);
        let score = |(i, similar): &(usize, Similar)| {
            let features = features::of(&asked, *i, self.profiles.get(*i), *similar);
            coefficients.score(&features) + evidence(&self.entries[*i]).score()
        };
        let shares = shares(similar.iter().map(score).collect());
        let persons = similar.partition_point(|(i, _)| !self.profiles.get(*i).is_person);
        let (playbooks, persons) = shares.split_at(persons);
        let signs = signs(query, None, playbooks, persons);
        if coefficients.calibrate(&signs, Support::Observations) < MIN_FAST_CONFIDENCE {
            return None;
        }
        let candidates = similar
            .iter()
            .map(|s| self.candidate(&evidence, &asked, *s));
        let ranking = self.weigh(Stage::Fast, query, &asked, candidates.collect());
        Some(ranking).filter(Ranking::is_enough)
    }

    /// Scores the candidates for a query. `embedding` is [`Ranker::embedding`]'s.
    pub fn rank(&self, query: &Query, embedding: &Embedding) -> Ranking {
        self.scored(query, embedding, None)
    }

    /// The same where another model says how near the entries are. `cosines` are of this library.
    pub fn rank_by(&self, query: &Query, embedding: &Embedding, cosines: &Cosines) -> Ranking {
        self.scored(query, embedding, Some(cosines))
    }

    fn scored(&self, query: &Query, embedding: &Embedding, other: Option<&Cosines>) -> Ranking {
        let asked = Asked::of(query, &self.reading(query), &self.profiles);
        let mut similar = self.similar(Stage::Embedding, &asked, embedding);
        if let Some(cosines) = other {
            cosines.reorder(&mut similar);
        }
        let evidence = evidence::of(query);
        let candidates = similar
            .into_iter()
            .map(|s| self.candidate(&evidence, &asked, s))
            .collect();
        self.weigh(Stage::Embedding, query, &asked, candidates)
    }

    /// The candidates whose probes are worth running, the likeliest first; those that were `asked`
    /// before have answered.
    pub fn to_probe(&self, ranking: &Ranking, asked: &BTreeSet<usize>) -> Vec<usize> {
        let from = match ranking.playbooks.first() {
            Some(_) if asked.is_empty() => PROBED_FROM,
            // Where the likeliest was refuted, nothing may be likely that is left.
            Some(first) => {
                let from = if first.evidence.is_refuted || self.is_crowded(ranking, asked) {
                    PROBED_INSTEAD_FROM
                } else {
                    PROBED_LATER_FROM
                };
                from.min(first.probability * PROBED_BESIDE)
            }
            None => return vec![],
        };
        let likely = ranking.playbooks.iter().take(PROBED);
        let likely = likely.filter(|k| k.probability >= from);
        let probed = likely.filter(|k| self.entries[k.entry].has_probes);
        let probed = probed.map(|k| k.entry);
        probed.filter(|entry| !asked.contains(entry)).collect()
    }

    /// Whether those that were not looked at, each unlikely, together keep the first from being sure.
    fn is_crowded(&self, ranking: &Ranking, asked: &BTreeSet<usize>) -> bool {
        let open = |k: &&Candidate| self.entries[k.entry].has_probes && !asked.contains(&k.entry);
        let shares = ranking.playbooks.iter().filter(open).map(|k| k.probability);
        shares.sum::<f64>() >= CROWD
    }

    /// The playbooks that are for another product than the one a query is about.
    pub fn for_other_products(&self, query: &Query) -> Vec<usize> {
        let reading = self.reading(query);
        let asked = Asked::of(query, &reading, &self.profiles);
        let is_other = |entry: &usize| {
            let profile = self.profiles.get(*entry);
            !profile.is_person && features::is_for_another_product(&asked, profile)
        };
        (0..self.entries.len()).filter(is_other).collect()
    }

    /// The same candidates after their probes have found what they found, by entry.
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
        candidates.extend(ranking.persons);
        let asked = Asked::of(query, &self.reading(query), &self.profiles);
        self.weigh(stage, query, &asked, candidates)
    }

    /// Orders candidates, playbooks before persons, by what speaks for them.
    fn weigh(
        &self,
        stage: Stage,
        query: &Query,
        asked: &Asked,
        mut candidates: Vec<Candidate>,
    ) -> Ranking {
        let scores = scores(stage, &candidates);
        for (candidate, share) in candidates.iter_mut().zip(shares(scores)) {
            candidate.probability = share;
        }
        let playbooks = candidates.partition_point(|k| !self.profiles.get(k.entry).is_person);
        let persons = likeliest_first(&mut candidates[playbooks..]);
        let mut playbooks = likeliest_first(&mut candidates[..playbooks]);
        equivalence::merge(&self.entries, &mut playbooks);
        let is_other_product = playbooks
            .first()
            .is_some_and(|k| features::is_for_another_product(asked, self.profiles.get(k.entry)));
        let is_shown = playbooks.first().is_some_and(Candidate::is_shown);
        let danger = asked.danger(query, is_shown).filter(|word| {
            let first = playbooks.first();
            !first.is_some_and(|first| self.is_meant_for(first, word))
        });
        let [mut of_playbooks, of_persons] = [&playbooks, &persons].map(|kind| {
            let shares = kind.iter().map(|k| k.probability);
            shares.collect::<Vec<_>>()
        });
        // What is borrowed from a kindred product never runs alone. Whether to ask rests on whether the
        // trouble is known there: between two of its remedies the human chooses.
        let is_borrowed = |k: &Candidate| asked.is_for_kin(self.profiles.get(k.entry));
        if let [first, second, ..] = &playbooks[..]
            && is_other_product
            && is_borrowed(first)
            && is_borrowed(second)
        {
            of_playbooks[0] += std::mem::take(&mut of_playbooks[1]);
        }
        let signs = signs(query, danger, &of_playbooks, &of_persons);
        Ranking {
            stage,
            is_nearest_by_sentence: leads(&playbooks, stage.nearness(), |k| !k.evidence.is_refuted),
            playbooks,
            persons,
            signs,
            is_other_product,
            danger,
        }
    }

    /// Whether a playbook's own log lines have a word of danger, one of them has come, and the host is in the state that
    /// it is for: then this is what it mends, as a torn index that is told to be corrupt.
    fn is_meant_for(&self, candidate: &Candidate, word: &str) -> bool {
        let evidence = &candidate.evidence;
        let mut lines = self.entries[candidate.entry].logs.iter();
        evidence.found > 0
            && evidence.logs > 0
            && lines.any(|line| line.as_str().to_ascii_lowercase().contains(word))
    }

    /// The entries that may be candidates, in their order, with how similar they are to the text.
    fn similar(&self, stage: Stage, asked: &Asked, vector: &Embedding) -> Vec<(usize, Similar)> {
        let lexical = self.lexical.scores(asked.said());
        let best = lexical.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
        let chosen = self.shortlist(stage, vector, &lexical);
        let learned: Vec<f64> = match stage {
            Stage::Fast => self.mends.each_to(&chosen, vector),
            Stage::Embedding => {
                let sought = self.embedder.sought(vector, asked.said());
                let entry = |i: &usize| self.index.vector(*i).map_or(0.0, |entry| sought.to(entry));
                chosen.iter().map(entry).collect()
            }
        };
        let similar = |(i, learned): (usize, f64)| {
            let at_a_glance = Similar {
                learned,
                lexical: lexical[i] / best,
                ..Similar::default()
            };
            let similar = match stage {
                Stage::Fast => at_a_glance,
                Stage::Embedding => {
                    let sentence = self.sentences[i].iter().map(|s| s.cosine(vector));
                    Similar {
                        dense: f64::from(self.index.cosine(vector, i)),
                        sentence: f64::from(sentence.fold(-1.0, f32::max)),
                        ..at_a_glance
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
        asked: &Asked,
        (i, similar): (usize, Similar),
    ) -> Candidate {
        Candidate {
            entry: i,
            features: features::of(asked, i, self.profiles.get(i), similar),
            evidence: evidence(&self.entries[i]),
            findings: vec![],
            probability: 0.0,
        }
    }

    fn shortlist(&self, stage: Stage, vector: &Embedding, lexical: &[f64]) -> Vec<usize> {
        if self.entries.len() <= SCORE_ALL_UP_TO {
            return (0..self.entries.len()).collect();
        }
        let mut by_words: Vec<usize> = (0..lexical.len()).collect();
        by_words.sort_by(|a, b| lexical[*b].total_cmp(&lexical[*a]));
        // The index knows the network's vectors; who is only glanced at is found by words.
        let dense = match stage {
            Stage::Fast => vec![],
            Stage::Embedding => self.index.nearest(vector, SHORTLIST),
        };
        let dense = dense.into_iter().map(|(i, _)| i);
        let persons = (0..self.entries.len()).filter(|i| self.entries[*i].is_person);
        let mut chosen: Vec<usize> = dense
            .chain(by_words.into_iter().take(SHORTLIST))
            .chain(persons)
            .collect();
        chosen.sort_unstable();
        chosen.dedup();
        chosen
    }
}

impl Ranking {
    /// Whether it is so sure of its first playbook that a closer look at the text would not pay.
    pub fn is_enough(&self) -> bool {
        confidence::similarity_of_first(self, false) >= MIN_FAST_CONFIDENCE
    }

    /// Returns whether probes confirm a first-stage ranking.
    pub fn is_confirmed(&self) -> bool {
        let first = self.playbooks.first();
        self.is_enough() && first.is_some_and(|f| f.evidence.found > 0 && !f.evidence.is_refuted)
    }
}

/// What speaks for each. Where the likeliest has a log line of its own and was found on the host, the lines are
/// explained away (Pearl, Probabilistic Reasoning in Intelligent Systems, 1988, section 2.2.4): they speak no longer
/// for those that the host speaks against. Who is the likeliest does not change by that.
fn scores(stage: Stage, candidates: &[Candidate]) -> Vec<f64> {
    let mut scores: Vec<f64> = candidates.iter().map(|k| k.score(stage)).collect();
    let scored = candidates.iter().zip(&scores);
    let explains = |k: &Candidate| k.evidence.logs > 0 && k.is_shown() && !k.evidence.is_refuted;
    let likeliest = scored.max_by(|a, b| a.1.total_cmp(b.1));
    if likeliest.is_some_and(|(k, _)| explains(k)) {
        let scored = candidates.iter().zip(&mut scores);
        for (refuted, score) in scored.filter(|(k, _)| k.evidence.is_refuted) {
            *score -= refuted.evidence.of_lines();
        }
    }
    scores
}

/// The candidates in their order. They are large, and are moved once.
fn likeliest_first(candidates: &mut [Candidate]) -> Vec<Candidate> {
    // No probability is negative: their bits are in their order. Equals stay in the order of the entries.
    let key = |(at, k): (usize, &Candidate)| {
        let rank = u128::from(!k.probability.to_bits()) << 64;
        rank | (k.entry as u128) << 32 | at as u128
    };
    let mut order: Vec<u128> = candidates.iter().enumerate().map(key).collect();
    order.sort_unstable();
    let places = order.iter().map(|key| *key as u32 as usize);
    places
        .map(|at| std::mem::take(&mut candidates[at]))
        .collect()
}

/// The sentences of a description that are long enough to mean something.
pub(crate) fn sentences(text: &str) -> impl Iterator<Item = &str> {
    text.split(['.', ';', ':'])
        .map(str::trim)
        .filter(|s| s.len() >= 24)
        .take(6)
}

/// Whether none of those that count has more of a feature than the first.
fn leads(playbooks: &[Candidate], name: &str, counts: impl Fn(&Candidate) -> bool) -> bool {
    let of = |k: &Candidate| k.features[features::place(name)];
    let mut others = playbooks.iter().skip(1).filter(|k| counts(k));
    playbooks
        .first()
        .is_some_and(|first| others.all(|k| of(k) <= of(first)))
}

/// The softmax of scores.
fn shares(mut scores: Vec<f64>) -> Vec<f64> {
    let top = scores.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    scores.iter_mut().for_each(|s| *s = (*s - top).exp());
    let sum: f64 = scores.iter().sum();
    scores.iter_mut().for_each(|s| *s /= sum);
    scores
}

/// What tells, of a whole ranking's shares, how far its first can be trusted.
fn signs(
    query: &Query,
    danger: Option<&str>,
    playbooks: &[f64],
    persons: &[f64],
) -> [f64; crate::coefficients::CALIBRATION.len()] {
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
    let person = clamp(persons.iter().sum());
    let yes = |b: bool| f64::from(u8::from(b));
    [
        (p / (1.0 - p)).ln(),
        (p / second).ln().min(6.0),
        (p / person).ln().clamp(-6.0, 6.0),
        yes(query.is_harmless_fall()),
        yes(danger.is_some()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One with a log line, whose strong probe has found or missed what it is for.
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
    fn only_what_was_found_and_has_a_line_explains_the_lines_of_the_refuted_away() {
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
