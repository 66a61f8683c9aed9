//! Traces the paths that a step uses back to log text or to the content of files. A service's
//! account can write both, so the executor tests such a path before the step acts on it.

use crate::expr::{Expr, Template};
use crate::language::host::PathOperation;
use crate::language::inspect::{InspectStep, Source, ValueStep};
use crate::language::{Action, FileOperation, Playbook, Step};
use std::collections::BTreeSet;

/// A value that a step uses as a path, and that an account may have chosen.
#[derive(Debug, Clone, PartialEq)]
pub struct ChosenPath {
    /// The path, or a list of paths.
    pub template: Template,
    /// Whether the step only reads it.
    pub is_read_only: bool,
    /// Whether it is derived from log text.
    pub is_logged: bool,
    /// The files from whose content it is derived.
    pub files: Vec<Template>,
}

/// Sets [`Step::chosen_paths`] throughout a playbook.
pub(crate) fn trace(playbook: &mut Playbook) {
    let probes = playbook.diagnose.iter().map(|probe| &probe.step);
    let checks = probes
        .chain(&playbook.pre_execution_checks)
        .chain(&playbook.verification);
    let acting = playbook.steps.iter().chain(&playbook.rollback);
    let mut found: Vec<_> = checks.map(|step| of_files(playbook, step)).collect();
    found.extend(
        acting.map(|step| [of_files(playbook, step), of_arguments(playbook, step)].concat()),
    );
    let probes = playbook.diagnose.iter_mut().map(|probe| &mut probe.step);
    let checks = probes
        .chain(&mut playbook.pre_execution_checks)
        .chain(&mut playbook.verification);
    let all = checks
        .chain(&mut playbook.steps)
        .chain(&mut playbook.rollback);
    all.zip(found)
        .for_each(|(step, paths)| step.chosen_paths = paths);
}

/// Traces the paths that a typed step changes, or whose content it reads.
fn of_files(playbook: &Playbook, step: &Step) -> Vec<ChosenPath> {
    let (changed, read): (Vec<&Template>, &[Template]) = match &step.action {
        Action::File {
            path, operation, ..
        } if *operation != FileOperation::Stat => (vec![path], &[]),
        Action::Path(step) => match &step.operation {
            PathOperation::Copy { source, .. } => (vec![&step.path], source),
            PathOperation::MoveAside { to: Some(other) }
            | PathOperation::Symlink { target: other } => (vec![&step.path, other], &[]),
            _ => (vec![&step.path], &[]),
        },
        Action::Inspect(step) if step.path.iter().any(is_computed) && returns_content(step) => {
            (vec![], &step.path)
        }
        Action::LogCheck { path, .. } => (vec![], path.as_slice()),
        _ => return vec![],
    };
    let uses = changed.into_iter().map(|path| (path, false));
    let uses = uses.chain(read.iter().map(|path| (path, true)));
    let traced = uses.map(|(template, is_read_only)| {
        let Trace {
            is_logged, files, ..
        } = Trace::of(playbook, template);
        ChosenPath {
            template: template.clone(),
            is_read_only,
            is_logged,
            files,
        }
    });
    traced
        .filter(|path| path.is_logged || !path.files.is_empty())
        .collect()
}

/// Returns the logged values among a program's arguments. Any of them may turn out to be a path.
fn of_arguments(playbook: &Playbook, step: &Step) -> Vec<ChosenPath> {
    let arguments = match &step.action {
        Action::Command { argv, .. } => argv,
        Action::Script(script) => &script.args,
        _ => return vec![],
    };
    let values = arguments.iter().flat_map(|argument| {
        if argument.as_str().starts_with(['/', '$']) {
            return vec![argument.clone()];
        }
        // In `--file=${…}`, only the value can be a path.
        let alone = |text| Template::parse(&format!("${{{text}}}")).ok();
        argument
            .expressions()
            .into_iter()
            .filter_map(alone)
            .collect()
    });
    let logged = values.filter(|value| Trace::of(playbook, value).is_logged);
    logged
        .map(|template| ChosenPath {
            template,
            is_read_only: false,
            is_logged: true,
            files: vec![],
        })
        .collect()
}

/// Returns whether a step's result can contain text from the files that it lists.
fn returns_content(step: &InspectStep) -> bool {
    let selects = |fields: &[&str]| {
        let mut paths = step.select.iter().flat_map(variables);
        paths.any(|path| {
            path[0] == "item"
                && path
                    .get(1)
                    .is_none_or(|field| fields.contains(&field.as_str()))
        })
    };
    match step.source {
        Source::Lines => step.select.is_none() || selects(&["text", "groups", "previous"]),
        Source::Files => selects(&["text"]),
        _ => false,
    }
}

fn is_computed(template: &Template) -> bool {
    template.as_str().contains("${")
}

/// Returns the variables that an expression reads, or none if no trace can lead through them. A
/// playbook is loaded while an incident waits, so this avoids parsing most expressions.
fn variables(expression: &Expr) -> BTreeSet<Vec<String>> {
    const TRACED: [&str; 9] = [
        "incident", "facts", "params", "target", "checks", "steps", "result", "item", "log_",
    ];
    let text = expression.as_str().trim();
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

/// What one value depends on.
struct Trace<'a> {
    playbook: &'a Playbook,
    seen: BTreeSet<(Vec<String>, bool)>,
    /// Whether the expression in hand names a file whose content is used.
    names_source: bool,
    is_logged: bool,
    files: Vec<Template>,
}

impl<'a> Trace<'a> {
    fn of(playbook: &'a Playbook, template: &Template) -> Self {
        let mut trace = Self {
            playbook,
            seen: BTreeSet::new(),
            names_source: false,
            is_logged: false,
            files: vec![],
        };
        trace.template(template);
        trace
    }

    fn template(&mut self, template: &Template) {
        let expressions = template.expressions().into_iter().map(Expr::from_checked);
        expressions.for_each(|expression| self.expression(&expression));
    }

    fn expression(&mut self, expression: &Expr) {
        // A sensor sets the kind and the origin of an event, such as the mount point that it measured.
        let reads = |field: &str| expression.as_str().contains(field);
        let is_measured = reads(".kind")
            && reads(".origin")
            && !["message", "template", "fields"].into_iter().any(reads);
        let paths = variables(expression).into_iter();
        let traced =
            paths.filter(|path| !(is_measured && path.iter().take(2).eq(["incident", "events"])));
        traced.for_each(|path| self.variable(&path));
    }

    fn variable(&mut self, path: &[String]) {
        if !self.seen.insert((path.to_vec(), self.names_source)) {
            return;
        }
        let playbook = self.playbook;
        match path.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            ["incident"]
            | ["incident", "events" | "title", ..]
            | ["facts", "log", ..]
            | [
                "facts",
                "cause" | "job",
                "evidence" | "summary" | "peer",
                ..,
            ] => self.is_logged = true,
            ["service" | "target", "log_path" | "log_dir", ..] if self.names_source => {
                self.is_logged = true
            }
            ["params", name, ..] => {
                let named = playbook.parameters.iter().filter(|p| p.name == name);
                named
                    .flat_map(|p| &p.from)
                    .for_each(|from| self.expression(from));
            }
            ["target", name, ..] => {
                let named = playbook.target.iter().filter(|(key, _)| key == name);
                named.for_each(|(_, value)| self.template(value));
            }
            ["checks" | "steps", name, ..] => {
                let all = playbook.pre_execution_checks.iter().chain(&playbook.steps);
                let named = all
                    .chain(&playbook.verification)
                    .filter(|step| step.name == name);
                named.for_each(|step| self.result(&step.action, path));
            }
            _ => {}
        }
    }

    /// Follows `path`, which names the result of an action or a field of it.
    fn result(&mut self, action: &Action, path: &[String]) {
        match action {
            Action::Value(step) => self.values(step, path),
            _ if path
                .get(2)
                .is_some_and(|field| field == "count" || field == "exit") => {}
            Action::Journal(_) | Action::LogCheck { .. } => self.is_logged = true,
            Action::Command { argv, .. } => {
                self.is_logged |= argv
                    .first()
                    .is_some_and(|program| program.as_str().ends_with("journalctl"));
                // A program's output is not the text of the files that its arguments came from.
                let known = self.files.len();
                self.sources(argv);
                self.files.truncate(known);
            }
            Action::Inspect(step) => {
                if returns_content(step) {
                    self.files.extend(step.path.iter().cloned());
                    self.sources(&step.path);
                }
                step.path
                    .iter()
                    .chain(&step.items)
                    .for_each(|input| self.template(input));
                step.select
                    .iter()
                    .for_each(|select| self.expression(select));
            }
            _ => {}
        }
    }

    fn sources(&mut self, paths: &[Template]) {
        let before = std::mem::replace(&mut self.names_source, true);
        paths.iter().for_each(|path| self.template(path));
        self.names_source = before;
    }

    fn values(&mut self, step: &ValueStep, path: &[String]) {
        let values = step.values.iter().filter(|_| step.verified.is_none());
        let named = values.filter(|value| path.get(2).is_none_or(|field| *field == value.name));
        for input in named.flat_map(|value| variables(&value.expression)) {
            match input.split_first() {
                Some((root, rest)) if root == "result" => {
                    self.variable(&[&path[..2], rest].concat())
                }
                _ => self.variable(&input),
            }
        }
    }
}
