//! The operations that an archive needs from its storage.

use super::ArchiveError;
use hale_model::Timestamp;
use std::collections::VecDeque;

/// The largest object that is read. A segment is closed at half of this.
pub(super) const MAX_OBJECT_BYTES: usize = 16 << 20;

/// One version of an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    /// The version's ID; `None` in a store without versions.
    pub id: Option<String>,
    /// The time of the write.
    pub modified: Timestamp,
}

/// A key with its versions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Object {
    /// The key below the prefix.
    pub key: String,
    /// The versions, newest first.
    pub versions: Vec<Version>,
    /// The number of delete markers.
    pub delete_markers: usize,
}

/// A position in a listing: a key and a version.
pub(super) type Marker = (String, Option<String>);

/// A part of a listing.
#[derive(Debug, Default)]
pub struct Page {
    /// The objects by key. The versions of the last may continue on the next page.
    pub objects: Vec<Object>,
    /// The key and the version after which the next page starts.
    pub next: Option<Marker>,
}

/// The Object Lock on a version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lock {
    /// `COMPLIANCE` or `GOVERNANCE`.
    pub mode: String,
    /// The end of the retention.
    pub until: Timestamp,
}

/// The contents of a version.
#[derive(Debug)]
pub struct Fetched {
    /// The bytes.
    pub bytes: Vec<u8>,
    /// The lock, if there is one and the reader may see it.
    pub lock: Option<Lock>,
}

/// Storage for objects that are written once. Every method fails if the storage does.
#[allow(
    clippy::missing_errors_doc,
    reason = "the trait's comment covers all methods"
)]
pub trait Store: Send + Sync {
    /// Creates an object, and returns its version's ID if it has one. Returns `None`, and changes
    /// nothing, if the key exists.
    fn create(
        &self,
        key: &str,
        bytes: Vec<u8>,
        retain_until: Option<Timestamp>,
    ) -> Result<Option<Option<String>>, ArchiveError>;

    /// Reads a version.
    fn get(&self, key: &str, version: Option<&str>) -> Result<Fetched, ArchiveError>;

    /// Lists the keys that start with `prefix`, after a key and a version.
    fn list(&self, prefix: &str, after: Option<&Marker>) -> Result<Page, ArchiveError>;

    /// Lists the names of the folders in `folder`.
    fn folders(&self, folder: &str) -> Result<Vec<String>, ArchiveError>;
}

/// Iterates over a listing, one page at a time.
pub(super) struct Listing<'a> {
    store: &'a dyn Store,
    prefix: String,
    after: Option<Marker>,
    objects: VecDeque<Object>,
    is_complete: bool,
}

impl<'a> Listing<'a> {
    pub(super) fn new(store: &'a dyn Store, prefix: String, after: Option<String>) -> Self {
        Self {
            store,
            prefix,
            after: after.map(|key| (key, None)),
            objects: VecDeque::new(),
            is_complete: false,
        }
    }

    fn read_page(&mut self) -> Result<(), ArchiveError> {
        // An error ends the listing.
        self.is_complete = true;
        let page = self.store.list(&self.prefix, self.after.as_ref())?;
        for mut object in page.objects {
            match self
                .objects
                .back_mut()
                .filter(|last| last.key == object.key)
            {
                Some(last) => {
                    last.versions.append(&mut object.versions);
                    last.delete_markers += object.delete_markers;
                }
                None => self.objects.push_back(object),
            }
        }
        self.is_complete = page.next.is_none() || page.next == self.after;
        self.after = page.next;
        Ok(())
    }
}

impl Iterator for Listing<'_> {
    type Item = Result<Object, ArchiveError>;

    fn next(&mut self) -> Option<Self::Item> {
        // An object is whole only once another follows it.
        while self.objects.len() < 2 && !self.is_complete {
            if let Err(error) = self.read_page() {
                return Some(Err(error));
            }
        }
        self.objects.pop_front().map(Ok)
    }
}
