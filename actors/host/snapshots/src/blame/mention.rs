//! Whether an error message is about a change.

use super::Suspect;
use hale_model::change::{Kind, Part, State};
use hale_model::log_meaning::{Meaning, is_any, is_os_error};
use hale_model::pattern::Pattern;

const OF_PEERS: [Meaning; 6] = [
    Meaning::NameNotResolved,
    Meaning::ConnectFailed,
    Meaning::NoRoute,
    Meaning::PeerUnresponsive,
    Meaning::DatabaseNotReady,
    Meaning::DatabaseLost,
];
const OF_ACCESS: [Meaning; 3] = [
    Meaning::PermissionDenied,
    Meaning::NotPermitted,
    Meaning::WrongFileMode,
];
const OF_ABSENCE: [Meaning; 2] = [Meaning::NoSuchFile, Meaning::NoDestination];

/// A program refuses a file that is too open, or that has the wrong owner.
static REFUSED_MODE: Pattern =
    Pattern::new(r"\b(permissions|owner(ship)?|owned by|world.(access|readable|writ\w+))\b");

pub(super) fn is_about_a_peer(line: &str) -> bool {
    is_any(line, &OF_PEERS)
}

/// Such an error names a configuration file only as the place that asked for the resource.
pub(super) fn is_about_the_host(line: &str) -> bool {
    is_os_error(line) || is_about_a_peer(line) || is_about_access(line)
}

fn is_about_access(line: &str) -> bool {
    is_any(line, &OF_ACCESS) || REFUSED_MODE.matches(line)
}

/// Returns whether an error is about a missing directory, or about an owner or mode.
pub(super) fn of_place(suspect: &Suspect, line: &str) -> bool {
    // That the directory is gone has been measured, so the error's wording does not matter.
    let is_gone = suspect.change.kind == Kind::Removed && suspect.change.state != State::Good;
    let is_missing =
        || suspect.change.part == Part::Directory && (is_gone || is_any(line, &OF_ABSENCE));
    of_path(suspect, line) && (is_about_access(line) || is_missing())
}

/// Returns whether an error could be about the suspect, but has no absolute path.
pub(super) fn of_some_place(suspect: &Suspect, line: &str) -> bool {
    let mut words = line.split([' ', '"', '\'', '(', '=']);
    !words.any(|word| word.starts_with('/'))
        && match suspect.change.part {
            Part::Directory => is_any(line, &OF_ABSENCE),
            _ => is_any(line, &OF_ACCESS),
        }
}

/// Returns whether an error is about the content of a file or a release.
pub(super) fn of_content(suspect: &Suspect, line: &str) -> bool {
    let change = &suspect.change;
    let is_missing = || change.kind != Kind::Modified && is_any(line, &OF_ABSENCE);
    let is_its_own = || match change.part {
        Part::Release if is_any(line, &OF_ABSENCE) => true,
        Part::Release if suspect.edit.is_none() && is_any(line, &OF_ACCESS) => true,
        _ => is_missing() || !is_about_the_host(line),
    };
    of_path(suspect, line) && is_its_own()
        || suspect.edit.iter().any(|edit| edit.shows_in(line))
        || suspect.modules.show_in(line)
}

/// Returns whether an error may cite an addition, such as a user, because it is not loaded yet.
pub(super) fn may_miss(suspect: &Suspect, line: &str) -> bool {
    suspect.change.state == State::Pending
        && suspect.edit.iter().any(|edit| !edit.removes_a_line)
        && !of_path(suspect, line)
        && !is_any(line, &[Meaning::BadConfig, Meaning::ParseError])
}

/// Returns whether a line names the suspect, or a path below it.
pub(super) fn of_path(suspect: &Suspect, line: &str) -> bool {
    let subject = &suspect.change.subject;
    // systemd starts each of its lines with the name of the unit's file.
    let name = subject.rsplit('/').next();
    let name = name.filter(|name| name.contains('.') && suspect.change.part != Part::Definition);
    let paths = suspect.aliases.iter().chain([subject]).map(String::as_str);
    let mut paths = paths.filter(|path| path.starts_with('/')).chain(name);
    paths.any(|path| contains_path(line, path))
}

/// Returns whether a line has a path as a whole, or as the start of a longer one.
pub fn contains_path(line: &str, path: &str) -> bool {
    let is_name = |c: char| c.is_alphanumeric() || "_-@".contains(c);
    line.match_indices(path).any(|(at, _)| {
        let (before, after) = (&line[..at], &line[at + path.len()..]);

        // A path may be written as a URL, and `/var/run` is a link to `/run`.
        let before = match before.strip_suffix("/var") {
            Some(start) if path.starts_with("/run/") => start,
            _ => before,
        };
        let is_url = path.starts_with('/') && before.ends_with("://");
        (is_url || !before.ends_with(|c| is_name(c) || c == '/' || c == '.'))
            && !after.trim_start_matches('.').starts_with(is_name)
    })
}
