//! Checks that a useless fix runs on at most 2 hosts, and that a useful one reaches all.

use super::Violation;
use crate::event::{Happened, What};
use hale_model::ledger::Disposition::{Abandoned, RolledBack};
use std::collections::BTreeSet;

pub(super) fn judge(log: &[Happened]) -> Option<Violation> {
    let (hosts, is_curable) = log.iter().find_map(|happened| match happened.what {
        What::SharedFault { hosts, is_curable } => Some((hosts, is_curable)),
        _ => None,
    })?;
    let (mut changed, mut cured, mut interrupted) =
        (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for Happened { at_ms, what } in log {
        match what {
            What::Acted { host, .. } => changed.insert(*host),
            What::Cured { host } => cured.insert(*host),
            What::Expired { fence }
            | What::Closed {
                fence,
                disposition: Abandoned | RolledBack,
            } => interrupted.insert(*fence),
            _ => continue,
        };
        if cured.is_empty() && changed.len() > 2 {
            return Some(Violation::RolloutSpread { at_ms: *at_ms });
        }
    }
    // Two runs that faults cut short rightly stop a rollout.
    let left = hosts.saturating_sub(cured.len());
    (is_curable && left > 0 && interrupted.len() < 2).then_some(Violation::RolloutStalled { left })
}
