//! The fixes that people have shown, so that every host can offer them.

use super::{Applied, Ledger, RULES_WITH_STANDING, Row, bad_entry, check, limits};
use hale_model::learned::{EarlierFix, Evidence, LearnedFix};
use hale_model::ledger::Refusal;
use hale_model::{IncidentId, NodeId, ServiceName, wire};

impl Ledger {
    /// Returns what ended the last outage of a service with this evidence.
    pub fn earlier_fix(&self, service: &ServiceName, evidence: &Evidence) -> Option<&EarlierFix> {
        // IDs sort by time.
        let mut newest_first = self.learned.values().rev();
        let found = newest_first.find(|known| known.is_for(service, evidence));
        found.map(|known| &known.fix)
    }

    pub(super) fn learn(&mut self, node: NodeId, new: LearnedFix) -> Result<Applied, Refusal> {
        self.check_sender(&node, RULES_WITH_STANDING)?;
        if self.host_of(&node) != Some(&new.fix.host) {
            return bad_entry("a node can only report the fixes of its own host");
        }
        let size = wire::encode(&new).map_or(usize::MAX, |bytes| bytes.len());
        check::size("the fix", size, limits::MAX_LEARNED_BYTES)?;

        // One outage that recurs must not push out the fixes of all others.
        let is_replaced = |known: &&LearnedFix| {
            let mut stages = known.evidence.iter();
            stages.all(|stage| new.is_for(&known.service, stage))
        };
        let replaced = self.learned.values().filter(is_replaced);
        for id in Vec::from_iter(replaced.map(|known| known.fix.incident.clone())) {
            self.forget_fix(id);
        }
        if self.learned.len() >= limits::MAX_LEARNED
            && let Some(oldest) = self.learned.keys().next().cloned()
        {
            self.forget_fix(oldest);
        }

        self.touched.insert(Row::Learned(new.fix.incident.clone()));
        self.learned.insert(new.fix.incident.clone(), new);
        Ok(Applied::nothing())
    }

    fn forget_fix(&mut self, id: IncidentId) {
        self.learned.remove(&id);
        self.touched.insert(Row::Learned(id));
    }
}
