//! The log patterns of playbook signatures. The library has over 1,000, each taking tens of kilobytes
//! when compiled. A pattern is therefore compiled only once a line has a required literal.

use regex::{Regex, RegexBuilder};
use regex_syntax::hir::{Hir, HirKind};
use std::sync::OnceLock;

const MAX_COMPILED_BYTES: usize = 1 << 18;

/// A case-insensitive regular expression over log lines.
#[derive(Debug, Clone)]
pub struct LogPattern {
    text: String,
    /// Lowercase literals of which every match contains one, if such a set exists.
    needles: Option<Vec<String>>,
    compiled: OnceLock<Option<Regex>>,
}

/// Lines that are case-folded once for matching against many patterns.
#[derive(Debug, Default)]
pub struct Lines<'a> {
    lines: Vec<&'a str>,
    folded: String,
}

impl<'a> FromIterator<&'a str> for Lines<'a> {
    fn from_iter<I: IntoIterator<Item = &'a str>>(lines: I) -> Self {
        let lines: Vec<&str> = lines.into_iter().collect();
        // The Kelvin sign and the long s are the two that Unicode folds into ASCII (CaseFolding.txt).
        let fold = |c: char| match c {
            '\u{212a}' => 'k',
            '\u{17f}' => 's',
            c => c.to_ascii_lowercase(),
        };
        let folded = lines.iter().flat_map(|l| l.chars()).map(fold).collect();
        Self { lines, folded }
    }
}

impl LogPattern {
    /// Creates a pattern. Lint rejects invalid expressions; here they match nothing.
    pub fn new(text: &str) -> Self {
        // This flag would turn each letter into a character class and leave no literals.
        let tree = regex_syntax::parse(text.trim_start_matches("(?i)"));
        Self {
            text: text.to_owned(),
            needles: tree.ok().as_ref().and_then(needles),
            compiled: OnceLock::new(),
        }
    }

    /// Returns the source text.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns whether the pattern matches any of the lines.
    pub fn is_in(&self, lines: &Lines<'_>) -> bool {
        let has_one = |needles: &Vec<String>| needles.iter().any(|n| lines.folded.contains(n));
        let matches = |line: &&str| self.regex().is_some_and(|regex| regex.is_match(line));
        self.needles.as_ref().is_none_or(has_one) && lines.lines.iter().any(matches)
    }

    fn regex(&self) -> Option<&Regex> {
        let compile = || {
            let built = RegexBuilder::new(&self.text)
                .case_insensitive(true)
                .size_limit(MAX_COMPILED_BYTES)
                .build();
            built
                .inspect_err(|e| {
                    tracing::warn!("ignoring invalid log pattern `{}`: {e}", self.text)
                })
                .ok()
        };
        self.compiled.get_or_init(compile).as_ref()
    }
}

/// Returns literals of which every match contains one, maximizing the length of the shortest.
fn needles(tree: &Hir) -> Option<Vec<String>> {
    match tree.kind() {
        HirKind::Literal(literal) => {
            let text = str::from_utf8(&literal.0).ok().filter(|t| t.is_ascii())?;
            Some(vec![text.to_ascii_lowercase()])
        }
        HirKind::Capture(group) => needles(&group.sub),
        HirKind::Repetition(repeated) if repeated.min > 0 => needles(&repeated.sub),
        HirKind::Concat(parts) => parts
            .iter()
            .filter_map(needles)
            .max_by_key(|set| set.iter().map(String::len).min()),
        HirKind::Alternation(branches) => {
            let each: Option<Vec<_>> = branches.iter().map(needles).collect();
            each.map(|sets| sets.concat())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn expression() -> impl Strategy<Value = String> {
        let leaf = prop_oneof![
            "[aKsé]{1,2}",
            Just(".".into()),
            Just("[ak]".into()),
            Just(r"\b".into())
        ];
        leaf.prop_recursive(3, 12, 2, |part| {
            (part.clone(), part, 0..5).prop_map(|(a, b, how)| match how {
                0 => format!("({a}|{b})"),
                1 => format!("({a})?{b}"),
                2 => format!("({a})+{b}"),
                3 => format!("(?i){a}(?-i:{b})"),
                _ => a + &b,
            })
        })
    }

    proptest! {
        #[test]
        fn the_prefilter_does_not_change_matches(
            text in expression(),
            lines in prop::collection::vec("[aAkKsSéÉ\u{212a}\u{17f} ]{0,6}", 32),
        ) {
            let regex = RegexBuilder::new(&text).case_insensitive(true).build().unwrap();
            let pattern = LogPattern::new(&text);
            for line in &lines {
                prop_assert_eq!(pattern.is_in(&Lines::from_iter([line.as_str()])), regex.is_match(line), "{}", line);
            }
        }
    }

    #[test]
    fn all_library_patterns_are_valid_and_an_incident_compiles_few() {
        let library = hale_playbooks::library();
        let playbooks = library
            .iter()
            .map(|(_, text)| hale_playbooks::parse_linted(text).unwrap());
        let all: Vec<_> = playbooks
            .flat_map(|p| p.signature.logs)
            .map(|text| LogPattern::new(&text))
            .collect();
        let lines = Lines::from_iter(["FATAL: sorry, too many clients already"]);
        assert!(all.iter().filter(|p| p.is_in(&lines)).count() > 0);
        let compiled = all.iter().filter(|p| p.compiled.get().is_some()).count();
        assert!(compiled * 20 < all.len(), "{compiled} of {}", all.len());
        let broken: Vec<_> = all
            .iter()
            .filter(|p| p.regex().is_none())
            .map(LogPattern::as_str)
            .collect();
        assert_eq!(broken, [""; 0]);
    }
}
