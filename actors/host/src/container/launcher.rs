//! Relates containers to systemd units.

use super::Engine;
use crate::belonging::unit_of;
use crate::proc;
use std::collections::BTreeMap;

const ID_BYTES: usize = 64;

/// Returns the name of the container that a command line runs.
pub fn named_in(command: &str) -> Option<&str> {
    let words: Vec<&str> = command.split([' ', '=']).collect();
    Engine::named(words.first()?.rsplit('/').next()?)?;
    let name = match words.iter().position(|word| *word == "--name") {
        Some(option) => words.get(option + 1),
        None => words.last().filter(|_| words.contains(&"start")),
    };
    name.copied()
}

/// Returns the containers that an engine's command runs in the foreground of a service unit, each
/// with that unit. This blocks.
pub fn launched_by_units() -> BTreeMap<String, String> {
    let clients = proc::select(|pid| Ok(Engine::named(&proc::of(pid).name()?).is_some()));
    let launched = |pid: i32| {
        let command = proc::of(pid).cmdline().ok()?;
        Some((named_in(command.trim_end())?.to_owned(), unit_of(pid)?))
    };
    clients.into_iter().flatten().filter_map(launched).collect()
}

/// Returns whether Podman created a unit to run a container's health check. Such a unit fails
/// whenever the check does, even while the container starts.
pub fn is_health_check_unit(unit: &str) -> bool {
    let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let stem = unit
        .strip_suffix(".service")
        .or(unit.strip_suffix(".timer"));
    let id = stem.and_then(|stem| stem.split('-').next());
    id.is_some_and(|id| id.len() == ID_BYTES && is_hex(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_container_engine_names_a_container() {
        assert_eq!(named_in("/usr/bin/docker run --name=a b:1"), Some("a"));
        assert_eq!(named_in("podman start -a shop"), Some("shop"));
        assert_eq!(named_in("/usr/bin/docker run b:1"), None);
        assert_eq!(named_in("/usr/bin/gunicorn --name shop"), None);
    }

    #[test]
    fn a_health_check_unit_is_named_after_a_containers_id() {
        let id = "0f".repeat(32);
        assert!(is_health_check_unit(&format!("{id}.service")));
        assert!(is_health_check_unit(&format!("{id}-5a1b2c3d.service")));
        assert!(!is_health_check_unit("cafe-db.service"));
    }
}
