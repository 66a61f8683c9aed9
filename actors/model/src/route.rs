//! The route of a request: the parts of its path that name the code which serves it, and not an
//! object, a person or a token.

/// A longer segment is a title or a token.
const MAX_SEGMENT_BYTES: usize = 24;
const MAX_WORD_BYTES: usize = 16;
/// Random letters of both cases have more.
const MAX_CAPITALS: usize = 1;
/// `healthz` has this many in a row.
const MAX_CONSONANTS: usize = 4;

/// Returns whether a segment of a path consists of words, such as `reset-password`, `getUser`,
/// `index.php` or `v2`.
pub fn is_name(segment: &str) -> bool {
    segment.len() <= MAX_SEGMENT_BYTES && segment.split(['-', '_', '.']).all(is_phrase)
}

fn is_phrase(text: &str) -> bool {
    if matches!(text.as_bytes(), [b'v', b'0'..=b'9']) {
        return true;
    }

    let capitals = text.bytes().filter(u8::is_ascii_uppercase).count();
    let (first, second) = text.split_at(text.find(char::is_uppercase).unwrap_or(0));
    capitals <= MAX_CAPITALS && is_word(first) && is_word(&second.to_ascii_lowercase())
}

fn is_word(text: &str) -> bool {
    let mut consonants = text.split(['a', 'e', 'i', 'o', 'u', 'y']);
    text.len() <= MAX_WORD_BYTES
        && text.bytes().all(|byte| byte.is_ascii_lowercase())
        && consonants.all(|run| run.len() <= MAX_CONSONANTS)
}
