//! Templates: strings that contain `${expression}`.

use super::{Env, EvalError, Expr, aliases, cut, syntax, type_name};
use serde::{Serialize, Serializer};
use serde_json::Value;

/// The longest template, in bytes.
pub(super) const MAX_TEMPLATE_BYTES: usize = 16 << 10;
/// The maximum number of expressions in one template.
const MAX_EXPRESSIONS: usize = 64;

/// A string that may contain `${expression}`; `$${` is a literal `${`. A template that is a single
/// `${…}` keeps the value's type. `${secret.NAME}` is resolved on the executing host and masked in
/// everything that is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template(String);

/// A part of a template.
#[derive(Clone, Copy)]
pub(crate) enum Piece<'a> {
    Text(&'a str),
    Expression(&'a str),
}

impl Serialize for Template {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.serialize_str(&self.0)
    }
}

impl Template {
    /// Checks that every `${…}` in a text is closed and holds an expression.
    ///
    /// # Errors
    /// [`EvalError::Syntax`] if one is not, or if the text is too long or has too many.
    pub fn parse(text: &str) -> Result<Self, EvalError> {
        if text.len() > MAX_TEMPLATE_BYTES {
            let why = format!("the template is longer than {MAX_TEMPLATE_BYTES} bytes");
            return Err(syntax(text, &why));
        }
        let pieces = pieces(text).map_err(|why| syntax(text, why))?;
        let expressions = pieces.iter().filter_map(Piece::expression);
        if expressions.clone().count() > MAX_EXPRESSIONS {
            let why = format!("the template has more than {MAX_EXPRESSIONS} expressions");
            return Err(syntax(text, &why));
        }
        for expression in expressions {
            Expr::parse(expression)?;
        }
        Ok(Self(text.to_owned()))
    }

    /// Parses a template of a playbook and replaces the aliases in its expressions.
    pub(crate) fn from_source(text: &str) -> Result<Self, EvalError> {
        let original = Self::parse(text)?;
        match Self::from_checked(text) {
            normalized if normalized == original => Ok(original),
            normalized => Self::parse(&normalized.0),
        }
    }

    /// Like [`Self::from_source`] for a text that has passed it, without parsing that again.
    pub(crate) fn from_checked(text: &str) -> Self {
        let mut normalized = text.to_owned();
        let pieces = pieces(text).unwrap_or_default();
        for expression in pieces.iter().rev().filter_map(Piece::expression) {
            // Each expression is a slice of the template's text.
            let start = expression.as_ptr().addr() - text.as_ptr().addr();
            let span = start..start + expression.len();
            normalized.replace_range(span, &aliases::normalize(expression));
        }
        Self(normalized)
    }

    /// Returns the template's text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Renders it. The value is a string unless the template is a single `${…}`.
    ///
    /// # Errors
    /// If an expression has no value, or one that cannot be part of a string.
    pub fn render(&self, env: &Env) -> Result<Value, EvalError> {
        match self.pieces().as_slice() {
            [Piece::Expression(e)] => Expr::parse(e)?.evaluate(env),
            _ => self.render_text(env).map(Value::String),
        }
    }

    /// Renders it as a string.
    ///
    /// # Errors
    /// If an expression has no value, or evaluates to null, a list or a map.
    pub fn render_text(&self, env: &Env) -> Result<String, EvalError> {
        let mut out = String::with_capacity(self.0.len());
        for piece in self.pieces() {
            match piece {
                Piece::Text(text) => out.push_str(text),
                Piece::Expression(e) => match Expr::parse(e)?.evaluate(env)? {
                    Value::String(text) => out.push_str(&text),
                    value @ (Value::Bool(_) | Value::Number(_)) => out.push_str(&value.to_string()),
                    other => {
                        return Err(EvalError::Type {
                            text: cut(e),
                            wanted: "a string, number or boolean",
                            found: type_name(&other).into(),
                        });
                    }
                },
            }
        }
        Ok(out)
    }

    /// Returns its expressions, in order.
    pub fn expressions(&self) -> Vec<&str> {
        self.pieces().iter().filter_map(Piece::expression).collect()
    }

    /// Returns the names of the secrets that it reads.
    pub fn secrets(&self) -> Vec<String> {
        let mut names: Vec<String> = self
            .expressions()
            .into_iter()
            .filter_map(|e| Expr::parse(e).ok())
            .flat_map(|e| e.paths())
            .filter(|path| path[0] == "secret")
            .filter_map(|path| path.into_iter().nth(1))
            .collect();
        names.sort();
        names.dedup();
        names
    }

    /// Returns whether it is a single `${…}`, whose value need not be a string.
    pub fn is_single(&self) -> bool {
        matches!(self.pieces().as_slice(), [Piece::Expression(_)])
    }

    fn pieces(&self) -> Vec<Piece<'_>> {
        pieces(&self.0).unwrap_or_default()
    }
}

impl<'a> Piece<'a> {
    fn expression(&self) -> Option<&'a str> {
        match self {
            Self::Expression(e) => Some(e),
            Self::Text(_) => None,
        }
    }
}

pub(super) fn pieces(text: &str) -> Result<Vec<Piece<'_>>, &'static str> {
    let mut out = vec![];
    let mut rest = text;
    while let Some(at) = rest.find("${") {
        if rest[..at].ends_with('$') {
            out.push(Piece::Text(&rest[..at - 1]));
            out.push(Piece::Text("${"));
            rest = &rest[at + 2..];
            continue;
        }
        if at > 0 {
            out.push(Piece::Text(&rest[..at]));
        }
        let inside = &rest[at + 2..];
        let end = closing(inside).ok_or("`${` has no closing `}`")?;
        out.push(Piece::Expression(inside[..end].trim()));
        rest = &inside[end + 1..];
    }
    if !rest.is_empty() {
        out.push(Piece::Text(rest));
    }
    Ok(out)
}

/// Returns the position of the `}` that ends an expression, skipping string and map literals.
fn closing(text: &str) -> Option<usize> {
    let (mut open, mut quote, mut escaped) = (0_usize, None, false);
    for (at, c) in text.char_indices() {
        match (quote, c) {
            (Some(_), _) if escaped => escaped = false,
            (Some(_), '\\') => escaped = true,
            (Some(q), c) if c == q => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'') => quote = Some(c),
            (None, '{') => open += 1,
            (None, '}') if open == 0 => return Some(at),
            (None, '}') => open -= 1,
            _ => {}
        }
    }
    None
}
