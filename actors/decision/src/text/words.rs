//! Normalizes text for comparison: splits metric names, stems words and drops stop words.

use crate::text::products;
use rustc_hash::{FxBuildHasher, FxHashSet};
use std::cell::LazyCell;

/// Stop words, indexed by length.
const STOP_WORDS: [&[&str]; 8] = [
    &[],
    &["a"],
    &[
        "an", "as", "at", "be", "by", "in", "is", "it", "of", "on", "or", "so", "to",
    ],
    &[
        "and", "are", "can", "day", "for", "has", "its", "the", "was",
    ],
    &[
        "been", "from", "have", "hour", "last", "more", "than", "that", "then", "this", "were",
        "will", "with",
    ],
    &["there", "total", "value", "which", "while"],
    &["minute"],
    &["because", "current"],
];

/// Phrases that report an unreachable peer.
const UNREACHABLE: &[&str] = &[
    "refused",
    "timed out",
    "timeout",
    "unreachable",
    "not reachable",
    "no route",
    "can't connect",
    "cannot connect",
    "could not connect",
    "failed to connect",
    "error connecting",
];

/// Words as spans of one lowercase string. An allocation per word would dominate the ranking time.
#[derive(Debug, Default, Clone)]
pub struct Words {
    letters: String,
    spans: Vec<Span>,
}

/// The start and end of a word, in bytes.
type Span = (usize, usize);

impl Words {
    /// Returns the number of words.
    pub fn len(&self) -> usize {
        self.spans.len()
    }

    /// Returns whether there are no words.
    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// Iterates over the words.
    pub fn iter(&self) -> impl Iterator<Item = &str> + Clone {
        self.spans
            .iter()
            .map(|(from, to)| &self.letters[*from..*to])
    }

    /// Joins the words with spaces.
    pub fn spaced(&self) -> String {
        let mut text = String::with_capacity(self.letters.len() + self.len());
        for word in self.iter() {
            if !text.is_empty() {
                text.push(' ');
            }
            text.push_str(word);
        }
        text
    }

    /// Returns the stems of all words except stop words and numbers.
    pub fn terms(&self) -> Self {
        let mut letters = self.letters.clone();
        let mut spans = Vec::with_capacity(self.len());
        for ((from, _), word) in self.spans.iter().zip(self.iter()) {
            if is_stop_word(word) || !word.chars().any(char::is_alphabetic) {
                continue;
            }
            let Stem { kept, is_y } = Stem::of(word);
            if is_y && !word[kept.len()..].starts_with('y') {
                spans.push((letters.len(), letters.len() + kept.len() + 1));
                letters.push_str(kept);
                letters.push('y');
            } else {
                spans.push((*from, from + kept.len() + usize::from(is_y)));
            }
        }
        Self { letters, spans }
    }
}

impl PartialEq for Words {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

/// Splits text such as `pg_stat_activity.maxTx` or `KubePodNotReady` into lowercase words.
pub fn split(text: &str) -> Words {
    if text.is_ascii() {
        let kinds = text.bytes().map(|b| (ASCII[usize::from(b & 127)], 1));
        return Words {
            letters: text.to_ascii_lowercase(),
            spans: spans(kinds, text.len() / 4),
        };
    }
    let lowercase = |c: char| c.to_lowercase();
    let length = |c| lowercase(c).map(char::len_utf8).sum();
    Words {
        letters: text.chars().flat_map(lowercase).collect(),
        spans: spans(
            text.chars().map(|c| (Kind::of(c), length(c))),
            text.len() / 4,
        ),
    }
}

/// Finds the words, given each character's kind and length.
#[inline(always)]
fn spans(mut characters: impl Iterator<Item = (Kind, usize)>, capacity: usize) -> Vec<Span> {
    let mut spans = Vec::with_capacity(capacity);
    let mut next = characters.next();
    // `word_start` is `None` between words.
    let (mut at, mut word_start, mut before) = (0, None, Kind::Separator);
    while let Some((kind, length)) = next {
        next = characters.next();
        let is_before_lower = next.is_some_and(|(kind, _)| kind == Kind::Lower);
        let is_boundary = kind == Kind::Upper
            && (before == Kind::Lower || (before == Kind::Upper && is_before_lower));
        if kind == Kind::Separator || is_boundary {
            spans.extend(word_start.take().map(|from| (from, at)));
        }
        if kind != Kind::Separator {
            word_start = word_start.or(Some(at));
        }
        before = kind;
        at += length;
    }
    spans.extend(word_start.map(|from| (from, at)));
    spans
}

/// A character's role in word splitting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A separator.
    Separator,
    Lower,
    /// An uppercase letter that has a lowercase form. Some have none.
    Upper,
    /// A digit, or a letter of a script without cases.
    Caseless,
}

impl Kind {
    fn of(c: char) -> Self {
        match c {
            _ if !c.is_alphanumeric() => Self::Separator,
            _ if c.is_lowercase() => Self::Lower,
            _ if c.is_uppercase() && !c.to_lowercase().eq([c]) => Self::Upper,
            _ => Self::Caseless,
        }
    }
}

/// A lookup table for the common case.
static ASCII: [Kind; 128] = {
    let mut kinds = [Kind::Separator; 128];
    let mut byte = 0;
    while byte < 128 {
        kinds[byte as usize] = match byte {
            b'a'..=b'z' => Kind::Lower,
            b'A'..=b'Z' => Kind::Upper,
            b'0'..=b'9' => Kind::Caseless,
            _ => Kind::Separator,
        };
        byte += 1;
    }
    kinds
};

/// Splits a text and returns its [terms](Words::terms).
pub fn terms(text: &str) -> Words {
    split(text).terms()
}

fn is_stop_word(word: &str) -> bool {
    // The first byte rejects most words without a full comparison.
    let begins = |w: &&&str| w.as_bytes().first() == word.as_bytes().first();
    let same = STOP_WORDS.get(word.len()).copied().unwrap_or_default();
    same.iter().filter(begins).any(|w| *w == word)
}

/// A word without its suffix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Stem<'w> {
    kept: &'w str,
    /// Whether a `y` follows, so that `queries` and `query` have the same stem.
    is_y: bool,
}

impl<'w> Stem<'w> {
    /// Strips the most common English suffixes, which is predictable and enough for incident texts.
    fn of(word: &'w str) -> Self {
        /// A suffix, the number of bytes to strip, and whether a `y` replaces them.
        const SUFFIXES: &[(&str, usize, bool)] = &[
            ("ations", 4, false),
            ("ation", 3, false),
            ("ings", 4, false),
            ("ing", 3, false),
            ("edly", 4, false),
            ("ies", 3, true),
            ("sses", 2, false),
            ("ied", 3, true),
            ("ed", 2, false),
            ("es", 1, false),
            ("s", 1, false),
        ];
        const KEPT: &[&str] = &[
            "ss", "us", "is", "dns", "tls", "cls", "aws", "os", "nfs", "zfs", "hdfs", "less",
        ];
        // The last letter rules out a suffix for most words.
        let last = word.as_bytes().last().copied().unwrap_or_default();
        if word.len() <= 3 || !matches!(last, b's' | b'n' | b'g' | b'y' | b'd' | b'e') {
            return Self::new(word, false);
        }
        if last == b's' && KEPT.iter().any(|k| word.ends_with(k)) {
            return Self::new(word, false);
        }
        let mut suffixes = SUFFIXES.iter();
        let suffix = suffixes.find(|(suffix, ..)| word.ends_with(suffix));
        let suffix = suffix.filter(|(suffix, ..)| word.len() >= suffix.len() + 3);
        let (_, cut, is_y) = suffix.copied().unwrap_or_default();
        let kept = &word[..word.len() - cut];
        // This gives `terminate`, `terminating` and `terminated` the same stem.
        let kept = match kept.strip_suffix('e') {
            Some(short) if short.len() >= 4 && !is_y => short,
            _ => kept,
        };
        Self::new(kept, is_y)
    }

    fn new(kept: &'w str, is_y: bool) -> Self {
        match kept.strip_suffix('y') {
            Some(kept) if !is_y => Self { kept, is_y: true },
            _ => Self { kept, is_y },
        }
    }
}

/// Turns `database.connections_utilization` into "database connections utilization".
pub fn humanise(metric: &str) -> String {
    split(metric).spaced()
}

/// Shortens a text, because embedding time grows with its length. Splits compound names except those
/// of products, and drops stop words and repeated stems.
pub fn condensed(text: &str) -> Words {
    let mut words = split(text);
    let letters = &words.letters;
    let mut seen = FxHashSet::with_capacity_and_hasher(words.len(), FxBuildHasher);
    let mut kept = Vec::with_capacity(words.len());
    let mut rest = &words.spans[..];
    while let Some((from, _)) = rest.first() {
        // Adjacent spans are the parts of one CamelCase name.
        let adjacent = rest.windows(2).take_while(|two| two[0].1 == two[1].0);
        let last = adjacent.count();
        let to = rest[last].1;
        let is_product = last > 0 && products::named(&letters[*from..to]).is_some();
        let (parts, after) = rest.split_at(last + 1);
        rest = after;
        let whole = [(*from, to)];
        for (from, to) in if is_product { &whole } else { parts } {
            let word = &letters[*from..*to];
            if !is_stop_word(word) && seen.insert(Stem::of(word)) {
                kept.push((*from, *to));
            }
        }
    }
    drop(seen);
    words.spans = kept;
    words
}

/// Removes the numbers, hosts and IDs that vary between incidents of one kind. An unreachable address
/// is replaced by the product that listens on its port by default.
pub fn without_variables<'t>(text: &'t str) -> String {
    let is_unreachable = LazyCell::new(|| {
        let lower = text.to_lowercase();
        UNREACHABLE.iter().any(|words| lower.contains(words))
    });
    let general = |word: &'t str| {
        let digits = word.bytes().filter(u8::is_ascii_digit).count();
        if digits == 0 {
            return Some(word);
        }
        let bare = word.trim_matches(|c: char| !c.is_alphanumeric());
        let is_variable = digits * 2 >= bare.chars().count() || bare.contains(['-', ':', '.']);
        if is_variable {
            products::listener(bare).filter(|_| *is_unreachable)
        } else {
            Some(word)
        }
    };
    let mut kept = String::with_capacity(text.len());
    for word in text.split_whitespace().filter_map(general) {
        if !kept.is_empty() {
            kept.push(' ');
        }
        kept.push_str(word);
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn metric_names_in_any_convention_are_split() {
        let check = |text, expected: &[&str]| {
            assert_eq!(split(text).iter().collect::<Vec<_>>(), expected);
        };
        check(
            "database.connections_utilization",
            &["database", "connections", "utilization"],
        );
        check("KubePodNotReady", &["kube", "pod", "not", "ready"]);
        check(
            "ClickHouseAsyncMetrics_ReplicasMaxAbsoluteDelay",
            &[
                "click", "house", "async", "metrics", "replicas", "max", "absolute", "delay",
            ],
        );
        check("\u{37b}\u{2107}a", &["\u{37b}\u{2107}a"]);
        check(
            "PGBouncerHighWaitTime",
            &["pg", "bouncer", "high", "wait", "time"],
        );
    }

    #[test]
    fn stop_words_are_indexed_by_length() {
        for (length, words) in STOP_WORDS.iter().enumerate() {
            assert!(words.iter().all(|w| w.len() == length && is_stop_word(w)));
        }
        assert!(!is_stop_word("") && !is_stop_word("connection"));
    }

    #[test]
    fn forms_of_one_word_are_one_term() {
        for (a, b) in [
            ("connections", "connection"),
            ("restarted", "restarting"),
            ("queries", "query"),
            ("terminates", "terminated"),
            ("replication", "replications"),
            ("pay", "pays"),
        ] {
            assert_eq!(terms(a), terms(b), "{a} {b}");
            assert_eq!(condensed(&format!("{a} {b}")), split(a));
        }
    }

    #[test]
    fn condensing_drops_repetitions() {
        assert_eq!(
            condensed("NodeFilesystemFull The filesystem of node_exporter is full on ClickHouse")
                .spaced(),
            "node filesystem full exporter clickhouse"
        );
        assert!(condensed("").is_empty());
    }

    #[test]
    fn variable_parts_are_removed() {
        assert_eq!(
            without_variables("Disk 95% full on prod-db-01 (x2)"),
            "Disk full on"
        );
        assert_eq!(
            without_variables("dial tcp 10.0.4.13:6379: connect: connection refused"),
            "dial tcp redis connect: connection refused"
        );
    }

    proptest! {
        #[test]
        fn any_text_is_accepted_and_condensing_is_idempotent(text in ".{0,200}") {
            let _ = (terms(&text), humanise(&text), without_variables(&text));
            prop_assert_eq!(condensed(&condensed(&text).spaced()), condensed(&text));
        }
    }
}
