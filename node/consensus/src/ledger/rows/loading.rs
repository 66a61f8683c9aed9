//! Puts single rows into the ledger's state, and takes them out.

use super::{Content, Cosigning, Head, Ledger, Row};
use hale_model::Digest;

impl Ledger {
    /// Adds or replaces a row.
    pub(super) fn load(&mut self, content: Content) {
        match content {
            Content::Access(content) => self.access.load(content),
            Content::Head(head) => self.head = head,
            Content::Node(node, host) => {
                self.roster.insert(node, host);
            }
            Content::Grant(lease) => {
                self.grants.insert(lease.fence, lease);
            }
            Content::Approval(stored) => {
                self.approvals.insert(stored.approval.id.clone(), stored);
            }
            Content::History(playbook, service, outcomes) => {
                self.outcomes.insert((playbook, service), outcomes);
            }
            Content::Recent(recent) => {
                self.written.insert(recent.signature, recent.entry.index);
                self.recent.insert(recent.entry.index, recent);
            }

            Content::Token(stored) => {
                self.tokens.insert(stored.token.id.clone(), stored);
            }
            Content::TokenTerms(id, terms) => {
                self.token_terms.insert(id, terms);
            }
            Content::VotingToken(id) => self.voting_tokens.extend([id]),
            Content::Reserve(node) => self.reserves.extend([node]),
            Content::Removed(node, at) => {
                self.removed.insert(node, at);
            }

            Content::Wait(waiting) => {
                let (place, execution) = (waiting.place, waiting.execution.clone());
                self.positions.insert(execution, place);
                self.waiting.insert(place, waiting);
            }
            Content::Budget(budget) => {
                self.budgets.insert(budget.name.clone(), budget);
            }
            Content::Mark(budget, fence) => {
                self.marks.entry(budget).or_default().insert(fence);
            }
            Content::Services(node, services) => {
                self.services.insert(node, services);
            }

            Content::Rules(version) => self.rules = version,
            Content::Restored(node, host) => self.restored = Some((node, host)),
            Content::Sightings(playbook, service, seen) => {
                self.sightings.insert((playbook, service), seen);
            }
            Content::Edition(playbook, digest) => {
                self.editions.insert(playbook, digest);
            }
            Content::Look(lease) => {
                self.shared_leases.insert(lease.fence, lease);
            }
            Content::Environment(node, environment) => {
                self.environments.insert(node, environment);
            }
            Content::Earned(playbook, service, earned) => {
                self.earned.insert((playbook, service), earned);
            }
            Content::Uncounted(fence) => {
                self.uncounted.insert(fence);
            }

            Content::Outbox(content) => self.outbox.load(content),
            Content::Silence(silence) => {
                self.silences.insert(silence.id.clone(), silence);
            }
            Content::Receivers(node, receivers) => {
                self.receivers.insert(node, receivers);
            }
            Content::Window(window) => {
                self.windows.insert(window.id.clone(), window);
            }

            Content::Publication(version) => {
                self.published.versions.insert(version.version, version);
            }
            Content::PublishedText(text) => {
                self.published
                    .texts
                    .insert(Digest::of(text.as_bytes()), text);
            }
            Content::PublishedName(name) => {
                self.published.names.insert(name);
            }
            Content::FleetIncident(incident) => self.fleet_incidents.restore(incident),

            Content::Stopped(node) => {
                self.stopped.insert(node);
            }
            Content::Trial(fence, trial) => {
                self.trials.insert(fence, trial);
            }
            Content::Participation(node, participation) => {
                self.participations.insert(node, participation);
            }
            Content::Signals(content) => self.signals.load(content),
            Content::Cosigning(cosigning) => self.cosigning = cosigning,

            Content::Receipt(receipt) => {
                let receipts = self
                    .receipts
                    .entry(receipt.destination.clone())
                    .or_default();
                receipts.insert(receipt.first, receipt);
            }
            Content::Standing(stored) => {
                self.standing.insert(stored.standing.id.clone(), stored);
            }
            Content::Learned(known) => {
                self.learned.insert(known.fix.incident.clone(), known);
            }
            Content::Note(note) => {
                self.notes.insert(note.signature, note);
            }
        }
    }

    /// Deletes a row, if it exists.
    pub(super) fn unload(&mut self, row: Row) {
        match row {
            Row::Head => self.head = Head::default(),
            Row::Rules => self.rules = 0,
            Row::Restored => self.restored = None,
            Row::Cosigning => self.cosigning = Cosigning::default(),
            Row::Access(row) => self.access.unload(row),
            Row::Outbox(row) => self.outbox.unload(row),
            Row::Signals(row) => self.signals.unload(row),
            Row::Removed(node) => self.removed.forget(&node),
            Row::FleetIncident(id) => self.fleet_incidents.forget(&id),

            // Tables with a key of one part.
            Row::Node(key) => _ = self.roster.remove(&key),
            Row::Grant(key) => _ = self.grants.remove(&key),
            Row::Approval(key) => _ = self.approvals.remove(&key),
            Row::Token(key) => _ = self.tokens.remove(&key),
            Row::TokenTerms(key) => _ = self.token_terms.remove(&key),
            Row::VotingToken(key) => _ = self.voting_tokens.remove(&key),
            Row::Reserve(key) => _ = self.reserves.remove(&key),
            Row::Budget(key) => _ = self.budgets.remove(&key),
            Row::Services(key) => _ = self.services.remove(&key),
            Row::Edition(key) => _ = self.editions.remove(&key),
            Row::Look(key) => _ = self.shared_leases.remove(&key),
            Row::Environment(key) => _ = self.environments.remove(&key),
            Row::Standing(key) => _ = self.standing.remove(&key),
            Row::Learned(key) => _ = self.learned.remove(&key),
            Row::Note(key) => _ = self.notes.remove(&key),
            Row::Uncounted(key) => _ = self.uncounted.remove(&key),
            Row::Window(key) => _ = self.windows.remove(&key),
            Row::Silence(key) => _ = self.silences.remove(&key),
            Row::Receivers(key) => _ = self.receivers.remove(&key),
            Row::Publication(key) => _ = self.published.versions.remove(&key),
            Row::PublishedText(key) => _ = self.published.texts.remove(&key),
            Row::PublishedName(key) => _ = self.published.names.remove(&key),
            Row::Stopped(key) => _ = self.stopped.remove(&key),
            Row::Trial(key) => _ = self.trials.remove(&key),
            Row::Participation(key) => _ = self.participations.remove(&key),

            // Tables with a key of 2 parts.
            Row::History(playbook, service) => _ = self.outcomes.remove(&(playbook, service)),
            Row::Sightings(playbook, service) => _ = self.sightings.remove(&(playbook, service)),
            Row::Earned(playbook, service) => _ = self.earned.remove(&(playbook, service)),
            Row::Mark(budget, fence) => {
                self.marks.entry(budget).or_default().remove(&fence);
                self.marks.retain(|_, fences| !fences.is_empty());
            }
            Row::Receipt(archive, first) => {
                self.receipts.entry(archive).or_default().remove(&first);
                self.receipts.retain(|_, receipts| !receipts.is_empty());
            }

            // Tables with an index.
            Row::Recent(number) => {
                if let Some(recent) = self.recent.remove(&number) {
                    self.written.remove(&recent.signature);
                }
            }
            Row::Wait(place) => {
                if let Some(waiting) = self.waiting.remove(&place) {
                    self.positions.remove(&waiting.execution);
                }
            }
        }
    }
}
