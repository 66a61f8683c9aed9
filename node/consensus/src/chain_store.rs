//! The storage interface of the audit log. The ledger determines the entries, and a [`ChainStore`]
//! persists them.

use hale_audit::log::Summary;
use hale_audit::merkle::{self, Frontier};
use hale_model::Digest;
use hale_model::chain::Entry;
use std::io;
use std::ops::Range;

/// Stores audit log entries in order, for one writer and any number of readers.
///
/// An entry is appended only after its command is durable in the Raft log, so a tail lost in a
/// crash can be rebuilt. After a crash, an implementation must hold a prefix of the appended
/// entries that includes everything before the last successful [`ChainStore::sync`].
pub trait ChainStore: Send + Sync + 'static {
    /// Appends entries, which need not be durable yet.
    ///
    /// # Errors
    /// Fails if they cannot be written. A prefix of complete entries may have been stored, which
    /// [`ChainStore::len`] then reflects.
    fn append(&self, entries: &[Entry]) -> io::Result<()>;

    /// Makes all appended entries durable (fdatasync). May be a no-op if `append` already does.
    ///
    /// # Errors
    /// Fails if the disk reports an error.
    fn sync(&self) -> io::Result<()>;

    /// Returns the number of entries.
    fn len(&self) -> u64;

    /// Returns whether the log is empty.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the hash of the last entry, or [`Digest::ZERO`] if there is none.
    fn tip(&self) -> Digest;

    /// Returns the entries that exist in a range of indexes.
    ///
    /// # Errors
    /// Fails if they are unreadable or damaged.
    fn read(&self, range: Range<u64>) -> io::Result<Vec<Entry>>;

    /// Lets a failed store reopen its files. Called before the ledger starts, and before each
    /// restart after a failed write.
    ///
    /// # Errors
    /// Fails if the files are still unusable.
    fn reopen(&self) -> io::Result<()> {
        Ok(())
    }

    /// Returns the Merkle root of the first `size` entries.
    ///
    /// # Errors
    /// Fails if there are fewer, or they cannot be read.
    fn root_at(&self, size: u64) -> io::Result<Digest> {
        let mut frontier = Frontier::default();
        self.read(0..size)?
            .iter()
            .for_each(|e| frontier.push(merkle::leaf(&e.to_bytes())));
        (frontier.size() == size)
            .then(|| frontier.root())
            .ok_or(io::ErrorKind::UnexpectedEof.into())
    }

    /// Returns whether these consecutive entries are in the log, pruned or not.
    ///
    /// # Errors
    /// Fails if the log cannot be read.
    fn holds(&self, entries: &[Entry]) -> io::Result<bool> {
        let first = entries.first().map_or(0, |e| e.index);
        Ok(self.read(first..first + entries.len() as u64)? == entries)
    }

    /// Returns the index of the first entry that can be read.
    fn pruned(&self) -> u64 {
        0
    }

    /// Returns a summary that starts at `first`, if that entry was pruned.
    ///
    /// # Errors
    /// Fails if the summary cannot be read.
    fn pruned_summary(&self, _first: u64) -> io::Result<Option<Summary>> {
        Ok(None)
    }

    /// Durably appends entries that another node has pruned.
    ///
    /// # Errors
    /// Fails if they do not continue the log, or the store cannot hold summaries.
    fn append_pruned(&self, _summary: &Summary) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::sync::Mutex;

    /// Entries in memory, for tests.
    #[derive(Default)]
    pub(crate) struct InMemory(pub(crate) Mutex<Vec<Entry>>);

    impl ChainStore for InMemory {
        fn append(&self, entries: &[Entry]) -> io::Result<()> {
            self.0.lock().unwrap().extend_from_slice(entries);
            Ok(())
        }

        fn sync(&self) -> io::Result<()> {
            Ok(())
        }

        fn len(&self) -> u64 {
            self.0.lock().unwrap().len() as u64
        }

        fn tip(&self) -> Digest {
            self.0
                .lock()
                .unwrap()
                .last()
                .map_or(Digest::ZERO, Entry::hash)
        }

        fn read(&self, range: Range<u64>) -> io::Result<Vec<Entry>> {
            let all = self.0.lock().unwrap();
            let end = range.end.min(all.len() as u64);
            let start = range.start.min(end);
            Ok(all[start as usize..end as usize].to_vec())
        }
    }
}
