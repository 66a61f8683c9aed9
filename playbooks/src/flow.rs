//! Traces where the values of a playbook's steps come from.
//!
//! One walk serves both kinds of query. [`sources`] follows everything that can influence a value,
//! for authorization and approvals. [`origin`] follows only the text that can end up in a path.

pub mod origin;

use crate::expr::{Expr, Template};
use crate::facts::FACTS;
use crate::language::{Action, Playbook, Step};
use crate::steps::inspect::InspectStep;
use crate::steps::value::ValueStep;
use std::collections::BTreeSet;

/// The variables that expressions read, such as `["checks", "files", "items"]`.
pub type Reads = BTreeSet<Vec<String>>;

/// The most that a value can decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Use {
    /// A threshold, a switch or a bound value of a statement.
    Value,
    /// The name of a unit.
    Unit,
    /// A file or directory.
    Path,
    /// Another target, such as a process, an address or an account.
    Target,
    /// A program, its arguments or input, a statement, or the content of a file.
    Code,
}

/// What a step does with a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// It reads the file's content.
    Read,
    /// It changes the file.
    Change,
    /// It passes the value to a program, which may use it as a path.
    Argument,
}

impl Access {
    pub(crate) fn to<T>(self, paths: impl IntoIterator<Item = T>) -> Vec<(T, Self)> {
        paths.into_iter().map(|path| (path, self)).collect()
    }
}

/// What a step's result is made of.
#[derive(Clone, Copy)]
pub(crate) enum Output<'a> {
    /// A measurement or response that contains no text from logs or files.
    Measured,
    /// A value for which nothing on the host is read.
    Computed,
    Facts,
    LogText,
    Series(&'a Template),
    /// The output of this command line.
    Program(&'a [Template]),
    Listing(&'a InspectStep),
    Values(&'a ValueStep),
}

/// The values that go into a step, and what comes out.
pub struct Flow<'a> {
    /// All templates, in the order in which a dry run shows them.
    pub templates: Vec<(Use, &'a Template)>,
    /// The templates that hold data and not a typed target. If such a value changes by the second,
    /// an approval binds it by a rule.
    pub payload: Vec<&'a Template>,
    expressions: Vec<(Use, &'a Expr)>,
    pub(crate) output: Output<'a>,
}

impl<'a> Flow<'a> {
    pub(crate) fn new(output: Output<'a>) -> Self {
        Self {
            templates: vec![],
            payload: vec![],
            expressions: vec![],
            output,
        }
    }

    /// Adds templates whose exact values an approval binds.
    pub(crate) fn input(mut self, used: Use, all: impl IntoIterator<Item = &'a Template>) -> Self {
        self.templates.extend(all.into_iter().map(|t| (used, t)));
        self
    }

    /// Adds templates that belong to the payload.
    pub(crate) fn payload(
        mut self,
        used: Use,
        all: impl IntoIterator<Item = &'a Template>,
    ) -> Self {
        let all = Vec::from_iter(all);
        self.payload.extend(&all);
        self.input(used, all)
    }

    /// Adds expressions that select or compute the items of the result.
    pub(crate) fn expressions(
        mut self,
        used: Use,
        all: impl IntoIterator<Item = &'a Expr>,
    ) -> Self {
        self.expressions.extend(all.into_iter().map(|e| (used, e)));
        self
    }

    /// Returns the use of each template and expression, with the variables that it reads.
    pub fn uses(self) -> impl Iterator<Item = (Use, Reads)> {
        let (templates, expressions) = (self.templates.into_iter(), self.expressions.into_iter());
        let templates = templates.map(|(used, template)| (used, of_template(template)));
        templates.chain(expressions.map(|(used, expression)| (used, expression.paths())))
    }
}

/// Returns every check and step of a run.
pub fn all_steps(playbook: &Playbook) -> impl Iterator<Item = &Step> {
    let parts = [
        &playbook.pre_execution_checks,
        &playbook.steps,
        &playbook.verification,
        &playbook.rollback,
    ];
    parts.into_iter().flatten()
}

/// Returns the steps that may change the host, including the playbook's own rollback.
pub fn changes(playbook: &Playbook) -> impl Iterator<Item = &Step> {
    let steps = playbook.steps.iter().chain(&playbook.rollback);
    steps.filter(|step| step.may_change() && !matches!(step.action, Action::Undo(_)))
}

/// Returns the variables that a template reads.
pub fn of_template(template: &Template) -> Reads {
    let expressions = template.expressions().into_iter().flat_map(Expr::parse);
    expressions.flat_map(|e| e.paths()).collect()
}

/// Returns the variables that an expression reads, or none if no trace can lead through them. A
/// playbook is loaded while an incident waits, so this avoids parsing most expressions.
pub(crate) fn traceable(expression: &Expr) -> Reads {
    const TRACED: [&str; 9] = [
        "incident", "facts", "params", "target", "checks", "steps", "result", "item", "log_",
    ];
    let text = expression.as_str().trim().trim_start_matches('.');
    if text
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "._".contains(c))
    {
        [text.split('.').map(str::to_owned).collect()].into()
    } else if TRACED.iter().any(|name| text.contains(name)) {
        expression.paths()
    } else {
        BTreeSet::new()
    }
}

/// Returns what determines a step's result, or one field of the result of a `value` step.
pub fn of_result(step: &Step, field: Option<&String>) -> Reads {
    let flow = step.action.flow();
    match flow.output {
        Output::Values(named) => {
            let wanted = (named.values.iter()).filter(|v| field.is_none_or(|f| *f == v.name));
            let qualified = |mut path: Vec<String>| {
                if path[0] == "result" {
                    path.splice(..1, ["steps".to_owned(), step.name.clone()]);
                }
                path
            };
            let reads = wanted.flat_map(|value| traceable(&value.expression));
            reads.map(qualified).collect()
        }
        Output::Facts => [vec![FACTS.to_owned()]].into(),
        _ => flow.uses().flat_map(|(_, reads)| reads).collect(),
    }
}

/// Returns whether a variable is, or contains, the member `name` of `root`.
pub fn names(path: &[String], root: &str, name: &str) -> bool {
    path[0] == root && path.get(1).is_none_or(|member| member == name)
}

/// Returns whether a variable holds a step's result.
pub fn is_result_of(path: &[String], step: &Step) -> bool {
    names(path, "steps", &step.name)
        || names(path, "checks", &step.name)
        || path[0] == FACTS && matches!(step.action, Action::Facts(_))
}

/// Returns whether a variable has its value only once checks or steps have run.
pub fn is_measured(path: &[String]) -> bool {
    ["steps", "checks", FACTS].contains(&path[0].as_str())
}

/// A part of a playbook that gives a variable its value.
enum Producer<'a> {
    /// The `from` of a parameter.
    Parameter(&'a Expr),
    /// An entry of `target`.
    Setting(&'a Template),
    /// An entry of `target` that a fact may repeat.
    FactSetting(&'a Template),
    Step(&'a Step),
}

fn producers<'a>(playbook: &'a Playbook, path: &[String]) -> Vec<Producer<'a>> {
    let steps = all_steps(playbook).filter(|step| is_result_of(path, step));
    let mut found = Vec::from_iter(steps.map(Producer::Step));
    for parameter in &playbook.parameters {
        if names(path, "params", &parameter.name) {
            found.extend(parameter.from.iter().map(Producer::Parameter));
        }
    }
    for (key, template) in &playbook.target {
        if names(path, "target", key) {
            found.push(Producer::Setting(template));
        } else if path[0] == FACTS && key != "unit" {
            // A fact takes a unit's name from systemd.
            found.push(Producer::FactSetting(template));
        }
    }
    found
}

/// Returns the variables that are reachable from `pending`, each with a mark that the caller
/// defines. `inputs` chooses which inputs of a variable's producer to follow.
fn walk<M: Copy + Ord>(
    playbook: &Playbook,
    mut pending: Vec<(Reads, M)>,
    mut inputs: impl FnMut(Producer<'_>, &[String], M) -> Vec<(Reads, M)>,
) -> BTreeSet<(Vec<String>, M)> {
    let mut found = BTreeSet::new();
    while let Some((reads, mark)) = pending.pop() {
        for path in reads {
            if found.insert((path.clone(), mark)) {
                let producers = producers(playbook, &path).into_iter();
                pending.extend(producers.flat_map(|producer| inputs(producer, &path, mark)));
            }
        }
    }
    found
}

/// Adds everything from which the variables are computed during a run, directly or not.
pub fn sources(playbook: &Playbook, reads: Reads) -> Reads {
    let inputs = |producer: Producer<'_>, path: &[String], ()| match producer {
        // Parameters have their values before the run.
        Producer::Parameter(_) => vec![],
        Producer::Setting(value) | Producer::FactSetting(value) => vec![(of_template(value), ())],
        Producer::Step(step) => vec![(of_result(step, path.get(2)), ())],
    };
    let found = walk(playbook, vec![(reads, ())], inputs);
    found.into_iter().map(|(path, ())| path).collect()
}

/// Returns whether the variables depend on the result of a change, which no preview can know.
pub fn awaits_a_change(playbook: &Playbook, reads: Reads) -> bool {
    let sources = sources(playbook, reads);
    let mut later = changes(playbook).chain(&playbook.verification);
    later.any(|step| (sources.iter()).any(|path| path[0] != FACTS && is_result_of(path, step)))
}
