//! Standing approvals. One begins with an answer that says "always", counts once the approved run has
//! worked, and ends with its first failure.

use super::permissions::{actor_of, forbidden};
use super::{
    Applied, Ledger, LedgerEvent, RULES_WITH_STANDING, Row, bad_entry, check, full, limits,
};
use hale_model::access::{Method, Selector};
use hale_model::ledger::{
    Acquire, Always, Approval, ApprovalState, Approver, Disposition, EntryKind, Lease, Refusal,
    STANDING_ENDED, Scope, Sighting, Signed, Standing, StandingRun, StandingState,
};
use hale_model::{
    ApprovalId, Digest, Fence, HostName, NodeId, OutcomeStatus, PlaybookName, ServiceName,
    Timestamp,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stored {
    pub(super) standing: Standing,
    /// The grants of its runs that are still open.
    open: BTreeSet<Fence>,
}

fn body_of(entry: &Signed) -> Value {
    serde_json::from_slice(&entry.body).unwrap_or_default()
}

/// Returns the scope that an answer states, if it says "always".
pub(super) fn stated_scope(body: &Value) -> Option<Selector> {
    Selector::deserialize(body.get("always")?.get("scope")?).ok()
}

impl Ledger {
    /// Returns the standing approvals, with those that have ended most recently.
    pub fn standing_approvals(&self) -> impl Iterator<Item = &Standing> {
        self.standing.values().map(|stored| &stored.standing)
    }

    /// Returns a standing approval by its ID.
    pub fn standing_approval(&self, id: &ApprovalId) -> Option<&Standing> {
        self.standing.get(id).map(|stored| &stored.standing)
    }

    /// Returns whether a standing approval allows unattended runs on a host.
    pub fn is_standing_on(&self, standing: &Standing, host: &HostName) -> bool {
        let environment = self.node_of(host).and_then(|node| self.environment(node));
        standing.state == StandingState::Active
            && environment == Some(standing.environment.as_str())
            && self.could_approve(standing, host, standing.is_host_wide)
    }

    /// Returns whether the approvers, with their scopes, could have approved the run on a host.
    fn could_approve(&self, standing: &Standing, host: &HostName, is_host_wide: bool) -> bool {
        let service = Some(&standing.service);
        let rule = self.approval_rule(host, service, is_host_wide);
        let counts = |one: &&Approver| {
            self.covers(&one.scope, Some(host), service) && !(one.is_local && rule.is_some())
        };
        let needed = rule.map_or(1, |rule| rule.approvers);
        standing.approvers.iter().filter(counts).count() >= usize::from(needed)
    }

    /// Returns a request's standing approval as an approving answer would leave it.
    pub(super) fn standing_after(
        &self,
        approval: &Approval,
        answer: &Signed,
    ) -> Result<Option<Standing>, Refusal> {
        let Some(actor) = actor_of(answer).filter(|_| self.rules() >= RULES_WITH_STANDING) else {
            return Ok(None);
        };
        let body = body_of(answer);
        let scope = stated_scope(&body);

        let mut standing = match self.standing_approval(&approval.id) {
            Some(known) if known.state == StandingState::Pending => known.clone(),
            _ if scope.is_none() => return Ok(None),
            _ => self.propose_standing(approval, &body)?,
        };

        // Someone whose vote was withdrawn may answer differently the next time.
        standing.approvers.retain(|one| one.name != actor.name);
        if let Some(scope) = scope {
            scope.check().or_else(bad_entry)?;
            standing.approvers.push(Approver {
                name: actor.name,
                is_local: actor.method == Method::Local,
                scope,
            });
        }
        Ok(Some(standing))
    }

    fn propose_standing(&self, approval: &Approval, answer: &Value) -> Result<Standing, Refusal> {
        let shown: Value = serde_json::from_slice(&approval.plan).unwrap_or_default();
        let (id, plan) = (&approval.id, &shown["plan"]);
        let refuse = |why: &str| {
            forbidden(format!(
                "{id} cannot be approved for good: {why}; approve it without --always"
            ))
        };

        let (Ok(terms), Ok(service), Ok(digest), Some(environment)) = (
            Always::deserialize(&shown["review"]["always"]),
            ServiceName::deserialize(&plan["service"]),
            Digest::deserialize(&plan["playbook_digest"]),
            self.environment(&approval.node),
        ) else {
            return refuse("it is not a remedy that Hale has chosen for a service");
        };
        if let Some(why) = &terms.obstacle {
            return refuse(why);
        }

        let is_open = |one: &&Standing| one.state != StandingState::Ended;
        if self.standing_approvals().filter(is_open).count() >= limits::MAX_STANDING {
            return Err(full("standing approvals", limits::MAX_STANDING));
        }
        Ok(Standing {
            id: id.clone(),
            incident: approval.incident.clone(),
            playbook: approval.playbook.clone(),
            digest,
            service,
            environment: environment.to_owned(),
            host: self
                .host_of(&approval.node)
                .unwrap_or(&approval.host)
                .clone(),
            is_host_wide: !Scope::deserialize(&plan["scope"]).is_ok_and(|s| s.service().is_some()),
            terms,
            approvers: vec![],
            at: Timestamp::deserialize(&answer["at"]).unwrap_or_default(),
            state: StandingState::Pending,
            end: None,
            uses: 0,
            runs: vec![],
        })
    }

    pub(super) fn put_standing(&mut self, standing: Standing) {
        let (id, open) = (standing.id.clone(), BTreeSet::new());
        self.touched.insert(Row::Standing(id.clone()));
        self.standing.insert(id, Stored { standing, open });
    }

    /// Applies what has become of the request from which a standing approval began.
    pub(super) fn follow_request(&mut self, event: &LedgerEvent) {
        let LedgerEvent::Approval { id, state, .. } = event else {
            return;
        };
        let Some(mut standing) = self.standing_approval(id).cloned() else {
            return;
        };

        let why = match state {
            ApprovalState::Waiting | ApprovalState::Used => return,
            ApprovalState::Approved => {
                // A vote is withdrawn when its voter's rights change.
                let has_voted = |one: &Approver| self.votes(id).iter().any(|v| v.name == one.name);
                standing.approvers.retain(has_voted);
                if self.could_approve(&standing, &standing.host, standing.is_host_wide) {
                    return self.put_standing(standing);
                }
                "not every approver said always"
            }
            ApprovalState::Denied => "its request was denied",
            ApprovalState::Expired | ApprovalState::Superseded => "the approved run did not start",
        };
        self.end_standing(why, |one| one.id == *id);
    }

    /// Returns the standing approval that a run cites, or that waits for its result.
    ///
    /// # Errors
    /// Fails if the cited one does not allow the run, as after a revocation.
    pub(super) fn standing_of(&self, request: &Acquire) -> Result<Option<ApprovalId>, Refusal> {
        if self.rules() < RULES_WITH_STANDING {
            return Ok(None);
        }
        if let Some(id) = &request.approval {
            return Ok(self.standing.contains_key(id).then(|| id.clone()));
        }

        let plan = &body_of(&request.entry)["plan"];
        let Ok(id) = ApprovalId::deserialize(&plan["standing_approval"]) else {
            return Ok(None);
        };
        // A run that reaches beyond its service on this host may need more approvers than the first did.
        let is_host_wide = request.scope.service().is_none();
        let allows = |(standing, host): (&Standing, &HostName)| {
            self.is_standing_on(standing, host)
                && self.could_approve(standing, host, is_host_wide)
                && standing.playbook == request.playbook
                && Some(&standing.service) == request.service.as_ref()
                && Digest::deserialize(&plan["playbook_digest"]).ok() == Some(standing.digest)
        };
        let cited = self.standing_approval(&id);
        match cited.zip(self.host_of(&request.holder)).is_some_and(allows) {
            true => Ok(Some(id)),
            false => forbidden(format!(
                "the standing approval {id} does not allow this run"
            )),
        }
    }

    /// Notes the grant that has just been made, for a run that belongs to this standing approval.
    pub(super) fn start_standing_run(&mut self, id: Option<ApprovalId>, fence: Fence) {
        // The end of the outage could no longer be credited to an earlier run that only made progress.
        let lease = self.lease(fence).cloned();
        let host = lease
            .as_ref()
            .and_then(|lease| self.host_of(&lease.holder))
            .cloned();
        self.end_standing("the approved run did not end the outage", |one| {
            let is_same =
                |l: &Lease| l.playbook == one.playbook && l.service.as_ref() == Some(&one.service);
            one.state == StandingState::Pending
                && lease.iter().any(is_same)
                && one.runs.iter().any(|run| Some(&run.host) == host.as_ref())
        });

        if let Some(id) = id
            && let Some(stored) = self.standing.get_mut(&id)
        {
            stored.open.insert(fence);
            self.touched.insert(Row::Standing(id));
        }
    }

    /// Applies the result of a run to its standing approval, if it has one.
    pub(super) fn close_standing_run(
        &mut self,
        lease: &Lease,
        (disposition, outcome): (Disposition, OutcomeStatus),
        record: &Signed,
    ) {
        let host = self.host_of(&lease.holder).cloned();
        let mut all = self.standing.values_mut();
        let Some(stored) = all.find(|one| one.open.contains(&lease.fence)) else {
            return;
        };
        stored.open.remove(&lease.fence);
        let (standing, record) = (&mut stored.standing, body_of(record));
        self.touched.insert(Row::Standing(standing.id.clone()));

        // A run that has changed nothing is no use, and no failure.
        let has_acted = disposition != Disposition::Released;
        if let Some(host) = host.clone().filter(|_| has_acted) {
            let at = Timestamp::deserialize(&record["timestamp_end"]).unwrap_or_default();
            standing.uses += u64::from(!record["decision"]["standing_approval"].is_null());
            standing.runs.retain(|run| run.host != host);
            standing.runs.push(StandingRun { host, at, outcome });
            if standing.runs.len() > limits::MAX_STANDING_RUNS {
                standing.runs.remove(0);
            }
        }

        let standing = standing.clone();
        let is_pending = standing.state == StandingState::Pending;
        if outcome == OutcomeStatus::Success {
            self.activate_standing(&standing);
        } else if !has_acted && is_pending {
            self.end_standing("the approved run changed nothing", |one| {
                one.id == standing.id
            });
        } else if has_acted && record["outcome"]["verdict"] != "progressed" {
            let place = host.map_or("a removed host".into(), |host| host.to_string());
            let why = format!("a run on {place} did not end the outage");
            self.end_standing(&why, |one| one.is_like(&standing));
        }
    }

    fn activate_standing(&mut self, standing: &Standing) {
        if standing.state != StandingState::Pending {
            return;
        }
        let is_replaced = |one: &Standing| {
            let is_same_reach = one.is_like(standing) && one.reach() == standing.reach();
            let is_same_outage = standing.terms.evidence.explains(&one.terms.evidence);
            is_same_reach && is_same_outage && one.state == StandingState::Active
        };
        self.end_standing(&format!("{} replaces it", standing.id), is_replaced);
        self.put_standing(Standing {
            state: StandingState::Active,
            ..standing.clone()
        });
    }

    /// Applies what a node has seen after a run: the end of an outage that took several steps, or a relapse.
    pub(super) fn follow_sighting(
        &mut self,
        node: &NodeId,
        (playbook, service): (&PlaybookName, Option<&ServiceName>),
        sighting: Sighting,
    ) {
        let Some(host) = self.host_of(node).cloned() else {
            return;
        };
        let is_same = |one: &Standing| (&one.playbook, Some(&one.service)) == (playbook, service);
        let has_run_there =
            |one: &Standing| is_same(one) && one.runs.iter().any(|run| run.host == host);
        match sighting {
            Sighting::Relapsed => {
                // Only the latest runs are kept, so a full list may have lost the one on this host.
                let may_have_run = |one: &&Standing| {
                    let is_full = one.runs.len() >= limits::MAX_STANDING_RUNS;
                    has_run_there(one) || is_same(one) && is_full && self.is_standing_on(one, &host)
                };
                let used = Vec::from_iter(self.standing_approvals().filter(may_have_run).cloned());
                self.end_standing(&format!("the fault returned on {host}"), |one| {
                    used.iter().any(|other| one.is_like(other))
                });
            }
            Sighting::Resolved => {
                let found = self.standing_approvals().filter(|one| has_run_there(one));
                for standing in Vec::from_iter(found.cloned()) {
                    self.activate_standing(&standing);
                }
            }
            Sighting::WentAway | Sighting::Agreed | Sighting::Disagreed => {}
        }
    }

    /// Ends the standing approval that an entry names. Repeating that changes nothing.
    pub(super) fn apply_standing_end(&mut self, entry: Signed) -> Result<Applied, Refusal> {
        self.check_sender(&entry.signer, RULES_WITH_STANDING)?;
        self.check(&entry, EntryKind::Approval)?;
        let body = body_of(&entry);
        let reason = body["reason"].as_str();
        let Some(reason) = reason.filter(|_| body["event"] == STANDING_ENDED) else {
            return bad_entry("the entry does not end a standing approval");
        };
        check::text("the reason", reason, limits::MAX_TEXT_BYTES)?;

        let Some(known) = self.standing_named_by(&body).cloned() else {
            return bad_entry("no such standing approval exists");
        };
        if known.state == StandingState::Ended {
            return Ok(Applied::nothing());
        }
        let why = match body["by"].as_str() {
            Some(by) => format!("{by} revoked it"),
            None => reason.to_owned(),
        };
        self.end_standing(&why, |one| one.id == known.id);
        Ok(self.finish(entry, Applied::nothing()))
    }

    pub(super) fn standing_named_by(&self, body: &Value) -> Option<&Standing> {
        self.standing_approval(&ApprovalId::deserialize(&body["approval"]).ok()?)
    }

    /// Ends the selected standing approvals, and forgets the oldest that have ended.
    pub(super) fn end_standing(&mut self, why: &str, is_selected: impl Fn(&Standing) -> bool) {
        let mut ended = vec![];
        for (id, Stored { standing, .. }) in &mut self.standing {
            if standing.state == StandingState::Ended {
                ended.push(id.clone());
            } else if is_selected(standing) {
                (standing.state, standing.end) = (StandingState::Ended, Some(why.to_owned()));
                self.touched.insert(Row::Standing(id.clone()));
            }
        }

        // IDs sort by time.
        for id in ended.into_iter().rev().skip(limits::MAX_ENDED_APPROVALS) {
            self.standing.remove(&id);
            self.touched.insert(Row::Standing(id));
        }
    }
}
