//! Finds and reads the files that may be a service's access logs. Everything here blocks.

use super::formats::Format;
use super::line;
use crate::monitoring::MAX_POLL_BYTES;
use hale_host::proc::{self, Descriptor, View};
use hale_host::{Target, path, proxy_config};
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const MAX_LOGS: usize = 16;
const MAX_CONFIG_FILES: usize = 200;
/// A log has an unknown format after this many lines without a request.
const MAX_UNPARSED_LINES: usize = 5;
/// The same limit for a log that has had requests, and may also hold stack traces.
const MAX_LINES_BETWEEN_REQUESTS: usize = 200;
/// The shortest time between 2 searches for the successor of a log.
const SUCCESSOR_INTERVAL: Duration = Duration::from_secs(6);
const SERVERS: [&str; 4] = ["nginx", "apache2", "httpd", "haproxy"];

/// Returns whether a file's name says that it is an access log.
pub(super) fn is_named(log: &Path) -> bool {
    log.file_name()
        .is_some_and(|name| name.to_string_lossy().contains("access"))
}

/// Returns the logs among the open files of a process.
pub(super) fn written(pid: i32, open: &[Descriptor]) -> BTreeSet<PathBuf> {
    let is_log = |fd: &&Descriptor| {
        let is_in_log_directory = fd.target.iter().any(|part| part == "log" || part == "logs");
        (fd.number <= 2 || is_in_log_directory || is_named(&fd.target))
            && fd.target.is_absolute()
            && fd.is_writable()
            && path::is_file(&fd.target)
    };
    match proc::of(pid).shares(View::Root) {
        Ok(true) => open
            .iter()
            .filter(is_log)
            .map(|fd| fd.target.clone())
            .collect(),
        _ => BTreeSet::new(),
    }
}

/// Returns the log that is named after a system unit. A server that forks for each client may have
/// it open only during a session.
pub(super) fn of_unit(unit: &str) -> Option<PathBuf> {
    let name = unit.strip_suffix(".service")?;
    let log = Path::new("/var/log").join(format!("{name}.log"));
    (!name.contains('/') && path::is_file(&log)).then_some(log)
}

/// Returns the files in the setting `access_log`, which is a path or a list of paths.
pub(super) fn configured(target: &Target) -> Vec<PathBuf> {
    let values = match target.settings.get("access_log") {
        Some(Value::Array(list)) => list.as_slice(),
        Some(value) => std::slice::from_ref(value),
        None => &[],
    };
    let paths = values.iter().filter_map(Value::as_str);
    paths
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
        .collect()
}

/// Replaces `tails` with the logs to read from now on. `open` has those that the service writes.
pub(super) fn choose(
    tails: &mut BTreeMap<PathBuf, Tail>,
    target: &Target,
    open: BTreeSet<PathBuf>,
) {
    let mut known = std::mem::take(tails);
    let has_requests = |log: &Path| known.get(log).is_some_and(|tail| tail.has_requests);

    // A log is also closed while the service is down.
    let closed = known
        .keys()
        .filter(|log| !open.contains(*log) && has_requests(log) && path::is_file(log));
    let closed = Vec::from_iter(closed.map(|log| (false, log.clone())));
    let open = open
        .into_iter()
        .map(|log| (is_named(&log) || has_requests(&log), log));

    // Some servers put the date in the name, so the files of earlier days must give way.
    let mut found = Vec::from_iter(open.chain(closed));
    found.sort_by_cached_key(|(is_preferred, log)| Reverse((*is_preferred, modified(log))));

    let found = found.into_iter().map(|(_, log)| log);
    for log in configured(target).into_iter().chain(found) {
        if tails.len() < MAX_LOGS && !tails.contains_key(&log) {
            let mut tail = known.remove(&log).unwrap_or_default();
            tail.chosen_at = Some(SystemTime::now());
            tails.insert(log, tail);
        }
    }
}

/// Returns whether a file has appeared beside the access log that was written last, since its last
/// line and since the logs were chosen. The server may have gone on to that file.
pub(super) fn may_have_moved(tails: &BTreeMap<PathBuf, Tail>) -> bool {
    let with_requests = tails.iter().filter(|(_, tail)| tail.has_requests);
    let Some((log, tail)) = with_requests.max_by_key(|(_, tail)| tail.written_at) else {
        return false;
    };

    let is_due = tail.chosen_at.is_some_and(|at| {
        at.elapsed()
            .is_ok_and(|elapsed| elapsed >= SUCCESSOR_INTERVAL)
    });
    // The clock of file times is coarse, so the last line and the new file may have the same time.
    is_due && log.parent().and_then(modified) >= tail.chosen_at.max(tail.written_at)
}

fn modified(file: &Path) -> Option<SystemTime> {
    path::identify(file).ok()?.modified().ok()
}

/// Returns the formats in a web server's configuration directory.
pub(super) fn formats(server: &proc::Process) -> Vec<Format> {
    if !SERVERS.contains(&server.name.as_str()) {
        return vec![];
    }
    let command = proc::of(server.pid).cmdline().unwrap_or_default();
    let mut words = command
        .split(' ')
        .skip_while(|word| !["-c", "-f"].contains(word));
    let mut files = Vec::from_iter(words.nth(1).map(PathBuf::from));
    for entry in path::list(Path::new("/etc").join(&server.name))
        .into_iter()
        .flatten()
    {
        if !entry.to_string_lossy().ends_with("-available") {
            files.extend(
                path::list(&entry)
                    .into_iter()
                    .flatten()
                    .take(MAX_CONFIG_FILES),
            );
            files.insert(0, entry);
        }
    }
    let texts = files
        .iter()
        .take(MAX_CONFIG_FILES)
        .map(|file| proxy_config::read(file));
    Format::all_in(
        &Vec::from_iter(texts.filter(|text| text.contains("ormat") || text.contains("CustomLog")))
            .join("\n"),
    )
}

/// The position in a log. The file is opened for each read, so a rotated one is never held open.
#[derive(Debug, Default)]
pub(super) struct Tail {
    /// The inode and the offset, after the first read.
    position: Option<(u64, u64)>,
    /// Whether a line was a request.
    pub(super) has_requests: bool,
    /// The lines since the last read that had a request.
    unparsed_lines: usize,
    chosen_at: Option<SystemTime>,
    written_at: Option<SystemTime>,
}

impl Tail {
    pub(super) fn is_new(&self) -> bool {
        self.position.is_none()
    }

    /// Records whether the text of a read had a request.
    pub(super) fn note(&mut self, text: &str, has_requests: bool) {
        self.has_requests |= has_requests;
        let lines = text.lines().filter(|text| !line::is_own(text));
        self.unparsed_lines = match has_requests {
            true => 0,
            false => self.unparsed_lines.saturating_add(lines.count()),
        };
    }

    /// Returns whether the log grows without yielding requests.
    pub(super) fn has_unknown_format(&self) -> bool {
        self.unparsed_lines
            >= match self.has_requests {
                true => MAX_LINES_BETWEEN_REQUESTS,
                false => MAX_UNPARSED_LINES,
            }
    }

    /// Returns the newest of the complete lines since the last read, and how many times more there were.
    pub(super) fn read(&mut self, log: &Path) -> std::io::Result<(String, f64)> {
        let known = *self.position.get_or_insert_default();
        if path::identify(log).is_ok_and(|m| (m.ino(), m.len()) == known) {
            return Ok((String::new(), 1.0));
        }
        let file = path::open(log)?;
        let metadata = file.metadata()?;
        let (inode, length) = (metadata.ino(), metadata.len());
        self.written_at = metadata.modified().ok();
        let offset = if known.0 == inode && known.1 <= length {
            known.1
        } else {
            0
        };
        let from = offset.max(length.saturating_sub(MAX_POLL_BYTES as u64));
        let mut bytes = vec![0; (length - from) as usize];
        let count = file.read_at(&mut bytes, from)?;
        let end = bytes[..count]
            .iter()
            .rposition(|b| *b == b'\n')
            .map_or(0, |at| at + 1);
        self.position = Some((inode, from + end as u64));
        let start = bytes[..end]
            .iter()
            .position(|b| *b == b'\n')
            .filter(|_| from > offset)
            .map_or(0, |at| at + 1);
        let weight = ((length - offset) as f64 / MAX_POLL_BYTES as f64).max(1.0);
        Ok((
            String::from_utf8_lossy(&bytes[start..end]).into_owned(),
            weight,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    fn create(log: &Path, age_seconds: u64) {
        let mut file = std::fs::File::create(log).unwrap();
        file.write_all(b"a request\n").unwrap();
        let at = SystemTime::now() - Duration::from_secs(age_seconds);
        file.set_modified(at).unwrap();
    }

    #[test]
    fn the_files_of_earlier_days_give_way_to_the_open_one() {
        for name in ["access.DAY.log", "requests-DAY.txt"] {
            let directory = tempfile::tempdir().unwrap();
            let mut tails = BTreeMap::new();
            for day in 10..50 {
                let log = directory.path().join(name.replace("DAY", &day.to_string()));
                create(&log, 100 - day);
                choose(&mut tails, &Target::default(), [log.clone()].into());
                tails.get_mut(&log).unwrap().note("", true);
            }
            assert_eq!(tails.len(), MAX_LOGS);
        }
    }

    #[test]
    fn a_file_that_appears_after_the_last_line_may_be_the_successor() {
        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("access.1.log");
        let ago = |seconds| SystemTime::now() - Duration::from_secs(seconds);
        create(&log, 30);
        let handle = std::fs::File::open(directory.path()).unwrap();
        handle.set_modified(ago(90)).unwrap();

        let mut tail = Tail::default();
        tail.read(&log).unwrap();
        tail.note("", true);
        tail.chosen_at = Some(ago(60));
        let mut tails = BTreeMap::from([(log.clone(), tail)]);
        assert!(!may_have_moved(&tails));

        create(&directory.path().join("access.2.log"), 0);
        assert!(may_have_moved(&tails));
        choose(&mut tails, &Target::default(), [log].into());
        assert!(!may_have_moved(&tails));
    }

    #[test]
    fn the_setting_names_one_log_or_several() {
        for (setting, count) in [
            (serde_json::json!("/a.log"), 1),
            (serde_json::json!(["/a.log", "/b.log", "/a.log"]), 2),
        ] {
            let mut target = Target::default();
            target.settings.insert("access_log".into(), setting);
            let mut tails = BTreeMap::new();
            choose(&mut tails, &target, BTreeSet::new());
            assert_eq!(tails.len(), count);
        }
    }

    #[test]
    fn it_follows_rotation_and_samples_a_flood() {
        let directory = tempfile::tempdir().unwrap();
        let (log, mut tail) = (directory.path().join("access.log"), Tail::default());
        let mut after = |text: &str| {
            let file = std::fs::File::options()
                .append(true)
                .create(true)
                .open(&log);
            file.unwrap().write_all(text.as_bytes()).unwrap();
            tail.read(&log).unwrap()
        };
        assert_eq!(after("one\ntw").0, "one\n");
        assert_eq!(after("o\n").0, "two\n");
        std::fs::rename(&log, log.with_extension("1")).unwrap();
        assert_eq!(after("renamed and new\n").0, "renamed and new\n");
        std::fs::write(&log, "").unwrap();
        assert_eq!(after("truncated\n").0, "truncated\n");
        let (text, weight) = after(&"some line\n".repeat(4 * MAX_POLL_BYTES));
        assert!(text.len() <= MAX_POLL_BYTES && text.lines().all(|line| line == "some line"));
        assert_eq!(weight, 40.0);
    }
}
