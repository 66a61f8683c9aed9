//! The functions that expressions can call.

use super::{to_cel, to_json};
use cel::extractors::This;
use cel::{Context, DeclarationError, ExecutionError, IdedExpr, Value as Cel};
use hale_model::sessions::{SPARED_MYSQL_USERS, SPARED_POSTGRESQL_APPLICATIONS};
use hale_model::sync::lock;
use regex::{Captures, Regex};
use serde_json::Value;
use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};

type Text = Arc<String>;
type List = Arc<Vec<Cel>>;
type OfText = fn(&str) -> Cel;
type Outcome = Result<Cel, ExecutionError>;

/// The size limit of a compiled regular expression, in bytes.
const MAX_REGEX_BYTES: usize = 1 << 20;
/// The limit for one call of `captures`, in which each match may take a search of the whole text.
const MAX_SEARCHED_BYTES: usize = 200 << 20;
/// The number of compiled regular expressions that are kept.
const MAX_CACHED_PATTERNS: usize = 64;

/// The functions whose last argument is a regular expression.
pub(super) const WITH_PATTERN: [&str; 3] = ["matches", "capture", "captures"];

/// The functions, without operators and the macros `has`, `all`, `exists`, `exists_one`, `map` and
/// `filter`.
pub(super) const KNOWN: [&str; 42] = [
    "basename",
    "bool",
    "bytes",
    "capture",
    "captures",
    "contains",
    "dirname",
    "distinct",
    "double",
    "dyn",
    "endsWith",
    "flatten",
    "hasValue",
    "int",
    "join",
    "json",
    "lines",
    "lowerAscii",
    "matches",
    "max",
    "min",
    "none",
    "of",
    "ofNonZeroValue",
    "optional.none",
    "optional.of",
    "optional.ofNonZeroValue",
    "or",
    "orValue",
    "quoteRegex",
    "replace",
    "size",
    "sparedSessions",
    "split",
    "startsWith",
    "string",
    "sum",
    "trim",
    "type",
    "uint",
    "value",
    "words",
];

/// Checks that every called function exists.
pub(super) fn check(tree: &IdedExpr) -> Result<(), String> {
    let references = tree.references();
    let is_operator = |name: &str| !name.starts_with(|c: char| c.is_ascii_alphabetic());
    let mut called = references.functions();
    called.sort_unstable();
    let unknown = called
        .into_iter()
        .find(|name| !is_operator(name) && !KNOWN.contains(name));
    match unknown {
        Some(name) => Err(format!(
            "unknown function `{name}()`; available functions: {}",
            listed()
        )),
        None => Ok(()),
    }
}

fn listed() -> String {
    let plain = KNOWN.iter().filter(|n| !n.contains('.'));
    plain.copied().collect::<Vec<_>>().join(", ")
}

/// Adds the functions that CEL's standard library lacks.
pub(super) fn define(context: &mut Context<'_, '_>) -> Result<(), DeclarationError> {
    define_patterns(context)?;
    let unary: [(&str, OfText); 7] = [
        ("trim", |text| string(text.trim())),
        ("lowerAscii", |text| string(&text.to_ascii_lowercase())),
        ("quoteRegex", |text| string(&regex::escape(text))),
        ("dirname", |text| string(split_path(text).0)),
        ("basename", |text| string(split_path(text).1)),
        ("lines", |text| {
            strings(text.lines().filter(|line| !line.is_empty()))
        }),
        ("words", |text| strings(text.split_whitespace())),
    ];
    for (name, function) in unary {
        context.add_function(name, move |This(text): This<Text>| -> Outcome {
            Ok(function(&text))
        })?;
    }
    context.add_function("split", |This(text): This<Text>, by: Text| -> Outcome {
        Ok(strings(text.split(by.as_str())))
    })?;
    context.add_function("replace", |This(text): This<Text>, old: Text, new: Text| {
        text.replace(old.as_str(), &new)
    })?;
    context.add_function("json", |This(text): This<Text>| -> Outcome {
        let value = serde_json::from_str(&text).map_err(|e| error("json", e))?;
        Ok(to_cel(&value))
    })?;
    context.add_function("sparedSessions", |This(product): This<Text>| -> Outcome {
        match product.as_str() {
            "postgresql" => Ok(string(SPARED_POSTGRESQL_APPLICATIONS)),
            "mysql" => Ok(string(SPARED_MYSQL_USERS)),
            _ => Err(error("sparedSessions", "expected 'postgresql' or 'mysql'")),
        }
    })?;
    context.add_function("join", join)?;
    context.add_function("distinct", distinct)?;
    context.add_function("flatten", flatten)?;
    context.add_function("sum", sum)?;
    context.add_function("min", |This(list): This<List>| {
        extreme("min", &list, Ordering::Less)
    })?;
    context.add_function("max", |This(list): This<List>| {
        extreme("max", &list, Ordering::Greater)
    })
}

/// CEL's own `matches` is a feature with a larger dependency.
fn define_patterns(context: &mut Context<'_, '_>) -> Result<(), DeclarationError> {
    let searches: [fn(&Regex, &str) -> Outcome; 3] = [
        |regex, text| Ok(Cel::Bool(regex.is_match(text))),
        |regex, text| Ok(string(regex.captures(text).map_or("", captured))),
        captures,
    ];
    for (name, search) in WITH_PATTERN.into_iter().zip(searches) {
        let cache = Mutex::new(HashMap::<Text, Regex>::new());
        context.add_function(
            name,
            move |This(text): This<Text>, pattern: Text| -> Outcome {
                let mut cache = lock(&cache);
                if let Some(regex) = cache.get(&pattern) {
                    return search(regex, &text);
                }
                let regex = regex::RegexBuilder::new(&pattern)
                    .size_limit(MAX_REGEX_BYTES)
                    .build();
                let regex = regex.map_err(|e| error(name, e))?;
                let found = search(&regex, &text);
                if cache.len() < MAX_CACHED_PATTERNS {
                    cache.insert(pattern, regex);
                }
                found
            },
        )?;
    }
    Ok(())
}

fn captures(regex: &Regex, text: &str) -> Outcome {
    let most = MAX_SEARCHED_BYTES / text.len().max(1);
    let found = Vec::from_iter(regex.captures_iter(text).take(most + 1).map(captured));
    match found.len() > most {
        true => Err(error(
            "captures",
            "there are too many matches in too long a text",
        )),
        false => Ok(strings(found.into_iter())),
    }
}

/// Returns the first group that took part in a match, or the match if the pattern has no groups.
fn captured(found: Captures<'_>) -> &str {
    let groups = found.iter().skip(usize::from(found.len() > 1));
    groups.flatten().next().map_or("", |group| group.as_str())
}

fn split_path(path: &str) -> (&str, &str) {
    match path.trim_end_matches('/').rsplit_once('/') {
        Some(("", name)) => ("/", name),
        Some(parts) => parts,
        None if path.starts_with('/') => ("/", ""),
        None => (".", path),
    }
}

fn join(This(list): This<List>, separator: Text) -> Outcome {
    let text = |item| match to_json(item) {
        Ok(Value::String(text)) => Ok(text),
        Ok(value @ (Value::Number(_) | Value::Bool(_))) => Ok(value.to_string()),
        _ => Err(error("join", "an item is not a string, number or boolean")),
    };
    let texts: Result<Vec<_>, _> = list.iter().map(text).collect();
    Ok(string(&texts?.join(&separator)))
}

fn distinct(This(list): This<List>) -> Outcome {
    let (mut seen, mut kept) = (HashSet::new(), vec![]);
    for item in list.iter() {
        if seen.insert(to_json(item).map_err(|why| error("distinct", why))?) {
            kept.push(item.clone());
        }
    }
    Ok(kept.into())
}

fn flatten(This(list): This<List>) -> Outcome {
    let items = list.iter().flat_map(|item| match item {
        Cel::List(inner) => inner.as_slice(),
        other => std::slice::from_ref(other),
    });
    Ok(Vec::from_iter(items.cloned()).into())
}

fn sum(This(list): This<List>) -> Outcome {
    list.iter()
        .try_fold(Cel::Int(0), |total, item| match (total, item) {
            (Cel::Int(a), Cel::Int(b)) => a
                .checked_add(*b)
                .map(Cel::Int)
                .ok_or_else(|| error("sum", "integer overflow")),
            (Cel::Int(a), Cel::Float(b)) => Ok(Cel::Float(a as f64 + b)),
            (Cel::Float(a), Cel::Int(b)) => Ok(Cel::Float(a + *b as f64)),
            (Cel::Float(a), Cel::Float(b)) => Ok(Cel::Float(a + b)),
            _ => Err(error("sum", "an item is not a number")),
        })
}

fn extreme(name: &str, list: &[Cel], wanted: Ordering) -> Outcome {
    let first = list
        .first()
        .ok_or_else(|| error(name, "the list is empty"))?;
    let best = list.iter().try_fold(first, |best, item| {
        Some(if item.partial_cmp(best)? == wanted {
            item
        } else {
            best
        })
    });
    best.cloned()
        .ok_or_else(|| error(name, "the items cannot be compared"))
}

fn string(text: &str) -> Cel {
    Cel::String(Arc::new(text.to_owned()))
}

fn strings<'a>(texts: impl Iterator<Item = &'a str>) -> Cel {
    Vec::from_iter(texts.map(string)).into()
}

fn error(function: &str, cause: impl ToString) -> ExecutionError {
    ExecutionError::function_error(function, cause)
}
