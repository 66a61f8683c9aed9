//! Keeps the secrets in a service's files out of diffs and messages.
//!
//! Any value may be a secret, whatever its key is called. A diff therefore shows only names, and
//! values whose shape is known to be harmless. [`Mask`] removes the others from text that quotes them.

mod code;
mod context;
mod line;
mod parts;
mod shapes;
pub(super) mod source;
#[cfg(test)]
mod tests;

pub(crate) use context::is_in_module_name;
pub(super) use line::{Line, lines};
pub(super) use shapes::words;

use super::scan::Scan;
use super::sources::Role;
use super::{Snapshot, Store, layout};
use crate::watch::Watch;
use hale_host::path::{Last, resolve_for};
use hale_model::ServiceName;
use hale_model::change::Part;
use hale_model::redact::{self, MASK};
use hale_model::sync::lock;
use parts::Parts;
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

const MAX_REPLACEMENTS: usize = 5120;
/// The remaining room is for the values that a name marks as secrets.
const MAX_ORDINARY_REPLACEMENTS: usize = 4096;
/// No message quotes a longer text in full.
const MAX_SECRET_BYTES: usize = 8 << 10;
/// Shorter values occur in messages by chance.
const MIN_SECRET_BYTES: usize = 4;
const MIN_OPAQUE_BYTES: usize = 8;
/// How long a reading of the files may take before callers use the previous mask.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(8);

/// Returns whether a file's name shows that it holds nothing but keys or passwords.
pub(crate) fn is_key_file(path: &Path) -> bool {
    let name = layout::name(path).to_ascii_lowercase();
    let directory = path.parent().map_or("", layout::name);
    let has_format = layout::is_settings(path)
        || layout::is_code(path)
        || layout::has_extension(path, "service");
    layout::is_key(path)
        || ["secret", "passw", "credential", "userlist"]
            .iter()
            .any(|word| name.contains(word))
        || layout::is_in("secrets private keys credentials", directory)
        || !has_format && shapes::is_sensitive(&name)
}

/// Removes the secrets of a service's files from text.
#[derive(Default)]
pub struct Mask {
    /// Texts and their replacements, longest first.
    replacements: BTreeMap<(Reverse<usize>, String), String>,
    parts: Parts,
    /// The service's name, which every message shows anyway.
    service: String,
}

/// Who wrote a text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Author {
    Service,
    /// Hale, which may quote the service.
    Hale,
}

impl Mask {
    /// Returns a service's text without the lines and values that it quotes from the files.
    pub fn apply(&self, text: &str) -> String {
        self.masked(text, Author::Service)
    }

    /// Masks a sentence of Hale's that may quote a service. Its ordinary words stay as they are,
    /// even if a secret contains one.
    pub fn apply_to_statement(&self, text: &str) -> String {
        self.masked(text, Author::Hale)
    }

    /// Masks every string in the output of a step.
    pub fn apply_to_value(&self, value: &mut Value) {
        self.mask_strings(value, Author::Service);
    }

    /// Masks every string in a fact as a statement.
    pub fn apply_to_fact(&self, value: &mut Value) {
        self.mask_strings(value, Author::Hale);
    }

    fn masked(&self, text: &str, author: Author) -> String {
        let mut text = text.to_owned();
        for ((_, secret), shown) in &self.replacements {
            if text.contains(secret) {
                let found = text
                    .match_indices(secret)
                    .map(|(at, _)| at..at + secret.len());
                text = self.replace(&text, author, found, shown);
            }
        }
        self.replace(&text, author, self.parts.find(&text), MASK)
    }

    /// Replaces the ranges of a text that may quote a secret.
    fn replace(
        &self,
        text: &str,
        author: Author,
        ranges: impl IntoIterator<Item = Range<usize>>,
        shown: &str,
    ) -> String {
        let mut masked = String::new();
        let mut end = 0;
        for range in ranges {
            let is_coincidence = context::is_word_in_path(text, &range)
                || context::is_in_module_name(text, &range)
                || context::is_in_name(text, &range, &self.service)
                || author == Author::Hale && context::is_word_in_phrase(text, &range);
            if !is_coincidence {
                masked.extend([&text[end..range.start], shown]);
                end = range.end;
            }
        }
        masked + &text[end..]
    }

    fn mask_strings(&self, value: &mut Value, author: Author) {
        let mask = |value| self.mask_strings(value, author);
        match value {
            Value::String(text) => *text = self.masked(text, author),
            Value::Array(items) => items.iter_mut().for_each(mask),
            Value::Object(fields) => fields.values_mut().for_each(mask),
            _ => {}
        }
    }

    fn insert(&mut self, secret: &str, shown: &str) {
        if self.replacements.len() < MAX_REPLACEMENTS && secret.len() <= MAX_SECRET_BYTES {
            let key = (Reverse(secret.len()), secret.to_owned());
            self.replacements.insert(key, shown.to_owned());
        }
    }

    pub(super) fn learn(&mut self, path: &Path, part: Part, text: &str) {
        // No service parses documentation, whose words occur in ordinary messages.
        let is_manual =
            layout::name(path).starts_with("README") || layout::has_extension(path, "example");
        if is_manual || layout::is_below(path, "/usr/bin /usr/sbin /usr/share") {
            return;
        }
        let is_key_file = is_key_file(path);
        // Code has the words of the service's own messages.
        let is_code = part == Part::Release;
        for (original, line) in text.lines().map(str::trim).zip(lines(text)) {
            let is_sensitive = line.is_sensitive || is_key_file;
            if !is_sensitive && self.replacements.len() >= MAX_ORDINARY_REPLACEMENTS {
                continue;
            }
            let is_sentence = shapes::is_sentence(original);
            let is_statement =
                original.len() >= MIN_OPAQUE_BYTES && original.contains([' ', '\t', '=', ':']);
            if is_statement && !is_code && !line.hidden.is_empty() {
                self.insert(original, line.shown.trim());
                // Events and the output of tests arrive with a part of the line already redacted.
                let redacted = redact::text(original);
                if redacted.len() >= MIN_OPAQUE_BYTES && !line.shown.contains(&*redacted) {
                    self.insert(&redacted, line.shown.trim());
                }
            }
            // A certificate is long and public, and no parser quotes a part of a key.
            if !layout::is_key(path) {
                for (index, secret) in line.secrets(is_key_file).enumerate() {
                    // A shell takes the second word of an unquoted passphrase for a command.
                    let is_distinct = match is_code || is_sentence && shapes::has_only_words(secret)
                    {
                        true => shapes::is_generated(secret),
                        false => !shapes::is_word(secret) || index > 0 && original.contains('='),
                    };
                    if is_distinct && secret.len() <= MAX_SECRET_BYTES {
                        self.parts.learn(secret);
                    }
                }
            }
            for value in line.hidden.iter().filter(|v| v.len() >= MIN_SECRET_BYTES) {
                let is_word = shapes::is_word(value);
                if !is_sensitive && (is_code || shapes::is_endpoint(value))
                    || is_sentence && !value.contains(' ') && shapes::has_only_words(value)
                    || shapes::is_rooted(value)
                    || shapes::is_harmless(value) && !shapes::is_number(value)
                {
                    continue;
                }
                if value.len() >= MIN_OPAQUE_BYTES && shapes::is_opaque(value)
                    || is_sensitive && !is_code && !is_word && value.len() >= 6
                {
                    self.insert(value, MASK);
                } else if !is_code && (is_sensitive || !is_word && !value.starts_with('/')) {
                    // Elsewhere, a password such as `postgres` is just a word.
                    for quote in ['"', '\''] {
                        self.insert(
                            &format!("{quote}{value}{quote}"),
                            &format!("{quote}{MASK}{quote}"),
                        );
                    }
                }
            }
        }
    }

    /// Reads the files as they are now and as they were. This blocks.
    fn read(store: &Store, service: &ServiceName, snapshot: &Snapshot) -> (Self, Watch) {
        let (mut mask, scan) = (Self::default(), scan_with_environment(snapshot));
        mask.service = service.to_string();
        let mut files = Vec::from_iter(&scan.state.files);
        // An error most likely quotes a changed file, so the limit must not drop those.
        files.sort_by_key(|(path, _)| snapshot.has_same_file(&scan.state, path));
        for (path, file) in files {
            mask.learn(path, file.part, &scan.text(path).unwrap_or_default());
        }
        for (path, file) in &snapshot.files {
            let replaced = file
                .content
                .filter(|digest| !scan.contents.contains_key(digest));
            if let Some(Ok(bytes)) = replaced.map(|digest| store.content(service, &digest)) {
                mask.learn(path, file.part, &String::from_utf8_lossy(&bytes));
            }
        }
        (mask, scan.watch)
    }
}

/// Scans a snapshot's sources, and the environment files that the service has gained since.
fn scan_with_environment(snapshot: &Snapshot) -> Scan {
    let mut sources = snapshot.sources.clone();
    for source in &snapshot.sources.list {
        if source.role == Role::CodeDirectory {
            sources.add(
                source.path.join(".env"),
                Role::Environment,
                &source.named_by,
            );
        }
    }
    let (scan, known) = (Scan::of(&sources), sources.list.len());
    for (path, file) in &scan.state.files {
        if file.part == Part::Definition
            && let Some(origin) = scan.state.origins.get(path)
            && let Ok(unit) = resolve_for(&origin.named_by, path, Last::Follow)
            && let Some(text) = scan.text(path)
        {
            for (key, value) in text.lines().filter_map(|line| line.split_once('=')) {
                if key.trim() == "EnvironmentFile" {
                    let named = value.trim().trim_start_matches('-');
                    sources.add(named, Role::Environment, &unit.authors());
                }
            }
        }
    }
    match sources.list.len() == known {
        true => scan,
        false => Scan::of(&sources),
    }
}

/// A service's mask, which is rebuilt when its files have changed.
#[derive(Default)]
pub(super) struct Cache {
    mask: Mutex<Arc<Mask>>,
    /// When the reading in progress began.
    began_at: Mutex<Option<Instant>>,
    /// What the mask was built from. A hung mount blocks only the thread that holds this lock.
    basis: Arc<tokio::sync::Mutex<(super::Sources, Watch)>>,
}

impl Cache {
    pub(super) async fn get(
        self: Arc<Self>,
        store: Store,
        service: ServiceName,
        snapshot: Arc<Snapshot>,
    ) -> Arc<Mask> {
        let cache = Arc::clone(&self);
        let refresh = async move {
            let mut basis = Arc::clone(&cache.basis).lock_owned().await;
            *lock(&cache.began_at) = Some(Instant::now());
            let rebuild = move || {
                if basis.0 != snapshot.sources || basis.1.has_changed() {
                    let (mut mask, watch) = Mask::read(&store, &service, &snapshot);
                    // The logs still quote a version that has been taken back.
                    for ((_, secret), shown) in &lock(&cache.mask).replacements {
                        mask.insert(secret, shown);
                    }
                    mask.parts.inherit(&lock(&cache.mask).parts);
                    *lock(&cache.mask) = Arc::new(mask);
                    *basis = (snapshot.sources.clone(), watch);
                }
                *lock(&cache.began_at) = None;
            };
            tokio::task::spawn_blocking(rebuild).await
        };
        let began_at = lock(&self.began_at).unwrap_or_else(Instant::now);
        if timeout_at(began_at + REFRESH_TIMEOUT, refresh)
            .await
            .is_err()
        {
            tracing::debug!("timed out reading a service's files for their secrets");
        }
        Arc::clone(&lock(&self.mask))
    }
}
