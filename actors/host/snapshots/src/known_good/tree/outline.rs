//! The upper levels of a tree, where an application keeps its plugins and the documents that it
//! writes and loads.

use super::{Tree, classify};
use crate::known_good::layout;
use crate::known_good::snapshot::{changed_at, modified_at};
use hale_host::time::timestamp;
use hale_model::Timestamp;
use std::collections::VecDeque;
use std::fs::Metadata;
use std::path::Path;
use std::time::Duration;

const MAX_DEPTH: usize = 3;
const MAX_ENTRIES: usize = 4000;
const MAX_DOCUMENTS: usize = 64;
const DOCUMENTS: &str = "json yaml yml toml xml";
/// A file that a working service has written this recently may be one that it writes all the time.
const BUSY_PERIOD: Duration = Duration::from_secs(60);

/// Returns when a file got its content. An archive keeps the time of modification, and a new owner
/// changes only the inode.
pub(crate) fn written_at(file: &Metadata) -> Timestamp {
    let created_at = file.created().map(timestamp).unwrap_or_default();
    modified_at(file).min(changed_at(file)).max(created_at)
}

impl Tree {
    /// Lists the entries, nearest the top first, without hidden ones, dependencies and uploads.
    pub(crate) fn outline(&self, root: &Path) -> Vec<(String, Metadata)> {
        let mut all = vec![];
        let mut queue = VecDeque::from([(String::new(), 1)]);
        while let Some((above, depth)) = queue.pop_front() {
            let entries = self.open(root, &above).and_then(|found| found.entries());
            for entry in entries.into_iter().flatten().take(MAX_ENTRIES - all.len()) {
                let (Ok(last), Ok(found)) = (entry.file_name().into_string(), entry.metadata())
                else {
                    continue;
                };
                let name = format!("{above}/{last}").trim_start_matches('/').to_owned();
                if last.starts_with('.') || layout::is_private(&last) {
                    continue;
                }

                let is_bulk = classify::is_dependency(&last) || classify::is_data_directory(&last);
                if found.is_dir() && depth < MAX_DEPTH && !is_bulk {
                    queue.push_back((name.clone(), depth + 1));
                }
                all.push((name, found));
            }
        }
        all
    }

    /// Notes the documents that a working service leaves alone. Its process began at `started_at`.
    pub fn note_documents(&mut self, root: &Path, started_at: Timestamp, now: Timestamp) {
        let is_document = |(name, found): &(String, Metadata)| {
            found.is_file()
                && layout::has_extension(name.as_ref(), DOCUMENTS)
                && !classify::declares_dependencies(name)
        };
        let quiet_until = started_at.max(now.minus(BUSY_PERIOD));

        let documents = self.outline(root).into_iter().filter(is_document);
        let dated = documents.map(|(name, found)| (name, written_at(&found)));
        let quiet = dated.filter(|(_, at)| *at <= quiet_until);
        self.documents = quiet.take(MAX_DOCUMENTS).collect();
    }
}
