//! Describes an entry in one line of a report.

use super::Reference;
use hale_model::access::{AccessEvent, Actor, Method};
use hale_model::chain::Entry;
use hale_model::execution::Mode;
use hale_model::ledger::EntryKind;
use serde::Deserialize;
use serde_json::Value;

/// The longest summary, in characters.
const MAX_SUMMARY_CHARS: usize = 240;

/// Returns the name of the operator who caused an entry.
pub(super) fn operator(body: &Value) -> Option<&str> {
    ["/ended/by", "/closed/by", "/by", "/mode/by"]
        .iter()
        .find_map(|p| body.pointer(p))?
        .as_str()
}

/// Returns whether an entry records a request that Hale refused.
pub(super) fn is_refusal(kind: EntryKind, body: &Value) -> bool {
    kind == EntryKind::Access
        && matches!(
            AccessEvent::deserialize(body),
            Ok(AccessEvent::Refused { .. })
        )
}

/// Returns whether an entry records an action of someone whom Hale did not authenticate as a person.
pub(super) fn has_unverified_name(kind: EntryKind, body: &Value) -> bool {
    // The responses that approved a run have entries of their own.
    let is_approved_run = kind == EntryKind::Intent
        && matches!(Mode::deserialize(&body["mode"]), Ok(Mode::Approved { .. }));
    let is_person = Actor::deserialize(&body["actor"]).is_ok_and(|a| a.method != Method::Local);
    operator(body).is_some() && !is_person && !is_approved_run && !is_refusal(kind, body)
}

pub(super) fn reference(entry: &Entry) -> Reference {
    let body: Value = serde_json::from_slice(&entry.body).unwrap_or_default();
    let hosts = ["/incident_context/host", "/plan/host", "/host"];
    let host = hosts.iter().find_map(|p| body.pointer(p)?.as_str());
    let mut summary = action(entry.kind, &body);
    if let Some(name) = operator(&body) {
        summary.push_str(&format!(", by {name}"));
    }
    if let Some(name) = body["actor"]["claimed_name"].as_str() {
        summary.push_str(&format!(" (claimed name: {name})"));
    }
    let printable = |text: &str| {
        let shown = text.chars().map(|c| if c.is_control() { ' ' } else { c });
        shown.take(MAX_SUMMARY_CHARS).collect()
    };
    Reference {
        index: entry.index,
        kind: entry.kind,
        at: crate::log::time_of(&body),
        host: host.map(printable),
        summary: printable(&summary),
        hash: entry.hash(),
        changes: Vec::deserialize(&body["incident_context"]["changes"]).unwrap_or_default(),
    }
}

impl Reference {
    /// Returns the summary and the changes in one line, for formats that have no place for diffs.
    pub(super) fn line(&self) -> String {
        let changes = self.changes.iter().map(|change| change.headline());
        let line = changes.fold(self.summary.clone(), |line, change| {
            line + ". Change: " + &change
        });
        line.replace(char::is_control, " ")
    }
}

fn action(kind: EntryKind, body: &Value) -> String {
    let text = |pointer: &str| {
        body.pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_default()
    };
    let has = |name: &str| body.get(name).is_some_and(|value| !value.is_null());
    let choose = |holds: bool, yes: &str, no: &str| if holds { yes } else { no }.to_owned();
    let under = |pointer: &str| match text(pointer) {
        "" => String::new(),
        id => format!(" under the standing approval {id}"),
    };
    match kind {
        EntryKind::Enrolment => "Node enrolled".into(),
        EntryKind::Removal => format!("Node removed ({})", text("/reason")),
        EntryKind::Intent => format!(
            "Started {} for {}{}",
            text("/plan/playbook"),
            text("/plan/incident"),
            under("/plan/standing_approval")
        ),
        EntryKind::Record if !has("outcome") => format!("Abandoned {}", text("/playbook")),
        EntryKind::Record => {
            let playbook = has("execution_id")
                .then(|| format!(" with {}", text("/decision/playbook_selected")));
            let status = match text("/outcome/verdict") {
                "progressed" => "progressed",
                _ => text("/outcome/status"),
            };
            let title = text("/incident_context/title");
            let standing = under("/decision/standing_approval");
            format!(
                "Outcome {status}{}{standing}: {title}",
                playbook.unwrap_or_default()
            )
        }
        EntryKind::Approval if has("plan") => format!(
            "Requested {} for {}",
            text("/approval"),
            text("/plan/playbook")
        ),
        EntryKind::Approval if has("always") => {
            format!("Approved {} as a standing approval", text("/approval"))
        }
        EntryKind::Approval if text("/event") == hale_model::ledger::STANDING_ENDED => format!(
            "Ended the standing approval {} ({})",
            text("/approval"),
            text("/reason")
        ),
        EntryKind::Approval => match body["approve"].as_bool() {
            Some(approve) => format!(
                "{} {}",
                choose(approve, "Approved", "Denied"),
                text("/approval")
            ),
            None => format!(
                "Closed {} as {}{}",
                text("/approval"),
                text("/state"),
                text("/event")
            ),
        },
        EntryKind::Freeze => choose(
            body["frozen"] == true,
            "Remediation paused",
            "Remediation resumed",
        ),
        EntryKind::Token => choose(has("uses"), "Join token created", "Join token revoked"),
        EntryKind::Budget => format!(
            "Budget {}{} {}",
            text("/budget/name"),
            text("/name"),
            choose(has("budget"), "set", "removed")
        ),
        EntryKind::Recovery => format!("Log continued from one copy ({})", text("/cause")),
        EntryKind::Level => format!(
            "Autonomy of {} changed from {} to {}",
            text("/playbook"),
            text("/from"),
            text("/to")
        ),
        EntryKind::Note => format!(
            "Problem record {}: {}",
            choose(has("closed"), "closed", "opened"),
            text("/title")
        ),
        EntryKind::Maintenance => format!(
            "Maintenance {} ({})",
            choose(has("ended"), "ended", "started"),
            text("/reason")
        ),
        EntryKind::Notification => {
            let verb = match text("/action") {
                "silence" => "Silenced",
                "unsilence" => "Ended the silence of",
                "resolve" => "Resolved the alert",
                _ => "Acknowledged the alert",
            };
            format!("{verb} {}", text("/title"))
        }
        EntryKind::Voters => {
            let voters = body["voters"].as_array().into_iter().flatten();
            let hosts: Vec<_> = voters.filter_map(|voter| voter["host"].as_str()).collect();
            format!("Voters proposed: {}", hosts.join(", "))
        }
        EntryKind::Playbooks => match body["reverts_to"].as_u64() {
            Some(earlier) => format!(
                "Playbooks reverted to version {earlier} ({})",
                text("/reason")
            ),
            None => format!(
                "Playbooks published as version {} ({})",
                body["version"].as_u64().unwrap_or(0),
                text("/reason")
            ),
        },
        EntryKind::Deploy => format!(
            "Deploy {} of {}: {}",
            text("/id"),
            text("/service"),
            text("/state").replace('_', " ")
        ),
        EntryKind::Handover => "The proposed voters took over".into(),
        EntryKind::User | EntryKind::Access => {
            let details = [
                "/user/name",
                "/user/role",
                "/name",
                "/role",
                "/policy/name",
                "/scope",
                "/request",
            ];
            let details: Vec<_> = details
                .map(text)
                .into_iter()
                .filter(|t| !t.is_empty())
                .collect();
            format!(
                "Access: {} {}",
                text("/event").replace('_', " "),
                details.join(" ")
            )
        }
    }
}
