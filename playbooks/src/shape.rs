//! The fields of the language, with their types and descriptions. Validation, the JSON Schema and
//! suggestions for unknown names all use these tables.

mod reuse;

pub(crate) use reuse::{OBSOLETE_PARAMETER, SHARED, STEPS_ONLY, use_fields};

use crate::language::{FailAction, ParameterType, Proof, Weight};
use crate::steps::{DEFINITIONS, Definition, TYPES};

/// The values that a field accepts.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Want {
    /// A string with this maximum length in bytes.
    Text(usize),
    /// `true` or `false`.
    Bool,
    /// An integer within bounds.
    Whole(i64, i64),
    /// A number within bounds.
    Decimal(f64, f64),
    /// A number of bytes, or a size such as `64KiB`.
    Bytes,
    /// A duration such as `90s`, with this maximum in seconds. `NAME_seconds` takes a number.
    Duration(u64),
    /// A CEL expression that can read these variables in addition to the usual ones.
    Condition(&'static [&'static str]),
    /// A string that may contain `${…}`.
    Template,
    /// A value to bind: a template, number or boolean.
    Bound,
    /// A regular expression.
    Regex,
    /// A string, number or boolean.
    Scalar,
    /// One of these strings.
    OneOf(&'static [&'static str]),
    /// `host`, `service` or `custom:NAME`.
    Scope,
    /// An event kind and values of its fields.
    Event,
    /// A list.
    List(&'static Want),
    /// One value or a list of them.
    OneOrMore(&'static Want),
    /// A map from names to these.
    Map(&'static Want),
    /// A map with these fields.
    Object(&'static [Field]),
    /// Any value.
    Any,
    /// The declaration of a parameter, which may be obsolete.
    Parameter,
    /// A list of checks or steps.
    Steps,
}

impl Want {
    /// Returns what each element of a list or map must be, or else the value itself.
    pub(crate) fn element(self) -> Self {
        match self {
            Self::List(each) | Self::OneOrMore(each) | Self::Map(each) => *each,
            other => other,
        }
    }
}

/// A field of the language.
#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    pub(crate) want: Want,
    pub(crate) needed: bool,
    pub(crate) about: &'static str,
}

pub(crate) const fn must(name: &'static str, want: Want, about: &'static str) -> Field {
    Field {
        name,
        want,
        needed: true,
        about,
    }
}

pub(crate) const fn may(name: &'static str, want: Want, about: &'static str) -> Field {
    Field {
        name,
        want,
        needed: false,
        about,
    }
}

/// The limit for one attempt or wait.
pub(crate) const MAX_STEP_SECONDS: u64 = 3600;
/// The limit for a run. It is well below the time for which a lease can be renewed.
pub(crate) const MAX_RUN_SECONDS: u64 = 6 * 3600;
pub(crate) const YEAR_SECONDS: u64 = 366 * 86_400;
pub(crate) const LINE: Want = Want::Text(500);
pub(crate) const NAME: Want = Want::Text(100);
const NAMES: Want = Want::List(&NAME);

/// A whole playbook.
pub(crate) const PLAYBOOK: &[Field] = &[
    must(
        "metadata",
        Want::Object(METADATA),
        "The playbook's identity and the incidents it applies to.",
    ),
    may(
        "parameters",
        Want::Map(&Want::Parameter),
        "The parameters, by name.",
    ),
    may(
        "target",
        Want::Map(&Want::Bound),
        "Settings such as `unit` that overlay the service's, for facts and typed actions.",
    ),
    may(
        "diagnose",
        Want::Steps,
        "Read-only probes that confirm or contradict that the playbook applies.",
    ),
    may(
        "pre_execution_checks",
        Want::Steps,
        "Checks that must pass before the first step.",
    ),
    may("steps", Want::Steps, "The remediation steps, in order."),
    may(
        "verification",
        Want::Steps,
        "Checks that must pass after the steps.",
    ),
    may(
        "rollback",
        Want::Steps,
        "Steps that undo the remediation. They run in reverse order of the steps they undo.",
    ),
    may(
        "no_rollback_reason",
        LINE,
        "The reason why no rollback is needed. Use instead of `rollback`.",
    ),
    may(
        "scripts",
        Want::Map(&Want::Text(crate::scripts::MAX_SCRIPT_BYTES)),
        "The text of the playbook's own scripts, by path. Hale adds those that are files.",
    ),
];

const METADATA: &[Field] = &[
    must(
        "name",
        NAME,
        "The name: lowercase words joined by `_`, starting with the product.",
    ),
    must(
        "version",
        NAME,
        "The semantic version, as a string: \"1.4.2\".",
    ),
    may(
        "language",
        Want::Whole(1, 2),
        "The version of the playbook language, which sets the order and scope of the default \
         checks. Default 2, or 1 for a playbook without a `summary`.",
    ),
    may(
        "summary",
        LINE,
        "One line of at most 100 characters that says what the playbook does.",
    ),
    may(
        "alias_of",
        NAME,
        "The built-in playbook from which this one inherits its parameters, checks and steps.",
    ),
    may(
        "replace_diagnose",
        Want::Bool,
        "In an alias: its probes replace the inherited ones instead of following them.",
    ),
    must(
        "description",
        Want::Text(2000),
        "The symptoms, as alerts and logs word them, and the remediation. Incidents are \
         matched against this text.",
    ),
    must(
        "idempotent",
        Want::Bool,
        "Whether the playbook is safe to run again. If not, it always needs approval.",
    ),
    may("tags", NAMES, "Labels for search and filtering."),
    may(
        "services",
        NAMES,
        "The services that the playbook applies to. Empty means the host or any service.",
    ),
    may(
        "aliases",
        NAMES,
        "Compatible products. The playbook is matched for them but needs approval.",
    ),
    may(
        "not_when",
        Want::List(&LINE),
        "Phrases that identify similar incidents for which the playbook must not run.",
    ),
    may(
        "signature",
        Want::Object(SIGNATURE),
        "The series, events and log lines of a matching incident.",
    ),
    may(
        "ranked",
        Want::Bool,
        "Whether the playbook can be a candidate for an incident. If not, it runs only by name. \
         Default true.",
    ),
    may(
        "max_route",
        Want::OneOf(&["execute", "ask", "escalate"]),
        "The highest automation level: run (`execute`), request approval (`ask`) or notify \
         only (`escalate`). Default `execute` if idempotent, otherwise `ask`.",
    ),
    may(
        "scope",
        Want::Scope,
        "The scope that is leased during a run. Default `host`.",
    ),
    may(
        "max_duration",
        Want::Duration(MAX_RUN_SECONDS),
        "The timeout of the whole run. Default 10m.",
    ),
    may(
        "proof",
        Proof::WANT,
        "`proven` if a test caused the real fault and saw it resolved. `linted`, the default, \
         needs approval until it has earned autonomy. So does `tested`, which a test runs but does \
         not prove.",
    ),
    may(
        "impact",
        Want::OneOf(&["routine", "change"]),
        "How much the steps can change. In `safe` mode a `change`, the default, needs approval \
         until it has earned autonomy.",
    ),
    may(
        "treats",
        Want::List(&Want::OneOf(hale_model::cause::Kind::NAMES)),
        "Kinds of `facts.cause`. The playbook is a candidate exactly when the host confirms one of them.",
    ),
    may(
        "remedy",
        Want::OneOf(&["generic_restart", "partial_restart", "other"]),
        "Keeps equivalent playbooks from competing in ranking. `generic_restart` restarts the incident's service, whatever the product; `partial_restart` does part of that, such as flushing a cache. Default: the value of the built-in playbook with the same name, otherwise `other`.",
    ),
    may(
        "requires",
        Want::List(&LINE),
        "Programs that must be installed, as `jq` or `ss >= 5.8`. The programs that every run \
         starts are required without being listed.",
    ),
    may("references", Want::List(&LINE), "Sources of the procedure."),
    may(
        "compliance",
        NAMES,
        "Related compliance controls, such as `soc2_cc6.1`. Stored as `compliance:…` tags.",
    ),
];

const SIGNATURE: &[Field] = &[
    may(
        "series",
        Want::List(&Want::Object(SERIES)),
        "The series that are anomalous in a matching incident.",
    ),
    may(
        "events",
        Want::List(&Want::Event),
        "The events that Hale reports in a matching incident, by kind and fields.",
    ),
    may(
        "logs",
        Want::List(&Want::Regex),
        "Case-insensitive regular expressions that match other programs' log lines.",
    ),
    may(
        "changes",
        Want::List(&Want::OneOf(PARTS)),
        "Parts of a service. The playbook is a candidate exactly when evidence ties a change of \
         one of them to the fault.",
    ),
    may(
        "holders",
        NAMES,
        "Resources or kinds of holder, as `facts.holders` names them. The playbook is a \
         candidate exactly when the incident has such a holder.",
    ),
];

const PARTS: &[&str] = &[
    "release",
    "definition",
    "configuration",
    "permissions",
    "directory",
    "mount",
    "network",
    "role",
];

const SERIES: &[Field] = &[
    must(
        "metric",
        Want::Text(256),
        "A metric path or glob, such as `database.connections_*`.",
    ),
    may(
        "direction",
        Want::OneOf(&["above", "below"]),
        "The direction of the anomaly. Default: either.",
    ),
];

pub(crate) const PARAMETER: &[Field] = &[
    must(
        "type",
        ParameterType::WANT,
        "The parameter's type. A duration evaluates to seconds.",
    ),
    must("description", LINE, "The parameter's purpose."),
    may(
        "default",
        Want::OneOrMore(&Want::Scalar),
        "The value used if no other is given.",
    ),
    may(
        "from",
        Want::Condition(&[]),
        "An expression that supplies the value, such as `service.log_path`. Takes precedence \
         over `default`.",
    ),
    may(
        "min",
        Want::Decimal(f64::MIN, f64::MAX),
        "The minimum value; in seconds for a duration.",
    ),
    may(
        "max",
        Want::Decimal(f64::MIN, f64::MAX),
        "The maximum value; in seconds for a duration.",
    ),
    may("one_of", Want::List(&Want::Scalar), "The allowed values."),
    may(
        "pattern",
        Want::Regex,
        "A regular expression that the whole string must match.",
    ),
];

/// The fields that all checks and steps have.
pub(crate) const COMMON: &[Field] = &[
    must(
        "name",
        NAME,
        "The name, unique within the playbook. Later steps read the result as `steps.NAME`.",
    ),
    must("type", Want::OneOf(TYPES), "The type of action or check."),
    may("reason", LINE, "The purpose of the step."),
    may(
        "when",
        Want::Condition(&[]),
        "A condition. The step is skipped unless it is true.",
    ),
    may(
        "expect",
        Want::Condition(&["result"]),
        "An additional condition on `result`. A probe that reads `result.inconclusive` \
         (formerly `result.can_not_be_told`) has no result yet.",
    ),
    may(
        "timeout",
        Want::Duration(MAX_STEP_SECONDS),
        "The timeout of one attempt. Default 30s.",
    ),
    may(
        "fail_action",
        FailAction::WANT,
        "The action on failure. Default: `abort` in checks; `rollback` in steps and \
         verification, or `escalate` if there is no rollback; `escalate` in rollback.",
    ),
    may(
        "max_wait",
        Want::Duration(MAX_STEP_SECONDS),
        "The time limit for `fail_action: wait`.",
    ),
    may(
        "retries",
        Want::Whole(0, 60),
        "The number of retries after a failure. Default 0.",
    ),
    may(
        "retry_delay",
        Want::Duration(300),
        "The delay between attempts. Verification retries faster at first, within the same \
         total time. Default 1s.",
    ),
    may(
        "hold",
        Want::Duration(MAX_STEP_SECONDS),
        "In verification: how long the check must pass continuously.",
    ),
    may(
        "weight",
        Weight::WANT,
        "In diagnose: the strength of the probe's evidence. Default `strong`.",
    ),
    may(
        "recheck",
        Want::Bool,
        "In diagnose: re-run the probe while the incident is open, because its condition can \
         become true over time.",
    ),
    may(
        "measures",
        Want::Bool,
        "In diagnose: a match measures the fault on the system itself, independent of log text.",
    ),
    may(
        "impact",
        Want::OneOf(&["change"]),
        "In steps: marks a conditional step of a `routine` playbook as a change.",
    ),
    may(
        "reverses",
        LINE,
        "In steps: the deliberately set state that the step reverses, such as `replay is \
         paused`. The step then needs approval in every mode.",
    ),
    may(
        "undoes",
        NAME,
        "In rollback: the step to undo. Runs only if that step was started.",
    ),
];

/// Returns the fields of a step type, the common ones first.
pub(crate) fn step_fields(kind: Option<&str>) -> impl Iterator<Item = &'static Field> {
    let own = kind.and_then(Definition::named);
    COMMON.iter().chain(own.map_or(&[][..], |own| own.fields))
}

/// Returns what a key accepts in each step type that has it.
pub(crate) fn wants_of(key: &str) -> impl Iterator<Item = Want> {
    let own = DEFINITIONS.iter().flat_map(|(_, own)| own.fields);
    let all = COMMON.iter().chain(own);
    all.filter(move |f| f.name == key).map(|f| f.want)
}

/// Returns whether a key of a step holds an expression.
pub(crate) fn is_expression(key: &str) -> bool {
    wants_of(key).any(|want| matches!(want, Want::Condition(_)))
}

/// Returns the name that version 0.5 used for a field. It is still accepted.
pub(crate) fn former_name(field: &Field) -> Option<&'static str> {
    (field.name == "recheck").then_some("ripens")
}

/// Returns the field that a key sets, and whether the key is its form with `_seconds`.
pub(crate) fn field_named<'a>(
    fields: impl IntoIterator<Item = &'a Field>,
    name: &str,
) -> Option<(&'a Field, bool)> {
    let stem = name.strip_suffix("_seconds");
    fields.into_iter().find_map(|f| match f.want {
        _ if f.name == name || former_name(f) == Some(name) => Some((f, false)),
        Want::Duration(_) if stem == Some(f.name) => Some((f, true)),
        _ => None,
    })
}
