//! The commands that a peer may forward to the leader.

use super::*;
use hale_model::ledger::BudgetLimit;
use hale_model::notify::{NotificationAction, OutboxChange};

/// The peer that may forward a command.
enum Sender {
    LeaderOnly,
    /// The command's signer, holder or subject.
    Owner,
}

fn allowed_sender(command: &Command) -> (&'static str, Sender) {
    match command {
        Command::As(_) => ("as", Sender::Owner),
        Command::Access { .. } => ("access", Sender::Owner),
        Command::Tags { .. } => ("tags", Sender::Owner),
        Command::Enrol { .. } => ("enrol", Sender::LeaderOnly),
        Command::Acquire(_) => ("acquire", Sender::Owner),
        Command::Renew { .. } => ("renew", Sender::Owner),
        Command::Expire { .. } => ("expire", Sender::LeaderOnly),
        Command::Close { .. } => ("close", Sender::Owner),
        Command::Append { .. } => ("append", Sender::Owner),
        Command::AskApproval(_) => ("ask", Sender::Owner),
        Command::Answer { .. } => ("answer", Sender::Owner),
        Command::CloseApproval { .. } => ("close approval", Sender::Owner),
        Command::Freeze { .. } => ("freeze", Sender::Owner),
        Command::CreateToken { .. } => ("create token", Sender::Owner),
        Command::RevokeToken { .. } => ("revoke token", Sender::Owner),
        Command::ExpireToken { .. } => ("expire token", Sender::LeaderOnly),
        Command::Admit { .. } => ("admit", Sender::Owner),
        Command::Replace(_) => ("replace", Sender::Owner),
        Command::Remove { .. } => ("remove", Sender::Owner),
        Command::ExpireWait { .. } => ("expire wait", Sender::LeaderOnly),
        Command::SetBudget { .. } => ("set budget", Sender::Owner),
        Command::DropBudget { .. } => ("drop budget", Sender::Owner),
        Command::Services { .. } => ("services", Sender::Owner),
        Command::Refill { .. } => ("refill", Sender::LeaderOnly),
        Command::Rules { .. } => ("rules", Sender::LeaderOnly),
        Command::Recovered { .. } => ("recovered", Sender::LeaderOnly),
        Command::Editions { .. } => ("editions", Sender::Owner),
        Command::Seen { .. } => ("seen", Sender::Owner),
        Command::Look(_) => ("look", Sender::Owner),
        Command::EndLook { .. } => ("end look", Sender::Owner),
        Command::ExpireLook { .. } => ("expire look", Sender::LeaderOnly),
        Command::Environment { .. } => ("environment", Sender::Owner),
        Command::SetLevel { .. } => ("set level", Sender::Owner),
        Command::Note { .. } => ("note", Sender::Owner),
        Command::Maintenance { .. } => ("maintenance", Sender::Owner),
        Command::Deploy { .. } => ("deploy", Sender::Owner),
        Command::EndStanding { .. } => ("end standing", Sender::Owner),
        Command::Learn { .. } => ("learn", Sender::Owner),
        Command::Outbox { .. } => ("outbox", Sender::Owner),
        Command::Notification { .. } => ("notification", Sender::Owner),
        Command::Publish { .. } => ("publish", Sender::Owner),
        Command::FleetIncident(_) => ("fleet incident", Sender::LeaderOnly),
        Command::PlannedStop { .. } => ("planned stop", Sender::Owner),
        Command::Signals { .. } => ("signals", Sender::Owner),
        Command::Trial { .. } => ("trial", Sender::Owner),
        Command::Participation { .. } => ("participation", Sender::Owner),
        Command::ExpireHost { .. } => ("expire host", Sender::LeaderOnly),
        Command::Voters { .. } => ("voters", Sender::LeaderOnly),
        Command::Handover { .. } => ("handover", Sender::LeaderOnly),
        Command::Checkpoint { .. } => ("checkpoint", Sender::LeaderOnly),
        Command::Archived { .. } => ("archived", Sender::Owner),
    }
}
const VARIANTS: usize = 51;

/// Returns one command of each kind, from node 0.
fn all() -> Vec<Command> {
    let id = roster::token_id(1);
    let token = || signed(EntryKind::Token, 0, "token");
    let mut all = golden::commands();
    all.extend([
        Command::Voters { entry: token() },
        Command::Deploy { entry: token() },
        standing::end(&access::local(0)),
        standing::learn(0, 1, "hung"),
        Command::Handover { entry: token() },
        Command::Checkpoint {
            note: String::new(),
        },
        audit::archived(0, 0, 1),
        roster::create(1, 1),
        roster::revoke(1),
        Command::ExpireToken { id },
        Command::FleetIncident(fleet::down(1)),
        Command::PlannedStop {
            node: key(0).node_id(),
            is_stopped: true,
        },
        Command::Trial {
            node: key(0).node_id(),
            fence: Fence(1),
            verdict: hale_model::ledger::TrialVerdict::Lost,
        },
        roster::admit(1, 5),
        Command::Replace(Box::new(replacements::replacement(1, 5, 2))),
        remove(2, 0),
        participation::ephemeral(key(0).node_id()),
        participation::expire(key(2).node_id(), &host(2)),
        Command::ExpireWait {
            execution: ExecutionId::new("exe_1").unwrap(),
            generation: 1,
        },
        budgets::set("web", None, BudgetLimit::AtMost(1)),
        budgets::drop_budget("web"),
        budgets::set_services(0, &[]),
        Command::Refill {
            budget: "web".into(),
            fence: Fence(1),
        },
        Command::Rules { version: RULES },
        Command::As(Box::new(
            hale_model::ledger::Delegated::signed(freeze(true), &key(9), 0).unwrap(),
        )),
        Command::Access {
            entry: signed(EntryKind::User, 0, "user"),
        },
        Command::Tags {
            node: key(0).node_id(),
            tags: Default::default(),
        },
        recovered(0, Cause::QuorumLost, &[1]),
        record::version(0, 1),
        record::seen(Sighting::WentAway),
        Command::Look(shared_leases::request(0, 0, 1)),
        shared_leases::end(1, 0),
        Command::ExpireLook { fence: Fence(1) },
        signals::claim(0, 0),
        levels::environment(0, "staging"),
        levels::set(0, &levels::promotion()),
        publications::publish(1, &["a"]),
        notes::command(0, &notes::open(0, 0)),
        maintenance::set(0, &maintenance::window(1)),
        notifications::change(0, OutboxChange::Receivers([].into())),
        notifications::entry(NotificationAction::Silence, "sil_1"),
    ]);
    all
}

#[test]
fn a_peer_may_forward_only_its_own_commands() {
    let mut seen = BTreeSet::new();
    for command in all() {
        let (name, allowed_sender) = allowed_sender(&command);
        seen.insert(name);
        let own = matches!(allowed_sender, Sender::Owner);
        assert_eq!(may_forward(&key(0).node_id(), &command), own, "{name}");
        assert!(!may_forward(&key(1).node_id(), &command), "{name}");
    }
    assert_eq!(seen.len(), VARIANTS);
}

#[test]
fn a_lease_cannot_be_requested_for_another_node() {
    let request = Acquire {
        holder: key(1).node_id(),
        ..acquire(0, 0, 1, None)
    };
    for n in 0..2 {
        assert!(!may_forward(
            &key(n).node_id(),
            &Command::Acquire(request.clone())
        ));
    }
}

#[test]
fn a_member_may_report_another_nodes_abandoned_grant() {
    let entry = signed(EntryKind::Record, 0, "abandoned");
    let report = report_abandoned(Fence(1), key(1).node_id(), entry);
    assert!(may_forward(&key(0).node_id(), &report));
    assert!(!may_forward(&key(1).node_id(), &report));
}
