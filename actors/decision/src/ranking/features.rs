//! The features that `hale why` shows. Each is from 0 to 1, except `learned`, which is in log-odds.

use super::profiles::{Profile, Profiles, Shared};
use super::query::Query;
use crate::text::products::{self, Product, Products};
use crate::text::words::{self, Words};

/// The names of the features, in the order of the coefficients.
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

/// Returns the index of a feature, which must be one of [`NAMES`].
pub fn index_of(name: &str) -> usize {
    let found = NAMES.iter().position(|n| *n == name);
    found.unwrap_or_else(|| unreachable!("no feature is called {name}"))
}

/// One number for each of [`NAMES`].
pub type Features = [f64; NAMES.len()];

/// The parts of a query that are computed once for all candidates.
#[derive(Debug)]
pub struct PreparedQuery {
    products: Products,
    /// The products with which the mentioned ones are compatible.
    compatible: Products,
    /// The products that the host has or an alert names, if there is a host.
    present: Option<Products>,
    service: Option<Product>,
    service_is_generic: bool,
    has_moved: bool,
    is_live: bool,
    /// The terms of the search text.
    search_terms: Words,
    /// All words of the original text.
    words: Words,
    /// Indexed by entry.
    shared: Vec<Shared>,
}

impl PreparedQuery {
    /// Prepares a query with its search text.
    pub fn of(query: &Query, search_text: &str, profiles: &Profiles) -> Self {
        let words = words::split(&query.text);
        let moved = query.moved.iter().map(|m| words::split(&m.metric));
        let moved: Vec<Words> = moved.collect();
        let named = std::iter::once(&words).chain(&moved);
        let named = named.map(|words| products::named_among(words.iter()));
        let products: Products = named.flat_map(Products::iter).collect();
        let measured = moved
            .iter()
            .flat_map(|words| products::named_among(words.iter()).iter());
        let reported = products
            .iter()
            .filter(|p| query.is_alerted || !p.may_be_remote());
        let own = query.service.as_deref().and_then(products::of_service);
        let present = query.found.map(|found| {
            let all = found.iter().chain(own).chain(measured).chain(reported);
            all.flat_map(|p| p.compatible().into_iter().chain([p]))
                .collect()
        });
        let search_terms = if search_text == query.text {
            words.terms()
        } else {
            words::terms(search_text)
        };
        let moved: Vec<Words> = moved.iter().map(Words::terms).collect();
        let terms = search_terms
            .iter()
            .chain(moved.iter().flat_map(Words::iter));
        let name = query.service.as_deref();
        let service = name.and_then(products::of_service);
        let named = products.iter().chain(service);
        Self {
            compatible: named.filter_map(Product::compatible).collect(),
            products,
            present,
            service,
            service_is_generic: name.is_none_or(products::is_generic),
            has_moved: !query.moved.is_empty(),
            is_live: query.is_live,
            shared: profiles.shared(
                terms,
                &name.unwrap_or_default().to_lowercase(),
                &query.moved,
            ),
            search_terms,
            words,
        }
    }

    /// Returns whether the entry with this index is for something that is present.
    pub(super) fn admits(&self, at: usize, entry: &crate::catalogue::Entry) -> bool {
        self.shared[at].is_for_service || self.present.is_none_or(|all| entry.applies_among(all))
    }

    /// Returns the terms of the search text.
    pub fn search_terms(&self) -> &Words {
        &self.search_terms
    }

    /// Returns whether an entry is for a product with which the query's product is compatible.
    pub fn is_for_compatible(&self, profile: &Profile) -> bool {
        self.compatible.shares(profile.itself)
    }

    /// Returns a phrase in the query that reports damage which a run could make worse.
    pub fn danger(&self, query: &Query, has_strong_match: bool) -> Option<&'static str> {
        query.danger(&self.words, has_strong_match)
    }
}

/// The similarities between a text and an entry.
#[derive(Debug, Clone, Copy, Default)]
pub struct Similar {
    /// Cosine with the whole description.
    pub dense: f64,
    /// The best cosine with one of its sentences.
    pub sentence: f64,
    /// The score of [`crate::embed::Relation`] for the whole description.
    pub learned: f64,
    /// BM25, relative to the best entry's score.
    pub lexical: f64,
}

/// Computes the features of one candidate.
pub fn of(prepared: &PreparedQuery, entry: usize, profile: &Profile, similar: Similar) -> Features {
    let yes = |b: bool| f64::from(u8::from(b));
    let shared = &prepared.shared[entry];
    let named = prepared.products.shares(profile.products);
    let is_for_compatible = prepared.is_for_compatible(profile);
    let is_compatible = !named && (is_for_compatible || prepared.products.shares(profile.aliases));
    let any_named = !prepared.products.is_empty();
    let is_for_product = !profile.products.is_empty();
    let same_service = shared.is_for_service
        || prepared
            .service
            .is_some_and(|s| profile.products.contains(s));
    let other_service = is_for_product && !same_service && !prepared.service_is_generic;
    // A compatible product has its own metric names.
    let metric_other =
        prepared.has_moved && profile.has_series && shared.metric == 0.0 && !is_compatible;
    [
        similar.dense,
        similar.sentence,
        similar.learned,
        similar.lexical,
        shared.name,
        yes(same_service),
        yes(other_service && !named),
        if is_compatible { 0.5 } else { yes(named) },
        yes(is_for_product && any_named && !named && !is_compatible),
        yes(!profile.is_escalation && !is_for_product && any_named),
        shared.metric,
        yes(metric_other),
        yes(shared.is_not_when),
        yes(shared.is_against_direction()),
        yes(profile.is_escalation),
    ]
}

/// Returns whether a candidate is for another product than the incident's, and so needs approval.
pub fn is_for_another_product(prepared: &PreparedQuery, profile: &Profile) -> bool {
    let wanted = if prepared.products.is_empty() {
        prepared.service.into_iter().collect()
    } else {
        prepared.products
    };
    let is_alias = wanted.shares(profile.aliases.without(profile.products));
    let is_named = wanted.shares(profile.products);
    // On a live host, a product that no signal mentions is assumed to be absent.
    let is_absent = prepared.is_live && wanted.is_empty() && !profile.products.is_empty();
    is_alias || is_absent || (!wanted.is_empty() && !profile.products.is_empty() && !is_named)
}
