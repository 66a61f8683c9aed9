//! Metrics of what waits for an operator, and of what operators have set.

use super::NodeState;
use hale_api::metrics::{Family, Kind};
use hale_consensus::Ledger;
use hale_model::ledger::ApprovalState;
use hale_model::{Severity, Timestamp};
use hale_support::now;

/// Adds the metrics. Apart from readiness, the mode and the risks, every node reports the same values.
pub(super) fn families(n: &NodeState, out: &mut Vec<Family>) {
    let mode = n.config.current().decision.mode();
    out.extend([
        Family::gauge(
            "hale_ready",
            "1 if the node is ready to remediate, as `/readyz` reports it.",
            f64::from(u8::from(n.readiness().ready)),
        ),
        Family::new(
            Kind::Gauge,
            "hale_mode_info",
            "The node's mode, as a label. Always 1.",
        )
        .point([("mode", mode.as_str())], 1.0),
    ]);
    out.push(risks(n));
    let at = now();
    n.consensus.read_stale(|ledger| {
        out.extend(approvals(ledger, at));
        out.extend(pauses(ledger, n.windows.active(ledger).len(), at));
        out.extend(budgets(ledger));
        out.extend([alerts(ledger), signals(ledger, at), notes(ledger)]);
    });
}

fn risks(n: &NodeState) -> Family {
    let all = n.history.risks();
    let family = Family::new(
        Kind::Gauge,
        "hale_risks",
        "The risks of this host that are not silenced.",
    );
    hale_model::risk::Kind::ALL
        .into_iter()
        .fold(family, |family, kind| {
            let count = all
                .values()
                .flatten()
                .filter(|watched| watched.risk.kind == kind)
                .count();
            family.point([("kind", kind.name().as_str())], count as f64)
        })
}

fn approvals(ledger: &Ledger, at: Timestamp) -> [Family; 2] {
    let waiting = || (ledger.approvals()).filter(|a| a.state == ApprovalState::Waiting);
    let ages = waiting().map(|a| at.since(Timestamp::from_millis(a.asked_at_ms)));
    [
        Family::gauge(
            "hale_approvals_waiting",
            "Approval requests in the cluster that await an answer.",
            waiting().count() as f64,
        ),
        Family::gauge(
            "hale_approvals_oldest_age_seconds",
            "How long the oldest approval request has waited; 0 without one.",
            ages.max().unwrap_or_default().as_secs_f64(),
        ),
    ]
}

fn pauses(ledger: &Ledger, windows: usize, at: Timestamp) -> [Family; 2] {
    [
        Family::gauge(
            "hale_maintenance_windows",
            "Active maintenance windows in the cluster.",
            windows as f64,
        ),
        Family::gauge(
            "hale_silences",
            "Active silences in the cluster.",
            ledger.silences(at).len() as f64,
        ),
    ]
}

fn budgets(ledger: &Ledger) -> [Family; 2] {
    let mut used = Family::new(
        Kind::Gauge,
        "hale_budget_used",
        "Runs that count against a budget now.",
    );
    let mut allowed = Family::new(
        Kind::Gauge,
        "hale_budget_allowed",
        "Runs that a budget allows.",
    );
    for budget in ledger.budgets() {
        let (runs, limit) = ledger.usage(budget);
        let labels = [("budget", budget.name.as_str())];
        used = used.point(labels, runs as f64);
        allowed = allowed.point(labels, limit as f64);
    }
    [used, allowed]
}

fn alerts(ledger: &Ledger) -> Family {
    let mut family = Family::new(
        Kind::Gauge,
        "hale_alerts_open",
        "Open alerts in the cluster, by severity and by whether a person has acknowledged them.",
    );
    for severity in [Severity::Info, Severity::Warning, Severity::Critical] {
        for (label, is_acknowledged) in [("false", false), ("true", true)] {
            let alerts = ledger.outbox().alerts().filter(|a| {
                a.is_open()
                    && a.is_announced()
                    && a.severity == severity
                    && a.acknowledged.is_some() == is_acknowledged
            });
            let labels = [("severity", severity.as_str()), ("acknowledged", label)];
            family = family.point(labels, alerts.count() as f64);
        }
    }
    family
}

fn signals(ledger: &Ledger, at: Timestamp) -> Family {
    let mut family = Family::new(
        Kind::Gauge,
        "hale_signals_firing",
        "Firing signals from Alertmanager, Kubernetes and AWS, by whether they name a member.",
    );
    for (upstream, feed) in ledger.feeds() {
        for (label, is_routed) in [("false", false), ("true", true)] {
            let firing = (feed.signals.values())
                .filter(|s| s.host.is_some() == is_routed && feed.is_firing(upstream, s, at));
            let labels = [("source", upstream.as_str()), ("routed", label)];
            family = family.point(labels, firing.count() as f64);
        }
    }
    family
}

fn notes(ledger: &Ledger) -> Family {
    Family::gauge(
        "hale_notes_open",
        "Open problem records in the cluster. Each stops unattended runs for a recurring incident.",
        ledger.notes().filter(|note| note.closed.is_none()).count() as f64,
    )
}
