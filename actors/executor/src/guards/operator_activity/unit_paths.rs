//! Recognizes the files that belong to a unit.

use hale_host::Properties;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The UIDs of service accounts. Root is shared, and regular users start at `UID_MIN`
/// (login.defs(5)).
const SERVICE_USERS: std::ops::Range<u32> = 1..1000;
/// A process that started this long before a unit went down is unrelated to the outage.
const LONG_BEFORE: Duration = Duration::from_secs(60);
/// An operator may start to work on a unit's files this long before stopping it.
const BEFORE_A_STOP: Duration = Duration::from_secs(60);
/// systemd records a crash up to this long after it happened.
const BEFORE_A_FALL: Duration = Duration::from_secs(2);
/// Directories whose files can safely be read while a service is down.
const HARMLESS: [&str; 6] = ["/var/log", "/dev", "/proc", "/run", "/sys", "/usr"];
const LOGS: [&str; 4] = ["log", "err", "out", "pid"];

/// The attributes by which a unit's files are recognized.
#[derive(Debug, PartialEq)]
pub(super) struct Belongings {
    /// The names that its directories and files usually have, such as `redis-server` and `redis`.
    names: Vec<String>,
    /// Its working directory.
    directory: Option<PathBuf>,
    /// The owner of its files.
    user: Option<u32>,
    /// Whether systemd reports the unit as active.
    pub(super) is_active: bool,
    /// Whether it failed, as opposed to being stopped.
    has_fallen: bool,
    /// When it last left the active state, measured from boot.
    ended: Option<Duration>,
}

impl Belongings {
    /// Derives the attributes from a unit's properties. `users` is the content of passwd(5).
    pub(super) fn of(unit: &str, shown: &Properties, users: &str) -> Self {
        let stem = unit.trim_end_matches(".service");
        let stem = stem.split_once('@').map_or(stem, |(template, _)| template);
        let short = stem.strip_suffix("-server").unwrap_or(stem);
        let directory = PathBuf::from(shown.get("WorkingDirectory").trim_start_matches('!'));
        let user = uid(shown.get("User"), users);
        Self {
            names: [stem, short].map(str::to_owned).into(),
            // `/`, `/srv` and `~` are shared with other programs.
            directory: Some(directory).filter(|d| d.is_absolute() && d.components().count() > 2),
            user: user.filter(|user| SERVICE_USERS.contains(user)),
            is_active: shown.get("ActiveState") == "active",
            has_fallen: shown.get("ActiveState") == "failed",
            ended: shown
                .number("ActiveExitTimestampMonotonic")
                .filter(|at| *at > 0)
                .map(Duration::from_micros),
        }
    }

    /// Returns whether a process with this start time was running long before the unit went down.
    /// Such a process, for example an online backup, is unrelated to the outage.
    pub(super) fn were_used_before(&self, began: Option<Duration>) -> bool {
        let before = self
            .ended
            .zip(began)
            .map(|(ended, began)| ended.saturating_sub(began));
        before.is_some_and(|before| before >= LONG_BEFORE)
    }

    /// Returns whether a process with this start time may have been started because the unit is
    /// down.
    pub(super) fn went_down_before(&self, began: Option<Duration>) -> bool {
        let margin = match self.has_fallen {
            true => BEFORE_A_FALL,
            false => BEFORE_A_STOP,
        };
        let times = self.ended.zip(began);
        times.is_some_and(|(ended, began)| began + margin >= ended)
    }

    /// Returns the name prefix of the instances that the unit groups, as `postgresql.service` does.
    pub(super) fn instances(&self) -> Option<String> {
        let template = format!("{}@", self.names.first()?);
        let homes = [
            "/etc/systemd/system",
            "/usr/lib/systemd/system",
            "/lib/systemd/system",
        ];
        let file = |home: &&str| Path::new(home).join(format!("{template}.service"));
        let is_there = homes.iter().any(|home| file(home).exists());
        is_there.then_some(template)
    }

    /// Returns whether an open file holds the unit's data. Sockets and pipes have no path.
    pub(super) fn hold(&self, file: &Path, owner: Option<u32>) -> bool {
        may_be_data(file)
            && (self.are_below_their_name(file)
                || self.directory.as_ref().is_some_and(|d| file.starts_with(d))
                || self.user.is_some() && owner == self.user)
    }

    /// Returns whether writing to a file changes the unit's data: the file is in a directory named
    /// after the unit and is not a backup.
    pub(super) fn are_written_to(&self, file: &Path) -> bool {
        let is_copy = file.to_string_lossy().to_lowercase().contains("backup");
        may_be_data(file) && self.are_below_their_name(file) && !is_copy
    }

    fn are_below_their_name(&self, file: &Path) -> bool {
        let mut directories = file.ancestors().skip(1).filter_map(Path::file_name);
        directories.any(|part| self.names.iter().any(|name| part == name.as_str()))
    }

    /// Returns whether a text contains the unit's name as a word.
    pub(super) fn are_named_in(&self, text: &str) -> bool {
        let is_part = |c: Option<char>| c.is_some_and(char::is_alphanumeric);
        let speaks_of = |name: &String| {
            text.match_indices(name.as_str()).any(|(at, _)| {
                let after = text[at + name.len()..].chars().next();
                !is_part(text[..at].chars().next_back()) && !is_part(after)
            })
        };
        self.names.iter().any(speaks_of)
    }
}

fn may_be_data(file: &Path) -> bool {
    let ends = file.extension().and_then(|e| e.to_str());
    file.is_absolute()
        && !HARMLESS.iter().any(|root| file.starts_with(root))
        && !ends.is_some_and(|e| LOGS.contains(&e))
}

/// Resolves a user name or number to a UID.
fn uid(user: &str, users: &str) -> Option<u32> {
    let named = || {
        let mut fields = users.lines().map(|line| line.split(':'));
        let mut fields = fields.find(|f| f.clone().next() == Some(user))?;
        fields.nth(2)?.parse().ok()
    };
    user.parse().ok().or_else(named)
}

#[cfg(test)]
impl Belongings {
    pub(super) fn parse(unit: &str, shown: &str, users: &str) -> Self {
        Self::of(unit, &Properties::parse(shown), users)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USERS: &str = "root:x:0:0::/root:/bin/sh\npostgres:x:105:112::/var/lib/postgresql:/bin/bash\n\
                         ann:x:1000:1000::/:/bin/sh\n";

    #[test]
    fn the_files_of_a_unit_are_known_by_name_place_and_owner() {
        let of = |unit, shown| Belongings::parse(unit, shown, USERS);
        let holds = |b: &Belongings, file: &str, owner| b.hold(Path::new(file), Some(owner));
        let pg = of(
            "postgresql@15-main.service",
            "User=postgres\nWorkingDirectory=\n",
        );
        assert!(holds(&pg, "/var/lib/postgresql/15/main/base/1/2", 0));
        assert!(holds(&pg, "/srv/pgdata/base/1/2", 105));
        assert!(!holds(&pg, "/srv/postgresql", 0), "a file of that name");
        assert!(!holds(&pg, "/srv/files", 0));
        let shop = of("shop", "User=ann\nWorkingDirectory=!/srv/till\n");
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
    fn who_was_at_it_long_before_the_end_has_nothing_to_do_with_it() {
        let ended = Belongings::parse(
            "shop.service",
            "ActiveExitTimestampMonotonic=100000000\n",
            "",
        );
        let began = |seconds| ended.were_used_before(Some(Duration::from_secs(seconds)));
        assert!(began(0) && began(40));
        assert!(!began(41) && !began(200));
        assert!(!ended.were_used_before(None));
        let never = Belongings::parse("shop.service", "ActiveExitTimestampMonotonic=0\n", "");
        assert!(!never.were_used_before(Some(Duration::ZERO)));
        assert!(!never.went_down_before(Some(Duration::ZERO)));
    }

    #[test]
    fn who_began_since_the_end_may_be_at_work_because_of_it() {
        let of = |state: &str| {
            let shown = format!("ActiveState={state}\nActiveExitTimestampMonotonic=100000000\n");
            Belongings::parse("shop.service", &shown, "")
        };
        let began = |state, seconds| of(state).went_down_before(Some(Duration::from_secs(seconds)));
        assert!(began("inactive", 41) && !began("inactive", 39));
        assert!(
            began("failed", 99) && !began("failed", 97),
            "a crash is not planned"
        );
        assert!(of("failed").are_written_to(Path::new("/srv/shop/orders.db")));
        for file in [
            "/srv/backup/shop/orders.db",
            "/srv/stock/orders.db",
            "/srv/shop/a.log",
        ] {
            assert!(!of("failed").are_written_to(Path::new(file)), "{file}");
        }
    }

    #[test]
    fn a_text_names_a_unit_as_a_word() {
        let redis = Belongings::parse("redis-server.service", "", "");
        assert!(
            redis.are_named_in("vi /etc/redis/redis.conf") && redis.are_named_in("redis-server")
        );
        for other in ["", "credis", "redis2", "preredis-server5"] {
            assert!(!redis.are_named_in(other), "{other}");
        }
    }
}
