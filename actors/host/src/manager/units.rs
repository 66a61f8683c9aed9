//! A system unit, which may be the one that systemd has generated for an init script.

use super::{State, Status};
use crate::{Properties, ReadError, belonging, proc, reading, systemd};

const PROPERTIES: &str = "Id,ActiveState,SubState,Result,Type,RemainAfterExit";

/// Returns the processes in a unit's control group. This starts no program.
pub(super) async fn pids(unit: &str) -> Result<Vec<i32>, ReadError> {
    let unit = unit.to_owned();
    let read = move || Ok(belonging::without_sessions(&unit, proc::in_unit(&unit)?));
    reading::scan("its processes", read).await
}

/// Reads a unit. Only one without a process needs a query of systemd.
pub(super) async fn status(unit: &str) -> Result<Status, ReadError> {
    let mut status = Status::of(unit, pids(unit).await?);
    if status.pids.is_empty() {
        let units = [unit.to_owned()];
        let show = move || systemd::show_blocking(&units, PROPERTIES);
        let shown = reading::scan("its unit", show).await?;
        status.state = shown.first().map_or(State::Down, without_process);
    }
    Ok(status)
}

fn without_process(unit: &Properties) -> State {
    match unit.get("ActiveState") {
        "failed" if unit.get("Result") == "start-limit-hit" => State::Looping,
        "failed" => State::Down,
        // systemd does not notice that the daemon of an init script has died.
        "active" if unit.outlives_its_daemon() => State::Down,
        "active" => State::Finished,
        "activating" | "reloading" => State::Starting,
        _ => State::Stopped,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_active_unit_without_a_process_is_down_only_if_it_started_a_daemon() {
        for (properties, expected) in [
            (
                "ActiveState=active RemainAfterExit=yes Type=forking",
                State::Down,
            ),
            (
                "ActiveState=active RemainAfterExit=yes Type=oneshot",
                State::Finished,
            ),
            (
                "ActiveState=inactive RemainAfterExit=yes Type=forking",
                State::Stopped,
            ),
            (
                "ActiveState=activating SubState=auto-restart",
                State::Starting,
            ),
            ("ActiveState=failed Result=start-limit-hit", State::Looping),
        ] {
            let unit = Properties::parse(&properties.replace(' ', "\n"));
            assert_eq!(without_process(&unit), expected, "{properties}");
        }
    }
}
