//! Reads in apt's log which command has upgraded a package.

use super::{Package, bare};

const LOG: &str = "/var/log/apt/history.log";

/// One run of apt.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::known_good) struct Transaction {
    pub(in crate::known_good) command: String,
    /// Whether an account has run it through `sudo` or `pkexec`.
    pub(in crate::known_good) is_requested: bool,
}

impl Transaction {
    /// Returns the run that has replaced one version with another, unless a later one has touched
    /// the package. This blocks.
    pub(in crate::known_good) fn of(old: &Package, new: &Package) -> Option<Self> {
        Self::find(&hale_host::path::read_to_string(LOG).ok()?, old, new)
    }

    fn find(log: &str, old: &Package, new: &Package) -> Option<Self> {
        let name = format!(" {}:", bare(&new.name));
        let mut runs = log.rsplit("Start-Date: ");
        let run = runs.find(|run| run.contains(&name))?;
        let field = |name: &str| run.lines().find_map(|line| line.strip_prefix(name));

        // Each item has the form `NAME:ARCHITECTURE (OLD, NEW)`.
        let mut items = field("Upgrade:")?.split(&name).skip(1);
        let versions = format!(" ({}, {}", old.version, new.version);
        let is_it = |item: &str| {
            item.split(')')
                .next()
                .is_some_and(|own| own.ends_with(&versions))
        };

        items.any(is_it).then(|| Self {
            command: field("Commandline: ").unwrap_or_default().to_owned(),
            is_requested: field("Requested-By: ").is_some(),
        })
    }

    /// Returns whether it is the distribution's updater, which follows no plan of several steps.
    pub(in crate::known_good) fn is_unattended(&self) -> bool {
        let program = self.command.split(' ').next().unwrap_or_default();
        let name = hale_host::files::name(program);
        matches!(name, "unattended-upgrade" | "unattended-upgrades")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NIGHTLY: &str = "Start-Date: 2026-03-02  06:10:01\nCommandline: /usr/bin/unattended-upgrade\n\
        Upgrade: libdepot:amd64 (4, 5), depot:amd64 (1, 2)\nEnd-Date: 2026-03-02  06:10:04\n\n";

    fn find(log: &str, [old, new]: [&str; 2]) -> Option<Transaction> {
        let depot = |version: &str| Package {
            name: "depot".into(),
            version: version.into(),
            ..Package::default()
        };
        Transaction::find(log, &depot(old), &depot(new))
    }

    #[test]
    fn a_run_counts_only_for_the_versions_that_it_has_switched() {
        let found = find(NIGHTLY, ["1", "2"]).unwrap();
        assert!(found.is_unattended() && !found.is_requested);

        for versions in [["0", "2"], ["1", "3"], ["4", "5"]] {
            assert_eq!(find(NIGHTLY, versions), None, "{versions:?}");
        }
    }

    #[test]
    fn the_last_run_that_touched_the_package_decides() {
        let back = "Start-Date: 2026-03-02  06:11:00\nDowngrade: depot:amd64 (2, 1)\n\n";
        assert_eq!(find(&format!("{NIGHTLY}{back}"), ["1", "2"]), None);

        let again = "Start-Date: 2026-03-02  09:00:00\nCommandline: apt install unattended-upgrades depot\n\
            Requested-By: ann (1000)\nUpgrade: depot:amd64 (1, 2)\n";
        let found = find(&format!("{NIGHTLY}{back}{again}"), ["1", "2"]).unwrap();
        assert!(found.is_requested && !found.is_unattended());
    }
}
