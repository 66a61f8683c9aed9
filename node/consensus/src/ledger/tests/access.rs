//! Roles as the state machine enforces them against a node that skips or lies about its own checks.

use super::levels::environment;
use super::*;
use hale_model::Keypair;
use hale_model::access::*;
use hale_model::ledger::{Delegated, Proof};
use serde_json::{Value, json};

/// A person with a token, or the local token of the node that signs.
#[derive(Clone)]
pub(super) struct Sender {
    pub(super) actor: Actor,
    key: Option<Keypair>,
    node: u8,
}

pub(super) fn local(node: u8) -> Sender {
    Sender {
        actor: Actor::local(&host(node)),
        key: None,
        node,
    }
}

impl Sender {
    /// Returns a sender that claims the same actor but signs with `key`.
    fn with_key(&self, key: Option<Keypair>) -> Self {
        Self {
            key,
            ..self.clone()
        }
    }

    pub(super) fn entry(&self, kind: EntryKind, mut body: Value) -> Signed {
        static NONCE: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
        body["actor"] = json!(self.actor);
        body["nonce"] = NONCE
            .fetch_add(1, std::sync::atomic::Ordering::Relaxed)
            .into();
        Signed::new(
            kind,
            hale_model::canonical::to_bytes(&body).unwrap(),
            &key(self.node),
        )
    }

    fn prove(&self, ledger: &Ledger, command: Command) -> Command {
        match &self.key {
            None => command,
            Some(key) => Command::As(Box::new(
                Delegated::signed(command, key, ledger.tip().entries).unwrap(),
            )),
        }
    }

    pub(super) fn send(&self, ledger: &mut Ledger, command: Command) -> Result<(), String> {
        let command = self.prove(ledger, command);
        let answer = ledger.apply(100, command).answer;
        let copy = ledger.reopened();
        assert_eq!(copy.encode().unwrap(), ledger.encode().unwrap());
        match answer {
            Answer::Refused(refusal) => Err(refusal.to_string()),
            _ => Ok(()),
        }
    }

    fn change(&self, ledger: &mut Ledger, change: AccessChange) -> Result<(), String> {
        let entry = self.entry(EntryKind::User, json!(change));
        self.send(ledger, Command::Access { entry })
    }

    fn freeze(&self, frozen: bool) -> Command {
        let (by, entry) = (
            self.actor.name.clone(),
            self.entry(EntryKind::Freeze, json!({})),
        );
        Command::Freeze {
            frozen,
            by,
            reason: String::new(),
            entry,
        }
    }

    fn approve(&self, ledger: &mut Ledger) -> Result<(), String> {
        let (by, entry) = (
            self.actor.name.clone(),
            self.entry(EntryKind::Approval, json!({})),
        );
        self.send(
            ledger,
            Command::Answer {
                approval: approval_id(1),
                plan_digest: plan(1),
                approve: true,
                by,
                entry,
            },
        )
    }
}

fn user(name: &str, role: Role, scope: Value) -> (User, Sender) {
    let token = UserToken::from(Keypair::from_seed(Digest::of(name.as_bytes()).as_bytes()));
    let user = User {
        name: name.into(),
        role,
        scope: serde_json::from_value(scope).unwrap(),
        subject: None,
        verifier: token.verifier(),
        issued_at: Timestamp::from_millis(0),
        expires_at: None,
    };
    let sender = Sender {
        actor: user.actor(),
        key: Some(token.key().clone()),
        node: 1,
    };
    (user, sender)
}

/// Applies a change with the local token of node 0.
#[track_caller]
pub(super) fn administer(ledger: &mut Ledger, change: AccessChange) {
    local(0).change(ledger, change).unwrap();
}

pub(super) fn added(ledger: &mut Ledger, name: &str, role: Role, scope: Value) -> Sender {
    let (user, sender) = user(name, role, scope);
    administer(ledger, AccessChange::UserAdded { user });
    sender
}

/// Requests approval of a plan for the service `shop` that leases all of host 0.
fn request(ledger: &mut Ledger, requester: Option<&Sender>) {
    let shown = json!({"plan": {"service": "shop", "scope": {"host": "host-0"}}, "requester": requester.map(|r| &r.actor)});
    let plan = hale_model::canonical::to_bytes(&shown).unwrap();
    done(
        ledger,
        50,
        Command::AskApproval(Approval {
            plan,
            ..approval_request(1, 0)
        }),
    );
}

#[track_caller]
pub(super) fn refused(result: Result<(), String>, why: &str) {
    assert!(
        result.as_ref().is_err_and(|e| e.contains(why)),
        "{result:?}"
    );
}

#[test]
fn each_command_needs_its_role() {
    for role in Role::ALL {
        let mut ledger = cluster();
        let sender = added(&mut ledger, "ada", role, json!({}));
        request(&mut ledger, None);
        let user = user("bo", Role::Admin, json!({})).0;
        let results = [
            sender.send(&mut ledger, sender.freeze(true)),
            sender.approve(&mut ledger),
            sender.change(&mut ledger, AccessChange::UserAdded { user }),
        ];
        let needed = [Role::Operator, Role::Approver, Role::Admin];
        assert_eq!(
            results.map(|r| r.is_ok()),
            needed.map(|needed| role >= needed),
            "{role}"
        );
    }
}

#[test]
fn a_node_cannot_act_in_a_users_name_without_the_token() {
    let mut ledger = cluster();
    let ada = added(&mut ledger, "ada", Role::Approver, json!({}));
    let bo = added(&mut ledger, "bo", Role::Viewer, json!({}));
    request(&mut ledger, None);
    refused(ada.with_key(None).approve(&mut ledger), "misstates");
    refused(
        ada.with_key(bo.key.clone()).approve(&mut ledger),
        "misstates",
    );
    refused(
        ada.with_key(Some(key(1))).approve(&mut ledger),
        "unknown or was revoked",
    );
    let promoted = Actor {
        role: Role::Admin,
        ..bo.actor.clone()
    };
    refused(
        Sender {
            actor: promoted,
            ..bo
        }
        .approve(&mut ledger),
        "misstates",
    );
    refused(
        local(0).send(&mut ledger, answer(1, true)),
        "names no actor",
    );

    let Command::As(mut altered) = ada.prove(&ledger, ada.freeze(true)) else {
        unreachable!()
    };
    altered.command = ada.freeze(false);
    refused(
        local(1).send(&mut ledger, Command::As(altered)),
        "signature is invalid",
    );

    let slack = Sender {
        actor: Actor::slack("slack:ada".into(), "U1".into(), Role::Admin),
        key: None,
        node: 1,
    };
    let vouched = Command::As(Box::new(Delegated {
        proof: Proof::Leader,
        command: slack.freeze(true),
    }));
    assert!(!may_forward(&key(1).node_id(), &vouched));
    let session = User {
        subject: Some("id#1".into()),
        ..user("x", Role::Admin, json!({})).0
    };
    refused(
        local(1).change(&mut ledger, AccessChange::Login { user: session }),
        "only the leader",
    );
    assert_eq!(approval_state(&ledger, 1), ApprovalState::Waiting);
    assert!(ledger.frozen().is_none());
}

#[test]
fn a_signed_command_takes_effect_once_and_not_after_revocation_or_expiry() {
    let mut ledger = cluster();
    let ada = added(&mut ledger, "ada", Role::Operator, json!({}));
    let thaw = ada.prove(&ledger, ada.freeze(false));
    local(1).send(&mut ledger, thaw.clone()).unwrap();
    ada.send(&mut ledger, ada.freeze(true)).unwrap();
    local(1).send(&mut ledger, thaw.clone()).unwrap();
    assert!(ledger.frozen().is_some());
    for _ in 0..limits::MAX_APPLIED_PROOFS {
        ledger.apply(100, ada.prove(&ledger, ada.freeze(true)));
    }
    refused(local(1).send(&mut ledger, thaw), "out of date");

    let (rotated, expires_at) = (UserToken::from(key(9)), Timestamp::from_secs(10));
    let rotation = AccessChange::TokenRotated {
        name: "ada".into(),
        verifier: rotated.verifier(),
        issued_at: Timestamp::from_secs(0),
        expires_at: Some(expires_at),
    };
    administer(&mut ledger, rotation);
    refused(ada.send(&mut ledger, ada.freeze(false)), "revoked");
    let late = ada.with_key(Some(key(9))).prove(&ledger, ada.freeze(false));
    assert!(
        ledger.has_expired_proof(&late, expires_at)
            && !ledger.has_expired_proof(&late, Timestamp::from_secs(9))
    );
}

#[test]
fn a_scope_limits_what_a_role_may_approve() {
    for (scope, is_allowed) in [
        (
            json!({"services": ["shop"], "environments": ["production"], "tags": {"team": "web"}}),
            true,
        ),
        (json!({"services": ["mail"]}), false),
        (json!({"environments": ["staging"]}), false),
        (json!({"tags": {"team": "data"}}), false),
    ] {
        let (mut ledger, node) = (cluster(), key(0).node_id());
        done(&mut ledger, 10, environment(0, "production"));
        done(
            &mut ledger,
            11,
            Command::Tags {
                node,
                tags: [("team".into(), "web".into())].into(),
            },
        );
        let ada = added(&mut ledger, "ada", Role::Admin, scope.clone());
        request(&mut ledger, None);
        assert_eq!(ada.approve(&mut ledger).is_ok(), is_allowed, "{scope}");
        refused(
            ada.send(&mut ledger, ada.freeze(true)),
            "this concerns the whole cluster",
        );
    }
}

#[test]
fn a_policy_needs_different_people_other_than_the_requester() {
    let mut ledger = cluster();
    let [ada, bo, cy, di] =
        ["ada", "bo", "cy", "di"].map(|name| added(&mut ledger, name, Role::Approver, json!({})));
    let policy = Policy {
        name: "two".into(),
        scope: Selector::default(),
        approvers: 2,
        exclude_requester: true,
    };
    administer(&mut ledger, AccessChange::PolicySet { policy });
    request(&mut ledger, Some(&ada));
    refused(ada.approve(&mut ledger), "someone else");
    refused(local(2).approve(&mut ledger), "not a person");
    bo.approve(&mut ledger).unwrap();
    refused(bo.approve(&mut ledger), "already approved");
    administer(&mut ledger, AccessChange::UserRemoved { name: "bo".into() });
    cy.approve(&mut ledger).unwrap();
    assert_eq!(approval_state(&ledger, 1), ApprovalState::Waiting);
    di.approve(&mut ledger).unwrap();
    let approval = ledger.approval(&approval_id(1)).unwrap();
    assert_eq!(
        (approval.state, approval.answered_by.as_deref()),
        (ApprovalState::Approved, Some("cy, di"))
    );
}

#[test]
fn a_confined_local_token_reaches_only_its_host_and_an_admin_always_remains() {
    let mut ledger = cluster();
    let confine = || AccessChange::LocalTokenScope {
        scope: LocalTokenScope::OwnHost,
    };
    refused(
        local(0).change(&mut ledger, confine()),
        "first add an admin",
    );
    let ada = added(&mut ledger, "ada", Role::Admin, json!({}));
    administer(&mut ledger, confine());
    request(&mut ledger, None);
    refused(local(1).approve(&mut ledger), "limited to host host-1");
    refused(
        local(0).send(&mut ledger, local(0).freeze(true)),
        "the whole cluster",
    );
    refused(local(0).send(&mut ledger, freeze(true)), "names no actor");
    local(0).approve(&mut ledger).unwrap();
    refused(
        ada.change(
            &mut ledger,
            AccessChange::UserRemoved { name: "ada".into() },
        ),
        "last admin",
    );

    done(&mut ledger, 200, recovered(0, Cause::QuorumLost, &[1]));
    local(0).send(&mut ledger, local(0).freeze(true)).unwrap();
    refused(
        local(2).send(&mut ledger, local(2).freeze(false)),
        "the whole cluster",
    );
}

#[test]
fn silences_and_acknowledgments_need_an_operator_of_every_affected_host() {
    use crate::ledger::outbox::tests::{notice, silence};
    use hale_model::notify::{NoticeKind, OutboxChange, Silence};
    let both = json!({"hosts": ["host-0", "host-1"]});
    for (role, scope, expected) in [
        (Role::Viewer, json!({}), [false; 3]),
        (Role::Operator, json!({}), [true; 3]),
        (Role::Operator, both, [true, true, false]),
        (
            Role::Operator,
            json!({"hosts": ["host-0"]}),
            [false, true, false],
        ),
    ] {
        let mut ledger = cluster();
        let sender = added(&mut ledger, "ada", role, scope);
        for host in [0, 1] {
            let raised = notice(NoticeKind::Raised, host, 1).into();
            ledger.apply(50, notifications::change(0, OutboxChange::Submit(raised)));
        }
        let alert = ledger.outbox().alerts().next().unwrap().id.clone();
        let of = |host| {
            Some(Silence {
                host,
                ..silence(100)
            })
        };
        let allowed = [
            ("acknowledge", alert.as_str(), None),
            ("silence", "sil_1", of(Some(host(0)))),
            ("silence", "sil_1", of(None)),
        ]
        .map(|(action, id, silence)| {
            let body = json!({"schema": "", "action": action, "id": id, "title": "", "by": "ada",
                "reason": "", "at": Timestamp::from_secs(1), "silence": silence});
            let entry = sender.entry(EntryKind::Notification, body);
            sender
                .send(&mut ledger, Command::Notification { entry })
                .is_ok()
        });
        assert_eq!(allowed, expected, "{role}");
    }
}

#[test]
fn a_requester_cannot_hand_a_host_wide_plan_to_the_approver_of_one_service() {
    let mut ledger = cluster();
    let ada = added(&mut ledger, "ada", Role::Operator, json!({}));
    let bo = added(
        &mut ledger,
        "bo",
        Role::Approver,
        json!({"services": ["shop"]}),
    );
    request(&mut ledger, Some(&ada));
    refused(bo.approve(&mut ledger), "this concerns host host-0");
}

#[test]
fn a_proposal_needs_another_identity_even_without_a_policy() {
    let mut ledger = cluster();
    let ada = added(&mut ledger, "ada", Role::Admin, json!({}));
    let bo = added(&mut ledger, "bo", Role::Approver, json!({}));
    let shown = json!({"plan": {"proposed": {"by": "ada"}}, "requester": ada.actor});
    let proposal = Approval {
        plan: hale_model::canonical::to_bytes(&shown).unwrap(),
        ..approval_request(1, 0)
    };
    done(&mut ledger, 50, Command::AskApproval(proposal));
    refused(ada.approve(&mut ledger), "someone else must approve");
    assert_eq!(ledger.pending_proposals(), 1);
    bo.approve(&mut ledger).unwrap();
    assert_eq!(ledger.pending_proposals(), 0);
}

#[test]
fn no_user_becomes_a_proposer_before_every_node_knows_the_role() {
    let mut ledger = founded();
    let version = RULES_WITH_PROPOSALS - 1;
    ledger.apply(8, Command::Rules { version });
    added(&mut ledger, "ada", Role::Viewer, json!({}));
    let (user, _) = user("bot", Role::Proposer, json!({}));
    let promotion = AccessChange::RoleChanged {
        name: "ada".into(),
        role: Role::Proposer,
        scope: Selector::default(),
    };
    for change in [AccessChange::UserAdded { user }, promotion] {
        refused(local(0).change(&mut ledger, change), "every node must run");
    }
}
