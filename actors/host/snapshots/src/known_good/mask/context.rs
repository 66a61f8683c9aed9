//! Recognizes a match that does not quote a secret, by the text around it. A password may repeat an
//! ordinary word, and a mask in such a place would only hint at the password.

use super::shapes;
use hale_model::pattern::Pattern;
use std::ops::Range;

/// The most text before a name that can introduce it.
const MAX_INTRODUCTION_BYTES: usize = 32;

/// How the loaders of Python, Node.js, Ruby, PHP and Java introduce the name of what they miss.
static INTRODUCTION: Pattern = Pattern::new(
    r#"(\b(module( named)?|package|class|import name|attribute|such file --) ["'`]|such file -- |NotFoundException: )$"#,
);

/// Returns whether a match is an ordinary word in a path.
pub(super) fn is_word_in_path(text: &str, found: &Range<usize>) -> bool {
    let ends_path = |c: char| !c.is_alphanumeric() && !"/_-.".contains(c);
    let before = text[..found.start].rsplit(ends_path).next();
    before.is_some_and(shapes::is_rooted) && shapes::is_plain(&text[found.clone()])
}

/// Returns whether a match lies in the name of a module that an error names as such.
pub(crate) fn is_in_module_name(text: &str, found: &Range<usize>) -> bool {
    let quoted = &text[found.clone()];
    let inner = quoted.trim_start_matches(['"', '\'']);
    let start = found.end - inner.len();
    let inner = start..start + inner.trim_end_matches(['"', '\'']).len();

    let name = widened(text, &inner, |c| c.is_alphanumeric() || "_-./@".contains(c));
    let from = text.floor_char_boundary(name.start.saturating_sub(MAX_INTRODUCTION_BYTES));
    INTRODUCTION.matches(&text[from..name.start]) && shapes::is_module(&text[name])
}

/// Returns whether a match lies within an occurrence of a name.
pub(super) fn is_in_name(text: &str, found: &Range<usize>, name: &str) -> bool {
    let surrounds = |(at, _)| at <= found.start && found.end <= at + name.len();
    !name.is_empty() && text.match_indices(name).any(surrounds)
}

/// Returns whether a match is only a piece of an ordinary word, as `onnect` is in `connection`.
pub(super) fn is_within_word(text: &str, found: &Range<usize>) -> bool {
    let word = widened(text, found, char::is_alphanumeric);
    word != *found && shapes::is_prose(&text[word])
}

/// Returns whether a match is an ordinary word beside another, as in `connection refused`. A parser
/// sets off what it quotes with punctuation, while Hale writes the names of its checks in backticks.
pub(super) fn is_word_in_phrase(text: &str, found: &Range<usize>) -> bool {
    let before = text[..found.start].strip_suffix(' ');
    let after = text[found.end..].strip_prefix(' ');
    let has_neighbor = before
        .is_some_and(|text| text.ends_with(|c: char| c.is_alphanumeric() || c == '`'))
        || after.is_some_and(|text| text.starts_with(char::is_alphanumeric));
    has_neighbor && shapes::is_prose(&text[found.clone()])
}

/// Extends a range over the adjacent characters that belong to it.
fn widened(text: &str, range: &Range<usize>, belongs: fn(char) -> bool) -> Range<usize> {
    let before = text[..range.start].trim_end_matches(belongs);
    let after = text[range.end..].trim_start_matches(belongs);
    before.len()..text.len() - after.len()
}
