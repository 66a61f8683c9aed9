//! Reads what a deploy needs to know about a service.

pub mod forecast;
pub mod images;
pub mod leftovers;
pub mod loading;
pub mod topology;

use crate::facts::{Facts, container, quotes, snapshots};
use crate::verdict;
use hale_host::container::{Health, State as ContainerState};
use hale_host::manager::Managed;
use hale_host::path::Control;
use hale_host::proc::net;
use hale_host::{Optional, ReadError, blocking, config_test, proc};
use hale_model::change::{Change, IMAGE, Part, State};
use hale_model::{Timestamp, human, redact};
use hale_monitor::{Monitor, Source};
use hale_snapshots::known_good::data::DataListing;
use hale_snapshots::known_good::running::start_of;
use hale_snapshots::known_good::{Snapshot, Store, tree};
use std::path::PathBuf;
use std::time::{Duration, Instant};

const MAX_TEXT_BYTES: usize = 600;

/// One examination of a service.
#[derive(Debug, Clone, Default)]
pub struct Look {
    /// How it fails, if it does.
    pub failure: Option<String>,
    /// Whether a service that is still starting would not fail in that way.
    pub rules_out_start: bool,
    /// Whether the team has a check for it. Its container's check counts once the engine has stopped
    /// waiting for that.
    pub has_check: bool,
    /// Whether that check is what fails.
    pub fails_check: bool,
    /// Since when its check programs and heartbeats have passed, if it has any.
    pub checked_at: Option<Timestamp>,
    /// Whether it was stopped or removed on request.
    pub is_stopped: bool,
    /// Whether it is a container whose processes listen on no TCP port. Its engine still accepts clients.
    pub is_deaf: bool,
    /// Its oldest process.
    pub pid: Option<i32>,
    /// When that process started.
    pub started_at: Option<Timestamp>,
    /// When its newest process started.
    pub loaded_at: Option<Timestamp>,
    /// The processor time that its processes have used.
    pub cpu: Duration,
    /// How often systemd or Docker has restarted it.
    pub restarts: u64,
    /// When its last run crashed, if its supervisor keeps that instead.
    pub crashed_at: Option<Timestamp>,
    /// How long its checks and probes took. It is unknown while the host is overloaded.
    pub latency: Option<Duration>,
}

/// What the team has written to say whether a service works. A heartbeat does not say so in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TeamsCheck {
    /// A request, which stands for all of Hale's own.
    Url,
    /// A program, which may test something else than the service's responses.
    Program,
}

/// Examines a service.
///
/// # Errors
/// If its manager or its processes cannot be read.
pub async fn look(facts: &Facts, check: Option<TeamsCheck>) -> Result<Look, ReadError> {
    let service = facts.service().await?.cloned().unwrap_or_default();
    let mut look = Box::pin(read_runtime(facts, &service.pids)).await?;

    let target = facts.target();
    let has_exited = match facts.unit().await? {
        Some(unit) => unit.sub_state.starts_with("auto-restart"),
        None => {
            !service.is_running
                && (Managed::with_manager(target).is_some() || target.text("pid_file").is_some())
        }
    };
    let runtime = match verdict::of_runtime(facts).await? {
        None | Some((Source::Transition, _)) if has_exited => {
            Some((Source::Runtime, "it has exited".into()))
        }
        other => other,
    };

    let began = Instant::now();
    let mut report = verdict::examine(facts, runtime).await?;
    let second = Duration::from_secs(1);
    look.latency = (proc::system::stretched(second) == second).then(|| began.elapsed());

    // A release may change what a probe gets. The team's check says whether that is intended.
    let (has_check, has_url) = (check.is_some(), check == Some(TeamsCheck::Url));
    report.awaits_first_answer &= !has_url;
    report.findings.retain(|one| match one.source {
        Source::Probe => !has_url,
        source => !(has_check && source.is_probe()),
    });
    let fault = report.fault();
    let unanswered = report
        .awaits_first_answer
        .then(|| "it has not answered a probe yet".into());

    let monitoring = &facts.resources.monitoring;
    Ok(Look {
        failure: fault
            .map(|fault| fault.failure.message.clone())
            .or(unanswered),
        rules_out_start: fault.is_some_and(|fault| fault.rules_out_start(service.is_proxy)),
        has_check: has_check || look.fails_check,
        fails_check: look.fails_check
            || has_check && fault.is_some_and(|one| one.source.is_check()),
        checked_at: monitoring.read(facts.name(), Monitor::sensors_passed_at),
        ..look
    })
}

/// Reads what a service's manager and its processes show.
async fn read_runtime(facts: &Facts, pids: &[i32]) -> Result<Look, ReadError> {
    let processes = proc::existing(pids)?;
    let oldest = processes
        .iter()
        .min_by_key(|one| (one.started_ticks, one.pid));
    let mut look = Look {
        pid: oldest.map(|one| one.pid),
        started_at: oldest.map(start_of),
        loaded_at: processes.iter().map(start_of).max(),
        cpu: Duration::from_millis(processes.iter().map(proc::Process::cpu_ms).sum()),
        ..Look::default()
    };

    if let Some(unit) = facts.unit().await? {
        (look.restarts, look.is_stopped) = (unit.restarts, unit.is_down() && unit.was_stopped);
    } else if let Some(program) = Managed::program(facts.target()) {
        let status = Box::pin(program.status()).await?;
        look.crashed_at = status.crashed_at;
        look.is_stopped = status.state == hale_host::manager::State::Stopped;
    } else if let Some(own) = facts.container().await? {
        (look.restarts, look.is_stopped) = (own.restarts, own.was_stopped);
        look.fails_check = own.health == Health::Unhealthy;
        look.is_stopped |= own.state == ContainerState::Stopping;
        let pids = pids.to_vec();
        look.is_deaf = blocking(move || listens(&pids) == Ok(false)).await?;
    } else {
        look.is_stopped = facts.target().text("container").is_some();
    }
    Ok(look)
}

/// Returns whether one of the processes listens on a TCP port of its own network.
fn listens(pids: &[i32]) -> Result<bool, ReadError> {
    for pid in pids {
        // A child may have ended since it was listed.
        let Some(mut sockets) = net::tcp_of(proc::of(*pid)).if_visible()? else {
            continue;
        };
        sockets.retain(|socket| socket.state == net::TcpState::Listen);
        if net::is_holder(*pid, &sockets)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether a change is one of the service's code, its package or its image.
pub fn is_of_code(change: &Change) -> bool {
    change.part == Part::Release || change.subject == IMAGE
}

/// Returns the service's differences from its snapshot.
pub async fn open_changes(facts: &Facts) -> Vec<Change> {
    let mut all = Box::pin(snapshots::differences(facts))
        .await
        .unwrap_or_default();
    all.retain(|change| change.state != State::Good);
    all
}

/// Returns the output of the product's own test, if that rejects the configuration.
pub async fn rejection(facts: &Facts) -> Option<String> {
    let (is_valid, output) = Box::pin(config_test::of_target(facts.target())).await?;
    (!is_valid).then_some(output)
}

/// Returns the most telling line that the service has logged since a time, and never while it worked.
/// If it `has_ended`, that need not look like an error.
pub async fn error(facts: &Facts, since: Timestamp, has_ended: bool) -> Option<String> {
    Box::pin(quotes::of_release(facts, since, has_ended)).await
}

/// Returns the commit of the service's checkout.
pub async fn commit(facts: &Facts) -> Option<String> {
    let known = facts.known_good().ok()??;
    blocking(move || {
        known
            .trees
            .iter()
            .find_map(|(root, tree)| tree.commit(root))
    })
    .await
    .ok()?
}

/// Returns the directories in which a deploy of the service works: its code, and its Compose project.
pub async fn directories(facts: &Facts) -> Vec<PathBuf> {
    let known = facts.known_good().ok().flatten().unwrap_or_default();
    let links = known.trees.values().flat_map(|tree| &tree.links);
    let mut all = Vec::from_iter(known.trees.keys().chain(links).cloned());
    all.extend(project_directory(facts).await);
    all
}

async fn project_directory(facts: &Facts) -> Option<PathBuf> {
    let own = container::in_place_of_unit(facts).await?;
    own.compose.as_ref()?.directory.clone()
}

/// Lists the service's data files, unless there are too many.
pub async fn list_data(facts: &Facts) -> Option<DataListing> {
    let (known, store) = (
        facts.known_good().ok()??,
        facts.resources.known_good.clone(),
    );
    let volumes = volumes(facts).await;
    let list = move || known.list_data(further_data(&known, &store, volumes));
    blocking(list).await.ok()?
}

async fn volumes(facts: &Facts) -> Vec<PathBuf> {
    let own = container::in_place_of_unit(facts).await;
    own.map(|own| own.volumes.clone()).unwrap_or_default()
}

/// Returns the places with data that a snapshot does not name: volumes, and what differs in its trees.
/// This blocks.
fn further_data(known: &Snapshot, store: &Store, volumes: Vec<PathBuf>) -> Vec<(PathBuf, Control)> {
    let mut all = Vec::from_iter(volumes.into_iter().map(|path| (path, Control::default())));
    for (root, own) in &known.trees {
        let delta = own.compare(store, root).unwrap_or_default();
        let data = delta
            .left
            .iter()
            .filter(|name| !delta.context.kept.contains(name));
        all.extend(data.map(|name| (tree::at(root, name), own.named_by.clone())));
    }
    all
}

/// Makes a text that may quote the service's files or responses fit for a record.
pub async fn masked(facts: &Facts, text: &str) -> String {
    let text = snapshots::mask_of(facts).await.apply_to_statement(text);
    human::truncate(
        redact::output(&text).replace(char::is_control, " ").trim(),
        MAX_TEXT_BYTES,
    )
}
