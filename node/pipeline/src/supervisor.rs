//! Supervises the node's actors. A failed actor restarts with exponential backoff, and callers find
//! the new instance through its [`Slot`].

use hale_model::port::Later;
use ractor::{
    Actor, ActorCell, ActorProcessingErr, ActorRef, RpcReplyPort, SpawnErr, SupervisionEvent,
};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

const INITIAL_RESTART_DELAY: Duration = Duration::from_millis(200);
const MAX_RESTART_DELAY: Duration = Duration::from_secs(30);
/// The backoff resets after an actor has run for this long.
const BACKOFF_RESET_UPTIME: Duration = Duration::from_secs(60);

/// A reference to the current instance of the actor that handles `M`.
pub struct Slot<M>(Arc<watch::Sender<Option<ActorRef<M>>>>);

impl<M> Clone for Slot<M> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<M: ractor::Message> Slot<M> {
    pub(crate) fn empty() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }

    pub(crate) fn fill(&self, actor: ActorRef<M>) {
        self.0.send_replace(Some(actor));
    }

    fn actor(&self) -> Option<ActorRef<M>> {
        self.0.borrow().clone()
    }

    /// Calls the actor. Returns `None` if it fails or times out. During start-up this waits for the
    /// actor, so that a missing actor is not mistaken for an empty response.
    pub async fn call<T: Send + 'static>(
        &self,
        timeout: Duration,
        request: impl FnOnce(RpcReplyPort<T>) -> M,
    ) -> Option<T> {
        let mut slot = self.0.subscribe();
        let started = Instant::now();
        let filled = tokio::time::timeout(timeout, slot.wait_for(Option::is_some)).await;
        let actor = filled.ok()?.ok()?.clone()?;
        let remaining = timeout.saturating_sub(started.elapsed());
        match actor.call(request, Some(remaining)).await {
            Ok(ractor::rpc::CallResult::Success(response)) => Some(response),
            _ => None,
        }
    }

    /// Sends a message without waiting. Use only for rare messages: there is no backpressure.
    pub fn send(&self, message: M) {
        if let Some(actor) = self.actor()
            && actor.cast(message).is_err()
        {
            tracing::debug!("dropped a message to a stopped actor");
        }
    }

    /// Stops the actor and waits for it.
    pub async fn stop(&self, timeout: Duration) {
        if let Some(actor) = self.actor()
            && actor
                .stop_and_wait(Some("the node is stopping".into()), Some(timeout))
                .await
                .is_err()
        {
            tracing::warn!("timed out stopping an actor");
        }
    }
}

/// Starts one instance of an actor under a supervisor.
type Start = Box<dyn Fn(ActorCell) -> Later<Result<ActorCell, SpawnErr>> + Send + Sync>;

/// A supervised actor.
pub(crate) struct Child {
    name: &'static str,
    start: Start,
}

impl Child {
    /// Describes an actor. Each start calls `arguments` again and stores the new instance in
    /// `slot`.
    pub(crate) fn new<A, F>(
        name: &'static str,
        slot: &Slot<A::Msg>,
        actor: F,
        arguments: impl Fn() -> A::Arguments + Send + Sync + 'static,
    ) -> Self
    where
        A: Actor,
        F: Fn() -> A + Send + Sync + 'static,
    {
        let slot = slot.clone();
        let start = move |supervisor: ActorCell| {
            let (slot, actor, arguments) = (slot.clone(), actor(), arguments());
            let later: Later<Result<ActorCell, SpawnErr>> = Box::pin(async move {
                let (actor, _) = A::spawn_linked(None, actor, arguments, supervisor).await?;
                let cell = actor.get_cell();
                slot.fill(actor);
                Ok(cell)
            });
            later
        };
        Self {
            name,
            start: Box::new(start),
        }
    }
}

/// Restarts its children when they fail.
pub(crate) struct Supervisor;

/// The supervisor's timer message: restart the child with this index.
pub(crate) struct Restart(usize);

impl ractor::Message for Restart {}

pub(crate) struct State {
    children: Vec<Child>,
    running: HashMap<ractor::ActorId, usize>,
    failures: Vec<(u32, Instant)>,
}

impl Actor for Supervisor {
    type Msg = Restart;
    type State = State;
    type Arguments = Vec<Child>;

    async fn pre_start(
        &self,
        myself: ActorRef<Restart>,
        children: Vec<Child>,
    ) -> Result<State, ActorProcessingErr> {
        let failures = vec![(0, Instant::now()); children.len()];
        let mut state = State {
            children,
            running: HashMap::new(),
            failures,
        };
        // The first start must succeed, because a failure here is a configuration error.
        for n in 0..state.children.len() {
            let child = &state.children[n];
            let cell = (child.start)(myself.get_cell())
                .await
                .map_err(|e| match e {
                    SpawnErr::StartupFailed(e) => e,
                    e => e.into(),
                })?;
            state.running.insert(cell.get_id(), n);
        }
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Restart>,
        Restart(n): Restart,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let child = &state.children[n];
        match (child.start)(myself.get_cell()).await {
            Ok(cell) => {
                tracing::info!(actor = child.name, "restarted actor");
                state.running.insert(cell.get_id(), n);
                state.failures[n].1 = Instant::now();
            }
            Err(e) => {
                tracing::error!(actor = child.name, "failed to restart actor: {e}");
                state.schedule_restart(&myself, n);
            }
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<Restart>,
        event: SupervisionEvent,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        if let SupervisionEvent::ActorFailed(cell, error) = event
            && let Some(n) = state.running.remove(&cell.get_id())
        {
            tracing::error!(actor = state.children[n].name, "actor failed: {error}");
            state.schedule_restart(&myself, n);
        }
        Ok(())
    }
}

impl State {
    fn schedule_restart(&mut self, myself: &ActorRef<Restart>, n: usize) {
        let (failures, since) = &mut self.failures[n];
        if since.elapsed() > BACKOFF_RESET_UPTIME {
            *failures = 0;
        }
        let delay = INITIAL_RESTART_DELAY
            .saturating_mul(1 << (*failures).min(8))
            .min(MAX_RESTART_DELAY);
        *failures += 1;
        drop(myself.send_after(delay, move || Restart(n)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fragile;

    enum Request {
        Panic,
        Runs(RpcReplyPort<u32>),
    }

    impl ractor::Message for Request {}

    impl Actor for Fragile {
        type Msg = Request;
        type State = u32;
        type Arguments = u32;

        async fn pre_start(
            &self,
            _: ActorRef<Request>,
            run: u32,
        ) -> Result<u32, ActorProcessingErr> {
            Ok(run)
        }

        async fn handle(
            &self,
            _: ActorRef<Request>,
            request: Request,
            run: &mut u32,
        ) -> Result<(), ActorProcessingErr> {
            match request {
                Request::Panic => panic!("as planned"),
                Request::Runs(reply) => reply.send(*run).map_err(Into::into),
            }
        }
    }

    #[tokio::test]
    async fn a_call_waits_for_the_actor_to_start() {
        let slot = Slot::empty();
        let second = Duration::from_secs(1);
        let early = slot.clone();
        let pending = tokio::spawn(async move { early.call(second, Request::Runs).await });
        tokio::task::yield_now().await;
        let (actor, _) = Fragile::spawn(None, Fragile, 7).await.unwrap();
        slot.fill(actor.clone());
        assert_eq!(pending.await.unwrap(), Some(7));
        actor.stop(None);
        let unfilled = Slot::<Request>::empty();
        assert_eq!(
            unfilled
                .call(Duration::from_millis(10), Request::Runs)
                .await,
            None
        );
    }

    #[tokio::test]
    async fn an_actor_that_panics_is_restarted_in_its_slot() {
        let slot = Slot::empty();
        let runs = Arc::new(std::sync::atomic::AtomicU32::new(0));
        let count = Arc::clone(&runs);
        let child = Child::new(
            "fragile",
            &slot,
            || Fragile,
            move || count.fetch_add(1, std::sync::atomic::Ordering::SeqCst),
        );
        let (supervisor, _) = Supervisor::spawn(None, Supervisor, vec![child])
            .await
            .unwrap();
        let second = Duration::from_secs(1);
        assert_eq!(slot.call(second, Request::Runs).await, Some(0));
        slot.send(Request::Panic);
        for _ in 0..100 {
            if slot.call(second, Request::Runs).await == Some(1) {
                supervisor.stop(None);
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("the actor was not restarted");
    }
}
