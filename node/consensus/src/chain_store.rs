//! Where the chain's entries are kept. The ledger says which entries there are; whoever implements
//! [`ChainStore`] keeps their bytes.

use hale_audit::log::Summary;
use hale_audit::merkle::{self, Frontier};
use hale_model::Digest;
use hale_model::chain::Entry;
use std::io;
use std::ops::Range;

/// Keeps the chain's entries in order. One caller writes; any number may read.
///
/// An entry reaches the chain after its command is on the Raft log's disk, so what a crash takes
/// from the chain's end is made again from the log. Two things are asked of an implementation: what
/// a crash leaves is a prefix of what was appended, and what [`ChainStore::sync`] returned for is
/// in that prefix.
pub trait ChainStore: Send + Sync + 'static {
    /// Puts entries at the end. They may still be on their way to the disk.
    ///
    /// # Errors
    /// If they can't be written. A first part of them may be there then, each entry whole, and
    /// [`ChainStore::len`] says so.
    fn append(&self, entries: &[Entry]) -> io::Result<()>;

    /// Returns when all that was appended is on the disk (fdatasync). May be a no-op if `append`
    /// waits for it.
    ///
    /// # Errors
    /// If the disk does not take it.
    fn sync(&self) -> io::Result<()>;

    /// How many entries there are.
    fn len(&self) -> u64;

    /// Whether there are none.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The hash of the last entry; [`Digest::ZERO`] if there is none.
    fn tip(&self) -> Digest;

    /// Entries by number, as many of the range as there are.
    ///
    /// # Errors
    /// If they can't be read or are damaged.
    fn read(&self, range: Range<u64>) -> io::Result<Vec<Entry>>;

    /// Called before the ledger starts, and again before it starts anew after a write failed: a
    /// store that stopped at the failure looks at its files again here.
    ///
    /// # Errors
    /// If they still can't be used.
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
