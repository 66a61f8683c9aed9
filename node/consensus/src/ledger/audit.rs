//! The state that makes the audit log verifiable: the voters that cosign it, its latest checkpoint,
//! and its archive receipts.

use super::{Applied, Ledger, RULES_WITH_CHECKPOINTS, Row, bad_entry, check, limits};
use hale_audit::claims::Claims;
use hale_audit::enrolment;
use hale_audit::note::{FormatError, Note};
use hale_audit::voters::{self, Ending, Succession, VoterSet};
use hale_model::ledger::{EntryKind, Receipt, Refusal, Signed};
use hale_model::planted::{self, Mistake};
use hale_model::{Fence, HostName, NodeId};
use serde::{Deserialize, Serialize};

/// The cosigners and their latest checkpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cosigning {
    succession: Succession,
    /// The latest checkpoint of the active set.
    checkpoint: Option<String>,
    /// The latest checkpoint of any set, which a new origin names.
    last: Option<Ending>,
}

fn invalid(what: &str) -> impl Fn(FormatError) -> Refusal {
    move |cause| Refusal::BadEntry(format!("invalid {what}: {cause}"))
}

impl Ledger {
    /// Returns the active and the proposed cosigners.
    pub fn cosigners(&self) -> &Succession {
        &self.cosigning.succession
    }

    /// Returns the latest checkpoint of the active cosigners.
    pub fn checkpoint(&self) -> Option<Note> {
        self.cosigning.checkpoint.as_ref()?.parse().ok()
    }

    /// Returns the latest checkpoint of any origin.
    pub fn last_cosigned(&self) -> Option<&Ending> {
        self.cosigning.last.as_ref()
    }

    /// Returns whether a majority of a set are still members, so that it can cosign again.
    pub fn is_viable(&self, set: &VoterSet) -> bool {
        set.voters
            .iter()
            .filter(|v| self.is_enrolled(&v.node))
            .count()
            >= set.quorum()
    }

    /// Returns the receipt that covers an entry in an archive.
    pub fn receipt(&self, destination: &str, index: u64) -> Option<&Receipt> {
        let (_, receipt) = self
            .receipts
            .get(destination)?
            .range(..=index)
            .next_back()?;
        (index < receipt.end).then_some(receipt)
    }

    /// Returns an archive's last receipt.
    pub fn archive_cursor(&self, destination: &str) -> Option<&Receipt> {
        self.receipts.get(destination)?.values().next_back()
    }

    /// Returns the archives that have receipts.
    pub fn archives(&self) -> impl Iterator<Item = &str> {
        self.receipts.keys().map(String::as_str)
    }

    pub(super) fn propose_voters(&mut self, entry: Signed) -> Result<Applied, Refusal> {
        self.check_sender(&entry.signer, RULES_WITH_CHECKPOINTS)?;
        self.check(&entry, EntryKind::Voters)?;
        let set = VoterSet::of(&entry.body).map_err(invalid("voter set"))?;
        let cosigners = self.cosigners();
        let (active, proposed) = (cosigners.active.as_ref(), cosigners.proposed.as_ref());
        if proposed.or(active).is_some_and(|p| p.set == set) {
            return Ok(Applied::nothing());
        }
        if let Some(voter) = set
            .voters
            .iter()
            .find(|v| self.roster.get(&v.node) != Some(&v.host))
        {
            return Err(Refusal::UnknownNode(voter.node));
        }
        let is_viable = active.is_some_and(|a| self.is_viable(&a.set));
        if is_viable && cosigners.predecessor(&set).is_none() {
            return bad_entry("a new origin cannot replace voters that can still cosign");
        }
        let proposed = self.cosigning.succession.propose(self.head.entries, set);
        proposed.map_err(invalid("voter set"))?;
        Ok(self.write_cosigning(entry))
    }

    pub(super) fn hand_over(&mut self, entry: Signed) -> Result<Applied, Refusal> {
        self.check_sender(&entry.signer, RULES_WITH_CHECKPOINTS)?;
        self.check(&entry, EntryKind::Handover)?;
        let note = voters::handover_note(&entry.body).map_err(invalid("handover"))?;
        let handed_over = self
            .cosigning
            .succession
            .hand_over(self.head.entries, &note);
        handed_over.map_err(invalid("handover"))?;
        self.cosigning.checkpoint = None;
        self.cosigning.last = Some(Ending::from(&note));
        Ok(self.write_cosigning(entry))
    }

    fn write_cosigning(&mut self, entry: Signed) -> Applied {
        self.touched.insert(Row::Cosigning);
        self.finish(entry, Applied::nothing())
    }

    pub(super) fn publish_checkpoint(&mut self, text: String) -> Result<Applied, Refusal> {
        let note: Note = text.parse().map_err(invalid("checkpoint"))?;
        let size = note.tree.size;
        let active = self.cosigners().active.as_ref();
        let Some(active) = active.filter(|a| a.entry < size && size <= self.head.entries) else {
            return bad_entry("the checkpoint is not one of the active voters");
        };
        active.set.endorses(&note).map_err(invalid("checkpoint"))?;
        if self
            .cosigning
            .last
            .as_ref()
            .is_none_or(|last| last.size <= size)
        {
            self.cosigning.checkpoint = Some(text);
            self.cosigning.last = Some(Ending::from(&note));
            self.touched.insert(Row::Cosigning);
        }
        Ok(Applied::nothing())
    }

    /// Ends the origin after a recovery, which may have lost entries that its voters cosigned.
    pub(super) fn end_origin(&mut self) {
        if self.cosigning != Cosigning::default() && !planted::is(Mistake::OriginKept) {
            self.cosigning.succession = Succession::default();
            self.cosigning.checkpoint = None;
            self.touched.insert(Row::Cosigning);
        }
    }

    pub(super) fn record_receipt(
        &mut self,
        node: NodeId,
        receipt: Receipt,
    ) -> Result<Applied, Refusal> {
        self.check_sender(&node, RULES_WITH_CHECKPOINTS)?;
        if self
            .cosigners()
            .active
            .as_ref()
            .is_none_or(|a| a.set.voter(&node).is_none())
        {
            return bad_entry("only a voter may report archived entries");
        }
        let optional = receipt.key.iter().chain(&receipt.version_id);
        for text in [&receipt.destination].into_iter().chain(optional) {
            check::text("a receipt's field", text, limits::MAX_RECEIPT_FIELD_BYTES)?;
        }
        if receipt.first >= receipt.end || receipt.end > self.head.entries {
            return bad_entry("the receipt's range is not in the audit log");
        }
        // Another voter was first, or this is a retry.
        if self
            .archive_cursor(&receipt.destination)
            .is_some_and(|c| c.end != receipt.first)
        {
            return Ok(Applied::nothing());
        }
        let destination = receipt.destination.clone();
        self.evict_archive_for(&destination);
        self.touched
            .insert(Row::Receipt(destination.clone(), receipt.first));
        let receipts = self.receipts.entry(destination.clone()).or_default();
        receipts.insert(receipt.first, receipt);
        if receipts.len() > limits::MAX_RECEIPTS
            && let (Some((first, oldest)), Some((second, next))) =
                (receipts.pop_first(), receipts.pop_first())
        {
            let merged = Receipt {
                end: next.end,
                key: None,
                version_id: None,
                retain_until: oldest.retain_until.min(next.retain_until),
                ..oldest
            };
            receipts.insert(first, merged);
            self.touched
                .extend([first, second].map(|n| Row::Receipt(destination.clone(), n)));
        }
        Ok(Applied::nothing())
    }

    /// Forgets the archive that is furthest behind if a new one would exceed the limit.
    fn evict_archive_for(&mut self, destination: &str) {
        if self.receipts.len() < limits::MAX_ARCHIVES || self.receipts.contains_key(destination) {
            return;
        }
        let behind = self
            .archives()
            .min_by_key(|d| self.archive_cursor(d).map(|c| c.end));
        if let Some((name, receipts)) = behind
            .map(str::to_owned)
            .and_then(|d| self.receipts.remove_entry(&d))
        {
            self.touched.extend(
                receipts
                    .into_keys()
                    .map(|first| Row::Receipt(name.clone(), first)),
            );
        }
    }

    /// Refuses an entry that a verifier would attribute to another host, and returns its claims. A
    /// single such entry would make the log fail verification forever.
    pub(super) fn check_claims(&self, entry: &Signed) -> Result<Option<Claims>, Refusal> {
        if self.rules() < RULES_WITH_CHECKPOINTS || !Claims::apply_to(entry.kind) {
            return Ok(None);
        }
        let claims = Claims::of(&entry.body).map_err(Refusal::BadEntry)?;
        let own = self.roster.get(&entry.signer).map(HostName::as_str);
        let is_member = |host: &str| self.roster.values().any(|h| h.as_str() == host);
        claims
            .check_signer(&entry.signer, own, is_member)
            .map_err(Refusal::BadEntry)?;
        Ok(Some(claims))
    }

    /// Refuses a record that does not fit the lease that it closes.
    pub(super) fn check_closing(
        &self,
        entry: &Signed,
        fence: Fence,
        holder: &NodeId,
    ) -> Result<(), Refusal> {
        match self.check_claims(entry)? {
            Some(claims) if claims.fence().is_some_and(|stated| stated != fence.0) => {
                bad_entry("the record states another fencing token")
            }
            Some(claims) if entry.signer != *holder && !claims.is_abandonment() => {
                bad_entry("only a lease's holder may report its result")
            }
            _ => Ok(()),
        }
    }

    /// Refuses an enrolment from which a verifier would learn a weak key or another host name.
    pub(super) fn check_enrolment(
        &self,
        entry: &Signed,
        node: &NodeId,
        host: &HostName,
    ) -> Result<(), Refusal> {
        let is_valid =
            node.is_usable() && enrolment::host_of(&entry.body).as_deref() == Some(host.as_str());
        match is_valid || self.rules() < RULES_WITH_CHECKPOINTS {
            true => Ok(()),
            false => bad_entry(format!("the body must name host {host} and a valid key")),
        }
    }
}
