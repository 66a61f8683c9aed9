//! `link`: reads or changes a network interface with `ip`.

use super::{Attempt, Tried, undo};
use crate::actions::ActionError::{self, Failed, Invalid};
use crate::run::ActionResult;
use hale_playbooks::steps::link::{LinkOperation, LinkStep};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// One setting of an interface.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    interface: String,
    setting: Setting,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Setting {
    Up(bool),
    Mtu(u32),
}

#[derive(Debug, PartialEq)]
struct Link {
    up: bool,
    carrier: bool,
    mtu: u32,
}

impl Link {
    /// Returns the current value of a setting.
    fn current(&self, setting: Setting) -> Setting {
        match setting {
            Setting::Up(_) => Setting::Up(self.up),
            Setting::Mtu(_) => Setting::Mtu(self.mtu),
        }
    }
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &LinkStep) -> Tried {
    let interface = attempt.text(&step.interface)?;
    let wanted = match &step.operation {
        LinkOperation::Check => None,
        LinkOperation::Up => Some(Setting::Up(true)),
        LinkOperation::Down => Some(Setting::Up(false)),
        LinkOperation::SetMtu { mtu } => {
            let mtu = attempt.text(mtu)?;
            let bytes = mtu
                .parse()
                .map_err(|_| Invalid(format!("invalid MTU `{mtu}`")))?;
            Some(Setting::Mtu(bytes))
        }
    };
    let mut changed = false;
    if let Some(wanted) = wanted {
        let previous = read(attempt, &interface).await?.current(wanted);
        let state = |setting| {
            let interface = interface.clone();
            undo::State::Link(State { interface, setting })
        };
        changed = attempt.change(state(previous), state(wanted)).await?;
    }
    let Link { up, carrier, mtu } = read(attempt, &interface).await?;
    let result = json!({"up": up, "carrier": carrier, "mtu": mtu, "changed": changed});
    let state = if up { "up" } else { "down" };
    let message = format!("{interface} is {state}, with MTU {mtu}");
    Ok(ActionResult::success(result, message))
}

pub(super) async fn set(attempt: &Attempt<'_>, state: State) -> Result<bool, ActionError> {
    let State { interface, setting } = state;
    if read(attempt, &interface).await?.current(setting) == setting {
        return Ok(false);
    }
    let mtu;
    let mut argv = vec!["ip", "link", "set", "dev", &interface];
    match setting {
        Setting::Up(up) => argv.push(if up { "up" } else { "down" }),
        Setting::Mtu(bytes) => {
            mtu = bytes.to_string();
            argv.extend(["mtu", &mtu]);
        }
    }
    attempt.execute(&argv).await?;
    Ok(true)
}

async fn read(attempt: &Attempt<'_>, interface: &str) -> Result<Link, ActionError> {
    let argv = ["ip", "-oneline", "link", "show", "dev", interface];
    let shown = attempt.query(&argv).await?.checked();
    let shown =
        shown.map_err(|e| Failed(format!("failed to read the interface `{interface}`: {e}")))?;
    parse(&shown.stdout)
        .ok_or_else(|| Failed(format!("`ip` did not report the state of `{interface}`")))
}

fn parse(line: &str) -> Option<Link> {
    let (flags, rest) = line.split_once(": <")?.1.split_once("> mtu ")?;
    let has = |flag| flags.split(',').any(|found| found == flag);
    Some(Link {
        up: has("UP"),
        carrier: has("LOWER_UP"),
        mtu: rest.split(' ').next()?.parse().ok()?,
    })
}
