//! `services`: starts or restarts services by their names, whatever runs them.

use super::prelude::*;
use crate::effects::Target;
use hale_model::ServiceName;
use hale_model::learned::{self, Verb};

pub(super) const DEFINITION: Definition = Definition::of::<ServicesStep>(Probing::Forbidden);

/// The most services that one step names.
const MAX_SERVICES: usize = 16;

fields! {
    /// Starts, restarts or reloads services of this host in order, each through its unit, its
    /// `restart_command` or its container. Result: `{count}`.
    pub struct ServicesStep {
        /// The operation.
        operation: ServicesOperation = must(ServicesOperation::WANT),
        /// The name of a service, or a `${…}` that is a list of at most 16.
        names: Template = must(Want::Template),
    }
}

keywords! {
    /// The operation of a `services` step.
    pub enum ServicesOperation {
        /// Starts those that do not run.
        Start = "start",
        /// Stops and starts each.
        Restart = "restart",
        /// The same, and kills a unit whose shutdown makes no progress.
        ForceRestart = "force_restart",
        /// Reloads the unit of each.
        Reload = "reload",
        /// Takes the operation from each item, as in `restart unbound`. An item may also name a unit.
        AsListed = "as_listed",
    }
}

impl ServicesStep {
    /// Returns each service with its operation, unless `names` has no value or is not a short list of names.
    pub fn services(&self, env: &Env) -> Option<Vec<(ServicesOperation, ServiceName)>> {
        let value = self.names.render(env).ok()?;
        let names = value
            .as_array()
            .map_or(std::slice::from_ref(&value), Vec::as_slice);
        (names.len() <= MAX_SERVICES).then_some(())?;
        names.iter().map(|name| self.item(name.as_str()?)).collect()
    }

    fn item(&self, text: &str) -> Option<(ServicesOperation, ServiceName)> {
        if self.operation != ServicesOperation::AsListed {
            return Some((self.operation, text.parse().ok()?));
        }
        let action = learned::Action::parse(text)?;
        let operation = match action.verb {
            Verb::Start => ServicesOperation::Start,
            Verb::Restart => ServicesOperation::Restart,
            Verb::Reload => ServicesOperation::Reload,
        };
        Some((operation, action.target))
    }

    /// Returns whether an item stands for a unit, and not for a service.
    pub fn is_unit(&self, name: &ServiceName) -> bool {
        self.operation == ServicesOperation::AsListed && learned::is_unit(name.as_str())
    }
}

impl StepType for ServicesStep {
    fn flow(&self) -> Flow<'_> {
        // A name selects a configured command, so a scoped caller must not choose it.
        Flow::new(Output::Measured).input(Use::Code, [&self.names])
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Unknown
    }

    fn effects(&self, env: &Env) -> Vec<Effect> {
        // A reload can end a service too, so it gets the guards of a restart.
        let effect = |operation, target| match operation {
            ServicesOperation::Start => Effect::Start(target),
            _ => Effect::Restart(target),
        };
        let Some(services) = self.services(env) else {
            return vec![effect(self.operation, Target::Unknown)];
        };

        let own = env.get("service").and_then(|own| own["name"].as_str());
        let target = |name: ServiceName| match own == Some(name.as_str()) {
            true => Target::Service,
            false if self.is_unit(&name) => Target::Unit(name.into()),
            false => Target::Watched(name),
        };
        let services = services.into_iter();
        services
            .map(|(operation, name)| effect(operation, target(name)))
            .collect()
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Description
    }
}
