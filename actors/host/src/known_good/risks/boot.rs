//! Finds a service or a volume that a reboot would not bring back.

use crate::facts::{Facts, blocking, disk, unit};
use crate::known_good::layout;
use crate::{Properties, ReadError, files, systemd};
use hale_model::risk::{Kind, Risk};
use std::collections::BTreeSet;

const PROPERTIES: &str = "Id,ActiveState,Type,UnitFileState,Transient,ActiveEnterTimestampMonotonic,\
    WantedBy,RequiredBy,BoundBy,UpheldBy,TriggeredBy,FragmentPath";
const STARTERS: [&str; 5] = [
    "WantedBy",
    "RequiredBy",
    "BoundBy",
    "UpheldBy",
    "TriggeredBy",
];
/// How many units deep the search for one that starts at boot goes.
const MAX_DEPTH: usize = 4;
/// Other programs than systemd mount these.
const MANAGED_TYPES: &str = "autofs overlay squashfs zfs";
const MANAGED_PLACES: &str =
    "/dev /proc /run /sys /var/lib/docker /var/lib/containers /var/lib/kubelet";

pub(super) async fn risks(facts: &Facts) -> Result<Vec<Risk>, ReadError> {
    let (known, mut risks) = (facts.known_good()?.unwrap_or_default(), vec![]);
    if facts.target().text("unit").is_none()
        && let Ok(Some(container)) = facts.container().await
        && container.is_up()
        && container.restart_policy == "no"
    {
        risks.push(Risk::new(
            Kind::Boot,
            &container.name,
            "is a container without a restart policy",
            "set its restart policy to `always`, or start it from a unit",
        ));
    }
    if !systemd::is_booted() {
        return Ok(risks);
    }
    if let Some(name) = facts
        .target()
        .text("unit")
        .or(known.manager_unit.as_deref())
        && let Some(own) = unit::show(&[name], PROPERTIES).await?.pop()
        && own.get("ActiveState") == "active"
        && own.get("Type") != "dbus"
        && !starts_at_boot(&own).await?
    {
        let remedy = match own.get("UnitFileState") {
            "disabled" | "enabled-runtime" | "generated" => {
                format!("run `systemctl enable {name}`")
            }
            "transient" => "write a unit file for it, and enable that".into(),
            _ => format!(
                "add an [Install] section to {}, and enable the unit",
                own.get("FragmentPath")
            ),
        };
        risks.push(Risk::new(
            Kind::Boot,
            name,
            "is running, but nothing starts it at boot",
            &remedy,
        ));
    }
    let mounts = known
        .places
        .values()
        .filter_map(|place| place.mount.as_ref());
    let own = mounts.filter(|m| {
        m.point.parent().is_some()
            && !layout::is_in(MANAGED_TYPES, &m.filesystem)
            && !layout::is_below(&m.point, MANAGED_PLACES)
    });
    for point in BTreeSet::from_iter(own.filter_map(|mount| mount.point.to_str())) {
        if is_mounted_by_hand(point).await? {
            risks.push(Risk::new(
                Kind::Mount,
                point,
                "is mounted, but nothing mounts it at boot",
                "add it to /etc/fstab, without `noauto`",
            ));
        }
    }
    Ok(risks)
}

/// Returns whether a unit is enabled, or a target or an enabled unit pulls it in.
async fn starts_at_boot(own: &Properties) -> Result<bool, ReadError> {
    let mut units = vec![own.clone()];
    for _ in 0..MAX_DEPTH {
        let starters = BTreeSet::from_iter(
            units
                .iter()
                .flat_map(|u| STARTERS.map(|key| u.list(key)))
                .flatten(),
        );
        if units.iter().any(|u| u.get("UnitFileState") == "enabled")
            || starters.iter().any(|name| name.ends_with(".target"))
        {
            return Ok(true);
        } else if starters.is_empty() {
            break;
        }
        units = unit::show(&Vec::from_iter(starters), PROPERTIES).await?;
    }
    Ok(false)
}

async fn is_mounted_by_hand(point: &str) -> Result<bool, ReadError> {
    let path = std::path::PathBuf::from(point);
    let is_listed = blocking(move || {
        let is_automounted = crate::proc::mounts::all()?
            .iter()
            .any(|m| m.kind == "autofs" && path.starts_with(&m.point));
        Ok::<_, ReadError>(
            is_automounted
                || disk::mount_points(&files::read_config("/etc/fstab")?)
                    .any(|listed| listed == path),
        )
    });
    if is_listed.await?? {
        return Ok(false);
    }
    let shown = unit::show(
        &[point, "local-fs-pre.target", "sysinit.target"],
        PROPERTIES,
    )
    .await?;
    let Some((own, early)) = shown.split_first() else {
        return Ok(false);
    };
    // The initial RAM disk or a container's runtime has mounted what precedes those targets.
    let since = |unit: &Properties| {
        unit.number("ActiveEnterTimestampMonotonic")
            .filter(|at| *at > 0)
    };
    let is_late = since(own) > early.iter().filter_map(since).min();
    let has_unit = !own.get("FragmentPath").is_empty() && own.get("Transient") != "yes";
    Ok(own.get("ActiveState") == "active" && is_late && !(has_unit && starts_at_boot(own).await?))
}
