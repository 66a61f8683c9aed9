//! The library that comes with the binary, packed: its texts are a megabyte.

// `LIBRARY` has each file's path and length, in the order of the texts. `REMEDIES` has the name and
// `remedy` of each playbook that sets one.
include!(concat!(env!("OUT_DIR"), "/library.rs"));

const TEXTS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/library.lz4"));

/// Returns the `remedy` of the built-in playbook with this name, without unpacking the library.
pub(crate) fn remedy_of(name: &str) -> Option<&'static str> {
    let found = REMEDIES.iter().find(|(playbook, _)| *playbook == name);
    found.map(|(_, remedy)| *remedy)
}

/// Every playbook of the library: its path below `library/`, and its text.
pub fn library() -> Vec<(String, String)> {
    // What the build has packed can be unpacked; a test reads each.
    let unpacked = lz4_flex::decompress_size_prepended(TEXTS).unwrap_or_default();
    let mut left = unpacked.as_slice();
    let text = |(path, length): &(&str, usize)| {
        let (text, rest) = left.split_at_checked(*length).unwrap_or_default();
        left = rest;
        (
            (*path).to_owned(),
            String::from_utf8_lossy(text).into_owned(),
        )
    };
    LIBRARY.iter().map(text).collect()
}
