//! `hale demo`: starts a cluster of real nodes on this machine, injects 4 real faults and shows
//! their remediation. The leader is killed during the last one. Nothing is left behind.

mod client;
mod deploy;
mod faults;
mod fleet;
mod forming;
mod loss;
mod outcome;
mod ports;
mod postgres;
mod screen;
mod second_time;
pub(crate) mod service;
mod story;
mod summary;
mod world;

use faults::Fault;
use outcome::{Chains, Healing, Outcome};
use screen::Screen;
use std::process::ExitCode;
use tokio::signal::unix::SignalKind;
use tokio::time::Instant;
use world::World;

/// The smallest cluster that survives the loss of a node.
const MIN_FAILOVER_NODES: usize = 3;

#[derive(Debug, Clone, Default)]
pub(crate) struct DemoOptions {
    /// Print only the result, as one JSON object.
    pub(crate) json: bool,
    /// Print every event instead of a summary.
    pub(crate) verbose: bool,
    /// Keep the nodes running afterwards until Ctrl-C.
    pub(crate) keep: bool,
    /// The number of nodes, at least 1.
    pub(crate) nodes: usize,
    /// Selects the faults whose name or service contains one of these. Empty selects all.
    pub(crate) only: Vec<String>,
    /// Shows a learned fix and a standing approval in place of the faults.
    pub(crate) second_time: bool,
}

/// An error that stops the demo.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DemoError {
    /// An operation on a file, process or socket failed.
    #[error("cannot {what}")]
    Io {
        what: String,
        #[source]
        source: std::io::Error,
    },
    #[error("request {path} to a demo node failed")]
    Node {
        path: String,
        #[source]
        source: reqwest::Error,
    },
    #[error("{0}")]
    Failed(String),
    /// A signal stopped the demo.
    #[error("interrupted; everything was cleaned up")]
    Interrupted,
}

/// Returns a function that names the operation of an I/O error.
fn cannot(what: &str) -> impl Fn(std::io::Error) -> DemoError + Copy {
    move |source| DemoError::Io {
        what: what.to_owned(),
        source,
    }
}

/// Runs the demo. Succeeds only if every fault was fixed, the cluster survived the loss of its
/// leader, and the audit log verifies and is identical on every node.
///
/// # Errors
/// If the demo's own parts could not be started.
pub(crate) async fn run(options: DemoOptions) -> Result<ExitCode, DemoError> {
    let began = Instant::now();
    if !faults::ALL.iter().any(|f| f.is_wanted(&options.only)) {
        let names: Vec<&str> = faults::ALL.iter().map(|f| f.service()).collect();
        return Err(DemoError::Failed(format!(
            "--only matches no fault; choose from {}",
            names.join(", ")
        )));
    }
    let mut screen = Screen::new(options.json, options.verbose);
    let nodes = options.nodes.max(1);
    screen.title(nodes);
    let work = async {
        let mut world = World::build(&mut screen, nodes, options.second_time).await?;
        let outcome = show(&mut world, &mut screen, began, options).await;
        if !matches!(outcome, Ok(ExitCode::SUCCESS)) {
            screen.logs(&world.fleet.logs());
        }
        outcome
    };
    // Every exit drops the world, which stops everything that the demo started.
    tokio::select! {
        biased;
        // Polled first: the same signal ends `--keep`, which is not an interruption.
        outcome = work => outcome,
        () = shutdown_signal() => Err(DemoError::Interrupted),
    }
}

/// Waits for SIGINT, SIGTERM or SIGHUP.
pub(crate) async fn shutdown_signal() {
    let received = |kind| async move {
        match tokio::signal::unix::signal(kind) {
            Ok(mut signal) => drop(signal.recv().await),
            Err(_) => std::future::pending().await,
        }
    };
    tokio::select! {
        () = received(SignalKind::interrupt()) => {}
        () = received(SignalKind::terminate()) => {}
        () = received(SignalKind::hangup()) => {}
    }
}

async fn show(
    world: &mut World,
    screen: &mut Screen,
    began: Instant,
    options: DemoOptions,
) -> Result<ExitCode, DemoError> {
    let formed = forming::form(world, screen).await?;
    if options.second_time {
        let story = second_time::show(world, screen).await?;
        screen.json(&story);
        return Ok(ExitCode::SUCCESS);
    }

    let mut events = world.holder().api.follow().await?;
    let mut faults = Vec::new();
    for fault in faults::ALL
        .into_iter()
        .filter(|f| f.is_wanted(&options.only))
    {
        match fault.is_possible(world) {
            true => faults.push(fault),
            false => screen.skipped(fault.name(), "PostgreSQL cannot be started on this machine"),
        }
    }
    let mut outcome = Outcome {
        formed,
        ..Outcome::default()
    };
    let has_failover = world.fleet.members.len() >= MIN_FAILOVER_NODES;
    for (left, fault) in (0..faults.len()).rev().zip(faults) {
        let with_loss = has_failover && left == 0;
        run_fault(world, screen, &mut events, fault, with_loss, &mut outcome).await?;
    }
    let is_undone =
        !Fault::BadDeploy.is_wanted(&options.only) || deploy::show(world, screen).await?;
    outcome.chain = world.holder().api.get("/v1/audit/verify").await?;
    outcome.chains = Chains::compare(&world.fleet).await?;
    screen.chain(&outcome.chain, &outcome.chains);
    let is_good = is_undone && outcome.is_good(has_failover);
    let summary = outcome.summary(world, began.elapsed(), is_good);
    screen.summary(is_good, &summary, options.keep);
    if options.keep {
        let mut links = Vec::new();
        for member in &world.fleet.members {
            links.push(member.api.login_link().await?);
        }
        screen.keep(&world.fleet, &links);
        shutdown_signal().await;
    }
    Ok(match is_good {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    })
}

/// Injects a fault and follows its remediation. Kills the leader meanwhile if `with_loss` is set.
async fn run_fault(
    world: &mut World,
    screen: &mut Screen,
    events: &mut client::Events,
    fault: Fault,
    with_loss: bool,
    outcome: &mut Outcome,
) -> Result<(), DemoError> {
    screen.fault(fault.description());
    let broken = Instant::now();
    let began_at = hale_support::now();
    fault.inject(world).await?;
    let mut follower = story::Follower {
        world,
        screen,
        events,
        service: fault.service(),
        broken,
        began_at,
        lose_leader_at: with_loss.then(|| fault.moment()),
    };
    let timeline = follower.until_recorded().await?;
    let (fine, proof) = fault.check(world).await;
    let healed = fine && timeline.ended_well();
    screen.proof(healed, &proof);
    if let Some(loss) = timeline.loss {
        let survival = loss::rejoin(world, loss, &timeline.story, screen, broken).await?;
        screen.survived(&survival);
        outcome.survival = Some(survival);
    }
    outcome.healings.push(Healing {
        fault: fault.name(),
        healed,
        story: timeline.story,
        changes: timeline.changes,
        proof,
    });
    Ok(())
}
