//! Gathers what the rules of [`hale_snapshots::blame`] need to know about a failure.

use crate::facts::Facts;
use crate::facts::cause::Kind;
use crate::facts::log;
use crate::facts::unit::Unit;
use hale_host::log_lines::{Author, Line};
use hale_host::manager::{self, Managed};
use hale_host::proc::{self, net};
use hale_host::{ReadError, address, blocking, config_test, time};
use hale_model::Timestamp;
use hale_model::change::{Change, Part, State};
use hale_model::log_meaning::{Meaning, is_any, is_os_error};
use hale_model::pattern::Pattern;
use hale_services::health::FailureKind;
use hale_snapshots::blame::Fault;
use hale_snapshots::known_good::Snapshot;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::time::SystemTime;

/// How many of the last lines of a failed start count as its error, whatever their wording.
const MAX_FINAL_LINES: usize = 3;
const ERRORS: [Meaning; 4] = [
    Meaning::Complaint,
    Meaning::BadConfig,
    Meaning::ParseError,
    Meaning::NoModuleOrDevice,
];
static HARMLESS: Pattern = Pattern::new(r"^.{0,60}\b(warn(ing)?|notice|note|info|debug)[\]:\s]");

pub(super) async fn observe(
    facts: &Facts,
    latest: &Snapshot,
    changes: &[Change],
) -> Result<Fault, ReadError> {
    let log = Box::pin(log::after_check(facts));
    let (cause, log) = tokio::join!(facts.cause(), log);
    let (mut cause, log) = (cause?.cloned().unwrap_or_default(), log?);
    let manager_unit = failed_manager(latest, cause.kind).await?;
    if let Some(unit) = &manager_unit {
        (cause.kind, cause.summary) = (Kind::CrashLoop, format!("{unit} does not start"));
    }
    let (unit, health) = (facts.unit().await?, facts.health().await?);
    let service = facts.service().await?.cloned().unwrap_or_default();
    let incident = &facts.target().incident;
    // A supervisor reports each attempt of a failing start as a new one.
    let mut has_exited = unit.is_some_and(|unit| has_failed_with(unit, latest, changes));
    if cause.kind == Kind::Starting
        && unit.is_none()
        && Managed::program(facts.target()).is_some()
        && let Ok(
            earlier @ (Kind::CrashLoop
            | Kind::BadConfig
            | Kind::MissingFile
            | Kind::PermissionDenied),
        ) = Kind::deserialize(&incident["cause_kind"])
    {
        cause.kind = earlier;
        has_exited = true;
    }
    let program = match Managed::program(facts.target()) {
        Some(program) => Box::pin(program.status()).await.ok(),
        None => None,
    };
    has_exited |= program.is_some_and(|program| program.state == manager::State::Looping);
    let is_looping = cause.kind == Kind::CrashLoop && unit.is_none()
        || unit.is_some_and(|unit| unit.is_crash_looping || unit.hit_start_limit);
    let events = incident["events"].as_array().map_or(&[][..], Vec::as_slice);
    let has_failed_check = events.iter().any(|event| event["kind"] == "check_failed");
    let container = crate::facts::container::in_place_of_unit(facts).await;
    let is_unhealthy = container.is_some_and(|own| !own.is_up() || is_looping)
        || has_failed_check
        || health.is_some_and(|health| !health.is_up);
    let is_failing = match cause.kind {
        Kind::Starting | Kind::Busy | Kind::Maintenance | Kind::Stopped | Kind::Finished => false,
        _ => {
            is_unhealthy
                || unit.is_some_and(Unit::loops_behind_socket)
                || unit.is_some_and(|unit| {
                    unit.is_down() && !unit.is_idle() || unit.is_crash_looping && health.is_none()
                })
        }
    };
    let tried = incident["tags"]["tried_in_vain"]
        .as_str()
        .unwrap_or_default();
    let store = &facts.resources.known_good;
    let failed_fix_at = changes
        .first()
        .and_then(|change| store.failed_fix(&change.service));
    let was_restarted =
        is_looping || failed_fix_at.is_some() || incident["has_failed_restart"] == true;
    let has_moved = changes
        .iter()
        .any(|c| c.part == Part::Network && c.state != State::Good);
    let is_sudden = match cause.kind {
        Kind::Crashed => true,
        Kind::Hung => !has_moved,
        // A kill soon after a deploy looks like a failed start.
        _ => unit.is_some_and(|unit| {
            unit.is_down() && matches!(unit.result.as_str(), "signal" | "core-dump")
        }),
    };
    let mut errors = errors(&log.all, !service.is_running);
    errors.extend(Box::pin(errors_in_front(facts, latest)).await);
    let is_relayed = service.is_proxy
        && latest.trees.values().all(|tree| !tree.is_live)
        && errors.is_empty()
        && health.and_then(|health| health.status) >= Some(500);
    let now = time::timestamp(SystemTime::now());
    errors.extend(health.and_then(|health| Some((now, health.body.clone()?))));
    // The line that shows the cause is the best one to quote.
    errors.sort_by_key(|(_, text)| cause.evidence.as_deref() != Some(text.trim()));
    let was_tried = |change: &Change| {
        let is_logged = errors
            .iter()
            .any(|(_, text)| Meaning::BadConfig.matches(text) || text.contains(&change.subject));
        let is_due = is_failing || is_logged || change.state == State::Unverified;
        change.part == Part::Configuration && change.state != State::Good && is_due
    };
    let rejection = match changes.iter().any(was_tried) {
        true => Box::pin(config_test::of_target(facts.target()))
            .await
            .and_then(|(is_valid, output)| (!is_valid).then_some(output)),
        false => None,
    };
    let peers = latest.peers.clone();
    let has_lost_peer = cause
        .peer
        .iter()
        .any(|peer| peers.contains(peer) && cause.kind == Kind::DependencyDown)
        || facts.dependencies().await?.is_some_and(|all| !all.all_up);
    let own = latest.listens.clone();
    let (name, failure) = (
        changes.first().map(|change| &change.service),
        health.and_then(|health| health.failure),
    );
    let is_running = service.is_running && !is_looping;
    let is_visible = Managed::with_manager(facts.target()).is_some()
        || facts.target().text("pid_file").is_some();
    let is_answer = matches!(
        failure,
        Some(FailureKind::WrongBody | FailureKind::WrongAnswer)
    ) || health
        .is_some_and(|health| health.is_up || health.status.is_some_and(|status| status < 500));
    Ok(Fault {
        served_percent: facts.report().served_percent,
        may_serve: is_running && is_failing && is_answer,
        is_provokable: is_running
            && matches!(
                failure,
                Some(
                    FailureKind::SomeRequestsFail
                        | FailureKind::RequestsSlow
                        | FailureKind::NewErrors
                        | FailureKind::Stalled
                )
            ),
        has_failing_client: name.is_some_and(|name| store.has_failing_client(name)),
        started_at: service
            .age
            .filter(|_| !service.is_proxy)
            .map(|age| now.minus(age)),
        is_silent: matches!(cause.kind, Kind::Hung | Kind::Starting)
            || matches!(
                failure,
                Some(FailureKind::Refused | FailureKind::Timeout | FailureKind::NoSocket)
            ),
        status: health.and_then(|health| health.status),
        has_exited: has_exited || !is_running && is_visible,
        has_good_process: latest.process.is_some_and(is_alive),
        was_interrupted: unit.is_some_and(was_interrupted),
        has_finished: unit.is_some_and(has_finished),
        was_treated: failed_fix_at.is_some() || !tried.is_empty(),
        pids: service.pids,
        is_running,
        has_moved,
        manager_unit,
        has_lost_peer: has_lost_peer
            || is_relayed
            || blocking(move || peers.difference(&own).any(|peer| is_closed(peer))).await?,
        is_isolated: is_sudden && !was_restarted || service.is_suspended,
        began_at: Timestamp::deserialize(
            incident.get("began_at").unwrap_or(&incident["opened_at"]),
        )
        .ok(),
        cause: cause.kind,
        summary: cause.summary,
        peer: cause.peer,
        frames: log.frames,
        is_failing,
        was_restarted,
        failed_fix_at,
        errors,
        rejection,
    })
}

/// Returns what a web server has logged about the service's scripts, whose errors FastCGI passes on.
async fn errors_in_front(facts: &Facts, latest: &Snapshot) -> Vec<(Timestamp, String)> {
    let mut all = vec![];
    for (root, _) in latest
        .trees
        .iter()
        .filter(|(_, tree)| tree.is_live)
        .collect::<Vec<_>>()
    {
        for other in facts
            .resources
            .clients
            .targets()
            .map(|target| facts.about(target))
            .collect::<Vec<_>>()
        {
            if other.target().text("name") != facts.target().text("name")
                && other
                    .known_good()
                    .is_ok_and(|known| known.is_some_and(|known| known.trees.contains_key(root)))
                && let Ok(Some(log)) = other.log().await
            {
                all.extend(
                    errors(&log.all, false).into_iter().filter(|(_, text)| {
                        text.contains("FastCGI") || text.contains("PHP message")
                    }),
                );
            }
        }
    }
    all
}

/// Returns the unit of a supervisor that is down after a failure.
async fn failed_manager(latest: &Snapshot, cause: Kind) -> Result<Option<String>, ReadError> {
    let Some(name) = latest
        .manager_unit
        .as_ref()
        .filter(|_| cause == Kind::DependencyDown)
    else {
        return Ok(None);
    };
    let shown = hale_host::tool::show(&[name], "Id,Result,MainPID").await?;
    Ok(shown
        .iter()
        .any(|unit| unit.get("Result") == "exit-code" && unit.get("MainPID") == "0")
        .then(|| name.clone()))
}

/// Returns the error messages: the service's newest first, and then systemd's.
pub(crate) fn errors(lines: &[Line], has_exited: bool) -> Vec<(Timestamp, String)> {
    let mut lines = Vec::from_iter(lines.iter().rev());
    lines.sort_by_key(|line| line.author == Author::Systemd);
    // A failing service repeats itself, with other times and IDs.
    let mut seen = BTreeSet::new();
    lines.retain(|line| seen.insert(line.text.replace(|c: char| c.is_ascii_digit(), "")));
    let error = |(index, line): (usize, &Line)| {
        let text = match line.author {
            Author::Client => without_request(&line.text)?,
            _ => line.text.clone(),
        };
        let is_final = has_exited && index < MAX_FINAL_LINES && line.author == Author::Service;
        let is_error = (is_final || is_any(&text, &ERRORS)) && !HARMLESS.matches(&text);
        (is_error || is_os_error(&text)).then_some((line.at, text))
    };
    lines.into_iter().enumerate().filter_map(error).collect()
}

/// Returns a web server's error about a request and the upstream's address, without what the client sent.
fn without_request(line: &str) -> Option<String> {
    if let Some((_, error)) = line
        .split_once("] [client ")
        .and_then(|(_, rest)| rest.split_once("] "))
    {
        return error.split(", referer").next().map(str::to_owned);
    }
    let (error, rest) = line.split_once(", client: ")?;
    let url = rest.rsplit_once(", upstream: \"").map(|(_, url)| url);
    Some(match url.and_then(|url| url.split(['/', '"']).nth(2)) {
        Some(upstream) => format!("{error} {upstream}"),
        None => error.to_owned(),
    })
}

/// Returns whether a process, given by its ID and its start, still runs.
fn is_alive((pid, started_ticks): (i32, u64)) -> bool {
    let process = proc::of(pid).stat();
    process.is_ok_and(|process| process.is_running() && process.started_ticks == started_ticks)
}

/// Returns whether a run that followed the good one has failed since the last edit or deploy.
fn has_failed_with(unit: &Unit, latest: &Snapshot, changes: &[Change]) -> bool {
    let edits = changes
        .iter()
        .filter(|change| change.part <= Part::Configuration);
    let changed_at = edits.map(|change| change.at).max();

    let ends = unit.history.ends.iter();
    let last = ends
        .filter(|(at, _)| *at > latest.started_at)
        .skip(1)
        .last();
    last.is_some_and(|(at, has_failed)| {
        *has_failed && Some(*at) > changed_at && !unit.history.requested_ends.contains(at)
    })
}

/// Returns whether a unit has exited without an error, and was not asked to.
fn has_finished(unit: &Unit) -> bool {
    let is_clean = unit
        .history
        .ends
        .last()
        .is_some_and(|(_, has_failed)| !has_failed);
    is_clean && (unit.hit_start_limit || unit.sub_state.starts_with("auto-restart"))
}

/// Returns whether a unit's last run did not end by itself.
fn was_interrupted(unit: &Unit) -> bool {
    const SIGKILL: u64 = 9;
    const SIGTERM: u64 = 15;
    unit.history.timed_out
        || unit.is_down() && unit.result == "signal" && [SIGKILL, SIGTERM].contains(&unit.signal)
}

/// Returns whether a peer on this host is not known to listen.
fn is_closed(peer: &str) -> bool {
    let local = address::split(peer).filter(|(host, _)| {
        address::bare(host)
            .parse()
            .is_ok_and(address::is_own_address)
    });
    local.is_some_and(|(_, port)| !net::listeners_on(port).is_ok_and(|all| !all.is_empty()))
}
