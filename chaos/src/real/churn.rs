//! Voters that stop, expire or lose their name, as under an autoscaler.
//!
//! The hosts' preferences leave one correct set of voters, the first 3 hosts. Each fault waits for
//! that set, so it hits voters, and shows that the seats have returned after the previous one.

use super::hosts::Hosts;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const VOTERS: usize = 3;
/// The voters whose hosts are not ephemeral.
const PERMANENT: [usize; 2] = [0, 2];
/// The ephemeral host that is preferred as a voter.
const PREFERRED: usize = 1;
/// The host that must have no seat.
const BARRED: usize = 4;
/// It includes the time in which a new node copies the Raft log over a wide-area network.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Returns a host's keys of `[cluster]`.
pub(super) fn settings(host: usize) -> String {
    let preference = match host {
        PREFERRED => "voter = \"prefer\"\n",
        BARRED => "voter = \"never\"\n",
        _ => "",
    };
    let lifetime = match PERMANENT.contains(&host) {
        true => "",
        false => "ephemeral = true\nexpire_after = \"20s\"\n",
    };
    format!("voters = {VOTERS}\n{preference}{lifetime}")
}

/// Waits until a condition holds. The error is the reason why it last did not.
async fn eventually<T>(check: impl AsyncFn() -> Result<T, String>) -> Result<T, String> {
    let start = Instant::now();
    loop {
        match check().await {
            Ok(value) => return Ok(value),
            Err(why) if start.elapsed() > SETTLE_TIMEOUT => {
                return Err(format!("after {SETTLE_TIMEOUT:?}, {why}"));
            }
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

impl Hosts {
    /// Waits until the Raft group follows the preferences, and returns the leader.
    pub(super) async fn await_preferred_voters(&self) -> Result<usize, String> {
        eventually(async || {
            let view = self.client(0).get("/v1/voters").await.unwrap_or_default();
            let wrong = || format!("the Raft group does not follow the preferences: {view}");
            self.leader_if_settled(&view).ok_or_else(wrong)
        })
        .await
    }

    fn leader_if_settled(&self, view: &Value) -> Option<usize> {
        // A removed node has no host, even if another has taken its name.
        let host = |seat: &Value| self.all.iter().position(|h| seat["host"] == *h.name);
        let seats = view["voters"].as_array()?;
        let voters = seats.iter().filter(|seat| seat["seat"] != "learner");
        let voters: BTreeSet<usize> = voters.map(host).collect::<Option<_>>()?;
        let is_settled = view["plan"].is_null()
            && voters.into_iter().eq(0..VOTERS)
            && seats.iter().all(|seat| host(seat) != Some(BARRED));
        let leader = seats.iter().find(|seat| seat["node"] == view["leader"])?;
        host(leader).filter(|leader| is_settled && *leader < VOTERS)
    }

    /// Records a failure as a violation.
    fn check<T>(&mut self, result: Result<T, String>) -> Result<T, String> {
        result.inspect_err(|why| self.failed.push(why.clone()))
    }

    pub(super) async fn scale_in(&mut self, choice: usize) -> Result<String, String> {
        let leader = self.await_preferred_voters().await;
        let leader = self.check(leader)?;
        let mut others = [1, 2].map(|n| (leader + n) % VOTERS);
        others.rotate_left(choice % 2);
        let [other, survivor] = others;
        let names = format!(
            "the leader, {}, and {}",
            self.name(leader),
            self.name(other)
        );
        self.shut_down(&[leader, other]).await;
        let write = eventually(async || {
            let request = json!({ "by": "hale-chaos" });
            let created = self.client(survivor).post("/v1/tokens", &request).await;
            created.ok_or_else(|| format!("there is no quorum, although {names} stopped cleanly"))
        });
        let write = write.await;
        self.check(write)?;
        for host in [leader, other] {
            self.join_successor(host).await?;
        }
        Ok(format!("{names} stopped for good, and new nodes joined"))
    }

    pub(super) async fn take_name(&mut self) -> Result<String, String> {
        let leader = self.await_preferred_voters().await;
        let leader = self.check(leader)?;
        let host = PERMANENT[usize::from(leader == PERMANENT[1])];
        self.kill(host);
        self.join_successor(host).await?;
        let name = self.name(host);
        Ok(format!(
            "a voter, {name}, was terminated, and a new node took its name"
        ))
    }

    pub(super) async fn expire(&mut self) -> Result<String, String> {
        let settled = self.await_preferred_voters().await;
        self.check(settled)?;
        let name = self.name(PREFERRED).to_owned();
        self.kill(PREFERRED);
        let expiry = eventually(async || {
            let view = self.client(PERMANENT[0]).get("/v1/members").await;
            let members = view.as_ref().and_then(|view| view["members"].as_array());
            let is_listed = |m: &Value| m["host"] == *name && m["removed"] != true;
            let has_expired = members.is_some_and(|all| !all.iter().any(is_listed));
            (has_expired.then_some(())).ok_or_else(|| format!("{name} has not expired"))
        });
        let expiry = expiry.await;
        self.check(expiry)?;
        self.join_successor(PREFERRED).await?;
        let new = self.name(PREFERRED);
        Ok(format!(
            "a voter, {name}, was terminated and expired, and {new} joined"
        ))
    }

    /// Joins a new node in place of one that is not running. Only a permanent host keeps its name.
    async fn join_successor(&mut self, host: usize) -> Result<(), String> {
        self.all[host].erase_data()?;
        let joined = async {
            if !PERMANENT.contains(&host) {
                self.all[host].rename()?;
            }
            self.start_joining(host)?;
            self.ready(host).await
        };
        let joined = joined
            .await
            .map_err(|e| format!("a new node did not join: {e}"));
        self.check(joined)
    }
}
