//! Cancellation of a running command or action.

use tokio::sync::watch;

/// The urgency of a stop request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// No stop was requested.
    Run,
    /// Stop after a grace period.
    Gently,
    /// Stop immediately, for example because the lease was lost.
    AtOnce,
}

/// The receiving side of a stop request.
#[derive(Debug, Clone)]
pub struct Stop(watch::Receiver<Level>);

impl Stop {
    /// Returns a sender and its receiver. Dropping the sender requests an immediate stop.
    pub fn channel() -> (watch::Sender<Level>, Self) {
        let (sender, receiver) = watch::channel(Level::Run);
        (sender, Self(receiver))
    }

    /// Returns whether a stop was requested. Blocking loops poll this.
    pub fn is_requested(&self) -> bool {
        *self.0.borrow() > Level::Run
    }

    /// Waits until a stop is requested or the sender is dropped.
    pub async fn requested(&mut self) {
        let _ = self.0.wait_for(|level| *level > Level::Run).await;
    }

    /// Waits until an immediate stop is requested or the sender is dropped.
    pub async fn immediate(&mut self) {
        let _ = self.0.wait_for(|level| *level == Level::AtOnce).await;
    }
}
