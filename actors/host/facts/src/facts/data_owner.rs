//! `facts.data_owner`: the data files that another account has got since the service last worked.

use super::{Facts, Read, snapshots};
use hale_host::account::Names;
use hale_host::path::{Last, Resolved};
use hale_host::text::excerpt;
use hale_host::{ReadError, blocking, proc, time};
use hale_model::Timestamp;
use hale_model::change::{Part, State};
use hale_snapshots::authors::{self, Site};
use hale_snapshots::known_good::jobs::{self, Act, Author};
use hale_snapshots::known_good::{Purpose, Snapshot};
use serde::Serialize;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

const MAX_ENTRIES: usize = 100_000;
const MAX_DESCRIPTORS: usize = 1024;
/// As for a restore: after a start, without one, and after input on a terminal.
const REQUESTED_REST: Duration = Duration::from_secs(15);
const IMMEDIATE_REST: Duration = Duration::from_secs(60);
const TERMINAL_REST: Duration = Duration::from_secs(120);

/// A data directory that belonged to the service's account while it worked, and in which entries have
/// got another owner since. Absent if there is none.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DataOwner {
    /// The directory.
    pub directory: String,
    /// Its earlier owner, as `USER:GROUP`.
    pub owner: String,
    /// The number of those entries.
    pub count: u64,
    /// Whether they have rested, and no process or person may still be at work on them.
    pub has_rested: bool,
    /// Why the new owner may be intended, or the service must not get one of the entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hazard: Option<String>,
    /// Why the change may be one step of several: no timer's or cron's job has made it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
}

/// The entries below a directory that do not belong to its account.
#[derive(Default)]
struct Foreign {
    taken: u64,
    first_at: Option<Timestamp>,
    last_at: Timestamp,
    hazard: Option<String>,
}

pub(super) async fn read(facts: &Facts) -> Read<DataOwner> {
    let Some(known) = facts.known_good()? else {
        return Ok(None);
    };
    let changes = Box::pin(snapshots::differences(facts)).await?;
    // A failed start leaves its own temporary environment files behind.
    let is_temporary = |path: &str| path.starts_with("/run/") && !path.starts_with("/run/systemd/");
    let edit = changes.into_iter().find(|c| {
        c.state != State::Good && c.part <= Part::Configuration && !is_temporary(&c.subject)
    });
    let service = facts.service().await?.cloned().unwrap_or_default();
    let terminals = facts.resources.clients.terminals;

    let measure = move || -> Result<_, ReadError> {
        let Some((directory, foreign)) = find(&known) else {
            return Ok(None);
        };
        let attributes = known.places[directory].attributes;

        // A move to another account changes the unit or the settings too.
        let edit = edit.map(|change| format!("{} has changed too", change.subject));
        let hazard =
            foreign
                .hazard
                .or(edit)
                .or(other_user(directory, attributes.uid, &service.pids)?);

        let now = time::timestamp(SystemTime::now());
        let is_untouched = known
            .process
            .is_some_and(|(pid, _)| service.pids.contains(&pid));
        let rest = if is_untouched {
            IMMEDIATE_REST
        } else {
            REQUESTED_REST
        };
        let site = Site::of(&[], [directory].into_iter());
        let has_rested = now.since(foreign.last_at) >= rest
            && terminals
                .last_input()?
                .is_none_or(|input| now.since(input.at) >= TERMINAL_REST)
            && authors::on(&site, &service.pids, &known, &[])?.is_none();

        let fact = DataOwner {
            directory: directory.display().to_string(),
            owner: format!(
                "{}:{}",
                Names::of_users().get(attributes.uid),
                Names::of_groups().get(attributes.gid)
            ),
            count: foreign.taken,
            has_rested,
            hazard: hazard.as_deref().map(excerpt),
            doubt: None,
        };
        Ok(foreign.first_at.map(|at| (fact, at)))
    };
    let Some((mut fact, changed_at)) = blocking(measure).await?? else {
        return Ok(None);
    };

    // A service that keeps writing to an open file changes its time again, so the first time counts.
    let act = (Act::Chown(fact.directory.clone().into()), changed_at);
    match Box::pin(jobs::author(&[act])).await {
        Author::NoOne => {}
        Author::RunningJob(_) => fact.has_rested = false,
        Author::Unknown => fact.doubt = Some(jobs::doubt(jobs::OWNER_CHANGE)),
    }
    Ok(Some(fact))
}

/// Returns the first outermost data directory with such entries.
fn find(known: &Snapshot) -> Option<(&Path, Foreign)> {
    let user = known.worker.filter(|user| *user != 0)?;
    let own = known.places.iter().filter(|(_, place)| {
        place.is_directory && place.purpose == Purpose::Data && place.attributes.uid == user
    });
    let mut directories = Vec::from_iter(own.map(|(path, _)| path.as_path()));
    directories.dedup_by(|inner, outer| inner.starts_with(outer));

    directories.into_iter().find_map(|path| {
        // The account may no longer be able to enter it, so it is resolved as root, without links.
        let found = hale_host::path::resolve(path, Last::Keep)
            .ok()
            .filter(|found| found.path() == path)?;
        let mut foreign = Foreign::default();
        foreign.visit(&found, known, user, &mut MAX_ENTRIES.clone());

        let inode = known.origins.get(path).map(|origin| origin.version.0);
        if found.metadata().ok().map(MetadataExt::ino) != inode
            && found
                .parent()
                .is_some_and(|parent| !parent.control().is_root_alone())
        {
            foreign.hazard = Some(format!("{} has been replaced", path.display()));
        }
        (foreign.taken > 0).then_some((path, foreign))
    })
}

impl Foreign {
    fn visit(&mut self, directory: &Resolved, known: &Snapshot, user: u32, room: &mut usize) {
        const MAX_DEPTH: usize = 40;

        let entries = directory
            .entries()
            .ok()
            .filter(|_| directory.path().iter().count() < MAX_DEPTH);
        let Some(entries) = entries else {
            self.hazard = Some(format!("Hale cannot list {}", directory.path().display()));
            return;
        };
        for entry in entries {
            let Some(left) = room.checked_sub(1) else {
                self.hazard = Some("it has over 100,000 entries".into());
                return;
            };
            *room = left;
            let Ok(metadata) = entry.metadata() else {
                continue;
            };

            // What was closed to the service while it worked is not its data.
            let changed_at = Timestamp::from_millis(
                metadata.ctime().saturating_mul(1000) + metadata.ctime_nsec() / 1_000_000,
            );
            let is_foreign = metadata.uid() != user && !metadata.is_symlink();
            if is_foreign && changed_at > known.taken_at {
                self.taken += 1;
                self.first_at = Some(self.first_at.map_or(changed_at, |at| at.min(changed_at)));
                self.last_at = self.last_at.max(changed_at);
            } else if is_foreign
                && metadata.is_file()
                && metadata.len() > 0
                && metadata.mode() & 0o004 == 0
            {
                let path = directory.path().join(entry.file_name());
                self.hazard = Some(format!(
                    "{} was not the service's while it worked",
                    path.display()
                ));
            }

            if metadata.is_dir() {
                match directory.child(&entry.file_name()) {
                    Ok(inner) => self.visit(&inner, known, user, room),
                    Err(error) => {
                        self.hazard = Some(format!("Hale cannot list all of it: {error}"))
                    }
                }
            }
        }
    }
}

/// Describes a process of another account that uses a directory. One of root's that only reads, such
/// as a backup, does not depend on the owner.
fn other_user(directory: &Path, user: u32, own: &[i32]) -> Result<Option<String>, ReadError> {
    let users = proc::select(|pid| {
        let process = proc::of(pid);
        let uid = process.status()?.euid;
        if uid == user || own.contains(&pid) {
            return Ok(false);
        }

        let open = process.first_descriptors(MAX_DESCRIPTORS)?;
        let mut inside = open.iter().filter(|fd| fd.target.starts_with(directory));
        Ok(inside.any(|fd| uid != 0 || fd.is_writable())
            || uid != 0 && process.cwd()?.starts_with(directory))
    })?;

    let user = proc::existing(&users)?.into_iter().next();
    Ok(user.map(|process| {
        format!(
            "{} (process {}) uses it under another account",
            process.name, process.pid
        )
    }))
}
