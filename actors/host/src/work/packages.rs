//! Detects a running package installation or removal. A package manager stops services, migrates
//! their data and starts them again, so a remediation would act on a half-updated service.

use crate::{ReadError, proc};
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

/// The databases of installed packages.
const DATABASES: &[&str] = &[
    "/var/lib/dpkg/status",
    "/var/lib/rpm/rpmdb.sqlite",
    "/usr/lib/sysimage/rpm/rpmdb.sqlite",
    "/var/lib/rpm/Packages",
];
/// An installation counts as running for this long after the database changed. This covers the
/// startup of restarted services, and the gap between two `dpkg` runs of `apt`.
const SETTLE_DELAY: Duration = Duration::from_secs(10);

/// Describes an installation that is running or has just finished.
pub fn being_installed() -> Result<Option<String>, ReadError> {
    let changed = |database: &&&str| is_fresh(Path::new(database), SystemTime::now());
    let changed = DATABASES.iter().find(changed);
    Ok(installer()?.or_else(|| changed.map(|database| format!("{database} was just modified"))))
}

/// Returns whether a file was modified recently. A future time, after the clock was set back, does
/// not count.
fn is_fresh(file: &Path, now: SystemTime) -> bool {
    let changed = fs::metadata(file).and_then(|m| m.modified());
    let age = changed.ok().and_then(|at| now.duration_since(at).ok());
    age.is_some_and(|age| age < SETTLE_DELAY)
}

/// Returns the command line of a package manager that is running on the host itself.
pub fn installer() -> Result<Option<String>, ReadError> {
    let mut all = crate::proc::commands()?.into_iter();
    let found = all.find(|(process, line)| {
        (installs(line) || is_updater(line) && holds_rpm_lock(process.pid))
            && proc::is_on_host(process.pid)
    });
    Ok(found.map(|(_, line)| line))
}

/// Returns whether a command line is that of an automatic updater. It may sleep for an hour first,
/// or only download, so its presence alone shows no installation.
fn is_updater(line: &str) -> bool {
    let mut names = line
        .split(' ')
        .take(3)
        .filter_map(|word| word.rsplit('/').next());
    names.any(|name| ["dnf-automatic", "automatic", "yum-cron", "packagekitd"].contains(&name))
}

/// RPM keeps this file open for a whole transaction.
fn holds_rpm_lock(pid: i32) -> bool {
    match proc::of(pid).descriptors() {
        Ok(all) => all.iter().any(|open| open.target.ends_with(".rpm.lock")),
        Err(error) => !error.is_absent(),
    }
}

/// Returns whether a command line installs, upgrades or removes packages.
fn installs(line: &str) -> bool {
    let base = |word: &str| word.rsplit('/').next().unwrap_or_default().to_owned();
    let mut words = line.split(' ');
    let Some(mut program) = words.next().map(base) else {
        return false;
    };
    // Some package managers are scripts, preceded by their interpreter and its options.
    if program.starts_with("python") || program == "platform-python" {
        let script = words.find(|w| !w.starts_with('-'));
        program = script.map(base).unwrap_or_default();
    }
    let mut has_verb = |verbs: &[&str]| words.any(|w| verbs.contains(&w));
    match program.as_str() {
        "dpkg" => has_verb(&[
            "-i",
            "-r",
            "-P",
            "--install",
            "--unpack",
            "--configure",
            "--remove",
            "--purge",
            "--triggers-only",
        ]),
        // Short options can be combined, as in `rpm -Uvh`.
        "rpm" => words.next().is_some_and(|w| {
            let letters = ["-U", "-F", "-i", "-e"];
            let verbs = ["--upgrade", "--freshen", "--install", "--erase"];
            letters.iter().any(|l| w.starts_with(l)) || verbs.contains(&w)
        }),
        "dnf" | "dnf-3" | "dnf5" | "microdnf" | "yum" | "tdnf" | "zypper" => has_verb(&[
            "install",
            "in",
            "update",
            "up",
            "upgrade",
            "downgrade",
            "reinstall",
            "remove",
            "rm",
            "erase",
            "autoremove",
            "dup",
            "dist-upgrade",
            "distro-sync",
        ]),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recent_installation_counts_as_running() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let changed = file.as_file().metadata().unwrap().modified().unwrap();
        let is_fresh_after = |after| is_fresh(file.path(), changed + after);
        assert!(is_fresh_after(Duration::from_secs(1)));
        assert!(!is_fresh_after(Duration::from_secs(60)));
        assert!(!is_fresh(file.path(), changed - Duration::from_secs(1)));
        assert!(!is_fresh(Path::new("/no/such"), changed));
    }

    #[test]
    fn an_automatic_updater_installs_while_it_holds_the_lock() {
        assert!(is_updater(
            "/usr/bin/python3 -s /usr/bin/dnf-automatic /etc/dnf/automatic.conf --timer"
        ));
        let (directory, own) = (tempfile::tempdir().unwrap(), std::process::id() as i32);
        assert!(!holds_rpm_lock(own));
        let _lock = fs::File::create(directory.path().join(".rpm.lock")).unwrap();
        assert!(holds_rpm_lock(own));
    }

    #[test]
    fn installations_are_distinguished_from_queries() {
        for line in [
            "dpkg --install /tmp/a.deb",
            "/usr/bin/dpkg --status-fd 30 --no-triggers --unpack --auto-deconfigure /var/a.deb",
            "rpm -Uvh a.rpm",
            "/usr/bin/python3 -s /usr/bin/dnf -y upgrade",
            "zypper --non-interactive up",
        ] {
            assert!(installs(line), "{line}");
        }
        for line in [
            "",
            "dpkg -l",
            "dpkg --status nginx",
            "rpm -qi nginx",
            "rpm -q --install",
            "/usr/bin/python3 -s /usr/bin/dnf check-update",
            "python3 /srv/shop/install.py install",
            "vi dpkg --install",
            "zypper",
        ] {
            assert!(!installs(line), "{line}");
        }
    }
}
