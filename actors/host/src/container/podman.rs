//! Reads Podman with its command. It has no daemon, and a request to its socket would start one.

use super::state::text;
use super::{Container, Engine, MAX_LISTED, MAX_RESPONSE_BYTES, State, now};
use crate::{Output, ReadError, Runner, path, proc, programs};
use serde_json::Value;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// Podman creates this file at its first run as root after a boot.
const ALIVE: &str = "/run/libpod/alive";
const TIMEOUT: Duration = Duration::from_secs(12);
/// A result is shared for this long, because the probes of an incident all ask at once.
const CACHE_TTL: Duration = Duration::from_secs(1);

/// The latest result for each container, with its time.
static CACHE: Mutex<Vec<(Instant, Container)>> = Mutex::const_new(Vec::new());

/// Returns the processes that monitor Podman's containers, one for each that runs. This starts no
/// program, and blocks.
pub fn monitors() -> Vec<i32> {
    if path::is_absent(ALIVE) {
        return vec![];
    }
    proc::select(|pid| Ok(proc::of(pid).name()? == "conmon")).unwrap_or_default()
}

async fn run(arguments: &[&str]) -> Result<Output, ReadError> {
    // For any other user, the command would set up a storage and a namespace of that user's own.
    if !rustix::process::geteuid().is_root() || !programs::is_installed("podman").await {
        let why = "Podman is not installed, or this process is not root";
        return Err(ReadError::Absent(why.into()));
    }
    let runner = Runner::isolated().timeout(TIMEOUT);
    let runner = runner.max_output_bytes(MAX_RESPONSE_BYTES);
    let argv = [&["podman"][..], arguments].concat();
    Ok(Box::pin(runner.run(&argv)).await?)
}

/// Returns those of the containers that exist.
pub(super) async fn inspect(names: &[&str]) -> Result<Vec<Container>, ReadError> {
    let mut cache = CACHE.lock().await;
    cache.retain(|(at, _)| at.elapsed() < CACHE_TTL);
    let cached = |name: &&str| {
        cache
            .iter()
            .find(|(_, c)| c.is_named(name))
            .map(|(_, c)| c.clone())
    };
    if let Some(all) = names.iter().map(cached).collect::<Option<Vec<_>>>() {
        return Ok(all);
    }
    let output = run(&[&["container", "inspect", "--"][..], names].concat()).await?;
    let (mut containers, mut shows_requests) = (vec![], None);
    for inspected in documents(output)? {
        let state = &inspected["State"];
        let has_exited = text(&state["Status"]).map(State::parse) == Some(State::Exited);
        let mut is_requested = state["StoppedByUser"].as_bool();
        if let Some(id) = text(&inspected["Id"]).filter(|_| has_exited && is_requested.is_none()) {
            if shows_requests.is_none() {
                shows_requests = Some(has_stop_flag(id).await?);
            }
            is_requested = (shows_requests == Some(true)).then_some(false);
        }
        containers.extend(Container::parse(
            Engine::Podman,
            &inspected,
            is_requested,
            now(),
        ));
    }
    cache.retain(|(_, old)| containers.iter().all(|new| new.name != old.name));
    cache.extend(containers.iter().map(|c| (Instant::now(), c.clone())));
    Ok(containers)
}

/// Parses the output of `inspect`, which fails for a missing container but prints the others.
pub(super) fn documents(output: Output) -> Result<Vec<Value>, ReadError> {
    let output = match output.stderr.contains("no such container") {
        true if output.stdout.trim().is_empty() => return Ok(vec![]),
        true => output,
        false => output.checked()?,
    };
    serde_json::from_str(&output.stdout).map_err(|e| ReadError::malformed("Podman's output", e))
}

/// Returns whether this version has the flag for a stop request, which its JSON omits if false.
/// Events are no substitute: Podman 4.3 may log only `died` for a stop.
async fn has_stop_flag(id: &str) -> Result<bool, ReadError> {
    let format = "--format={{.State.StoppedByUser}}";
    let output = run(&["container", "inspect", format, "--", id]).await?;
    Ok(output.stdout.trim() == "false")
}

pub(super) async fn running() -> Result<Vec<Container>, ReadError> {
    let listed = run(&["ps", "--quiet", "--no-trunc"]).await?.checked()?;
    let ids: Vec<&str> = listed.stdout.lines().take(MAX_LISTED).collect();
    Box::pin(inspect(&ids)).await
}

pub(super) async fn log(container: &Container, max_lines: usize) -> Result<String, ReadError> {
    let tail = format!("--tail={max_lines}");
    let output = run(&["logs", "--timestamps", &tail, "--", &container.id]).await?;
    let output = output.checked()?;
    Ok(format!("{}\n{}", output.stdout, output.stderr))
}
