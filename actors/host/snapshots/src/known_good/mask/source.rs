//! Shows the lines of a program's source file, in which only a literal or a comment can hold a secret.
//! That excludes a shell, Perl and Ruby, which also have text without quotation marks.

use super::line::quoted_length;
use super::shapes;
use hale_model::pattern::Pattern;
use hale_model::redact::MASK;
use std::path::Path;

/// What begins and ends the code in a PHP file. The rest is text.
const PHP_TAGS: (&str, &str) = ("<?", "?>");
/// The delimiters of literals and comments that may span lines.
const BLOCKS: [(&str, &str); 3] = [("\"\"\"", "\"\"\""), ("'''", "'''"), ("/*", "*/")];
const QUOTES: [char; 3] = ['"', '\'', '`'];

static HERE_DOCUMENT: Pattern = Pattern::new(r#"^<<<\s*["']?(\w+)"#);
/// A regular expression or JSX, which are text without quotation marks.
static UNQUOTED_TEXT: Pattern = Pattern::new(r"([(,=:!&|?\[]|^|return)\s*(/[^/*]|<[a-z>!/])|</|/>");

/// Returns each line as it may be shown, if the file is source code. A line is absent if it names a
/// secret or has text that is no simple literal, and must then be masked like that of any other file.
pub(in crate::known_good) fn lines(path: &Path, text: &str) -> Vec<Option<String>> {
    let mut lexer = match path.extension().and_then(|extension| extension.to_str()) {
        Some("py") => Lexer::new(&["#"]),
        Some("php") => Lexer {
            closer: Some(PHP_TAGS.0.into()),
            ..Lexer::new(&["#", "//"])
        },
        // The text between JSX tags may fill whole lines.
        Some("js" | "mjs" | "cjs" | "ts") if !text.contains("</") => Lexer::new(&["//"]),
        _ => return vec![],
    };

    let pairs = text.lines().zip(super::lines(text));
    let shown = pairs.map(|(line, masked)| lexer.line(line).filter(|_| !masked.is_sensitive));
    shown.collect()
}

struct Lexer {
    /// What starts a comment that ends with its line.
    comments: &'static [&'static str],
    /// The text that ends the literal or comment which an earlier line has left open.
    closer: Option<String>,
    /// The word that ends the here-document, if one is open.
    tag: Option<String>,
}

impl Lexer {
    fn new(comments: &'static [&'static str]) -> Self {
        Self {
            comments,
            closer: None,
            tag: None,
        }
    }

    fn line(&mut self, line: &str) -> Option<String> {
        let is_code = self.closer.is_none() && self.tag.is_none();
        let mut rest = line;
        if let Some(tag) = &self.tag {
            let after_tag = line.trim_start().strip_prefix(tag.as_str());
            rest = after_tag.filter(|rest| !rest.starts_with(is_in_word))?;
            self.tag = None;
        }

        let (mut shown, mut is_safe) = (String::new(), is_code);
        while let Some(first) = rest.chars().next() {
            if let Some(closer) = &self.closer {
                rest = after(rest, closer)?;
                self.closer = None;
                continue;
            }

            let block = BLOCKS.iter().find(|(opener, _)| rest.starts_with(opener));
            let length = if let Some((opener, closer)) = block {
                // A block is skipped up to its closer, also on later lines.
                shown += &format!("{opener} {MASK} {closer}");
                self.closer = Some((*closer).to_owned());
                opener.len()
            } else if let Some(tag) = HERE_DOCUMENT.groups(rest).pop() {
                self.tag = Some(tag.to_owned());
                return None;
            } else if let Some(marker) = self.comments.iter().find(|one| rest.starts_with(**one)) {
                // Even a comment ends at PHP's closing tag.
                shown += &format!("{marker} {MASK}");
                rest.find(PHP_TAGS.1).unwrap_or(rest.len())
            } else if rest.starts_with(PHP_TAGS.1) {
                (self.closer, is_safe) = (Some(PHP_TAGS.0.into()), false);
                PHP_TAGS.1.len()
            } else if QUOTES.contains(&first) {
                // A literal is shown only if its shape is harmless.
                let Some(length) = quoted_length(rest, first) else {
                    self.closer = Some(first.into());
                    return None;
                };
                let literal = &rest[1..length - 1];
                let value = shapes::show("", literal, &mut vec![]);
                shown += &format!("{first}{}{first}", value.as_deref().unwrap_or(MASK));

                // After an open brace, the quotation mark starts a nested literal.
                let is_nested = literal.matches('{').count() > literal.matches('}').count();
                is_safe &= !is_nested && !shapes::is_sensitive(literal);
                length
            } else if is_in_word(first) {
                // A name or a number stays, unless it looks generated.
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

        let is_whole = self.closer.is_none() && !UNQUOTED_TEXT.matches(&shown);
        (is_safe && is_whole).then_some(shown)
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
        let plugin = added(
            "a.php",
            "<?php\nhook('on top', fn() => $card->draw()); // by Mira",
        );
        assert!(
            plugin.ends_with("\nhook('***', fn() => $card->draw()); // ***"),
            "{plugin}"
        );
        assert!(!added("run.sh", "login swordfish").contains("swordfish"));
    }

    #[test]
    fn no_literal_or_comment_reveals_a_secret() {
        for (file, template) in [
            ("a.js", "connect('db', \"@@\")"),
            ("a.js", "connect(`@@`, 'it\\'s @@')"),
            ("a.js", "query(`select\n@@\nfrom`, '@@')"),
            ("a.js", "this.#db.query(`\n@@\n`)"),
            ("a.js", "login(`${live ? `@@` : ''}`)"),
            ("a.js", "run(1) /* @@\n@@\n*/ run('@@') // @@"),
            ("a.js", "text.split(/'/)\nconnect('@@')\nconnect('a', '@@')"),
            ("a.js", "valid = /^@@$/.test(word)"),
            ("a.js", "return <b>\n@@\n</b>"),
            // Python
            ("a.py", "note(\"\"\"@@\n@@\n\"\"\", '''@@''') # @@"),
            ("a.py", "password = @@"),
            ("a.py", "connect(password=@@)"),
            ("a.py", "TOKENS = [\n    @@,\n]"),
            // PHP
            ("a.php", "<?php\nquery('select\nit\\'s @@\n@@\n', '@@')"),
            (
                "a.php",
                "<?php\n$note = <<<END\nSENDER\n@@\nEND;\nrun('@@');",
            ),
            ("a.php", "@@\n<?php run(); // done ?>\n@@\n; was @@"),
        ] {
            for secret in ["swordfish", "x7Kq2mZp9RtV", "90817263549087"] {
                let shown = added(file, &template.replace("@@", secret));
                assert!(!shown.contains(secret), "{shown}");
            }
        }
    }
}
