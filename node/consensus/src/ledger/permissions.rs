//! Enforces roles in the state machine, so that a node cannot act in a person's name or beyond its
//! own rights, whatever its API checks.

use super::access_state::AccessRow;
use super::{Applied, Ledger, RULES_WITH_USERS, limits};
use hale_model::access::{
    AccessChange, Actor, Caller, HostLabels, LocalTokenScope, Method, Role, Selector, role_refusal,
    scope_refusal, verifier_of,
};
use hale_model::ledger::{Answer, Command, Delegated, EntryKind, Proof, Refusal, Signed};
use hale_model::signal::{SignalChange, Upstream};
use hale_model::{Digest, HostName, NodeId, ServiceName, Timestamp};
use serde::Deserialize;
use serde_json::Value;

/// The authorization that a command requires.
enum Requirement {
    /// A role on a target. No host means all hosts, and no service means the whole host.
    Role(Role, Option<HostName>, Option<ServiceName>),
    /// A role on a service of each of these hosts.
    Hosts(Role, Vec<HostName>, Option<ServiceName>),
    /// Any identity.
    Anyone,
    /// The token with this hash.
    Token(Digest),
    /// The leader's attestation.
    Leader,
}

pub(super) fn forbidden<T>(why: impl Into<String>) -> Result<T, Refusal> {
    Err(Refusal::Forbidden(why.into()))
}

/// Returns the actor that an entry names.
pub(super) fn actor_of(entry: &Signed) -> Option<Actor> {
    let body: Value = serde_json::from_slice(&entry.body).ok()?;
    Actor::deserialize(body.get("actor")?).ok()
}

impl Ledger {
    /// Returns a command's requirement, or `None` if nodes propose it automatically.
    fn requirement(&self, command: &Command, body: &Value) -> Option<Requirement> {
        let cluster = |role| Requirement::Role(role, None, None);
        let stated_target = |role| {
            let host = Deserialize::deserialize(&body["host"]).unwrap_or_default();
            Requirement::Role(
                role,
                host,
                Deserialize::deserialize(&body["service"]).unwrap_or_default(),
            )
        };
        Some(match command {
            Command::Answer { approval, .. } => match self.approval(approval) {
                Some(known) => {
                    let (host, service) = self.target_of(known);
                    Requirement::Role(Role::Approver, Some(host.clone()), service)
                }
                None => cluster(Role::Approver),
            },
            Command::Notification { .. } => match self.notification_target(body) {
                (hosts, service) if hosts.is_empty() => {
                    Requirement::Role(Role::Operator, None, service)
                }
                (hosts, service) => Requirement::Hosts(Role::Operator, hosts, service),
            },
            // A node ends one by itself after a relapse.
            Command::EndStanding { .. } if !body["by"].is_null() => {
                match self.standing_named_by(body) {
                    Some(known) => {
                        let (host, service) = (known.host.clone(), known.service.clone());
                        Requirement::Role(Role::Operator, Some(host), Some(service))
                    }
                    None => cluster(Role::Operator),
                }
            }
            Command::Freeze { .. } => cluster(Role::Operator),
            Command::Maintenance { .. } => stated_target(Role::Operator),
            Command::Note { .. } if !body["closed"].is_null() => stated_target(Role::Operator),
            Command::Remove { node, .. } => {
                Requirement::Role(Role::Admin, self.roster.get(node).cloned(), None)
            }
            Command::CreateToken { .. }
            | Command::RevokeToken { .. }
            | Command::Publish { .. }
            | Command::SetBudget { .. }
            | Command::DropBudget { .. } => cluster(Role::Admin),
            Command::Access { entry } if entry.kind == EntryKind::Access => Requirement::Anyone,
            Command::Access { .. } => match AccessChange::deserialize(body) {
                Ok(AccessChange::Login { .. }) => Requirement::Leader,
                Ok(AccessChange::Logout { verifier }) => Requirement::Token(verifier),
                _ => cluster(Role::Admin),
            },
            _ => return None,
        })
    }

    /// Returns whether a scope includes a target; see [`Selector::covers`].
    pub fn covers(
        &self,
        scope: &Selector,
        host: Option<&HostName>,
        service: Option<&ServiceName>,
    ) -> bool {
        let labels = |name| {
            let node = self.node_of(name);
            HostLabels {
                name,
                environment: node.and_then(|node| self.environment(node)),
                tags: node.and_then(|node| self.tags(node)),
            }
        };
        scope.is_everything() || scope.covers(host.map(labels), service)
    }

    /// Returns the holder of a member's local token.
    pub fn local_caller(&self, node: &NodeId) -> Option<Caller> {
        let reach = match self.access.confinement {
            Some(confinement) if confinement.except != Some(*node) => LocalTokenScope::OwnHost,
            _ => LocalTokenScope::Cluster,
        };
        Some(Caller::local(self.roster.get(node)?, reach))
    }

    /// Returns whether a command was signed by a token that has expired. The state machine has no
    /// clock, so the leader checks this before it writes.
    pub fn has_expired_proof(&self, command: &Command, now: Timestamp) -> bool {
        let Command::As(delegated) = command else {
            return false;
        };
        let Proof::Token { key, .. } = &delegated.proof else {
            return false;
        };
        self.user(&verifier_of(key))
            .is_some_and(|user| user.is_expired(now))
    }

    pub(super) fn apply_delegated(
        &mut self,
        index: u64,
        delegated: Delegated,
    ) -> Result<Applied, Refusal> {
        self.check_rules(RULES_WITH_USERS)?;
        let Delegated { proof, command } = delegated;
        let Proof::Token {
            key,
            log_size,
            signature,
        } = &proof
        else {
            self.authorize(&command, Some(&proof))?;
            return self.execute(index, command);
        };
        let bytes = Delegated::signing_bytes(&command, *log_size);
        if !bytes.is_ok_and(|bytes| key.verify_strictly(&bytes, signature).is_ok()) {
            return forbidden("the token's signature is invalid");
        }
        let id = (*log_size, Digest::of(signature.as_bytes()));
        let applied = &self.access.applied;
        if let Some(answer) = applied.get(&id) {
            return Ok(Applied::done(answer.clone()));
        }
        let is_forgotten = applied.len() >= limits::MAX_APPLIED_PROOFS
            && applied.keys().next().is_some_and(|oldest| id.0 < oldest.0);
        if is_forgotten || *log_size > self.head.entries {
            return Err(Refusal::Conflict(
                "the request is out of date; send it again".into(),
            ));
        }
        self.authorize(&command, Some(&proof))?;
        let result = self.execute(index, command);
        let applied = result.unwrap_or_else(|refusal| Applied::done(Answer::Refused(refusal)));
        self.access.applied.insert(id, applied.answer.clone());
        self.touch(AccessRow::Applied(id.0, id.1));
        if self.access.applied.len() > limits::MAX_APPLIED_PROOFS
            && let Some(((size, hash), _)) = self.access.applied.pop_first()
        {
            self.touch(AccessRow::Applied(size, hash));
        }
        Ok(applied)
    }

    /// Checks that a command's entry names its real actor, who has the right to it. Without a proof,
    /// the actor is the local token of the entry's signer.
    pub(super) fn authorize(
        &self,
        command: &Command,
        proof: Option<&Proof>,
    ) -> Result<(), Refusal> {
        if let Command::Signals { node, change } = command
            && let SignalChange::Store { upstream, .. } = change
            && *upstream == Upstream::Alertmanager
        {
            return self.authorize_alerts(node, proof);
        }
        let by_node = || match proof {
            None => Ok(()),
            Some(_) => forbidden("this command cannot be sent on behalf of a person"),
        };
        // Most entries are of runs, and are not worth parsing here.
        let is_relevant = |entry: &&Signed| {
            self.rules() >= RULES_WITH_USERS
                && !matches!(
                    command,
                    Command::Append { .. } | Command::Close { .. } | Command::Acquire(_)
                )
                && self.is_enrolled(&entry.signer)
        };
        // A command from a node that is not a member fails its own checks.
        let Some(entry) = command.entry().filter(is_relevant) else {
            return by_node();
        };
        let body: Value = serde_json::from_slice(&entry.body).unwrap_or_default();
        let Some(requirement) = self.requirement(command, &body) else {
            return by_node();
        };
        let Ok(stated) = Actor::deserialize(&body["actor"]) else {
            // Such an entry was signed before these rules, when there was nothing to enforce.
            let access = &self.access;
            return match proof.is_none()
                && body.get("actor").is_none()
                && access.users.is_empty()
                && access.policies.is_empty()
            {
                true => Ok(()),
                false => forbidden("the entry names no actor; upgrade the node that signed it"),
            };
        };
        let caller = self.authenticate(entry, &stated, proof)?;
        if !names_only(&caller.actor, &stated, command, &body) {
            return forbidden(format!(
                "the entry misstates the identity or role of {}",
                caller.actor.name
            ));
        }

        // A standing approval reaches as far as the scope that its answer states.
        if self.rules() >= super::RULES_WITH_STANDING
            && !caller.scope.is_everything()
            && super::standing::stated_scope(&body).is_some_and(|scope| scope != caller.scope)
        {
            let name = &caller.actor.name;
            return forbidden(format!("the entry misstates the scope of {name}"));
        }
        match (requirement, proof) {
            (Requirement::Role(role, ..) | Requirement::Hosts(role, ..), _)
                if caller.actor.role < role =>
            {
                forbidden(role_refusal(&caller.actor, role))
            }
            (Requirement::Hosts(_, hosts, service), _) => {
                let (scope, service) = (&caller.scope, service.as_ref());
                match hosts
                    .iter()
                    .find(|host| !self.covers(scope, Some(host), service))
                {
                    None => Ok(()),
                    host => forbidden(scope_refusal(&caller.actor, scope, host, service)),
                }
            }
            (Requirement::Role(_, host, service), _) => {
                let (host, service) = (host.as_ref(), service.as_ref());
                match self.covers(&caller.scope, host, service) {
                    true => Ok(()),
                    false => forbidden(scope_refusal(&caller.actor, &caller.scope, host, service)),
                }
            }
            (Requirement::Anyone, _) | (Requirement::Leader, Some(Proof::Leader)) => Ok(()),
            (Requirement::Token(own), Some(Proof::Token { key, .. }))
                if verifier_of(key) == own =>
            {
                Ok(())
            }
            (Requirement::Leader, _) => forbidden("only the leader can start a session"),
            (Requirement::Token(_), _) => {
                forbidden("a session can only be ended with its own token")
            }
        }
    }

    /// An alert can start a run on any host, so it needs an operator of the whole cluster.
    fn authorize_alerts(&self, node: &NodeId, proof: Option<&Proof>) -> Result<(), Refusal> {
        let caller = match proof {
            None => self.local_caller(node),
            Some(Proof::Token { key, .. }) => {
                let user = self.user(&verifier_of(key));
                user.map(|user| Caller::user(user, None))
            }
            Some(Proof::Leader) => None,
        };
        match caller {
            None => forbidden("the token is unknown or was revoked"),
            Some(c) if c.actor.role < Role::Operator => {
                forbidden(role_refusal(&c.actor, Role::Operator))
            }
            Some(c) if !c.scope.is_everything() => {
                forbidden(scope_refusal(&c.actor, &c.scope, None, None))
            }
            Some(_) => Ok(()),
        }
    }

    fn authenticate(
        &self,
        entry: &Signed,
        stated: &Actor,
        proof: Option<&Proof>,
    ) -> Result<Caller, Refusal> {
        match proof {
            None => self
                .local_caller(&entry.signer)
                .ok_or(Refusal::UnknownNode(entry.signer)),
            Some(Proof::Token { key, .. }) => match self.user(&verifier_of(key)) {
                Some(user) => Ok(Caller::user(user, None)),
                None => forbidden("the token is unknown or was revoked"),
            },
            Some(Proof::Leader)
                if matches!(stated.method, Method::Oidc | Method::Slack)
                    && stated.name.len() <= limits::MAX_BY_BYTES =>
            {
                Ok(Caller::vouched(stated.clone()))
            }
            Some(Proof::Leader) => forbidden("the leader can only vouch for OIDC and Slack users"),
        }
    }
}

/// Returns whether a command and its entry state no other identity than the actor's.
fn names_only(actor: &Actor, stated: &Actor, command: &Command, body: &Value) -> bool {
    let in_body = ["/ended/by", "/closed/by", "/by"]
        .iter()
        .find_map(|path| body.pointer(path));
    let in_command = match command {
        Command::Answer { by, .. }
        | Command::Freeze { by, .. }
        | Command::CreateToken { by, .. } => by,
        _ => &actor.name,
    };
    (&stated.name, stated.role, stated.method, &stated.subject)
        == (&actor.name, actor.role, actor.method, &actor.subject)
        && in_body.is_none_or(|by| *by == *actor.name)
        && *in_command == actor.name
        && stated
            .claimed_name
            .as_ref()
            .is_none_or(|name| name.len() <= limits::MAX_BY_BYTES)
}
