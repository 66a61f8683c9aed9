//! Shows the lines of a program's source file, in which only a literal or a comment can hold a secret.

use super::line::quoted_length;
use super::shapes;
use crate::known_good::layout;
use hale_model::pattern::Pattern;
use hale_model::redact::MASK;
use std::path::Path;

/// The languages that quote all their text. A shell, Perl and Ruby do not.
const EXTENSIONS: &str = "py php js mjs cjs ts";
/// The delimiters of literals and comments that may span lines.
const BLOCKS: [(&str, &str); 3] = [("\"\"\"", "\"\"\""), ("'''", "'''"), ("/*", "*/")];
const QUOTES: [char; 3] = ['"', '\'', '`'];

static HERE_DOCUMENT: Pattern = Pattern::new(r#"^<<<\s*["']?(\w+)"#);

/// Returns each line as it may be shown, if the file is source code. A line is absent if it names a
/// secret or is part of a longer literal, and must then be masked like that of any other file.
pub(in crate::known_good) fn lines(path: &Path, text: &str) -> Vec<Option<String>> {
    if !layout::has_extension(path, EXTENSIONS) {
        return vec![];
    }

    let mut lexer = Lexer::default();
    let pairs = text.lines().zip(super::lines(text));
    let shown = pairs.map(|(line, masked)| lexer.line(line).filter(|_| !masked.is_sensitive));
    shown.collect()
}

#[derive(Default)]
struct Lexer {
    /// The text that ends the literal or comment which an earlier line has left open.
    closer: Option<String>,
}

impl Lexer {
    fn line(&mut self, mut rest: &str) -> Option<String> {
        let (mut shown, mut is_safe) = (String::new(), self.closer.is_none());
        while let Some(first) = rest.chars().next() {
            if let Some(closer) = &self.closer {
                rest = after(rest, closer)?;
                self.closer = None;
                continue;
            }

            let block = BLOCKS.iter().find(|(opener, _)| rest.starts_with(opener));
            let length = if let Some((opener, closer)) = block {
                shown += &format!("{opener} {MASK} {closer}");
                self.closer = Some((*closer).to_owned());
                opener.len()
            } else if let Some(tag) = HERE_DOCUMENT.groups(rest).pop() {
                self.closer = Some(tag.to_owned());
                return None;
            } else if let Some(marker) = ["#", "//"].iter().find(|one| rest.starts_with(**one)) {
                shown += &format!("{marker} {MASK}");
                rest.len()
            } else if QUOTES.contains(&first) {
                let Some(length) = quoted_length(rest, first) else {
                    self.closer = Some(first.into());
                    return None;
                };
                let literal = &rest[1..length - 1];
                let value = shapes::show("", literal, &mut vec![]);
                shown += &format!("{first}{}{first}", value.as_deref().unwrap_or(MASK));
                is_safe &= !shapes::is_sensitive(literal);
                length
            } else if is_in_word(first) {
                let word = rest.split(|c| !is_in_word(c)).next().unwrap_or(rest);
                let name = word.trim_matches('_');
                let is_plain =
                    name.is_empty() || shapes::is_name(name) || shapes::is_harmless(word);
                shown += if is_plain { word } else { MASK };
                is_safe &= !shapes::is_sensitive(word);
                word.len()
            } else {
                shown.push(first);
                first.len_utf8()
            };
            rest = &rest[length..];
        }
        (is_safe && self.closer.is_none()).then_some(shown)
    }
}

fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Returns the text after the first closer that no backslash escapes.
fn after<'a>(text: &'a str, closer: &str) -> Option<&'a str> {
    let mut found = text.match_indices(closer);
    let (at, _) = found.find(|(at, _)| !text[..*at].ends_with('\\'))?;
    Some(&text[at + closer.len()..])
}

#[cfg(test)]
mod tests {
    use crate::known_good::diff::unified;
    use std::path::Path;

    fn added(file: &str, text: &str) -> String {
        let diff = unified(Path::new(file), "", text).unwrap();
        let lines = diff.lines().filter_map(|line| line.strip_prefix('+'));
        Vec::from_iter(lines).join("\n")
    }

    #[test]
    fn code_is_shown_without_its_text() {
        let view = "def forecast(request):\n    return Reply(feed.read(limit=20)[0], __name__)";
        assert_eq!(added("views.py", view), view);
        assert_eq!(
            added(
                "a.php",
                "<?php\nhook('on top', fn() => $card->draw()); // by Mira"
            ),
            "<?php\nhook('***', fn() => $card->draw()); // ***"
        );
        assert!(!added("run.sh", "login swordfish").contains("swordfish"));
    }

    #[test]
    fn no_literal_or_comment_reveals_a_secret() {
        for template in [
            "connect('db', \"@@\")",
            "connect(`@@`, 'it\\'s @@')",
            "query(`select\n@@\nfrom`, '@@')",
            "query('select\nit\\'s @@\n@@\n', '@@')",
            "note(\"\"\"@@\n@@\n\"\"\", '''@@''')",
            "run(1) /* @@\n@@\n*/ run('@@') # @@",
            "$note = <<<'TEXT'\n@@\nTEXT;\nrun('@@');",
            "text.split(/'/)\nconnect('@@')\nconnect('a', '@@')",
            "password = @@",
            "connect(password=@@)",
            "TOKENS = [\n    @@,\n]",
        ] {
            for secret in ["swordfish", "x7Kq2mZp9RtV", "90817263549087"] {
                let shown = added("app.js", &template.replace("@@", secret));
                assert!(!shown.contains(secret), "{shown}");
            }
        }
    }
}
