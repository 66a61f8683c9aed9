//! Reads the commands of a job, and finds the one that would make a change.

use crate::known_good::{self, Purpose};
use hale_host::{files, path};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const MAX_SCRIPTS: usize = 32;
const MAX_SCRIPT_BYTES: u64 = 64 << 10;
const APT_PROGRAMS: [&str; 3] = ["apt", "apt-get", "aptitude"];
const APT_VERBS: [&str; 5] = [
    "upgrade",
    "dist-upgrade",
    "full-upgrade",
    "safe-upgrade",
    "install",
];

/// A change that a job may have made.
#[derive(Debug, Clone, PartialEq)]
pub enum Act {
    /// An upgrade by this command line of apt.
    Apt(String),
    /// An upgrade that apt has not logged.
    Dpkg,
    /// The creation of a container with this name, or of one in this Compose project.
    Container(String),
    /// A new owner of this path.
    Chown(PathBuf),
}

/// The words of each command in a job's command line, and in the scripts that it names.
#[derive(Debug, Clone, Default)]
pub(super) struct Commands(Vec<Vec<String>>);

impl Commands {
    /// Reads a command line and its scripts. This blocks.
    pub(super) fn read(line: &str) -> Self {
        let mut all = Self::parse(line);

        let mut named = vec![];
        for command in &all.0 {
            let paths = command.iter().filter(|word| word.starts_with('/'));
            match runs(command, &["run-parts"]) {
                true => named.extend(paths.flat_map(path::list).flatten().take(MAX_SCRIPTS)),
                false => named.extend(paths.map(PathBuf::from)),
            }
        }
        for text in named
            .iter()
            .filter_map(|file| script(file))
            .take(MAX_SCRIPTS)
        {
            all.0.extend(Self::parse(&text).0);
        }
        all
    }

    fn parse(text: &str) -> Self {
        let text = text.replace("\\\n", " ");
        let lines = text.lines().filter(|l| !l.trim_start().starts_with('#'));
        let commands = lines.flat_map(|line| line.split([';', '|', '&']));

        let words = |command: &str| {
            let words = command.split([' ', '\t', '"', '\'', '(', ')', '=']);
            Vec::from_iter(words.filter(|word| !word.is_empty()).map(str::to_owned))
        };
        Self(commands.map(words).collect())
    }

    /// Returns whether one of them would do an act.
    pub(super) fn include(&self, act: &Act) -> bool {
        self.0.iter().any(|command| {
            let has = |word: &str| command.iter().any(|own| own == word);
            match act {
                Act::Apt(line) => {
                    let verb = line.split(' ').find(|word| APT_VERBS.contains(word));
                    runs(command, &APT_PROGRAMS) && verb.is_some_and(has)
                }
                Act::Dpkg => runs(command, &["dpkg"]) && (has("-i") || has("--install")),
                Act::Container(name) => {
                    runs(command, &["docker", "docker-compose"])
                        && match has("up") {
                            true => self.mention(name),
                            false => (has("run") || has("create")) && has(name),
                        }
                }
                Act::Chown(path) => {
                    runs(command, &["chown", "chgrp"]) && command.iter().any(|w| overlaps(w, path))
                        || runs(command, &["logrotate"])
                            && known_good::purpose(path) == Purpose::Log
                }
            }
        })
    }

    /// Returns whether a name is a word, or part of a path. Compose names a project after its directory.
    fn mention(&self, name: &str) -> bool {
        let words = self.0.iter().flatten();
        words
            .flat_map(|word| word.split('/'))
            .any(|own| own == name)
    }
}

fn runs(command: &[String], programs: &[&str]) -> bool {
    let mut names = command.iter().map(|word| files::name(word));
    names.any(|name| programs.contains(&name))
}

/// Returns whether a word names a path, a directory above it, or an entry below it.
fn overlaps(word: &str, own: &Path) -> bool {
    let named = path::before_wildcards(word.as_ref());
    let is_program = matches!(files::name(word), "chown" | "chgrp");
    named.is_absolute() && !is_program && (own.starts_with(&named) || named.starts_with(own))
}

/// Reads a script that only root can change. Those of the distribution have commands for every setting,
/// so their text does not show what they did.
fn script(file: &Path) -> Option<String> {
    let found = path::metadata(file).ok()?;
    let is_script = found.is_file()
        && found.len() <= MAX_SCRIPT_BYTES
        && (found.mode() & 0o111 != 0 || known_good::is_code(file));
    let is_trusted = || path::control(file).is_ok_and(|by| by.is_root_alone());
    (is_script && !known_good::is_packaged(file) && is_trusted())
        .then(|| path::read_to_string(file).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_counts_only_for_the_change_that_it_would_make() {
        let upgrade = Act::Apt("apt-get -y upgrade".into());
        let prices = Act::Container("prices".into());
        let data = Act::Chown("/var/lib/shop".into());
        let log = Act::Chown("/var/log/shop/error.log".into());

        for (text, act, expected) in [
            ("apt-get update && apt-get \\\n -y upgrade", &upgrade, true),
            ("apt-get update; echo upgrade", &upgrade, false),
            ("# apt-get upgrade", &upgrade, false),
            ("apt-get install backup-tool", &upgrade, false),
            ("dpkg -i /srv/builds/*.deb", &Act::Dpkg, true),
            ("dpkg --get-selections", &Act::Dpkg, false),
            ("cd /srv/prices; docker compose up -d", &prices, true),
            ("cd /srv/prices-next; docker compose up -d", &prices, false),
            ("docker run -d --name=prices shop", &prices, true),
            ("docker exec prices pg_dump", &prices, false),
            ("/bin/chown -R www-data: /var/lib/*", &data, true),
            ("chown backup /var/backups/shop", &data, false),
            ("/usr/sbin/logrotate /etc/logrotate.conf", &data, false),
            ("/usr/sbin/logrotate /etc/logrotate.conf", &log, true),
        ] {
            assert_eq!(Commands::parse(text).include(act), expected, "{text}");
        }
    }
}
