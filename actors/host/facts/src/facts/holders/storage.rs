//! The files that fill a file system's space or inodes, and who writes them.

use super::share::{self, MAX_HOLDERS, MIN_PERCENT, Party, Shortage};
use super::{Found, Holder, Kind, Survey};
use crate::facts::deleted_files;
use crate::facts::disk::{self, Disk};
use hale_host::account::Names;
use hale_host::files::open::{self, Handle};
use hale_host::files::usage::{self, Directory};
use hale_host::owners::Owners;
use hale_host::proc::system;
use hale_host::proc::usage::percent;
use hale_host::text::excerpt;
use hale_host::{ReadError, Target, blocking, path};
use hale_snapshots::known_good::Purpose;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The use from which the file system that an incident is about is searched.
const FILLING_PERCENT: f64 = 80.0;
/// The same for one to which the service writes. Many work well at 90 % for years.
const FULL_PERCENT: f64 = 98.0;
/// The directories to which any service may write.
const SHARED_PLACES: [&str; 4] = ["/", "/tmp", "/var/tmp", "/var/log"];
const MAX_FILE_SYSTEMS: usize = 2;

/// A file or directory with its bytes or inodes.
#[derive(Debug, PartialEq)]
pub(super) struct Place {
    pub(super) path: PathBuf,
    amount: u64,
    /// The user who owns its largest file.
    user: Option<String>,
}

/// What a search of a file system found.
struct Contents {
    shortage: Shortage,
    places: Vec<Place>,
    /// The place of the file that is most likely to be filling it.
    growing: Option<PathBuf>,
    open: Vec<Handle>,
    is_complete: bool,
}

pub(super) async fn holders(survey: &Survey<'_>) -> Found {
    let paths = paths(survey);
    let mut found = vec![];
    for contents in blocking(move || search(&paths)).await?? {
        found.extend(contents.holders(survey.owners().await?));
    }
    Ok(found)
}

/// Returns the paths that concern the incident, each with the use from which it is searched.
fn paths(survey: &Survey<'_>) -> Vec<(PathBuf, f64)> {
    let target = survey.facts.target();
    let anomalies = target.incident["anomalies"]
        .as_array()
        .into_iter()
        .flatten();
    let labels = anomalies.chain([&target.incident]).map(|of| &of["labels"]);
    let named = labels.filter_map(|of| of["mount"].as_str().or(of["mountpoint"].as_str()));
    let mut paths = Vec::from_iter(named.map(|mount| (PathBuf::from(mount), FILLING_PERCENT)));
    if survey.is_affected(&["disk", "wal"]) {
        let configured = ["data_dir", "log_dir", "log_path"].map(|key| target.text(key));
        let mut used = Vec::from_iter(configured.into_iter().flatten().map(PathBuf::from));
        // `facts.changes` reports a snapshot that cannot be read.
        if let Ok(Some(snapshot)) = survey.facts.known_good() {
            let written = snapshot
                .places
                .values()
                .filter(|p| p.purpose != Purpose::Input);
            let mounts = written.filter_map(|place| Some(place.mount.as_ref()?.point.clone()));
            used.extend(BTreeSet::from_iter(mounts));
        }
        used.extend(SHARED_PLACES.map(PathBuf::from));
        paths.extend(used.into_iter().map(|path| (path, FULL_PERCENT)));
    }
    paths
}

fn search(paths: &[(PathBuf, f64)]) -> Result<Vec<Contents>, ReadError> {
    let (mut found, mut seen) = (vec![], BTreeSet::new());
    for (path, threshold) in paths {
        let mut target = Target::default();
        target
            .settings
            .insert("path".into(), path.to_string_lossy().into());
        let disk = disk::inspect(&target)?;
        let is_full =
            !disk.is_read_only && disk.used_percent.max(disk.inodes_used_percent) >= *threshold;
        if is_full && found.len() < MAX_FILE_SYSTEMS && seen.insert(disk.device) {
            found.push(Contents::of(&disk)?);
        }
    }
    Ok(found)
}

/// Returns the directories, or single files, that take a notable part of what was found. If the
/// use is spread over many, it returns the deepest tree that has half of it.
pub(super) fn largest(directories: &[Directory], by_inodes: bool) -> Vec<Place> {
    let amount = |d: &Directory| if by_inodes { d.files + 1 } else { d.bytes };
    let total: u64 = directories.iter().map(amount).sum();
    let mut places = vec![];
    for directory in directories
        .iter()
        .filter(|d| percent(amount(d), Some(total)) >= MIN_PERCENT)
    {
        let (name, bytes) = directory.largest.clone().unwrap_or_default();
        let file = Path::new(&directory.path).join(name);
        // The largest file of a sharded directory is in one of its shards.
        let user = user_of(&file);
        let (path, amount) = match !by_inodes && user.is_some() && bytes > directory.bytes / 2 {
            true => (file, bytes),
            false => (PathBuf::from(&directory.path), amount(directory)),
        };
        places.push(Place { path, amount, user });
    }
    if places.iter().map(|place| place.amount).sum::<u64>() < total / 2 {
        let mut trees: BTreeMap<&Path, u64> = BTreeMap::new();
        for directory in directories {
            for above in Path::new(&directory.path).ancestors() {
                *trees.entry(above).or_default() += amount(directory);
            }
        }
        let tree = trees.into_iter().rfind(|(_, sum)| *sum > total / 2);
        places.extend(tree.map(|(path, amount)| Place {
            path: path.into(),
            amount,
            user: user_of(path),
        }));
    }
    places
}

/// Returns the place of the largest file that was written recently and takes a notable part of the
/// disk. One that is still open comes first. It adds the file unless `places` has it or its directory.
pub(super) fn growing(
    directories: &[Directory],
    disk_bytes: u64,
    is_open: impl Fn(&Path) -> bool,
    places: &mut Vec<Place>,
) -> Option<PathBuf> {
    let recent = usage::recent_in(directories).into_iter();
    let notable = recent.filter(|(_, bytes)| percent(*bytes, Some(disk_bytes)) >= MIN_PERCENT);
    let (path, amount) = notable.max_by_key(|(path, bytes)| (is_open(path), *bytes))?;

    let has_it = |place: &&Place| place.path == path || Some(&*place.path) == path.parent();
    if let Some(known) = places.iter().find(has_it) {
        return Some(known.path.clone());
    }
    places.push(Place {
        path: path.clone(),
        amount,
        user: user_of(&path),
    });
    Some(path)
}

fn user_of(file: &Path) -> Option<String> {
    Some(Names::of_users().get(path::metadata(file).ok()?.uid()))
}

impl Contents {
    fn of(disk: &Disk) -> Result<Self, ReadError> {
        let (mount, by_inodes) = (
            Path::new(&disk.mount),
            disk.inodes_used_percent > disk.used_percent,
        );
        let own = Some(PathBuf::from(&disk.path)).filter(|path| path != mount && path.is_dir());
        let walked = usage::walk(
            &usage::search_order(mount, own.into_iter()),
            usage::SEARCH_BUDGET,
        );
        let mut places = largest(&walked.directories, by_inodes);
        // That a file system's own tree fills it says nothing.
        let in_root = walked.directories.iter().find(|d| d.path == disk.mount);
        let in_root = in_root.map_or(0, |d| if by_inodes { d.files + 1 } else { d.bytes });
        places.retain(|place| place.path != mount || place.amount == in_root);
        let mut open = open::all()?;
        open.retain(|h| {
            (h.is_deleted || h.writes())
                && !h.path.starts_with("/memfd:")
                && deleted_files::is_on(h, disk.device)
        });
        let (resource, total, noun) = match by_inodes {
            true => ("inodes", system::file_system(mount)?.f_files, "inodes "),
            false => ("disk", disk.used_bytes.saturating_add(disk.free_bytes), ""),
        };
        let is_open = |file: &Path| open.iter().any(|h| Path::new(&h.path) == file);
        let growing = match by_inodes {
            true => None,
            false => growing(&walked.directories, total, is_open, &mut places),
        };
        let label = format!("{noun}on {}", disk.mount);
        Ok(Self {
            shortage: Shortage {
                resource,
                total,
                label,
            },
            places,
            growing,
            open,
            is_complete: walked.complete,
        })
    }

    fn holders(&self, owners: &Owners) -> Vec<Holder> {
        let mut found = self.of_deleted_files(owners);
        let mut growing = None;
        for place in &self.places {
            let name = place.path.to_string_lossy();
            let inside = |h: &&Handle| !h.is_deleted && Path::new(&h.path).starts_with(&place.path);
            let writers = self.open.iter().filter(inside);
            let writer = writers
                .filter_map(|h| Some((h.bytes, owners.of(h.pid)?)))
                .max();
            let subject = match (writer, &place.user) {
                (Some((_, owner)), _) => {
                    format!("{name}, written by {},", share::describe(&owner, owners))
                }
                (None, Some(user)) => format!("{name}, written by the user {user},"),
                (None, None) => name.to_string(),
            };
            let mut holder = self
                .shortage
                .holder(Kind::Files, &name, &subject, place.amount);
            if !self.is_complete {
                holder.text += "; the search did not reach all files";
            }
            if self.growing.as_ref() == Some(&place.path) {
                growing = Some(holder);
            } else if holder.percent >= if self.is_complete { MIN_PERCENT } else { 1 } {
                found.push(holder);
            }
        }

        // Older files may take more space, but they must not hide the one that fills the disk now.
        found.sort_by_key(|holder| Reverse(holder.amount));
        found.truncate(MAX_HOLDERS - usize::from(growing.is_some()));
        found.extend(growing);
        found.sort_by_key(|holder| Reverse(holder.amount));
        found
    }

    /// Only deleted files are held by processes: ending the writer of any other frees nothing.
    fn of_deleted_files(&self, owners: &Owners) -> Vec<Holder> {
        let mut by_owner: BTreeMap<Party, Vec<&Handle>> = BTreeMap::new();
        let mut seen = BTreeSet::new();
        for handle in self
            .open
            .iter()
            .filter(|h| h.is_deleted && seen.insert(h.id))
        {
            if let Some(owner) = owners.of(handle.pid) {
                by_owner
                    .entry(Party::Local(owner, None))
                    .or_default()
                    .push(handle);
            }
        }
        let mut found = vec![];
        for (party, files) in by_owner {
            let amount: u64 = match self.shortage.resource {
                "inodes" => files.len() as u64,
                _ => files.iter().map(|file| file.bytes).sum(),
            };
            let holder = self.shortage.largest(vec![(party, amount)], owners).pop();
            if let Some((mut holder, file)) = holder.zip(files.iter().max_by_key(|f| f.bytes)) {
                holder.text += &format!(" in deleted files, such as {}", excerpt(&file.path));
                found.push(holder);
            }
        }
        found
    }
}
