//! A store in a directory, such as a mounted WORM share. Several hosts may write to it at once.

use super::ArchiveError;
use super::store::{Fetched, MAX_OBJECT_BYTES, Marker, Object, Page, Store, Version};
use hale_model::Timestamp;
use std::fs::{self, File, OpenOptions};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The maximum number of objects in a page; each costs a `stat`.
const PAGE_OBJECTS: usize = 10_000;

pub(super) struct Directory(pub(super) PathBuf);

fn failed(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> ArchiveError {
    let path = path.to_owned();
    move |cause| ArchiveError::File {
        operation,
        path,
        cause,
    }
}

/// Writes a read-only file under a temporary name and links it to `path`, unless that exists.
fn create_exclusive(path: &Path, dir: &Path, bytes: &[u8]) -> io::Result<bool> {
    fs::create_dir_all(dir)?;
    let partial = dir.join(format!(".{:016x}.part", RandomState::new().hash_one(path)));
    let publish = || {
        let mut options = OpenOptions::new();
        let mut file = options
            .write(true)
            .create_new(true)
            .mode(0o440)
            .open(&partial)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        match fs::hard_link(&partial, path) {
            Ok(()) => Ok(true),
            Err(e) if e.kind() == ErrorKind::AlreadyExists => Ok(false),
            // Some shares have no hard links.
            Err(_) if path.exists() => Ok(false),
            Err(_) => fs::rename(&partial, path).map(|()| true),
        }
    };
    let created = publish();
    // A leftover temporary file is hidden from listings.
    let _ = fs::remove_file(&partial);
    // The file's folder and the 2 above it may be new.
    for dir in dir.ancestors().take(3) {
        File::open(dir)?.sync_all()?;
    }
    created
}

impl Directory {
    /// Returns the sorted names in a folder, without hidden ones. A missing folder is empty.
    fn names(&self, folder: &str) -> Result<Vec<String>, ArchiveError> {
        let path = self.0.join(folder);
        let read = || {
            let names =
                fs::read_dir(&path)?.map(|e| Ok(e?.file_name().to_string_lossy().into_owned()));
            names.collect::<io::Result<Vec<String>>>()
        };
        let mut names = match read() {
            Err(e) if e.kind() == ErrorKind::NotFound => vec![],
            names => names.map_err(failed("list", &path))?,
        };
        names.retain(|name| !name.starts_with('.'));
        names.sort();
        Ok(names)
    }

    fn object(&self, key: String) -> Result<Object, ArchiveError> {
        let path = self.0.join(&key);
        let metadata = fs::metadata(&path).map_err(failed("read", &path))?;
        let ms = metadata.mtime().saturating_mul(1000) + metadata.mtime_nsec() / 1_000_000;
        let modified = Timestamp::from_millis(ms);
        Ok(Object {
            key,
            versions: vec![Version { id: None, modified }],
            delete_markers: 0,
        })
    }
}

impl Store for Directory {
    fn create(
        &self,
        key: &str,
        bytes: Vec<u8>,
        _: Option<Timestamp>,
    ) -> Result<Option<Option<String>>, ArchiveError> {
        let path = self.0.join(key);
        let created = create_exclusive(&path, path.parent().unwrap_or(&self.0), &bytes);
        Ok(created.map_err(failed("write", &path))?.then_some(None))
    }

    fn get(&self, key: &str, _: Option<&str>) -> Result<Fetched, ArchiveError> {
        let (path, mut bytes) = (self.0.join(key), vec![]);
        let mut read = || match File::open(&path)?
            .take(MAX_OBJECT_BYTES as u64)
            .read_to_end(&mut bytes)?
        {
            MAX_OBJECT_BYTES => Err(io::Error::from(ErrorKind::FileTooLarge)),
            _ => Ok(()),
        };
        read().map_err(failed("read", &path))?;
        Ok(Fetched { bytes, lock: None })
    }

    fn list(&self, prefix: &str, after: Option<&Marker>) -> Result<Page, ArchiveError> {
        // A whole key is looked up without reading its folder.
        if self.0.join(prefix).is_file() {
            let objects = vec![self.object(prefix.to_owned())?];
            return Ok(Page {
                objects,
                next: None,
            });
        }
        let folder = prefix.rsplit_once('/').map_or("", |(folder, _)| folder);
        let keys = self
            .names(folder)?
            .into_iter()
            .map(|name| format!("{folder}/{name}"));
        let keys = keys.filter(|key| key.starts_with(prefix) && after.is_none_or(|(a, _)| key > a));
        let objects = keys.take(PAGE_OBJECTS).map(|key| self.object(key));
        let objects: Vec<Object> = objects.collect::<Result<_, _>>()?;
        let next = objects
            .get(PAGE_OBJECTS - 1)
            .map(|last| (last.key.clone(), None));
        Ok(Page { objects, next })
    }

    fn folders(&self, folder: &str) -> Result<Vec<String>, ArchiveError> {
        self.names(folder)
    }
}
