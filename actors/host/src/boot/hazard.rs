//! Why a service that ran before a reboot, and that nothing starts at boot, may be meant to stay down.

use crate::facts::{Facts, Target, blocking};
use crate::known_good::service_of;
use crate::manager::{Managed, Supervisor};
use crate::{ReadError, proc, work};

/// The managers that decide on which host a service runs, each with the name of its process.
const CLUSTER_MANAGERS: [(&str, &str); 7] = [
    ("pacemaker", "pacemakerd"),
    ("corosync", "corosync"),
    ("keepalived", "keepalived"),
    ("drbd-reactor", "drbd-reactor"),
    ("patroni", "patroni"),
    ("repmgrd", "repmgrd"),
    ("ucarp", "ucarp"),
];

/// Returns a cluster manager that runs on this host or is enabled. This blocks.
pub(crate) fn cluster_manager() -> Result<Option<&'static str>, ReadError> {
    let running = proc::processes()?;
    let is_present = |(unit, program): &(&str, &str)| {
        super::is_enabled(unit) || running.iter().any(|process| process.name == *program)
    };
    Ok(CLUSTER_MANAGERS
        .into_iter()
        .find(is_present)
        .map(|(unit, _)| unit))
}

/// Returns the reason not to start a missing service unattended, if there is one.
///
/// # Errors
/// If its snapshot or the host's processes cannot be read.
pub async fn of(facts: &Facts) -> Result<Option<String>, ReadError> {
    let Some((name, known)) = service_of(facts).zip(facts.known_good()?) else {
        return Ok(Some("Hale has not seen it work".into()));
    };

    // Pacemaker leaves a drop-in for each unit that it starts, and is often not enabled itself.
    let was_managed = known
        .files
        .keys()
        .any(|file| file.ends_with("50-pacemaker.conf"));
    let manager = work::scan("the host's processes", cluster_manager).await?;
    if let Some(manager) = manager.or(was_managed.then_some("pacemaker")) {
        return Ok(Some(format!(
            "the cluster manager {manager} may decide where {name} runs"
        )));
    }

    unwanted_program(facts).await
}

/// pm2 resurrects its whole saved list, which is outdated after a power cut.
async fn unwanted_program(facts: &Facts) -> Result<Option<String>, ReadError> {
    let manager_of = |target: &Target| target.text("manager").and_then(Supervisor::parse);
    let Some(manager) = manager_of(facts.target()) else {
        return Ok(None);
    };
    let services = facts.clients.settings.services.iter();
    let targets = services.map(|(name, settings)| Target::of_service(name, settings));
    let programs = targets.filter(|other| manager_of(other).as_ref() == Some(&manager));
    let known = Vec::from_iter(
        programs.filter_map(|other| Some(Managed::program(&other)?.name().to_owned())),
    );

    let saved = blocking(move || manager.saved_programs()).await?;
    let other = saved.into_iter().find(|program| !known.contains(program));
    Ok(other.map(|program| {
        format!(
            "pm2 would also start {program:?}, which Hale did not see running before the reboot"
        )
    }))
}
