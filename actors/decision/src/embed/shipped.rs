//! Precomputed vectors of the built-in texts, which save seconds at each start.
//!
//! `tests/integration/shipped.rs` writes `vectors.bin`: [`MAGIC`], then one record per text,
//! sorted by key. A record has the first [`KEY`] bytes of the text's SHA-256, a little-endian `f32`
//! scale and [`DIMENSIONS`] components as `i8`.

use super::{DIMENSIONS, Embedding};
use hale_model::Digest;

const MAGIC: &[u8; 8] = b"HALEVEC1";
const KEY: usize = 16;
const RECORD: usize = KEY + 4 + DIMENSIONS;

fn key(text: &str) -> [u8; KEY] {
    let mut key = [0; KEY];
    key.copy_from_slice(&Digest::of(text.as_bytes()).as_bytes()[..KEY]);
    key
}

/// Returns the precomputed vector of exactly this text.
pub(super) fn find(text: &str) -> Option<Embedding> {
    find_in(hale_playbooks::built_in_vectors(), text)
}

fn find_in(file: &[u8], text: &str) -> Option<Embedding> {
    let (records, _) = file.strip_prefix(MAGIC)?.as_chunks::<RECORD>();
    let wanted = key(text);
    let at = records.binary_search_by(|r| r[..KEY].cmp(&wanted)).ok()?;
    let (scale, components) = records[at][KEY..].split_first_chunk::<4>()?;
    let scale = f32::from_le_bytes(*scale);
    let value = |c: &u8| f32::from(c.cast_signed()) * scale;
    Some(Embedding::new(components.iter().map(value).collect()))
}

/// Encodes the file.
pub(super) fn file(vectors: impl IntoIterator<Item = (String, Embedding)>) -> Vec<u8> {
    let record = |(text, embedding): (String, Embedding)| {
        let values = embedding.values();
        let largest = values.iter().fold(0.0f32, |m, v| m.max(v.abs()));
        let scale = largest / 127.0;
        let mut record = key(&text).to_vec();
        record.extend(scale.to_le_bytes());
        // The cast is in range, because the largest component maps to 127.
        record.extend(
            values
                .iter()
                .map(|v| ((v / scale).round() as i8).cast_unsigned()),
        );
        record
    };
    let mut records: Vec<Vec<u8>> = vectors.into_iter().map(record).collect();
    records.sort();
    records.dedup_by(|a, b| a[..KEY] == b[..KEY]);
    [MAGIC.to_vec(), records.concat()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vector(seed: f32) -> Embedding {
        Embedding::new((0..DIMENSIONS).map(|i| (i as f32 * seed).sin()).collect())
    }

    #[test]
    fn vectors_survive_a_round_trip() {
        let texts = ["disk full", "pool exhausted", "", "disk full"];
        let vectors = texts.map(|t| (t.to_owned(), vector(t.len() as f32 + 0.3)));
        let file = file(vectors.clone());
        assert_eq!(file.len(), MAGIC.len() + 3 * RECORD);
        for (text, expected) in vectors {
            assert!(find_in(&file, &text).unwrap().cosine(&expected) > 0.9999);
        }
        assert_eq!(find_in(&file, "disk full."), None);
    }

    #[test]
    fn a_foreign_or_truncated_file_has_no_vectors() {
        let file = file([("a".to_owned(), vector(1.0))]);
        assert_eq!(find_in(b"", "a"), None);
        assert_eq!(find_in(&file[..file.len() - 1], "a"), None);
        assert_eq!(find_in(&file[1..], "a"), None);
    }
}
