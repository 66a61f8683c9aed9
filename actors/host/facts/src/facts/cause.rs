//! `facts.cause`: why the service is failing.
//!
//! This module gathers the evidence. [`patterns`] finds causes in log lines, [`findings`] tests them
//! against the host, and [`classify`] decides, without any I/O. [`servers`] and [`edits`] find out
//! whether a cause has gone, and [`attempts`] whether a start has been tried since.

mod activation;
mod attempts;
mod classify;
mod containers;
mod databases;
mod edits;
mod evidence;
mod findings;
mod load;
mod lock;
pub(super) mod patterns;
mod programs;
mod quiet_start;
mod servers;
mod slow;
mod state;
mod upstream;

pub(super) use edits::{RESOLVER_FILES, config_directories};
pub(super) use findings::{lacks_room, listens_here};
pub use hale_model::cause::Kind;
pub use load::overload;
pub(super) use servers::{MAX_PEERS, accepts};

use super::database::State;
use super::{Facts, Read, log};
use evidence::Evidence;
use hale_host::belonging::Places;
use hale_host::proc::sysctl;
use hale_host::sockets::requests;
use hale_host::text::excerpt;
use hale_host::{Optional, ReadError, Target, address, blocking, time, tool};
use hale_model::cause::Restart;
use hale_services::health::FailureKind;
use hale_services::health::configured::Check;
use serde::Serialize;
use std::path::PathBuf;
use std::time::SystemTime;

/// Why the service is failing, according to its unit, health check, port, dependencies and log. It
/// always applies. [Causes](#causes) explains each kind.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Cause {
    /// The kind of cause.
    pub kind: Kind,
    /// The cause in one line.
    pub summary: String,
    /// Whether Hale measured the cause on the host. Otherwise it rests on log text or inference.
    pub is_confirmed: bool,
    /// The log line or response that shows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evidence: Option<String>,
    /// The file or directory involved. A logged path that does not belong to the service is only in
    /// `summary`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The port that the service cannot bind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The address, socket or unit of the dependency.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The damaged table, as `database.table` if the log names the database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// A cause that the service logged and that is gone now, such as a port that is free again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cleared: Option<Kind>,
    /// What a restart does about this [kind](#causes) of cause. It is `blocked` only if `is_confirmed`.
    pub restart: Restart,
    /// Whether it hangs, responds with errors or fails in an unknown way, and nothing on the host shows why.
    pub is_unexplained: bool,
    /// Whether its last start failed, or the running process has only responded with errors. False once
    /// systemd has given up on a crash loop that neither its log nor a change explains.
    pub has_never_worked: bool,
    /// Whether it is merely slow, may be in a long job, or waits for a dependency that is measured to fail.
    pub is_still_working: bool,
    /// Whether it has died, responds to no client or is an idle worker, and a restart may help.
    pub serves_nothing: bool,
    /// Whether a server that it blames is back.
    #[serde(skip)]
    pub has_given_up: bool,
    /// Whether the summary says it better than the description of the kind, and replaces that.
    #[serde(skip)]
    pub is_stated: bool,
}

impl Cause {
    /// Returns a cause that the host does not confirm.
    fn suspected(kind: Kind) -> Self {
        Self {
            kind,
            ..Self::default()
        }
    }

    fn measured(kind: Kind) -> Self {
        Self {
            is_confirmed: true,
            ..Self::suspected(kind)
        }
    }

    /// Sets the detail that the summary gives in place of the path, port, peer or table.
    fn because(self, detail: impl Into<String>) -> Self {
        Self {
            summary: detail.into(),
            ..self
        }
    }

    /// Sets the whole summary.
    fn stated_as(self, summary: impl Into<String>) -> Self {
        Self {
            is_stated: true,
            ..self.because(summary)
        }
    }

    fn summarized(mut self) -> Self {
        let detail = Some(self.summary.clone()).filter(|detail| !detail.is_empty());
        let object = self
            .table
            .clone()
            .or(self.peer.clone())
            .or(self.path.clone());
        let port = self.port.map(|port| format!("port {port}"));
        let description = self.kind.description();
        self.summary = match detail.or(object).or(port) {
            Some(detail) if self.is_stated => excerpt(&detail),
            Some(detail) => excerpt(&format!("{description}: {detail}")),
            None => description.to_owned(),
        };
        self
    }
}

pub(super) async fn read(facts: &Facts) -> Read<Cause> {
    let examined = Box::pin(async {
        let mut evidence = Box::pin(observe(facts)).await?;
        Box::pin(examine_process(facts, &mut evidence)).await;
        Ok::<_, ReadError>(evidence)
    });
    let (evidence, load) = tokio::join!(examined, Box::pin(load::read(facts)));
    let mut evidence = Evidence { load, ..evidence? };
    evidence.drops_connections = blocking(is_conntrack_full).await??;
    let target = facts.target().clone();
    let mut evidence = blocking(move || {
        let mut places: Vec<PathBuf> = data_paths(&target).collect();
        if evidence.fails_to_start() {
            places.extend(findings::written_places(&evidence));
        }
        evidence.full_path = places.into_iter().find(|path| findings::is_full(path));
        evidence.findings = findings::all(&evidence, &target);
        evidence
    })
    .await?;
    if evidence.findings.iter().any(|f| f.cause.path.is_some()) {
        let places = Box::pin(Places::of(facts.target())).await?;
        let all = std::mem::take(&mut evidence.findings).into_iter();
        evidence.findings = blocking(move || all.map(|f| f.within(&places)).collect()).await?;
    }
    findings::retry_lookups(&mut evidence).await;
    let edits = Box::pin(edits::read(facts, &mut evidence)).await?;
    Box::pin(servers::examine(facts, &mut evidence)).await;
    edits::apply(&mut evidence, edits);
    Box::pin(edits::retest(facts, &mut evidence)).await;
    let (mut cause, mask) = (
        attempts::conclude(evidence.clone()),
        super::snapshots::mask_of(facts).await,
    );
    let is_unchanged = evidence.changes.as_ref().is_some_and(Vec::is_empty);
    if let Some(known) = evidence
        .snapshot
        .clone()
        .filter(|_| is_unchanged && evidence.fails_to_start())
        && matches!(
            cause.kind,
            Kind::BadConfig | Kind::CrashLoop | Kind::DataCorrupt
        )
        && cause.table.is_none()
    {
        let error = cause
            .evidence
            .clone()
            .filter(|_| cause.kind == Kind::BadConfig)
            .unwrap_or_default();
        if let Some(file) = blocking(move || known.damaged_data(&error)).await? {
            cause = Cause {
                path: Some(file.display().to_string()),
                evidence: cause.evidence,
                ..Cause::measured(Kind::DataCorrupt)
            }
            .summarized();
        }
    }
    state::describe(&mut cause, &evidence);
    if cause.evidence.is_none() && evidence.health.as_ref().is_some_and(|health| !health.is_up) {
        let line = facts.report().new_error;
        cause.evidence = line.map(|line| excerpt(&line));
    }

    // A parser may take a part of a password for a host or for a relative path.
    let quoted = (cause.evidence.iter_mut())
        .chain(&mut cause.peer)
        .chain(cause.path.iter_mut().filter(|path| !path.starts_with('/')));
    let description = cause.kind.description();
    let (own, detail) = match cause.summary.strip_prefix(description) {
        Some(detail) => (description, detail),
        None => ("", cause.summary.as_str()),
    };
    let mut detail = detail.to_owned();
    for text in quoted {
        let masked = mask.apply(text);
        detail = detail.replace(text.as_str(), &masked);
        *text = masked;
    }
    cause.summary = format!("{own}{}", mask.apply_to_statement(&detail));
    Ok(Some(cause))
}

/// Collects the other facts. The log is read after the health check, which may cause an error in it.
async fn observe(facts: &Facts) -> Result<Evidence, ReadError> {
    let target = facts.target();
    let now = time::timestamp(SystemTime::now());
    let (health, dependencies, service) =
        tokio::join!(facts.health(), facts.dependencies(), facts.service());
    let (log, port, is_remote) = tokio::join!(
        Box::pin(log::after_check(facts)),
        facts.port(),
        is_remote(target)
    );
    let (unit, health) = (facts.unit().await?.cloned(), health?.cloned());
    let port = port?;
    // Another probe may have read the health earlier.
    let checked_at = health.as_ref().map_or(now, |health| health.began_at);
    // The guards report a snapshot that cannot be read.
    let snapshot = facts.known_good().ok().flatten();
    let mut lines = log?.all;
    let report = facts.report();
    let is_failing = health.as_ref().is_some_and(|health| !health.is_up);
    log::include(&mut lines, report.new_error.filter(|_| is_failing), now);
    let container = super::container::in_place_of_unit(facts).await.cloned();
    let taken_port = match container.clone().filter(|own| own.has_failed_start) {
        Some(own) => blocking(move || containers::taken_port(&own)).await?,
        None => None,
    };
    Ok(Evidence {
        has_just_booted: target.settings.contains_key(hale_host::boot::AWAITED),
        is_check_unproven: health
            .as_ref()
            .is_some_and(|health| health.is_checked() && is_unproven(facts, &health.address)),
        snapshot,
        opened_at: log::opened_at(target),
        unit,
        container,
        taken_port,
        program: program(target).await,
        absence: hale_host::boot::absence(target),
        reports_restart_loop: reports(target, "container_failed", Some("restart_loop")),
        service: service?.cloned().unwrap_or_default(),
        health,
        checked_at,
        is_remote,
        answers_itself: report.answers_itself,
        port: port.cloned(),
        owns_port: target.number("port").is_some()
            && port.is_some_and(|p| p.covers(target.text("host"))),
        is_declared_daemon: target.text("software").is_some()
            || target.settings.get("keep_running") == Some(&true.into()),
        may_be_job: target.settings.contains_key(hale_host::unit::MAY_BE_JOB),
        dependencies: dependencies?.cloned().unwrap_or_default(),
        lines,
        was_oom_killed: reports(target, "process_oom_killed", None),
        check_timed_out: reports(target, "check_failed", Some("timeout")),
        check_failed: reports(target, "check_failed", None),
        sensor_failed: reports(target, "health_check_failed", None),
        ..Evidence::default()
    })
}

async fn program(target: &Target) -> Option<Result<hale_host::manager::State, ReadError>> {
    Some(
        Box::pin(hale_services::health::program::state(
            &hale_host::manager::Managed::program(target)?,
        ))
        .await,
    )
}

/// Returns whether the target is one of the node's services, and no snapshot shows that a check passed.
fn is_unproven(facts: &Facts, address: &str) -> bool {
    let mut services = facts.resources.clients.settings.services.keys();
    services.any(|name| Some(name.as_str()) == facts.target().text("name"))
        && facts
            .known_good()
            .is_ok_and(|known| known.is_none_or(|k| !k.passed_checks.contains(address)))
}

/// Finds out what a service that may be running is doing or waiting for.
async fn examine_process(facts: &Facts, evidence: &mut Evidence) {
    if evidence.unit.as_ref().is_some_and(|unit| unit.is_down()) {
        return;
    }
    let failure = evidence.health.as_ref().and_then(|health| health.failure);
    if evidence.health.is_none() {
        evidence.database = databases::own_state(facts, &evidence.service.product).await;
    }
    if failure.is_some() || evidence.check_failed || evidence.database.is_some() {
        evidence.start_allowance = Box::pin(quiet_start::read(facts, evidence)).await;
    }
    let is_silent = failure == Some(FailureKind::Timeout)
        || evidence.database == Some(State::Timeout)
        || evidence.health.is_none() && evidence.check_timed_out;
    if evidence.is_failing_worker() {
        let activity = facts.activity().await;
        evidence.is_idle = matches!(activity, Ok(Some(activity)) if !activity.is_working);
    }
    if failure == Some(FailureKind::Timeout) {
        evidence.fails_slowly = slow::fails(facts, &evidence.service);
    }
    if evidence.service.is_backend && is_silent {
        let activity = facts.activity().await.ok().flatten();
        evidence.is_working = activity.is_some_and(|activity| activity.is_working);
    } else if is_silent {
        let (peer, database) = tokio::join!(
            silent_peer(&evidence.service.pids),
            databases::fault(facts, true)
        );
        evidence.blocked_by = peer.or(database);
        if let Some(port) = evidence.port.as_mut().filter(|_| evidence.service.is_proxy) {
            port.confirm_backlog().await;
        }
    } else if matches!(
        failure,
        Some(FailureKind::HttpStatus | FailureKind::RequestsFail)
    ) && !evidence.service.is_proxy
    {
        evidence.blocked_by = databases::fault(facts, false).await;
    }
}

/// Returns whether the incident has an event of this kind and, if given, cause.
fn reports(target: &Target, kind: &str, cause: Option<&str>) -> bool {
    let mut events = target.incident["events"].as_array().into_iter().flatten();
    events.any(|e| e["kind"] == kind && cause.is_none_or(|cause| e["fields"]["cause"] == cause))
}

/// Returns whether every health check connects to another host.
async fn is_remote(target: &Target) -> bool {
    let checks = Check::all(target);
    for check in &checks {
        match check.probe().and_then(|probe| probe.endpoint()) {
            Some((host, _)) if !address::is_this_host(&host).await => {}
            _ => return false,
        }
    }
    !checks.is_empty()
}

/// Returns a server that keeps an unresponsive service waiting.
async fn silent_peer(pids: &[i32]) -> Option<Cause> {
    let sockets = tool::sockets().await.ok()?;
    let peers = requests::unresponsive_peers(&pids.iter().copied().collect(), &sockets);
    peers.first().map(|peer| classify::dependency_down(peer))
}

/// Returns the configured places to which the service writes.
pub(super) fn data_paths(target: &Target) -> impl Iterator<Item = PathBuf> {
    let keys = ["data_dir", "log_dir", "log_path"].into_iter();
    keys.filter_map(|key| target.text(key).map(PathBuf::from))
}

/// Returns whether the kernel's connection table is so full that it drops new connections.
fn is_conntrack_full() -> Result<bool, ReadError> {
    let read = |name| sysctl::number(&format!("net.netfilter.nf_conntrack_{name}")).if_visible();
    let sizes = read("count")?.zip(read("max")?);
    Ok(sizes.is_some_and(|(count, max)| max > 0 && count >= max - max / 20))
}

#[cfg(test)]
mod tests;
