//! The cluster's workload: clients that record their reads and writes, and hosts that contend for
//! leases.

use super::hosts::{Client, Hosts, LEASES};
use crate::event::{Happened, Operation, Outcome, What};
use hale_model::Fence;
use hale_model::ledger::Scope;
use hale_model::sync::lock;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

const WRITERS: usize = 4;
const READERS: usize = 2;
/// Keys are rotated after this many writes, to keep each history short.
const WRITES_PER_KEY: u64 = 25;
/// How long a key is kept after its rotation. This exceeds every request timeout.
const KEY_RETENTION: Duration = Duration::from_secs(25);
/// The pause between a client's operations.
const PAUSE: Duration = Duration::from_millis(200);
/// The pause between reads of the leases.
const VIEW_PAUSE: Duration = Duration::from_millis(400);
/// The pause between run requests to one host.
const HOLD_PAUSE: Duration = Duration::from_millis(1_500);
/// The same on a wide-area network, where a run takes seconds and a backlog would grow without end.
const WIDE_AREA_HOLD_PAUSE: Duration = Duration::from_secs(15);
/// The pause between scans for expired keys.
const SWEEP_PAUSE: Duration = Duration::from_secs(5);

/// The clients' observations.
#[derive(Debug, Default, Clone)]
pub(super) struct Observations {
    /// The ID and time of each acknowledged write.
    pub(super) acked: Vec<(String, Instant)>,
    /// The time of the fastest of them.
    pub(super) fastest_write: Option<Duration>,
    /// Writes that were rejected or got no response.
    pub(super) failed: u64,
    /// Completed reads of keys and leases.
    pub(super) reads: u64,
    /// The requests and responses, in milliseconds since the clients started.
    pub(super) history: Vec<Happened>,
    /// Runs that a host accepted.
    pub(super) runs: u64,
    /// Each claim of leadership: milliseconds since the clients started, host and term.
    pub(super) leads: Vec<(u64, usize, u64)>,
}

/// The running clients.
pub(super) struct Workload {
    shared: Arc<Shared>,
    tasks: Vec<JoinHandle<()>>,
}

/// The state that all clients share.
struct Shared {
    start: Instant,
    clients: Vec<Client>,
    is_over: AtomicBool,
    /// The number of writes started.
    writes: AtomicU64,
    next_request: AtomicU64,
    seen: Mutex<Observations>,
}

impl Shared {
    fn is_running(&self) -> bool {
        !self.is_over.load(Ordering::Relaxed)
    }

    fn emit(&self, what: What) {
        let mut seen = lock(&self.seen);
        let at_ms = self.ms();
        seen.history.push(Happened { at_ms, what });
    }

    fn ms(&self) -> u64 {
        self.start.elapsed().as_millis() as u64
    }

    /// Records a request. It must be called before the request is sent.
    fn record_request(&self, host: usize, operation: Operation) -> u64 {
        let ask = self.next_request.fetch_add(1, Ordering::Relaxed);
        self.emit(What::Asked {
            ask,
            host,
            operation,
        });
        ask
    }

    /// Records a response, or that none will arrive.
    fn record_response(&self, ask: u64, outcome: Option<Outcome>) {
        self.emit(match outcome {
            Some(outcome) => What::Answered { ask, outcome },
            None => What::Unanswered { ask },
        });
    }
}

fn key(generation: u64) -> String {
    format!("k{generation}")
}

impl Workload {
    pub(super) fn start(hosts: &Hosts, is_wide_area: bool) -> Self {
        let hold_pause = match is_wide_area {
            true => WIDE_AREA_HOLD_PAUSE,
            false => HOLD_PAUSE,
        };
        let shared = Arc::new(Shared {
            start: Instant::now(),
            clients: (0..hosts.all.len()).map(|n| hosts.client(n)).collect(),
            is_over: AtomicBool::new(false),
            writes: AtomicU64::new(0),
            next_request: AtomicU64::new(0),
            seen: Mutex::default(),
        });
        let share = || Arc::clone(&shared);
        let mut tasks = vec![tokio::spawn(sweep(share())), tokio::spawn(view(share()))];
        tasks.extend((0..WRITERS).map(|k| tokio::spawn(write(k, share()))));
        tasks.extend((0..READERS).map(|k| tokio::spawn(read(k, share()))));
        for host in 0..hosts.all.len() {
            tasks.push(tokio::spawn(hold(host, hold_pause, share())));
            tasks.push(tokio::spawn(watch(host, share())));
        }
        Self { shared, tasks }
    }

    pub(super) async fn end(self) -> Observations {
        self.shared.is_over.store(true, Ordering::Relaxed);
        for task in self.tasks {
            // The panic hook has already reported any panic.
            let _ = task.await;
        }
        std::mem::take(&mut *lock(&self.shared.seen))
    }
}

/// Writes unique values to the budget that serves as the current key, so that each write creates an
/// audit entry. No run belongs to the budget's service.
async fn write(k: usize, shared: Arc<Shared>) {
    let hosts = shared.clients.len();
    let mut at = k % hosts;
    let mut n = 0u64;
    while shared.is_running() {
        n += 1;
        let write = shared.writes.fetch_add(1, Ordering::Relaxed);
        let (key, value) = (key(write / WRITES_PER_KEY), write % WRITES_PER_KEY + 1);
        let by = format!("client {k} write {n}");
        let budget = json!({"name": key, "service": "nothing", "at_most": value, "by": by});
        let ask = shared.record_request(at, Operation::Write { key, value });
        let sent = Instant::now();
        let is_done = shared.clients[at]
            .post("/v1/budgets", &budget)
            .await
            .is_some();
        shared.record_response(ask, is_done.then_some(Outcome::Written));
        match is_done {
            true => {
                let (mut seen, time) = (lock(&shared.seen), sent.elapsed());
                seen.acked.push((by, Instant::now()));
                seen.fastest_write = Some(seen.fastest_write.map_or(time, |best| best.min(time)));
            }
            false => {
                lock(&shared.seen).failed += 1;
                at = (at + 1) % hosts;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Reads the current key from each host in turn.
async fn read(k: usize, shared: Arc<Shared>) {
    for at in (k..).take_while(|_| shared.is_running()) {
        let host = at % shared.clients.len();
        let key = key(shared.writes.load(Ordering::Relaxed) / WRITES_PER_KEY);
        let ask = shared.record_request(host, Operation::Read { key: key.clone() });
        let budgets = shared.clients[host].get("/v1/budgets").await;
        let value = budgets.and_then(|view| {
            let all = view["budgets"].as_array()?;
            let own = all.iter().find(|b| b["name"] == key.as_str());
            Some(own.and_then(|b| b["limit"]["at_most"].as_u64()))
        });
        lock(&shared.seen).reads += u64::from(value.is_some());
        shared.record_response(ask, value.map(Outcome::Value));
        tokio::time::sleep(PAUSE).await;
    }
}

/// Reads the leases from each host in turn.
async fn view(shared: Arc<Shared>) {
    for at in (0..).take_while(|_| shared.is_running()) {
        let host = at % shared.clients.len();
        let requests = LEASES.map(|name| {
            let scope = Scope::Custom(name.to_owned());
            let watch = Operation::Watch {
                scope: scope.clone(),
            };
            (shared.record_request(host, watch), scope.to_string())
        });
        let view = shared.clients[host].get("/v1/leases").await;
        let leases = view.as_ref().and_then(|v| v["leases"].as_array());
        lock(&shared.seen).reads += u64::from(leases.is_some());
        for (ask, scope) in requests {
            let live = |l: &&Value| l["scope"] == scope.as_str() && l["live"] == true;
            let fence = leases.map(|all| all.iter().find(live).and_then(|l| l["fence"].as_u64()));
            shared.record_response(ask, fence.map(|f| Outcome::Live(f.map(Fence))));
        }
        tokio::time::sleep(VIEW_PAUSE).await;
    }
}

/// Deletes old keys, because the ledger limits the number of budgets. A key that a delayed write
/// recreates is deleted again.
async fn sweep(shared: Arc<Shared>) {
    let mut retired: BTreeMap<String, Instant> = BTreeMap::new();
    let mut drops = 0u64;
    for at in 0.. {
        tokio::time::sleep(SWEEP_PAUSE).await;
        if !shared.is_running() {
            return;
        }
        let now = shared.writes.load(Ordering::Relaxed) / WRITES_PER_KEY;
        let client = &shared.clients[at % shared.clients.len()];
        let budgets = client.get("/v1/budgets").await.unwrap_or_default();
        for budget in budgets["budgets"].as_array().into_iter().flatten() {
            let name = budget["name"].as_str().unwrap_or_default();
            let generation: Option<u64> = name.strip_prefix('k').and_then(|t| t.parse().ok());
            if generation.is_none_or(|generation| generation >= now) {
                continue;
            }
            let since = retired.entry(name.to_owned()).or_insert_with(Instant::now);
            if since.elapsed() > KEY_RETENTION {
                drops += 1;
                let by = json!({ "by": format!("sweeper drop {drops}") });
                // The next scan retries on failure.
                let _ = client.delete(&format!("/v1/budgets/{name}"), &by).await;
            }
        }
    }
}

/// Requests runs on a host, cycling through the leases.
async fn hold(host: usize, pause: Duration, shared: Arc<Shared>) {
    for n in (host..).take_while(|_| shared.is_running()) {
        let name = LEASES[n % LEASES.len()];
        let path = format!("/v1/playbooks/hold_{name}/run");
        let body = json!({ "service": name, "by": "hale-chaos" });
        if shared.clients[host].post(&path, &body).await.is_some() {
            lock(&shared.seen).runs += 1;
        }
        tokio::time::sleep(pause).await;
    }
}

/// Polls whether a host is the leader.
async fn watch(host: usize, shared: Arc<Shared>) {
    while shared.is_running() {
        let at_ms = shared.ms();
        let view = shared.clients[host].get("/v1/leader").await;
        let view = view.unwrap_or_default();
        if view["is_self"] == true {
            let term = view["term"].as_u64().unwrap_or(0);
            lock(&shared.seen).leads.push((at_ms, host, term));
        }
        tokio::time::sleep(PAUSE).await;
    }
}
