//! The one test for a path that was taken from a service's log: the unit or Hale's configuration
//! names the place, or the service's account can write there.

use super::service_account;
use crate::account::Names;
use crate::path::{self, Access, Account, Last, Principal, Resolved};
use crate::tool::Tool;
use crate::{Properties, ReadError, Target, systemd};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// The properties of a unit that contain absolute paths.
const PATH_PROPERTIES: [&str; 7] = [
    "WorkingDirectory",
    "ReadWritePaths",
    "PIDFile",
    "EnvironmentFiles",
    "Environment",
    "ExecStart",
    "ExecStartPre",
];
/// The properties that name directories below a fixed one (systemd.exec(5)).
const DIRECTORY_PROPERTIES: [(&str, &str); 5] = [
    ("RuntimeDirectory", "/run"),
    ("StateDirectory", "/var/lib"),
    ("CacheDirectory", "/var/cache"),
    ("LogsDirectory", "/var/log"),
    ("ConfigurationDirectory", "/etc"),
];
/// Like the top-level directories, these hold the files of many services. Naming one claims none.
const SHARED_DIRECTORIES: &str = "/{var/{backups,cache,lib,lock,log,opt,run,spool,tmp},run/lock,dev/shm,usr/*,usr/local/{bin,sbin,etc,lib,share}}";

/// A logged path that is not the service's.
#[derive(Debug, thiserror::Error)]
#[error(
    "{0} comes from log text, but does not belong to the service. Hale uses such a path only if \
     the service's account can write there, or if its unit or its `[services]` table names the place"
)]
pub struct ForeignPath(PathBuf);

/// Who writes a service's log.
#[derive(Debug, Clone)]
enum Author {
    /// It has all the rights of this process.
    Privileged,
    Account(Account),
    Unknown,
}

/// The places that belong to a service.
#[derive(Debug, Clone)]
pub struct Places {
    author: Author,
    named: Vec<PathBuf>,
}

impl Places {
    /// Finds the places of a service.
    ///
    /// # Errors
    /// If its unit cannot be read.
    pub async fn of(service: &Target) -> Result<Self, ReadError> {
        let unit = service.text("unit").filter(|_| systemd::is_booted());
        let shown = match unit {
            Some(unit) => show(unit).await?,
            None => Properties::default(),
        };
        let account = service_account(unit, service.text("user"), service.text("pid_file")).await;
        let service = service.clone();
        let find = move || Self {
            author: author(account, &service, &shown),
            named: named(&service, &shown),
        };
        Ok(tokio::task::spawn_blocking(find).await?)
    }

    /// Checks that a logged path belongs to the service. This blocks.
    ///
    /// # Errors
    /// If the path, or the target of a link at its end, does not.
    pub fn check(&self, logged: &Path) -> Result<(), ForeignPath> {
        let place = path::before_wildcards(logged);
        let is_own = |last| {
            let Ok(found) = path::resolve(&place, last) else {
                return false;
            };
            let can_write =
                self.is_open(&found, Access::Own) || self.is_open(&found, Access::Replace);
            found.may_be_passed_on() && (can_write || self.names(logged))
        };
        match is_own(Last::Keep) && is_own(Last::Follow) {
            true => Ok(()),
            false => Err(ForeignPath(logged.to_owned())),
        }
    }

    /// Returns whether Hale may probe or read a logged path on the service's behalf. This blocks.
    pub fn may(&self, access: Access, logged: &Path) -> bool {
        let is_allowed = |found: Resolved| {
            found.require(access).is_ok() && (self.is_open(&found, access) || self.names(logged))
        };
        path::before_wildcards(logged) == logged
            && path::resolve(logged, Last::Follow).is_ok_and(is_allowed)
    }

    fn is_open(&self, found: &Resolved, access: Access) -> bool {
        match &self.author {
            Author::Privileged => true,
            Author::Account(account) => found.is_open_to(account, access),
            Author::Unknown => false,
        }
    }

    fn names(&self, logged: &Path) -> bool {
        !logged.components().any(|part| part == Component::ParentDir)
            && self.named.iter().any(|place| logged.starts_with(place))
    }
}

async fn show(unit: &str) -> Result<Properties, ReadError> {
    let directories = DIRECTORY_PROPERTIES.map(|(name, _)| name).join(",");
    let properties = format!(
        "--property=LoadState,User,Group,SupplementaryGroups,{},{directories}",
        PATH_PROPERTIES.join(",")
    );
    let shown = Tool::SystemctlShow.run(&[&properties, "--", unit]).await;
    Ok(Properties::parse(&shown?.stdout))
}

fn author(account: Option<u32>, service: &Target, shown: &Properties) -> Author {
    // A server that starts as root often logs through workers that do not.
    let logs = ["log_path", "log_dir"]
        .into_iter()
        .filter_map(|key| service.text(key));
    let log_owner = logs.flat_map(path::metadata).map(|log| log.uid()).max();
    let declared = (shown.get("LoadState") == "loaded").then(|| shown.get("User"));
    let is_root = match declared.or(service.text("user")) {
        Some(user) => matches!(user, "" | "root" | "0"),
        None => log_owner == Some(0),
    };
    match account.or(log_owner.filter(|uid| *uid != 0)) {
        Some(uid) if uid == rustix::process::geteuid().as_raw() => Author::Privileged,
        Some(uid) => {
            let (mut account, groups) = (Account::of(Principal::User(uid)), Names::of_groups());
            let of_unit = ["Group", "SupplementaryGroups"]
                .into_iter()
                .flat_map(|key| shown.get(key).split_whitespace());
            account
                .groups
                .extend(of_unit.filter_map(|name| groups.id(name)));
            Author::Account(account)
        }
        None if is_root => Author::Privileged,
        None => Author::Unknown,
    }
}

fn named(service: &Target, shown: &Properties) -> Vec<PathBuf> {
    let configured = service.settings.values().filter_map(|value| value.as_str());
    let values = PATH_PROPERTIES.iter().flat_map(|name| shown.all(name));
    let words = values.flat_map(|value| value.split([' ', '=', '"']));
    let words = words.map(|word| word.trim_start_matches(['-', '+', '!']));
    let mut places: Vec<PathBuf> = configured
        .chain(words)
        .map(|text| Path::new(text).components().collect())
        .collect();
    for (property, base) in DIRECTORY_PROPERTIES {
        places.extend(
            shown
                .get(property)
                .split_whitespace()
                .map(|name| Path::new(base).join(name)),
        );
    }
    places.retain(|place| {
        place.is_absolute()
            && place.components().count() > 2
            && !glob_match::glob_match(SHARED_DIRECTORIES, &place.to_string_lossy())
    });
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_names_its_own_places_but_not_shared_ones() {
        let shown = Properties::parse(
            "WorkingDirectory=!/\nStateDirectory=shop\nReadWritePaths=-/srv/shop /var/lib/ /run\n\
             ExecStart={ path=/opt/shop ; argv[]=/opt/shop --lock=/run/shop.lock ; pid=0 }\n",
        );
        let places = Places {
            author: Author::Unknown,
            named: named(&Target::default(), &shown),
        };
        for (path, is_named) in [
            ("/var/lib/shop/a.lock", true),
            ("/srv/shop/a", true),
            ("/run/shop.lock", true),
            ("/run/pay.lock", false),
            ("/var/lib/shopping/a.lock", false),
            ("/var/lib/shop/../pay/a.lock", false),
        ] {
            assert_eq!(places.names(Path::new(path)), is_named, "{path}");
        }
    }

    #[test]
    fn a_user_that_cannot_be_found_is_not_taken_for_root() {
        let of = |shown| author(None, &Target::default(), &Properties::parse(shown));
        assert!(matches!(
            of("LoadState=loaded\nUser=\n"),
            Author::Privileged
        ));
        assert!(matches!(
            of("LoadState=loaded\nUser=gone\n"),
            Author::Unknown
        ));
        assert!(matches!(
            of("LoadState=not-found\nUser=\n"),
            Author::Unknown
        ));
    }
}
