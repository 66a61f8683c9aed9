//! Simulates joins with the real messages, proofs and ledger, over connections that may fail at any
//! time. A member validates a request against its own replica and forwards the write to the leader.

use super::event::What;
use super::world::World;
use crate::rng::Rng;
use hale_audit::{enrolment, removal};
use hale_consensus::ledger::RULES;
use hale_membership::join::{End, Hello, JoinToken, Proven};
use hale_model::ledger::{Answer, Command, EntryKind, Replacement, Signed};
use hale_model::{Timestamp, TokenId, canonical, wire};
use serde_json::json;
use std::ops::Range;

/// The join tokens and the ranges of their use limits, which are low enough to exclude some nodes.
const TOKENS: [(&str, Range<u64>); 3] = [("tok_a", 1..6), ("tok_b", 2..9), ("tok_image", 4..20)];
/// The index of the lasting token, which may replace hosts. It exists only with churn.
const LASTING: usize = 2;
/// The range of the delay before a join request is retried.
const RETRY_DELAY_MS: Range<u64> = 2_000..15_000;
/// The initial wall clock, in milliseconds since the epoch.
const EPOCH_MS: i64 = 1_780_000_000_000;

/// A node's join credentials.
#[derive(Debug, Clone)]
pub(super) struct Invitation {
    token: JoinToken,
    pub(super) genuine: bool,
}

fn secret(index: usize) -> [u8; 32] {
    [index as u8 + 1; 32]
}

impl Invitation {
    /// Draws a token. A few nodes get a valid name with the wrong secret.
    pub(super) fn draw(n: u64, rng: &mut Rng) -> Self {
        let index = rng.within(0, LASTING as u64) as usize;
        let genuine = n == 0 || !rng.chance(80);
        let secret = if genuine { secret(index) } else { [99; 32] };
        Self {
            token: JoinToken::new(TOKENS[index].0, secret),
            genuine,
        }
    }

    /// Returns the token that the image of an autoscaled host contains.
    pub(super) fn lasting() -> Self {
        Self {
            token: JoinToken::new(TOKENS[LASTING].0, secret(LASTING)),
            genuine: true,
        }
    }
}

/// The progress of a node's join.
#[derive(Debug, Clone, Default)]
pub(super) struct Joining {
    /// The time of the next request.
    next_request_ms: u64,
    /// The pending admission command and its commit time.
    admission: Option<(u64, Command)>,
}

impl World {
    pub(super) fn wall(&self) -> i64 {
        EPOCH_MS + self.now_ms as i64
    }

    pub(super) fn write(&mut self, command: Command) -> Answer {
        self.index += 1;
        self.ledger.apply(self.index, command).answer
    }

    pub(super) fn enrol_founder(&mut self) {
        let (key, host) = (self.nodes[0].key.clone(), self.nodes[0].host.clone());
        self.write(Command::Rules { version: RULES });
        let entry = enrolment::sign(key.node_id(), &host, &key);
        self.write(Command::Enrol {
            node: key.node_id(),
            host,
            entry,
        });
        self.nodes[0].is_member = true;
        self.emit(What::Enrolled {
            node: 0,
            token: None,
        });
    }

    pub(super) fn create_tokens(&mut self) {
        let count = LASTING + usize::from(self.scenario.churn);
        for (index, (name, uses)) in TOKENS.into_iter().enumerate().take(count) {
            let uses = self.rng.within(uses.start, uses.end) as u32;
            let body = match index {
                LASTING => json!({"token": name, "hosts": ["host-*"], "may_replace": true}),
                _ => json!({"token": name}),
            };
            let body = canonical::to_bytes(&body).unwrap_or_default();
            let Ok(id) = TokenId::new(name) else { continue };
            let entry = Signed::new(EntryKind::Token, body, &self.nodes[0].key);
            self.write(Command::CreateToken {
                id,
                verifier: JoinToken::new(name, secret(index)).verifier(),
                uses,
                ttl_ms: 86_400_000,
                by: "simulated".into(),
                expires_at_ms: self.wall() + 86_400_000,
                entry,
            });
            let token = name.to_owned();
            self.emit(What::Token { token, uses });
        }
    }

    pub(super) fn step_joins(&mut self) {
        for n in 0..self.nodes.len() {
            if let Some((at_ms, command)) = self.nodes[n].joining.admission.take() {
                match at_ms <= self.now_ms && self.raft.can_write(self) {
                    true => self.admit(n, command),
                    false => self.nodes[n].joining.admission = Some((at_ms, command)),
                }
            }
            let node = &self.nodes[n];
            let is_due = node.joining.next_request_ms <= self.now_ms && !node.is_member;
            if is_due && self.is_reachable(n) {
                let pause = self.rng.within(RETRY_DELAY_MS.start, RETRY_DELAY_MS.end);
                self.nodes[n].joining.next_request_ms = self.now_ms + pause;
                self.request_join(n);
            }
        }
    }

    /// Sends a join request to a random member. The response may be lost.
    fn request_join(&mut self, n: usize) {
        let members: Vec<usize> = (0..self.nodes.len())
            .filter(|m| *m != n && self.nodes[*m].is_member && self.is_reachable(*m))
            .collect();
        let Some(member) = members.get(self.rng.within(0, members.len() as u64) as usize) else {
            return;
        };
        let (member, node) = (*member, &self.nodes[n]);
        let exported = [self.rng.bits() as u8; 32];
        let clock_ms = self.wall() + node.skew_ms;
        let (token, host) = (&node.invitation.token, node.host.clone());
        let hello = Hello::new(token, host, "1.0.0", clock_ms);
        let proof = Proven::new(&hello, &token.verifier(), End::Joiner, &exported);
        let Some(admission) = proof
            .ok()
            .and_then(|s| self.validate(member, n, &s, &exported))
        else {
            return;
        };
        // A node that is already on the roster needs no write.
        let node = &self.nodes[n];
        let is_known = self
            .ledger
            .roster()
            .any(|(id, h)| *id == node.id && *h == node.host);
        let (writes_at, is_delivered) = (
            self.now_ms + self.rng.within(0, 4_000),
            self.rng.chance(700),
        );
        match is_known {
            true => self.nodes[n].is_member = is_delivered,
            false => self.nodes[n].joining.admission = Some((writes_at, admission)),
        }
    }

    /// Validates a join request, and returns the command that admits the node.
    fn validate(
        &self,
        member: usize,
        joiner: usize,
        proof: &Proven,
        exported: &[u8; 32],
    ) -> Option<Command> {
        let hello: Hello = wire::decode(&proof.said).ok()?;
        hello.check(self.wall()).ok()?;
        let token = TokenId::new(hello.token.clone()).ok()?;
        let known = self.ledger.token(&token)?;
        if !proof.holds(&known.verifier, End::Joiner, exported) || !known.live {
            return None;
        }
        let (node, by) = (self.nodes[joiner].id, &self.nodes[member].key);
        let entry = enrolment::sign(node, &hello.host, by);
        let host = hello.host;
        let Some(old) = self.ledger.holder_of(&host).filter(|old| *old != node) else {
            return Some(Command::Admit {
                token,
                node,
                host,
                entry,
            });
        };
        if !self.is_name_free(self.index_of(&old)?) {
            return None;
        }
        // Whether the token may replace a host is left to the ledger.
        let at = Timestamp::from_millis(self.wall());
        Some(Command::Replace(Box::new(Replacement {
            token,
            node,
            removal: removal::sign(old, &host, "simulated", "replaced", at, by),
            host,
            entry,
            old,
        })))
    }

    fn admit(&mut self, n: usize, command: Command) {
        let (token, old) = match &command {
            Command::Admit { token, .. } => (token.to_string(), None),
            Command::Replace(new) => (new.token.to_string(), self.index_of(&new.old)),
            _ => return,
        };
        let old = old.filter(|old| self.ledger.is_enrolled(&self.nodes[*old].id));
        // The leader checks the old node again, and that the quorum does not need it.
        if old.is_some_and(|old| self.alive_for(old).is_some() || !self.raft.can_spare(self, old)) {
            return;
        }
        // If the response is lost, the node retries although it is already enrolled.
        if let Answer::Done { entry: Some(_) } = self.write(command) {
            if let Some(old) = old.filter(|old| !self.ledger.is_enrolled(&self.nodes[*old].id)) {
                let fault = format!("node {n} replaces node {old}");
                self.emit(What::Fault { fault });
                self.emit(What::Removed { node: old });
                self.nodes[old].is_member = false;
            }
            let token = Some(token);
            self.emit(What::Enrolled { node: n, token });
            self.nodes[n].is_member = self.rng.chance(700) && self.is_reachable(n);
        }
    }

    /// Removes a node as an operator would, unless that would lose the quorum.
    pub(super) fn remove(&mut self, n: usize) {
        let node = &self.nodes[n];
        let is_enrolled = self.ledger.is_enrolled(&node.id);
        if !is_enrolled || !self.raft.can_write(self) || !self.raft.can_spare(self, n) {
            return;
        }
        let Some(leader) = self.raft.leader else {
            return;
        };
        let by = &self.nodes[leader].key;
        let at = Timestamp::from_millis(self.wall());
        let entry = removal::sign(node.id, &node.host, "simulated", "it is gone", at, by);
        let command = Command::Remove {
            node: node.id,
            by: "simulated".into(),
            reason: "it is gone".into(),
            entry,
        };
        if let Answer::Done { entry: Some(_) } = self.write(command) {
            self.emit(What::Removed { node: n });
            // The node is unaware of its removal and tries to rejoin.
            self.nodes[n].is_member = false;
        }
    }
}
