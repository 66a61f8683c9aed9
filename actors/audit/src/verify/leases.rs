//! Matches each record with the intent of its lease (rules 4, 5 and 9).

use super::{Check, OpenGrant, Place, Report};
use crate::claims::Claims;
use hale_model::chain::Entry;
use hale_model::ledger::EntryKind;
use std::collections::BTreeMap;

/// The maximum number of open leases. The ledger allows far fewer.
const MAX_OPEN: usize = 100_000;

/// The leases that are open.
#[derive(Debug, Default)]
pub(super) struct Leases {
    last_fence: u64,
    open: BTreeMap<u64, OpenGrant>,
    /// Whether entries were left out, so that a record may close a lease that was not seen.
    is_partial: bool,
}

/// Checks that a record's body states the fencing token of its entry.
pub(super) fn check_fence(entry: &Entry, claims: &Claims, place: Place, report: &mut Report) {
    let fence = entry.fence.0;
    let closes = entry.kind == EntryKind::Record && fence != 0;
    if let Some(stated) = claims.fence().filter(|stated| closes && *stated != fence) {
        let what = format!("the entry has fencing token {fence}, but its body states {stated}");
        report.fault(place, Check::Grants, what);
    }
}

impl Leases {
    /// Forgets the open leases, because the entries that follow may not be the next ones.
    pub(super) fn forget(&mut self) {
        self.open.clear();
        self.is_partial = true;
    }

    pub(super) fn into_open(self) -> Vec<OpenGrant> {
        self.open.into_values().collect()
    }

    pub(super) fn take(
        &mut self,
        entry: &Entry,
        claims: Option<&Claims>,
        place: Place,
        report: &mut Report,
    ) {
        let result = match entry.kind {
            EntryKind::Intent => self.grant(entry, claims),
            EntryKind::Record if entry.fence.0 != 0 => self.close(entry, claims),
            _ => Ok(()),
        };
        if let Err((check, what)) = result {
            report.fault(place, check, what);
        }
    }

    fn grant(&mut self, entry: &Entry, claims: Option<&Claims>) -> Result<(), (Check, String)> {
        let (fence, last) = (entry.fence.0, self.last_fence);
        if fence <= last {
            let what =
                format!("fencing token {fence} was granted after {last}; tokens must increase");
            return Err((Check::Grants, what));
        }
        self.last_fence = fence;
        if self.open.len() >= MAX_OPEN {
            // An extract of intents has no records that close them.
            if !self.is_partial {
                return Err((
                    Check::Grants,
                    format!("more than {MAX_OPEN} leases are open"),
                ));
            }
            self.open.pop_first();
        }
        let grant = OpenGrant {
            fence,
            entry: entry.index,
            node: entry.signer,
            incident: claims.and_then(Claims::incident).map(str::to_owned),
        };
        self.open.insert(fence, grant);
        Ok(())
    }

    fn close(&mut self, entry: &Entry, claims: Option<&Claims>) -> Result<(), (Check, String)> {
        let fence = entry.fence.0;
        match self.open.remove(&fence) {
            None if self.is_partial => Ok(()),
            None => {
                let what =
                    format!("closes lease {fence}, which was already closed or never granted");
                Err((Check::Grants, what))
            }
            Some(grant) if grant.node == entry.signer => Ok(()),
            Some(_) if claims.is_some_and(Claims::is_abandonment) => Ok(()),
            Some(grant) => {
                let (holder, signer) = (grant.node.short(), entry.signer.short());
                let what =
                    format!("node {holder} held lease {fence}, but {signer} signed its record");
                Err((Check::Attribution, what))
            }
        }
    }
}
