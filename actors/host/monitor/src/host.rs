//! The monitors of one host. A proxy's requests are evidence about its upstream too, and the upstream's
//! failure excuses the proxy.

use crate::input::{Input, Observation};
use crate::monitor::{Monitor, Standing};
use crate::report::Report;
use crate::usual::Channel;
use hale_model::Timestamp;
use std::collections::BTreeMap;

/// The monitor of each service, by its name.
#[derive(Debug, Clone, Default)]
pub struct Monitors(BTreeMap<String, Monitor>);

impl Monitors {
    /// Takes what a source has seen of a service.
    pub fn take(&mut self, now: Timestamp, service: &str, input: Input) -> Standing {
        match &input {
            Input::Requests { is_past, all } => {
                if let Some(upstream) = self.get_mut(service).role.upstream.clone() {
                    let log = (Channel::Proxy, service);
                    self.get_mut(&upstream)
                        .take_requests(now, log, *is_past, all);
                }
            }
            Input::Polled(role) => {
                // The upstream must judge the same requests first.
                let upstream = role.upstream.as_deref();
                let is_failing = upstream.is_some_and(|name| {
                    let upstream = self.get_mut(name);
                    upstream.take(now, name, Input::Polled(upstream.role.clone()));
                    upstream.shows_trouble(now)
                });
                self.get_mut(service).set_upstream_failing(is_failing);
            }
            _ => {}
        }
        self.get_mut(service).take(now, service, input)
    }

    /// Returns the monitor of a service, which is new if there was none.
    pub fn get_mut(&mut self, service: &str) -> &mut Monitor {
        self.0.entry(service.into()).or_default()
    }

    /// Returns what [`Monitor::report`] does.
    pub fn report(&self, now: Timestamp, service: &str) -> Report {
        let report = self.0.get(service).map(|own| own.report(now));
        self.complete(now, service, report.unwrap_or_default())
    }

    /// Returns what [`Monitor::examine`] does, also for a service that no sensor observes.
    pub fn examine(&self, now: Timestamp, service: &str, fresh: Vec<Observation>) -> Report {
        let unknown = Monitor::default();
        let report = self.0.get(service).unwrap_or(&unknown).examine(now, fresh);
        self.complete(now, service, report)
    }

    /// Discards the monitors of all other services.
    pub fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.0.retain(|name, _| is_kept(name));
    }

    fn complete(&self, now: Timestamp, service: &str, report: Report) -> Report {
        let upstream = self
            .0
            .get(service)
            .and_then(|own| own.role.upstream.as_ref());
        let upstream = upstream.and_then(|name| self.0.get(name));
        let has_errors = report.served_percent.is_some_and(|percent| percent < 100);
        Report {
            answers_itself: has_errors
                && upstream.is_some_and(|one| one.has_access_log() && !one.shows_trouble(now)),
            ..report
        }
    }
}
