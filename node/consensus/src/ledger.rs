//! The replicated state machine. It applies a command at a log index and returns a response, audit
//! log entries and events. It uses no clock, floating point, hash map or I/O, so the same commands
//! produce the same bytes on every node.

mod access_state;
mod approvals;
mod audit;
mod authority;
mod breaker;
mod budgets;
mod check;
mod events;
mod fleet;
mod grants;
mod learned;
mod levels;
pub mod limits;
mod maintenance;
mod notes;
mod notifications;
pub mod outbox;
pub(crate) mod participation;
mod permissions;
mod publications;
mod queue;
mod record;
mod recovery;
mod removed;
mod replacements;
mod requester;
pub mod rollout;
mod roster;
mod rows;
mod shared_leases;
pub mod signals;
mod standing;
#[cfg(test)]
mod tests;
mod tokens;
mod users;
mod votes;

pub use access_state::AccessRow;
pub(crate) use approvals::is_open;
pub use authority::may_forward;
pub use events::{Applied, LedgerEvent};
use levels::Earned;
use record::{HistoryKey, Outcomes, Sightings};
pub use requester::Requester;
pub use rows::{Change, Row, StateError};
pub(crate) use rows::{Delta, Effects};
pub use votes::ApprovalRule;

use hale_model::chain::Entry;
use hale_model::ledger::{
    Answer, Approval, Budget, Command, EntryKind, EntryRef, Lease, Note, Receipt, Refusal,
    SharedLease, Sighting, Signed, Token, Waiting, Window,
};
use hale_model::notify::{Receiver, Silence};
use hale_model::{
    ApprovalId, Digest, ExecutionId, Fence, HostName, NodeId, PlaybookName, ServiceName, TokenId,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A cluster-wide pause of remediation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freeze {
    /// The operator who paused it.
    pub by: String,
    /// The operator's reason.
    pub reason: String,
}

/// The head of the audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tip {
    /// The number of entries, which is also the next entry's index.
    pub entries: u64,
    /// The hash of the last entry, or [`Digest::ZERO`] if there is none.
    pub hash: Digest,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Head {
    entries: u64,
    tip: Digest,
    last_fence: Fence,
    frozen: Option<Freeze>,
}

impl Default for Head {
    fn default() -> Self {
        Self {
            entries: 0,
            tip: Digest::ZERO,
            last_fence: Fence(0),
            frozen: None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct StoredApproval {
    approval: Approval,
    /// The log index of the last change, which orders closed approvals for eviction.
    since: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct StoredToken {
    token: Token,
    /// The log index of its creation, which orders inactive tokens for eviction.
    since: u64,
}

/// A recently written record, kept to detect retries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Recent {
    /// The hash of the signature, which identifies the record.
    signature: Digest,
    entry: EntryRef,
    /// The grant that it closed, and that grant's execution.
    closed: Option<(Fence, ExecutionId)>,
}

/// The newest rules version that this binary supports. A ledger uses version 1 until a
/// [`Command::Rules`] raises it.
pub const RULES: u32 = RULES_WITH_ONE_PAGE;
const FIRST_RULES: u32 = 1;
/// Adds the queue for executions whose scope is leased.
const RULES_WITH_QUEUE: u32 = 2;
/// Switches to cofactored signature verification, which allows batching.
const RULES_WITH_COFACTOR: u32 = 3;
/// Adds playbook versions, and the outcomes of incidents for which a playbook did not run.
pub const RULES_WITH_EDITIONS: u32 = 4;
/// Adds shared leases.
pub const RULES_WITH_LOOKS: u32 = 5;
/// Counts outcomes per environment, and logs autonomy levels and root-cause notes.
pub const RULES_WITH_LEVELS: u32 = 6;
/// Adds maintenance windows and the limit on the share of a service's hosts. A success counts only
/// when its incident has resolved.
pub const RULES_WITH_SAFETY: u32 = 7;
/// Adds cosigned checkpoints and archive receipts. An entry about a host must be signed by that host.
pub const RULES_WITH_CHECKPOINTS: u32 = 8;
/// Adds users and roles, notifications and published playbooks.
pub const RULES_WITH_USERS: u32 = 9;
/// Adds signals from Alertmanager, Kubernetes and AWS, and the leases of their readers.
pub const RULES_WITH_SIGNALS: u32 = 10;
/// From this version, the audit log records dry runs that set parameters.
pub const RULES_WITH_DRY_RUNS: u32 = 11;
/// Adds urgency and briefings to notifications.
pub const RULES_WITH_URGENCY: u32 = 12;
/// Adds voter preferences, ephemeral hosts, replacements and lasting join tokens.
pub const RULES_WITH_FLEETS: u32 = 13;
/// Adds the role `proposer`, and bars a proposer from approving their own proposal.
pub const RULES_WITH_PROPOSALS: u32 = 14;
/// A join token with host patterns grants a vote only if its terms say so.
pub const RULES_WITH_RESERVES: u32 = 15;
/// A relapse counts as a failure of the playbook that had fixed the fault.
pub const RULES_WITH_RELAPSES: u32 = 16;
/// The ledger records whether its cluster is older than the discovery of workers.
const RULES_WITH_WORKERS: u32 = 17;
/// Alerts announce new causes and targets. Neither a notifier's name nor an alias can stand for
/// that of another member.
pub const RULES_WITH_NEWS: u32 = 18;
/// An alert records the failed run that its latest page reported.
pub const RULES_WITH_FAILURES: u32 = 19;
/// Records that an upgraded cluster must approve the extended repairs.
const RULES_WITH_EXTENDED_REPAIRS: u32 = 20;
/// Adds deploys and the role `deployer`.
pub const RULES_WITH_DEPLOYS: u32 = 21;
/// Nodes outside the Raft group follow changed rows instead of commands.
pub(crate) const RULES_WITH_DELTAS: u32 = 22;
/// Records that the check programs of an upgraded cluster are no consent to restarts.
const RULES_WITH_CONSENT: u32 = 23;
/// One useless restart of a running service stops that of the hosts that failed at the same time.
const RULES_WITH_SHARED_FAULTS: u32 = 24;
/// Adds standing approvals and learned fixes.
pub const RULES_WITH_STANDING: u32 = 25;
/// A further host or dependent updates a recent page, also one that is acknowledged.
pub const RULES_WITH_ONE_PAGE: u32 = 26;

/// Returns the rules version that a command requires. Older binaries cannot decode the command.
pub fn rules_for(command: &Command) -> u32 {
    match command {
        _ if matches!(command.inner(), Command::Signals { .. }) => RULES_WITH_SIGNALS,
        Command::As(_) | Command::Access { .. } | Command::Tags { .. } => RULES_WITH_USERS,
        Command::Voters { .. }
        | Command::Handover { .. }
        | Command::Checkpoint { .. }
        | Command::Archived { .. } => RULES_WITH_CHECKPOINTS,
        Command::Outbox { change, .. } => notifications::rules_for(change),
        Command::Notification { .. } => RULES_WITH_USERS,
        Command::Maintenance { .. }
        | Command::Seen {
            what: Sighting::Resolved,
            ..
        } => RULES_WITH_SAFETY,
        Command::Seen {
            what: Sighting::Relapsed,
            ..
        } => RULES_WITH_RELAPSES,
        Command::Deploy { .. } => RULES_WITH_DEPLOYS,
        Command::EndStanding { .. } | Command::Learn { .. } => RULES_WITH_STANDING,
        Command::Trial { .. } => RULES_WITH_URGENCY,
        Command::Replace(_) => RULES_WITH_FLEETS,
        Command::Participation { .. } | Command::ExpireHost { .. } => RULES_WITH_FLEETS,
        Command::Publish { .. } => RULES_WITH_USERS,
        Command::Editions { .. } | Command::Seen { .. } => RULES_WITH_EDITIONS,
        Command::FleetIncident(_) | Command::PlannedStop { .. } => RULES_WITH_USERS,
        Command::Look(_) | Command::EndLook { .. } | Command::ExpireLook { .. } => RULES_WITH_LOOKS,
        Command::Environment { .. } | Command::SetLevel { .. } | Command::Note { .. } => {
            RULES_WITH_LEVELS
        }
        _ => FIRST_RULES,
    }
}

/// Returns the refusal for a command whose rules are not in force yet.
pub(crate) fn upgrade_required() -> Refusal {
    let why = "every node must run this release first; `hale members` shows their versions";
    Refusal::BadEntry(why.into())
}

/// Returns the refusal for a command that would exceed a size limit.
fn full(what: &str, limit: usize) -> Refusal {
    Refusal::Full {
        what: what.into(),
        limit: limit as u64,
    }
}

fn bad_entry<T>(why: impl Into<String>) -> Result<T, Refusal> {
    Err(Refusal::BadEntry(why.into()))
}

/// The replicated state.
#[derive(Debug, Clone, Default)]
pub struct Ledger {
    head: Head,
    roster: BTreeMap<NodeId, HostName>,
    grants: BTreeMap<Fence, Lease>,
    approvals: BTreeMap<ApprovalId, StoredApproval>,
    outcomes: BTreeMap<HistoryKey, Outcomes>,
    sightings: BTreeMap<HistoryKey, Sightings>,
    editions: BTreeMap<PlaybookName, Digest>,
    environments: BTreeMap<NodeId, String>,
    /// Keyed by playbook and service, then by environment.
    earned: BTreeMap<HistoryKey, BTreeMap<String, Earned>>,
    /// Open grants that run another version of their playbook than the tracked one.
    uncounted: BTreeSet<Fence>,
    /// Keyed by incident signature.
    notes: BTreeMap<Digest, Note>,
    standing: BTreeMap<ApprovalId, standing::Stored>,
    learned: BTreeMap<hale_model::IncidentId, hale_model::learned::LearnedFix>,
    /// Maintenance windows by ID.
    windows: BTreeMap<String, Window>,
    outbox: outbox::Outbox,
    silences: BTreeMap<String, Silence>,
    /// The notifiers that each node has.
    receivers: BTreeMap<NodeId, BTreeSet<Receiver>>,
    fleet_incidents: hale_model::ledger::FleetIncidents,
    /// The nodes that were stopped on purpose.
    stopped: BTreeSet<NodeId>,
    /// The nodes that have stated other settings than the default.
    participations: BTreeMap<NodeId, hale_model::ledger::Participation>,
    signals: signals::Signals,
    /// The runs of rollouts.
    trials: BTreeMap<Fence, rollout::Trial>,
    shared_leases: BTreeMap<Fence, SharedLease>,
    /// Keyed by audit log index.
    recent: BTreeMap<u64, Recent>,
    tokens: BTreeMap<TokenId, StoredToken>,
    token_terms: BTreeMap<TokenId, hale_model::ledger::TokenTerms>,
    /// The tokens with host patterns that grant a vote. The stored terms cannot gain a field.
    voting_tokens: BTreeSet<TokenId>,
    /// The nodes whose token granted no vote.
    reserves: BTreeSet<NodeId>,
    removed: removed::Removed,
    /// The lease queue, by position.
    waiting: BTreeMap<u64, Waiting>,
    budgets: BTreeMap<String, Budget>,
    /// The grants charged to each hourly budget.
    marks: BTreeMap<String, BTreeSet<Fence>>,
    services: BTreeMap<NodeId, Vec<ServiceName>>,
    cosigning: audit::Cosigning,
    access: access_state::AccessState,
    /// By archive, then by first entry.
    receipts: BTreeMap<String, BTreeMap<u64, Receipt>>,
    published: publications::Published,
    /// The rules version, or 0 if none was ever set.
    rules: u32,
    /// The node and host that restored this state from a backup, until the recovery is logged.
    restored: Option<(NodeId, HostName)>,
    /// An index of `waiting` by execution. Not persisted.
    positions: BTreeMap<ExecutionId, u64>,
    /// An index of `recent` by signature. Not persisted.
    written: BTreeMap<Digest, u64>,
    /// The rows changed since the state was last stored. Not persisted.
    touched: BTreeSet<Row>,
}

impl Ledger {
    /// Applies a command. Several commands may share a log index, but the index never decreases.
    pub fn apply(&mut self, index: u64, command: Command) -> Applied {
        let outcome = match command {
            Command::As(delegated) => self.apply_delegated(index, *delegated),
            _ => self
                .authorize(&command, None)
                .and_then(|()| self.execute(index, command)),
        };
        for event in outcome.iter().flat_map(|applied| &applied.news) {
            self.follow_trials(index, event);
            self.follow_request(event);
        }
        outcome.unwrap_or_else(|refusal| Applied::done(Answer::Refused(refusal)))
    }

    /// Applies a command that is authorized.
    fn execute(&mut self, index: u64, command: Command) -> Result<Applied, Refusal> {
        match command {
            Command::As(_) => bad_entry("a delegated command cannot be nested"),
            Command::Access { entry } => self.apply_access(entry),
            Command::Tags { node, tags } => self.set_tags(node, tags),
            Command::Enrol { node, host, entry } => self.enrol(node, host, entry),
            Command::Acquire(request) => self.acquire(index, request),
            Command::Renew {
                fence,
                holder,
                ttl_ms,
            } => self.renew(fence, holder, ttl_ms),
            Command::Expire { fence, generation } => self.expire(fence, generation),
            Command::Close {
                fence,
                holder,
                disposition,
                outcome,
                entry,
            } => self.close(fence, holder, disposition, outcome, entry),
            Command::Append { entry } => self.append_record(entry),
            Command::AskApproval(request) => self.request_approval(index, request),
            Command::Answer {
                approval,
                plan_digest,
                approve,
                by,
                entry,
            } => self.decide_approval(index, &approval, plan_digest, approve, by, entry),
            Command::CloseApproval {
                approval,
                state,
                entry,
            } => self.close_approval(index, &approval, state, entry),
            Command::Freeze {
                frozen,
                by,
                reason,
                entry,
            } => self.freeze(frozen, Freeze { by, reason }, entry),
            Command::CreateToken {
                id,
                verifier,
                uses,
                ttl_ms,
                by,
                expires_at_ms,
                entry,
            } => {
                let token = Token {
                    id,
                    verifier,
                    uses_left: uses,
                    uses,
                    ttl_ms,
                    by,
                    expires_at_ms,
                    live: true,
                };
                self.create_token(index, token, entry)
            }
            Command::RevokeToken { id, by, entry } => self.revoke_token(&id, &by, entry),
            Command::ExpireToken { id } => self.expire_token(&id),
            Command::Admit {
                token,
                node,
                host,
                entry,
            } => self.admit(&token, node, host, entry),
            Command::Replace(replacement) => self.replace(index, *replacement),
            Command::Remove {
                node,
                by,
                reason,
                entry,
            } => self.remove(index, node, &by, &reason, entry),
            Command::ExpireWait {
                execution,
                generation,
            } => self.expire_wait(&execution, generation),
            Command::SetBudget { budget, by, entry } => self.set_budget(budget, &by, entry),
            Command::DropBudget { name, by, entry } => self.drop_budget(name, &by, entry),
            Command::Services { node, services } => self.set_services(node, services),
            Command::Refill { budget, fence } => self.refill(&budget, fence),
            Command::Rules { version } => Ok(self.upgrade_rules(version)),
            Command::Recovered { by, lost, entry } => self.recovered(index, by, &lost, entry),
            Command::Editions { node, editions } => self.set_editions(node, editions),
            Command::Seen {
                node,
                playbook,
                service,
                what,
            } => self.record_sighting(node, (playbook, service), what),
            Command::Look(request) => self.acquire_shared_lease(index, request),
            Command::EndLook { node, id } => self.release_shared_lease(&node, &id),
            Command::ExpireLook { fence } => self.expire_shared_lease(fence),
            Command::Environment { node, environment } => self.set_environment(node, environment),
            Command::SetLevel { entry } => self.set_level(entry),
            Command::Note { entry } => self.apply_note(entry),
            Command::Maintenance { entry } => self.set_window(entry),
            Command::Deploy { entry } => self.record_deploy(entry),
            Command::EndStanding { entry } => self.apply_standing_end(entry),
            Command::Learn { node, fix } => self.learn(node, *fix),
            Command::Outbox { node, change } => self.change_outbox(node, change),
            Command::Notification { entry } => self.apply_notification_entry(entry),
            Command::Publish { entry, texts } => self.publish(entry, texts),
            Command::FleetIncident(incident) => self.record_fleet_incident(incident),
            Command::PlannedStop { node, is_stopped } => self.set_stopped(node, is_stopped),
            Command::Signals { node, change } => self.change_signals(index, node, change),
            Command::Trial {
                node,
                fence,
                verdict,
            } => self.judge_trial(index, node, fence, verdict),
            Command::Participation {
                node,
                participation,
            } => self.set_participation(node, participation),
            Command::ExpireHost { node, entry } => self.expire_host(index, node, entry),
            Command::Voters { entry } => self.propose_voters(entry),
            Command::Handover { entry } => self.hand_over(entry),
            Command::Checkpoint { note } => self.publish_checkpoint(note),
            Command::Archived { node, receipt } => self.record_receipt(node, receipt),
        }
    }

    /// Returns the open grants, ordered by fencing token. Expired ones are not `live`.
    pub fn leases(&self) -> impl Iterator<Item = &Lease> {
        self.grants.values()
    }

    /// Returns the open grant with this fencing token.
    pub fn lease(&self, fence: Fence) -> Option<&Lease> {
        self.grants.get(&fence)
    }

    /// Returns the open approvals and the last [`limits::MAX_ENDED_APPROVALS`] closed ones, which
    /// lack their plan. Entry bodies are stored only in the audit log.
    pub fn approvals(&self) -> impl Iterator<Item = &Approval> {
        self.approvals.values().map(|a| &a.approval)
    }

    /// Returns an approval by its ID.
    pub fn approval(&self, id: &ApprovalId) -> Option<&Approval> {
        self.approvals.get(id).map(|a| &a.approval)
    }

    fn known_approval(&self, id: &ApprovalId) -> Result<&Approval, Refusal> {
        self.approval(id)
            .ok_or_else(|| Refusal::UnknownApproval(id.clone()))
    }

    fn node_of(&self, host: &HostName) -> Option<&NodeId> {
        self.roster().find_map(|(n, h)| (h == host).then_some(n))
    }

    /// Returns the cluster's members and their hosts.
    pub fn roster(&self) -> impl Iterator<Item = (&NodeId, &HostName)> {
        self.roster.iter()
    }

    /// Returns a member's host.
    pub fn host_of(&self, node: &NodeId) -> Option<&HostName> {
        self.roster.get(node)
    }

    /// Returns whether a node belongs to the cluster.
    pub fn is_enrolled(&self, node: &NodeId) -> bool {
        self.roster.contains_key(node)
    }

    /// Returns the current pause of remediation, if any.
    pub fn frozen(&self) -> Option<&Freeze> {
        self.head.frozen.as_ref()
    }

    /// Returns the head of the audit log.
    pub fn tip(&self) -> Tip {
        Tip {
            entries: self.head.entries,
            hash: self.head.tip,
        }
    }

    /// Returns the rules version in force; see [`Command::Rules`].
    pub fn rules(&self) -> u32 {
        self.rules.max(FIRST_RULES)
    }

    fn upgrade_rules(&mut self, version: u32) -> Applied {
        let mut out = Applied::nothing();
        if version > self.rules() {
            self.note_upgrade(version);
            self.rules = version;
            self.touched.insert(Row::Rules);
            out.news.push(LedgerEvent::Rules(version));
        }
        out
    }

    /// Appends a validated entry to the audit log.
    fn write(&mut self, fence: Fence, signed: Signed, out: &mut Applied) -> EntryRef {
        let (kind, signer) = (signed.kind, signed.signer);
        let entry = Entry::after(self.head.entries, self.head.tip, fence, signed);
        let entry_ref = EntryRef::from(&entry);
        self.head.entries += 1;
        self.head.tip = entry_ref.hash;
        self.touched.insert(Row::Head);
        out.entries.push(entry);
        out.news.push(LedgerEvent::Appended {
            entry: entry_ref.clone(),
            kind,
            signer,
        });
        entry_ref
    }

    /// Appends an entry that belongs to no lease, and responds with its position.
    fn finish(&mut self, entry: Signed, mut out: Applied) -> Applied {
        let entry = Some(self.write(Fence(0), entry, &mut out));
        out.answer = Answer::Done { entry };
        out
    }

    fn freeze(&mut self, frozen: bool, by: Freeze, entry: Signed) -> Result<Applied, Refusal> {
        check::text("the name", &by.by, limits::MAX_BY_BYTES)?;
        check::text("the reason", &by.reason, limits::MAX_TEXT_BYTES)?;
        self.check(&entry, EntryKind::Freeze)?;
        let wanted = frozen.then(|| by.clone());
        let mut out = Applied::nothing();
        if self.head.frozen == wanted {
            return Ok(out);
        }
        self.head.frozen = wanted;
        out.news.push(LedgerEvent::Frozen {
            frozen,
            by: by.by,
            reason: by.reason,
        });
        Ok(self.finish(entry, out))
    }
}
