//! `service`: controls the target service, or tests its configuration.

use super::prelude::*;
use crate::requirements;
use hale_model::config_test::KnownTest;
use serde_json::Value;

pub(super) const DEFINITION: Definition =
    Definition::of::<ServiceStep>(Probing::Allowed).with(check);

fields! {
    /// Controls the target service through its unit or configured command. Result: `{method}`, with
    /// the fields of `systemd_unit` or `command`. For `test_config`: `{tested, valid, output}`.
    pub struct ServiceStep {
        /// The operation. `test_config` is read-only.
        operation: ServiceOperation = must(ServiceOperation::WANT),
        /// A unit to use instead of the target's.
        unit: Option<Template> = may(Want::Template),
        /// With `test_config`: the command that tests the configuration. If it is absent or empty:
        /// the service's `config_test`, or else the product's own test.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        argv: Vec<Template> = may(Want::OneOrMore(&Want::Template)),
    }
}

keywords! {
    /// The operation of a `service` step.
    pub enum ServiceOperation {
        /// Starts the service.
        Start = "start",
        /// Stops the service.
        Stop = "stop",
        /// Stops and starts the service.
        Restart = "restart",
        /// Reloads its configuration.
        Reload = "reload",
        /// Tests its configuration. This is read-only.
        TestConfig = "test_config",
    }
}

/// The means by which a `service` step controls its service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Control {
    /// A systemd unit.
    Unit(String),
    /// A configured command.
    Command(Vec<String>),
}

impl ServiceStep {
    /// Returns the unit, or else the configured command for the operation.
    ///
    /// # Errors
    /// If there is neither, or `unit` has no value.
    pub fn control(&self, env: &Env) -> Result<Control, String> {
        if let Some(unit) = unit_of(self.unit.as_ref(), env)? {
            return Ok(Control::Unit(unit));
        }
        self.command(env).map(Control::Command).ok_or_else(|| {
            let other = self.command_key().map(|key| format!(" or `{key}`"));
            let other = other.unwrap_or_default();
            format!("the service has no `unit`{other}; set it under `[services.NAME]`")
        })
    }

    /// Returns the configured command for the operation, unless the step is about another unit.
    pub fn command(&self, env: &Env) -> Option<Vec<String>> {
        let key = self.command_key()?;
        let settings = crate::target_settings(env);
        let command = settings.get(key)?;
        if self.unit.is_some() && !is_the_target(&unit_of(self.unit.as_ref(), env).ok()??, env) {
            return None;
        }
        let argv: Vec<String> = serde_json::from_value(command.clone()).ok()?;
        (!argv.is_empty()).then_some(argv)
    }

    fn command_key(&self) -> Option<&'static str> {
        match self.operation {
            ServiceOperation::Start | ServiceOperation::Restart => Some("restart_command"),
            ServiceOperation::Reload => Some("reload_command"),
            ServiceOperation::TestConfig => Some("config_test"),
            ServiceOperation::Stop => None,
        }
    }
}

/// Returns the unit that a step names, or else the target's.
///
/// # Errors
/// If the template has no value.
pub fn unit_of(named: Option<&Template>, env: &Env) -> Result<Option<String>, String> {
    if let Some(unit) = named {
        return unit.render_text(env).map(Some).map_err(|e| e.to_string());
    }
    let settings = crate::target_settings(env);
    let unit = settings.get("unit").and_then(Value::as_str);
    Ok(unit.filter(|unit| !unit.is_empty()).map(str::to_owned))
}

/// Returns whether a unit is the target's, so that the target's settings describe it.
pub fn is_the_target(unit: &str, env: &Env) -> bool {
    let own = unit_of(None, env).unwrap_or_default();
    own.is_some_and(|own| crate::facts::is_same_unit(&own, unit))
}

impl StepType for ServiceStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Measured)
            .input(Use::Unit, &self.unit)
            .input(Use::Code, &self.argv)
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Service(self).only_if(self.operation != ServiceOperation::TestConfig)
    }

    fn effects(&self, env: &Env) -> Vec<Effect> {
        let of_command = || commands::effects(&self.command(env).unwrap_or_default());
        let verb = match self.operation {
            ServiceOperation::TestConfig => {
                let line = self.argv.iter().flat_map(|argument| words(argument, env));
                return commands::effects(&Vec::from_iter(line));
            }
            ServiceOperation::Reload => return of_command(),
            ServiceOperation::Start => "start",
            ServiceOperation::Stop => "stop",
            ServiceOperation::Restart => "restart",
        };
        match self.control(env) {
            Ok(Control::Unit(unit)) => commands::on_unit(verb, &unit),
            // `restart_command` also serves to start the service.
            Ok(Control::Command(_)) => {
                [of_command(), vec![Effect::Restart(Target::Service)]].concat()
            }
            Err(_) => commands::on_unit(verb, ""),
        }
    }

    fn programs(&self, env: &Env) -> Vec<String> {
        if self.argv.len() > 1 {
            return requirements::of_command(&self.argv, &[0], env);
        }
        match (self.operation, self.control(env)) {
            // A reload falls back to `reload_command`, and a service need not have a test.
            (ServiceOperation::Reload | ServiceOperation::TestConfig, _) | (_, Err(_)) => vec![],
            (_, Ok(Control::Unit(_))) => vec!["systemctl".to_owned()],
            (_, Ok(Control::Command(argv))) => argv.into_iter().take(1).collect(),
        }
    }

    fn runs_a_script(&self, env: &Env) -> bool {
        let is_opaque = |argv: &[String]| argv.first().is_some_and(|p| commands::is_opaque(p));
        self.operation != ServiceOperation::TestConfig
            && matches!(self.control(env), Ok(Control::Command(argv)) if is_opaque(&argv))
    }

    fn is_reload(&self) -> bool {
        self.operation == ServiceOperation::Reload
    }

    fn is_repeatable(&self, env: &Env) -> bool {
        self.is_reload()
            || self.operation != ServiceOperation::TestConfig
                && matches!(self.control(env), Ok(Control::Command(_)))
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Description
    }
}

fn check(section: &str, node: &Node, root: &Node, findings: &mut Findings) {
    let Some(operation) = node.get("operation") else {
        return;
    };
    if operation.text() != Some("test_config") {
        rules::read_only(section, "control a service", operation.at, findings);
    }
    rules::only_with(node, "", "test_config", &["argv"], findings);
    let Some(argv) = node.get("argv") else { return };
    let words: Vec<&str> = argv.items().iter().filter_map(Node::text).collect();
    // `nginx -s` also sends a signal.
    let only_tests = KnownTest::of(&words).is_some() && !words.contains(&"-s");
    if section == DIAGNOSE && !only_tests {
        let instead = "remove `argv`, or move the step to `pre_execution_checks`";
        findings.error(argv.at, "a probe cannot choose the test command", instead);
    }
    match argv.text() {
        None => super::command::check_line(argv, root, findings),
        Some(text) if is_configured(text, root) => {}
        Some(_) => {
            let instead = "use a list, or one `${…}` that reads a parameter or a service setting";
            findings.error(argv.at, "the program is chosen at run time", instead);
        }
    }
}

/// Returns whether a template is one expression whose value only the operator can influence.
fn is_configured(text: &str, root: &Node) -> bool {
    let paths = |source: &str| Expr::parse(source).map(|e| e.paths()).unwrap_or_default();
    let is_setting = |path: &Vec<String>| match path.as_slice() {
        [group, name, ..] if group == "params" => {
            let parameter = root.get("parameters").and_then(|all| all.get(name));
            let from = parameter.map_or("", |parameter| parameter.word("from"));
            paths(from).iter().all(|path| path[0] == "service")
        }
        path => path[0] == "service",
    };
    Template::parse(text).is_ok_and(|template| {
        let mut expressions = template.expressions().into_iter();
        template.is_single() && expressions.all(|source| paths(source).iter().all(is_setting))
    })
}
