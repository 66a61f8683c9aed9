//! What an edit of a text file introduced and removed. Its words may be secrets.

use hale_model::log_meaning::without_time;
use hale_model::pattern::Pattern;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// A shorter word appears in errors by chance.
const MIN_WORD_BYTES: usize = 3;
const QUOTES: [char; 3] = ['"', '\'', '`'];
static ADDRESS: Pattern = Pattern::new(
    r"://|(host|hostname|port|addr|address|server|listen|bind|dsn)\b|[a-z0-9]:\d{2,5}\b",
);

/// The difference between two versions of a file, without comments.
#[derive(Debug, Clone, Default)]
pub struct Edit {
    /// The words that only the new version has.
    introduced: BTreeSet<String>,
    /// The settings that only one version has.
    names: BTreeSet<String>,
    /// Whether only comments and empty lines differ.
    pub(super) is_cosmetic: bool,
    pub(super) removes_a_line: bool,
    pub(super) removes_a_name: bool,
    /// Whether a line that it replaces looks like the setting of an address.
    pub(super) changes_an_address: bool,
    /// Whether it removes a host or port that is known to work.
    pub(super) replaces_a_live_address: bool,
}

impl Edit {
    /// Compares two versions. `live` holds the hosts and ports that are known to work.
    pub fn between(old: &str, new: &str, live: &BTreeSet<String>) -> Self {
        let is_cosmetic = lines(old).eq(lines(new));
        let [old, new] = [old, new].map(|text| BTreeSet::from_iter(lines(text)));
        let [old_words, new_words] = [&old, &new].map(|all| words_of(all.iter()));
        let [old_names, new_names] =
            [&old, &new].map(|all| BTreeSet::from_iter(all.iter().copied().filter_map(name)));
        let addresses = || old.difference(&new).filter(|line| ADDRESS.matches(line));
        let gone = &words_of(addresses()) - &words_of(new.difference(&old));
        let owned = |word: &&str| (*word).to_owned();
        Self {
            introduced: new_words.difference(&old_words).map(owned).collect(),
            names: old_names
                .symmetric_difference(&new_names)
                .map(owned)
                .collect(),
            is_cosmetic,
            removes_a_line: !old.is_subset(&new),
            removes_a_name: !old_names.is_subset(&new_names),
            changes_an_address: addresses().next().is_some(),
            replaces_a_live_address: gone.iter().any(|word| live.contains(*word)),
        }
    }

    /// Returns whether an error cites a word of the edit, as opposed to using it in a sentence.
    pub(crate) fn shows_in(&self, error: &str) -> bool {
        let error = without_time(error);
        let is_cited = |word: &str| {
            let mut places = error.match_indices(word);
            places.any(|(at, _)| {
                let (before, after) = (&error[..at], &error[at + word.len()..]);
                if before.ends_with(QUOTES) && after.starts_with(QUOTES) && !is_loopback(word) {
                    true
                } else if word.bytes().all(|byte| byte.is_ascii_digit()) {
                    [":", "port ", "port=", "', "]
                        .iter()
                        .any(|end| before.ends_with(end))
                } else {
                    !is_loopback(word) && !word.chars().all(char::is_alphabetic)
                }
            })
        };
        let is_ours = |word: &&str| self.introduced.contains(*word) || self.names.contains(*word);
        let mut shared = words(&error).filter(is_ours);
        shared.any(|word| word.len() >= MIN_WORD_BYTES && is_cited(word))
    }

    /// Returns whether the edit introduced the host or port of an address.
    pub(super) fn has_part_of(&self, address: &str) -> bool {
        words(address).any(|word| self.introduced.contains(word))
    }

    /// Masks the values that the edit introduced.
    pub fn mask(&self, text: &str) -> String {
        let is_value = |word: &&str| self.introduced.contains(*word) && !self.names.contains(*word);
        let mut end = 0;
        let masked = |piece: &str| {
            let name = end..end + piece.trim_end_matches(is_separator).len();
            end += piece.len();
            let is_module = crate::known_good::mask::is_in_module_name(text, &name);
            let values = words(piece).filter(|word| !is_module && is_value(word));
            values.fold(piece.to_owned(), |piece, value| piece.replace(value, "***"))
        };
        text.split_inclusive(is_separator).map(masked).collect()
    }
}

fn is_loopback(word: &str) -> bool {
    word == "localhost"
        || [Ok(Ipv4Addr::LOCALHOST), Ok(Ipv4Addr::UNSPECIFIED)].contains(&word.parse())
}

/// Returns the lines that have an effect. Indentation and carriage returns may have one.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split('\n').filter(|line| {
        let line = line.trim_start();
        line.starts_with("#!") || !(line.is_empty() || line.starts_with(['#', ';']))
    })
}

fn is_separator(c: char) -> bool {
    !c.is_alphanumeric() && !"_-./".contains(c)
}

/// Splits a text into names, numbers, hosts and absolute paths.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let pieces = text.split(is_separator).flat_map(|piece| {
        let is_path = piece.starts_with('/') && !piece.starts_with("//");
        piece.split(move |c| c == '/' && !is_path)
    });
    let trimmed = pieces.map(|word| word.trim_end_matches(['.', '/']));
    trimmed.filter(|word| !word.is_empty())
}

fn words_of<'a: 'b, 'b>(lines: impl Iterator<Item = &'b &'a str>) -> BTreeSet<&'a str> {
    lines.copied().flat_map(words).collect()
}

/// Returns the setting that a line assigns.
fn name(line: &str) -> Option<&str> {
    let mut words = words(line).filter(|word| !matches!(*word, "export" | "Environment" | "-"));
    words.next().filter(|_| words.next().is_some())
}
