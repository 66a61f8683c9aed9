//! The failover scenario: the leader is killed during a playbook run, another is elected, the
//! playbook finishes, and the killed node rejoins.

use crate::demo::DemoError;
use crate::demo::client::NodeClient;
use crate::demo::forming::listed;
use crate::demo::screen::{Screen, Style};
use crate::demo::world::World;
use hale_model::{Stage, TimelineEvent};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Time for the survivors to elect a leader.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(15);
/// Time for the restarted node to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a survivor may fail requests after the election.
const RETRY_TIMEOUT: Duration = Duration::from_secs(3);
/// Also the resolution of the reported times.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A leader that was killed, while the playbook goes on.
pub(super) struct Loss {
    victim: usize,
    watch: Option<JoinHandle<Option<Election>>>,
    led: Option<Election>,
}

/// The new leader and the time without one.
#[derive(Debug, Clone)]
pub(super) struct Election {
    host: String,
    after: Duration,
}

/// The result of the failover.
#[derive(Debug, Clone)]
pub(super) struct Survival {
    pub(super) killed: String,
    pub(super) new_leader: Option<String>,
    pub(super) new_leader_after: Option<Duration>,
    pub(super) caught_up_after: Option<Duration>,
    /// Whether every survivor has the run's verified record, with its lease's fencing token.
    pub(super) is_kept: bool,
}

impl Survival {
    pub(super) fn is_good(&self) -> bool {
        self.is_kept && self.new_leader.is_some() && self.caught_up_after.is_some()
    }
}

async fn leader(of: &NodeClient) -> Result<Value, DemoError> {
    of.get("/v1/leader").await
}

fn leads_itself(view: &Value) -> bool {
    view["is_self"].as_bool() == Some(true)
}

/// Transfers leadership away from the node with the services, which must survive.
pub(super) async fn move_leadership_away(
    world: &World,
    screen: &mut Screen,
) -> Result<(), DemoError> {
    let holder = world.holder();
    if !leads_itself(&leader(&holder.api).await?) {
        return Ok(());
    }
    let wanted = json!({"by": "hale demo"});
    let next = holder.api.post("/v1/leader/transfer", &wanted).await?;
    let text = format!(
        "Moved leadership from {} to {}, because the leader will be killed",
        holder.host,
        next["host"].as_str().unwrap_or("another node"),
    );
    screen.note(&text);
    Ok(())
}

impl Loss {
    /// Kills the leader, unless there is none or it hosts the services.
    pub(super) async fn kill_leader(world: &mut World) -> Result<Option<Self>, DemoError> {
        let view = leader(&world.holder().api).await?;
        let host = view["host"].as_str().unwrap_or_default();
        let victim = world.fleet.number_of(host);
        let Some(victim) = victim.filter(|v| *v != world.affected) else {
            return Ok(None);
        };
        world.fleet.members[victim].kill();
        let killed = Instant::now();
        let others = world.fleet.members.iter().enumerate();
        let others = others.filter(|(n, _)| *n != victim);
        let others = others.map(|(_, m)| (m.host.clone(), m.api.clone()));
        Ok(Some(Self {
            victim,
            watch: Some(tokio::spawn(watch(others.collect(), killed))),
            led: None,
        }))
    }

    /// Waits for the new leader. Resolves only once.
    pub(super) async fn led(&mut self) -> Option<Election> {
        let Some(watch) = &mut self.watch else {
            return std::future::pending().await;
        };
        let led = watch.await.ok().flatten();
        self.watch = None;
        self.led.clone_from(&led);
        led
    }
}

async fn watch(others: Vec<(String, NodeClient)>, killed: Instant) -> Option<Election> {
    while killed.elapsed() < ELECTION_TIMEOUT {
        for (host, api) in &others {
            let after = killed.elapsed();
            if leader(api).await.is_ok_and(|view| leads_itself(&view)) {
                let host = host.clone();
                return Some(Election { host, after });
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    None
}

pub(super) fn report_kill(world: &World, loss: &Loss, screen: &mut Screen, broken: Instant) {
    let text = format!(
        "the leader, {}, with SIGKILL while the playbook runs",
        world.fleet.members[loss.victim].host
    );
    screen.step(broken.elapsed(), "killed", Style::Bad, &text);
}

pub(super) fn report_election(led: Option<&Election>, screen: &mut Screen, broken: Instant) {
    match led {
        Some(Election { host, after }) => {
            let text = format!(
                "{host} is the new leader, {} ms after the kill",
                after.as_millis()
            );
            screen.step(broken.elapsed(), "elected", Style::Good, &text);
        }
        None => {
            let text = format!("no leader after {} s", ELECTION_TIMEOUT.as_secs());
            screen.step(broken.elapsed(), "elected", Style::Bad, &text);
        }
    }
}

/// Checks that the survivors have the record, then restarts the killed node.
pub(super) async fn rejoin(
    world: &mut World,
    mut loss: Loss,
    story: &[(TimelineEvent, f64)],
    screen: &mut Screen,
    broken: Instant,
) -> Result<Survival, DemoError> {
    if loss.watch.is_some() {
        let led = loss.led().await;
        report_election(led.as_ref(), screen, broken);
    }
    let kept = replicated_record(world, loss.victim, story).await;
    let others = world.fleet.hosts_except(loss.victim);
    let others = listed(&others);
    match &kept {
        Ok((index, fence)) => {
            let text =
                format!("audit entry {index} (fencing token {fence}) is verified on {others}");
            screen.step(broken.elapsed(), "replicated", Style::Good, &text);
        }
        Err(why) => screen.step(broken.elapsed(), "replicated", Style::Bad, why),
    }
    let host = world.fleet.members[loss.victim].host.clone();
    let text = format!("{host}, with its usual command line");
    screen.step(broken.elapsed(), "restarted", Style::Plain, &text);
    let started = Instant::now();
    world.fleet.restart(loss.victim).await?;
    let caught_up = caught_up(world, loss.victim, started).await?;
    match caught_up {
        Some((entries, took)) => {
            let text = format!(
                "{host} has all {entries} audit entries, {:.1} s after its restart",
                took.as_secs_f64()
            );
            screen.step(broken.elapsed(), "caught up", Style::Good, &text);
        }
        None => {
            let text = format!(
                "{host} is still behind after {} s",
                CATCH_UP_TIMEOUT.as_secs()
            );
            screen.step(broken.elapsed(), "caught up", Style::Bad, &text);
        }
    }
    Ok(Survival {
        killed: host,
        new_leader: loss.led.as_ref().map(|l| l.host.clone()),
        new_leader_after: loss.led.as_ref().map(|l| l.after),
        caught_up_after: caught_up.map(|(_, took)| took),
        is_kept: kept.is_ok(),
    })
}

/// Checks the run's record on every survivor. Returns its index and fencing token.
async fn replicated_record(
    world: &World,
    victim: usize,
    story: &[(TimelineEvent, f64)],
) -> Result<(u64, u64), String> {
    let last = |stage| story.iter().rev().find(|(event, _)| event.stage == stage);
    let number = |stage, name: &str| last(stage).and_then(|(event, _)| event.detail[name].as_u64());
    let fence = number(Stage::Leased, "fence").ok_or("the playbook held no lease")?;
    let index = number(Stage::Recorded, "index").ok_or("there is no record of the playbook")?;
    let hash = last(Stage::Recorded).map(|(event, _)| event.detail["hash"].clone());
    let survivors = world.fleet.members.iter().enumerate();
    for (_, member) in survivors.filter(|(n, _)| *n != victim) {
        let host = &member.host;
        let ask = |path: String| async move {
            let answer = member.api.get_with_retry(&path, RETRY_TIMEOUT).await;
            answer.map_err(|e| format!("cannot query {host}: {e}"))
        };
        if ask("/v1/audit/verify".into()).await?["valid"].as_bool() != Some(true) {
            return Err(format!("the audit log on {host} fails verification"));
        }
        let entry = ask(format!("/v1/audit/entries/{index}")).await?;
        if Some(&entry["hash"]) != hash.as_ref() {
            return Err(format!("entry {index} on {host} has a different hash"));
        }
        if entry["fence"].as_u64() != Some(fence) {
            return Err(format!(
                "entry {index} on {host} does not have fencing token {fence}"
            ));
        }
    }
    Ok((index, fence))
}

/// Waits until the restarted node's audit log equals that of the node with the services.
async fn caught_up(
    world: &World,
    victim: usize,
    started: Instant,
) -> Result<Option<(u64, Duration)>, DemoError> {
    while started.elapsed() < CATCH_UP_TIMEOUT {
        let (wanted, has) = (
            world.holder().tip().await?,
            world.fleet.members[victim].tip().await?,
        );
        if wanted == has {
            return Ok(Some((has.0, started.elapsed())));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(None)
}
