//! The Merkle tree over the audit log (RFC 6962 section 2.1, unchanged in RFC 9162): streaming root
//! computation, inclusion proofs and consistency proofs.

use crate::error::AuditError;
use hale_model::Digest;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// A proof has at most one hash for each bit of the tree's size, and one more.
pub const MAX_PATH: usize = 65;

/// Returns the hash of a leaf: the SHA-256 of `0x00` and its bytes.
pub fn leaf(bytes: &[u8]) -> Digest {
    Digest::of_parts(&[&[0], bytes])
}

fn node(left: &Digest, right: &Digest) -> Digest {
    Digest::of_parts(&[&[1], left.as_bytes(), right.as_bytes()])
}

/// The roots of a tree's perfect subtrees, largest first, which suffice to append to it. There is
/// one for each bit set in the tree's size.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Frontier {
    size: u64,
    peaks: Vec<Digest>,
}

impl Frontier {
    /// Creates a frontier. Returns `None` unless there is one peak for each bit set in `size`.
    pub fn from_parts(size: u64, peaks: Vec<Digest>) -> Option<Self> {
        (peaks.len() == size.count_ones() as usize).then_some(Self { size, peaks })
    }

    /// Returns the number of leaves.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the roots of the perfect subtrees, largest first.
    pub fn peaks(&self) -> &[Digest] {
        &self.peaks
    }

    /// Adds a leaf by its hash ([`leaf`]).
    pub fn push(&mut self, leaf: Digest) {
        let mut merged = leaf;
        for _ in 0..self.size.trailing_ones() {
            if let Some(left) = self.peaks.pop() {
                merged = node(&left, &merged);
            }
        }
        self.peaks.push(merged);
        self.size += 1;
    }

    /// Returns the tree's size and root.
    pub fn tree(&self) -> Tree {
        Tree {
            size: self.size,
            root: self.root(),
        }
    }

    /// Returns the root. That of an empty tree is the SHA-256 of the empty string.
    pub fn root(&self) -> Digest {
        let mut peaks = self.peaks.iter().rev();
        let Some(last) = peaks.next() else {
            return Digest::of(b"");
        };
        peaks.fold(*last, |right, left| node(left, &right))
    }
}

/// The number of leaves between two stored frontiers of [`Leaves`].
const MARK_INTERVAL: usize = 64;

/// The leaves from some index on, with enough frontiers to compute any subtree that ends in them.
#[derive(Debug, Clone, Default)]
pub struct Leaves {
    /// The frontier before every [`MARK_INTERVAL`]th leaf.
    marks: Vec<Frontier>,
    hashes: Vec<Digest>,
    frontier: Frontier,
}

impl Leaves {
    /// Starts after the leaves that `frontier` summarizes.
    pub fn after(frontier: Frontier) -> Self {
        Self {
            frontier,
            ..Self::default()
        }
    }

    /// Appends a leaf hash.
    pub fn push(&mut self, leaf: Digest) {
        if self.hashes.len().is_multiple_of(MARK_INTERVAL) {
            self.marks.push(self.frontier.clone());
        }
        self.hashes.push(leaf);
        self.frontier.push(leaf);
    }

    /// Returns the frontier after the last leaf.
    pub fn frontier(&self) -> &Frontier {
        &self.frontier
    }

    /// Returns the hash of a leaf, if it is one of these.
    pub fn get(&self, index: u64) -> Option<Digest> {
        self.position(index).map(|at| self.hashes[at])
    }

    fn position(&self, index: u64) -> Option<usize> {
        let first = self.frontier.size - self.hashes.len() as u64;
        let at = usize::try_from(index.checked_sub(first)?).ok()?;
        (at < self.hashes.len()).then_some(at)
    }

    /// Returns the frontier before a leaf, if it is one of these.
    pub fn frontier_before(&self, index: u64) -> Option<Frontier> {
        let at = self.position(index)?;
        let mut frontier = self.marks[at / MARK_INTERVAL].clone();
        let since_mark = &self.hashes[at - at % MARK_INTERVAL..at];
        since_mark.iter().for_each(|leaf| frontier.push(*leaf));
        Some(frontier)
    }

    /// Returns the root of a subtree whose last leaf is one of these. The frontier before that leaf
    /// ends with the peaks of the rest of the subtree, because RFC 6962 aligns subtrees.
    pub fn subtree_root(&self, range: &Range<u64>) -> Option<Digest> {
        let last = range.end.checked_sub(1)?;
        let peaks = last.checked_sub(range.start)?.count_ones() as usize;
        let before = self.frontier_before(last)?;
        let left = before.peaks.iter().rev().take(peaks);
        Some(left.fold(self.get(last)?, |right, left| node(left, &right)))
    }
}

/// A source of subtree roots, from which proofs are built.
pub trait Subtrees {
    /// Returns the root of a non-empty range of leaves that is a subtree in RFC 6962's splitting.
    ///
    /// # Errors
    /// Fails if the leaves do not exist or cannot be read.
    fn root(&mut self, range: Range<u64>) -> Result<Digest, AuditError>;

    /// Returns the tree of the first `size` leaves.
    ///
    /// # Errors
    /// See [`Subtrees::root`].
    fn tree(&mut self, size: u64) -> Result<Tree, AuditError> {
        let root = match size {
            0 => Digest::of(b""),
            _ => self.root(0..size)?,
        };
        Ok(Tree { size, root })
    }

    /// Proves that a leaf is in the tree of the first `size` leaves (RFC 6962 section 2.1.1).
    ///
    /// # Errors
    /// Fails if it is not; see also [`Subtrees::root`].
    fn inclusion(&mut self, index: u64, size: u64) -> Result<Vec<Digest>, AuditError> {
        if index >= size {
            return Err(AuditError::TooShort {
                asked: index.saturating_add(1),
                have: size,
            });
        }
        let (mut low, mut high, mut ranges) = (0, size, vec![]);
        while high - low > 1 {
            let middle = low + split(high - low);
            if index < middle {
                ranges.push(middle..high);
                high = middle;
            } else {
                ranges.push(low..middle);
                low = middle;
            }
        }
        ranges.into_iter().rev().map(|r| self.root(r)).collect()
    }

    /// Proves that the tree of `new` leaves extends that of `old` (RFC 6962 section 2.1.2).
    ///
    /// # Errors
    /// Fails if `old` is larger than `new`; see also [`Subtrees::root`].
    fn consistency(&mut self, old: u64, new: u64) -> Result<Vec<Digest>, AuditError> {
        if old > new {
            return Err(AuditError::TooShort {
                asked: old,
                have: new,
            });
        }
        if old == 0 {
            return Ok(vec![]);
        }
        let (mut low, mut high, mut ranges) = (0, new, vec![]);
        while high != old {
            let middle = low + split(high - low);
            if old <= middle {
                ranges.push(middle..high);
                high = middle;
            } else {
                ranges.push(low..middle);
                low = middle;
            }
        }
        // The verifier already knows the old root if the old tree is a full subtree.
        if low > 0 {
            ranges.push(low..high);
        }
        ranges.into_iter().rev().map(|r| self.root(r)).collect()
    }
}

impl Subtrees for Leaves {
    fn root(&mut self, range: Range<u64>) -> Result<Digest, AuditError> {
        self.subtree_root(&range).ok_or(AuditError::TooShort {
            asked: range.end,
            have: self.frontier.size,
        })
    }
}

/// Returns the largest power of 2 below `n`, for `n` above 1.
fn split(n: u64) -> u64 {
    1 << (63 - (n - 1).leading_zeros())
}

/// Verifies the inclusion proof of `leaf` at `index` (RFC 9162 section 2.1.3.2).
pub fn includes(leaf: Digest, index: u64, size: u64, path: &[Digest], root: &Digest) -> bool {
    if index >= size {
        return false;
    }
    let (mut at, mut last, mut hash) = (index, size - 1, leaf);
    for sibling in path {
        if last == 0 {
            return false;
        }
        if at & 1 == 1 || at == last {
            hash = node(sibling, &hash);
            while at & 1 == 0 && at != 0 {
                at >>= 1;
                last >>= 1;
            }
        } else {
            hash = node(&hash, sibling);
        }
        at >>= 1;
        last >>= 1;
    }
    last == 0 && hash == *root
}

/// The size and root of a tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tree {
    /// The number of leaves.
    pub size: u64,
    /// The root hash.
    pub root: Digest,
}

/// Verifies the consistency proof that `old` is a prefix of `new` (RFC 9162 section 2.1.4.2). The
/// empty tree is a prefix of every tree and needs no proof.
pub fn extends(old: Tree, new: Tree, path: &[Digest]) -> bool {
    if old.size == new.size {
        return path.is_empty() && old.root == new.root;
    }
    if old.size == 0 {
        return path.is_empty() && old.root == Digest::of(b"");
    }
    if old.size > new.size {
        return false;
    }
    // The proof omits the old root if the old tree is perfect.
    let (first, rest) = match path.split_first() {
        _ if old.size.is_power_of_two() => (old.root, path),
        Some((first, rest)) => (*first, rest),
        None => return false,
    };
    let (mut at, mut last) = (old.size - 1, new.size - 1);
    while at & 1 == 1 {
        at >>= 1;
        last >>= 1;
    }
    let (mut old_hash, mut new_hash) = (first, first);
    for sibling in rest {
        if last == 0 {
            return false;
        }
        if at & 1 == 1 || at == last {
            old_hash = node(sibling, &old_hash);
            new_hash = node(sibling, &new_hash);
            while at & 1 == 0 && at != 0 {
                at >>= 1;
                last >>= 1;
            }
        } else {
            new_hash = node(&new_hash, sibling);
        }
        at >>= 1;
        last >>= 1;
    }
    last == 0 && old_hash == old.root && new_hash == new.root
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The reference leaves and hashes of the Certificate Transparency log's own tests.
    const LEAVES: [&[u8]; 8] = [
        b"",
        b"\x00",
        b"\x10",
        b"\x20\x21",
        b"\x30\x31",
        b"\x40\x41\x42\x43",
        b"\x50\x51\x52\x53\x54\x55\x56\x57",
        b"\x60\x61\x62\x63\x64\x65\x66\x67\x68\x69\x6a\x6b\x6c\x6d\x6e\x6f",
    ];
    const ROOTS: [&str; 8] = [
        "6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d",
        "fac54203e7cc696cf0dfcb42c92a1d9dbaf70ad9e621f4bd8d98662f00e3c125",
        "aeb6bcfe274b70a14fb067a5e5578264db0fa9b51af5e0ba159158f329e06e77",
        "d37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7",
        "4e3bbb1f7b478dcfe71fb631631519a3bca12c9aefca1612bfce4c13a86264d4",
        "76e67dadbcdf1e10e1b74ddc608abd2f98dfb16fbce75277b5232a127f2087ef",
        "ddb89be403809e325750d3d263cd78929c2942b7942a34b77e122c9594a74c8c",
        "5dc9da79a70659a9ad559cb701ded9a2ab9d823aad2f4960cfe370eff4604328",
    ];

    fn leaves(n: usize) -> Vec<Digest> {
        (0..n)
            .map(|i| leaf(LEAVES.get(i).copied().unwrap_or(&i.to_be_bytes())))
            .collect()
    }

    fn tree(n: usize) -> Tree {
        let mut f = Frontier::default();
        leaves(n).into_iter().for_each(|l| f.push(l));
        Tree {
            size: n as u64,
            root: f.root(),
        }
    }

    fn stored(n: usize) -> Leaves {
        let mut stored = Leaves::default();
        leaves(n).into_iter().for_each(|l| stored.push(l));
        stored
    }

    fn digests(hex: &[&str]) -> Vec<Digest> {
        hex.iter()
            .map(|h| format!("sha256:{h}").parse().unwrap())
            .collect()
    }

    /// Computes the root by the recursive definition in RFC 6962 section 2.1.
    fn by_definition(leaves: &[Digest]) -> Digest {
        match leaves {
            [] => Digest::of(b""),
            [one] => *one,
            many => {
                let (l, r) = many.split_at(split(many.len() as u64) as usize);
                node(&by_definition(l), &by_definition(r))
            }
        }
    }

    #[test]
    fn roots_are_those_of_the_reference() {
        assert_eq!(
            tree(0).root.to_string(),
            "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        );
        for (i, root) in digests(&ROOTS).into_iter().enumerate() {
            assert_eq!(tree(i + 1).root, root, "of {} leaves", i + 1);
        }
    }

    #[test]
    fn proofs_are_those_of_the_reference() {
        let first_of_eight = [
            "96a296d224f285c67bee93c30f8a309157f0daa35dc5b87e410b78630a09cfc7",
            "5f083f0a1a33ca076a95279832580db3e0ef4584bdff1f54c8a360f50de3031e",
            "6b47aaf29ee3c2af9af889bc1fb9254dabd31177f16232dd6aab035ca39bf6e4",
        ];
        assert_eq!(stored(8).inclusion(0, 8).unwrap(), digests(&first_of_eight));
        let six_to_eight = [
            "0ebc5d3437fbe2db158b9f126a1d118e308181031d0a949f8dededebc558ef6a",
            "ca854ea128ed050b41b35ffc1b87b8eb2bde461e9e3b5596ece6b9d5975a0ae0",
            "d37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7",
        ];
        assert_eq!(stored(8).consistency(6, 8).unwrap(), digests(&six_to_eight));
    }

    #[test]
    fn every_tree_extends_the_empty_tree_and_none_shrinks() {
        assert!(extends(tree(0), tree(5), &[]));
        assert!(extends(tree(5), tree(5), &[]));
        assert!(!extends(tree(5), tree(4), &[]));
        assert!(!includes(Digest::ZERO, 0, 0, &[], &tree(0).root));
        assert!(stored(3).inclusion(3, 3).is_err() && stored(3).consistency(4, 3).is_err());
    }

    #[test]
    fn a_frontier_with_the_wrong_number_of_peaks_is_refused() {
        assert!(Frontier::from_parts(5, vec![Digest::ZERO; 2]).is_some());
        assert!(Frontier::from_parts(5, vec![Digest::ZERO; 3]).is_none());
    }

    proptest! {
        #[test]
        fn a_streamed_root_matches_the_definition(n in 0usize..300) {
            prop_assert_eq!(tree(n).root, by_definition(&leaves(n)));
        }

        #[test]
        fn an_inclusion_proof_is_valid_only_for_its_leaf_index_and_tree(n in 1usize..300, pick in any::<prop::sample::Index>(), other in 0u64..300, bit in 0usize..256) {
            let (i, t) = (pick.index(n), tree(n));
            let l = leaves(n)[i];
            let path = stored(n).inclusion(i as u64, n as u64).unwrap();
            prop_assert!(includes(l, i as u64, t.size, &path, &t.root));
            prop_assert!(!includes(leaf(b"another"), i as u64, t.size, &path, &t.root));
            prop_assert!(other == i as u64 || !includes(l, other, t.size, &path, &t.root));
            for k in 0..path.len() {
                let mut bytes = *path[k].as_bytes();
                bytes[bit / 8] ^= 1 << (bit % 8);
                let mut forged = path.clone();
                forged[k] = Digest::from_bytes(bytes);
                prop_assert!(!includes(l, i as u64, t.size, &forged, &t.root));
            }
            let longer = [path.clone(), vec![Digest::ZERO]].concat();
            prop_assert!(!includes(l, i as u64, t.size, &longer, &t.root));
        }

        #[test]
        fn a_consistency_proof_is_valid_only_for_its_two_trees(new in 1usize..300, pick in any::<prop::sample::Index>()) {
            let old = pick.index(new) + 1;
            let path = stored(new).consistency(old as u64, new as u64).unwrap();
            prop_assert!(extends(tree(old), tree(new), &path));
            let rewritten = Tree { root: leaf(b"rewritten"), ..tree(old) };
            prop_assert!(!extends(rewritten, tree(new), &path));
            let cut = Tree { size: tree(old).size + 1, ..tree(old) };
            prop_assert!(!extends(cut, tree(new), &path));
            if old != new {
                let other = Tree { root: leaf(b"other"), ..tree(new) };
                prop_assert!(!extends(tree(old), other, &path));
            }
        }
    }
}
