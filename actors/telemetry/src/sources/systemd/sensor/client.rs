//! Queries systemd over D-Bus, or with `systemctl` while the bus is missing or does not respond. The
//! bus is a service too, and may fail in the same outage as the others.

use super::runner;
use super::state::{self, Unit};
use hale_host::systemd::Bus;
use hale_host::{Error, ReadError, Systemd};
use std::time::{Duration, Instant};

const RECONNECT_DELAY: Duration = Duration::from_secs(120);

#[derive(Debug, Default)]
pub(super) struct Client {
    bus: Option<Bus>,
    failed_at: Option<Instant>,
}

impl Client {
    /// Returns false if systemd would have announced a change since the last call, and has not.
    pub(super) async fn may_have_changed(&mut self) -> bool {
        if self.bus.is_none()
            && self
                .failed_at
                .is_none_or(|at| at.elapsed() > RECONNECT_DELAY)
        {
            self.bus = self.checked(Bus::connect().await);
        }
        self.bus.as_ref().is_none_or(Bus::take_signal)
    }

    /// Returns the names of the units in any of the comma-separated states.
    pub(super) async fn list_units(&mut self, states: &str) -> Result<Vec<String>, Error> {
        if let Some(bus) = &self.bus {
            let listed = bus.list_units(states).await;
            if let Some(names) = self.checked(listed) {
                return Ok(names);
            }
        }
        Systemd::new(runner()).list_units(states).await
    }

    pub(super) async fn show(&mut self, units: &[&String]) -> Result<Vec<Unit>, Error> {
        if let Some(bus) = &self.bus {
            let shown = bus.show(units, state::PROPERTIES).await;
            if let Some(shown) = self.checked(shown) {
                return Ok(state::parse(&shown));
            }
        }
        let shown = Systemd::new(runner())
            .show(units, state::PROPERTIES)
            .await?;
        Ok(state::parse(&shown))
    }

    /// Gives up the bus after an error.
    fn checked<T>(&mut self, result: Result<T, ReadError>) -> Option<T> {
        if let Err(error) = &result {
            tracing::debug!(%error, "polling systemd with systemctl");
            (self.bus, self.failed_at) = (None, Some(Instant::now()));
        }
        result.ok()
    }
}
