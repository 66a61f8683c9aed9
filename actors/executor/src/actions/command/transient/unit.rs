//! Names and starts a step's transient unit, and kills the processes in it.

use crate::actions::ActionError;
use hale_host::proc::{self, View};
use hale_host::systemd::{self, TransientUnit};
use hale_host::{Error, Runner, Systemd};
use rustix::process::{Pid, Signal, geteuid, getpid, kill_process};
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::io;

const PREFIX: &str = "hale-step-";
const SUFFIX: &str = ".service";
/// Bounds the scans of `/proc` when processes fork as fast as they are killed.
const MAX_KILL_ROUNDS: usize = 20;

const PROPERTIES: [&str; 4] = [
    // A daemon that the step starts on purpose outlives the helper.
    "KillMode=process",
    // The unit starts during a stuck boot, and a shutdown lets the node finish the step.
    "DefaultDependencies=no",
    // Connecting to a hung journald would block the start.
    "StandardOutput=null",
    "StandardError=null",
];
/// Keeps the helper alive to report an OOM-killed command. Requires systemd 243.
const OOM_POLICY: &str = "OOMPolicy=continue";

/// Returns whether this process can start system units and be reached from them.
pub(super) fn is_available() -> bool {
    geteuid().is_root() && systemd::is_booted() && proc::of(1).shares(View::Network) != Ok(false)
}

/// The unit of one attempt at one step.
#[derive(Clone)]
pub(super) struct Unit(String);

impl Unit {
    /// Returns a unit with a random name. The name is also that of the control socket, which another
    /// user could bind first if it were predictable.
    pub(super) fn unique() -> Self {
        let random = RandomState::new().hash_one(PREFIX);
        Self(format!("{PREFIX}{random:016x}{SUFFIX}"))
    }

    pub(super) fn parse(name: &str) -> io::Result<Self> {
        if name.starts_with(PREFIX) && name.ends_with(SUFFIX) {
            return Ok(Self(name.to_owned()));
        }
        let message = format!("`{name}` is not the unit of a step");
        Err(io::Error::new(io::ErrorKind::InvalidInput, message))
    }

    pub(super) fn name(&self) -> &str {
        &self.0
    }

    /// Queues the unit's start job. The helper gets the unit's name as its last argument.
    pub(super) async fn start(
        &self,
        description: &str,
        helper: &[String],
    ) -> Result<(), ActionError> {
        // Dropping this future kills the client process, so no stop request is needed.
        let systemd = Systemd::new(Runner::inherited());
        let argv = helper.iter().map(String::as_str).chain([self.name()]);
        let unit = TransientUnit {
            name: self.name(),
            description,
            properties: &[&PROPERTIES[..], &[OOM_POLICY]].concat(),
            argv: &argv.collect::<Vec<_>>(),
        };
        let started = match systemd.start_transient(unit).await {
            // An older systemd rejects the property, and does not stop units on OOM kills.
            Err(Error::Failed(output)) if output.stderr.contains("OOMPolicy") => {
                let properties = &PROPERTIES;
                let unit = TransientUnit { properties, ..unit };
                systemd.start_transient(unit).await
            }
            result => result,
        };
        started.map_err(Into::into)
    }

    /// Sends SIGKILL to every process in the unit except the caller, without asking systemd.
    pub(super) async fn kill_processes(&self) {
        let unit = self.clone();
        let kill = move || {
            let mut seen = HashSet::from([getpid()]);
            for _ in 0..MAX_KILL_ROUNDS {
                let before = seen.len();
                for pid in unit.processes().filter(|pid| seen.insert(*pid)) {
                    let _ = kill_process(pid, Signal::KILL);
                }
                if seen.len() == before {
                    break;
                }
            }
        };
        let _ = tokio::task::spawn_blocking(kill).await;
    }

    /// Scans `/proc`, which works with cgroup v1 and v2 wherever they are mounted.
    fn processes(&self) -> impl Iterator<Item = Pid> {
        proc::in_unit(&self.0)
            .unwrap_or_default()
            .into_iter()
            .filter_map(Pid::from_raw)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_step_units_are_accepted() {
        assert!(Unit::parse(Unit::unique().name()).is_ok());
        assert_ne!(Unit::unique().name(), Unit::unique().name());
        for name in ["", "hale.service", "system.slice"] {
            assert!(Unit::parse(name).is_err(), "{name}");
        }
    }
}
