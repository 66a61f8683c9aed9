//! The main process of a transient unit: runs one command for the node and reports its result.

use super::channel::{Channel, Receiver, Request, Response, StopRequest};
use super::unit::Unit;
use crate::actions::{Level, Stop, command};
use hale_model::StepStatus;
use std::io;
use tokio::sync::watch;

/// Connects to the node that started `unit`, runs the command it sends, and returns the result to it.
///
/// # Errors
/// Fails if `unit` is not the name of a step's unit, or if no node is waiting for it.
pub async fn serve(unit: &str) -> io::Result<()> {
    let unit = Unit::parse(unit)?;
    let Channel {
        mut receiver,
        mut sender,
    } = Channel::connect(unit.name()).await?;
    let request: Request = receiver.receive().await?;
    let (level, stop) = Stop::channel();
    let watcher = tokio::spawn(forward_stop_requests(receiver, level));
    let done = command::execute(request.wanted, &request.expect_exit, stop).await;
    watcher.abort();
    if done.status == StepStatus::Interrupted {
        // This reaches the processes that left the command's process group.
        unit.kill_processes().await;
    }
    let response = Response {
        status: done.status,
        result: done.result,
        message: done.message,
    };
    sender.send(&response).await
}

/// Raises the stop level as the node asks. End of file means that the node has died.
async fn forward_stop_requests(mut receiver: Receiver, level: watch::Sender<Level>) {
    while let Ok(StopRequest::Terminate) = receiver.receive().await {
        level.send_replace(Level::Gently);
    }
    level.send_replace(Level::AtOnce);
}
