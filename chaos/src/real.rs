//! Injects faults into a cluster of real `hale` processes while clients write and contend for
//! leases. The simulation's oracle then checks the audit logs and the clients' history.
//!
//! Each host gets a network namespace if possible, and otherwise a loopback port; the report states
//! which. The seed determines the fault schedule, but not its exact timing.

mod audit;
mod caps;
mod churn;
mod clock;
mod disk;
mod faults;
mod host;
mod hosts;
mod inject;
mod link;
mod network;
mod playbooks;
mod report;
mod scenario;
mod syscalls;
mod tool;
mod verdict;
mod workload;

pub use faults::{RealFault, Step, Whom};
pub use link::Frames;
pub use report::{Report, markdown, timeline};
pub use scenario::{Scenario, plan};

use crate::event::Happened;
use hosts::Hosts;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use workload::Workload;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The schedule's seed.
    pub seed: u64,
    /// The number of hosts.
    pub hosts: usize,
    /// The kinds of fault to inject.
    pub scenario: Scenario,
    /// How long faults are injected.
    pub time: Duration,
    /// The average pause between faults.
    pub pause: Duration,
    /// The `hale` to run.
    pub hale: PathBuf,
    /// An older binary that the hosts run until the first rolling restart.
    pub from: Option<PathBuf>,
    /// The working directory. It is removed afterwards unless an invariant was violated.
    pub dir: PathBuf,
    /// Whether to use loopback even if namespaces are available.
    pub loopback: bool,
    /// Whether the hosts have a round trip of 300 ms and 1 % loss throughout.
    pub wide_area: bool,
}

/// A failure of the harness. Violated invariants appear in the report instead.
#[derive(Debug, thiserror::Error)]
pub enum RealError {
    /// A file or process operation failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation.
        what: String,
        /// The cause.
        source: std::io::Error,
    },
    /// A host did not become ready, or the cluster did not form.
    #[error("{0}")]
    NotReady(String),
}

impl RealError {
    fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }
}

/// Runs the plan, and returns the report and the event log. `progress` receives a line per step.
///
/// # Errors
/// Fails if the cluster cannot be set up.
pub async fn run(
    plan: &Plan,
    mut progress: impl FnMut(&str),
) -> Result<(Report, Vec<Happened>), RealError> {
    let mut hosts = Hosts::create(plan, &mut progress).await?;
    let start = Instant::now();
    progress("clients start writing and contending for leases");
    let workload = Workload::start(&hosts, plan.wide_area);
    let sampler = audit::Sampler::start(&hosts, start);
    let (mut done, mut left_out) = (vec![], vec![]);
    for step in scenario::plan(plan.seed, plan.hosts, plan.pause, plan.scenario) {
        if start.elapsed() >= plan.time {
            break;
        }
        tokio::time::sleep(step.after).await;
        let leader = hosts.leader().await;
        let from_ms = start.elapsed().as_millis() as u64;
        let at = from_ms as f64 / 1000.0;
        let description = match hosts.begin(&step.fault, leader).await {
            Ok(description) => description,
            Err(why) => {
                progress(&format!("{at:>6.1} s  skipped ({why}): {:?}", step.fault));
                left_out.push((step.fault, why));
                hosts.end()?;
                continue;
            }
        };
        let was_led = leader.is_some();
        progress(&format!("{at:>6.1} s  {description}"));
        tokio::time::sleep(step.lasts).await;
        hosts.end()?;
        let until_ms = start.elapsed().as_millis() as u64;
        done.push(report::Done {
            from_ms,
            until_ms,
            fault: step.fault,
            was_led,
            description,
        });
    }
    progress("fault injection finished; waiting for the cluster to settle");
    hosts.all_up().await?;
    if plan.scenario == Scenario::Churn {
        let misplaced = hosts.await_preferred_voters().await.err();
        hosts.failed.extend(misplaced);
    }
    let seen = workload.end().await;
    // The verdict downloads every host's whole audit log.
    hosts.network.iter_mut().for_each(network::Network::gather);
    let mut verdict = verdict::of(&hosts, &seen, sampler, start).await?;
    verdict.violations.append(&mut hosts.failed);
    let log = std::mem::take(&mut verdict.log);
    let report = report::of(
        plan,
        &hosts,
        (&done, left_out),
        seen,
        verdict,
        start.elapsed(),
    );
    hosts.tear_down(report.wrong.is_empty());
    Ok((report, log))
}
