//! A MySQL statement with placeholders. The client program takes only text, so Hale writes each
//! value as a literal that means the same in every `sql_mode`.

use serde_json::Value;

/// The statements that only read, unless they have `INTO`.
const READS: [&str; 6] = ["SELECT", "WITH", "SHOW", "CHECK", "CHECKSUM", "DESCRIBE"];
/// The other statements. A word that is in neither list could be a command of the client.
const WRITES: &str = "ALTER ANALYZE CALL CHANGE CREATE DELETE DO DROP FLUSH GRANT INSERT KILL \
    OPTIMIZE PURGE RENAME REPAIR REPLACE RESET RESTART REVOKE SET SHUTDOWN START STOP TRUNCATE \
    UPDATE XA";

#[derive(Debug, Clone, PartialEq)]
enum Token {
    /// A keyword, a bare name or a number.
    Word(String),
    /// A string or a name, with its quotes.
    Quoted(String),
    /// Punctuation or white space.
    Other(char),
    Value,
    Identifier,
}

/// One statement that contains no comment, backslash or command of the client.
#[derive(Debug, Clone, PartialEq)]
pub struct Statement(Vec<Token>);

impl Statement {
    /// Parses a statement.
    ///
    /// # Errors
    /// What is not allowed in it.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim().trim_end_matches(';');
        if text.contains(|c: char| c == '\\' || c.is_control() && !c.is_ascii_whitespace()) {
            return Err("the query contains a backslash or a control character".into());
        }
        let (mut tokens, mut rest) = (vec![], text);
        while !rest.is_empty() {
            let (token, length) = token(rest)?;
            tokens.push(token);
            rest = &rest[length..];
        }
        let statement = Self(tokens);
        let verb = statement.verb();
        match READS.contains(&&*verb) || WRITES.split(' ').any(|known| known == verb) {
            true => Ok(statement),
            false => Err("the query does not begin with a supported SQL statement".into()),
        }
    }

    /// Returns the first keyword, in upper case.
    pub fn verb(&self) -> String {
        match self.0.first() {
            Some(Token::Word(word)) => word.to_ascii_uppercase(),
            _ => String::new(),
        }
    }

    /// Returns whether it only reads.
    pub fn is_read_only(&self) -> bool {
        let is_into = |t: &Token| matches!(t, Token::Word(w) if w.eq_ignore_ascii_case("INTO"));
        READS.contains(&&*self.verb()) && !self.0.iter().any(is_into)
    }

    /// Returns the number of `?` and `??`.
    pub fn placeholders(&self) -> usize {
        let is_placeholder = |token: &&Token| matches!(token, Token::Value | Token::Identifier);
        self.0.iter().filter(is_placeholder).count()
    }

    /// Returns `NAME` if the statement is `SET GLOBAL NAME = …` and sets nothing else.
    pub fn global_variable(&self) -> Option<&str> {
        let is_space = |token: &&Token| matches!(token, Token::Other(c) if c.is_whitespace());
        let tokens: Vec<&Token> = self.0.iter().filter(|token| !is_space(token)).collect();
        let [
            _,
            Token::Word(scope),
            Token::Word(name),
            Token::Other('='),
            value @ ..,
        ] = &tokens[..]
        else {
            return None;
        };
        let mut depth = 0;
        let is_single = value.iter().all(|token| {
            depth +=
                i32::from(**token == Token::Other('(')) - i32::from(**token == Token::Other(')'));
            depth > 0 || **token != Token::Other(',')
        });
        (self.verb() == "SET" && scope.eq_ignore_ascii_case("GLOBAL") && is_single).then_some(name)
    }

    /// Returns the text with the values in place of the placeholders.
    ///
    /// # Errors
    /// If the number of values differs, or one cannot stand at its place.
    pub fn render(&self, values: &[Value]) -> Result<String, String> {
        let (wanted, given) = (self.placeholders(), values.len());
        if wanted != given {
            return Err(format!(
                "the query has {wanted} placeholders, but {given} values"
            ));
        }
        let (mut text, mut values) = (String::new(), values.iter());
        let mut next = || values.next().unwrap_or(&Value::Null);
        for token in &self.0 {
            match token {
                Token::Word(part) | Token::Quoted(part) => text.push_str(part),
                Token::Other(c) => text.push(*c),
                // The spaces keep a value from merging with its neighbors.
                Token::Value => text += &format!(" {} ", literal(next())?),
                Token::Identifier => text += &format!(" {} ", identifier(next())?),
            }
        }
        Ok(text)
    }
}

/// Returns the token at the start of the text, and its length.
fn token(text: &str) -> Result<(Token, usize), String> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let first = text.chars().next().unwrap_or_default();
    Ok(match first {
        ';' => return Err("the query has more than 1 statement".into()),
        _ if ["#", "--", "/*"].iter().any(|mark| text.starts_with(mark)) => {
            return Err("the query contains a comment".into());
        }
        '\'' | '"' | '`' => {
            let end = text[1..]
                .find(first)
                .ok_or("the query has an unclosed quote")?
                + 2;
            (Token::Quoted(text[..end].into()), end)
        }
        '?' if text.starts_with("??") => (Token::Identifier, 2),
        '?' => (Token::Value, 1),
        _ if is_word(first) => {
            let end = text.find(|c| !is_word(c)).unwrap_or(text.len());
            (Token::Word(text[..end].into()), end)
        }
        _ => (Token::Other(first), first.len_utf8()),
    })
}

/// Writes a value as SQL. A list becomes its items, for `IN (?)`, and an empty one `NULL`.
///
/// # Errors
/// If it is or contains a map.
pub fn literal(value: &Value) -> Result<String, String> {
    let is_plain = |c: char| (' '..='~').contains(&c) && c != '\\';
    Ok(match value {
        Value::Null => "NULL".into(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::String(text) if text.chars().all(is_plain) => {
            format!("'{}'", text.replace('\'', "''"))
        }
        Value::String(text) => {
            let hex: Vec<_> = text.bytes().map(|byte| format!("{byte:02x}")).collect();
            format!("_utf8mb4 X'{}'", hex.concat())
        }
        Value::Array(items) if items.is_empty() => "NULL".into(),
        Value::Array(items) => {
            let items: Result<Vec<_>, _> = items.iter().map(literal).collect();
            items?.join(", ")
        }
        Value::Object(_) => return Err("a map cannot be bound to `?`".into()),
    })
}

/// Quotes a name. A list becomes a qualified name, such as a database and a table.
fn identifier(value: &Value) -> Result<String, String> {
    let is_odd = |c: char| c.is_control() || c == '\\';
    match value {
        Value::String(name) if !name.is_empty() && !name.contains(is_odd) => {
            Ok(format!("`{}`", name.replace('`', "``")))
        }
        Value::Number(name) => Ok(format!("`{name}`")),
        Value::Array(parts) if !parts.is_empty() => {
            let parts: Result<Vec<_>, _> = parts.iter().map(identifier).collect();
            Ok(parts?.join("."))
        }
        _ => Err(format!("{value} is not a valid name for `??`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn rendered(text: &str, value: Value) -> Result<String, String> {
        Statement::parse(text)?.render(&[value])
    }

    #[test]
    fn a_value_stays_one_literal() {
        for (value, expected) in [
            (json!("a'; DROP TABLE t"), "'a''; DROP TABLE t'"),
            (json!("\\'\n"), "_utf8mb4 X'5c270a'"),
            (json!([1, "2", null, true]), "1, '2', NULL, true"),
            (json!([]), "NULL"),
        ] {
            let text = rendered("SELECT '?;#' IN (?);", value);
            assert_eq!(text, Ok(format!("SELECT '?;#' IN ( {expected} )")));
        }
        assert!(rendered("SELECT ?", json!({})).is_err());
        assert!(rendered("SELECT ?, ?", json!(1)).is_err());
    }

    #[test]
    fn a_name_stays_one_identifier() {
        let text = rendered("CHECK TABLE ??", json!(["shop", "a`; b"]));
        assert_eq!(text.as_deref(), Ok("CHECK TABLE  `shop`.`a``; b` "));
        for name in [
            json!(""),
            json!("a\nb"),
            json!("a\\"),
            json!(null),
            json!([]),
        ] {
            assert!(rendered("CHECK TABLE ??", name).is_err());
        }
    }

    #[test]
    fn only_one_plain_statement_is_accepted() {
        for text in [
            "",
            "system id",
            "delimiter x",
            "SELECT 1 \\! id",
            "SELECT 1; SELECT 2",
            "SELECT 1 /*! INTO OUTFILE 'x' */",
            "SELECT 1 -- '",
            "SELECT 'é",
        ] {
            assert!(Statement::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn reads_and_settings_are_recognized() {
        let parsed = |text| Statement::parse(text).unwrap();
        assert!(parsed("select 'into'").is_read_only());
        assert!(!parsed("SELECT 1 into OUTFILE 'x'").is_read_only());
        assert!(!parsed("KILL 7").is_read_only());
        assert_eq!(
            parsed("set global a = LEAST(?, 2)").global_variable(),
            Some("a")
        );
        assert_eq!(parsed("SET GLOBAL a = 1, b = 2").global_variable(), None);
        assert_eq!(parsed("SET PERSIST a = 1").global_variable(), None);
    }
}
