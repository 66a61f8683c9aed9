//! The briefings of notices that have no incident at hand.

use hale_model::briefing::{Activity, Briefing, NextStep, headline};
use hale_model::ledger::{Acquire, Note};
use hale_model::record::Record;
use hale_model::{HostName, PlaybookName, ServiceName};

/// Describes the outcome of a manual run, or of an incident that the node no longer has.
pub(super) fn record(record: &Record, host: &HostName) -> Briefing {
    let context = &record.incident_context;
    let service = context.tags.get("service").and_then(|s| s.parse().ok());
    let headline = headline(&context.title, service.as_ref(), host);
    Briefing {
        next: vec![NextStep::why(&record.incident_id)],
        ..Briefing::draft(headline, &context.analysis, &Activity::of_record(record))
    }
}

/// Describes a run that the host share circuit breaker delays.
pub(super) fn delayed(
    playbook: &PlaybookName,
    service: Option<&ServiceName>,
    host: &HostName,
    limit: &str,
) -> Briefing {
    let title = format!("{playbook} is waiting for runs on other hosts");
    Briefing {
        headline: headline(&title, service, host),
        action: format!("keeps to the limit of {limit}"),
        next: vec![NextStep::new("hale leases", "lists the runs in progress")],
        ..Briefing::default()
    }
}

/// Describes a rollout that has stopped before `run`.
pub(super) fn rollout_stopped(run: &Acquire, fix: &str, hosts: &str) -> Briefing {
    let service = run
        .service
        .as_ref()
        .map_or("the service", ServiceName::as_str);
    Briefing {
        headline: format!("{service}: {fix} did not help on {hosts}"),
        action: format!(
            "stopped the rollout of {}, and leaves the other hosts as they are",
            run.playbook
        ),
        next: vec![NextStep::new(
            "hale alerts",
            "shows the cause and the hosts that still fail",
        )],
        ..Briefing::default()
    }
}

/// Describes a deploy that has expired, or has failed and stays.
pub(super) fn deploy_left(deploy: &hale_model::deploy::Deploy) -> Briefing {
    let why = deploy.obstacle.as_deref().unwrap_or("it may be unfinished");
    let command = format!(
        "hale changes --host {} --service {}",
        deploy.host, deploy.service
    );
    Briefing {
        headline: deploy.summary(),
        cause: Vec::from_iter(deploy.error.clone()),
        changes: deploy.changes.clone(),
        action: format!("goes back only with approval, because {why}"),
        next: vec![NextStep::new(&command, "shows what it has changed")],
        ..Briefing::default()
    }
    .bounded()
}

/// Describes a new problem record.
pub(super) fn recurring(note: &Note, host: &HostName) -> Briefing {
    let (id, playbook) = (&note.incident, &note.playbook);
    let close = format!("hale note close {id} --cause TEXT");
    Briefing {
        headline: headline(&note.title, note.service.as_ref(), host),
        action: format!(
            "has seen this {} times in 30 days; {playbook} does not fix the cause and now requires approval",
            note.times
        ),
        next: vec![
            NextStep::why(id),
            NextStep::new(close, "records the cause, and lets Hale act again"),
        ],
        ..Briefing::default()
    }
}

/// Describes a risk, or its end.
pub(super) fn risk(risk: &hale_model::risk::Risk, host: &HostName, is_over: bool) -> Briefing {
    let headline = format!("Risk: {}", risk.headline(host));
    if is_over {
        let action = format!("no longer reports this risk of {}", risk.subject);
        return Briefing {
            headline: headline + " (ended)",
            action,
            is_over,
            ..Briefing::default()
        };
    }
    Briefing {
        headline,
        cause: vec![risk.problem.clone()],
        action: format!("has not removed this risk. To end it, {}", risk.remedy),
        next: vec![NextStep::new(
            "hale risks",
            "lists every host that has it, and how to silence it",
        )],
        ..Briefing::default()
    }
}

/// Describes a test notification.
pub(super) fn test(by: &str, host: &HostName) -> Briefing {
    Briefing {
        headline: headline("test notification", None, host),
        action: format!("sent this because {by} ran `hale notify test`. Nothing is wrong."),
        ..Briefing::default()
    }
}
