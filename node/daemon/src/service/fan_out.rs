//! Sends one request to many hosts.

use super::NodeState;
use hale_api::{Code, Reply};
use hale_cluster::remote::{Request, Response};
use hale_model::sync::lock;
use hale_model::{HostName, NodeId};
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout, timeout_at};

/// Timeout for each host.
pub(super) const HOST_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of requests that are younger than [`SLOT_TIMEOUT`].
const MAX_NEW_REQUESTS: usize = 32;
/// A request that takes longer continues without its slot, so that hung hosts do not delay others.
const SLOT_TIMEOUT: Duration = Duration::from_millis(250);
/// While responses arrive at least this often, a late one may only be queued behind them.
const QUIET_PERIOD: Duration = Duration::from_secs(1);
/// The most that a host's timeout is extended for that reason.
const MAX_EXTENSION: Duration = Duration::from_secs(5);

/// The responses, and the sorted hosts that did not respond.
pub(super) type Responses<T> = (Vec<(HostName, T)>, Vec<HostName>);

impl NodeState {
    /// Queries every other host.
    pub(super) async fn fan_out<T: DeserializeOwned + Send + 'static>(
        &self,
        request: Request,
    ) -> Responses<T> {
        self.query_hosts(request, |_| true).await
    }

    /// Queries the selected other hosts. One that gossip reports as down is not contacted.
    pub(super) async fn query_hosts<T: DeserializeOwned + Send + 'static>(
        &self,
        request: Request,
        is_selected: impl Fn(&HostName) -> bool,
    ) -> Responses<T> {
        let decode = |_: &HostName, response: Response| response.read::<T>();
        self.query_hosts_with(request, is_selected, decode).await
    }

    /// Like [`Self::query_hosts`], but passes each response to `read` as it arrives.
    pub(super) async fn query_hosts_with<T: Send + 'static>(
        &self,
        request: Request,
        is_selected: impl Fn(&HostName) -> bool,
        read: impl Fn(&HostName, Response) -> Reply<T> + Clone + Send + Sync + 'static,
    ) -> Responses<T> {
        self.query_hosts_within(HOST_TIMEOUT, request, is_selected, read)
            .await
    }

    /// Does the same with another timeout for each host.
    pub(super) async fn query_hosts_within<T: Send + 'static>(
        &self,
        limit: Duration,
        request: Request,
        is_selected: impl Fn(&HostName) -> bool,
        read: impl Fn(&HostName, Response) -> Reply<T> + Clone + Send + Sync + 'static,
    ) -> Responses<T> {
        let Some(cluster) = &self.cluster else {
            return (Vec::new(), Vec::new());
        };
        let me = self.key.node_id();
        let mut roster = self.roster();
        roster.retain(|(node, host)| *node != me && is_selected(host));
        let alive: BTreeSet<NodeId> = cluster.members.others(&me).iter().map(|c| c.node).collect();
        let (asked, down): (Vec<_>, Vec<_>) =
            roster.into_iter().partition(|(n, _)| alive.contains(n));
        let requests = asked.into_iter().map(|(node, host)| {
            let (cluster, request) = (Arc::clone(cluster), request.clone());
            let (read, sender) = (read.clone(), host.clone());
            // A stream, because the gateway keeps sessions with only a few hosts at a time.
            let response = async move { read(&sender, cluster.forward(node, &request).await?) };
            (host, response)
        });
        let (responses, mut silent) = gather(requests.collect(), limit).await;
        silent.extend(down.into_iter().map(|(_, host)| host));
        silent.sort();
        (responses, silent)
    }

    /// Returns the members in the local copy of the ledger.
    pub(super) fn roster(&self) -> Vec<(NodeId, HostName)> {
        self.consensus
            .read_stale(|l| l.roster().map(|(n, h)| (*n, h.clone())).collect())
    }
}

/// Waits for a response until the limit, or longer while those of other hosts keep arriving.
async fn await_response<T>(
    request: impl Future<Output = T>,
    limit: Duration,
    arrived_at: Arc<Mutex<Instant>>,
) -> Result<T, Elapsed> {
    let (mut request, mut deadline) = (pin!(request), Instant::now() + limit);
    let latest = deadline + MAX_EXTENSION;
    loop {
        let result = timeout_at(deadline, &mut request).await;
        if result.is_ok() {
            *lock(&arrived_at) = Instant::now();
            return result;
        }

        deadline = latest.min(*lock(&arrived_at) + QUIET_PERIOD);
        if deadline <= Instant::now() {
            return result;
        }
    }
}

/// Runs one request per host, with limits on their number and duration.
pub(super) async fn gather<T, F>(requests: Vec<(HostName, F)>, limit: Duration) -> Responses<T>
where
    T: Send + 'static,
    F: Future<Output = Reply<T>> + Send + 'static,
{
    let slots = Arc::new(Semaphore::new(MAX_NEW_REQUESTS));
    let arrived_at = Arc::new(Mutex::new(Instant::now()));
    let mut running = JoinSet::new();
    for (host, request) in requests {
        let slot = Arc::clone(&slots).acquire_owned().await;
        let request = await_response(request, limit, Arc::clone(&arrived_at));
        running.spawn(async move {
            let mut request = pin!(request);
            let early = timeout(SLOT_TIMEOUT, &mut request).await;
            drop(slot);
            match early {
                Ok(result) => (host, result),
                Err(_) => (host, request.await),
            }
        });
    }

    let (mut responses, mut silent) = (Vec::new(), Vec::new());
    while let Some(joined) = running.join_next().await {
        match joined {
            Ok((host, Ok(Ok(value)))) => responses.push((host, value)),
            // "Not found" is a valid response.
            Ok((_, Ok(Err(error)))) if error.code == Code::NotFound => {}
            Ok((host, result)) => {
                let error = result.ok().and_then(Result::err).map(|e| e.message);
                tracing::debug!(%host, error, "host did not respond");
                silent.push(host);
            }
            Err(error) => tracing::error!(%error, "a request to a host was aborted"),
        }
    }
    (responses, silent)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn hung_hosts_neither_hide_the_others_nor_add_up_their_timeouts() {
        let requests = (0..500).map(|n| {
            let delay = Duration::from_millis(if n < 250 { 60_000 } else { 20 });
            let request = async move {
                sleep(delay).await;
                Ok(n)
            };
            (HostName::new(format!("host-{n}")).unwrap(), request)
        });
        let started = Instant::now();
        let (responses, silent) = gather(requests.collect(), HOST_TIMEOUT).await;
        assert_eq!((responses.len(), silent.len()), (250, 250));
        assert!(responses.iter().all(|(_, n)| *n >= 250));
        assert!(started.elapsed() < Duration::from_secs(5));
    }

    #[tokio::test(start_paused = true)]
    async fn a_host_is_not_silent_while_its_response_is_queued_behind_others() {
        // One processor handles every response. Only the last host hangs.
        let processor = Arc::new(Semaphore::new(1));
        let requests = (0..500).map(|n| {
            let processor = Arc::clone(&processor);
            let request = async move {
                sleep(Duration::from_secs(if n == 499 { 60 } else { 0 })).await;
                let _turn = processor.acquire().await;
                sleep(Duration::from_millis(16)).await;
                Ok(n)
            };
            (HostName::new(format!("host-{n}")).unwrap(), request)
        });
        let (responses, silent) = gather(requests.collect(), HOST_TIMEOUT).await;
        assert_eq!((responses.len(), silent.len()), (499, 1));
    }
}
