//! Hedges the long poll while a read or write of this node is overdue.
//!
//! During an election no member has a fresh update, so the poll may move on to the lost leader and
//! wait there for its whole timeout. The node would not learn of the successor until then.

use super::{INITIAL_BACKOFF, MAX_BACKOFF, MAX_SOURCE_AGE, shuffle};
use crate::context::Context;
use crate::network::Reply;
use crate::types::Peer;
use std::time::Duration;
use tokio::time::{sleep, timeout};

impl Context {
    /// Awaits a read or write. It is overdue once it has taken longer than the leader's lease.
    pub(crate) async fn hedged<F: Future>(&self, request: F) -> F::Output {
        let (mut request, mut delay) = (Box::pin(request), self.timeouts().election_max);
        loop {
            match timeout(delay, &mut request).await {
                Ok(response) => return response,
                Err(_) => self.mirror.overdue.notify_waiters(),
            }
            delay = INITIAL_BACKOFF;
        }
    }
}

/// Asks the voters in turn while a request is overdue. Returns once it has applied an update.
pub(super) async fn run(ctx: &Context) {
    let (mut voters, mut backoff) = (vec![], INITIAL_BACKOFF);
    loop {
        ctx.mirror.overdue.notified().await;
        if voters.is_empty() {
            let leader = ctx.group().leader;
            voters.extend(ctx.other_voters().filter(|p| Some(p.node) != leader));
            shuffle(&mut voters);
        }
        if let Some(voter) = voters.pop()
            && fetch(ctx, &voter).await
        {
            return;
        }
        sleep(backoff).await;
        backoff = (backoff * 2).min(MAX_BACKOFF);
    }
}

/// Applies a voter's update only if it is fresh and new, so that a working poll is left alone.
async fn fetch(ctx: &Context, voter: &Peer) -> bool {
    let after = ctx.mirror.next_poll_index();
    let request = ctx.mirror.request(after, 0);
    let reply = ctx.client.ask(voter, &request, ctx.timeouts().election_max);
    let Ok(update) = reply.await.and_then(Reply::into_update) else {
        return false;
    };
    let (known, group) = (ctx.mirror.group(), &update.group);
    let is_new = update.applied > after
        || (group.term, group.leader.is_some()) > (known.term, known.leader.is_some());
    // The poll may have changed the replica meanwhile.
    let fits = after == ctx.mirror.next_poll_index();
    let is_fresh = Duration::from_millis(update.age_ms) <= MAX_SOURCE_AGE;
    (is_new && fits && is_fresh)
        && (ctx.mirror)
            .apply_update(update, after, voter.node, &ctx.event_bus)
            .unwrap_or(false)
}
