//! `script`: runs a built-in script, or one of the playbook's own.

use super::prelude::*;
use crate::finding::nearest;
use crate::scripts::{self, SCRIPTS, own};
use hale_model::Digest;

pub(super) const DEFINITION: Definition = Definition::of::<Written>(Probing::Allowed).with(check);

fields! {
    /// Runs a script, and makes the step a change. Result: `{exit, stdout, stderr}`.
    struct Written {
        /// A path relative to the playbook, such as `fix.sh` or `./fix`. A name without `.` or `/`
        /// is a built-in script.
        script: String = must(Want::Text(own::MAX_NAME_BYTES)),
        /// Its arguments, as in a command's `argv`.
        args: Vec<Template> = may(Want::List(&Want::Template)),
        /// Additional environment variables. PATH, LANG, HOME, USER, LOGNAME and SHELL are set.
        env: Vec<(String, Template)> = may(Want::Map(&Want::Template)),
    }
}

/// A `script` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ScriptStep {
    /// The name of a [built-in script](crate::scripts), or the path of the playbook's own.
    pub script: String,
    /// The hash of its text. It makes the text part of the playbook's digest.
    pub sha256: Digest,
    /// Its arguments.
    pub args: Vec<Template>,
    /// Additional environment variables.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<(String, Template)>,
    /// The text of the playbook's own script. It is not a template.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}

impl From<Written> for Action {
    fn from(Written { script, args, env }: Written) -> Self {
        Self::Script(ScriptStep {
            script,
            sha256: Digest::ZERO,
            args,
            env,
            text: None,
        })
    }
}

impl ScriptStep {
    /// Completes the step with its script, which is in another part of the document or built in.
    pub(crate) fn load(&mut self, root: &Node) -> Result<(), String> {
        self.text = own::text_in(root, &self.script).map(str::to_owned);
        self.sha256 = Digest::of(required(self.code(), "script")?.as_bytes());
        Ok(())
    }

    /// Returns the text that runs.
    pub fn code(&self) -> Option<&str> {
        self.text.as_deref().or(scripts::text(&self.script))
    }

    /// Returns the program that runs the script, and its argument from the `#!` line.
    pub fn interpreter(&self) -> (&str, Option<&str>) {
        own::interpreter(self.code().unwrap_or_default())
    }
}

impl StepType for ScriptStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Measured)
            .payload(Use::Code, &self.args)
            .payload(Use::Code, self.env.iter().map(|(_, value)| value))
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Unknown
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        let text = self.code().unwrap_or_default();
        let code = Vec::from_iter(text.lines().filter(|l| !l.trim_start().starts_with('#')));
        let code = code.join("\n");
        let mut effects = commands::like(&["sh", "-c", &code]);
        if self.text.is_some() {
            // This also finds commands in continued lines, subshells, `case` arms and lists of arguments.
            let flat = code.replace("\\\n", " ").replace(['[', ']', ','], " ");
            let mut more = commands::like(&["sh", "-c", &flat.replace(['(', ')', '`'], ";")]);
            more.retain(|effect| !effects.contains(effect));
            effects.extend(more);
        }
        commands::as_change(effects)
    }

    fn programs(&self, _: &Env) -> Vec<String> {
        let has_path = self.env.iter().any(|(name, _)| name == "PATH");
        match self.interpreter() {
            ("/bin/sh", _) => vec![],
            ("/usr/bin/env", Some(name)) if !has_path && !name.starts_with('-') => {
                vec![name.into()]
            }
            (program, _) => vec![program.into()],
        }
    }

    fn paths(&self) -> Vec<(&Template, Access)> {
        Access::Argument.to(&self.args)
    }

    fn runs_a_script(&self, _: &Env) -> bool {
        true
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Description
    }
}

fn check(section: &str, node: &Node, root: &Node, findings: &mut Findings) {
    if !matches!(section, "steps" | "rollback") {
        let instead = "move it to `steps`; use facts or a read-only step type here";
        findings.error(
            node.at,
            format!("a script cannot run in `{section}`"),
            instead,
        );
    }
    match node.get("script").map(|key| (key, node.word("script"))) {
        Some((key, name)) if own::is_path(name) => check_own(key, name, root, findings),
        Some((key, name)) if scripts::text(name).is_none() => {
            let instead = match nearest(name, SCRIPTS.iter().map(|(name, _)| *name)) {
                Some(near) => format!("did you mean `{near}`?"),
                None => format!("to run your own, write its path: `{name}.sh` or `./{name}`"),
            };
            findings.error(
                key.at,
                format!("`{name}` is not a built-in script"),
                instead,
            );
        }
        _ => {}
    }
    for argument in node.list("args") {
        super::command::check_argument(argument, false, root, findings);
    }
}

fn check_own(key: &Node, name: &str, root: &Node, findings: &mut Findings) {
    let Some(text) = own::text_in(root, name) else {
        let instead =
            "add it under `scripts:`, or use `hale playbook publish`, which adds the file";
        return findings.error(
            key.at,
            format!("the text of the script `{name}` is missing"),
            instead,
        );
    };
    if let Err(error) = own::check_path(name).and_then(|()| own::check_text(text)) {
        error.report(key, findings);
    } else if !text.starts_with("#!") {
        findings.warning(
            key.at,
            format!("the first line of `{name}` is not `#!`, so it runs in /bin/sh, which may not be Bash"),
            own::ScriptError::Interpreter.fix(),
        );
    }
}
