//! Inverted indexes from terms, services and metrics to entries. Unrelated entries cost little.

use super::lexical::Lexical;
use super::query::Moved;
use crate::catalogue::Entry;
use crate::text::products::{self, Products};
use crate::text::words;
use hale_playbooks::SeriesPattern;
use rustc_hash::FxHashMap;

/// The properties of an entry that are compared with every query.
#[derive(Debug, Clone, Copy)]
pub struct Profile {
    /// The products it is for.
    pub products: Products,
    /// Other products that it matches, but only with approval.
    pub aliases: Products,
    /// The products that it names directly, rather than through a pooler or backup tool.
    pub itself: Products,
    /// Whether its signature has series.
    pub has_series: bool,
    /// Whether it is an escalation class.
    pub is_escalation: bool,
}

/// The overlap between a query and an entry.
#[derive(Debug, Clone, Copy, Default)]
pub struct Shared {
    /// The share of its name's terms that the query contains, weighted by rarity.
    pub name: f64,
    /// How specifically one of its globs matches a metric that moved; 0 if none does.
    pub metric: f64,
    /// Whether it lists the query's service.
    pub is_for_service: bool,
    /// Whether the query contains all terms of one of its `not_when` phrases.
    pub is_not_when: bool,
    moves: Moves,
}

/// How the anomalous series moved, relative to an entry's signature.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Moves {
    #[default]
    Unknown,
    /// All moved in the opposite direction.
    Against,
    /// At least one moved in the expected direction.
    With,
}

impl Shared {
    /// Returns whether every matching series moved opposite to the signature.
    pub fn is_against_direction(&self) -> bool {
        self.moves == Moves::Against
    }
}

/// The profiles of a library.
#[derive(Debug, Default)]
pub struct Profiles {
    each: Vec<Profile>,
    /// The ID of each term in a name or a `not_when` phrase.
    numbers: FxHashMap<String, usize>,
    /// By term ID, the entries whose name has the term, and its share of that name.
    names: Vec<Vec<(usize, f64)>>,
    /// The entry and term IDs of each `not_when` phrase.
    not_when: Vec<(usize, Vec<usize>)>,
    services: FxHashMap<String, Vec<usize>>,
    /// The entry and lowercase pattern of each series.
    series: Vec<(usize, SeriesPattern)>,
    /// The prefixes of those patterns.
    prefixes: Vec<Prefix>,
}

/// Up to 8 bytes of a glob's literal prefix, and their bit mask.
#[derive(Debug, Clone, Copy)]
struct Prefix {
    letters: u64,
    mask: u64,
}

impl Profiles {
    /// Indexes the entries. `lexical` supplies the rarity of the terms in their names.
    pub fn of(entries: &[Entry], lexical: &Lexical) -> Self {
        let mut profiles = Self::default();
        for (i, entry) in entries.iter().enumerate() {
            profiles.add(i, entry, lexical);
        }
        profiles
    }

    fn add(&mut self, i: usize, entry: &Entry, lexical: &Lexical) {
        let of = |names: &[String]| {
            let products = names.iter().filter_map(|n| products::of_service(n));
            products.collect::<Products>()
        };
        let products = of(&entry.services);
        let is_itself = |name: &str| entry.services.iter().any(|s| s.eq_ignore_ascii_case(name));
        self.each.push(Profile {
            products,
            aliases: of(&entry.aliases),
            itself: products.iter().filter(|p| is_itself(p.name())).collect(),
            has_series: !entry.series.is_empty(),
            is_escalation: entry.is_escalation,
        });
        let name = words::terms(&entry.name.as_str().replace("escalate_", ""));
        let all: f64 = name.iter().map(|term| lexical.rarity(term)).sum();
        for term in name.iter() {
            let number = self.number(term);
            self.names[number].push((i, lexical.rarity(term) / all.max(1e-9)));
        }
        for phrase in &entry.not_when {
            let terms = words::terms(phrase);
            let numbers: Vec<usize> = terms.iter().map(|t| self.number(t)).collect();
            if !numbers.is_empty() {
                self.not_when.push((i, numbers));
            }
        }
        for service in &entry.services {
            let indexes = self.services.entry(service.to_lowercase()).or_default();
            indexes.push(i);
        }
        for pattern in &entry.series {
            let metric = pattern.metric.to_lowercase();
            self.prefixes.push(Prefix::of(&metric));
            let direction = pattern.direction;
            self.series.push((i, SeriesPattern { metric, direction }));
        }
    }

    fn number(&mut self, term: &str) -> usize {
        let next = self.names.len();
        let number = *self.numbers.entry(term.to_owned()).or_insert(next);
        if number == next {
            self.names.push(vec![]);
        }
        number
    }

    /// Returns an entry's profile.
    pub fn get(&self, entry: usize) -> &Profile {
        &self.each[entry]
    }

    /// Returns the products that have an entry.
    pub fn products(&self) -> Products {
        self.each.iter().flat_map(|p| p.products.iter()).collect()
    }

    /// Returns each entry's overlap with a query's terms, service and anomalous series.
    pub fn shared<'a>(
        &self,
        terms: impl Iterator<Item = &'a str>,
        service: &str,
        moved: &[Moved],
    ) -> Vec<Shared> {
        let mut shared = vec![Shared::default(); self.each.len()];
        let mut present = vec![false; self.names.len()];
        for number in terms.filter_map(|t| self.numbers.get(t)) {
            if !std::mem::replace(&mut present[*number], true) {
                let names = self.names[*number].iter();
                names.for_each(|(i, share)| shared[*i].name += share);
            }
        }
        for (i, words) in &self.not_when {
            shared[*i].is_not_when |= words.iter().all(|w| present[*w]);
        }
        for i in self.services.get(service).into_iter().flatten() {
            shared[*i].is_for_service = true;
        }
        moved.iter().for_each(|m| self.compare(m, &mut shared));
        shared
    }

    fn compare(&self, moved: &Moved, shared: &mut [Shared]) {
        let metric = moved.metric.to_lowercase();
        let begins = Prefix::of(&metric);
        let alike = |prefix: &Prefix| (prefix.letters ^ begins.letters) & prefix.mask == 0;
        let series = self.series.iter().zip(&self.prefixes);
        let series = series.filter(|(_, prefix)| alike(prefix)).map(|(s, _)| s);
        for (i, pattern) in series.filter(|(_, p)| glob_match::glob_match(&p.metric, &metric)) {
            // More literal characters are more specific: `pg_locks*` scores higher than `pg_*`.
            let literal = pattern.metric.chars().filter(|c| *c != '*').count() as f64;
            let specific = (0.5 + 0.5 * literal / metric.len().max(1) as f64).min(1.0);
            let shared = &mut shared[*i];
            shared.metric = shared.metric.max(specific);
            if Entry::is_direction(pattern, moved.direction) {
                shared.moves = Moves::With;
            } else if shared.moves == Moves::Unknown {
                shared.moves = Moves::Against;
            }
        }
    }
}

impl Prefix {
    fn of(glob: &str) -> Self {
        let is_literal = |c: &u8| c.is_ascii_alphanumeric() || matches!(c, b'_' | b'.');
        let (mut letters, mut mask) = ([0; 8], [0; 8]);
        let literal_bytes = glob.bytes().take_while(is_literal);
        for (i, letter) in literal_bytes.take(8).enumerate() {
            (letters[i], mask[i]) = (letter, u8::MAX);
        }
        Self {
            letters: u64::from_ne_bytes(letters),
            mask: u64::from_ne_bytes(mask),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::{Direction, Severity};
    use proptest::prelude::*;

    fn library(lines: &[&str]) -> Profiles {
        let entries = crate::replay::catalogue(&lines.join("\n")).unwrap();
        let texts: Vec<String> = entries.iter().map(Entry::lexical_text).collect();
        Profiles::of(&entries, &Lexical::build(texts.iter().map(String::as_str)))
    }

    fn moved(metric: &str, direction: Option<Direction>) -> Moved {
        Moved {
            metric: metric.into(),
            direction,
            severity: Severity::Warning,
        }
    }

    #[test]
    fn an_entry_is_found_by_its_name_its_service_and_its_series() {
        let profiles = library(&[
            r#"{"playbook": "redis_restart", "services": ["redis"], "metrics": ["redis_up"], "description": ""}"#,
            r#"{"playbook": "disk_cleanup", "services": ["Host"], "metrics": ["node_filesystem_*"], "description": ""}"#,
        ]);
        let terms = words::terms("the disk fills");
        let metrics = [moved("node_filesystem_avail_bytes", None)];
        let shared = profiles.shared(terms.iter(), "host", &metrics);
        assert!(shared[1].name > 0.2 && shared[1].name < 0.8 && shared[1].is_for_service);
        assert!(shared[1].metric > 0.7 && shared[1].metric < 1.0);
        assert_eq!(
            (shared[0].name, shared[0].metric, shared[0].is_for_service),
            (0.0, 0.0, false)
        );
        assert!(!shared[0].is_against_direction() && !shared[1].is_against_direction());
    }

    #[test]
    fn the_direction_conflicts_only_if_no_series_moved_as_expected() {
        let mut profiles =
            library(&[r#"{"playbook": "a", "metrics": ["cpu.*"], "description": ""}"#]);
        profiles.series[0].1.direction = Some(Direction::Above);
        let is_against = |metric: &str, ways: &[Direction]| {
            let metrics: Vec<Moved> = ways.iter().map(|d| moved(metric, Some(*d))).collect();
            profiles.shared([].into_iter(), "", &metrics)[0].is_against_direction()
        };
        let (up, down) = (Direction::Above, Direction::Below);
        assert!(is_against("cpu.busy", &[down]) && !is_against("cpu.busy", &[up]));
        assert!(!is_against("cpu.busy", &[down, up]) && !is_against("cpu.busy", &[up, down]));
        assert!(!is_against("memory.used", &[down]));
    }

    proptest! {
        #[test]
        fn the_prefix_filter_never_rejects_a_glob_match(glob in "[a-c_.*?]{0,12}", metric in "[a-c_.]{0,12}") {
            let (prefix, of_metric) = (Prefix::of(&glob), Prefix::of(&metric));
            let is_alike = (prefix.letters ^ of_metric.letters) & prefix.mask == 0;
            prop_assert!(is_alike || !glob_match::glob_match(&glob, &metric));
        }
    }
}
