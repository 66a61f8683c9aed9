//! What was started, restarted or reloaded on the host during an outage, and the commands that people ran.

use super::Facts;
use hale_host::manager::Managed;
use hale_host::unit::attribution;
use hale_host::unit::jobs::{self, Job};
use hale_host::{ReadError, systemd, time, tool};
use hale_model::learned::{self, Act, Action, SudoCommand, Verb};
use hale_model::{ServiceName, Timestamp};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

const MAX_COMMANDS: usize = 20;
/// How long after its command a job may end: the default timeouts of a stop and a start.
const MAX_JOB_TIME: Duration = Duration::from_secs(180);
/// The units that every login starts, and the node's own.
const IGNORED_UNITS: [&str; 3] = ["user@", "user-runtime-dir@", "hale.service"];

/// Returns the acts and the last `sudo` commands since a time, each oldest first.
///
/// # Errors
/// If the journal or the state of a unit cannot be read.
pub async fn since(
    facts: &Facts,
    began_at: Timestamp,
) -> Result<(Vec<Act>, Vec<SudoCommand>), ReadError> {
    let names = facts.resources.clients.settings.services.keys();
    let services = Vec::from_iter(names.filter_map(|name| Some((name, facts.of_service(name)?))));

    let mut units = BTreeMap::new();
    let mut acts = vec![];
    for (name, service) in &services {
        if let Some(Managed::Unit(unit)) = Managed::with_manager(service.target()) {
            units.insert(unit, *name);
        } else if let Some(at) = Box::pin(last_start(service, facts)).await {
            let action = Action {
                verb: Verb::Restart,
                target: (*name).clone(),
            };
            acts.push(Act {
                action,
                at,
                by: None,
            });
        }
    }

    let mut commands = vec![];
    if systemd::is_booted() {
        let runner = tool::runner();
        let age = now().since(began_at) + Duration::from_secs(1);

        // Without PAM's help, the sessions of people stay in the SSH server's unit.
        let others = units.keys().filter(|unit| !unit.starts_with("ssh"));
        let others = Vec::from_iter(others.map(String::as_str));
        commands = attribution::commands(age, &others, &runner).await?;
        commands.retain(|command| words(command).all(|word| word != "hale"));

        for job in jobs::within(age, &runner).await? {
            acts.extend(Box::pin(of_job(job, &units, &commands)).await?);
        }
    }

    for act in acts.iter_mut().filter(|act| act.by.is_none()) {
        act.by = requester(&commands, act.action.target.as_str(), act.at);
    }
    acts.retain(|act| act.at > began_at);
    acts.sort_by_key(|act| act.at);
    let omitted = commands.len().saturating_sub(MAX_COMMANDS);
    Ok((acts, commands.split_off(omitted)))
}

fn now() -> Timestamp {
    time::timestamp(SystemTime::now())
}

/// Returns when a service without a unit was last started, unless its manager may have done that.
async fn last_start(service: &Facts, failed: &Facts) -> Option<Timestamp> {
    if let Some(container) = service.container().await.ok()? {
        // The engine counts only the restarts of its policy.
        let is_requested = container.restarts == 0 && container.pid > 0 && !container.is_job;
        return is_requested.then_some(container.started_at);
    }

    // A manager of programs restarts the one that has crashed, and does not say so.
    let is_own = service.target().text("name") == failed.target().text("name");
    let has_manager = Managed::with_manager(service.target()).is_some();
    let age = service.service().await.ok()??.age?;
    (!is_own || !has_manager).then(|| now().minus(age))
}

/// Returns a job as an act, unless a timer, a socket or the bus may have asked for it.
async fn of_job(
    Job { unit, verb, at }: Job,
    watched: &BTreeMap<String, &ServiceName>,
    commands: &[SudoCommand],
) -> Result<Option<Act>, ReadError> {
    let is_ignored = IGNORED_UNITS.iter().any(|start| unit.starts_with(start));
    if is_ignored || !learned::is_unit(&unit) || systemd::is_transient(&unit) {
        return Ok(None);
    }

    let (service, by) = (watched.get(&unit), requester(commands, &unit, at));
    if verb == Verb::Start && by.is_none() {
        let properties = "LoadState,TriggeredBy,UnitFileState";
        let shown = tool::show(&[&unit], properties)
            .await?
            .pop()
            .unwrap_or_default();
        let is_on_demand = !shown.get("TriggeredBy").is_empty()
            || service.is_none() && shown.get("UnitFileState") == "static";
        if is_on_demand || shown.get("LoadState") != "loaded" {
            return Ok(None);
        }
    }

    let target = service.map(|name| (*name).clone());
    let target = target.or_else(|| unit.parse().ok());
    Ok(target.map(|target| Act {
        action: Action { verb, target },
        at,
        by,
    }))
}

fn words(command: &SudoCommand) -> impl Iterator<Item = &str> {
    command.text.split([' ', '/', ';', '\'', '"'])
}

/// Returns the user whose command named a service or a unit shortly before a time.
fn requester(commands: &[SudoCommand], name: &str, at: Timestamp) -> Option<String> {
    let stem = name.strip_suffix(".service").unwrap_or(name);
    let template = stem.split('@').next().unwrap_or(stem);
    let is_request = |command: &&SudoCommand| {
        // The age of a process is known only roughly.
        let is_before = command.at <= at.plus(Duration::from_secs(1));
        let has = |wanted: &[&str]| words(command).any(|word| wanted.contains(&word));
        is_before
            && at.since(command.at) < MAX_JOB_TIME
            && has(&[name, stem, template])
            && words(command).any(|word| word.ends_with("start") || word.contains("reload"))
    };
    Some(commands.iter().rfind(is_request)?.by.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_that_controls_the_service_names_its_requester() {
        for (text, unit, expected) in [
            // A command may name the unit without its suffix or its instance.
            (
                "/usr/bin/systemctl restart unbound",
                "unbound.service",
                true,
            ),
            ("/etc/init.d/nginx force-reload", "nginx.service", true),
            ("/usr/bin/systemctl start pg", "pg@15-main.service", true),
            // A command that changes nothing, or that names another unit, has requested nothing.
            (
                "/usr/bin/systemctl status unbound",
                "unbound.service",
                false,
            ),
            (
                "/usr/bin/systemctl restart unbound2",
                "unbound.service",
                false,
            ),
        ] {
            let commands = [SudoCommand {
                at: Timestamp::from_secs(10),
                by: "ana".into(),
                text: text.into(),
            }];
            let by = |second| requester(&commands, unit, Timestamp::from_secs(second));
            assert_eq!(by(12).is_some(), expected, "{text}");
            assert_eq!((by(5), by(900)), (None, None));
        }
    }
}
