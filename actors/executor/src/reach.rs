//! Decides whether a run stays within one service or concerns the whole host. Scopes, policies and
//! leases follow the result. It comes from the playbook, its parameters and the configuration alone,
//! because a caller must be authorized before anything on the host is read.

mod ownership;
mod parameters;
#[cfg(test)]
mod tests;

pub use hale_playbooks::flow::Use;
pub use parameters::uses;

use crate::config::ExecutorConfig;
use hale_host::Clients;
use hale_model::ServiceName;
use hale_playbooks::effects::{Effect, Target};
use hale_playbooks::facts::FACTS;
use hale_playbooks::flow;
use hale_playbooks::steps::file::path::PathOperation;
use hale_playbooks::steps::inspect::Source;
use hale_playbooks::steps::service::Control;
use hale_playbooks::steps::{Server, Subject};
use hale_playbooks::{Action, Env, Playbook, ScopeKind, Step, Template, settle, target_settings};
use ownership::Owner;
use serde_json::Value;
use std::collections::BTreeMap;

/// How far a manual run reaches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reach {
    /// The parameters that the caller set and that have the use [`Use::Code`].
    pub code: Vec<String>,
    /// The reason why the run concerns the whole host, unless it stays within its service.
    pub beyond_service: Option<String>,
}

/// A planned run on a host.
pub(crate) struct Survey<'a> {
    pub(crate) playbook: &'a Playbook,
    pub(crate) env: &'a Env,
    pub(crate) service: Option<&'a ServiceName>,
    pub(crate) config: &'a ExecutorConfig,
    pub(crate) clients: &'a Clients,
}

/// The error says what lies outside the service.
type Within = Result<(), String>;

impl<'a> Survey<'a> {
    /// Returns the reach of a run for which a caller gave these parameters.
    pub(crate) fn reach(&self, given: &BTreeMap<String, Value>) -> Reach {
        let uses = uses(self.playbook);
        let mut chosen = uses.clone();
        chosen.retain(|name, _| self.is_chosen(name, given));
        let code = chosen.iter().filter(|(_, used)| **used == Use::Code);
        Reach {
            code: code.map(|(name, _)| (*name).to_owned()).collect(),
            beyond_service: self.check(&uses, &chosen).err(),
        }
    }

    /// Returns the other service whose unit the caller chose with a parameter.
    pub(crate) fn redirected_to(&self, given: &BTreeMap<String, Value>) -> Option<ServiceName> {
        let mut units = uses(self.playbook);
        units.retain(|name, used| *used == Use::Unit && self.is_chosen(name, given));
        let unit = self.param(units.keys().next()?).as_str()?;
        let is_own = self.owner().is_some_and(|owner| owner.has_unit(unit));
        let other = Owner::all(&self.config.services).find(|owner| owner.has_unit(unit));
        // A policy may name a service that this host does not configure.
        let is_unrelated = self
            .owner()
            .is_none_or(|owner| owner.setting("unit").is_some());
        let namesake = || {
            crate::guards::stem(unit)
                .parse()
                .ok()
                .filter(|_| is_unrelated)
        };
        other
            .map(|owner| owner.name.clone())
            .or_else(namesake)
            .filter(|_| !is_own)
    }

    /// Returns whether the run is known to change a unit, path or database of another service.
    pub(crate) fn changes_another_service(&self) -> bool {
        let Some(owner) = self.owner() else {
            return false;
        };
        let is_foreign =
            |unit: &String| !owner.has_unit(unit) && owner.others().any(|o| o.has_unit(unit));
        flow::changes(self.playbook).any(|step| {
            let mut paths = paths(step).into_iter().flat_map(|path| self.texts(path));
            units(step, self.env).iter().any(is_foreign)
                || paths.any(|path| owner.rival_for(&path).is_some())
                || self.is_own_server(step) == Some(false)
        })
    }

    fn owner(&self) -> Option<Owner<'a>> {
        let services = &self.config.services;
        self.service.map(|name| Owner { name, services })
    }

    fn param(&self, name: &str) -> &Value {
        self.env
            .get("params")
            .map_or(&Value::Null, |all| &all[name])
    }

    /// Returns whether the caller gave a parameter another value than it would have had anyway.
    fn is_chosen(&self, name: &str, given: &BTreeMap<String, Value>) -> bool {
        let mut others = given.clone();
        if others.remove(name).is_none() {
            return false;
        }
        let mut env = self.env.clone();
        env.retain(|variable, _| variable != "params" && variable != "target");
        let usual = settle(self.playbook, &env, &others).unwrap_or_default();
        usual.get(name) != Some(self.param(name))
    }

    fn check(&self, uses: &BTreeMap<&str, Use>, chosen: &BTreeMap<&str, Use>) -> Within {
        let playbook = self.playbook;
        let owner = self.owner().ok_or("the run names no service")?;
        let (name, service) = (&playbook.name, owner.name);
        let is_subject = owner.is_subject_of(playbook);
        if !playbook.services.is_empty() && !owner.is_listed_by(playbook) {
            return Err(format!(
                "{name} is for {}, not for {service}",
                playbook.services.join(", ")
            ));
        }
        if playbook.scope != ScopeKind::Service && !is_subject {
            return Err(format!("{name} leases more than one service"));
        }
        for (name, used) in uses {
            let mut texts = texts_of(self.param(name));
            let is_within = match (used, chosen.contains_key(name)) {
                (Use::Value, _) => true,
                (_, false) => {
                    texts.retain(|text| text.starts_with('/'));
                    is_subject || texts.iter().all(|path| owner.has_path(path))
                }
                (Use::Code | Use::Target, true) => false,
                // An empty value often selects a default that spans the host.
                (_, true) if texts.is_empty() => false,
                (Use::Unit, true) => texts.iter().all(|unit| owner.has_unit(unit)),
                (Use::Path, true) => texts.iter().all(|path| owner.has_path(path)),
            };
            if !is_within {
                return Err(format!(
                    "parameter `{name}` is not limited to the unit and paths of {service}"
                ));
            }
        }
        // A playbook's author vouches for its own targets, not for those that a caller steers.
        let is_subject = is_subject && chosen.values().all(|used| *used == Use::Value);
        let boundary = Boundary {
            survey: self,
            owner,
            is_subject,
        };
        if let Some(unit) = target_settings(self.env)
            .get("unit")
            .and_then(Value::as_str)
        {
            boundary
                .unit(unit)
                .map_err(|what| format!("its target is {what}"))?;
        }
        flow::changes(playbook).try_for_each(|step| {
            let outside = |what| format!("step `{}` acts on {what}", step.name);
            boundary.step(step).map_err(outside)
        })
    }

    /// Returns a template's values, or none if it has no value yet.
    fn texts(&self, template: &Template) -> Vec<String> {
        template
            .render(self.env)
            .map_or(vec![], |value| texts_of(&value))
    }

    /// Returns whether the database server of a step is the run's service, if that is known.
    fn is_own_server(&self, step: &Step) -> Option<bool> {
        let target = || crate::facts::target(self.env);
        let Subject::Database(server) = step.action.subject() else {
            return None;
        };
        match server {
            Server::Mysql => Some(self.clients.mysql(&target())?.is_target),
            Server::Redis => Some(self.clients.redis(&target())?.is_target),
            Server::LocalPostgres(_) => None,
            Server::Postgres(database) => {
                let name = database.map(|name| name.render_text(self.env));
                let name = name.transpose().ok()?;
                let name = self.clients.postgres.choose(name.as_deref(), self.service);
                let owner = self.config.databases.get(name.ok()?)?.service.as_ref()?;
                Some(Some(owner) == self.service)
            }
        }
    }
}

/// Compares the targets of steps with one service.
struct Boundary<'a> {
    survey: &'a Survey<'a>,
    owner: Owner<'a>,
    /// Whether the playbook was written for this service, so that what it finds is the service's.
    is_subject: bool,
}

impl Boundary<'_> {
    fn step(&self, step: &Step) -> Within {
        let env = self.survey.env;
        match step.action.subject() {
            Subject::Unit(unit) => self.named_unit(unit),
            // The target's unit has been checked, and its commands come from the configuration.
            Subject::Service(service) => service.unit.iter().try_for_each(|u| self.named_unit(u)),
            Subject::Files(_) | Subject::Paths(_) => paths(step)
                .into_iter()
                .try_for_each(|path| self.named_path(path)),
            Subject::Processes(matching) => match (&matching.pid_file, &matching.pid) {
                (Some(file), _) if !matching.parent => self.named_path(file),
                (_, Some(pid)) if !matching.parent && is_about_the_target(pid) => Ok(()),
                _ => self.unknown("processes that it selects on the host"),
            },
            Subject::Database(_) => match self.survey.is_own_server(step) {
                Some(true) if self.survey.playbook.services.is_empty() => Ok(()),
                Some(false) => Err("the database of another service".into()),
                _ => self.unknown("a database that may be another service's"),
            },
            // Other services may read the same files.
            Subject::Snapshot(_) => self.unknown("paths that its checks find"),
            Subject::Host => Err("the kernel, the network or a mount".into()),
            Subject::Nothing => Ok(()),
            Subject::Unknown => {
                units(step, env)
                    .iter()
                    .try_for_each(|unit| self.unit(unit))?;
                self.command(step)
            }
        }
    }

    /// Checks a program or request. Where its arguments show no target, the scope that the
    /// playbook's author declared stands.
    fn command(&self, step: &Step) -> Within {
        let mut arguments = step.action.templates();
        arguments.retain(|argument| !is_about_the_target(argument));
        let is_found = arguments.iter().any(|argument| is_measured(argument));
        for effect in step.effects(self.survey.env) {
            match crate::guards::target_of(&effect) {
                Some(Target::Unit(_) | Target::Service) => {}
                Some(Target::Unknown) if is_found => return Err("what its checks find".into()),
                _ if effect == Effect::Reconfigure => self.unknown("the host's configuration")?,
                _ => self.unknown("something other than the service's unit")?,
            }
        }
        match is_found || !self.survey.playbook.services.is_empty() {
            true => self.unknown("something that is not known in advance"),
            false => Ok(()),
        }
    }

    fn unknown(&self, what: &str) -> Within {
        self.is_subject.then_some(()).ok_or_else(|| what.to_owned())
    }

    fn unit(&self, unit: &str) -> Within {
        let is_shared = self.owner.others().any(|other| other.has_unit(unit));
        let is_namesake = self.is_subject && crate::guards::stem(unit) == self.owner.name.as_str();
        match (self.owner.has_unit(unit) || is_namesake, is_shared) {
            (true, false) => Ok(()),
            (true, true) => Err(format!("{unit}, which another service has too")),
            (false, false) => Err(format!("{unit}, which no service in the configuration has")),
            (false, true) => Err(format!(
                "{unit}, which is not the unit of {}",
                self.owner.name
            )),
        }
    }

    fn named_unit(&self, unit: &Template) -> Within {
        match is_measured(unit) {
            true if is_about_the_target(unit) => Ok(()),
            true => Err("a unit that its checks find".into()),
            false => self
                .survey
                .texts(unit)
                .iter()
                .try_for_each(|u| self.unit(u)),
        }
    }

    fn path(&self, path: &str) -> Within {
        match self.owner.rival_for(path) {
            Some(other) => Err(format!("{path}, which holds files of {other}")),
            None if self.owner.has_path(path) => Ok(()),
            None => self.unknown(&format!(
                "{path}, which is not a path of {}",
                self.owner.name
            )),
        }
    }

    /// Checks a path, or else the directories in which checks and facts search for it.
    fn named_path(&self, path: &Template) -> Within {
        let Survey { playbook, env, .. } = self.survey;
        let known = |path| {
            self.survey
                .texts(path)
                .iter()
                .try_for_each(|p| self.path(p))
        };
        if !is_measured(path) {
            return known(path);
        }
        let settings = target_settings(env);
        let directory = settings.get("path").and_then(Value::as_str);
        let reads = flow::of_template(path);
        reads
            .iter()
            .filter(|read| flow::is_measured(read))
            .try_for_each(|read| {
                let lists_logs = ["log_files", "old_logs"]
                    .iter()
                    .any(|fact| flow::names(read, FACTS, fact));
                let source = flow::all_steps(playbook).find(|step| flow::is_result_of(read, step));
                if lists_logs && let Some(directory) = directory {
                    self.path(directory)
                } else if let Some(Action::Inspect(listing)) = source.map(|step| &step.action)
                    && listing.source == Source::Files
                    && !listing.path.iter().any(is_measured)
                {
                    listing.path.iter().try_for_each(known)
                } else {
                    self.unknown("paths that its checks find")
                }
            })
    }
}

/// Returns the units that a step changes, as far as they are known in `env`.
pub(crate) fn units(step: &Step, env: &Env) -> Vec<String> {
    match step.action.subject() {
        Subject::Unit(unit) => return Vec::from_iter(unit.render_text(env)),
        Subject::Service(service) => {
            if let Ok(Control::Unit(unit)) = service.control(env) {
                return vec![unit];
            }
        }
        _ => {}
    }
    let unit = |effect: &Effect| match crate::guards::target_of(effect)? {
        Target::Unit(unit) => Some(unit.clone()),
        _ => None,
    };
    step.effects(env).iter().filter_map(unit).collect()
}

/// Returns the paths that a `file` step changes or copies.
fn paths(step: &Step) -> Vec<&Template> {
    match step.action.subject() {
        Subject::Files(files) => vec![&files.path],
        Subject::Paths(change) => match &change.operation {
            PathOperation::Copy { source, .. } => source.iter().chain([&change.path]).collect(),
            _ => vec![&change.path],
        },
        _ => vec![],
    }
}

fn is_measured(template: &Template) -> bool {
    flow::of_template(template)
        .iter()
        .any(|read| flow::is_measured(read))
}

/// Returns whether a template reads only the name or the main process of the target's unit.
fn is_about_the_target(template: &Template) -> bool {
    let reads = flow::of_template(template);
    let is_own = |read: &Vec<String>| {
        matches!(
            read.join(".").as_str(),
            "facts.unit.name" | "facts.unit.main_pid" | "facts.process.main_pid"
        )
    };
    !reads.is_empty() && reads.iter().all(is_own)
}

fn texts_of(value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => items.iter().flat_map(texts_of).collect(),
        Value::String(text) => vec![text.clone()],
        other => vec![other.to_string()],
    }
}
