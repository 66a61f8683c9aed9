//! `script`: runs a built-in shell script.

use super::prelude::*;
use crate::finding::nearest;
use crate::scripts::{self, SCRIPTS};
use hale_model::Digest;

pub(super) const DEFINITION: Definition = Definition::of::<Written>(Probing::Allowed).with(check);

fields! {
    /// Runs a built-in shell script, and makes the step a change. Result: `{exit, stdout, stderr}`.
    struct Written {
        /// The script's name, without `.sh`.
        script: String = must(Want::Text(100)),
        /// Its arguments, as in a command's `argv`.
        args: Vec<Template> = may(Want::List(&Want::Template)),
    }
}

/// A `script` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ScriptStep {
    /// The name of a [built-in script](crate::scripts).
    pub script: String,
    /// The hash of its text. It makes the text part of the playbook's digest.
    pub sha256: Digest,
    /// Its arguments.
    pub args: Vec<Template>,
}

impl TryFrom<Written> for Action {
    type Error = String;

    fn try_from(Written { script, args }: Written) -> Result<Self, String> {
        let sha256 = Digest::of(required(scripts::text(&script), "script")?.as_bytes());
        Ok(Self::Script(ScriptStep {
            script,
            sha256,
            args,
        }))
    }
}

impl StepType for ScriptStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Measured).payload(Use::Code, &self.args)
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Unknown
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        let text = scripts::text(&self.script).unwrap_or_default();
        let code = Vec::from_iter(text.lines().filter(|l| !l.trim_start().starts_with('#')));
        commands::as_change(commands::like(&["sh", "-c", &code.join("\n")]))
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
    let name = node.word("script");
    if let Some(key) = node.get("script").filter(|_| scripts::text(name).is_none()) {
        let instead = match nearest(name, SCRIPTS.iter().map(|(name, _)| *name)) {
            Some(near) => format!("did you mean `{near}`?"),
            None => {
                "to run your own script, install it on the host and use a `command` step".into()
            }
        };
        findings.error(
            key.at,
            format!("`{name}` is not a built-in script"),
            instead,
        );
    }
    for argument in node.list("args") {
        super::command::check_argument(argument, false, root, findings);
    }
}
