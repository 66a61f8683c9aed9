//! The WordPiece tokenizer of uncased BERT. It cleans, splits at white space, punctuation and
//! ideographs, strips accents, lowercases, and then greedily matches the longest pieces.

use super::BadModel;
use rustc_hash::FxHashMap;
use std::borrow::Cow;
use unicode_normalization::UnicodeNormalization;
use unicode_properties::{GeneralCategory, GeneralCategoryGroup, UnicodeGeneralCategory};

/// Words longer than this are unknown as a whole, as in the reference implementation.
const MAX_WORD_CHARS: usize = 100;

#[derive(Debug)]
pub(super) struct Tokenizer {
    /// Pieces that begin a word.
    begins: FxHashMap<&'static str, u16>,
    /// Pieces that continue a word, without their `##`.
    continues: FxHashMap<&'static str, u16>,
    begin: u16,
    end: u16,
    unknown: u16,
}

impl Tokenizer {
    /// Parses a vocabulary with one token per line, in the order of their IDs.
    pub(super) fn new(vocabulary: &'static str) -> Result<Self, BadModel> {
        let (mut begins, mut continues) = (FxHashMap::default(), FxHashMap::default());
        for (id, token) in vocabulary.split('\n').enumerate() {
            let id = u16::try_from(id).map_err(|_| BadModel("it has over 65536 tokens"))?;
            match token.strip_prefix("##") {
                Some(rest) if !rest.is_empty() => continues.insert(rest, id),
                _ => begins.insert(token, id),
            };
        }
        let special = |name| {
            begins
                .get(name)
                .copied()
                .ok_or(BadModel("a special token is missing"))
        };
        let (begin, end, unknown) = (special("[CLS]")?, special("[SEP]")?, special("[UNK]")?);
        Ok(Self {
            begins,
            continues,
            begin,
            end,
            unknown,
        })
    }

    /// Returns at most `limit` token IDs, including `[CLS]` and `[SEP]`.
    pub(super) fn encode(&self, text: &str, limit: usize) -> Vec<u16> {
        self.encode_words([text].into_iter(), limit)
    }

    /// Encodes a text that is already split into words.
    pub(super) fn encode_words<'t>(
        &self,
        texts: impl Iterator<Item = &'t str>,
        limit: usize,
    ) -> Vec<u16> {
        let mut ids = Vec::with_capacity(limit);
        ids.push(self.begin);
        'all: for text in texts {
            let text = normalized(text);
            for word in split_words(&text) {
                if ids.len() + 1 >= limit {
                    break 'all;
                }
                self.pieces(word, &mut ids);
            }
        }
        ids.truncate(limit.saturating_sub(1));
        ids.push(self.end);
        ids
    }

    fn pieces(&self, word: &str, ids: &mut Vec<u16>) {
        let before = ids.len();
        let mut rest = word;
        let mut known = word.chars().count() <= MAX_WORD_CHARS;
        while known && !rest.is_empty() {
            let pieces = if rest.len() == word.len() {
                &self.begins
            } else {
                &self.continues
            };
            let ends = rest.char_indices().rev().map(|(i, c)| i + c.len_utf8());
            let longest = ends
                .into_iter()
                .find_map(|end| Some((end, *pieces.get(&rest[..end])?)));
            match longest {
                Some((end, id)) => {
                    ids.push(id);
                    rest = &rest[end..];
                }
                None => known = false,
            }
        }
        if !known {
            ids.truncate(before);
            ids.push(self.unknown);
        }
    }
}

/// Removes control characters and accents, and lowercases.
fn normalized(text: &str) -> Cow<'_, str> {
    if text.bytes().all(|b| matches!(b, b' '..=b'@' | b'['..=b'~')) {
        return Cow::Borrowed(text);
    }
    let cleaned = text.chars().filter(|c| !is_dropped(*c));
    if text.is_ascii() {
        return cleaned.map(|c| c.to_ascii_lowercase()).collect();
    }
    let normalized = cleaned
        .nfd()
        .filter(|c| c.general_category() != GeneralCategory::NonspacingMark);
    normalized.flat_map(char::to_lowercase).collect()
}

/// Splits a text into words. Each punctuation mark and ideograph is a word of its own.
fn split_words(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        rest = rest.trim_start();
        let first = rest.chars().next()?;
        let end = if is_own_token(first) {
            first.len_utf8()
        } else {
            let end = rest.find(|c: char| c.is_whitespace() || is_own_token(c));
            end.unwrap_or(rest.len())
        };
        let (word, after) = rest.split_at(end);
        rest = after;
        Some(word)
    })
}

fn is_dropped(c: char) -> bool {
    let is_space = matches!(c, '\t' | '\n' | '\r');
    if c.is_ascii() {
        return !is_space && c.is_ascii_control();
    }
    c == '\u{fffd}' || (!is_space && c.general_category_group() == GeneralCategoryGroup::Other)
}

fn is_own_token(c: char) -> bool {
    if c.is_ascii() {
        return c.is_ascii_punctuation();
    }
    // CJK unified ideographs, their extensions and compatibility forms, as BERT counts them.
    let is_ideograph = matches!(u32::from(c),
        0x4E00..=0x9FFF | 0x3400..=0x4DBF | 0x20000..=0x2A6DF | 0x2A700..=0x2B73F
        | 0x2B740..=0x2B81F | 0x2B920..=0x2CEAF | 0xF900..=0xFAFF | 0x2F800..=0x2FA1F);
    is_ideograph || c.general_category_group() == GeneralCategoryGroup::Punctuation
}
