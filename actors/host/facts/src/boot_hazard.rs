//! Why a service that ran before a reboot, and that nothing starts at boot, may be meant to stay down.

use crate::facts::Facts;
use crate::facts::snapshots::service_of;
use hale_host::boot::cluster_manager;
use hale_host::manager::{Managed, Supervisor};
use hale_host::{ReadError, Target, blocking, reading};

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
    let manager = reading::scan("the host's processes", cluster_manager).await?;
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
    let services = facts.resources.clients.settings.services.iter();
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
