//! Finds what a service needs, but is gone or closed to its account. Everything here blocks.

use hale_host::Properties;
use hale_host::account::Names;
use hale_host::path::{self, Access, Account, Last, Principal};
use hale_model::change::Part;
use hale_model::risk::{Kind, Risk};
use hale_snapshots::known_good::scan::Scan;
use hale_snapshots::known_good::{Attributes, Purpose, Snapshot};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

const READ: u32 = 0o4;
const WRITE: u32 = 0o2;
const EXECUTE: u32 = 0o1;

/// Returns the risks. `is_valid` says that the product's test accepts the configuration as it is.
pub(super) fn risks(
    known: &Snapshot,
    scan: &Scan,
    unit: Option<&Properties>,
    is_valid: bool,
) -> Vec<Risk> {
    let mut all = unit
        .map(|unit| of_unit(unit, known, scan))
        .unwrap_or_default();
    let command = unit.map_or("", |unit| unit.get("ExecStart"));
    for (path, place) in known.places.iter().filter(|(_, place)| place.is_directory) {
        // A server creates and removes other directories by itself.
        let is_named = scan
            .mentioned
            .iter()
            .any(|named| named.path.starts_with(path))
            || path.to_str().is_some_and(|text| command.contains(text))
            || place.purpose == Purpose::Log && path.parent() == Some(Path::new("/var/log"));
        if is_named && !is_managed(known, path) && path::is_absent(path) {
            let remedy = format!("restore the directory, with {}", describe(place.attributes));
            all.push(Risk::new(Kind::Missing, path.display(), "is gone", &remedy));
        }
    }
    for path in &scan.missing {
        let part = known
            .files
            .get(path)
            .map(|file| file.part)
            .or(known.links.get(path).map(|link| link.part));
        all.extend(
            part.filter(|part| *part == Part::Release || !is_valid)
                .map(|_| gone(path)),
        );
    }
    // Many servers read their files as root, and only then switch to their own account.
    let starter = match unit.map(|unit| unit.get("User")) {
        Some("") => Some(0),
        _ => known.account,
    };
    all.extend(closed(known, scan, starter));
    let mut distinct: Vec<Risk> = vec![];
    for risk in all {
        if !distinct
            .iter()
            .any(|above| Path::new(&risk.subject).starts_with(&above.subject))
        {
            distinct.push(risk);
        }
    }
    distinct
}

fn is_managed(known: &Snapshot, path: &Path) -> bool {
    known
        .sources
        .managed
        .iter()
        .any(|directory| path.starts_with(directory))
}

fn gone(path: &Path) -> Risk {
    Risk::new(
        Kind::Missing,
        path.display(),
        "is gone",
        "put it back, or correct the setting that names it",
    )
}

/// Returns what systemd needs for a start.
fn of_unit(unit: &Properties, known: &Snapshot, scan: &Scan) -> Vec<Risk> {
    let state = unit.get("LoadState");
    if state != "loaded" {
        let risk = Risk::new(
            Kind::Config,
            unit.id(),
            &format!("cannot be loaded ({state})"),
            "restore or unmask the unit, and run `systemctl daemon-reload`",
        );
        return Vec::from_iter((unit.get("ActiveState") == "active").then(|| risk.blocking()));
    }
    if [
        "RootDirectory",
        "RootImage",
        "BindPaths",
        "BindReadOnlyPaths",
    ]
    .iter()
    .any(|key| !unit.get(key).is_empty())
    {
        return vec![];
    }
    if unit.get("NeedDaemonReload") == "yes" {
        return of_edited_unit(known, scan);
    }
    let required = |key| {
        unit.all(key)
            .filter(|line| line.contains("ignore_errors=no"))
    };
    let commands = required("ExecStartPre").chain(required("ExecStart"));
    let programs = Vec::from_iter(
        commands.filter_map(|line| Some(line.split_once("path=")?.1.split_once(" ;")?.0)),
    );
    let files = required("EnvironmentFiles").filter_map(|line| Some(line.rsplit_once(" (")?.0));
    let needed = programs
        .iter()
        .copied()
        .chain(files)
        .chain([unit.get("WorkingDirectory")]);
    let judge = |name: &str| {
        let path = Some(Path::new(name))
            .filter(|path| path.is_absolute() && !name.contains('*') && !is_managed(known, path))?;
        match path::resolve(path, Last::Follow).ok()?.metadata() {
            Ok(found) => (programs.contains(&name) && found.mode() & 0o111 == 0).then(|| {
                Risk::new(
                    Kind::Access,
                    name,
                    "is not executable",
                    "restore its execute bits",
                )
            }),
            Err(_) => Some(gone(path)),
        }
    };
    let mut risks = Vec::from_iter(needed.filter_map(judge).map(Risk::blocking));
    let user = unit.get("User");
    // A directory service may know the account, so the start is not certain to fail.
    let is_system_account = known.account.is_some_and(|uid| (1..1000).contains(&uid));
    if is_system_account
        && user.contains(char::is_alphabetic)
        && Names::of_users().id(user).is_none()
    {
        risks.push(Risk::new(
            Kind::Missing,
            user,
            "is its account, and is not in /etc/passwd",
            "create the account with its former ID",
        ));
    }
    risks
}

/// Returns the problems of unit files that systemd has not read yet, as it will at boot.
fn of_edited_unit(known: &Snapshot, scan: &Scan) -> Vec<Risk> {
    let units = |of: &Snapshot| {
        Vec::from_iter(
            of.files
                .iter()
                .filter(|(_, file)| file.part == Part::Definition)
                .map(|(path, _)| path.clone()),
        )
    };
    let is_main =
        |path: &&std::path::PathBuf| path.extension().is_some_and(|kind| kind == "service");
    let (before, now) = (units(known), units(&scan.state));
    let lost = before
        .iter()
        .find(is_main)
        .filter(|_| !now.iter().any(|path| is_main(&path)));
    let edited = now
        .iter()
        .filter(|path| !known.has_same_file(&scan.state, path));
    let texts = Vec::from_iter(edited.filter_map(|path| scan.text(path)));
    let programs = texts
        .iter()
        .flat_map(|text| text.lines())
        .filter_map(|line| line.strip_prefix("ExecStart=")?.split_whitespace().next());
    let missing = programs
        .filter(|name| name.starts_with('/') && !name.contains('%') && path::is_absent(name));
    missing
        .map(Path::new)
        .chain(lost.map(AsRef::as_ref))
        .map(gone)
        .collect()
}

fn closed(known: &Snapshot, scan: &Scan, starter: Option<u32>) -> Vec<Risk> {
    let places = known
        .places
        .iter()
        .filter(|(path, _)| !is_managed(known, path))
        .map(|(path, place)| {
            let enter = if place.is_directory { EXECUTE } else { READ };
            match place.purpose {
                Purpose::Input => (path, place.attributes, starter, enter),
                Purpose::Data => (path, place.attributes, known.worker, enter | WRITE),
                _ => (
                    path,
                    place.attributes,
                    known.account,
                    enter & EXECUTE | WRITE,
                ),
            }
        });
    let files = known.files.iter().filter(|(path, file)| {
        file.part != Part::Definition && scan.state.files.contains_key(*path)
    });
    let files = files.map(|(path, file)| {
        (
            path,
            file.attributes,
            starter,
            if known.program.as_ref() == Some(path) {
                EXECUTE
            } else {
                READ
            },
        )
    });
    let judge = |(path, was, user, needed): (&std::path::PathBuf, Attributes, Option<u32>, u32)| {
        let (user, found) = (
            user.filter(|uid| *uid > 0)?,
            path::resolve(path, Last::Follow).ok()?,
        );
        let is = Some(Attributes::from(found.metadata().ok()?)).filter(|is| *is != was)?;
        let account = Account::of(Principal::User(user));
        let lost = was.rights_of(&account) & !is.rights_of(&account) & needed;
        // An access control list may grant what the mode does not.
        (lost != 0 && !(lost == READ && found.is_open_to(&account, Access::Read))).then(|| {
            let predicate = format!(
                "is closed to {}: it has {}",
                Names::of_users().get(user),
                describe(is)
            );
            Risk::new(
                Kind::Access,
                path.display(),
                &predicate,
                &format!("restore {}", describe(was)),
            )
        })
    };
    places.chain(files).filter_map(judge).collect()
}

fn describe(Attributes { uid, gid, mode }: Attributes) -> String {
    format!(
        "the owner {}:{} and the mode {mode:04o}",
        Names::of_users().get(uid),
        Names::of_groups().get(gid)
    )
}
