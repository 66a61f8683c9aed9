//! `command`: runs a program. The lint rules here apply to the command lines of other types too.

use super::prelude::*;
use crate::requirements;

pub(super) const DEFINITION: Definition =
    Definition::of::<CommandStep>(Probing::Allowed).with(check);

/// Programs that take a script as an argument, which would bypass the ban on shell strings.
const SHELLS: [&str; 8] = ["sh", "bash", "dash", "zsh", "ksh", "ash", "fish", "busybox"];

fields! {
    /// Runs a program without a shell. Result: `{exit, stdout, stderr}`.
    pub struct CommandStep {
        /// The program and its arguments, one per element. An element that is a single `${…}` with
        /// a list value expands to several arguments.
        argv: Vec<Template> = must(Want::List(&Want::Template)),
        /// Exit codes that mean success. Default 0.
        expect_exit: Vec<i32> = may(Want::OneOrMore(&Want::Whole(0, 255))) or vec![0],
        /// The working directory.
        cwd: Option<Template> = may(Want::Template),
        /// Additional environment variables. Only PATH, LANG and HOME are inherited.
        env: Vec<(String, Template)> = may(Want::Map(&Want::Template)),
        /// The standard input, at most 64 KiB. A single `${…}` with a list value gives one line per
        /// item. Default: empty.
        #[serde(skip_serializing_if = "Option::is_none")]
        stdin: Option<Template> = may(Want::Template),
    }
}

impl StepType for CommandStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Program(&self.argv))
            .payload(Use::Code, &self.argv)
            .payload(Use::Code, self.cwd.iter().chain(&self.stdin))
            .payload(Use::Code, self.env.iter().map(|(_, value)| value))
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Unknown
    }

    fn effects(&self, env: &Env) -> Vec<Effect> {
        let (argv, stdin) = (&self.argv, self.stdin.as_ref());
        let mut line: Vec<String> = argv.iter().flat_map(|a| words(a, env)).collect();
        if line.first().is_some_and(|program| program == "xargs") {
            let input = stdin.map(|stdin| words(stdin, env)).unwrap_or_default();
            line.extend(input.iter().flat_map(|text| commands::split(text)));
        }
        let mut effects = commands::effects(&line);
        let reads = |fact: &str| argv.iter().any(|a| a.as_str().contains(fact));
        if reads("service.restart_command") {
            effects.push(Effect::Restart(Target::Service));
        } else if reads("_restart_command") && effects.is_empty() {
            effects.push(Effect::Restart(Target::Unknown));
        }
        effects
    }

    fn paths(&self) -> Vec<(&Template, Access)> {
        Access::Argument.to(&self.argv)
    }

    fn programs(&self, env: &Env) -> Vec<String> {
        if self.env.iter().any(|(name, _)| name == "PATH") {
            return vec![];
        }
        requirements::of_command(&self.argv, &self.expect_exit, env)
    }

    fn runs_a_script(&self, env: &Env) -> bool {
        let program = self.argv.iter().flat_map(|a| words(a, env)).next();
        program.is_some_and(|path| commands::is_opaque(&path))
    }

    fn is_reload(&self) -> bool {
        matches!(
            as_written(&self.argv)[..],
            ["systemctl", "reload", ..]
                | ["service" | "invoke-rc.d", _, "reload"]
                | ["nginx", .., "-s", "reload"]
                | ["apachectl" | "apache2ctl", .., "graceful"]
                | ["${service.reload_command}"]
        )
    }

    fn is_repeatable(&self, _: &Env) -> bool {
        self.is_reload()
            || matches!(
                as_written(&self.argv)[..],
                ["systemctl", "daemon-reload"] | ["${service.restart_command}"]
            )
    }
}

/// Returns a command's words as written, without the program's directory.
fn as_written(argv: &[Template]) -> Vec<&str> {
    let mut words: Vec<&str> = argv.iter().map(Template::as_str).collect();
    if let Some(program) = words.first_mut() {
        *program = program.rsplit('/').next().unwrap_or(program);
    }
    words
}

fn check(_: &str, node: &Node, root: &Node, findings: &mut Findings) {
    if let Some(argv) = node.get("argv") {
        check_line(argv, root, findings);
    }
}

pub(super) fn check_line(argv: &Node, root: &Node, findings: &mut Findings) {
    let items = argv.items();
    let Some(first) = items.first() else {
        findings.error(
            argv.at,
            "`argv` is empty",
            "use `argv: [PROGRAM, ARGUMENT, …]`",
        );
        return;
    };
    let words: Vec<&str> = items.iter().map(|n| n.text().unwrap_or_default()).collect();
    let program = |w: &str| SHELLS.contains(&w.rsplit('/').next().unwrap_or(w));
    let scripted = |w: &str| w.starts_with('-') && !w.starts_with("--") && w.contains('c');
    let shell = words.iter().position(|w| program(w));
    if shell.is_some_and(|at| words[at + 1..].iter().any(|w| scripted(w))) {
        let instead = "put the program and each argument in its own element; for more, use several steps or \
         the `file` and `process` types";
        findings.error(first.at, "shell command strings are not allowed", instead);
    } else if words[0].contains(' ') && !words[0].contains("${") {
        let instead = format!(
            "use `argv: [{}]`",
            words[0].split_whitespace().collect::<Vec<_>>().join(", ")
        );
        findings.error(
            first.at,
            "the program and its arguments are in one element",
            instead,
        );
    }
    for (index, item) in items.iter().enumerate() {
        check_argument(item, index == 0, root, findings);
    }
}

pub(super) fn check_argument(item: &Node, is_program: bool, root: &Node, findings: &mut Findings) {
    let Some(Ok(template)) = item.text().map(Template::parse) else {
        return;
    };
    for expression in template.expressions() {
        let Ok(expr) = Expr::parse(expression) else {
            continue;
        };
        if is_program {
            check_program(item, &expr, findings);
        }
        check_value(item, &template, &expr, root, findings);
    }
}

/// Checks that the program comes from the playbook or the configuration, not from observed data.
fn check_program(item: &Node, expr: &Expr, findings: &mut Findings) {
    if expr.paths().iter().any(|p| p[0] != "service") {
        let instead =
            "use a literal program name, or a configured one such as `${service.restart_command}`";
        findings.error(item.at, "the program is chosen at run time", instead);
    }
}

/// Checks that a list is an element of its own, and that incident data is validated.
fn check_value(
    item: &Node,
    template: &Template,
    expr: &Expr,
    root: &Node,
    findings: &mut Findings,
) {
    for path in expr
        .paths()
        .iter()
        .filter(|p| p[0] == "params" && p.len() == 2)
    {
        let kind = root
            .get("parameters")
            .and_then(|p| p.get(&path[1]))
            .and_then(|p| p.get("type"));
        let is_list = kind.and_then(Node::text) == Some("text_list");
        if is_list && !(template.is_single() && expr.as_str() == format!("params.{}", path[1])) {
            let instead = format!("use `- ${{params.{}}}` as a separate element", path[1]);
            findings.error(
                item.at,
                format!(
                    "list parameter `{}` cannot be embedded in a string",
                    path[1]
                ),
                instead,
            );
        }
    }
    // These fields come from Hale or its configuration. All others come from outside.
    let is_trusted = |p: &[String]| {
        ["id", "host", "environment", "service", "severity"]
            .iter()
            .any(|n| p.get(1).is_some_and(|m| m == n))
    };
    if expr
        .paths()
        .iter()
        .any(|p| p[0] == "incident" && !is_trusted(p))
    {
        let instead = "make it a parameter with `from:` and a `pattern:` or `one_of:`";
        findings.warning(
            item.at,
            "incident data is used as an argument without validation",
            instead,
        );
    }
}
