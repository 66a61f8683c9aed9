//! The faults that the demo injects, and the independent checks that they are fixed.

use crate::demo::service;
use crate::demo::world::World;
use crate::demo::{DemoError, cannot};
use hale_model::Stage;
use std::io::Write;
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// A service is restarted with a release that does not load.
    BadDeploy,
    /// A service process hangs: it keeps its port and answers nothing.
    HungService,
    /// A log grows without end in a scratch directory.
    RunawayLog,
    /// A client leaks idle connections until PostgreSQL refuses new ones.
    ExhaustedPool,
}

/// In order of injection. The last takes longest to verify, which leaves time to kill the leader.
pub(super) const ALL: [Fault; 4] = [
    Fault::BadDeploy,
    Fault::RunawayLog,
    Fault::ExhaustedPool,
    Fault::HungService,
];

/// How large the runaway log becomes, in bytes.
const RUNAWAY_BYTES: usize = 48 << 20;
/// A log directory is healthy again below this, in bytes.
const HEALTHY_LOG_BYTES: u64 = 16 << 20;

impl Fault {
    /// Returns the name used by `--only` and `--json`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::BadDeploy => "a bad configuration and code deploy",
            Self::HungService => "a hung service",
            Self::RunawayLog => "a runaway log",
            Self::ExhaustedPool => "an exhausted connection pool",
        }
    }

    pub(super) fn description(self) -> &'static str {
        match self {
            Self::HungService => {
                "a hung service; `shop` keeps its port open but responds to no request"
            }
            Self::BadDeploy => {
                "a bad deploy; `billing` exits at its start. Hale gives the author 15 s to correct it"
            }
            Self::RunawayLog => "a runaway log; `reports` writes 50 MB of debug lines",
            Self::ExhaustedPool => {
                "an exhausted connection pool; a client leaks connections until PostgreSQL refuses more"
            }
        }
    }

    pub(super) fn service(self) -> &'static str {
        match self {
            Self::BadDeploy => "billing",
            Self::HungService => "shop",
            Self::RunawayLog => "reports",
            Self::ExhaustedPool => "postgresql",
        }
    }

    /// Returns the stage at which to kill the leader, so that the playbook is still running.
    pub(super) fn moment(self) -> Stage {
        match self {
            // After the restart, the playbook checks for 2 s that the service stays up.
            Self::HungService | Self::BadDeploy => Stage::Acted,
            // These finish within milliseconds of their first step.
            Self::RunawayLog | Self::ExhaustedPool => Stage::Leased,
        }
    }

    /// Returns whether `--only` selects the fault.
    pub(super) fn is_wanted(self, only: &[String]) -> bool {
        let named = |part: &String| {
            self.name().contains(part.as_str()) || self.service().contains(part.as_str())
        };
        only.is_empty() || only.iter().any(named)
    }

    /// Returns whether this machine has what the fault needs.
    pub(super) fn is_possible(self, world: &World) -> bool {
        self != Self::ExhaustedPool || world.postgres.is_some()
    }

    pub(super) async fn inject(self, world: &mut World) -> Result<(), DemoError> {
        match self {
            Self::HungService => service::hang(&world.dir.join("shop")),
            Self::BadDeploy => service::deploy(&world.dir.join("billing"), world.billing_port),
            Self::RunawayLog => {
                let path = world.log_file();
                let line = "DEBUG reports: cache entry 4711 was looked at again, nothing changed\n";
                let written = tokio::task::spawn_blocking(move || {
                    let mut log = std::fs::OpenOptions::new().append(true).open(path)?;
                    log.write_all(line.repeat(RUNAWAY_BYTES / line.len()).as_bytes())
                });
                let exited = |_| DemoError::Failed("the demo's log writer exited early".into());
                let written = written.await.map_err(exited)?;
                written.map_err(cannot("write the demo's log"))
            }
            Self::ExhaustedPool => match &mut world.postgres {
                Some(cluster) => cluster.exhaust().await.map(drop),
                None => Ok(()),
            },
        }
    }

    /// Checks independently of Hale whether the fault is fixed, and returns the evidence.
    pub(super) async fn check(self, world: &mut World) -> (bool, String) {
        match self {
            Self::BadDeploy => {
                let config =
                    std::fs::read_to_string(service::config_file(&world.dir.join("billing")));
                let script = std::fs::read_to_string(service::script(&world.dir.join("billing")));
                if !config.is_ok_and(|text| text == service::GOOD_CONFIG)
                    || !script.is_ok_and(|text| text == service::GOOD_SCRIPT)
                {
                    return (false, "the release was not restored".into());
                }
                match service::wait_until_healthy(world.billing_port, Duration::from_secs(2)).await
                {
                    Ok(()) => (
                        true,
                        "the last known good release is back, and billing returns HTTP 200".into(),
                    ),
                    Err(e) => (false, e.to_string()),
                }
            }
            Self::HungService => {
                match service::wait_until_healthy(world.shop_port, Duration::from_secs(2)).await {
                    Ok(()) => (true, "the shop returns HTTP 200 again".into()),
                    Err(e) => (false, e.to_string()),
                }
            }
            Self::RunawayLog => {
                let bytes = std::fs::metadata(world.log_file()).map_or(0, |m| m.len());
                let text = format!("the log is {:.1} MB", bytes as f64 / 1e6);
                (bytes > 0 && bytes < HEALTHY_LOG_BYTES, text)
            }
            Self::ExhaustedPool => {
                let busy_left = world.busy_sessions_left();
                let Some(cluster) = &world.postgres else {
                    return (false, "no PostgreSQL".into());
                };
                let connected = cluster.connect("demo-proof").await;
                match (connected, busy_left) {
                    (Ok(_), true) => (
                        true,
                        "new connections succeed; the busy session is intact".into(),
                    ),
                    (Ok(_), false) => (false, "the busy session was also terminated".into()),
                    (Err(e), _) => (false, format!("a new connection is refused: {e}")),
                }
            }
        }
    }
}
