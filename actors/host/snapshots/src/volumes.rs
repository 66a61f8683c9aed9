//! Finds a service that runs without the volume that held its data. Its checks pass all the same.

use crate::known_good::{Purpose, RECENT_PERIOD, Snapshot, Store};
use hale_host::proc::mounts;
use hale_host::time::now;
use hale_host::{ReadError, blocking};
use hale_model::ServiceName;
use hale_model::change::{Change, Kind, Part};
use std::path::{Path, PathBuf};

/// Returns the mount point of a volume that held a snapshot's data, and is no longer mounted.
pub async fn lost(
    store: &Store,
    service: &ServiceName,
    snapshot: &Snapshot,
) -> Result<Option<PathBuf>, ReadError> {
    let recent = store.changes(service, now().minus(RECENT_PERIOD)).changes;
    Ok(find(snapshot, &recent, &blocking(mounts::all).await??))
}

fn find(snapshot: &Snapshot, recent: &[Change], table: &[mounts::Mount]) -> Option<PathBuf> {
    let places = snapshot.places.iter();
    let data = Vec::from_iter(places.filter(|(_, place)| place.purpose == Purpose::Data));
    let recorded = (data.iter()).filter_map(|(_, place)| Some(&*place.mount.as_ref()?.point));

    // Within seconds of a start, the snapshot is that of the service without its volume.
    let removed = recent
        .iter()
        .filter(|change| (change.part, change.kind) == (Part::Mount, Kind::Removed))
        .map(|change| Path::new(&change.subject))
        .filter(|point| data.iter().any(|(path, _)| path.starts_with(point)));

    // An access mounts what is below an idle automount.
    let is_mounted = |point: &Path| {
        point.parent().is_none()
            || table.iter().any(|mount| {
                mount.point == point || mount.kind == "autofs" && point.starts_with(&mount.point)
            })
    };
    let lost = recorded.chain(removed).find(|point| !is_mounted(point));
    lost.map(Path::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::known_good::{Attributes, Mount, Place, compare};

    const ROOT: &str = "1 0 8:1 / / rw - xfs /dev/sda1 rw\n";

    fn snapshot(purpose: Purpose, point: &str) -> Snapshot {
        let mount = Mount {
            point: point.into(),
            source: "/dev/sdb1".into(),
            filesystem: "ext4".into(),
        };
        let place = Place {
            purpose,
            is_directory: true,
            attributes: Attributes::from(&std::fs::metadata("/").unwrap()),
            mount: Some(mount),
        };
        let mut snapshot = Snapshot::default();
        snapshot.places.insert("/vault/store".into(), place);
        snapshot
    }

    #[test]
    fn a_volume_with_data_is_lost_until_it_is_mounted_again() {
        let without = mounts::parse(ROOT.as_bytes());
        let with = format!("{ROOT}2 1 8:33 / /vault rw - ext4 /dev/sdc1 rw");
        let with = mounts::parse(with.as_bytes());
        let lost = Some(PathBuf::from("/vault"));

        let before = snapshot(Purpose::Data, "/vault");
        assert_eq!(find(&before, &[], &without), lost);
        assert_eq!(find(&before, &[], &with), None);
        assert_eq!(find(&snapshot(Purpose::Log, "/vault"), &[], &without), None);

        let after = snapshot(Purpose::Data, "/");
        let removal = [Change {
            kind: Kind::Removed,
            ..compare::change(&"store".parse().unwrap(), Part::Mount, "/vault", "is gone")
        }];
        assert_eq!(find(&after, &[], &without), None);
        assert_eq!(find(&after, &removal, &without), lost);
        assert_eq!(find(&after, &removal, &with), None);
    }
}
