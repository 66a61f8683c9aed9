//! A builder of YAML playbooks for tests.

use super::scratch::Scratch;
use std::fmt::Write;

/// A playbook for the failing health check of one service.
#[derive(Debug, Clone)]
pub struct Playbook {
    /// The playbook's name.
    pub name: String,
    service: String,
    idempotent: bool,
    impact: &'static str,
    version: &'static str,
    scope: String,
    sections: [(&'static str, Vec<String>); 5],
}

/// Returns a check or step that runs a program.
pub fn command(name: &str, argv: &[&str]) -> String {
    let argv: Vec<String> = argv.iter().map(|a| format!("{a:?}")).collect();
    format!(
        "name: {name}\ntype: command\nargv: [{}]\ntimeout: 10s",
        argv.join(", ")
    )
}

/// Returns a check that passes if `condition` is true.
pub fn check(name: &str, condition: &str) -> String {
    format!("name: {name}\ntype: condition\ncondition: {condition:?}")
}

impl Playbook {
    /// Creates an empty playbook that may run unattended.
    pub fn of(name: &str, service: &str) -> Self {
        let sections = [
            "pre_execution_checks",
            "steps",
            "verification",
            "rollback",
            "diagnose",
        ];
        Self {
            name: name.to_owned(),
            service: service.to_owned(),
            idempotent: true,
            impact: "routine",
            version: "1.0.0",
            scope: "service".into(),
            sections: sections.map(|s| (s, vec![])),
        }
    }

    /// Marks the playbook as not idempotent, so that it always needs approval.
    pub fn not_idempotent(mut self) -> Self {
        self.idempotent = false;
        self
    }

    /// Gives it the impact `change` instead of `routine`.
    pub fn change(mut self) -> Self {
        self.impact = "change";
        self
    }

    /// Sets the version.
    pub fn version(mut self, version: &'static str) -> Self {
        self.version = version;
        self
    }

    /// Sets the lease scope, which defaults to the service on its host. `custom:NAME` is
    /// cluster-wide.
    pub fn scope(mut self, scope: &str) -> Self {
        scope.clone_into(&mut self.scope);
        self
    }

    fn add(mut self, section: usize, step: String) -> Self {
        self.sections[section].1.push(step);
        self
    }

    /// Adds a pre-check.
    pub fn pre_check(self, step: impl Into<String>) -> Self {
        self.add(0, step.into())
    }

    /// Adds a step.
    pub fn step(self, step: impl Into<String>) -> Self {
        self.add(1, step.into())
    }

    /// Adds a verification.
    pub fn verify(self, step: impl Into<String>) -> Self {
        self.add(2, step.into())
    }

    /// Adds a rollback step.
    pub fn undo(self, step: impl Into<String>) -> Self {
        self.add(3, step.into())
    }

    /// Adds a probe.
    pub fn probe(self, step: impl Into<String>) -> Self {
        self.add(4, step.into())
    }

    /// Renders the playbook as YAML.
    pub fn yaml(&self) -> String {
        let Self {
            name,
            service,
            idempotent,
            impact,
            version,
            scope,
            sections,
        } = self;
        let mut text = format!(
            "metadata:\n  name: {name}\n  version: \"{version}\"\n  \
             description: >-\n    {service} health check down: the health check of {service} fails, \
             {service} answers 503 and serves nobody. Brings {service} back.\n  \
             impact: {impact}\n  idempotent: {idempotent}\n  services: [{service}]\n  \
             signature:\n    series: [{{metric: health.up, direction: below}}]\n    \
             logs: [\"health check .* of {service} fails\"]\n  scope: {scope}\n  max_duration: 60s\n"
        );
        for (section, steps) in sections.iter().filter(|(_, s)| !s.is_empty()) {
            writeln!(text, "{section}:").ok();
            for step in steps {
                writeln!(text, "  - {}", step.replace('\n', "\n    ")).ok();
            }
        }
        if sections[3].1.is_empty() {
            text.push_str("no_rollback_reason: it only writes into a scratch directory\n");
        }
        text
    }

    /// Writes the playbook to the test's `playbooks` directory.
    pub fn write(&self, scratch: &Scratch) {
        scratch.write(&format!("playbooks/{}.yaml", self.name), self.yaml());
    }
}
