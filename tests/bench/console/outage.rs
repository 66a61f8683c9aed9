//! An outage for the browser tests: the first simulated host's database fails, and its dependents
//! report to the ledger as real nodes do.

use crate::history::{Incident, now};
use crate::host::Host;
use hale_model::briefing::{Briefing, NextStep, headline};
use hale_model::ledger::Command;
use hale_model::notify::{AlertRoot, Detail, Notice, NoticeKind, OutboxChange};
use hale_model::{Severity, Urgency};

/// Returns the notice of an incident, which depends on `root` if there is one.
pub(crate) fn notice(host: &Host, incident: &Incident, root: Option<&Notice>) -> Notice {
    let (scenario, service) = (
        incident.scenario(),
        incident.scenario().service.parse().ok(),
    );
    let briefing = Briefing {
        headline: headline(scenario.title, service.as_ref(), &host.name),
        cause: vec!["import.service holds 470 (94 %) of the 500 connections".into()],
        action: "knows no fix that applies".into(),
        next: vec![NextStep::why(&incident.id)],
        ..Briefing::default()
    };
    Notice {
        id: incident.digest(),
        kind: NoticeKind::Raised,
        key: scenario.service.into(),
        at: now(),
        severity: Severity::Critical,
        host: host.name.clone(),
        environment: "production".into(),
        service,
        tags: Default::default(),
        incident: Some(incident.id.clone()),
        title: briefing.headline.clone(),
        text: briefing.text(),
        details: String::new(),
        next: String::new(),
        receivers: vec![],
        detail: Detail {
            urgency: Urgency::Page,
            is_quiet: root.is_some(),
            root: root.map(|root| AlertRoot {
                key: root.key.clone(),
                host: Some(root.host.clone()),
                service: root.service.clone(),
                incident: root.incident.clone(),
                title: root.title.clone(),
            }),
            briefing: Some(briefing),
            ..Detail::default()
        },
    }
}

pub(crate) fn submit(host: &Host, notice: Notice) -> Command {
    Command::Outbox {
        node: host.key.node_id(),
        change: OutboxChange::SubmitDetailed(Box::new(notice)),
    }
}
