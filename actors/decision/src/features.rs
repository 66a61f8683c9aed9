//! What speaks for and against one candidate, each as a number with a name that `why` shows: between
//! 0 and 1, but for `learned`, which is in log-odds.

use crate::products::{self, Product, Products};
use crate::profiles::{Profile, Profiles, Shared};
use crate::query::Query;
use crate::words::{self, Words};

/// The names of the features, in the order in which the coefficients stand.
pub const NAMES: [&str; 15] = [
    "dense",
    "dense_sentence",
    "learned",
    "lexical",
    "name",
    "service",
    "service_other",
    "product",
    "product_conflict",
    "product_generic",
    "metric",
    "metric_other",
    "not_when",
    "direction_conflict",
    "person",
];

/// Where a feature stands among [`NAMES`].
///
/// # Panics
/// If there is none of that name.
pub fn place(name: &str) -> usize {
    let found = NAMES.iter().position(|n| *n == name);
    found.unwrap_or_else(|| unreachable!("no feature is called {name}"))
}

/// One number for each of [`NAMES`].
pub type Features = [f64; NAMES.len()];

/// What of the question is the same for all candidates: worked out once a question.
#[derive(Debug)]
pub struct Asked {
    products: Products,
    /// Those whose language they speak.
    kin: Products,
    service: Option<Product>,
    service_is_generic: bool,
    has_moved: bool,
    is_live: bool,
    /// The terms of its text as it is searched with.
    said: Words,
    /// All words of its text.
    words: Words,
    /// By entry.
    shared: Vec<Shared>,
}

impl Asked {
    /// Of a query, and its text as it is searched with.
    pub fn of(query: &Query, reading: &str, profiles: &Profiles) -> Self {
        let words = words::split(&query.text);
        let moved = query.moved.iter().map(|m| words::split(&m.metric));
        let moved: Vec<Words> = moved.collect();
        let named = std::iter::once(&words).chain(&moved);
        let named = named.map(products::named_among);
        let products: Products = named.flat_map(Products::iter).collect();
        let said = if reading == query.text {
            words.terms()
        } else {
            words::terms(reading)
        };
        let moved: Vec<Words> = moved.iter().map(Words::terms).collect();
        let terms = said.iter().chain(moved.iter().flat_map(Words::iter));
        let name = query.service.as_deref();
        let service = name.and_then(products::of_service);
        let named = products.iter().chain(service);
        Self {
            kin: named.filter_map(Product::kin).collect(),
            products,
            service,
            service_is_generic: name.is_none_or(products::is_generic),
            has_moved: !query.moved.is_empty(),
            is_live: query.is_live,
            shared: profiles.shared(
                terms,
                &name.unwrap_or_default().to_lowercase(),
                &query.moved,
            ),
            said,
            words,
        }
    }

    /// The terms of its text as it is searched with.
    pub fn said(&self) -> &Words {
        &self.said
    }

    /// Whether an entry is for a product whose language the query's speaks.
    pub fn is_for_kin(&self, profile: &Profile) -> bool {
        self.kin.shares(profile.itself)
    }

    /// Words of its text or of the query's logs that tell of harm which acting could make worse.
    pub fn danger(&self, query: &Query, is_shown: bool) -> Option<&'static str> {
        query.danger(&self.words, is_shown)
    }
}

/// How similar text and entry are, found by the two searches.
#[derive(Debug, Clone, Copy, Default)]
pub struct Similar {
    /// Cosine with the whole description.
    pub dense: f64,
    /// The best cosine with one of its sentences.
    pub sentence: f64,
    /// What [`crate::embed::Relation`] says of the whole description.
    pub learned: f64,
    /// BM25 over the best of all entries.
    pub lexical: f64,
}

/// The features of one candidate.
pub fn of(asked: &Asked, entry: usize, profile: &Profile, similar: Similar) -> Features {
    let yes = |b: bool| f64::from(u8::from(b));
    let shared = &asked.shared[entry];
    let named = asked.products.shares(profile.products);
    let is_for_kin = asked.is_for_kin(profile);
    let is_kin = !named && (is_for_kin || asked.products.shares(profile.aliases));
    let any_named = !asked.products.is_empty();
    let is_for_product = !profile.products.is_empty();
    let same_service =
        shared.is_for_service || asked.service.is_some_and(|s| profile.products.contains(s));
    let other_service = is_for_product && !same_service && !asked.service_is_generic;
    // A product that speaks another's language has metrics of its own names.
    let metric_other = asked.has_moved && profile.has_series && shared.metric == 0.0 && !is_kin;
    [
        similar.dense,
        similar.sentence,
        similar.learned,
        similar.lexical,
        shared.name,
        yes(same_service),
        yes(other_service && !named),
        if is_kin { 0.5 } else { yes(named) },
        yes(is_for_product && any_named && !named && !is_kin),
        yes(!profile.is_person && !is_for_product && any_named),
        shared.metric,
        yes(metric_other),
        yes(shared.is_not_when),
        yes(shared.is_against_direction()),
        yes(profile.is_person),
    ]
}

/// Whether the candidate is for another product than the one the incident names or is about: then
/// it may be right as a pattern, and must not run unattended.
pub fn is_for_another_product(asked: &Asked, profile: &Profile) -> bool {
    let asked_for = if asked.products.is_empty() {
        asked.service.into_iter().collect()
    } else {
        asked.products
    };
    let is_alias = asked_for.shares(profile.aliases.without(profile.products));
    let is_named = asked_for.shares(profile.products);
    // On a real host a product that nothing speaks of is not there.
    let is_absent = asked.is_live && asked_for.is_empty() && !profile.products.is_empty();
    is_alias || is_absent || (!asked_for.is_empty() && !profile.products.is_empty() && !is_named)
}
