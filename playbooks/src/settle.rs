//! Resolves and validates a playbook's parameters for one incident.

use crate::expr::{Env, EvalError};
use crate::finding::suggest;
use crate::language::{Parameter, ParameterType, Playbook};
use crate::quantity;
use serde_json::Value;
use std::collections::BTreeMap;

/// The maximum lengths of a string and of a list.
const MAX_TEXT_BYTES: usize = 4096;
const MAX_ITEMS: usize = 256;

/// Why a playbook's parameters cannot be resolved.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettleError {
    /// The playbook has no such parameter.
    #[error("{playbook} has no parameter `{name}`; {hint}")]
    Unknown {
        /// The playbook.
        playbook: String,
        /// The unknown name.
        name: String,
        /// The suggested fix.
        hint: String,
    },
    /// A parameter has no value.
    #[error("{playbook} requires parameter `{name}` ({about}); set it with `--param {name}=VALUE`")]
    Missing {
        /// The playbook.
        playbook: String,
        /// The parameter.
        name: String,
        /// Its purpose.
        about: String,
    },
    /// A value is invalid.
    #[error("`{name}` {why}; set another value with `--param {name}=VALUE`")]
    Unfit {
        /// The parameter.
        name: String,
        /// The cause.
        why: String,
    },
    /// A parameter's `from` cannot be evaluated.
    #[error("failed to derive parameter `{name}` from the incident")]
    From {
        /// The parameter.
        name: String,
        /// The cause.
        #[source]
        source: EvalError,
    },
}

/// Resolves the parameters of a playbook. A given value overrides `from`, which overrides the
/// default. Given strings are parsed as the parameter's type, because a command line has only
/// strings. A value for an obsolete parameter is ignored.
///
/// # Errors
/// If a given parameter is unknown, or a parameter has no value or an invalid one.
pub fn settle(
    playbook: &Playbook,
    env: &Env,
    given: &BTreeMap<String, Value>,
) -> Result<BTreeMap<String, Value>, SettleError> {
    let names = || playbook.parameters.iter().map(|p| p.name.as_str());
    let mut used = (given.keys()).filter(|name| !playbook.obsolete_parameters.contains(name));
    if let Some(name) = used.find(|g| !names().any(|n| n == *g)) {
        let hint = suggest(name, names(), "defined parameters");
        let playbook = playbook.name.to_string();
        return Err(SettleError::Unknown {
            playbook,
            name: name.clone(),
            hint,
        });
    }
    let settled = playbook.parameters.iter().map(|parameter| {
        let value = value_of(parameter, env, given)?.ok_or_else(|| SettleError::Missing {
            playbook: playbook.name.to_string(),
            name: parameter.name.clone(),
            about: parameter.description.clone(),
        })?;
        let unfit = |why| SettleError::Unfit {
            name: parameter.name.clone(),
            why,
        };
        Ok((
            parameter.name.clone(),
            admit(parameter, &value).map_err(unfit)?,
        ))
    });
    settled.collect()
}

impl Playbook {
    /// Returns the warning for a value that is given for this parameter, if it is obsolete.
    pub fn obsolete_warning(&self, parameter: &str) -> Option<String> {
        let is_obsolete = self.obsolete_parameters.iter().any(|p| p == parameter);
        let name = &self.name;
        is_obsolete.then(|| format!("parameter `{parameter}` of {name} is obsolete and is ignored"))
    }
}

fn value_of(
    parameter: &Parameter,
    env: &Env,
    given: &BTreeMap<String, Value>,
) -> Result<Option<Value>, SettleError> {
    if let Some(value) = given.get(&parameter.name) {
        return Ok(Some(read(parameter.kind, value)));
    }
    let found = match parameter.from.as_ref().map(|from| from.evaluate(env)) {
        None | Some(Ok(Value::Null) | Err(EvalError::NoValue { .. })) => None,
        Some(Ok(value)) => Some(value),
        Some(Err(source)) => {
            return Err(SettleError::From {
                name: parameter.name.clone(),
                source,
            });
        }
    };
    Ok(found.or_else(|| parameter.default.clone()))
}

/// Parses a string as the parameter's type. Other values are returned unchanged.
fn read(kind: ParameterType, value: &Value) -> Value {
    let Value::String(text) = value else {
        return value.clone();
    };
    let parsed = match kind {
        ParameterType::Integer
        | ParameterType::Number
        | ParameterType::Boolean
        | ParameterType::Duration => serde_json::from_str(text)
            .ok()
            .filter(|v: &Value| v.is_number() || v.is_boolean()),
        ParameterType::TextList => Some(
            text.split(',')
                .map(|t| Value::String(t.trim().to_owned()))
                .collect(),
        ),
        ParameterType::Text => None,
    };
    parsed.unwrap_or_else(|| value.clone())
}

/// Validates a value and returns its evaluated form.
///
/// # Errors
/// Why it is invalid, as the end of a sentence about the parameter.
pub(crate) fn admit(parameter: &Parameter, value: &Value) -> Result<Value, String> {
    let value = typed(parameter.kind, value)?;
    if let Some(number) = value.as_f64() {
        if let Some(min) = parameter.min.filter(|min| number < *min) {
            return Err(format!("must be at least {min}, found {number}"));
        }
        if let Some(max) = parameter.max.filter(|max| number > *max) {
            return Err(format!("must be at most {max}, found {number}"));
        }
    }
    if !parameter.one_of.is_empty() && !parameter.one_of.contains(&value) {
        let all: Vec<_> = parameter.one_of.iter().map(Value::to_string).collect();
        return Err(format!("must be one of {}, found {value}", all.join(", ")));
    }
    if let Some(pattern) = &parameter.pattern {
        let whole = regex::Regex::new(&format!("^(?:{pattern})$"))
            .map_err(|_| "has a `pattern` that is not a valid regular expression".to_owned())?;
        let texts = match &value {
            Value::Array(items) => items.iter().filter_map(Value::as_str).collect(),
            Value::String(text) => vec![text.as_str()],
            _ => vec![],
        };
        if let Some(bad) = texts.iter().find(|t| !whole.is_match(t)) {
            return Err(format!(
                "must match `{pattern}`, found `{}`",
                bad.chars().take(80).collect::<String>()
            ));
        }
    }
    Ok(value)
}

fn typed(kind: ParameterType, value: &Value) -> Result<Value, String> {
    let wanted = match (kind, value) {
        (ParameterType::Integer, Value::Number(n)) if n.is_i64() || n.is_u64() => {
            return Ok(value.clone());
        }
        (ParameterType::Integer, Value::Number(n)) => match n.as_f64() {
            Some(f) if f.fract() == 0.0 && f.abs() < 2f64.powi(53) => return Ok((f as i64).into()),
            _ => "an integer",
        },
        (ParameterType::Integer, _) => "an integer",
        (ParameterType::Number, Value::Number(_)) | (ParameterType::Boolean, Value::Bool(_)) => {
            return Ok(value.clone());
        }
        (ParameterType::Number, _) => "a number",
        (ParameterType::Boolean, _) => "a boolean",
        (ParameterType::Text, Value::String(text)) if is_clean(text) => return Ok(value.clone()),
        (ParameterType::Text, _) => "a string of at most 4096 bytes without control characters",
        (ParameterType::Duration, Value::Number(n)) if n.as_f64().is_some_and(|s| s >= 0.0) => {
            return Ok(value.clone());
        }
        (ParameterType::Duration, Value::String(text)) => match hale_model::duration::parse(text) {
            Some(d) => return Ok(quantity::seconds(d)),
            None => "a duration such as `90s`, or a number of seconds",
        },
        (ParameterType::Duration, _) => "a duration such as `90s`, or a number of seconds",
        (ParameterType::TextList, Value::Array(items))
            if items.len() <= MAX_ITEMS
                && items.iter().all(|i| i.as_str().is_some_and(is_clean)) =>
        {
            return Ok(value.clone());
        }
        (ParameterType::TextList, _) => "a list of at most 256 strings without control characters",
    };
    let shown: String = value.to_string().chars().take(80).collect();
    Err(format!("must be {wanted}, found {shown}"))
}

fn is_clean(text: &str) -> bool {
    text.len() <= MAX_TEXT_BYTES && !text.chars().any(char::is_control)
}
