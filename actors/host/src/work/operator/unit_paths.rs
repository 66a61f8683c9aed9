//! Recognizes the files that belong to a unit.

use crate::Properties;
use crate::proc::data_files::is_outside_data;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The UIDs of service accounts. Root is shared, and regular users start at `UID_MIN`
/// (login.defs(5)).
const SERVICE_USERS: std::ops::Range<u32> = 1..1000;
/// A process that started this long before a unit went down is unrelated to the outage.
const MIN_UNRELATED_LEAD: Duration = Duration::from_secs(60);
/// An operator may start to work on a unit's files this long before stopping it.
const STOP_MARGIN: Duration = Duration::from_secs(60);
/// systemd records a crash up to this long after it happened.
const CRASH_MARGIN: Duration = Duration::from_secs(2);
const NON_DATA_EXTENSIONS: [&str; 4] = ["log", "err", "out", "pid"];

/// The attributes by which a unit's files are recognized.
#[derive(Debug, PartialEq)]
pub(super) struct UnitPaths {
    /// The names that its directories and files usually have, such as `redis-server` and `redis`.
    names: Vec<String>,
    /// Its working directory.
    directory: Option<PathBuf>,
    /// The owner of its files.
    user: Option<u32>,
    /// Whether systemd reports the unit as active.
    pub(super) is_active: bool,
    /// Whether it failed, as opposed to being stopped.
    has_failed: bool,
    /// When it last left the active state, measured from boot.
    down_since: Option<Duration>,
}

impl UnitPaths {
    /// Derives the attributes from a unit's properties and the ID of its user.
    pub(super) fn of(unit: &str, shown: &Properties, user: Option<u32>) -> Self {
        let stem = unit.trim_end_matches(".service");
        let stem = stem.split_once('@').map_or(stem, |(template, _)| template);
        let short = stem.strip_suffix("-server").unwrap_or(stem);
        let directory = PathBuf::from(shown.get("WorkingDirectory").trim_start_matches('!'));
        Self {
            names: [stem, short].map(str::to_owned).into(),
            // `/`, `/srv` and `~` are shared with other programs.
            directory: Some(directory).filter(|d| d.is_absolute() && d.components().count() > 2),
            user: user.filter(|user| SERVICE_USERS.contains(user)),
            is_active: shown.get("ActiveState") == "active",
            has_failed: shown.get("ActiveState") == "failed",
            down_since: shown
                .number("ActiveExitTimestampMonotonic")
                .filter(|at| *at > 0)
                .map(Duration::from_micros),
        }
    }

    /// Returns whether a process with this start time was running long before the unit went down.
    /// Such a process, for example an online backup, is unrelated to the outage.
    pub(super) fn predates_outage(&self, started: Duration) -> bool {
        self.down_since
            .is_some_and(|since| started + MIN_UNRELATED_LEAD <= since)
    }

    /// Returns whether a process with this start time may have been started because the unit is
    /// down.
    pub(super) fn follows_outage(&self, started: Duration) -> bool {
        let margin = match self.has_failed {
            true => CRASH_MARGIN,
            false => STOP_MARGIN,
        };
        self.down_since
            .is_some_and(|since| started + margin >= since)
    }

    /// Returns the name prefix of the instances that the unit groups, as `postgresql.service` does.
    pub(super) fn instances(&self) -> Option<String> {
        let template = format!("{}@", self.names.first()?);
        let unit_dirs = [
            "/etc/systemd/system",
            "/usr/lib/systemd/system",
            "/lib/systemd/system",
        ];
        let file = |dir: &&str| Path::new(dir).join(format!("{template}.service"));
        let exists = unit_dirs.iter().any(|dir| file(dir).exists());
        exists.then_some(template)
    }

    /// Returns whether an open file holds the unit's data. Sockets and pipes have no path.
    pub(super) fn is_data_file(&self, file: &Path, owner: Option<u32>) -> bool {
        may_be_data(file)
            && (self.is_in_named_dir(file)
                || self.directory.as_ref().is_some_and(|d| file.starts_with(d))
                || self.user.is_some() && owner == self.user)
    }

    /// Returns whether writing to a file changes the unit's data: the file is in a directory named
    /// after the unit and is not a backup.
    pub(super) fn is_primary_data(&self, file: &Path) -> bool {
        let is_copy = file.to_string_lossy().to_lowercase().contains("backup");
        may_be_data(file) && self.is_in_named_dir(file) && !is_copy
    }

    fn is_in_named_dir(&self, file: &Path) -> bool {
        let mut directories = file.ancestors().skip(1).filter_map(Path::file_name);
        directories.any(|part| self.names.iter().any(|name| part == name.as_str()))
    }

    /// Returns whether a text contains the unit's name as a word.
    pub(super) fn is_named_in(&self, text: &str) -> bool {
        let is_part = |c: Option<char>| c.is_some_and(char::is_alphanumeric);
        let mentions = |name: &String| {
            text.match_indices(name.as_str()).any(|(at, _)| {
                let after = text[at + name.len()..].chars().next();
                !is_part(text[..at].chars().next_back()) && !is_part(after)
            })
        };
        self.names.iter().any(mentions)
    }
}

fn may_be_data(file: &Path) -> bool {
    let extension = file.extension().and_then(|e| e.to_str());
    file.is_absolute()
        && !is_outside_data(file)
        && !file.starts_with("/usr")
        && !extension.is_some_and(|e| NON_DATA_EXTENSIONS.contains(&e))
}

#[cfg(test)]
impl UnitPaths {
    pub(super) fn parse(unit: &str, shown: &str) -> Self {
        let shown = Properties::parse(shown);
        Self::of(unit, &shown, shown.get("User").parse().ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_files_are_recognized_by_name_directory_and_owner() {
        let of = UnitPaths::parse;
        let holds = |b: &UnitPaths, file: &str, owner| b.is_data_file(Path::new(file), Some(owner));
        let pg = of(
            "postgresql@15-main.service",
            "User=105\nWorkingDirectory=\n",
        );
        assert!(holds(&pg, "/var/lib/postgresql/15/main/base/1/2", 0));
        assert!(holds(&pg, "/srv/pgdata/base/1/2", 105));
        assert!(!holds(&pg, "/srv/postgresql", 0), "a file of that name");
        assert!(!holds(&pg, "/srv/files", 0));
        let shop = of("shop", "User=1000\nWorkingDirectory=!/srv/till\n");
        assert!(holds(&shop, "/srv/till/orders.db", 1000));
        assert!(
            !holds(&shop, "/home/ann/letter", 1000),
            "a regular user owns other files too"
        );
        assert!(!holds(
            &of("shop", "User=\nWorkingDirectory=/srv\n"),
            "/srv/a/b",
            0
        ));
        for file in [
            "/var/log/postgresql/a",
            "/srv/pgdata/host.err",
            "socket:[42]",
            "/dev/null",
        ] {
            assert!(!holds(&pg, file, 105), "{file}");
        }
    }

    #[test]
    fn a_process_that_long_predates_the_outage_is_unrelated() {
        let down_since =
            UnitPaths::parse("shop.service", "ActiveExitTimestampMonotonic=100000000\n");
        let started = |seconds| down_since.predates_outage(Duration::from_secs(seconds));
        assert!(started(0) && started(40));
        assert!(!started(41) && !started(200));
        let never = UnitPaths::parse("shop.service", "ActiveExitTimestampMonotonic=0\n");
        assert!(!never.predates_outage(Duration::ZERO));
        assert!(!never.follows_outage(Duration::ZERO));
    }

    #[test]
    fn a_process_that_follows_the_outage_may_be_related() {
        let of = |state: &str| {
            let shown = format!("ActiveState={state}\nActiveExitTimestampMonotonic=100000000\n");
            UnitPaths::parse("shop.service", &shown)
        };
        let started = |state, seconds| of(state).follows_outage(Duration::from_secs(seconds));
        assert!(started("inactive", 41) && !started("inactive", 39));
        assert!(
            started("failed", 99) && !started("failed", 97),
            "a crash is not planned"
        );
        assert!(of("failed").is_primary_data(Path::new("/srv/shop/orders.db")));
        for file in [
            "/srv/backup/shop/orders.db",
            "/srv/stock/orders.db",
            "/srv/shop/a.log",
        ] {
            assert!(!of("failed").is_primary_data(Path::new(file)), "{file}");
        }
    }

    #[test]
    fn a_text_names_a_unit_as_a_word() {
        let redis = UnitPaths::parse("redis-server.service", "");
        assert!(redis.is_named_in("vi /etc/redis/redis.conf") && redis.is_named_in("redis-server"));
        for other in ["", "credis", "redis2", "preredis-server5"] {
            assert!(!redis.is_named_in(other), "{other}");
        }
    }
}
