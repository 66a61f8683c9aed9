//! Reads the built-in playbooks and shared steps, which the crate `hale-library` links into a program.

use crate::{Group, Header, Playbook, Proof, parse_linted};
use flate2::bufread::DeflateDecoder;
use hale_model::sync::lock;
use std::io::Read;
use std::ops::Range;
use std::sync::{Arc, Mutex, Weak};

/// A file's path below its directory, and its position in the unpacked stream.
pub type Packed = (&'static str, Range<usize>);

/// The built-in library as a binary stores it.
#[derive(Clone, Copy, Default)]
pub struct Bundle {
    /// The files of `library/` and `legacy/`.
    pub playbooks: &'static [Packed],
    /// The files of `shared/`.
    pub shared: &'static [Packed],
    /// The name and `remedy` of each playbook that has one.
    pub remedies: &'static [(&'static str, &'static str)],
    /// The playbooks that a recorded test run saw fix their fault.
    pub proven: &'static [&'static str],
    /// The text of all files, compressed as one stream.
    pub stream: &'static [u8],
    /// The result of [`Header::pack`].
    pub headers: &'static [u8],
    /// The embeddings of the descriptions, in the format of `hale-decision`.
    pub vectors: &'static [u8],
}

/// Supplies the library at link time. A program without a provider has no built-in playbooks.
pub struct Provider(pub fn() -> Bundle);

inventory::collect!(Provider);

// The unit tests are a second copy of this crate, with which `hale-library` does not register.
#[cfg(test)]
inventory::submit!(Provider(|| Bundle {
    playbooks: hale_library::BUNDLE.playbooks,
    shared: hale_library::BUNDLE.shared,
    remedies: hale_library::BUNDLE.remedies,
    proven: hale_library::BUNDLE.proven,
    stream: hale_library::BUNDLE.stream,
    ..Bundle::default()
}));

fn bundle() -> Bundle {
    let provider = inventory::iter::<Provider>().next();
    provider.map(|provider| provider.0()).unwrap_or_default()
}

/// Returns the headers of the built-in playbooks, without parsing them.
pub fn built_in_headers() -> Vec<Header> {
    // The build has checked that they unpack.
    Header::unpack(bundle().headers).unwrap_or_default()
}

/// Returns [`Bundle::vectors`].
pub fn built_in_vectors() -> &'static [u8] {
    bundle().vectors
}

/// Returns the `remedy` of the built-in playbook with this name, without unpacking the library.
pub(crate) fn remedy_of(name: &str) -> Option<&'static str> {
    let found = bundle()
        .remedies
        .iter()
        .find(|(playbook, _)| *playbook == name);
    found.map(|(_, remedy)| *remedy)
}

/// Returns the path below `library/` and the text of every built-in playbook, sorted by path. A
/// retired playbook's path starts with `legacy/`.
pub fn library() -> Vec<(String, String)> {
    unpack(bundle().playbooks)
}

/// Returns the path below `shared/` and the text of every shared step, sorted by path.
pub fn shared_steps() -> Vec<(String, String)> {
    unpack(bundle().shared)
}

/// Returns the text of the built-in playbook with this name.
pub fn built_in(name: &str) -> Option<String> {
    let file = bundle()
        .playbooks
        .iter()
        .find(|file| name_of(file.0) == name)?;
    let (_, text) = unpack(std::slice::from_ref(file)).pop()?;
    Some(text)
}

/// Returns the names of the built-in playbooks.
pub fn built_in_names() -> impl Iterator<Item = &'static str> {
    bundle().playbooks.iter().map(|file| name_of(file.0))
}

/// Returns the name of the playbook or shared step at a path.
pub(crate) fn name_of(path: &str) -> &str {
    let file = path.rsplit('/').next().unwrap_or(path);
    file.trim_end_matches(".yaml")
}

/// Returns the unpacked stream. While the result is held, it is not unpacked again, as it otherwise
/// is for the base of each alias.
pub(crate) fn unpacked() -> Arc<Vec<u8>> {
    static HELD: Mutex<Weak<Vec<u8>>> = Mutex::new(Weak::new());
    let mut held = lock(&HELD);
    held.upgrade().unwrap_or_else(|| {
        let mut bytes = vec![];
        // The build wrote the stream, and a test reads every file.
        let _ = DeflateDecoder::new(bundle().stream).read_to_end(&mut bytes);
        let bytes = Arc::new(bytes);
        *held = Arc::downgrade(&bytes);
        bytes
    })
}

/// Parses the built-in playbooks one at a time, in the order of [`library`].
pub fn built_in_playbooks() -> impl Iterator<Item = Playbook> {
    let bytes = unpacked();
    let mut files = Vec::from_iter(bundle().playbooks);
    files.sort_by_key(|file| file.0);
    files
        .into_iter()
        .filter_map(move |file| parse_built_in(&text(&bytes, file)))
}

/// Parses the text of a built-in playbook. Only such a playbook can be experimental: Hale cannot
/// know how a custom one was tested.
pub(crate) fn parse_built_in(text: &str) -> Option<Playbook> {
    let mut playbook = parse_linted(text)?;
    playbook.is_experimental = playbook.proof == Proof::Linted && !playbook.steps.is_empty();
    let name = playbook.name.as_str();
    let file = bundle().playbooks.iter().find(|f| name_of(f.0) == name)?;
    playbook.group = Group::of(file.0);
    // The declaration stays in the file, because it is part of the digest. A retired playbook no longer
    // changes, and keeps the proof that it had.
    let has_proof = bundle().proven.contains(&name) || playbook.group.replacement().is_some();
    if playbook.proof == Proof::Proven && !has_proof {
        playbook.proof = Proof::Tested;
    }
    Some(playbook)
}

fn text(bytes: &[u8], (_, range): &Packed) -> String {
    String::from_utf8_lossy(bytes.get(range.clone()).unwrap_or_default()).into_owned()
}

fn unpack(files: &[Packed]) -> Vec<(String, String)> {
    let bytes = unpacked();
    let named = |file: &Packed| (file.0.to_owned(), text(&bytes, file));
    let mut texts: Vec<_> = files.iter().map(named).collect();
    texts.sort();
    texts
}
