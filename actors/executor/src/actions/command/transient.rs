//! Runs a command in a transient systemd unit, outside the node's sandbox and resource limits.
//!
//! A child of the node inherits the node's seccomp filters, mounts, memory limit and OOM score, which
//! can make a repair fail or, worse, succeed with a wrong result. So the node asks systemd to start
//! a [`helper`] process and sends it the command over a socket. The command never passes through
//! systemd, which would expand `$` and `%` in it and show its secrets in `systemctl show`.
//!
//! | Event | Effect |
//! | --- | --- |
//! | The command exits | Daemons that it started keep running |
//! | The node stops the command, or dies | The helper kills every process in the unit |
//! | The helper dies, or ignores a kill request | The node kills every process in the unit |
//! | The unit does not start in time | The command runs as a child of the node, with a warning |

mod channel;
pub(in crate::actions) mod helper;
mod unit;

use crate::actions::ActionError::{self, Failed};
use crate::actions::Stop;
use crate::actions::command::{self, Invocation};
use crate::journal::Phase;
use crate::run::{ActionResult, Perform};
use channel::{Channel, Listener, Request, Response, StopRequest};
use hale_model::{ExecutionId, StepStatus};
use serde_json::Value;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use unit::Unit;

/// The longest wait for the helper to connect. systemd may be the fault under repair.
const START_TIMEOUT: Duration = Duration::from_secs(3);
/// The longest wait for the helper's response to a kill request.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs commands in transient units where that is possible, and directly otherwise.
pub(in crate::actions) struct Runner {
    /// The helper's command line, without the unit name. Empty disables transient units.
    helper: Vec<String>,
}

impl Runner {
    pub(in crate::actions) fn new(helper: Vec<String>) -> Self {
        Self { helper }
    }

    /// Runs the command exactly once and returns the same result as [`command::execute`].
    pub(in crate::actions) async fn run(
        &self,
        wanted: Invocation,
        expect_exit: &[i32],
        execution: &ExecutionId,
        perform: &Perform,
        mut stop: Stop,
    ) -> ActionResult {
        let changes_host = matches!(perform.phase, Phase::Steps | Phase::Rollback);
        if self.helper.is_empty() || !changes_host || !unit::is_available() {
            return command::execute(wanted, expect_exit, stop).await;
        }
        let step = &perform.step.name;
        let unit = Unit::unique();
        let description = format!("Hale execution {execution}, step {step}");
        // A direct run needs some of the step's time too.
        let limit = START_TIMEOUT.min(perform.timeout / 2);
        let started = tokio::select! {
            biased;
            () = stop.requested() => return ActionResult::interrupted(),
            started = timeout(limit, self.start(&unit, &description)) => started,
        };
        match started.unwrap_or_else(|_| Err(Failed(format!("timed out after {limit:?}")))) {
            Ok(channel) => {
                let request = Request {
                    wanted,
                    expect_exit: expect_exit.to_vec(),
                };
                supervise(&unit, channel, &request, stop).await
            }
            // The command has not been sent, and a helper that starts late finds no listener.
            Err(error) => {
                tracing::warn!(
                    %execution, %step, %error,
                    "failed to start a transient unit; running the command inside the node's sandbox"
                );
                command::execute(wanted, expect_exit, stop).await
            }
        }
    }

    /// Starts the unit and waits for its helper to connect.
    async fn start(&self, unit: &Unit, description: &str) -> Result<Channel, ActionError> {
        let socket_error = |e| Failed(format!("control socket: {e}"));
        let listener = Listener::bind(unit.name()).map_err(socket_error)?;
        unit.start(description, &self.helper).await?;
        listener.accept().await.map_err(socket_error)
    }
}

/// Sends the command to the helper, forwards stop requests, and returns the result.
async fn supervise(
    unit: &Unit,
    channel: Channel,
    request: &Request,
    mut stop: Stop,
) -> ActionResult {
    let Channel {
        mut receiver,
        mut sender,
    } = channel;
    let mut kill = stop.clone();
    // Write errors are ignored: a helper that has gone shows as end of file on the receiver.
    let send = async {
        let _ = sender.send(request).await;
        stop.requested().await;
        let _ = sender.send(&StopRequest::Terminate).await;
        stop.immediate().await;
        let _ = sender.send(&StopRequest::Kill).await;
        std::future::pending().await
    };
    let response = tokio::select! {
        response = receiver.receive::<Response>() => response.ok(),
        () = send => None,
        () = async { kill.immediate().await; sleep(KILL_TIMEOUT).await } => None,
    };
    if let Some(response) = response {
        return ActionResult::new(response.status, response.result, response.message);
    }
    unit.kill_processes().await;
    let status = match stop.is_requested() {
        true => StepStatus::Interrupted,
        false => StepStatus::Failed,
    };
    let name = unit.name();
    let message = format!(
        "the helper in {name} returned no result, so the command was killed; \
         see `journalctl --unit {name}`"
    );
    ActionResult::new(status, Value::Null, message)
}
