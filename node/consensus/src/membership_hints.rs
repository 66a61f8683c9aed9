//! Reports about the Raft group's membership from nodes other than its known members.
//!
//! A node outside the group trusts only the group members it knows, because it cannot verify what
//! it receives. Audit log entries are signed and hash-linked, but no signature covers who proposed
//! a command, that no earlier command was omitted, or the state as a whole.
//!
//! Other nodes are queried only when no known member responds. Any one of them may lie, so a group
//! is accepted only if 2 nodes report the same voters, in a later term than the known group's:
//!
//! - A single liar can neither introduce a group nor inflate the term, which would make the real
//!   group's messages look stale. Among the reports of one voter set the second highest term is
//!   used, and an honest node has reached that term.
//! - Requiring a later term excludes no real group. If no known voter remains, a new leader has
//!   been elected since. If one remains, it reports the membership itself.
//! - Honest nodes report only what they accepted under these rules, so a lie does not spread.
//!
//! A group that only one node knows is indistinguishable from a lie and needs an operator. This
//! happens when a backup is restored with the key of a node outside the group and no node follows.

use crate::types::Group;
use hale_model::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long a report stays valid.
const REPORT_TTL: Duration = Duration::from_secs(60);
/// Reports of larger groups are ignored: a real group has only a few members.
const MAX_VOTERS: usize = 32;

/// The latest report from each node.
#[derive(Debug, Default)]
pub(crate) struct MembershipHints(BTreeMap<NodeId, (Instant, Group)>);

fn voter_ids(group: &Group) -> BTreeSet<NodeId> {
    group.voters.iter().map(|p| p.node).collect()
}

/// Returns whether `reported` differs from the known group and could be its successor.
fn is_later(reported: &Group, known: &Group) -> bool {
    reported.term > known.term
        && !reported.voters.is_empty()
        && voter_ids(reported) != voter_ids(known)
}

impl MembershipHints {
    /// Records a node's report. Returns `false` if it is ignored.
    pub(crate) fn record(&mut self, now: Instant, from: NodeId, group: Group) -> bool {
        self.0
            .retain(|_, (at, _)| now.saturating_duration_since(*at) < REPORT_TTL);
        let is_small = group.members().count() <= MAX_VOTERS;
        if is_small {
            self.0.insert(from, (now, group));
        }
        is_small
    }

    /// Returns the group that replaces the known one, if any. Only the voters and the term are set;
    /// the group itself reports its leader.
    pub(crate) fn agreed(&self, now: Instant, known: &Group) -> Option<Group> {
        let mut reported: BTreeMap<BTreeSet<NodeId>, Vec<&Group>> = BTreeMap::new();
        for (at, group) in self.0.values() {
            if now.saturating_duration_since(*at) < REPORT_TTL && is_later(group, known) {
                reported.entry(voter_ids(group)).or_default().push(group);
            }
        }
        let second = reported.into_values().filter_map(|mut matching| {
            matching.sort_by_key(|g| std::cmp::Reverse(g.term));
            matching.get(1).copied()
        });
        let group = second.max_by_key(|g| g.term)?;
        Some(Group {
            term: group.term,
            voters: group.voters.clone(),
            ..Group::default()
        })
    }

    /// Returns whether any node reports a later group.
    pub(crate) fn has_later_group(&self, known: &Group) -> bool {
        self.0
            .values()
            .any(|(_, reported)| is_later(reported, known))
    }

    /// Discards all reports after the known group responded. Returns how many named a later group.
    pub(crate) fn clear(&mut self, known: &Group) -> u64 {
        let reported = std::mem::take(&mut self.0);
        let later = reported
            .values()
            .filter(|(_, reported)| is_later(reported, known));
        later.count() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Peer;

    fn node(n: u8) -> NodeId {
        NodeId::from_bytes([n; 32])
    }

    fn group(term: u64, voters: &[u8]) -> Group {
        let peer = |n: &u8| Peer {
            node: node(*n),
            addr: String::new(),
        };
        Group {
            term,
            leader: voters.first().map(|n| node(*n)),
            voters: voters.iter().map(peer).collect(),
            learners: vec![],
        }
    }

    /// Returns the group accepted by a node that knows voters 1, 2 and 3 in term 5.
    fn accepted(reported: &[(u8, u64, &[u8])]) -> Option<(u64, Vec<u8>)> {
        let (mut hints, now) = (MembershipHints::default(), Instant::now());
        for (from, term, voters) in reported {
            hints.record(now, node(*from), group(*term, voters));
        }
        let agreed = hints.agreed(now, &group(5, &[1, 2, 3]))?;
        let voters = agreed.voters.iter().map(|p| p.node.as_bytes()[0]);
        Some((agreed.term, voters.collect()))
    }

    #[test]
    fn two_matching_reports_are_accepted() {
        let new: &[u8] = &[4, 5, 6];
        assert_eq!(
            accepted(&[(4, 9, new), (5, 9, new)]),
            Some((9, new.to_vec()))
        );
        assert_eq!(
            accepted(&[(4, 9, new), (8, 7, &[6, 5, 4])]),
            Some((7, vec![6, 5, 4]))
        );
        // A conflicting report does not change the result.
        let lie: &[u8] = &[9];
        let reported = [(9, u64::MAX, lie), (4, 9, new), (5, 9, new)];
        assert_eq!(accepted(&reported), Some((9, new.to_vec())));
    }

    #[test]
    fn a_single_report_is_never_accepted() {
        assert_eq!(accepted(&[(9, 6, &[9])]), None);
        assert_eq!(accepted(&[(9, u64::MAX, &[9]), (9, 6, &[9])]), None);
        assert_eq!(accepted(&[(9, 6, &[9, 4, 5]), (4, 6, &[4, 5, 6])]), None);
    }

    #[test]
    fn a_single_report_does_not_raise_the_term() {
        let new: &[u8] = &[4, 5, 6];
        let reported = [(4, 8, new), (9, u64::MAX, new), (5, 9, new)];
        assert_eq!(accepted(&reported), Some((9, new.to_vec())));
    }

    #[test]
    fn stale_known_and_empty_groups_are_ignored() {
        for (term, voters) in [(5, [4, 5, 6]), (4, [4, 5, 6]), (9, [3, 2, 1])] {
            assert_eq!(accepted(&[(4, term, &voters), (5, term, &voters)]), None);
        }
        assert_eq!(accepted(&[(4, 9, &[]), (5, 9, &[])]), None);
    }

    #[test]
    fn reports_expire_and_oversized_ones_are_dropped() {
        let (mut hints, now) = (MembershipHints::default(), Instant::now());
        let known = group(5, &[1, 2, 3]);
        let all: Vec<u8> = (0..=MAX_VOTERS as u8).collect();
        assert!(!hints.record(now, node(9), group(9, &all)));
        assert!(!hints.has_later_group(&known));
        assert!(hints.record(now, node(4), group(9, &[4])));
        let later = now + REPORT_TTL;
        assert!(hints.record(later, node(5), group(9, &[4])));
        assert_eq!(hints.agreed(later, &known), None);
        assert!(hints.has_later_group(&known));
        assert_eq!(hints.clear(&known), 1);
        assert_eq!(hints.clear(&known), 0);
    }
}
