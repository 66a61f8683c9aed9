//! The fields of shared steps, of their use, and of obsolete parameters.

use super::{COMMON, Field, LINE, NAME, ParameterType, Want, may, must};

const VALUE: Want = Want::OneOrMore(&Want::Scalar);

const USE: &[Field] = &[
    must("use", NAME, "The shared step to include."),
    may(
        "with",
        Want::Map(&VALUE),
        "Values for the shared step's parameters.",
    ),
    may(
        "name",
        NAME,
        "The step's name, or the prefix of the names if there are several steps.",
    ),
];

/// Returns the fields of `- use: NAME`. The common ones override those of the shared steps.
pub(crate) fn use_fields() -> impl Iterator<Item = &'static Field> {
    let overrides = |field: &&Field| !["name", "type", "expect"].contains(&field.name);
    USE.iter().chain(COMMON.iter().filter(overrides))
}

/// The file of a shared step, without `steps`, which are checked after expansion.
pub(crate) const SHARED: &[Field] = &[
    must("summary", Want::Text(100), "What the steps do or check."),
    may(
        "parameters",
        Want::Map(&Want::Object(SHARED_PARAMETER)),
        "The parameters, by name.",
    ),
];

/// The expansion of a shared step.
pub(crate) const STEPS_ONLY: &[Field] = &[must("steps", Want::Steps, "The steps.")];

const ANY_NUMBER: Want = Want::Decimal(f64::MIN, f64::MAX);

const SHARED_PARAMETER: &[Field] = &[
    must("type", ParameterType::WANT, "The type."),
    must("description", LINE, "The parameter's purpose."),
    may("default", VALUE, "The value used if no other is given."),
    may("min", ANY_NUMBER, "The minimum value."),
    may("max", ANY_NUMBER, "The maximum value."),
    may("one_of", Want::List(&Want::Scalar), "The allowed values."),
    may("pattern", Want::Regex, "The form of a string."),
];

pub(crate) const OBSOLETE_PARAMETER: &[Field] = &[
    must(
        "obsolete",
        Want::Bool,
        "The parameter is no longer used. A value for it is ignored with a warning.",
    ),
    may("description", LINE, "What replaced the parameter."),
];
