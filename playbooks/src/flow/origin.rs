//! Traces the paths that a step uses back to log text or to the content of files. A service's
//! account can write both, so the executor tests such a path before the step acts on it.

use super::{Access, Output, Producer, Reads, of_result, traceable, walk};
use crate::expr::{Expr, Template};
use crate::language::{Playbook, Step};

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
    let mut found: Vec<_> = checks.map(|step| of_step(playbook, step, false)).collect();
    found.extend(acting.map(|step| of_step(playbook, step, true)));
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

fn of_step(playbook: &Playbook, step: &Step, is_acting: bool) -> Vec<ChosenPath> {
    let mut found = vec![];
    for (template, access) in step.action.paths() {
        let values = match access {
            Access::Argument if !is_acting => continue,
            // In `--file=${…}`, only the value can be a path.
            Access::Argument if !template.as_str().starts_with(['/', '$']) => {
                let alone = |text| Template::parse(&format!("${{{text}}}"));
                template.expressions().into_iter().flat_map(alone).collect()
            }
            _ => vec![template.clone()],
        };
        found.extend(values.into_iter().map(|v| of_path(playbook, v, access)));
    }
    found.retain(|path| path.is_logged || !path.files.is_empty());
    found
}

/// How a variable contributes to a path.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Role {
    /// It names a file whose content is used.
    names_source: bool,
    /// It goes into a program, whose output is not the text of the files that it came from.
    is_argument: bool,
}

fn of_path(playbook: &Playbook, template: Template, access: Access) -> ChosenPath {
    let role = Role {
        names_source: false,
        is_argument: access == Access::Argument,
    };
    let start = vec![(text_in([&template]), role)];
    let mut chosen = ChosenPath {
        template,
        is_read_only: access == Access::Read,
        is_logged: false,
        files: vec![],
    };
    let reached = walk(playbook, start, |producer, path, role| match producer {
        Producer::Parameter(from) => vec![(text_of(from), role)],
        Producer::Setting(value) => vec![(text_in([value]), role)],
        // `is_log_text` lists the facts that pass on log text.
        Producer::FactSetting(_) => vec![],
        Producer::Step(step) => chosen.follow(step, path.get(2), role),
    });
    chosen.is_logged |= reached.iter().any(|(path, role)| is_log_text(path, *role));
    chosen
}

impl ChosenPath {
    /// Records the text that a step adds to its result, and returns the inputs that it passes on.
    fn follow(&mut self, step: &Step, field: Option<&String>, role: Role) -> Vec<(Reads, Role)> {
        let mut source = Role {
            names_source: true,
            ..role
        };
        match step.action.flow().output {
            Output::Values(named) if named.verified.is_some() => vec![],
            Output::Values(_) => vec![(of_result(step, field), role)],
            _ if field.is_some_and(|field| field == "count" || field == "exit") => vec![],
            Output::LogText => {
                self.is_logged = true;
                vec![]
            }
            Output::Program(argv) => {
                let program = argv.first().map_or("", Template::as_str);
                self.is_logged |= program.ends_with("journalctl");
                source.is_argument = true;
                vec![(text_in(argv), source)]
            }
            Output::Listing(listing) => {
                let mut reads = text_in(listing.path.iter().chain(&listing.items));
                reads.extend(listing.select.iter().flat_map(text_of));
                if !listing.returns_content() {
                    return vec![(reads, role)];
                }
                if !role.is_argument {
                    self.files.extend_from_slice(&listing.path);
                }
                vec![(reads, role), (text_in(&listing.path), source)]
            }
            Output::Measured | Output::Computed | Output::Facts | Output::Series(_) => vec![],
        }
    }
}

fn is_log_text(path: &[String], role: Role) -> bool {
    match Vec::from_iter(path.iter().map(String::as_str))[..] {
        ["incident"] | ["incident", "events" | "title", ..] | ["facts", "log", ..] => true,
        ["facts", "cause" | "job", field, ..] => matches!(field, "evidence" | "summary" | "peer"),
        ["service" | "target", "log_path" | "log_dir", ..] => role.names_source,
        _ => false,
    }
}

fn text_in<'a>(templates: impl IntoIterator<Item = &'a Template>) -> Reads {
    let sources = templates.into_iter().flat_map(Template::expressions);
    let expressions = sources.map(Expr::from_checked);
    expressions.flat_map(|e| text_of(&e)).collect()
}

/// Returns the variables whose text can reach the value of an expression.
fn text_of(expression: &Expr) -> Reads {
    // A sensor sets the kind and the origin of an event, such as the mount point that it measured.
    let reads = |field: &str| expression.as_str().contains(field);
    let is_measured = reads(".kind")
        && reads(".origin")
        && !["message", "template", "fields"].into_iter().any(reads);
    let mut paths = traceable(expression);
    paths.retain(|path| !(is_measured && path.iter().take(2).eq(["incident", "events"])));
    paths
}
