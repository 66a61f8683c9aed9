//! Finds a service or a volume that a reboot would not bring back.

use crate::facts::Facts;
use hale_host::{Properties, ReadError, blocking, fstab, systemd, tool};
use hale_model::risk::{Kind, Risk};
use hale_snapshots::known_good::layout;
use std::collections::BTreeSet;

const PROPERTIES: &str = "Id,Names,ActiveState,Type,UnitFileState,Transient,ActiveEnterTimestampMonotonic,\
    WantedBy,RequiredBy,BoundBy,UpheldBy,TriggeredBy,FragmentPath";
const STARTERS: [&str; 5] = [
    "WantedBy",
    "RequiredBy",
    "BoundBy",
    "UpheldBy",
    "TriggeredBy",
];
/// How many units deep the search for one that starts at boot goes.
const MAX_DEPTH: usize = 8;
/// Limit on the units of one step of that search.
const MAX_STARTERS: usize = 128;
/// Every ordinary boot reaches these targets, whatever the default one is.
const BOOT_TARGETS: &str = "basic.target default.target local-fs.target multi-user.target \
    paths.target remote-fs.target sockets.target sysinit.target timers.target";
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
        && let Some(own) = tool::show(&[name], PROPERTIES).await?.pop()
        && own.get("ActiveState") == "active"
        && own.get("Type") != "dbus"
        && !starts_at_boot(&own).await?
    {
        let remedy = match own.get("UnitFileState") {
            "disabled" | "enabled-runtime" | "generated" => {
                format!("run `systemctl enable {name}`")
            }
            "enabled" => match starters(&own).next() {
                Some(starter) => format!("enable {starter}, which starts it"),
                None => "enable the target that its [Install] section names, or run \
                         `systemctl daemon-reload` if that is enabled"
                    .into(),
            },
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

fn starters(unit: &Properties) -> impl Iterator<Item = &str> {
    STARTERS.into_iter().flat_map(|key| unit.list(key))
}

/// Returns whether the units that pull a unit in lead to the default target. That a unit is enabled
/// says only that some other one wants it, which may be disabled.
async fn starts_at_boot(own: &Properties) -> Result<bool, ReadError> {
    let mut units = vec![own.clone()];
    let mut seen = BTreeSet::new();
    for _ in 0..MAX_DEPTH {
        let Some(next) = next_starters(&units, &mut seen) else {
            return Ok(true);
        };
        units = tool::show(&Vec::from_iter(next.iter().map(String::as_str)), PROPERTIES).await?;
    }
    Ok(false)
}

/// Returns the starters of `units` that are not yet `seen`, or `None` if a boot starts one of them.
fn next_starters(units: &[Properties], seen: &mut BTreeSet<String>) -> Option<Vec<String>> {
    let all = || units.iter().flat_map(starters);
    let mut aliases = units.iter().flat_map(|unit| unit.list("Names"));
    let is_started = aliases.any(|name| name == "default.target")
        || all().any(|name| layout::is_in(BOOT_TARGETS, name) || name.ends_with(".device"));

    let new = all()
        .map(str::to_owned)
        .filter(|name| seen.insert(name.clone()));
    (!is_started).then(|| new.take(MAX_STARTERS).collect())
}

async fn is_mounted_by_hand(point: &str) -> Result<bool, ReadError> {
    let path = std::path::PathBuf::from(point);
    let is_listed = blocking(move || {
        let mounts = hale_host::proc::mounts::all()?;
        let is_automounted = mounts
            .iter()
            .any(|m| m.kind == "autofs" && path.starts_with(&m.point));
        Ok::<_, ReadError>(
            is_automounted
                || fstab::read(&mounts)?
                    .iter()
                    .any(|entry| entry.point == path),
        )
    });
    if is_listed.await?? {
        return Ok(false);
    }
    let shown = tool::show(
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a boot starts the first of these units.
    fn is_started(units: &[&str]) -> bool {
        let all = Vec::from_iter(
            units
                .iter()
                .map(|u| Properties::parse(&u.replace(' ', "\n"))),
        );
        let mut current = vec![all[0].clone()];
        let mut seen = BTreeSet::new();
        while let Some(next) = next_starters(&current, &mut seen) {
            if next.is_empty() {
                return false;
            }
            let named = all
                .iter()
                .filter(|u| next.iter().any(|name| name == u.id()));
            current = named.cloned().collect();
        }
        true
    }

    #[test]
    fn a_unit_starts_at_boot_only_if_what_wants_it_does() {
        let unit = "Id=a.service UnitFileState=enabled WantedBy=shop.target";
        for (target, expected) in [
            ("Id=shop.target WantedBy=multi-user.target", true),
            ("Id=shop.target Names=default.target", true),
            ("Id=shop.target WantedBy=dev-sdb.device", true),
            ("Id=shop.target UnitFileState=disabled", false),
            ("Id=shop.target RequiredBy=a.service", false),
            (
                "Id=shop.target UnitFileState=enabled WantedBy=b.target",
                false,
            ),
        ] {
            assert_eq!(is_started(&[unit, target]), expected, "{target}");
        }
        assert!(is_started(&[
            "Id=a.service TriggeredBy=a.socket",
            "Id=a.socket WantedBy=sockets.target"
        ]));
    }
}
