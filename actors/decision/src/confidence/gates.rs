//! The gates, in evaluation order. Each one passes or lowers the route, and states what would
//! change its result. A gate's value is shown to operators on its own, so it names its subject.

mod text;

use super::measurement::{is_only_unusual, measurement};
use super::{GateInput, Policy, ProbeStatus};
use crate::ranking::Candidate;
use hale_model::decision::{Limit, MAX_STEPS, NOMINATED_GATE, Objection, SUPPORT_GATE};
use hale_model::{Confidence, Event, EventKind, EventSource, Finding, Gate, IncidentState, Route};
use text::{direction, evidence, nearest, not_when, person, runner_up};

pub(super) const EVIDENCE: &str = "evidence";
pub(super) const DIAGNOSIS: &str = "diagnosis";
const CONFIDENCE_TO_EXECUTE: &str = "confidence_to_execute";
const LEVEL: &str = "level";
pub(super) const ROOT_CAUSE: &str = "root_cause";
/// The gates that judge a match by text and signature. A nominated playbook does not rest on one.
const OF_THE_MATCH: [&str; 6] = [
    "person",
    EVIDENCE,
    "nearest",
    "not_when",
    "direction",
    "runner_up",
];

/// Evaluates all gates.
pub(super) fn pass(input: &GateInput<'_>, confidence: &Confidence) -> Vec<Gate> {
    let mut checks = vec![
        open(input),
        library(input),
        confidence_to_ask(input, confidence),
        confidence_to_execute(input, confidence),
        person(input),
        evidence(input),
        measured(input),
        diagnosis(input),
        product(input),
        danger(input),
        nearest(input),
        not_when(input),
        direction(input),
        runner_up(input),
        known_long_enough(input),
        idempotent(input),
        root_cause(input),
        level(input),
        frozen(input),
    ];
    checks.extend(burst(input));
    checks.extend(provoked(input));
    if let Some(reason) = &input.ranking.nomination {
        checks.retain(|gate| !OF_THE_MATCH.contains(&gate.name.as_str()));
        let needed = "a measurement that calls for the playbook";
        checks.push(gate(
            Route::Escalate,
            NOMINATED_GATE,
            true,
            reason,
            needed,
            "another measurement",
        ));
    } else if confidence.total >= input.policy.ask {
        checks.extend(lack_of_support(input).map(unsupported));
    }
    checks
}

/// Builds a gate. `on_failure` is the highest route that remains if it fails.
fn gate(
    on_failure: Route,
    name: &str,
    passed: bool,
    value: impl Into<String>,
    needed: impl Into<String>,
    flip: impl Into<String>,
) -> Gate {
    Gate {
        objection: Limit::to(on_failure).filter(|_| !passed).map(Into::into),
        name: name.into(),
        passed,
        value: value.into(),
        needed: needed.into(),
        flip: flip.into(),
    }
}

impl GateInput<'_> {
    fn first(&self) -> Option<&Candidate> {
        self.ranking.playbooks.first()
    }
}

fn open(g: &GateInput<'_>) -> Gate {
    let passed = g.incident.state == IncidentState::Open;
    let value = if passed {
        "the incident is open"
    } else {
        "the incident is resolved"
    };
    let flip = "a recurrence opens a new incident";
    gate(Route::Escalate, "open", passed, value, "open", flip)
}

fn library(g: &GateInput<'_>) -> Gate {
    let n = g.ranking.playbooks.len();
    let flip = "add playbooks; `hale playbook ls` lists the loaded ones";
    gate(
        Route::Escalate,
        "library",
        n > 0,
        format!("{n} playbooks are candidates"),
        "at least 1",
        flip,
    )
}

fn threshold(name: &str, on_failure: Route, total: f64, needed: f64) -> Gate {
    let passed = total >= needed;
    let shown = hale_model::decision::round_confidence(total);
    let flip = if passed {
        format!("confidence below {needed:.2}")
    } else {
        format!(
            "{:.2} more confidence, from a matching log line or series or from verified successes",
            needed - shown
        )
    };
    gate(
        on_failure,
        name,
        passed,
        format!("confidence is {shown:.2}"),
        format!("at least {needed:.2}"),
        flip,
    )
}

fn confidence_to_ask(g: &GateInput<'_>, c: &Confidence) -> Gate {
    threshold("confidence_to_ask", Route::Escalate, c.total, g.policy.ask)
}

fn confidence_to_execute(g: &GateInput<'_>, c: &Confidence) -> Gate {
    threshold(CONFIDENCE_TO_EXECUTE, Route::Ask, c.total, g.policy.execute)
}

/// Says why the host does not support the first playbook. A custom playbook may rest on its text,
/// and so may the match for another system's report.
fn lack_of_support(g: &GateInput<'_>) -> Option<&'static str> {
    let first = g.first()?;
    let evidence = first.evidence;
    if evidence.is_refuted {
        return Some("a probe contradicts the closest candidate");
    }
    let is_of_workload =
        g.incident.service.is_none() && g.incident.events.iter().any(|e| e.workload().is_some());
    if is_of_workload && g.policy.needs_measurement && !g.entries[first.entry].is_for_kubernetes() {
        return Some("the closest candidate acts on this host, not on the Kubernetes workload");
    }
    let is_report = |e: &Event| {
        matches!(
            e.source,
            EventSource::Alert | EventSource::Condition | EventSource::Platform
        )
    };
    let needs_evidence = g.policy.needs_measurement && !g.incident.events.iter().any(is_report);
    let timed_out = first.findings.iter().any(|f| f.is_strong && f.timed_out)
        || *g.probe_status == ProbeStatus::TimedOut && g.entries[first.entry].has_probes;
    if needs_evidence && timed_out && evidence.found == 0 {
        return Some("the probes of the closest candidate timed out");
    }
    if needs_evidence && evidence.kinds() == 0 {
        return Some("only its wording supports the closest candidate");
    }
    (needs_evidence && is_only_unusual(g))
        .then_some("nothing is harmed, and no probe of the host confirms the closest candidate")
}

/// Builds the failed gate of a playbook that must not be proposed.
pub(crate) fn unsupported(why: &str) -> Gate {
    let needed = "evidence for the playbook, and no probe or check against it";
    let flip = "the host state that the playbook's probes and checks expect";
    gate(Route::Escalate, SUPPORT_GATE, false, why, needed, flip)
}

/// Builds the failed gate of a learned fix that has no standing approval.
pub(super) fn learned() -> Gate {
    let why = "the earlier outage may have ended by coincidence";
    let (name, needed) = (hale_model::decision::LEARNED_GATE, "a standing approval");
    gate(
        Route::Ask,
        name,
        false,
        why,
        needed,
        "`hale approve ID --always`",
    )
}

/// Anyone who can send a request can write to a log, so log text alone starts no built-in playbook.
fn measured(g: &GateInput<'_>) -> Gate {
    let how = measurement(g);
    let passed = how.is_some() || !g.policy.needs_measurement;
    let is_alert = |e: &Event| e.source == EventSource::Alert;
    let is_of_cluster = |e: &Event| e.kind == EventKind::Kubernetes || e.workload().is_some();
    let none = match passed {
        true => "the fault was not measured, which is allowed for a custom playbook",
        false
            if g.incident
                .events
                .iter()
                .all(|e| e.source == EventSource::Log)
                && g.policy.unverified.is_empty() =>
        {
            "only log text shows the fault"
        }
        // A probe may have confirmed it, but only by reading what the cluster reports.
        false if g.incident.events.iter().any(is_of_cluster) => {
            "a report about Kubernetes does not start a fix without approval"
        }
        false if g.incident.events.iter().any(is_alert) => {
            "no probe or reading of this host confirms the alert"
        }
        false => "only log text or unverified reports show the fault",
    };
    let flip = match g.policy.unverified.is_empty() {
        true => "a health check or metric that shows the fault",
        false => {
            "a health check that shows the fault, or OTLP or remote write data that is sent only with a \
                  token (`token_file`), by root or by the service's account"
        }
    };
    gate(
        Route::Ask,
        "measured",
        passed,
        how.map_or_else(
            || none.into(),
            |how| format!("the fault was measured by {how}"),
        ),
        "a failing check, a unit's state, a metric or a probe",
        flip,
    )
}

/// A burst is often over when it is reported, so it justifies neither a run nor a request for one.
fn burst(g: &GateInput<'_>) -> Option<Gate> {
    g.incident.is_only_bursts().then(|| {
        gate(
            Route::Escalate,
            "burst",
            false,
            "a burst alone starts no playbook",
            "a signal besides bursts",
            "a failing check, an error, or a deviation that lasts or is critical",
        )
    })
}

/// A strong probe outweighs any text similarity.
fn diagnosis(g: &GateInput<'_>) -> Gate {
    let first = g.first();
    let findings = first.map_or(&[][..], |c| c.findings.as_slice());
    let against = findings
        .iter()
        .find(|f| f.is_strong && f.found == Some(false));
    let unmet = findings.iter().find(|f| f.is_unmet_requirement());
    let mut value = match unmet.or(against) {
        Some(finding) if unmet.is_some() => {
            format!("the playbook cannot run on this host: {}", finding.saw)
        }
        Some(finding) => format!(
            "probe {} contradicts the playbook: {}",
            finding.probe, finding.saw
        ),
        None => {
            let found = findings.iter().filter(|f| f.found == Some(true)).count();
            format!("{found} of {} probes confirm the playbook", findings.len())
        }
    };
    match g.probe_status {
        ProbeStatus::NotNeeded => {}
        ProbeStatus::Ran(share) => value.push_str(&format!(" ({share})")),
        ProbeStatus::TimedOut => value.push_str("; some probes timed out"),
    }
    // On a host that is too busy for probes, text and signature alone must not start a run.
    let supports = |f: &Finding| f.is_strong && f.found == Some(true);
    let late = findings.iter().find(|f| f.is_strong && f.timed_out);
    let late = late.filter(|_| !findings.iter().any(supports));
    if let Some(late) = late {
        value.push_str(&format!("; probe {} timed out", late.probe));
    }
    let is_open = against.is_none() && late.is_none() && *g.probe_status != ProbeStatus::TimedOut;
    let flip = match unmet {
        Some(_) => "install the programs that `hale playbook show` lists for the playbook",
        None => "the host state that the playbook's `diagnose` probes expect",
    };
    let on_failure = if against.is_some() {
        Route::Escalate
    } else {
        Route::Ask
    };
    gate(
        on_failure,
        DIAGNOSIS,
        is_open,
        value,
        "no probe timeout and no contradicting strong probe",
        flip,
    )
}

fn product(g: &GateInput<'_>) -> Gate {
    let value = if g.ranking.is_other_product {
        "the playbook is for another product"
    } else {
        "the playbook applies to this product"
    };
    let flip = "test the playbook on this product, then add the product to its `services`";
    gate(
        Route::Ask,
        "product",
        !g.ranking.is_other_product,
        value,
        "a playbook for this product",
        flip,
    )
}

fn danger(g: &GateInput<'_>) -> Gate {
    let danger = g.ranking.danger;
    gate(
        Route::Ask,
        "danger",
        danger.is_none(),
        danger.map_or_else(
            || "no damage is mentioned".to_owned(),
            |words| format!("the incident mentions \"{words}…\", which a run could make worse"),
        ),
        "no mention of damage that a run could make worse",
        "an incident that does not mention it",
    )
}

/// A deviation from a baseline that is only minutes old does not justify an unattended run. An
/// event, or a value at the harmful end of its range, needs no history.
fn known_long_enough(g: &GateInput<'_>) -> Gate {
    let incident = g.incident;
    let age = incident
        .anomalies
        .iter()
        .map(|a| a.reading.baseline.age_seconds)
        .max()
        .unwrap_or(0);
    let needed = g.policy.learn_first_seconds;
    let is_at_limit = incident.anomalies.iter().any(|a| a.reading.is_at_limit());
    let is_evidence = |event: &&_| {
        incident.anomalies.is_empty() || crate::ranking::focus::is_related(event, g.entries)
    };
    let events = incident.events.iter().filter(is_evidence).count();
    let passed = age >= needed || is_at_limit || events > 0;
    gate(
        Route::Ask,
        "known_long_enough",
        passed,
        format!("the baseline has {age} s of history (events in the incident: {events})"),
        format!("{needed} s of history, an event, or a value at its limit"),
        "wait, or lower `learn_first` under `[decision]`",
    )
}

fn idempotent(g: &GateInput<'_>) -> Gate {
    let yes = g.first().is_none_or(|c| g.entries[c.entry].idempotent);
    let value = if yes {
        "the playbook is idempotent"
    } else {
        "the playbook is not idempotent"
    };
    let flip = "a playbook that is safe to run twice";
    gate(Route::Ask, "idempotent", yes, value, "idempotent", flip)
}

/// A fault that keeps recurring has a cause that no playbook fixes. The operator is asked to find
/// it. Without the extended repairs, each run needs approval until then.
fn root_cause(g: &GateInput<'_>) -> Gate {
    let (times, limit) = (g.incident.recurrence_30d, g.policy.root_cause_after);
    gate(
        Route::Ask,
        ROOT_CAUSE,
        g.policy.fixes_recurring || limit == 0 || times < limit,
        format!("{times} similar incidents in the previous 30 days"),
        match g.policy.fixes_recurring {
            true => "any number".into(),
            false => format!("fewer than {limit}"),
        },
        "fix the cause and run `hale note close`, or raise `root_cause_after` under `[decision.autonomy]`",
    )
}

fn level(g: &GateInput<'_>) -> Gate {
    let entry = g.first().map(|c| &g.entries[c.entry]);
    let Some(entry) = entry.filter(|entry| entry.max_route < g.policy.max_route) else {
        return level_gate(g.policy);
    };
    let reason = match entry.max_route {
        Route::Escalate => hale_model::briefing::advice::reason(entry.name.as_str()),
        _ => "this fix never runs unattended".into(),
    };
    level_gate(&Policy {
        max_route: entry.max_route,
        level: "set by the playbook's `max_route`".into(),
        restriction: Some(reason),
        ..Policy::default()
    })
}

/// Builds the gate `level` for the highest route that a policy permits.
pub fn level_gate(policy: &Policy) -> Gate {
    let allowed = policy.max_route;
    let reason = policy.restriction.clone();
    let flip =
        "verified successes, a `level` in `[[decision.rules]]`, or the playbook's `max_route`";
    Gate {
        objection: Limit::to(allowed).map(|limit| {
            Box::new(Objection {
                limit,
                reason,
                until: None,
                kind: None,
            })
        }),
        ..gate(
            allowed,
            LEVEL,
            allowed == Route::Execute,
            describe_level(allowed, &policy.level),
            "execute",
            flip,
        )
    }
}

/// Returns whether a gate is a level that lets no run take place.
pub(crate) fn forbids(gate: &Gate) -> bool {
    let limit = gate.objection.as_ref().map(|objection| objection.limit);
    gate.name == LEVEL && limit == Some(Limit::Escalate)
}

/// Returns whether a gate judges only how well a playbook matches, and not whether a run is safe.
pub(crate) fn doubts_the_match(gate: &Gate) -> bool {
    [CONFIDENCE_TO_EXECUTE, "runner_up"].contains(&gate.name.as_str())
}

/// Builds the failed gate of an outage that has had all of its steps.
pub(crate) fn out_of_steps() -> Gate {
    let value = format!("{MAX_STEPS} fixes have not ended this outage");
    let needed = format!("fewer than {MAX_STEPS}");
    let flip = "a repair by hand, or `hale playbook run`";
    gate(Route::Escalate, "steps", false, value, needed, flip)
}

fn describe_level(allowed: Route, reason: &str) -> String {
    let limit = match allowed {
        Route::Execute => "the playbook may run unattended",
        Route::Ask => "the playbook needs approval",
        Route::Escalate => "the playbook may not run",
    };
    match reason {
        "" => limit.to_owned(),
        _ => format!("{limit}: {reason}"),
    }
}

fn frozen(g: &GateInput<'_>) -> Gate {
    let value = g.policy.frozen.as_ref().map_or_else(
        || "remediation is not frozen".to_owned(),
        |why| format!("remediation is frozen: {why}"),
    );
    gate(
        Route::Ask,
        "frozen",
        g.policy.frozen.is_none(),
        value,
        "not frozen",
        "`hale thaw`",
    )
}

/// A client can cause errors and slow requests, and must not be able to cause a run with them.
fn provoked(g: &GateInput<'_>) -> Option<Gate> {
    // A restore measures this itself: no request makes a changed file fail to load.
    let entry = g.first().map(|first| &g.entries[first.entry]);
    if entry.is_some_and(|entry| !entry.changes.is_empty() && !entry.is_custom) {
        return None;
    }

    // So does an extended repair: no client is served, or something has happened that no client can cause.
    if g.policy.is_extended_repair {
        return None;
    }

    let is_provokable = |e: &Event| {
        let cause = e.fields.get("cause").and_then(|cause| cause.as_str());
        matches!(
            cause,
            Some("some_requests_fail" | "requests_slow" | "new_errors" | "stalled")
        )
    };
    let mut measured = g
        .incident
        .events
        .iter()
        .filter(|e| e.source != EventSource::Log && e.level >= hale_model::Level::Error)
        .peekable();
    (measured.peek().is_some() && measured.all(is_provokable)).then(|| {
        gate(Route::Ask, "provoked", false, "a client could have caused these failures", "a failing check, or failures of most requests, on several paths and for several clients", "a check that shows the fault")
    })
}
