//! The copies of Debian packages. They are plain files, which apt can install. Everything here blocks.

use super::objects::{self, Need};
use super::{Store, layout};
use crate::known_good::packages::Package;
use hale_host::path;
use hale_model::sync::lock;
use hale_model::{Digest, human};
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// The name of the directory, within that of the store.
pub(super) const DIRECTORY: &str = "packages";
/// Packages get this fraction of the budget for code, in addition to it.
const BUDGET_DIVISOR: u64 = 4;

impl Store {
    fn archives(&self) -> io::Result<PathBuf> {
        let own = self.0.directory.as_ref().map(|own| own.join(DIRECTORY));
        own.ok_or_else(|| io::Error::other("there is no data directory"))
    }

    fn package_files(&self) -> Vec<PathBuf> {
        let files = self.archives().and_then(path::list);
        files.into_iter().flatten().collect()
    }

    /// Returns the copy of a package.
    pub(in crate::known_good) fn package_file(&self, package: &Package) -> Option<PathBuf> {
        let file = std::path::absolute(self.archives().ok()?.join(package.file_name())).ok()?;
        path::is_file(&file).then_some(file)
    }

    /// Returns why the last attempt to copy a package has failed.
    pub(in crate::known_good) fn package_gap(&self, package: &Package) -> Option<String> {
        lock(&self.0.package_gaps).get(package).cloned()
    }

    pub(in crate::known_good) fn set_package_gap(&self, package: &Package, gap: Option<String>) {
        let mut gaps = lock(&self.0.package_gaps);
        match gap {
            Some(gap) => gaps.insert(package.clone(), gap),
            None => gaps.remove(package),
        };
    }

    /// Deletes the copies that neither are `current` nor belong to a snapshot.
    pub(in crate::known_good) fn drop_packages(&self, current: &BTreeSet<Package>) {
        lock(&self.0.package_gaps).retain(|package, _| current.contains(package));

        let mut needed = current.clone();
        for entry in lock(&self.0.services).values() {
            let builds = entry.snapshots.iter().flat_map(|(_, s)| s.builds.values());
            needed.extend(builds.flatten().cloned());
        }
        self.retain_packages(&needed);
    }

    fn retain_packages(&self, needed: &BTreeSet<Package>) {
        let names = BTreeSet::from_iter(needed.iter().map(Package::file_name));
        for file in self.package_files() {
            if !names.contains(layout::name(&file)) {
                let _ = fs::remove_file(file);
            }
        }
    }

    /// Checks that a package fits. If necessary, it deletes those that are not `current`.
    pub(in crate::known_good) fn make_room_for_package(
        &self,
        size: u64,
        current: &BTreeSet<Package>,
    ) -> io::Result<()> {
        let limit = self.objects().budget() / BUDGET_DIVISOR;
        let fits = || {
            let files = self.package_files().into_iter().flat_map(path::metadata);
            size.saturating_add(files.map(|file| file.len()).sum()) <= limit
        };
        if size <= limit && !fits() {
            self.retain_packages(current);
        }
        if !fits() {
            return Err(io::Error::other(format!(
                "packages are limited to {}, a quarter of `snapshot_budget_mib`",
                human::size(limit)
            )));
        }

        let directory = self.archives()?;
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&directory)?;
        objects::check_disk(&directory, size, Need::Copy)
    }

    /// Copies a package's file. A download comes with the digest that it must have, and is deleted.
    pub(in crate::known_good) fn add_package(
        &self,
        package: &Package,
        file: &Path,
        size: u64,
        download: Option<Digest>,
    ) -> io::Result<()> {
        let directory = self.archives()?;
        let temporary = directory.join("incomplete");
        let copy = || {
            let copy = File::create(&temporary)?;
            let digest = Digest::of_copy(path::open(file)?.take(size), &copy)?;
            if download.is_some_and(|listed| listed != digest) {
                return Err(io::Error::other("the download has another digest"));
            }
            copy.sync_all()?;
            fs::rename(&temporary, directory.join(package.file_name()))
        };

        let result = copy().inspect_err(|_| drop(fs::remove_file(&temporary)));
        if download.is_some() {
            let _ = fs::remove_file(file);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn depot(version: &str) -> Package {
        Package {
            name: "depot".into(),
            version: version.into(),
            ..Package::default()
        }
    }

    /// Adds a download of 200 KiB, which its repository lists with the digest of `listed` bytes.
    fn add(store: &Store, package: &Package, current: &[&Package], listed: u8) -> io::Result<()> {
        const SIZE: usize = 200 << 10;
        let downloads = tempfile::tempdir()?;
        let file = downloads.path().join("a.deb");
        fs::write(&file, vec![1; SIZE])?;

        let current = current.iter().copied().cloned().collect();
        store.make_room_for_package(SIZE as u64, &current)?;
        let digest = Digest::of(&vec![listed; SIZE]);
        store.add_package(package, &file, SIZE as u64, Some(digest))
    }

    #[test]
    fn only_an_earlier_version_makes_room_within_the_limit() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path().to_owned());
        store.objects().set_budget(1);
        let (old, new) = (depot("1"), depot("2"));
        add(&store, &old, &[&old], 1).unwrap();

        let refusal = add(&store, &new, &[&old, &new], 1).unwrap_err();
        assert!(refusal.to_string().contains("snapshot_budget_mib"));
        assert!(store.package_file(&old).is_some());

        add(&store, &new, &[&new], 1).unwrap();
        assert!(store.package_file(&old).is_none() && store.package_file(&new).is_some());
    }

    #[test]
    fn a_replaced_download_is_not_kept() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path().to_owned());
        assert!(add(&store, &depot("1"), &[], 2).is_err());
        assert!(store.package_files().is_empty());
    }
}
