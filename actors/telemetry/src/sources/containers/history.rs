//! Tracks a container across polls, and decides whether its state is a fault.

use super::ContainerConfig;
use crate::sensors::event;
use hale_host::container::{Container, Health, State};
use hale_model::{Event, EventKind, Level, Timestamp};
use std::time::Duration;

/// An exit is reported after this time. A tool that replaces or restarts the container is faster.
const EXIT_DELAY: Duration = Duration::from_secs(5);

/// What is wrong with a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Exited,
    StartFailed,
    OomKilled,
    RestartLoop,
    Unhealthy,
    Stopped,
}

/// The observed history of a container.
#[derive(Debug, Clone, Default)]
pub(super) struct History {
    /// The restart count at the last stable period.
    restarts_when_stable: Option<u64>,
    /// The last exit status that was seen. The engine resets it at each start.
    exit_status: Option<i64>,
    /// Since when it has been seen to fail to start. The engine does not record that time.
    start_failed_at: Option<Timestamp>,
}

impl History {
    /// Records a poll, and returns the fault that it shows.
    pub(super) fn update(
        &mut self,
        container: &Container,
        keep_running: bool,
        now: Timestamp,
    ) -> Option<Fault> {
        let is_looping = self.is_looping(container);
        let failed_at = self.start_failed_at.unwrap_or(now);
        self.start_failed_at = container.has_failed_start.then_some(failed_at);

        match container.state {
            // An owner replaces its containers, and a job is meant to end.
            State::Exited | State::Created if container.owner.is_some() || container.is_job => None,
            _ if container.has_failed_start => {
                (now.since(failed_at) >= EXIT_DELAY).then_some(Fault::StartFailed)
            }
            State::Exited if now.since(container.finished_at) < EXIT_DELAY => None,
            State::Exited if container.was_stopped => keep_running.then_some(Fault::Stopped),
            State::Paused => keep_running.then_some(Fault::Stopped),
            State::Created | State::Stopping => None,
            _ if is_looping => Some(Fault::RestartLoop),
            State::Exited if container.was_oom_killed => Some(Fault::OomKilled),
            State::Exited => Some(Fault::Exited),
            State::Running | State::Restarting => {
                (container.health == Health::Unhealthy).then_some(Fault::Unhealthy)
            }
        }
    }

    fn is_looping(&mut self, container: &Container) -> bool {
        let baseline = self.restarts_when_stable.get_or_insert(container.restarts);
        // A start on request resets the count.
        if container.uptime_seconds >= Container::STABLE_PERIOD.as_secs()
            || container.restarts < *baseline
        {
            *baseline = container.restarts;
        }
        if container.is_crash_looping {
            let first = container.restarts.saturating_sub(Container::MAX_RESTARTS);
            *baseline = first.min(*baseline);
        }
        let recent = container.restarts - *baseline;
        if matches!(container.state, State::Exited | State::Restarting) {
            self.exit_status = Some(container.exit_status);
        }
        // With `always`, a container may do its work and exit, over and over.
        container.is_crash_looping
            || recent >= Container::MAX_RESTARTS && self.exit_status != Some(0)
    }
}

impl Fault {
    /// Returns its event. Custom playbooks match the message.
    pub(super) fn event(self, at: Timestamp, of: &ContainerConfig, container: &Container) -> Event {
        let (engine, name, status) = (container.engine, &of.container.name, container.exit_status);
        let (cause, text) = match self {
            Self::Exited => ("exited", format!("has exited with status {status}")),
            Self::StartFailed => {
                let error = container.error.as_deref().unwrap_or_default();
                ("start_failed", format!("has failed to start: {error}"))
            }
            Self::OomKilled => ("oom_killed", "ran out of memory".to_owned()),
            Self::RestartLoop => ("restart_loop", "keeps crashing".to_owned()),
            Self::Unhealthy => (
                "unhealthy",
                "is unhealthy: its health check fails".to_owned(),
            ),
            Self::Stopped => ("stopped", "is stopped".to_owned()),
        };
        let message = format!("{engine} container {name} {text}");
        let (kind, level) = (EventKind::ContainerFailed, Level::Critical);
        event(at, kind, Some(&of.service), level, &message, name)
            .with("container", name.as_str())
            .with("engine", engine.as_str())
            .with("cause", cause)
            .with("exit_status", Some(status).filter(|status| *status != 0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_host::container::Reference;
    use hale_model::ServiceName;

    const NOW: Timestamp = Timestamp::from_secs(1000);

    fn container(state: State, restarts: u64, exit_status: i64) -> Container {
        Container {
            state,
            restarts,
            exit_status,
            ..Container::default()
        }
    }

    #[test]
    fn an_exit_is_a_fault_unless_it_is_recent_requested_or_anothers_concern() {
        let fault = |keep_running, change: fn(&mut Container)| {
            let mut exited = container(State::Exited, 0, 137);
            change(&mut exited);
            History::default().update(&exited, keep_running, NOW)
        };
        assert_eq!(fault(false, |_| ()), Some(Fault::Exited));
        assert_eq!(
            fault(false, |c| c.was_oom_killed = true),
            Some(Fault::OomKilled)
        );
        assert_eq!(fault(false, |c| c.finished_at = NOW), None);
        assert_eq!(fault(false, |c| c.was_stopped = true), None);
        assert_eq!(fault(true, |c| c.was_stopped = true), Some(Fault::Stopped));
        assert_eq!(fault(false, |c| c.state = State::Paused), None);
        assert_eq!(fault(false, |c| c.is_job = true), None);
        assert_eq!(fault(false, |c| c.owner = Some("Nomad".into())), None);
    }

    #[test]
    fn a_failed_start_is_a_fault_unless_another_attempt_soon_succeeds() {
        let failed = Container {
            has_failed_start: true,
            ..container(State::Created, 0, 128)
        };
        let mut history = History::default();
        let mut poll = |container: &Container, second| {
            history.update(container, false, Timestamp::from_secs(second))
        };
        assert_eq!(poll(&failed, 0), None);
        assert_eq!(poll(&container(State::Running, 0, 0), 3), None);
        assert_eq!(poll(&failed, 6), None);
        assert_eq!(poll(&failed, 11), Some(Fault::StartFailed));
    }

    #[test]
    fn a_restart_policy_is_left_to_work_until_the_container_keeps_failing() {
        let mut history = History::default();
        let mut poll = |container: Container| history.update(&container, false, NOW);
        assert_eq!(poll(container(State::Running, 40, 0)), None);
        assert_eq!(poll(container(State::Restarting, 41, 1)), None);
        assert_eq!(poll(container(State::Running, 42, 0)), None);
        assert_eq!(
            poll(container(State::Running, 43, 0)),
            Some(Fault::RestartLoop)
        );
        let stable = Container {
            uptime_seconds: 60,
            ..container(State::Running, 43, 0)
        };
        assert_eq!(poll(stable), None);
        assert_eq!(
            poll(container(State::Restarting, 50, 0)),
            None,
            "it exits cleanly"
        );
    }

    #[test]
    fn each_event_fits_its_kind() {
        let config = ContainerConfig {
            service: ServiceName::new("shop").unwrap(),
            container: Reference {
                engine: None,
                name: "shop".into(),
            },
            keep_running: false,
            may_exit: false,
        };
        use Fault::{Exited, OomKilled, RestartLoop, StartFailed, Stopped, Unhealthy};
        for fault in [
            Exited,
            StartFailed,
            OomKilled,
            RestartLoop,
            Stopped,
            Unhealthy,
        ] {
            let event = fault.event(NOW, &config, &container(State::Exited, 0, 137));
            assert_eq!(event.check_against_kind(), Ok(()));
        }
    }
}
