//! Finds the other programs that would restart a service that Hale repairs. Two of them can restart
//! it twice, or restart it in the middle of a restore.

use crate::commands::option;
use crate::{Error, Format, Host};
use hale_host::container::{Container, Health};
use hale_host::proc;
use std::path::PathBuf;

/// The variable that selects autoheal's containers: `all`, or a label that must be `true`.
const AUTOHEAL_SELECTOR: &str = "AUTOHEAL_CONTAINER_LABEL";
const AUTOHEAL_LABEL: &str = "autoheal";

/// A service that another program restarts too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overlap {
    /// Hale's name for the service.
    pub service: String,
    /// Where the other program is set to restart it: `FILE:LINE` for Monit, and the name of its own
    /// container for autoheal.
    pub origin: String,
}

/// Returns the services that a running Monit restarts.
///
/// # Errors
/// If the files of such a Monit cannot be read.
pub fn monit(host: &Host) -> Result<Vec<Overlap>, Error> {
    let mut all = vec![];
    if !host.services.is_empty() {
        for file in control_files() {
            all.extend(in_control_file(file, host)?);
        }
    }
    Ok(all)
}

fn in_control_file(file: PathBuf, host: &Host) -> Result<Vec<Overlap>, Error> {
    let subjects = Format::Monit.read(&[file])?.subjects;
    let restarted = subjects.iter().filter(|subject| subject.is_restarted);
    let overlaps = restarted.filter_map(|subject| {
        let service = host.service_of(subject, None)?;
        service.has_runtime.then(|| Overlap {
            service: service.name.clone(),
            origin: subject.line.place(),
        })
    });
    Ok(overlaps.collect())
}

/// Returns the control file of each Monit that root or this account runs. Any other account could
/// name a file that it may not read.
fn control_files() -> Vec<PathBuf> {
    let owner = |process: proc::ProcessDir| process.status().ok().map(|status| status.euid);
    let is_trusted = |pid| [Some(0), owner(proc::own())].contains(&owner(proc::of(pid)));
    let is_monit = |pid| Ok(proc::of(pid).name()? == "monit");
    let mut pids = proc::select(is_monit).unwrap_or_default();
    pids.retain(|pid| proc::is_on_host(*pid) && is_trusted(*pid));

    // As in Monit, `-c` comes first, then `~/.monitrc`, then the system's file.
    let control_file = |pid: i32| {
        let process = proc::of(pid);
        let arguments = process.arguments().ok().filter(|all| !all.is_empty())?;
        if let Some(file) = option(&arguments, 'c', "conf") {
            return Some(process.cwd().unwrap_or_default().join(file));
        }

        let home = variable(pid, "HOME").unwrap_or_else(|| "/root".into());
        let personal = PathBuf::from(home).join(".monitrc");
        Some(personal)
            .filter(|file| hale_host::path::is_file(file))
            .or_else(|| Format::Monit.installed())
    };

    let mut files = Vec::from_iter(pids.into_iter().filter_map(control_file));
    files.sort();
    files.dedup();
    files
}

/// Returns the containers that a running autoheal restarts when they are unhealthy.
pub fn autoheal(host: &Host) -> Vec<Overlap> {
    let mut all = vec![];
    for healer in &host.containers {
        let selector = variable(healer.pid, AUTOHEAL_SELECTOR);
        let is_autoheal = selector.is_some() || healer.image.contains("autoheal");
        if !is_autoheal {
            continue;
        }

        let selector = selector.filter(|selector| !selector.is_empty());
        let selector = selector.as_deref().unwrap_or(AUTOHEAL_LABEL);
        let is_other = |one: &&Container| one.id != healer.id && one.engine == healer.engine;
        for container in host.containers.iter().filter(is_other) {
            if is_selected(container, selector)
                && let Some(service) = host.service_in(container)
            {
                let (service, origin) = (service.name.clone(), healer.name.clone());
                all.push(Overlap { service, origin });
            }
        }
    }
    all
}

fn is_selected(container: &Container, selector: &str) -> bool {
    let labels = &container.definition;
    container.health != Health::None
        && !labels.has_label(AUTOHEAL_LABEL, "False")
        && (selector == "all" || labels.has_label(selector, "true"))
}

fn variable(pid: i32, name: &str) -> Option<String> {
    let environment = proc::of(pid).environment().ok()?;
    let mut variables = environment.iter().filter_map(|one| one.split_once('='));
    variables
        .find(|(own, _)| *own == name)
        .map(|(_, value)| value.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_host::container::Engine;
    use serde_json::{Value, json};

    fn container(labels: &Value, health: &Value) -> Container {
        let state = json!({ "Status": "running", "Health": health });
        let inspected =
            json!({ "Id": "1", "Name": "/shop", "State": state, "Config": { "Labels": labels } });
        Container::parse(Engine::Docker, &inspected, None, Default::default()).unwrap()
    }

    #[test]
    fn autoheal_selects_containers_with_a_health_check_by_their_labels() {
        let healthy = json!({ "Status": "healthy" });
        for (labels, selector, expected) in [
            (json!({}), "all", true),
            (json!({}), "autoheal", false),
            (json!({ "autoheal": "true" }), "autoheal", true),
            (json!({ "autoheal": "true" }), "heal-me", false),
            (json!({ "heal-me": "true" }), "heal-me", true),
            (json!({ "autoheal": "False" }), "all", false),
        ] {
            let checked = container(&labels, &healthy);
            assert_eq!(
                is_selected(&checked, selector),
                expected,
                "{labels} {selector}"
            );
            assert!(!is_selected(&container(&labels, &Value::Null), selector));
        }
    }
}
