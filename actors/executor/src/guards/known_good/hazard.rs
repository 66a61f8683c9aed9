//! The hazards that follow from a snapshot, and what the approver reads about each.

use crate::guards::gate;
use hale_host::proc::mounts;
use hale_model::Gate;
use hale_snapshots::known_good::{DataRole, Mount, Snapshot};
use std::path::Path;

const MOUNT_GONE: &str = "mount_gone";
const FORMER_PRIMARY: &str = "former_primary";
/// The directories in which systemd mounts file systems for as long as a unit or session runs.
const PRIVATE_MOUNTS: [&str; 3] = ["/run/credentials", "/run/systemd", "/run/user"];
const MAX_NAMED_REPLICAS: usize = 3;

/// Returns whether a gate reports one of these hazards.
pub(crate) fn is_start_hazard(gate: &Gate) -> bool {
    [MOUNT_GONE, FORMER_PRIMARY].contains(&gate.name.as_str())
}

/// A reason why starting a service may cost data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Hazard {
    MountGone(Mount),
    FormerPrimary(DataRole),
}

impl Hazard {
    /// Compares a snapshot with the host's mounts.
    pub(super) fn all(snapshot: &Snapshot, mounted: &[mounts::Mount]) -> Vec<Self> {
        let recorded = snapshot.places.values().filter_map(|p| p.mount.as_ref());
        let mut gone: Vec<Mount> = recorded.filter(|m| is_gone(m, mounted)).cloned().collect();
        gone.sort_by(|a, b| a.point.cmp(&b.point));
        gone.dedup_by(|a, b| a.point == b.point);
        let role = snapshot
            .role
            .clone()
            .filter(|role| role.is_primary && !role.replicas.is_empty());
        gone.into_iter()
            .map(Self::MountGone)
            .chain(role.map(Self::FormerPrimary))
            .collect()
    }

    pub(super) fn mount_point(&self) -> Option<&Path> {
        match self {
            Self::MountGone(mount) => Some(&mount.point),
            Self::FormerPrimary(_) => None,
        }
    }

    /// Returns the failed gate. Its text identifies the hazard to an approval, so it has no times.
    pub(super) fn gate(&self, name: &str) -> Gate {
        match self {
            Self::MountGone(mount) => {
                let (point, source) = (mount.point.display(), &mount.source);
                let why = format!(
                    "the volume at {point} ({source}) is not mounted, but was while {name} was \
                     healthy; started now, it would run without its data and write to the disk \
                     below the mount point"
                );
                gate(
                    MOUNT_GONE,
                    why,
                    "mount the volume first",
                    "the mount, or an approval",
                )
            }
            Self::FormerPrimary(role) => {
                let named = role.replicas.iter().take(MAX_NAMED_REPLICAS);
                let mut replicas = named.cloned().collect::<Vec<_>>().join(", ");
                if role.replicas.len() > MAX_NAMED_REPLICAS {
                    replicas += " and others";
                }
                let risk = match role.persists {
                    true => "; if one has been promoted, a start would create a second primary",
                    false => {
                        " and without persistence; it would start empty, and its replicas would then erase their copies"
                    }
                };
                let why = format!("{name} was a primary with replicas ({replicas}){risk}");
                let needed = match role.persists {
                    true => "check that no replica has taken over",
                    false => "promote or detach a replica first",
                };
                gate(FORMER_PRIMARY, why, needed, "an approval")
            }
        }
    }
}

/// The source is not compared, because a reboot can rename a device. An idle automount is not
/// gone: an access mounts it or fails.
fn is_gone(recorded: &Mount, mounted: &[mounts::Mount]) -> bool {
    let point = &recorded.point;
    let is_private = PRIVATE_MOUNTS.iter().any(|place| point.starts_with(place));
    let is_present = mounted.iter().any(|mount| match mount.kind.as_str() {
        "autofs" => point.starts_with(&mount.point),
        kind => mount.point == *point && kind == recorded.filesystem,
    });
    !is_private && !is_present && point.parent().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_device_an_idle_automount_and_a_private_mount_are_not_gone() {
        let mounted = mounts::parse(
            b"1 0 8:1 / / rw - xfs /dev/sda1 rw\n2 1 8:33 / /data rw - ext4 /dev/sdc1 rw\n\
              3 1 0:40 / /share rw - autofs systemd-1 rw\n4 1 0:41 / /srv rw - tmpfs none rw",
        );
        for (point, expected) in [
            ("/", false),
            ("/data", false),
            ("/share", false),
            ("/run/credentials/shop.service", false),
            ("/data/wal", true),
            ("/srv", true),
        ] {
            let (source, filesystem) = ("/dev/sdb1".into(), "ext4".into());
            let mount = Mount {
                point: point.into(),
                source,
                filesystem,
            };
            assert_eq!(is_gone(&mount, &mounted), expected, "{point}");
        }
    }
}
