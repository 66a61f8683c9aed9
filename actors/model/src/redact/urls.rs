//! Finds what a URL has beyond its route. A link's token has no name or format to recognize it by.

use crate::route::is_name;
use regex::bytes::{Regex, RegexBuilder};
use std::ops::Range;
use std::sync::LazyLock;

/// Deeper segments name an object, even if they are words.
const MAX_ROUTE_SEGMENTS: usize = 4;
/// A shorter segment may be a version in the path of a file, and occurs in a line by chance.
const MIN_TOKEN_BYTES: usize = 8;
/// The most tokens of a text whose other occurrences are masked.
const MAX_REPEATED_TOKENS: usize = 8;

/// A path below one of these is a file's, unless a method or a label introduces it.
const DIRECTORIES: &str = "app bin boot data dev etc home lib lib64 media mnt nix opt proc root run \
    sbin snap srv sys tmp usr var";
/// So is a path with one of these endings, which tracebacks and parsers name.
const EXTENSIONS: &str = "c cc cfg cjs conf cpp cs env ex go ini jar java js json lock log mjs php pid \
    py rb rs scope service sh slice so sock toml ts xml yaml yml";

/// A path with its query. The group `request` is what shows that it is a URL's. JSON may escape a
/// slash or an ampersand.
const TARGET: &str = r#"(?x)
    (?:
        (?<request>
            \b(?i:https?|wss?):(?:\\?/){2} (?:unix:[^\s:]*:)? [^\s/?\#"'<>`\\]*
          | \b(?:GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) [\ ]+ \\?"?
          | (?i:request|ur[il]|referr?er) \\?["']? [:=\ ]+ \\?["']?
        )
      | ^ | [\s"'`=(\[<,]
    )
    (?<target> (?:\\?/|[?\#]) (?:[^\s"'<>`\\]|\\[/u])* )
"#;

// The tests fail if it does not compile.
static TARGETS: LazyLock<Option<Regex>> =
    LazyLock::new(|| RegexBuilder::new(TARGET).unicode(false).build().ok());

/// Returns the ranges to mask. They may overlap.
pub(super) fn find(text: &str) -> Vec<Range<usize>> {
    let mut found = vec![];
    for captures in TARGETS
        .iter()
        .flat_map(|r| r.captures_iter(text.as_bytes()))
    {
        let Some(range) = captures.name("target").map(|target| target.range()) else {
            continue;
        };
        let target = text.get(range.clone()).unwrap_or_default();
        let target = target.trim_end_matches(['.', ',', ';', ':', ')', ']', '}']);
        let start = route_length(target, captures.name("request").is_some());
        found.push(range.start + start..range.start + target.len());
    }

    // A server may repeat a token, in an exception or in the path of the file that it looked for.
    let hidden = found.iter().filter_map(|range| text.get(range.clone()));
    let pieces = hidden.flat_map(|part| part.split(['/', '\\', '?', '#', '&', '=']));
    let tokens = pieces.filter(|piece| is_token(piece) && piece.contains(char::is_numeric));
    for token in Vec::from_iter(tokens.take(MAX_REPEATED_TOKENS)) {
        found.extend(
            text.match_indices(token)
                .map(|(at, _)| at..at + token.len()),
        );
    }
    found
}

/// Returns how much of a path with its query may be shown.
fn route_length(target: &str, is_request: bool) -> usize {
    let path = target.split(['?', '#']).next().unwrap_or_default();
    let query = &target[path.len()..];
    let has_query = !path.is_empty() && query.starts_with('?') && query.contains('=');
    if !is_request && !has_query && !has_token_and_is_no_file(path) {
        return target.len();
    }

    let mut length = 0;
    for (depth, segment) in path.split_inclusive('/').enumerate() {
        if depth > MAX_ROUTE_SEGMENTS || !is_name(segment.trim_end_matches(['/', '\\'])) {
            return length;
        }
        length += segment.len();
    }
    target.len().min(length + 1)
}

fn has_token_and_is_no_file(path: &str) -> bool {
    let is_in = |list: &str, word: &str| list.split_ascii_whitespace().any(|known| known == word);
    let segments = || path.split(['/', '\\']).filter(|part| !part.is_empty());

    // A traceback adds a line and a column.
    let file = path.split(':').next().unwrap_or_default();
    let is_file = segments().next().is_some_and(|top| is_in(DIRECTORIES, top))
        || file
            .rsplit_once('.')
            .is_some_and(|(_, ending)| is_in(EXTENSIONS, ending));
    !is_file && segments().any(is_token)
}

fn is_token(segment: &str) -> bool {
    segment.len() >= MIN_TOKEN_BYTES && !is_name(segment)
}
