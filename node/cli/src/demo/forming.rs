//! Forms the demo's cluster while the node with the services learns its baselines.

use crate::demo::DemoError;
use crate::demo::fleet::Fleet;
use crate::demo::screen::{Screen, Style};
use crate::demo::world::World;
use std::time::Duration;
use tokio::time::Instant;

/// Baseline warm-up before the first fault.
const WARM_UP: Duration = Duration::from_secs(10);
/// Time for every node to get its Raft role.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the numbers of voters and learners in a cluster of this size. The number of voters is
/// odd, so that a majority is unambiguous.
pub(super) fn seats(nodes: usize) -> (usize, usize) {
    let voters = match nodes {
        0..=2 => 1,
        3..=4 => 3,
        _ => 5,
    };
    (voters, nodes.saturating_sub(voters).min(2))
}

/// Returns the current numbers of voters and learners, according to the first node.
async fn current_roles(fleet: &Fleet) -> Result<(usize, usize), DemoError> {
    let view = fleet.members[0].api.get("/v1/voters").await?;
    let seats = view["voters"].as_array().map(Vec::as_slice);
    let seats = seats.unwrap_or_default().iter();
    let count = |wanted: &[&str]| {
        let with = |v: &&serde_json::Value| v["seat"].as_str().is_some_and(|s| wanted.contains(&s));
        seats.clone().filter(with).count()
    };
    Ok((count(&["leader", "voter"]), count(&["learner"])))
}

/// Starts the nodes and waits for the cluster and the baselines. Returns the time that the cluster
/// took to form.
pub(super) async fn form(
    world: &mut World,
    screen: &mut Screen,
) -> Result<Option<Duration>, DemoError> {
    let nodes = world.fleet.members.len();
    if nodes == 1 {
        let began = Instant::now();
        world.fleet.found().await?;
        let root = world.holder().api.root();
        screen.note(&format!("Started a node at {root}"));
        screen.note("A single node has no failover, so it is not killed");
        learn(world, screen, began).await?;
        return Ok(None);
    }
    let host = &world.holder().host;
    screen.cluster(&format!(
        "{nodes} nodes, each its own process; the services run on {host}"
    ));
    let began = Instant::now();
    world.fleet.found().await?;
    let text = format!("{}: `hale init`", world.fleet.members[0].host);
    screen.step(began.elapsed(), "created", Style::Plain, &text);
    world.fleet.join().await?;
    let text = format!(
        "{}: `{}`",
        listed(&world.fleet.hosts_except(0)),
        world.fleet.join_line(),
    );
    screen.step(began.elapsed(), "joined", Style::Plain, &text);
    learn(world, screen, began).await.map(Some)
}

/// Adds a check, and waits for the cluster and the baselines. Reports the cluster as soon as it is complete.
async fn learn(world: &World, screen: &mut Screen, began: Instant) -> Result<Duration, DemoError> {
    let text = format!("{}: `{}`", world.holder().host, world.watch_shop().await?);
    screen.step(began.elapsed(), "watched", Style::Plain, &text);

    let learning = Instant::now();
    let nodes = world.fleet.members.len();
    let mut formed = None;
    let mut knows_playbooks = false;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let now = current_roles(&world.fleet).await?;
        if formed.is_none() && now == seats(nodes) {
            formed = Some(began.elapsed());
            if nodes > 1 {
                let text = complete(nodes, &leader(world).await?);
                screen.step(began.elapsed(), "ready", Style::Good, &text);
            }
        }
        if !knows_playbooks {
            let indexed = world.holder().api.metric("hale_playbooks_indexed").await?;
            knows_playbooks = indexed.is_some_and(|n| n > 0.0);
        }
        let past = learning.elapsed();
        match formed {
            Some(formed) if past >= WARM_UP && (knows_playbooks || past >= FORMATION_TIMEOUT) => {
                let host = &world.holder().host;
                let seconds = past.as_secs();
                screen.note(&format!("Learned the baselines of {host} for {seconds} s"));
                return Ok(formed);
            }
            None if past >= FORMATION_TIMEOUT => {
                return Err(DemoError::Failed(format!(
                    "the cluster did not form within {} s: it has {} voters and {} learners",
                    FORMATION_TIMEOUT.as_secs(),
                    now.0,
                    now.1,
                )));
            }
            _ => {}
        }
        let path = "/v1/status?consistency=stale";
        let status = world.holder().api.get(path).await?;
        screen.learning(&status, past, WARM_UP);
    }
}

async fn leader(world: &World) -> Result<String, DemoError> {
    let leader = world.holder().api.get("/v1/leader").await?;
    Ok(leader["host"].as_str().unwrap_or("unknown").to_owned())
}

/// Describes a complete cluster and the failures that it tolerates.
fn complete(nodes: usize, leader: &str) -> String {
    let (voters, learners) = seats(nodes);
    if voters == 1 {
        return format!("{leader} is the only voter; failover needs 3 nodes, so none is killed");
    }
    let learners = match learners {
        0 => String::new(),
        1 => " and 1 learner".into(),
        n => format!(" and {n} learners"),
    };
    let spare = voters / 2;
    format!("leader {leader}, {voters} Raft voters{learners}; any {spare} of the voters can fail")
}

/// Joins names as in a sentence.
pub(super) fn listed(names: &[&str]) -> String {
    match names {
        [] => "none".into(),
        [one] => (*one).into(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}
