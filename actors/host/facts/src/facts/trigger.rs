//! `facts.trigger`: the timer, socket or path unit that activates a service.

use super::{Facts, Read};
use hale_host::time::seconds_in;
use hale_host::{Properties, tool};
use serde::Serialize;
use std::time::Duration;

const PROPERTIES: &str = "Id,LoadState,ActiveState,Result,UnitFileState,Triggers,Persistent,\
    TriggerLimitIntervalUSec,InactiveEnterTimestampMonotonic";

/// The target's unit if it is a timer, socket or path, or else the one that activates it. Of several,
/// it is one that is not active. Absent if there is none.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Trigger {
    /// The full name, such as `backup.timer`.
    pub unit: String,
    /// What it waits for.
    pub r#type: Kind,
    /// Whether it is active.
    pub is_active: bool,
    /// Whether it has failed.
    pub is_failed: bool,
    /// Whether it is enabled or static, and so meant to be active.
    pub is_enabled: bool,
    /// Whether it is a timer with `Persistent=`, which makes up for a missed run when it starts.
    pub is_persistent: bool,
    /// systemd's `Result`, such as `trigger-limit-hit` or `service-start-limit-hit`.
    pub result: String,
    /// Whether it hit its trigger limit within the last `TriggerLimitIntervalSec=`, and so would
    /// fail again.
    pub is_rate_limited: bool,
    /// The unit that it starts. A socket that starts one instance per connection has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub activates: Option<Activated>,
}

/// The type of a trigger.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A time.
    Timer,
    /// A connection.
    Socket,
    /// A change to a file.
    Path,
}

/// The unit that a trigger starts.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Activated {
    /// The full name.
    pub unit: String,
    /// systemd's `ActiveState`.
    pub active_state: String,
    /// Whether it exists and is not masked.
    pub is_loaded: bool,
}

impl Kind {
    fn of(unit: &str) -> Option<Self> {
        match unit.rsplit_once('.')?.1 {
            "timer" => Some(Self::Timer),
            "socket" => Some(Self::Socket),
            "path" => Some(Self::Path),
            _ => None,
        }
    }
}

pub(super) async fn read(facts: &Facts) -> Read<Trigger> {
    let Some(own) = facts.unit().await? else {
        return Ok(None);
    };
    let names = std::iter::once(&own.name).chain(&own.triggered_by);
    let mut names: Vec<&str> = names.map(String::as_str).collect();
    // systemd unloads a stopped timer, and then omits it from `TriggeredBy=`.
    let namesake = own.name.strip_suffix(".service").filter(|_| own.is_job);
    let namesake = namesake.map(|stem| format!("{stem}.timer"));
    names.extend(namesake.as_deref());
    names.retain(|name| Kind::of(name).is_some());
    let shown = tool::show(&names, PROPERTIES).await?;
    let existing = shown.iter().filter(|u| u.get("LoadState") != "not-found");
    let Some(shown) = existing.min_by_key(|u| u.get("ActiveState") == "active") else {
        return Ok(None);
    };
    let activated: Vec<&str> = shown
        .list("Triggers")
        .filter(|u| !is_instance(shown, u))
        .collect();
    let activated = tool::show(&activated, "Id,LoadState,ActiveState").await?;
    Ok(Trigger::of(shown, activated.first(), monotonic_now()))
}

/// Returns whether a socket started this unit for a single connection.
fn is_instance(trigger: &Properties, unit: &str) -> bool {
    let stem = trigger.id().strip_suffix(".socket");
    stem.is_some_and(|stem| unit.starts_with(&format!("{stem}@")))
}

/// Returns the time on the clock of systemd's monotonic timestamps.
pub(super) fn monotonic_now() -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    Duration::try_from(now).unwrap_or_default()
}

impl Trigger {
    fn of(shown: &Properties, activated: Option<&Properties>, now: Duration) -> Option<Self> {
        let failed_at = shown.number("InactiveEnterTimestampMonotonic");
        let failed_for = now.saturating_sub(Duration::from_micros(failed_at.unwrap_or(0)));
        let interval = seconds_in(shown.get("TriggerLimitIntervalUSec"));
        Some(Self {
            unit: shown.id().to_owned(),
            r#type: Kind::of(shown.id())?,
            is_active: shown.get("ActiveState") == "active",
            is_failed: shown.get("ActiveState") == "failed",
            is_enabled: ["enabled", "enabled-runtime", "static"]
                .contains(&shown.get("UnitFileState")),
            is_persistent: shown.get("Persistent") == "yes",
            result: shown.get("Result").to_owned(),
            is_rate_limited: shown.get("Result") == "trigger-limit-hit"
                && failed_for.as_secs_f64() < interval,
            activates: activated.map(|unit| Activated {
                unit: unit.id().to_owned(),
                active_state: unit.get("ActiveState").to_owned(),
                is_loaded: unit.get("LoadState") == "loaded",
            }),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_is_rate_limited_until_its_interval_has_passed() {
        let is_limited = |result: &str, now: u64| {
            let shown = Properties::parse(&format!(
                "Result={result}\nTriggerLimitIntervalUSec=1min 30s\nId=gate.socket\nTriggers=\n\
                 ActiveState=failed\nInactiveEnterTimestampMonotonic=100000000\n"
            ));
            let socket = Trigger::of(&shown, None, Duration::from_secs(now));
            socket.unwrap().is_rate_limited
        };
        assert!(is_limited("trigger-limit-hit", 189));
        assert!(!is_limited("trigger-limit-hit", 191));
        assert!(!is_limited("service-start-limit-hit", 101));
    }
}
