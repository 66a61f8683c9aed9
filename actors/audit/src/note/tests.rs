//! The C2SP formats, against a vector that torchwood accepts.

use super::*;
use crate::merkle::{self, Leaves, Subtrees};
use crate::tests_support::key;

/// A checkpoint that filippo.io/torchwood 0.9.0 accepts, over the leaves `entry 0` to `entry 6`.
pub(crate) const TORCHWOOD: &str = "example.com/hale
7
mMl/C6MXXNCLAx3QhLncTmSbZNGijm6mlGRlAxc6tYc=

— example.com/hale 4f51pONbrEOlu2OaVzujvtd/60euSubI/EVQq/hQwxkfD/CdQwZUOZHL4LASyZdqkExqrb5aEJm4vtWemlakS84+Mgk=
— example.com/hale/v1 TmjbFgAAAABlU/EAr29ovblO3F4/b9mJcg49mooWobsapV8U3bxYPPwXGxCOQ+HDAJOqi5lk4zy8jIxzv4ZgphIFRgY4AUxiShBSAQ==
— example.com/hale/v2 l79d/AAAAABlU/EASya4xTMZRnMD2ioEZUCtjJP2LtwVa220yEYW7RS/pHrhHX1qDrg6rK97MNDrDV4DLTVLDCosfC1QTuNl4EFyCQ==
";
const KEYS: [&str; 3] = [
    "example.com/hale+e1fe75a4+AYqI4910CfGV/VLbLTy6XXLKZwm/HZQSG/N0iAG0D29c",
    "example.com/hale/v1+4e68db16+BIE5dw6ofRdfVqNUZsNMfszLjYqRtO43ol32D1uPybOU",
    "example.com/hale/v2+97bf5dfc+BO1JKMYo0cLG6ukDOJBZlWEpWSc6XGP5NjbBRhSshzfR",
];

pub(crate) fn seven_leaves() -> Leaves {
    let mut leaves = Leaves::default();
    (0..7).for_each(|i| leaves.push(merkle::leaf(format!("entry {i}").as_bytes())));
    leaves
}

#[test]
fn a_checkpoint_has_the_bytes_that_torchwood_accepts() {
    let mut note = Note::new("example.com/hale", seven_leaves().tree(7).unwrap());
    for (seed, text) in (1..).zip(KEYS) {
        let public: VerifierKey = text.parse().unwrap();
        let line = public.sign(&note, &key(seed), 1_700_000_000);
        assert!(note.add_verified(&public, line));
    }
    assert_eq!(note.to_string(), TORCHWOOD);
    assert_eq!(TORCHWOOD.parse(), Ok(note));
}

#[test]
fn an_unknown_key_is_ignored_and_a_bad_line_of_a_known_key_is_an_error() {
    let voter: VerifierKey = KEYS[1].parse().unwrap();
    let mut note: Note = TORCHWOOD.parse().unwrap();
    assert_eq!(voter.signed(&note), Ok(Some(1_700_000_000)));
    let other = VerifierKey {
        key: key(9).node_id(),
        ..voter.clone()
    };
    assert_eq!(other.signed(&note), Ok(None));
    note.tree.size += 1;
    assert!(voter.signed(&note).is_err());
}

#[test]
fn malformed_checkpoints_and_keys_are_refused() {
    for (from, to) in [
        ("\n7\n", "\n07\n"),
        ("\n\n", "\n"),
        ("—", "-"),
        ("=\n\n", "=\nx\n\n"),
    ] {
        assert!(TORCHWOOD.replace(from, to).parse::<Note>().is_err(), "{to}");
    }
    assert!(TORCHWOOD.trim_end().parse::<Note>().is_err());
    assert!(
        KEYS[0]
            .replace("e1fe", "e1ff")
            .parse::<VerifierKey>()
            .is_err()
    );
}
