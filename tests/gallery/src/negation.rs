//! Finds `! command` where it cannot fail a script.
//!
//! `set -e` ignores a negated pipeline. Its status matters only if something else reads it: a
//! condition, `&&` or `||`, or the end of the script, a function or a subshell.
//!
//! The parser knows just enough Bash for this. It skips here-documents and substitutions, and
//! assumes that the script is valid.

use std::iter::Peekable;
use std::vec::IntoIter;

/// Returns the line of each `!` whose status is discarded.
pub(crate) fn ineffective(script: &str) -> Vec<usize> {
    let mut lexer = Lexer {
        rest: script,
        line: 1,
        here_documents: vec![],
    };
    let tokens: Vec<Token<'_>> = std::iter::from_fn(|| lexer.token()).collect();
    let mut parser = Parser {
        tokens: tokens.into_iter().peekable(),
        discarded: vec![],
    };
    parser.list(&[]);
    parser.discarded.sort_unstable();
    parser.discarded
}

/// Longer operators come before their prefixes.
const OPERATORS: [&str; 12] = [
    ";;&", ";;", ";&", "&&", "||", "|&", ";", "&", "|", "(", ")", "\n",
];
const CASE_TERMINATORS: [&str; 4] = [";;&", ";;", ";&", "esac"];

/// An operator, or a word with its quotes.
struct Token<'a> {
    text: &'a str,
    line: usize,
}

struct Lexer<'a> {
    rest: &'a str,
    line: usize,
    /// The delimiters of the here-documents that begin after this line.
    here_documents: Vec<String>,
}

impl<'a> Lexer<'a> {
    fn token(&mut self) -> Option<Token<'a>> {
        while self.eat(" ") || self.eat("\t") || self.eat("\\\n") {}
        if self.rest.starts_with('#') {
            self.advance(self.rest.find('\n').unwrap_or(self.rest.len()));
        }
        let (start, line) = (self.rest, self.line);
        if self.eat("((") {
            self.skip_arithmetic();
        } else if let Some(operator) = self.operator() {
            self.advance(operator.len());
            if operator == "\n" {
                self.skip_here_documents();
            }
            return Some(Token {
                text: operator,
                line,
            });
        } else {
            self.skip_word();
        }
        let text = &start[..start.len() - self.rest.len()];
        (!text.is_empty()).then_some(Token { text, line })
    }

    fn operator(&self) -> Option<&'static str> {
        let mut operators = OPERATORS.into_iter();
        operators.find(|op| self.rest.starts_with(op) && !self.rest.starts_with("&>"))
    }

    fn advance(&mut self, bytes: usize) {
        let (skipped, rest) = self.rest.split_at(bytes);
        self.line += skipped.matches('\n').count();
        self.rest = rest;
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let found = self.rest.starts_with(prefix);
        if found {
            self.advance(prefix.len());
        }
        found
    }

    fn skip_char(&mut self) {
        self.advance(self.rest.chars().next().map_or(0, char::len_utf8));
    }

    /// Calls `skip` until `end` or the end of the script is reached.
    fn skip_through(&mut self, end: &str, skip: fn(&mut Self)) {
        while !self.rest.is_empty() && !self.eat(end) {
            skip(self);
        }
    }

    fn skip_word(&mut self) {
        while self.rest.starts_with(|c| c != ' ' && c != '\t') && self.operator().is_none() {
            if ["<<<", ">&", "<&", ">|"].iter().any(|r| self.eat(r)) {
                continue;
            }
            if self.eat("<<-") || self.eat("<<") {
                let word = self.token().map_or("", |token| token.text);
                let delimiter = word.replace(['\'', '"', '\\'], "");
                self.here_documents.push(delimiter);
            } else if ["<(", ">(", "=(", "@("].iter().any(|open| self.eat(open)) {
                self.skip_substitution();
            } else {
                self.skip_unquoted();
            }
        }
    }

    /// Skips a string, an expansion or one character.
    fn skip_unquoted(&mut self) {
        if self.eat("'") {
            self.skip_through("'", Self::skip_char);
        } else if self.eat("$'") {
            self.skip_through("'", Self::skip_escaped);
        } else if self.eat("\"") {
            self.skip_through("\"", Self::skip_quoted);
        } else {
            self.skip_quoted();
        }
    }

    /// Skips an expansion or one character.
    fn skip_quoted(&mut self) {
        if self.eat("$((") {
            self.skip_arithmetic();
        } else if self.eat("$(") {
            self.skip_substitution();
        } else if self.eat("${") {
            self.skip_through("}", Self::skip_unquoted);
        } else if self.eat("`") {
            self.skip_through("`", Self::skip_escaped);
        } else {
            self.skip_escaped();
        }
    }

    fn skip_escaped(&mut self) {
        self.eat("\\");
        self.skip_char();
    }

    fn skip_substitution(&mut self) {
        while let Some(token) = self.token() {
            match token.text {
                "(" => self.skip_substitution(),
                ")" => return,
                _ => {}
            }
        }
    }

    /// Skips what follows `((`, where `<<` is a shift and `!` an operator.
    fn skip_arithmetic(&mut self) {
        let mut depth = 2;
        while depth > 0 && !self.rest.is_empty() {
            if self.eat("(") {
                depth += 1;
            } else if self.eat(")") {
                depth -= 1;
            } else {
                self.skip_unquoted();
            }
        }
    }

    fn skip_here_documents(&mut self) {
        for delimiter in std::mem::take(&mut self.here_documents) {
            for line in self.rest.split_inclusive('\n') {
                self.advance(line.len());
                if line.trim_matches(['\t', '\n']) == delimiter {
                    break;
                }
            }
        }
    }
}

/// Each parsing method returns the lines of the negations that can become the status of what it
/// parsed. Its caller passes them on, reads them or discards them.
struct Parser<'a> {
    tokens: Peekable<IntoIter<Token<'a>>>,
    discarded: Vec<usize>,
}

impl Parser<'_> {
    /// Returns whether one of `texts` or the end of the script is next.
    fn is_at(&mut self, texts: &[&str]) -> bool {
        self.tokens.peek().is_none_or(|t| texts.contains(&t.text))
    }

    /// Consumes one of `texts` and returns its line.
    fn eat(&mut self, texts: &[&str]) -> Option<usize> {
        let token = self.tokens.next_if(|t| texts.contains(&t.text))?;
        Some(token.line)
    }

    fn skip_to(&mut self, texts: &[&str]) {
        while !self.is_at(texts) {
            self.tokens.next();
        }
    }

    fn skip_separators(&mut self) {
        while self.eat(&["\n", ";", "&"]).is_some() {}
    }

    /// Parses commands up to one of `ends`. Only the last one decides the status.
    fn list(&mut self, ends: &[&str]) -> Vec<usize> {
        let mut status = vec![];
        loop {
            self.skip_separators();
            if self.is_at(ends) {
                return status;
            }
            self.discarded.append(&mut status);
            status = self.pipeline();
            while self.eat(&["&&", "||"]).is_some() {
                self.skip_separators();
                status = self.pipeline();
            }
        }
    }

    /// Parses a list and consumes its `end`.
    fn block(&mut self, end: &str) -> Vec<usize> {
        let status = self.list(&[end]);
        self.eat(&[end]);
        status
    }

    fn pipeline(&mut self) -> Vec<usize> {
        let negation = self.eat(&["!"]);
        let mut status = self.command();
        while self.eat(&["|", "|&"]).is_some() {
            self.skip_separators();
            self.command();
            // Each part is a subshell, and `pipefail` reads its status.
            status.clear();
        }
        negation.map_or(status, |line| vec![line])
    }

    fn command(&mut self) -> Vec<usize> {
        let mut status = vec![];
        match self.tokens.next().map_or("", |token| token.text) {
            "{" => status = self.block("}"),
            "(" => drop(self.block(")")),
            "[[" => self.skip_to(&["]]"]),
            "if" => status = self.branches(),
            "case" => status = self.arms(),
            "while" | "until" => {
                self.list(&["do"]);
                self.loop_body();
            }
            "for" | "select" => {
                self.skip_to(&["do"]);
                self.loop_body();
            }
            "function" => {
                self.tokens.next();
                self.function_body();
            }
            _ if self.tokens.peek().is_some_and(|t| t.text == "(") => self.function_body(),
            _ => {}
        }
        self.skip_to(&OPERATORS);
        status
    }

    /// Parses the rest of an `if`.
    fn branches(&mut self) -> Vec<usize> {
        self.block("then");
        let mut status = self.list(&["elif", "else", "fi"]);
        if self.eat(&["elif"]).is_some() {
            status.extend(self.branches());
        } else {
            self.eat(&["else"]);
            status.extend(self.block("fi"));
        }
        status
    }

    /// Parses the rest of a `case`.
    fn arms(&mut self) -> Vec<usize> {
        let mut status = vec![];
        loop {
            self.skip_to(&[")", "esac"]);
            if self.eat(&[")"]).is_none() {
                return status;
            }
            status.extend(self.list(&CASE_TERMINATORS));
        }
    }

    /// Parses `do … done`. Each iteration discards the status of the one before.
    fn loop_body(&mut self) {
        self.eat(&["do"]);
        let status = self.block("done");
        self.discarded.extend(status);
    }

    /// Parses what follows a function's name. Its status fails the call, which `set -e` sees.
    fn function_body(&mut self) {
        if self.eat(&["("]).is_some() {
            self.eat(&[")"]);
        }
        self.skip_separators();
        self.command();
    }
}
