//! Embeds text with the built-in model: all-MiniLM-L6-v2 with int8 weights, from `model/build.py`. A
//! text takes a few milliseconds on one core. The library's vectors are precomputed.

mod shipped;
mod terms;
mod tokenizer;

use crate::text::words::Words;
pub use hale_arithmetic::{BadModel, DIMENSIONS, Embedding, Projection, Projections, Relation};
use hale_arithmetic::{Bert, MODEL, Weights};
use std::sync::OnceLock;
use terms::Terms;
use tokenizer::Tokenizer;

/// The name that `hale why` shows.
pub const MODEL_NAME: &str = "all-MiniLM-L6-v2 int8 (embedded)";
/// Limit on the input. It exceeds what the maximum number of tokens can cover.
const MAX_TEXT_BYTES: usize = 4096;

/// The learned relation for ranking with the embedding model.
static EMBEDDING_MATRIX: &[u8] = include_bytes!("../model/relation.bin");
/// The same for first-stage ranking.
static FAST_MATRIX: &[u8] = include_bytes!("../model/glance.bin");

/// The embedding model. Its weights are read in place from the binary.
#[derive(Debug)]
pub struct Embedder {
    tokenizer: Tokenizer,
    bert: Bert,
    relation: Relation,
    terms: Terms,
    fast_relation: Relation,
}

impl Embedder {
    /// Returns the built-in model, which is loaded on first use.
    pub fn embedded() -> Result<&'static Self, BadModel> {
        static EMBEDDER: OnceLock<Result<Embedder, BadModel>> = OnceLock::new();
        let loaded = EMBEDDER.get_or_init(|| {
            let weights = Weights::read(MODEL)?;
            Ok(Self {
                tokenizer: Tokenizer::new(weights.vocabulary)?,
                bert: Bert::new(&weights)?,
                relation: Relation::read(EMBEDDING_MATRIX)?,
                terms: Terms::embedded()?,
                fast_relation: Relation::read(FAST_MATRIX)?,
            })
        });
        loaded.as_ref().map_err(Clone::clone)
    }

    /// Returns the embedding of any text, even an empty one. It is deterministic.
    pub fn embed(&self, text: &str) -> Embedding {
        shipped::find(text).unwrap_or_else(|| self.compute(text))
    }

    /// Returns the learned relation between incidents and playbooks.
    pub fn relation(&self) -> &Relation {
        &self.relation
    }

    /// Projects an incident's embedding and terms into the space of playbook descriptions.
    pub fn projection(&self, incident: &Embedding, text_terms: &Words) -> Projection {
        let mut projection = self.relation.of(incident);
        self.terms.add_to(&mut projection, text_terms);
        projection
    }

    /// Returns the learned relation for first-stage ranking.
    pub fn fast_relation(&self) -> &Relation {
        &self.fast_relation
    }

    /// Returns the sum of the words' input embeddings. It takes microseconds, and is not comparable
    /// with the result of [`Self::embed`].
    pub fn word_sum(&self, words: &Words) -> Embedding {
        let limit = self.bert.positions();
        let mut tokens = self.tokenizer.encode_words(words.iter(), limit);
        tokens.sort_unstable();
        tokens.dedup();
        Embedding::new(self.bert.sum_of_words(&tokens))
    }

    /// Runs the model, even if the text has a precomputed vector.
    pub fn compute(&self, text: &str) -> Embedding {
        Embedding::new(self.bert.forward(&self.tokens(text)))
    }

    /// Returns whether a text has a precomputed vector.
    pub fn is_shipped(text: &str) -> bool {
        shipped::find(text).is_some()
    }

    /// Computes the contents of `playbooks/embedded/vectors.bin` for these texts.
    pub fn shipped(&self, texts: &[String]) -> Vec<u8> {
        shipped::file(texts.iter().map(|t| (t.clone(), self.compute(t))))
    }

    /// Returns the token IDs, including `[CLS]` and `[SEP]`.
    pub fn tokens(&self, text: &str) -> Vec<u16> {
        let cut = text.floor_char_boundary(MAX_TEXT_BYTES);
        self.tokenizer.encode(&text[..cut], self.bert.positions())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[derive(serde::Deserialize)]
    struct Golden {
        text: String,
        ids: Vec<u16>,
        embedding: Option<Vec<f32>>,
    }

    fn goldens() -> Vec<Golden> {
        serde_json::from_str(include_str!("../model/golden.json")).unwrap()
    }

    /// Returns the tokens of a text with the IDs that they have in the published vocabulary.
    fn published_ids(embedder: &Embedder, text: &str) -> Vec<u16> {
        let kept = Vec::from_iter(include_str!("../model/tokens.txt").lines());
        let published = |id: u16| kept[usize::from(id)].split(' ').next()?.parse().ok();
        let ids = embedder.tokens(text).into_iter();
        ids.map(|id| published(id).unwrap()).collect()
    }

    #[test]
    fn a_word_outside_the_kept_vocabulary_is_spelled_in_pieces() {
        const UNKNOWN: u16 = 100;
        let embedder = Embedder::embedded().unwrap();
        for word in ["dormitory", "ошибка"] {
            let ids = published_ids(embedder, word);
            assert!(ids.len() > 3 && !ids.contains(&UNKNOWN), "{word}: {ids:?}");
        }
    }

    #[test]
    fn every_text_becomes_the_tokens_of_the_reference_implementation() {
        let embedder = Embedder::embedded().unwrap();
        for golden in goldens() {
            assert_eq!(
                published_ids(embedder, &golden.text),
                golden.ids,
                "{:?}",
                golden.text
            );
        }
    }

    #[test]
    fn int8_weights_give_the_vectors_of_the_fp32_network() {
        let embedder = Embedder::embedded().unwrap();
        for golden in goldens() {
            let Some(expected) = golden.embedding else {
                continue;
            };
            let cosine = embedder
                .embed(&golden.text)
                .cosine(&Embedding::new(expected));
            assert!(cosine > 0.995, "{cosine} for {:?}", golden.text);
        }
    }

    #[test]
    fn the_weights_are_those_that_the_script_wrote() {
        let line = include_str!("../model/minilm.bin.sha256");
        let found = hale_model::Digest::of(MODEL).to_string();
        let found = found.rsplit(':').next().unwrap().to_owned();
        assert_eq!(line.split(' ').next().unwrap(), found);
    }

    #[test]
    fn a_special_token_in_a_log_line_is_only_text() {
        let embedder = Embedder::embedded().unwrap();
        let ids = published_ids(embedder, "a [SEP] b");
        assert!(!ids[1..].contains(&101));
        assert_eq!(ids.iter().filter(|id| **id == 102).count(), 1);
    }

    #[test]
    fn projecting_either_side_gives_the_same_score() {
        let embedder = Embedder::embedded().unwrap();
        let [incident, playbook] = ["redis is down", "restarts redis"].map(|t| embedder.embed(t));
        let relation = embedder.relation();
        let (one, other) = (
            relation.of(&incident).to(&playbook),
            relation.to(&[playbook])[0].to(&incident),
        );
        assert!((one - other).abs() < 1e-3, "{one} {other}");
    }

    #[test]
    fn the_remedy_outscores_a_playbook_with_similar_words() {
        let embedder = Embedder::embedded().unwrap();
        let projection = |text| embedder.relation().of(&embedder.embed(text));
        let leads = |incident, right, wrong| {
            let [right, wrong] =
                [right, wrong].map(|t| projection(incident).to(&embedder.embed(t)));
            assert!(right > wrong, "{incident}: {right} {wrong}");
        };
        leads(
            "connect ECONNREFUSED redis",
            "Redis is down or refuses connections. Restarts the service.",
            "The number of client connections of Redis reached its limit. Closes idle clients.",
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]
        #[test]
        fn any_text_has_a_finite_unit_vector(text in "\\PC{0,80}|.{0,80}") {
            let embedding = Embedder::embedded().unwrap().embed(&text);
            prop_assert_eq!(embedding.values().len(), DIMENSIONS);
            prop_assert!((embedding.cosine(&embedding) - 1.0).abs() < 1e-4);
        }
    }

    proptest! {
        #[test]
        fn no_text_has_more_tokens_than_the_model_has_positions(text in ".{0,600}") {
            let tokens = Embedder::embedded().unwrap().tokens(&text);
            prop_assert!((2..=128).contains(&tokens.len()));
        }
    }
}
