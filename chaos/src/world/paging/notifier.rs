//! Runs the real notification engine without a runtime. Its tasks are polled in a fixed order at every
//! tick, and its clock, ledger, disk and receiver are the simulation's.

use super::Failure;
use crate::world::REQUEST_TIMEOUT_MS;
use hale_consensus::Ledger;
use hale_model::Timestamp;
use hale_model::ledger::{Answer, LedgerError};
use hale_model::notify::{Message, Notice, OutboxChange};
use hale_model::port::Later;
use hale_model::sync::{self, lock};
use hale_notify::{Click, Cluster, Engine, NotifyConfig, Topology};
use serde_json::json;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, RwLock};
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

/// What a node knows at one moment.
#[derive(Clone)]
pub(super) struct Surroundings {
    pub(super) instant: Instant,
    pub(super) wall: Timestamp,
    /// The number of log entries that its ledger has applied.
    pub(super) applied: usize,
    pub(super) topology: Topology,
}

/// Something that the engine asks of its node.
pub(super) enum Call {
    Propose(u64, Box<OutboxChange>),
    Refresh(u64),
    Save(Vec<u8>),
    Deliver(Box<Message>),
}

#[derive(Default)]
struct Exchange {
    calls: Vec<Call>,
    last_id: u64,
    answers: BTreeMap<u64, (usize, Option<Answer>)>,
}

struct Shared {
    around: Mutex<Surroundings>,
    /// The host's ledger, while the tasks run.
    ledger: RwLock<Ledger>,
    exchange: Mutex<Exchange>,
    is_woken: AtomicBool,
}

impl Wake for Shared {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Relaxed);
    }
}

pub(super) struct Notifier {
    shared: Arc<Shared>,
    engine: Arc<Engine<Port>>,
    tasks: Vec<Later<()>>,
}

impl Notifier {
    pub(super) fn start(around: Surroundings, saved: Option<&[u8]>) -> Result<Self, Failure> {
        let hook = json!({"url": "https://receiver.invalid/", "secret": "unused"});
        let config: NotifyConfig = serde_json::from_value(json!({"webhook": {"oncall": hook}}))?;
        let shared = Arc::new(Shared {
            around: Mutex::new(around),
            ledger: RwLock::default(),
            exchange: Mutex::default(),
            is_woken: AtomicBool::new(false),
        });
        let engine = Engine::new(Port(Arc::clone(&shared)), &config, saved)?;
        Ok(Self {
            tasks: engine.work(),
            shared,
            engine,
        })
    }

    pub(super) fn answer(&self, id: u64, index: usize, answer: Option<Answer>) {
        lock(&self.shared.exchange)
            .answers
            .insert(id, (index, answer));
    }

    /// Submits notices, and runs the tasks until all of them wait.
    pub(super) fn run(
        &mut self,
        around: Surroundings,
        ledger: &mut Ledger,
        notices: Vec<Notice>,
    ) -> Vec<Call> {
        if lock(&self.shared.around).applied != around.applied {
            self.engine.wake();
        }
        *lock(&self.shared.around) = around;
        for notice in notices {
            let engine = Arc::clone(&self.engine);
            self.tasks.push(Box::pin(async move {
                engine.submit(notice).await;
            }));
        }
        let waker = Waker::from(Arc::clone(&self.shared));
        let mut context = Context::from_waker(&waker);
        std::mem::swap(ledger, &mut sync::write(&self.shared.ledger));
        waker.wake_by_ref();
        while self.shared.is_woken.swap(false, Relaxed) {
            self.tasks
                .retain_mut(|task| task.as_mut().poll(&mut context).is_pending());
        }
        std::mem::swap(ledger, &mut sync::write(&self.shared.ledger));
        std::mem::take(&mut lock(&self.shared.exchange).calls)
    }
}

struct Port(Arc<Shared>);

impl Port {
    fn push(&self, call: Call) {
        lock(&self.0.exchange).calls.push(call);
    }

    fn next_id(&self) -> u64 {
        let mut exchange = lock(&self.0.exchange);
        exchange.last_id += 1;
        exchange.last_id
    }

    /// Waits for the leader's response to a call.
    async fn response(&self, id: u64) -> Option<Answer> {
        let deadline = self.instant() + Duration::from_millis(REQUEST_TIMEOUT_MS);
        let responding = poll_fn(|_| {
            let (around, exchange) = (lock(&self.0.around), lock(&self.0.exchange));
            match exchange.answers.get(&id) {
                Some((index, answer)) if *index <= around.applied => Poll::Ready(answer.clone()),
                _ if around.instant >= deadline => Poll::Ready(None),
                _ => Poll::Pending,
            }
        });
        responding.await
    }
}

impl Cluster for Port {
    fn id(&self) -> u64 {
        1
    }

    fn url(&self) -> &str {
        "https://node.invalid"
    }

    fn now(&self) -> Timestamp {
        lock(&self.0.around).wall
    }

    fn instant(&self) -> Instant {
        lock(&self.0.around).instant
    }

    fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + Send {
        let until = self.instant() + duration;
        poll_fn(move |_| match self.instant() >= until {
            true => Poll::Ready(()),
            false => Poll::Pending,
        })
    }

    fn intercept(&self, message: &Message) -> bool {
        self.push(Call::Deliver(Box::new(message.clone())));
        true
    }

    fn is_leader(&self) -> bool {
        let topology = self.topology();
        topology.leader == Some(topology.me)
    }

    fn topology(&self) -> Topology {
        lock(&self.0.around).topology.clone()
    }

    fn read<T>(&self, view: impl FnOnce(&Ledger) -> T) -> T {
        view(&sync::read(&self.0.ledger))
    }

    async fn refresh(&self) -> bool {
        let id = self.next_id();
        self.push(Call::Refresh(id));
        self.response(id).await.is_some()
    }

    async fn propose(&self, change: OutboxChange) -> Result<Answer, LedgerError> {
        let id = self.next_id();
        self.push(Call::Propose(id, Box::new(change)));
        self.response(id)
            .await
            .ok_or(LedgerError::NoLeader(REQUEST_TIMEOUT_MS))
    }

    async fn save(&self, state: Vec<u8>) -> Result<(), String> {
        self.push(Call::Save(state));
        Ok(())
    }

    async fn answer(&self, _: Click) -> Result<(String, bool), String> {
        Err("the simulation has no Slack".into())
    }
}
