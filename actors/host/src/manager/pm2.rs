//! The one call of pm2's daemon that Hale makes. `pm2 jlist` would start Node.js, and a daemon if
//! none runs.
//!
//! A message is a byte with the version and the number of parts, and then each part with its length
//! (<https://github.com/tj/node-amp>).

use super::{State, Status};
use hale_model::Timestamp;
use serde_json::Value;

pub(super) fn request() -> Vec<u8> {
    let mut message = vec![0x12];
    for part in [
        r#"j:{"type":"call","method":"getMonitorData","args":[{}]}"#,
        "s:hale:0",
    ] {
        message.extend((part.len() as u32).to_be_bytes());
        message.extend(part.bytes());
    }
    message
}

/// Parses a complete response. The instances of a cluster are one program, in the best of their states.
pub(crate) fn parse(response: &[u8]) -> Option<Vec<Status>> {
    let (length, rest) = response.get(1..)?.split_first_chunk()?;
    let json = rest
        .get(..u32::from_be_bytes(*length) as usize)?
        .strip_prefix(b"j:")?;
    let reply: Value = serde_json::from_slice(json).ok()?;
    let mut all: Vec<Status> = vec![];
    for one in reply["args"][0].as_array()?.iter().filter_map(instance) {
        match all.iter_mut().find(|known| known.name == one.name) {
            Some(known) => {
                known.state = known.state.min(one.state);
                known.is_left_down &= one.is_left_down;
                known.pids.extend(one.pids);
                known.requested_at = known.requested_at.max(one.requested_at);
            }
            None => all.push(one),
        }
    }
    Some(all)
}

fn instance(process: &Value) -> Option<Status> {
    let env = &process["pm2_env"];
    let has_crashed = env["exit_code"].as_i64().is_some_and(|code| code != 0);
    let runs_once = env["autorestart"] == false || env["autorestart"] == "false";

    // With a `restart_delay`, pm2 reports a pending restart even if restarts are turned off.
    let status = env["status"].as_str()?;
    let is_left_down = matches!(status, "stopped" | "waiting restart" | "errored")
        && (runs_once || has_stop_code(env));

    // A pending restart keeps the ID of the last process. pm2 clears it when it gives up.
    let is_given_up = status == "waiting restart" && !is_left_down && process["pid"] == 0;
    let time = |key: &str| env[key].as_i64().map(Timestamp::from_millis);
    Some(Status {
        is_left_down,
        name: process["name"].as_str()?.into(),
        state: match status {
            "online" => State::Running,
            _ if is_given_up => State::Looping,
            "launching" | "waiting restart" if !is_left_down => State::Starting,
            "errored" => State::Looping,
            _ if runs_once && !has_crashed => State::Finished,
            // pm2 does not record whether a stop was requested.
            _ => State::Stopped,
        },
        pids: Vec::from_iter(process["pid"].as_i64().and_then(|pid| pid.try_into().ok())),
        logs: ["pm_err_log_path", "pm_out_log_path"]
            .iter()
            .filter_map(|key| env[key].as_str())
            .map(Into::into)
            .collect(),
        crashed_at: time("pm_uptime").filter(|_| has_crashed),
        ended_at: time("pm_uptime").filter(|_| env["exit_code"] == 0),
        // A restart or a reload on request renews this, and an automatic one does not.
        requested_at: time("created_at"),
        ..Status::default()
    })
}

/// Returns whether `stop_exit_codes` lists the last exit status. It is one value or a list, of
/// numbers or strings.
fn has_stop_code(env: &Value) -> bool {
    let setting = &env["stop_exit_codes"];
    let codes = setting
        .as_array()
        .map_or(std::slice::from_ref(setting), Vec::as_slice);
    let number = |code: &Value| code.as_i64().or_else(|| code.as_str()?.parse().ok());
    let mut codes = codes.iter().filter_map(number);
    codes.any(|code| env["exit_code"] == code)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_restart_is_pending_only_until_pm2_gives_up() {
        let state = |pid: u32| {
            let env = json!({"status": "waiting restart", "exit_code": 1});
            instance(&json!({"name": "payer", "pid": pid, "pm2_env": env})).map(|found| found.state)
        };
        assert_eq!(state(4711), Some(State::Starting));
        assert_eq!(state(0), Some(State::Looping));
    }

    #[test]
    fn a_program_is_left_down_only_if_its_settings_say_so() {
        for (status, setting, value, expected) in [
            ("stopped", "autorestart", json!(false), true),
            ("waiting restart", "autorestart", json!("false"), true),
            ("waiting restart", "stop_exit_codes", json!([0, "65"]), true),
            ("stopped", "stop_exit_codes", json!(65), true),
            ("waiting restart", "stop_exit_codes", json!([3]), false),
            ("errored", "autorestart", json!(true), false),
            ("online", "autorestart", json!(false), false),
        ] {
            let env = json!({"status": status, "exit_code": 65, setting: value});
            let found = instance(&json!({"name": "payer", "pm2_env": env})).unwrap();
            assert_eq!(found.is_left_down, expected, "{env}");
            assert!(!expected || found.state == State::Stopped, "{env}");
        }
    }
}
