//! Finds the systemd unit that runs a service, and the software that a unit runs.

use super::addresses::is_local_host;
use super::running::RunningUnit;
use hale_model::products::{self, Product};
use std::collections::BTreeSet;

pub use hale_host::systemd::scope_prefix;

/// The unit types of systemd.unit(5).
const UNIT_TYPES: [&str; 11] = [
    "automount",
    "device",
    "mount",
    "path",
    "scope",
    "service",
    "slice",
    "socket",
    "swap",
    "target",
    "timer",
];

/// Programs that may start a server without making its unit a different kind of job.
const SHELLS: [&str; 3] = ["sh", "bash", "dash"];

/// The known facts about a service whose unit is not configured.
#[derive(Debug, Clone, Copy)]
pub struct ServiceHints<'a> {
    /// The service name.
    pub name: &'a str,
    /// The software that it runs.
    pub software: Option<&'a str>,
    /// The host at which it accepts clients.
    pub host: Option<&'a str>,
    /// The port at which it accepts clients.
    pub port: Option<u64>,
}

/// Appends `.service` to a name without a unit type, as systemctl(1) does. Returns `None` if the
/// name needs no change.
pub fn qualified_name(unit: &str) -> Option<String> {
    let suffix = unit.rsplit_once('.').map(|(_, suffix)| suffix);
    let has_type = suffix.is_some_and(|s| UNIT_TYPES.contains(&s));
    let is_complete = unit.is_empty() || unit.contains('/') || has_type;
    (!is_complete).then(|| format!("{unit}.service"))
}

/// Returns the running unit called `name`, or else its only instance that listens on `port`.
///
/// Debian's `postgresql.service` runs nothing and stands for instances such as
/// `postgresql@15-main.service`. Without a port, there must be exactly one instance.
pub fn find_by_name<'a>(
    name: &str,
    port: Option<u64>,
    units: &'a [RunningUnit],
) -> Option<&'a RunningUnit> {
    if let Some(unit) = units.iter().find(|u| u.name == name) {
        return Some(unit);
    }
    let template = format!("{}@", name.strip_suffix(".service").unwrap_or(name));
    let instances = units.iter().filter(|u| u.name.starts_with(&template));
    let mut instances = instances.filter(|u| port.is_none_or(|port| listens_on(u, port)));
    let first = instances.next()?;
    instances.next().is_none().then_some(first)
}

/// Returns the unit that is named after a service and runs a container.
pub fn find_launcher<'a>(service: &str, running: &'a [RunningUnit]) -> Option<&'a RunningUnit> {
    let launchers = ["docker", "podman", "conmon"];
    running.iter().find(|unit| {
        unit.name.strip_suffix(".service") == Some(service)
            && launchers.iter().any(|name| unit.programs.contains(*name))
    })
}

/// Returns the first unit that is named after the service, or that listens on its port and runs
/// its software.
pub fn find_by_hints<'a>(
    service: ServiceHints<'_>,
    units: &'a [RunningUnit],
) -> Option<&'a RunningUnit> {
    let is_local = service.host.is_none_or(is_local_host);
    let local_port = service.port.filter(|_| is_local);
    units.iter().find(|unit| {
        let is_named = unit.name.strip_suffix(".service") == Some(service.name);
        let listens = local_port.is_some_and(|port| listens_on(unit, port));
        // The port alone is not enough: the listener may be a proxy that also serves others.
        is_named || listens && runs(unit, service.software)
    })
}

/// Returns the software of a unit's programs, if they identify exactly one.
pub fn software(unit: &RunningUnit) -> Option<&'static str> {
    let names = unit.programs.iter().filter_map(|p| software_of_program(p));
    let names: BTreeSet<_> = names.collect();
    names.first().copied().filter(|_| names.len() == 1)
}

fn listens_on(unit: &RunningUnit, port: u64) -> bool {
    unit.listens.iter().any(|a| u64::from(a.port()) == port)
}

/// Returns whether a unit runs the `expected` software or, if that is unknown, any backend server.
fn runs(unit: &RunningUnit, expected: Option<&str>) -> bool {
    let actual = software(unit).filter(|_| is_dedicated(unit));
    if expected.is_none() {
        return actual
            .and_then(products::of_service)
            .is_some_and(Product::is_backend);
    }
    let stem = unit.name.trim_end_matches(".service");
    products::name_of_service(stem) == expected || actual == expected
}

/// Returns whether a unit runs only known software and shells. A unit that also runs other programs
/// is a job that started a server of its own.
fn is_dedicated(unit: &RunningUnit) -> bool {
    let mut programs = unit.programs.iter();
    programs.all(|p| software_of_program(p).is_some() || SHELLS.contains(&p.as_str()))
}

/// Returns the software of an executable. A JVM can run anything, so it identifies nothing.
fn software_of_program(program: &str) -> Option<&'static str> {
    products::name_of_daemon(program).filter(|name| *name != "java")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_without_a_unit_type_is_a_service() {
        let qualified = |unit| qualified_name(unit).unwrap_or_default();
        assert_eq!(qualified("cron"), "cron.service");
        assert_eq!(
            qualified("postgresql@15-main"),
            "postgresql@15-main.service"
        );
        assert_eq!(qualified("shop.example"), "shop.example.service");
        for name in ["export.timer", "cron.service", "", "/srv"] {
            assert_eq!(qualified_name(name), None, "{name}");
        }
    }
}
