//! `facts.core_dumps`: the core dumps in a directory.

use super::log_files::MAX_FILES;
use super::{Facts, Read};
use hale_host::files::holds::{self, Hold, Reason};
use hale_host::files::open::{self, Handle};
use hale_host::files::{self, Entry, Scan, log_name, protection};
use hale_host::proc::{self, sysctl};
use hale_host::{Optional, ReadError, blocking};
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const MIN_BYTES: u64 = 64 << 10;
const NAMES: &str = "core,core.*,core-*,*.core,*.crash,*.dmp";
/// Where systemd-coredump, Apport and kdump store dumps.
const DUMP_DIRECTORIES: [&str; 5] = [
    "/var/lib/systemd/coredump",
    "/var/lib/apport/coredump",
    "/var/crash",
    "/var/core",
    "/var/cores",
];

/// The core dumps directly in the directory `facts.disk.path`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CoreDumps {
    /// Why this host would write dumps there: it is a standard directory, that of
    /// `kernel.core_pattern` or the service's `coredump_dir`, or a process works in it. Dumps
    /// elsewhere may be reports from customers.
    pub location: Location,
    /// The oldest 200 dumps; none if there is a `hold`. Outside a dump directory, a file counts
    /// only if it is named `core` or `core.PID` and has the header of a core file.
    pub files: Vec<CoreDump>,
    /// The space that all dumps take.
    pub bytes: u64,
    /// Whether they explain the incident, as in `facts.space`.
    pub is_significant: bool,
    /// A reason to keep them all: a note or marker, or a dump that is open for reading or was read
    /// in the last day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<Hold>,
    /// Whether the scan saw every file. Otherwise it may have missed a hold, and `files` is empty.
    pub is_complete: bool,
}

/// What a directory is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Location {
    /// The host is configured to store dumps there.
    DumpDirectory,
    /// A process works there, so the kernel's default pattern puts its dumps there.
    WorkingDirectory,
    /// Neither.
    Other,
}

/// A core dump.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CoreDump {
    /// Its path.
    pub path: String,
    /// The whole hours since it was written.
    pub age_hours: u64,
    /// The number of newer dumps of the same program, judging by their names.
    pub newer: u64,
}

pub(super) async fn read(facts: &Facts) -> Read<CoreDumps> {
    let Some(disk) = facts.disk().await?.cloned() else {
        return Ok(None);
    };
    let configured = facts.target().text("coredump_dir").map(str::to_owned);
    let protected = facts.protected();
    blocking(move || {
        let directory = Path::new(&disk.path);
        let mut dumps = list(
            directory,
            locate(directory, configured)?,
            &open::all()?,
            &protected,
        );
        dumps.is_significant = disk.is_significant(dumps.bytes);
        Ok(Some(dumps))
    })
    .await?
}

fn locate(directory: &Path, configured: Option<String>) -> Result<Location, ReadError> {
    let pattern = sysctl::read("kernel.core_pattern")
        .optional()?
        .unwrap_or_default();
    let mut known = DUMP_DIRECTORIES.into_iter().chain(configured.as_deref());
    let works_there = |pid| Ok(proc::of(pid).cwd().if_visible()?.as_deref() == Some(directory));
    if known.any(|d| directory.starts_with(d)) || Path::new(&pattern).parent() == Some(directory) {
        Ok(Location::DumpDirectory)
    } else if proc::select(works_there)?.is_empty() {
        Ok(Location::Other)
    } else {
        Ok(Location::WorkingDirectory)
    }
}

fn list(directory: &Path, location: Location, open: &[Handle], protected: &[PathBuf]) -> CoreDumps {
    let (scan, below) = (Scan::of(directory, 1), Scan::of(directory, 2));
    let is_complete = scan.is_complete && below.is_complete;
    let mut dumps: Vec<&Entry> = scan
        .removable_files()
        .filter(|file| is_dump(file, location))
        .collect();
    dumps.sort_by_key(|dump| std::cmp::Reverse(dump.metadata.modified().ok()));
    let is_open = |dump: &Entry| open.iter().any(|h| h.id == dump.id() && !h.writes());
    let examined = dumps
        .iter()
        .find(|dump| is_open(dump) || dump.was_read_recently());
    let hold = examined.map(|dump| Hold::new(&dump.path, Reason::InUse));
    let hold = hold.or_else(|| {
        dumps
            .iter()
            .find_map(|d| protection::of(&d.path, protected))
    });
    let hold = hold.or_else(|| holds::of_directory(directory, &below.entries));
    let mut seen: BTreeMap<String, u64> = BTreeMap::new();
    let mut files = vec![];
    for dump in dumps.iter().filter(|_| hold.is_none() && is_complete) {
        let newer = seen.entry(program(dump.name())).or_default();
        files.push(CoreDump {
            path: dump.path.clone(),
            age_hours: dump.age_seconds() / 3600,
            newer: *newer,
        });
        *newer += 1;
    }
    CoreDumps {
        location,
        files: files.into_iter().rev().take(MAX_FILES).collect(),
        bytes: dumps.iter().map(|dump| dump.bytes()).sum(),
        is_significant: false,
        hold,
        is_complete,
    }
}

fn is_dump(file: &Entry, location: Location) -> bool {
    if file.metadata.len() < MIN_BYTES {
        return false;
    }
    if location == Location::DumpDirectory {
        return log_name::is_log(&file.path, NAMES);
    }
    // elf(5): the type at offset 16 is ET_CORE, 4, in either byte order.
    let is_core =
        |h: Vec<u8>| h.starts_with(b"\x7fELF") && (h.ends_with(&[4, 0]) || h.ends_with(&[0, 4]));
    program(file.name()) == "core" && files::read_at(&file.path, 0, 18).is_some_and(is_core)
}

/// Returns a dump's name without the parts that are process IDs, times and boot IDs.
fn program(name: &str) -> String {
    let is_number = |part: &&str| {
        part.bytes().all(|b| b.is_ascii_hexdigit()) && part.bytes().any(|b| b.is_ascii_digit())
    };
    let parts = name.split(['.', '-', '_']).filter(|part| !is_number(part));
    parts.collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::test_files::create;

    #[test]
    fn dumps_are_counted_by_program_and_kept_while_one_is_open() {
        let root = tempfile::tempdir().unwrap();
        let file = |name, age_days| create(root.path(), name, &[1; 70_000], age_days);
        let oldest = file("core.shop.1000.7d1f.12.1798000000.zst", 3);
        file("core.mail.0.7d1f.13.1798000001.zst", 2);
        file("core.shop.1000.7d1f.14.1798000002.zst", 1);
        let dumps = list(root.path(), Location::DumpDirectory, &[], &[]).files;
        let found: Vec<_> = dumps.iter().map(|d| (d.age_hours, d.newer)).collect();
        assert_eq!(found, [(72, 1), (48, 0), (24, 0)]);

        let _debugger = std::fs::File::open(&oldest).unwrap();
        let open = open::of([std::process::id() as i32]).unwrap();
        let dumps = list(root.path(), Location::DumpDirectory, &open, &[]);
        assert_eq!(
            (dumps.files, dumps.hold),
            (vec![], Some(Hold::new(&oldest, Reason::InUse)))
        );
    }

    #[test]
    fn in_a_working_directory_only_real_core_files_count() {
        let root = tempfile::tempdir().unwrap();
        let elf = |kind: u8| [&b"\x7fELF"[..], &[0; 12], &[kind, 0], &[0; 70_000]].concat();
        let dump = create(root.path(), "core.4711", &elf(4), 2);
        create(root.path(), "core", &elf(3), 2);
        create(root.path(), "core.saved", &elf(4), 2);
        let dumps = list(root.path(), Location::WorkingDirectory, &[], &[]).files;
        assert_eq!(dumps.iter().map(|d| &d.path).collect::<Vec<_>>(), [&dump]);
    }
}
