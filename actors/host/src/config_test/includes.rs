//! Finds the files that a configuration includes or loads, in the syntax of any common product.

/// Directives whose arguments are configuration or code, in lower case and without a sigil.
const DIRECTIVES: &str = "include includeoptional includeconfig includedir include_dir include_if_exists \
    include-toplevel import conf-file conf-dir confdir sourcedir load_module loadmodule loadfile modload \
    module extension zend_extension plugin_dir plugin-dir lua-load lua-load-per-thread js_import \
    perl_require init_by_lua_file";

/// The paths in one file. They can be relative, and globs.
#[derive(Debug, Default)]
pub struct Includes<'a> {
    /// The files, directories and patterns that it includes.
    pub paths: Vec<&'a str>,
    /// Apache's directory for relative paths.
    pub server_root: Option<&'a str>,
}

/// Returns what a configuration file includes.
pub fn parse(text: &str) -> Includes<'_> {
    let mut found = Includes::default();
    // A directive's arguments can start on a later line, and rsyslog's extend to a parenthesis.
    let (mut is_pending, mut is_in_call) = (false, false);
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with(';'));
    for statement in lines.flat_map(statements) {
        let mut words = words(statement).peekable();
        if !is_pending && !is_in_call {
            let name = words
                .next()
                .unwrap_or_default()
                .trim_matches(['$', '!', '@', '.', ':']);
            if name.eq_ignore_ascii_case("ServerRoot") {
                found.server_root = words.next();
            }
            if !DIRECTIVES
                .split(' ')
                .any(|known| known.eq_ignore_ascii_case(name))
            {
                continue;
            }
        }
        is_pending = words.peek().is_none() && !statement.contains(')');
        is_in_call = (is_in_call || statement.contains('(')) && !statement.contains(')');
        found.paths.extend(words);
    }
    found
}

/// Splits a line at `;`, `{` and `}` outside quotes, and drops its comment.
pub fn statements(line: &str) -> Vec<&str> {
    let (mut all, mut start, mut quote, mut previous) = (vec![], 0, None, ' ');
    for (at, c) in line.char_indices().chain([(line.len(), '\n')]) {
        let is_comment = quote.is_none() && c == '#' && (previous.is_whitespace() || at == start);
        if c == '\n' || is_comment || quote.is_none() && ";{}".contains(c) {
            all.push(&line[start..at]);
            start = at + 1;
        } else if "\"'".contains(c) && previous != '\\' && quote.is_none_or(|open| open == c) {
            quote = quote.xor(Some(c));
        }
        if is_comment {
            break;
        }
        previous = c;
    }
    all
}

/// Splits a statement into words. Quoted text is one word.
pub fn words(statement: &str) -> impl Iterator<Item = &str> {
    let parts = statement.split(['"', '\'']).enumerate();
    let words = parts.flat_map(|(index, part)| {
        part.split(move |c: char| index % 2 == 0 && (c.is_whitespace() || "=(),\\".contains(c)))
    });
    words.filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn includes_are_found_in_the_syntax_of_each_product() {
        for (text, expected) in [
            (
                "http { root /srv; include a/*.conf; } # include b;",
                "a/*.conf",
            ),
            ("return 200 ' # }'; include\n  \"/a b\";", "/a b"),
            (
                "IncludeOptional sites/*.conf\nOptions Includes",
                "sites/*.conf",
            ),
            (
                "$IncludeConfig /a\ninclude(\nfile=\"/b\"\n)\n*.* /log",
                "/a|file|/b",
            ),
            (";include=/a\ninclude=/b\n!includedir /c", "/b|/c"),
            ("include-toplevel: \"/a\"", "/a"),
        ] {
            assert_eq!(parse(text).paths.join("|"), expected);
        }
    }
}
