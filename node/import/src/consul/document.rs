//! Parses JSON and version 1 of HCL, which is a superset of it, and keeps the line of each key.
//!
//! The HCL crates implement version 2, which rejects the commas and quoted keys of Consul's files.

/// The maximum nesting of lists and objects.
const MAX_DEPTH: usize = 32;

/// A line, and what is wrong there.
pub(super) type SyntaxError = (usize, &'static str);

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Value {
    /// A string, a number or a boolean, which Consul converts into each other.
    Text(String),
    Null,
    List(Vec<Value>),
    Object(Object),
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Object {
    /// The line on which it opens.
    pub(super) line: usize,
    /// A key occurs once for each block that has its name.
    pub(super) fields: Vec<Field>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Field {
    pub(super) line: usize,
    pub(super) key: String,
    pub(super) value: Value,
}

pub(super) fn parse(text: &str) -> Result<Object, SyntaxError> {
    let mut parser = Parser {
        rest: text,
        line: 1,
    };
    parser.skip_space()?;
    let is_json = parser.eat("{");
    let document = parser.object(0, is_json)?;

    parser.skip_space()?;
    match parser.rest.is_empty() {
        true => Ok(document),
        false => Err((parser.line, "expected the end of the file")),
    }
}

struct Parser<'a> {
    rest: &'a str,
    line: usize,
}

impl<'a> Parser<'a> {
    /// Parses fields up to a closing brace, or else up to the end of the file.
    fn object(&mut self, depth: usize, has_braces: bool) -> Result<Object, SyntaxError> {
        let mut object = Object {
            line: self.line,
            fields: vec![],
        };
        loop {
            self.skip_space()?;
            match (self.rest.is_empty(), has_braces) {
                (true, true) => return Err((object.line, "a brace is not closed")),
                (true, false) => return Ok(object),
                (false, true) if self.eat("}") => return Ok(object),
                (false, _) => object.fields.push(self.field(depth)?),
            }
            self.skip_space()?;
            self.eat(",");
        }
    }

    fn field(&mut self, depth: usize) -> Result<Field, SyntaxError> {
        let line = self.line;
        let key = match self.rest.starts_with('"') {
            true => self.string()?,
            false => self.word().ok_or((line, "expected a key"))?.to_owned(),
        };

        // `a "b" { … }` stands for `a { b { … } }`.
        self.skip_space()?;
        let value = if self.eat("=") || self.eat(":") || self.rest.starts_with('{') {
            self.value(depth + 1)?
        } else if self.rest.starts_with('"') && depth < MAX_DEPTH {
            let fields = vec![self.field(depth + 1)?];
            Value::Object(Object { line, fields })
        } else {
            return Err((line, "expected `=`, `:` or a block after the key"));
        };
        Ok(Field { line, key, value })
    }

    fn value(&mut self, depth: usize) -> Result<Value, SyntaxError> {
        self.skip_space()?;
        if depth > MAX_DEPTH {
            Err((self.line, "values are nested too deeply"))
        } else if self.eat("{") {
            self.object(depth, true).map(Value::Object)
        } else if self.eat("[") {
            self.list(depth).map(Value::List)
        } else if self.rest.starts_with('"') {
            self.string().map(Value::Text)
        } else if self.eat("<<") {
            self.here_document().map(Value::Text)
        } else {
            match self.word() {
                Some("null") => Ok(Value::Null),
                Some(word) if matches!(word, "true" | "false") || word.parse::<f64>().is_ok() => {
                    Ok(Value::Text(word.to_owned()))
                }
                _ => Err((self.line, "expected a value; text needs double quotes")),
            }
        }
    }

    fn list(&mut self, depth: usize) -> Result<Vec<Value>, SyntaxError> {
        let mut items = vec![];
        loop {
            self.skip_space()?;
            if self.eat("]") {
                return Ok(items);
            }
            items.push(self.value(depth + 1)?);

            self.skip_space()?;
            if !self.eat(",") && !self.rest.starts_with(']') {
                return Err((self.line, "expected `,` or `]`"));
            }
        }
    }

    fn string(&mut self) -> Result<String, SyntaxError> {
        let mut stream = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
        let string = stream.next().and_then(Result::ok);
        let string = string.ok_or((self.line, "a string is not closed, or has a wrong escape"))?;
        self.take(stream.byte_offset());
        Ok(string)
    }

    /// Parses the lines up to a marker. After `<<-`, they lose the indentation of that marker.
    fn here_document(&mut self) -> Result<String, SyntaxError> {
        let unclosed = (self.line, "a here document is not closed");
        let is_indented = self.eat("-");
        let marker = self.take_line().trim();

        let mut lines: Vec<&str> = vec![];
        while !self.rest.is_empty() {
            let line = self.take_line();
            if line.trim() != marker {
                lines.push(line);
                continue;
            }

            let indent = line.split(marker).next().filter(|_| is_indented);
            let indent = indent.unwrap_or_default();
            let lines = lines.iter().map(|l| l.strip_prefix(indent).unwrap_or(l));
            return Ok(lines.collect());
        }
        Err(unclosed)
    }

    fn word(&mut self) -> Option<&'a str> {
        let is_end = |c: char| !c.is_alphanumeric() && !"_-.+".contains(c);
        let length = self.rest.find(is_end).unwrap_or(self.rest.len());
        (length > 0).then(|| self.take(length))
    }

    fn skip_space(&mut self) -> Result<(), SyntaxError> {
        loop {
            self.take(self.rest.len() - self.rest.trim_start().len());
            if self.eat("#") || self.eat("//") {
                self.take_line();
            } else if self.eat("/*") {
                let end = self.rest.find("*/");
                self.take(end.ok_or((self.line, "a comment is not closed"))? + 2);
            } else {
                return Ok(());
            }
        }
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn take_line(&mut self) -> &'a str {
        self.take(self.rest.find('\n').map_or(self.rest.len(), |at| at + 1))
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(length);
        self.line += taken.matches('\n').count();
        self.rest = rest;
        taken
    }
}
