//! Checks that no two cosigned checkpoints disagree, and that no host prunes an entry before the
//! archive has it.

use super::Violation;
use crate::event::{Happened, What};
use hale_model::Digest;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn judge(log: &[Happened]) -> Vec<Violation> {
    let (mut tree, mut archived, mut violations) =
        (Tree::default(), BTreeSet::<&Digest>::new(), vec![]);
    // Every other checkpoint of an origin is a prefix of its largest.
    let mut largest: BTreeMap<&str, (u64, Digest)> = BTreeMap::new();
    for Happened { at_ms, what } in log {
        match what {
            What::Logged { first, leaves } => tree.replace_from(*first as usize, leaves),
            What::Archived { leaves } => archived.extend(leaves),
            What::Cosigned { origin, size, root } => {
                let new = (*size, *root);
                let old = largest.entry(origin).or_insert(new);
                if let Some((size, _)) = [new, *old].into_iter().find(|c| !tree.has(c)) {
                    let origin = origin.clone();
                    violations.push(Violation::CheckpointsDisagree { origin, size });
                }
                *old = new.max(*old);
            }
            What::Pruned { host, entries } => {
                let is_archived = |index: &u64| {
                    let leaf = tree.leaves.get(*index as usize);
                    leaf.is_some_and(|leaf| archived.contains(leaf))
                };
                if let Some(index) = (0..*entries).find(|index| !is_archived(index)) {
                    let (at_ms, host) = (*at_ms, *host);
                    violations.push(Violation::PrunedEarly { at_ms, host, index });
                }
            }
            What::Failed { error } => {
                let (at_ms, error) = (*at_ms, error.clone());
                violations.push(Violation::Failed { at_ms, error });
            }
            _ => {}
        }
    }
    violations.dedup();
    violations
}

/// The tree of RFC 6962 section 2.1.
#[derive(Default)]
struct Tree {
    leaves: Vec<Digest>,
    /// The roots of the ranges computed so far.
    roots: BTreeMap<(usize, usize), Digest>,
}

impl Tree {
    fn replace_from(&mut self, first: usize, leaves: &[Digest]) {
        if first < self.leaves.len() {
            self.leaves.truncate(first);
            self.roots.clear();
        }
        self.leaves.extend(leaves);
    }

    fn has(&mut self, (size, root): &(u64, Digest)) -> bool {
        let size = *size as usize;
        (1..=self.leaves.len()).contains(&size) && self.root(0, size) == *root
    }

    fn root(&mut self, start: usize, end: usize) -> Digest {
        if end - start == 1 {
            return self.leaves[start];
        }
        if let Some(root) = self.roots.get(&(start, end)) {
            return *root;
        }
        let split = start + (end - start).next_power_of_two() / 2;
        let (left, right) = (self.root(start, split), self.root(split, end));
        let root = Digest::of_parts(&[&[1], left.as_bytes(), right.as_bytes()]);
        self.roots.insert((start, end), root);
        root
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaf(n: u8) -> Digest {
        Digest::of(&[n])
    }

    fn logged(first: u64, leaves: &[u8]) -> What {
        let leaves = leaves.iter().copied().map(leaf).collect();
        What::Logged { first, leaves }
    }

    fn cosigned(origin: &str, [left, right]: [u8; 2]) -> What {
        let root = Digest::of_parts(&[&[1], leaf(left).as_bytes(), leaf(right).as_bytes()]);
        let (origin, size) = (origin.to_owned(), 2);
        What::Cosigned { origin, size, root }
    }

    fn judged(events: Vec<What>) -> Vec<Violation> {
        let log = events.into_iter().map(|what| Happened { at_ms: 0, what });
        judge(&Vec::from_iter(log))
    }

    #[test]
    fn a_log_that_lost_cosigned_entries_needs_another_origin() {
        let after_recovery = |origin| {
            let lost = [logged(0, &[1, 2]), cosigned("a", [1, 2]), logged(1, &[3])];
            judged([&lost[..], &[cosigned(origin, [1, 3])]].concat())
        };
        assert_eq!(after_recovery("b"), []);
        let (origin, size) = ("a".to_owned(), 2);
        let expected = [Violation::CheckpointsDisagree { origin, size }];
        assert_eq!(after_recovery("a"), expected);
        assert_eq!(
            judged(vec![logged(0, &[1, 2]), cosigned("a", [1, 3])]),
            expected
        );
    }

    #[test]
    fn pruning_is_early_unless_the_archive_has_the_same_entries() {
        let pruned = |archived: [u8; 2]| {
            let leaves = archived.map(leaf).to_vec();
            let pruned = What::Pruned {
                host: 4,
                entries: 2,
            };
            judged(vec![logged(0, &[1, 2]), What::Archived { leaves }, pruned])
        };
        assert_eq!(pruned([1, 2]), []);
        let (at_ms, host, index) = (0, 4, 1);
        assert_eq!(
            pruned([1, 3]),
            [Violation::PrunedEarly { at_ms, host, index }]
        );
    }
}
