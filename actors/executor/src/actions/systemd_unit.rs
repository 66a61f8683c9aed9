//! `systemd_unit`: a unit of the host's service manager, through `systemctl`.

use super::command::{self, Wanted};
use super::{Stop, Tried, process};
use crate::guards::{intentionally_stopped, last_run, restart_safety, start_blocker};
use crate::run::ActionResult;
use hale_model::StepStatus;
use hale_playbooks::language::UnitOperation;
use serde_json::{Map, Value};
use std::path::Path;
use std::time::Duration;

/// How often a unit that is on its way to a state is looked at.
const LOOK: Duration = Duration::from_millis(200);
/// How long a process that systemd has started again is given to fall, before a check tells that it runs.
const SETTLING: Duration = Duration::from_millis(750);
const PROPERTIES: &str = "ActiveState,SubState,Result,NRestarts,MainPID,LoadState";

/// `trouble` is how long ago what the run is for was seen first.
pub(super) async fn run(
    unit: &str,
    operation: UnitOperation,
    expect_state: Option<&str>,
    trouble: Duration,
    mut stop: Stop,
) -> Tried {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.:@\\".contains(c);
    if unit.is_empty() || unit.len() > 255 || unit.starts_with('-') || !unit.chars().all(is_name) {
        return Err(format!(
            "invalid unit name `{unit}`; use a name such as nginx.service"
        ));
    }
    if !Path::new("/run/systemd/system").exists() {
        return Err(format!(
            "cannot access `{unit}`: this host is not managed by systemd; use a `command` step \
             with the service's own tool, or a `process` step"
        ));
    }
    let verb = match operation {
        UnitOperation::MayStart => return Ok(may_start(unit, stop).await),
        UnitOperation::MayRestart => return Ok(may_be_restarted(unit, trouble, stop).await),
        UnitOperation::Check => None,
        UnitOperation::Start => Some("start"),
        UnitOperation::Stop => Some("stop"),
        UnitOperation::Restart => Some("restart"),
        UnitOperation::Reload => Some("reload"),
        UnitOperation::ResetFailed => Some("reset-failed"),
    };
    let ends = matches!(operation, UnitOperation::Stop | UnitOperation::Restart);
    if let Some(pid) = ends.then(|| process::debugged(unit)).flatten() {
        return Err(format!(
            "a debugger is attached to process {pid} of {unit}, and the session would be lost; \
             nothing was changed"
        ));
    }
    if let Some(verb) = verb {
        let starts = matches!(operation, UnitOperation::Start | UnitOperation::Restart);
        let last = if starts {
            last_start(unit, stop.clone()).await
        } else {
            None
        };
        let mut told = systemctl(&[verb, "--", unit], stop.clone()).await;
        if last.is_some()
            && told.status == StepStatus::Failed
            && last == last_start(unit, stop.clone()).await
        {
            // It was not even tried: it failed too often in a short time, and systemd has given up on it.
            systemctl(&["reset-failed", "--", unit], stop.clone()).await;
            told = systemctl(&[verb, "--", unit], stop.clone()).await;
        }
        // systemd has forgotten a unit that rests, its failures included.
        let is_forgotten = operation == UnitOperation::ResetFailed && says(&told, "not loaded");
        if told.status != StepStatus::Success && !is_forgotten {
            return Ok(told);
        }
    }
    let wanted = match verb {
        None => format!(
            "--property={PROPERTIES},{},{}",
            last_run::PROPERTIES,
            start_blocker::PROPERTIES
        ),
        Some(_) => format!("--property={PROPERTIES}"),
    };
    let mut is_settled = verb.is_some();
    loop {
        let shown = systemctl(&["show", &wanted, "--", unit], stop.clone()).await;
        if shown.status != StepStatus::Success {
            return Ok(shown);
        }
        let mut state = properties(&shown.result);
        if !std::mem::replace(&mut is_settled, true)
            && let Some(rest) = unsettled(&state, process::age)
        {
            tokio::select! {
                () = tokio::time::sleep(rest) => continue,
                () = stop.asked() => return Ok(ActionResult::interrupted()),
            }
        }
        if verb.is_none() {
            let said = shown.result.get("stdout").and_then(Value::as_str);
            tell_of_its_fall(unit, said.unwrap_or_default(), &mut state, &stop).await;
        }
        let active = state
            .get("active_state")
            .and_then(Value::as_str)
            .unwrap_or("unknown");
        let is_moving = matches!(active, "activating" | "deactivating" | "reloading");
        let is_wanted = expect_state.is_none_or(|wanted| wanted == active);
        let message = format!("{unit} is {active}");
        if is_wanted {
            return Ok(ActionResult::success(Value::Object(state), message));
        }
        if !is_moving {
            let wanted = expect_state.unwrap_or_default();
            let message = format!("{message}, expected {wanted}; see `systemctl status {unit}`");
            return Ok(ActionResult::failed(Value::Object(state), message));
        }
        tokio::select! {
            () = tokio::time::sleep(LOOK) => {}
            () = stop.asked() => return Ok(ActionResult::interrupted()),
        }
    }
}

/// Adds what only a check tells: how its last run went, and `obstacle_gone`, a path or nothing.
async fn tell_of_its_fall(unit: &str, shown: &str, state: &mut Map<String, Value>, stop: &Stop) {
    let (_, gone) = tokio::join!(
        last_run::tell(unit, shown, state, stop.clone()),
        start_blocker::gone(unit, shown, stop.clone())
    );
    let gone = gone.map(|path| path.to_string_lossy().into_owned());
    state.insert("obstacle_gone".into(), gone.unwrap_or_default().into());
}

fn says(told: &ActionResult, words: &str) -> bool {
    let said = told.result.get("stderr").and_then(Value::as_str);
    said.is_some_and(|said| said.contains(words))
}

/// A unit that runs, or that nobody keeps down.
async fn may_start(unit: &str, stop: Stop) -> ActionResult {
    let wanted = format!(
        "--property={PROPERTIES},{}",
        intentionally_stopped::PROPERTIES
    );
    let shown = systemctl(&["show", &wanted, "--", unit], stop.clone()).await;
    if shown.status != StepStatus::Success {
        return shown;
    }
    let state = properties(&shown.result);
    let active = state.get("active_state").and_then(Value::as_str);
    let is_down = matches!(active, Some("inactive" | "failed"));
    let why = if is_down {
        let said = shown.result.get("stdout").and_then(Value::as_str);
        intentionally_stopped::why(unit, said.unwrap_or_default(), stop).await
    } else {
        None
    };
    match why {
        None => ActionResult::success(Value::Object(state), format!("{unit} may be started")),
        Some(why) => {
            let message = format!("{unit} must stay stopped: {why}");
            ActionResult::failed(Value::Object(state), message)
        }
    }
}

/// A unit that loses nothing by a restart, and waits for nobody's lock on a file. For what else it waits, whether it
/// is changing its data, and how much it does for its clients, is told.
async fn may_be_restarted(unit: &str, trouble: Duration, stop: Stop) -> ActionResult {
    let wanted = format!("--property={PROPERTIES}");
    let shown = systemctl(&["show", &wanted, "--", unit], stop.clone()).await;
    if shown.status != StepStatus::Success {
        return shown;
    }
    let mut state = properties(&shown.result);
    if let Some(why) = restart_safety::why_not(unit).await {
        let message = format!("{unit} must not be restarted: {why}");
        return ActionResult::failed(Value::Object(state), message);
    }
    let converts = restart_safety::converts(unit, trouble)
        .await
        .unwrap_or_default();
    state.insert("converts".into(), converts.into());
    let (waits_for, serves) = tokio::join!(
        restart_safety::waits_for(unit, stop.clone()),
        restart_safety::serves(unit, stop)
    );
    // What can't be seen is left out, so that a check of it fails.
    if let Some(waits_for) = waits_for {
        state.insert("waits_for".into(), waits_for.into_iter().collect());
    }
    if let Some(serves) = serves {
        state.insert("serves".into(), serves.into());
    }
    ActionResult::success(Value::Object(state), format!("{unit} may be restarted"))
}

/// What systemd calls the last attempt to start it, if there was one.
async fn last_start(unit: &str, stop: Stop) -> Option<String> {
    let shown = ["show", "--property=InvocationID", "--value", "--", unit];
    let shown = systemctl(&shown, stop).await;
    let name = shown.result.get("stdout")?.as_str()?.trim();
    (!name.is_empty()).then(|| name.to_owned())
}

async fn systemctl(arguments: &[&str], stop: Stop) -> ActionResult {
    let mut argv = vec!["systemctl", "--no-ask-password", "--no-pager"];
    argv.extend(arguments);
    let argv = argv.into_iter().map(str::to_owned).collect();
    command::run(Wanted::of(argv), &[0], stop).await
}

/// `ActiveState=active` becomes `active_state: "active"`; numbers become numbers.
pub(super) fn properties(result: &Value) -> Map<String, Value> {
    let text = result
        .get("stdout")
        .and_then(Value::as_str)
        .unwrap_or_default();
    text.lines()
        .filter_map(|line| line.split_once('='))
        .filter_map(|(name, value)| {
            let name = match name {
                "ActiveState" => "active_state",
                "SubState" => "sub_state",
                "LoadState" => "load_state",
                "NRestarts" => "restarts",
                "MainPID" => "main_pid",
                "Result" => "result",
                _ => return None,
            };
            let value = value
                .parse::<u64>()
                .map_or_else(|_| value.into(), Value::from);
            Some((name.to_owned(), value))
        })
        .collect()
}

/// For how much longer it can't be told whether a unit runs: one that falls at each start is active for a
/// moment each time. `age` is that of a process, if it is still there.
fn unsettled(
    state: &Map<String, Value>,
    age: impl Fn(i32) -> Option<Duration>,
) -> Option<Duration> {
    let number = |name: &str| state.get(name)?.as_i64().filter(|n| *n > 0);
    let is_active = state.get("active_state").is_some_and(|s| s == "active");
    let pid = number("restarts")
        .and(number("main_pid"))
        .filter(|_| is_active)?;
    age(i32::try_from(pid).ok()?).map_or(Some(LOOK), |age| SETTLING.checked_sub(age))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_what_systemd_has_just_started_again_is_given_time_to_fall() {
        let rest = |active: &str, restarts: u8, age_ms: Option<u64>| {
            let shown = format!("ActiveState={active}\nNRestarts={restarts}\nMainPID=7\n");
            let state = properties(&json!({ "stdout": shown }));
            unsettled(&state, |_| age_ms.map(Duration::from_millis))
        };
        assert_eq!(
            rest("active", 4, Some(50)),
            Some(Duration::from_millis(700))
        );
        assert_eq!(rest("active", 4, None), Some(LOOK), "it has fallen already");
        assert_eq!(rest("active", 4, Some(2000)), None);
        assert_eq!(rest("active", 0, Some(50)), None, "it has never fallen");
        assert_eq!(rest("activating", 4, Some(50)), None);
    }

    #[test]
    fn properties_are_read_as_systemctl_shows_them() {
        let out =
            json!({"stdout": "ActiveState=failed\nSubState=failed\nNRestarts=3\nMainPID=0\n"});
        let read = Value::Object(properties(&out));
        let expected =
            json!({"active_state": "failed", "sub_state": "failed", "restarts": 3, "main_pid": 0});
        assert_eq!(read, expected);
    }
}
