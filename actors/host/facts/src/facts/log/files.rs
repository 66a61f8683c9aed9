//! Finds a service's log files and reads their ends.

use hale_host::log_lines::{Line, dated};
use hale_host::time::timestamp;
use hale_host::{Target, path};
use hale_model::Timestamp;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

const MAX_FILES: usize = 8;
const MAX_DIRECTORY_ENTRIES: usize = 1000;
const MAX_TAIL_BYTES: u64 = 64 << 10;
/// The kernel stamps files with a clock that lags by up to one tick.
const CLOCK_LAG: Duration = Duration::from_millis(10);

/// Where a service's logs may be.
pub(super) struct Sources {
    pub(super) files: Vec<PathBuf>,
    directories: Vec<PathBuf>,
    /// The instance of a template unit. Instances share a directory and name their files.
    instance: Option<String>,
}

impl Sources {
    pub(super) fn of(target: &Target, names: &[String]) -> Self {
        let names = names.iter().filter(|name| !name.contains(['/', '.']));
        let usual = names.map(|name| Path::new("/var/log").join(name));
        let paths = |key: &str, usual: Vec<PathBuf>| {
            let configured = target.text(key).map(PathBuf::from);
            configured.into_iter().chain(usual).collect()
        };
        let instance = target.text("unit").and_then(|unit| unit.split_once('@'));
        Self {
            files: paths(
                "log_path",
                usual.clone().map(|p| p.with_extension("log")).collect(),
            ),
            directories: paths("log_dir", usual.collect()),
            instance: instance.map(|(_, rest)| rest.trim_end_matches(".service").to_owned()),
        }
    }

    /// Returns the lines of each file that were written since a time.
    pub(super) fn read(&self, since: Timestamp) -> Vec<Vec<Line>> {
        let mut paths: Vec<PathBuf> = self.files.iter().flat_map(|path| expand(path)).collect();
        for path in self.directories.iter().flat_map(|d| self.logs_in(d)) {
            if !paths.contains(&path) {
                paths.push(path);
            }
        }
        paths.dedup();
        let tails = paths.iter().filter_map(|path| tail(path, since));
        tails.take(MAX_FILES).collect()
    }

    fn logs_in(&self, directory: &Path) -> Vec<PathBuf> {
        let is_log = |name: &String| {
            ["log", ".err", ".out"]
                .iter()
                .any(|end| name.ends_with(end))
        };
        let mut names: Vec<String> = names_in(directory).filter(is_log).collect();
        names.retain(|name| !name.contains("access") && !name.contains("slow"));
        if let Some(instance) = &self.instance
            && names.iter().any(|name| name.contains(instance))
        {
            names.retain(|name| name.contains(instance));
        }
        names.iter().map(|name| directory.join(name)).collect()
    }
}

fn names_in(directory: &Path) -> impl Iterator<Item = String> {
    let entries = path::list(directory)
        .into_iter()
        .flatten()
        .take(MAX_DIRECTORY_ENTRIES);
    entries.filter_map(|entry| Some(entry.file_name()?.to_str()?.to_owned()))
}

/// Expands wildcards in a file's name.
fn expand(path: &Path) -> Vec<PathBuf> {
    let name = path.file_name().and_then(|name| name.to_str());
    let pattern = name.filter(|name| name.contains(['*', '?', '[']));
    let Some((directory, pattern)) = path.parent().zip(pattern) else {
        return vec![path.to_owned()];
    };
    let names = names_in(directory).filter(|name| glob_match::glob_match(pattern, name));
    names.map(|name| directory.join(name)).collect()
}

fn tail(path: &Path, since: Timestamp) -> Option<Vec<Line>> {
    let mut file = path::resolve(path, path::Last::Keep).ok()?.open().ok()?;
    let found = file.metadata().ok()?;
    let modified = timestamp(found.modified().ok()?).plus(CLOCK_LAG);
    if modified < since {
        return None;
    }
    let start = found.len().saturating_sub(MAX_TAIL_BYTES);
    file.seek(SeekFrom::Start(start)).ok()?;
    let mut bytes = vec![];
    file.take(MAX_TAIL_BYTES).read_to_end(&mut bytes).ok()?;
    let mut lines = dated(&String::from_utf8_lossy(&bytes), modified);
    lines.retain(|line| line.at >= since);
    Some(lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_instances_regular_error_logs_are_read() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        for name in [
            "pg-15-main.log",
            "pg-15-main.log.1",
            "pg-15-test.log",
            "15-main-access.log",
        ] {
            std::fs::write(path(name), name).unwrap();
        }
        std::os::unix::fs::symlink(path("pg-15-test.log"), path("15-main-link.log")).unwrap();
        let sources = Sources {
            files: vec![],
            directories: vec![directory.path().to_owned()],
            instance: Some("15-main".into()),
        };
        let lines = sources.read(Timestamp::default()).concat();
        let texts: Vec<&str> = lines.iter().map(|line| line.text.as_str()).collect();
        assert_eq!(texts, ["pg-15-main.log"]);
        assert_eq!(expand(&path("*-test.log")), [path("pg-15-test.log")]);
    }
}
