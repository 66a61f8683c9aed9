//! Converts the actors' types to API responses.

use super::NodeState;
use hale_api::{EpisodeView, ExecutionView, ExplanationView, PointView};
use hale_baseline::SeriesDetail;
use hale_executor::journal::Phase;
use hale_model::HostName;
use hale_model::ledger::Scope;
use hale_pipeline::CALL_TIMEOUT;
use hale_pipeline::cache::reading_of;

/// Returns a series with its recent readings, or `None` before its first reading.
pub(crate) fn series_of(host: HostName, detail: &SeriesDetail) -> Option<hale_api::SeriesView> {
    let explanation = detail.explanation.as_ref()?;
    let point = |p: &hale_baseline::Point| PointView {
        at: p.at,
        value: p.value,
        expected: p.expected.into(),
        low: p.low.into(),
        high: p.high.into(),
        sigma: p.sigma.into(),
    };
    let episode = |e: &hale_baseline::Episode| EpisodeView {
        from: e.from,
        until: e.until,
        severity: e.severity,
        burst: e.burst,
    };
    Some(hale_api::SeriesView {
        host,
        reading: reading_of(&detail.view)?,
        sensitivity: detail.view.sensitivity.map(|s| s.as_str().to_owned()),
        step_seconds: detail.view.step_seconds,
        points: detail.points.iter().map(point).collect(),
        anomalies: detail.episodes.iter().map(episode).collect(),
        changes: Vec::new(),
        explanation: ExplanationView {
            why: explanation.why.clone(),
            surprise: explanation.surprise,
            false_alerts_per_week: explanation.false_alerts_per_week,
            novelty: explanation.novelty,
            deviation: explanation.deviation,
            time_of_day: explanation.time_of_day,
            burst: explanation.burst,
            phase: explanation.phase.as_str().to_owned(),
        },
    })
}

/// Returns the running executions.
pub(crate) async fn executions(n: &NodeState) -> Option<Vec<ExecutionView>> {
    let running = n
        .slots
        .executor
        .call(CALL_TIMEOUT, hale_executor::actor::Message::Running)
        .await?;
    let view = |r: hale_executor::Running| ExecutionView {
        version: n
            .library
            .snapshot()
            .get(&r.playbook)
            .map_or_else(String::new, |k| k.version.clone()),
        id: r.execution,
        incident: r.incident,
        host: n.host.clone(),
        service: match r.scope {
            Scope::Service(_, service) => Some(service),
            _ => None,
        },
        playbook: r.playbook,
        mode: r.mode,
        fence: r.fence,
        phase: match (r.phase, r.fence) {
            (Some(Phase::PreChecks), _) => "pre_checks",
            (Some(Phase::Steps), _) => "steps",
            (Some(Phase::Verification), _) => "verification",
            (Some(Phase::Rollback), _) => "rollback",
            (None, None) => "leasing",
            (None, Some(_)) => "closing",
        }
        .to_owned(),
        step: r.step,
        started_at: r.started_at,
    };
    Some(running.into_iter().map(view).collect())
}
