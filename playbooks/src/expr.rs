//! CEL expressions and templates. No other module uses the `cel` crate.

pub(crate) mod aliases;
mod cost;
mod functions;
mod names;
mod nesting;
pub(crate) mod rewrite;
mod template;
pub(crate) mod wording;

pub use template::Template;

use cel::objects::{Key, OptionalValue};
use cel::parser::PrattParser;
use cel::{Context, IdedExpr, Value as Cel};
use serde::{Serialize, Serializer};
use serde_json::{Number, Value};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};

/// The longest expression, in bytes.
pub const MAX_EXPR_BYTES: usize = 4096;

/// The parser's depth limit, in addition to the earlier check in `nesting`.
const MAX_DEPTH: u16 = 64;

/// The maximum number of nodes in a syntax tree, after macro expansion.
const MAX_NODES: usize = 4096;

/// The variables that default to an empty map, so that `has(service.unit)` is false rather than an
/// error on a host without services.
const ALWAYS_DEFINED: [&str; 9] = [
    "incident", "facts", "target", "params", "tags", "steps", "checks", "service", "secret",
];

/// The variables that expressions can read, such as `incident`, `params` and `steps`.
pub type Env = BTreeMap<String, Value>;

/// Why an expression cannot be parsed or evaluated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EvalError {
    /// It is not valid CEL.
    #[error("`{text}` is not a valid expression: {why}")]
    Syntax {
        /// The expression, cut to 200 characters.
        text: String,
        /// The parser's message.
        why: String,
    },
    /// It has no value in this environment.
    #[error("failed to evaluate `{text}`: {why}")]
    NoValue {
        /// The expression.
        text: String,
        /// The cause.
        why: String,
    },
    /// Its value has the wrong type.
    #[error("`{text}` must be {wanted}, found {found}")]
    Type {
        /// The expression.
        text: String,
        /// The expected type.
        wanted: &'static str,
        /// The actual type.
        found: String,
    },
}

/// A CEL expression that is known to parse.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expr(String);

impl Serialize for Expr {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.serialize_str(&self.0)
    }
}

impl Expr {
    /// Checks that a text is a CEL expression within its bounds.
    ///
    /// # Errors
    /// [`EvalError::Syntax`] if it is not, is longer than [`MAX_EXPR_BYTES`], nests too deeply,
    /// calls `matches` more than 32 times, or reads a secret whose name is not written out.
    pub fn parse(text: &str) -> Result<Self, EvalError> {
        let tree = tree(text)?;
        let unnamed_secret = |p: &Vec<String>| p.len() == 1 && p[0] == "secret";
        if names::paths(&tree).iter().any(unnamed_secret) {
            return Err(syntax(text, "secrets must be read by name: secret.NAME"));
        }
        if cost::patterns(&tree) > cost::MAX_PATTERNS {
            let most = cost::MAX_PATTERNS;
            let why = format!(
                "`matches`, `capture` and `captures` are called more than {most} times; join patterns with `|`"
            );
            return Err(syntax(text, &why));
        }
        Ok(Self(text.to_owned()))
    }

    /// Parses an expression of a playbook and replaces its aliases.
    pub(crate) fn from_source(text: &str) -> Result<Self, EvalError> {
        // Parsing the original first makes syntax errors quote the author's text.
        let original = Self::parse(text)?;
        match aliases::normalize(text) {
            normalized if normalized == text => Ok(original),
            normalized => Self::parse(&normalized),
        }
    }

    /// Like [`Self::from_source`] for a text that has passed it, without parsing that again.
    pub(crate) fn from_checked(text: &str) -> Self {
        Self(aliases::normalize(text))
    }

    /// Returns the expression's text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the variables that it reads, except those that its own macros bind. For example,
    /// `steps.count.rows` is `["steps", "count", "rows"]`.
    pub fn paths(&self) -> BTreeSet<Vec<String>> {
        tree(&self.0).map(|t| names::paths(&t)).unwrap_or_default()
    }

    /// Returns its literal regular expressions.
    pub fn patterns(&self) -> Vec<String> {
        tree(&self.0)
            .map(|t| names::patterns(&t))
            .unwrap_or_default()
    }

    /// Returns each path that is compared with a string literal, and that literal.
    pub fn comparisons(&self) -> Vec<(Vec<String>, String)> {
        let found = tree(&self.0).map(|t| names::comparisons(&t));
        found.unwrap_or_default()
    }

    /// Evaluates it. Numbers of different types can be compared (`3 >= 2.5`), but arithmetic needs
    /// a conversion (`double(params.n) * 1.5`).
    ///
    /// # Errors
    /// [`EvalError::NoValue`] if it reads a missing value, if an operand has the wrong type, or if
    /// it could take too long.
    pub fn evaluate(&self, env: &Env) -> Result<Value, EvalError> {
        self.prepare(env)?.evaluate(&[])
    }

    /// Parses it and binds its variables once, for many evaluations.
    ///
    /// # Errors
    /// If the interpreter cannot be set up.
    pub fn prepare<'a>(&'a self, env: &'a Env) -> Result<Prepared<'a>, EvalError> {
        let tree = tree(&self.0)?;
        let reads = tree.references();
        let mut context = Context::with_env(Arc::clone(&STDLIB));
        for name in ALWAYS_DEFINED.iter().filter(|n| !env.contains_key(**n)) {
            context.add_variable_from_value(*name, Cel::from(HashMap::<Key, Cel>::new()));
        }
        if let Some(sigma) = env.get("incident").and_then(|i| i.get("sigma")) {
            context.add_variable_from_value("anomaly_sigma", to_cel(sigma));
        }
        for (name, value) in env.iter().filter(|(name, _)| reads.has_variable(name)) {
            context.add_variable_from_value(name, to_cel(value));
        }
        functions::define(&mut context).map_err(|e| no_value(&self.0, &e.to_string()))?;
        Ok(Prepared {
            text: &self.0,
            tree,
            env,
            context,
        })
    }

    /// Returns whether it evaluates to true.
    ///
    /// # Errors
    /// As [`Expr::evaluate`], and [`EvalError::Type`] if it is neither true nor false.
    pub fn holds(&self, env: &Env) -> Result<bool, EvalError> {
        match self.evaluate(env)? {
            Value::Bool(b) => Ok(b),
            other => Err(EvalError::Type {
                text: cut(&self.0),
                wanted: "a boolean",
                found: type_name(&other).into(),
            }),
        }
    }
}

/// An expression with its variables bound.
pub struct Prepared<'a> {
    text: &'a str,
    tree: IdedExpr,
    env: &'a Env,
    context: Context<'static, 'static>,
}

impl Prepared<'_> {
    /// Evaluates the expression with further variables.
    ///
    /// # Errors
    /// As [`Expr::evaluate`].
    pub fn evaluate(&self, locals: &[(&str, &Value)]) -> Result<Value, EvalError> {
        let resolve = |tree: &IdedExpr, locals: &[(&str, &Value)]| {
            let mut scope = self.context.new_inner_scope();
            for (name, value) in locals {
                scope.add_variable_from_value(*name, to_cel(value));
            }
            let value = catch_unwind(AssertUnwindSafe(|| scope.resolve(tree)));
            let value = value.map_err(|_| "the interpreter panicked")?;
            value.map_err(|e| explain(&e))
        };
        cost::check(&self.tree, self.env, locals, &resolve)
            .and_then(|()| to_json(&resolve(&self.tree, locals)?))
            .map_err(|why| no_value(self.text, &why))
    }
}

static STDLIB: LazyLock<Arc<cel::Env>> = LazyLock::new(|| Arc::new(cel::Env::stdlib()));

/// Parses an expression within all limits.
fn tree(text: &str) -> Result<IdedExpr, EvalError> {
    if text.len() > MAX_EXPR_BYTES {
        let why = format!("the expression is longer than {MAX_EXPR_BYTES} bytes");
        return Err(syntax(text, &why));
    }
    nesting::check(text).map_err(|why| syntax(text, &why))?;
    // CEL's other parser, generated by ANTLR, takes 130 KiB of stack for each bracket.
    let parser = PrattParser::new()
        .max_recursion_depth(MAX_DEPTH)
        .max_expression_node_count(MAX_NODES)
        .enable_optional_syntax(true);
    // The parser and interpreter are third-party code that handles user input. A panic must fail
    // the expression, not the actor.
    let parsed = catch_unwind(AssertUnwindSafe(|| parser.parse(text)))
        .map_err(|_| syntax(text, "the parser panicked"))?;
    let tree = parsed.map_err(|e| syntax(text, &first_error(&e)))?;
    names::check(&tree).map_err(|why| syntax(text, why))?;
    functions::check(&tree).map_err(|why| syntax(text, &why))?;
    Ok(tree)
}

/// Returns the parser's first error as one line.
fn first_error(errors: &cel::ParseErrors) -> String {
    errors.errors.first().map_or_else(
        || "syntax error".into(),
        |e| format!("at character {}: {}", e.pos.1.max(0), cut(&e.msg)),
    )
}

fn explain(error: &cel::ExecutionError) -> String {
    match error {
        cel::ExecutionError::NoSuchKey(key) => format!("field `{key}` does not exist"),
        cel::ExecutionError::UndeclaredReference(name) => format!("unknown variable `{name}`"),
        other => cut(&other.to_string()),
    }
}

fn to_cel(value: &Value) -> Cel {
    match value {
        Value::Null => Cel::Null,
        Value::Bool(b) => Cel::Bool(*b),
        Value::Number(n) => match (n.as_i64(), n.as_u64()) {
            (Some(i), _) => Cel::Int(i),
            (_, Some(u)) => Cel::UInt(u),
            _ => Cel::Float(n.as_f64().unwrap_or(f64::NAN)),
        },
        Value::String(s) => Cel::String(Arc::new(s.clone())),
        Value::Array(items) => Cel::from(items.iter().map(to_cel).collect::<Vec<_>>()),
        Value::Object(fields) => Cel::from(
            fields
                .iter()
                .map(|(k, v)| (Key::from(k.as_str()), to_cel(v)))
                .collect::<HashMap<_, _>>(),
        ),
    }
}

fn to_json(value: &Cel) -> Result<Value, String> {
    Ok(match value {
        Cel::Null => Value::Null,
        Cel::Bool(b) => Value::Bool(*b),
        Cel::Int(i) => (*i).into(),
        Cel::UInt(u) => (*u).into(),
        Cel::Float(f) => Number::from_f64(*f)
            .map(Value::Number)
            .ok_or_else(|| format!("the result {f} is not a finite number"))?,
        Cel::String(s) => Value::String(s.to_string()),
        Cel::List(items) => Value::Array(items.iter().map(to_json).collect::<Result<_, _>>()?),
        Cel::Map(map) => Value::Object(
            map.map
                .iter()
                .map(|(k, v)| to_json(v).map(|v| (k.to_string(), v)))
                .collect::<Result<_, _>>()?,
        ),
        Cel::Opaque(opaque) => match opaque.downcast_ref::<OptionalValue>() {
            Some(optional) => optional.value().map_or(Ok(Value::Null), to_json)?,
            None => return Err("the result is not a JSON value".into()),
        },
        _ => return Err("the result is not a JSON value".into()),
    })
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "a map",
    }
}

fn cut(text: &str) -> String {
    text.chars().take(200).collect()
}

fn syntax(text: &str, why: &str) -> EvalError {
    EvalError::Syntax {
        text: cut(text),
        why: why.into(),
    }
}

fn no_value(text: &str, why: &str) -> EvalError {
    EvalError::NoValue {
        text: cut(text),
        why: why.into(),
    }
}

#[cfg(test)]
mod tests;
