//! Finds a service that a boot has started before its address or its disk was there. It runs and may
//! pass its checks, but only a restart gives it what it lacks.

use super::Recorder;
use crate::facts::snapshots::read_running;
use crate::facts::{Facts, container};
use hale_host::time::now;
use hale_host::{ReadError, blocking, path, proc};
use hale_monitor::{Input, Observation, Source};
use hale_services::health::{Failure, FailureKind};
use hale_snapshots::capture::Capture;
use hale_snapshots::known_good::Snapshot;
use hale_snapshots::known_good::running::Running;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Later than this after a boot, no race explains what a service lacks.
const BOOT_PERIOD: Duration = Duration::from_mins(15);
/// A server may open its ports one after the other, or try again.
const MIN_AGE: Duration = Duration::from_secs(20);

/// Returns whether all ports are high, and the settings name one of them.
///
/// Discovery gives a service with a low port a check. If the configuration leaves such a port out,
/// the unit may be a job that only serves its metrics.
pub(super) fn has_fixed_high_port(running: &Running, capture: &Capture) -> bool {
    let scan = &capture.scan;
    let is_named = |port: String| {
        let mut texts = scan.state.files.keys().filter_map(|file| scan.text(file));
        texts.any(|text| {
            text.split(|c: char| !c.is_ascii_alphanumeric())
                .any(|word| word == port)
        })
    };
    running.listens.is_empty()
        && running
            .addresses
            .iter()
            .any(|address| is_named(address.port().to_string()))
}

fn uptime() -> Duration {
    let init = proc::of(1).stat();
    init.map_or(Duration::MAX, |init| init.elapsed())
}

impl Recorder {
    /// Looks for the same in a service whose failing check keeps it from being read for a snapshot.
    pub(super) async fn explain_failed_boot(&mut self) {
        let findings = &self.report.findings;
        let is_unexplained = findings.iter().any(|one| one.source.is_teams())
            && findings.iter().all(|one| one.source != Source::Start);
        if !is_unexplained || Instant::now() < self.read_at || uptime() >= BOOT_PERIOD {
            return;
        }
        self.read_at = Instant::now() + super::MIN_IDLE_DELAY;

        let facts = (self.facts)();
        let look = async {
            let running = Arc::new(read_running(&facts, None).await?);
            let own = self.take_reading(&facts, running).await?;
            self.has_started_early(&facts, &own.old, &own.running, &own.capture)
                .await
        };
        if let Err(error) = Box::pin(look).await {
            tracing::debug!(service = %self.service, %error, "failed to compare a failing service with its snapshot");
        }
    }

    /// Returns whether the service lacks something, and reports that once it has lasted.
    pub(super) async fn has_started_early(
        &self,
        facts: &Facts,
        old: &Snapshot,
        running: &Running,
        capture: &Capture,
    ) -> Result<bool, ReadError> {
        let uptime = uptime();
        let Some(main) = running.main().filter(|_| uptime < BOOT_PERIOD) else {
            return Ok(false);
        };
        let report = |failure| {
            let lack = Observation::new(Source::Start, "", Some(failure));
            facts
                .resources
                .monitoring
                .take(facts.name(), Input::Observed(lack));
        };

        if let Some(own) = container::in_place_of_unit(facts).await {
            let (binds, pid) = (own.binds.clone(), main.pid);
            let hidden =
                blocking(move || binds.iter().find_map(|bind| hidden_directory(pid, bind))).await?;
            return Ok(hidden.map(report).is_some());
        }

        // An edit may have closed the port, and an address that the host lacks may belong to its standby now.
        let is_as_before = old.started_at < now().minus(uptime) && capture.differences.is_empty();
        let replaces = |open: &SocketAddr, known: &SocketAddr| {
            open.ip() == known.ip()
                || open.port() == known.port() && !old.lasting_addresses.contains(open)
        };
        let is_lost = |known: &&SocketAddr| {
            !known.ip().is_unspecified()
                && !known.ip().is_loopback()
                && running.addresses.iter().all(|open| !replaces(open, known))
        };
        let Some(lost) = old
            .lasting_addresses
            .iter()
            .find(is_lost)
            .filter(|_| is_as_before)
        else {
            return Ok(false);
        };

        let patience =
            Duration::from_millis(old.habits.longest_start_ms.unwrap_or_default()).max(MIN_AGE);
        if main.elapsed() >= patience && proc::net::own_addresses()?.contains(&lost.ip()) {
            let why = format!(
                "it has not listened on {lost} since the reboot, and may have started before that address existed"
            );
            report(Failure::new(FailureKind::Other, why));
        }
        Ok(true)
    }
}

/// Describes a container that still has the directory which a later mount hides on the host. This blocks.
fn hidden_directory(pid: i32, [source, destination]: &[String; 2]) -> Option<Failure> {
    let (seen, is_empty) = proc::of(pid).directory(destination).ok()?;
    let real = path::metadata(source).ok()?;
    let is_hidden = (seen.dev(), seen.ino()) != (real.dev(), real.ino())
        && path::list(source).ok()?.next().is_some();

    // A deploy also replaces a directory, but within its file system.
    if !is_empty && seen.dev() == real.dev() {
        return None;
    }

    // A restart would hide what it has written there meanwhile.
    let kind = if is_empty {
        FailureKind::Other
    } else {
        FailureKind::SomeRequestsFail
    };
    is_hidden.then(|| Failure::new(kind, format!("it started before {source} was mounted, and does not see its files in {destination}")))
}
