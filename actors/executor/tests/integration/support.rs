//! Helpers for performing actions without a cluster.

use hale_executor::actions::{Context, Level, Lookups, Stop, Tools};
use hale_executor::journal::Phase;
use hale_executor::{ActionResult, ExecutorConfig, Perform};
use hale_model::port::port;
use hale_model::{ExecutionId, HostName, Timestamp};
use hale_playbooks::language::{Action, FailAction, Step};
use hale_playbooks::steps::command::CommandStep;
use hale_playbooks::{Env, Template};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::sync::watch;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn lookups() -> Lookups {
    Lookups {
        incident: port(|_| async { None }),
        leases: port(|()| async { Ok(vec![]) }),
        readings: port(|_| async { vec![] }),
        secrets: port(|name: String| async move {
            match name.as_str() {
                "token" => Ok("s3cr3t-value".to_owned()),
                _ => Err("it is not configured".into()),
            }
        }),
        tags: port(|()| async { BTreeMap::new() }),
    }
}

pub(crate) fn tools(config: ExecutorConfig) -> Tools {
    Tools::new(&config, lookups())
}

pub(crate) fn context() -> Context {
    Context {
        execution: ExecutionId::at(Timestamp::from_secs(1), std::process::id()),
        host: HostName::new("here").unwrap(),
        service: None,
        offsets: Default::default(),
        secrets: Default::default(),
        undo: Default::default(),
        approved: None,
        is_built_in: false,
        stays_within_service: false,
    }
}

pub(crate) fn env() -> Env {
    [
        ("params".to_owned(), json!({})),
        ("service".to_owned(), json!({})),
    ]
    .into()
}

pub(crate) fn text(t: &str) -> Template {
    Template::parse(t).unwrap()
}

pub(crate) fn step(name: &str, action: Action) -> Step {
    Step {
        timeout: TIMEOUT,
        retry_delay: Duration::from_millis(100),
        ..Step::new(name.into(), action, FailAction::Abort)
    }
}

pub(crate) fn command(argv: &[&str]) -> Action {
    Action::Command(CommandStep {
        argv: argv.iter().map(|a| text(a)).collect(),
        expect_exit: vec![0],
        cwd: None,
        env: vec![],
        stdin: None,
    })
}

pub(crate) fn perform(action: Action, env: Env) -> Perform {
    Perform {
        facts: None,
        ticket: 1,
        phase: Phase::Steps,
        step: step("it", action),
        env,
        timeout: TIMEOUT,
    }
}

pub(crate) fn stop() -> (watch::Sender<Level>, Stop) {
    Stop::channel()
}

/// Performs an action to completion.
pub(crate) async fn act(tools: &Tools, action: Action) -> ActionResult {
    act_in(tools, &context(), action, env()).await
}

pub(crate) async fn act_in(
    tools: &Tools,
    context: &Context,
    action: Action,
    env: Env,
) -> ActionResult {
    let (_stopper, stop) = stop();
    tools.perform(context, perform(action, env), stop).await
}

/// Polls a condition until it holds, and panics on timeout.
pub(crate) async fn until(description: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(
            Instant::now() < deadline,
            "timed out waiting until {description}"
        );
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Returns whether a process exists and is not a zombie.
pub(crate) fn is_running(pid: i32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(") ")
        .is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X']))
}

pub(crate) fn pid_in(path: &std::path::Path) -> Option<i32> {
    std::fs::read_to_string(path).ok()?.trim().parse().ok()
}

/// Asserts that an action failed with a message that contains `cause`.
#[track_caller]
pub(crate) fn assert_failed(result: &ActionResult, cause: &str) {
    assert_eq!(result.status, hale_model::StepStatus::Failed, "{result:?}");
    assert!(result.message.contains(cause), "{result:?}");
}

pub(crate) fn number(result: &ActionResult, name: &str) -> u64 {
    result
        .result
        .get(name)
        .and_then(Value::as_u64)
        .unwrap_or(u64::MAX)
}

/// Returns an action that tests the configuration with a program.
pub(crate) fn config_test(program: &str) -> Action {
    use hale_playbooks::steps::service::{ServiceOperation, ServiceStep};
    Action::Service(ServiceStep {
        operation: ServiceOperation::TestConfig,
        unit: None,
        argv: vec![hale_playbooks::Template::parse(program).unwrap()],
    })
}
