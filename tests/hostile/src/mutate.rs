//! Input mutations: flipped bits, extreme numbers, and truncated, duplicated or spliced ranges.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

/// Tokens that often break text parsers.
const TOKENS: [&[u8]; 22] = [
    b"99999999999999999999",
    b"-9223372036854775808",
    b"18446744073709551615",
    b"1e999",
    b"-0",
    b"NaN",
    b"\xc3\xa9",
    b"\xef\xbb\xbf",
    b"\xff",
    b"\0",
    b"\n",
    b"\r\n",
    b"\"",
    b"'",
    b"${",
    b"}",
    b"[[[[[[[[",
    b"{\"\":{\"\":{\"\":",
    b": ",
    b"&a *a",
    b"\\u0000",
    b"\\ud800",
];
/// The maximum length of a removed or duplicated range.
const MAX_PART_BYTES: usize = 64;

#[derive(Debug, Clone)]
enum Mutation {
    Flip(Index, u8),
    Set(Index, u8),
    Number(Index, u64, usize, bool),
    Truncate(Index),
    Remove(Index, usize),
    Duplicate(Index, usize),
    Token(Index, usize),
    Insert(Index, Vec<u8>),
    /// Replaces the tail with that of another valid input.
    Splice(Index, Index, Index),
}

fn mutation() -> impl Strategy<Value = Mutation> {
    let at = any::<Index>;
    let number = prop_oneof![
        Just(0),
        Just(1),
        Just(u64::MAX),
        Just(u64::MAX - 1),
        Just(i64::MAX as u64),
        Just(1 << 63),
        Just(u64::from(u32::MAX)),
        Just(1 << 31),
        Just(i32::MAX as u64),
        Just(u64::from(u16::MAX)),
        any::<u64>(),
        0u64..1024,
    ];
    let width = prop_oneof![Just(1usize), Just(2), Just(4), Just(8)];
    let part = 1..MAX_PART_BYTES;
    prop_oneof![
        4 => (at(), 0u8..8).prop_map(|(at, bit)| Mutation::Flip(at, bit)),
        3 => (at(), any::<u8>()).prop_map(|(at, byte)| Mutation::Set(at, byte)),
        3 => (at(), number, width, any::<bool>())
            .prop_map(|(at, number, width, big)| Mutation::Number(at, number, width, big)),
        1 => at().prop_map(Mutation::Truncate),
        2 => (at(), part.clone()).prop_map(|(at, n)| Mutation::Remove(at, n)),
        2 => (at(), part).prop_map(|(at, n)| Mutation::Duplicate(at, n)),
        2 => (at(), 0..TOKENS.len()).prop_map(|(at, token)| Mutation::Token(at, token)),
        1 => (at(), vec(any::<u8>(), 1..8)).prop_map(|(at, bytes)| Mutation::Insert(at, bytes)),
        1 => (at(), at(), at()).prop_map(|(at, seed, from)| Mutation::Splice(at, seed, from)),
    ]
}

fn apply(bytes: &mut Vec<u8>, mutation: &Mutation, seeds: &[Vec<u8>]) {
    // Includes the position after the last byte, so that a mutation can append.
    let position = |at: &Index| at.index(bytes.len() + 1);
    match mutation {
        Mutation::Flip(at, bit) => {
            let at = position(at);
            if let Some(byte) = bytes.get_mut(at) {
                *byte ^= 1 << bit;
            }
        }
        Mutation::Set(at, to) => {
            let at = position(at);
            if let Some(byte) = bytes.get_mut(at) {
                *byte = *to;
            }
        }
        Mutation::Number(at, number, width, big) => {
            let at = position(at);
            let number = match big {
                true => number.to_be_bytes()[8 - width..].to_vec(),
                false => number.to_le_bytes()[..*width].to_vec(),
            };
            let end = bytes.len().min(at + width);
            bytes[at..end].copy_from_slice(&number[..end - at]);
        }
        Mutation::Truncate(at) => bytes.truncate(position(at)),
        Mutation::Remove(at, n) => {
            let at = position(at);
            let end = bytes.len().min(at + n);
            bytes.drain(at..end);
        }
        Mutation::Duplicate(at, n) => {
            let at = position(at);
            let part = bytes[at..bytes.len().min(at + n)].to_vec();
            bytes.splice(at..at, part);
        }
        Mutation::Token(at, token) => {
            let at = position(at);
            bytes.splice(at..at, TOKENS[*token].iter().copied());
        }
        Mutation::Insert(at, more) => {
            let at = position(at);
            bytes.splice(at..at, more.iter().copied());
        }
        Mutation::Splice(at, seed, from) => {
            let other = &seeds[seed.index(seeds.len())];
            bytes.truncate(position(at));
            bytes.extend_from_slice(&other[from.index(other.len() + 1)..]);
        }
    }
}

/// Generates valid inputs with 1 to 5 mutations.
pub(crate) fn mutated(seeds: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    (any::<Index>(), vec(mutation(), 1..6)).prop_map(move |(seed, mutations)| {
        let mut bytes = seeds[seed.index(seeds.len())].clone();
        for mutation in &mutations {
            apply(&mut bytes, mutation, &seeds);
        }
        bytes
    })
}

/// Generates random bytes, printable text or sequences of tokens.
pub(crate) fn random(max_len: usize) -> impl Strategy<Value = Vec<u8>> {
    let text = prop_oneof![b' '..=b'~', Just(b'\n'), Just(b'\t')];
    prop_oneof![
        vec(any::<u8>(), 0..max_len),
        vec(text, 0..max_len),
        vec(0..TOKENS.len(), 0..24).prop_map(|tokens| {
            tokens
                .into_iter()
                .flat_map(|w| TOKENS[w])
                .copied()
                .collect()
        }),
    ]
}
