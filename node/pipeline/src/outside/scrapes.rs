//! Treats the blackbox exporter's series `probe_success` as a health check.

use super::Place;
use crate::Context;
use crate::map::Probed;
use hale_config::Config;
use hale_model::hosts::Claim;
use hale_model::sender::Sender;
use hale_model::sync::lock;
use hale_model::{
    Batch, Event, EventKind, EventSource, Harm, Level, Sample, SeriesKey, ServiceName, Timestamp,
    redact, template,
};
use hale_monitor::{Failure, FailureKind, Input, Observation, Source, Standing};
use hale_telemetry::sources::prometheus::ScrapeConfig;
use reqwest::Url;
use std::collections::BTreeMap;
use std::time::Duration;

const SUCCESS: &str = "probe_success";
const STATUS: &str = "probe_http_status_code";
/// The start of the names of all series about a probe.
const PREFIX: &str = "probe_";
/// Further probes are left to the baselines.
const MAX_PROBES: usize = 1024;
/// A probe is forgotten once this many of its results are missing, but not before the minimum.
const MAX_MISSING_RESULTS: u32 = 3;
const MIN_SILENCE: Duration = Duration::from_secs(150);

/// The probes by the name of their check.
#[derive(Debug, Default)]
pub(super) struct Probes(BTreeMap<String, Probe>);

#[derive(Debug, Default)]
struct Probe {
    expires_at: Timestamp,
    failing: Option<Failing>,
}

/// A series of failed probes. It keeps its service until a probe succeeds.
#[derive(Debug)]
struct Failing {
    /// A probe of something else has the monitor without a name.
    place: Option<Place>,
    target: String,
    failure: Failure,
    standing: Standing,
}

impl Context {
    pub(super) fn take_scrapes(&self, batch: &mut Batch) {
        let (config, mut probes) = (self.deps.config.current(), lock(&self.outside.probes));

        // Anyone can push a series without a token.
        let is_result = |s: &&Sample| s.series.metric == SUCCESS && s.sender == Sender::Trusted;
        let results = Vec::from_iter(batch.samples.iter().filter(is_result).cloned());
        for result in results {
            let name = check_name(&result.series);
            if probes.0.len() < MAX_PROBES || probes.0.contains_key(&name) {
                let probe = probes.0.entry(name.clone()).or_default();
                self.take_result(&config, (&name, probe), &result, batch);
            }
        }

        for (name, probe) in probes
            .0
            .extract_if(.., |_, probe| probe.expires_at < batch.at)
        {
            self.end_failure(&name, probe.failing);
        }
        for (name, probe) in &probes.0 {
            if batch.snapshot["metrics"].is_object() {
                batch.snapshot["metrics"]["health"]["up"][name] =
                    u8::from(probe.failing.is_none()).into();
            }
            let confirmed = probe
                .failing
                .iter()
                .filter(|f| f.standing == Standing::Confirmed);
            batch
                .events
                .extend(confirmed.map(|failing| failing.event(name, batch.at)));
        }
    }

    fn take_result(
        &self,
        config: &Config,
        (name, probe): (&str, &mut Probe),
        result: &Sample,
        batch: &mut Batch,
    ) {
        let mut scrapes = config.telemetry.prometheus.iter();
        let instance = result.series.labels.get("instance");
        let scrape = scrapes.find(|own| instance.is_some_and(|name| name == own.instance()));
        let interval = scrape
            .and_then(|own| own.interval)
            .unwrap_or(config.telemetry.interval);
        probe.expires_at = batch
            .at
            .plus((interval.0 * MAX_MISSING_RESULTS).max(MIN_SILENCE));

        // The baselines must not report the same failure again, or learn from it.
        let is_of_probe = |s: &Sample| {
            s.series.metric.starts_with(PREFIX) && has_labels(&s.series, &result.series)
        };
        let failure =
            (result.value == 0.0).then(|| failure(batch.samples.iter().filter(|s| is_of_probe(s))));
        batch
            .samples
            .retain(|s| failure.is_none() || !is_of_probe(s) || s.series == result.series);
        for sample in batch
            .samples
            .iter_mut()
            .filter(|s| s.series == result.series)
        {
            sample.harm = Harm::Neither;
        }
        let Some(failure) = failure else {
            return self.end_failure(name, probe.failing.take());
        };

        let target = target(&result.series, scrape);
        let place = match probe.failing.take() {
            Some(failing) => failing.place,
            None => self.place_of_probe(
                config,
                (result, scrape),
                &target,
                batch.at.minus(interval.0),
            ),
        };
        let observed = Failure {
            message: format!("the probe of {target} fails: {}", failure.message),
            ..failure.clone()
        };
        let observation = Observation {
            began_at: Some(batch.at),
            ..Observation::new(Source::Scrape, name, Some(observed))
        };
        let standing = match &place {
            Some(Place { service, proxy }) => {
                self.report_failure(batch.at, (service, proxy.as_ref()), observation)
            }
            None => self
                .known_good
                .monitoring
                .take("", Input::Observed(observation)),
        };
        probe.failing = Some(Failing {
            place,
            target,
            failure,
            standing,
        });
    }

    /// Returns the service that a scrape's setting names, or else the one behind the probe's target.
    fn place_of_probe(
        &self,
        config: &Config,
        (result, scrape): (&Sample, Option<&ScrapeConfig>),
        target: &str,
        since: Timestamp,
    ) -> Option<Place> {
        // The service of a pushed series is only the name of its job.
        let named = result
            .service
            .clone()
            .filter(|own| scrape.is_some() && config.local_services().contains(own));
        if let Some(service) = named {
            return Some(Place {
                service,
                proxy: None,
            });
        }

        // Loopback is the host of the exporter.
        let is_loopback = |probed: &Probed| Claim::new(probed.host()).is_loopback();
        let exporter = scrape.and_then(|own| Probed::parse(own.display_url()));
        let probed = Probed::parse(target)?;
        let is_named = match is_loopback(&probed) {
            true => exporter.is_none_or(|own| is_loopback(&own) || self.is_own_name(&own)),
            false => self.is_own_name(&probed),
        };
        self.place(&self.map.local(), (&probed, is_named), since)
    }

    fn end_failure(&self, name: &str, failing: Option<Failing>) {
        if let Some(failing) = failing {
            let service = failing.service().map_or("", ServiceName::as_str);
            let withdrawn = Input::Observed(Observation::unknown(Source::Scrape, name));
            self.known_good.monitoring.take(service, withdrawn);
        }
    }
}

impl Failing {
    fn service(&self) -> Option<&ServiceName> {
        self.place.as_ref().map(|place| &place.service)
    }

    fn event(&self, name: &str, at: Timestamp) -> Event {
        let why = &self.failure.message;
        let (kind, message) = match self.service() {
            Some(service) => (
                EventKind::HealthCheckFailed,
                format!("health check {name} of {service} fails: {why}"),
            ),
            None => (
                EventKind::Unknown,
                format!("the probe of {} fails: {why}", self.target),
            ),
        };
        let event = Event {
            at,
            source: EventSource::Health,
            kind,
            fields: Default::default(),
            service: self.service().cloned(),
            level: Level::Error,
            template: template::template(&message),
            message,
            count: 1,
            origin: name.to_owned(),
        };
        let Some(service) = self.service() else {
            return event;
        };
        (event.with("check", name).with("service", service.as_str()))
            .with("cause", self.failure.kind.name())
            .with("status", self.failure.status)
            .with("target", self.target.as_str())
    }
}

/// Names a probe by the values of its labels.
fn check_name(series: &SeriesKey) -> String {
    let values = series.labels.values().map(String::as_str);
    format!("probe:{}", Vec::from_iter(values).join(","))
}

/// Returns whether a series has all labels of another.
fn has_labels(series: &SeriesKey, other: &SeriesKey) -> bool {
    (other.labels.iter()).all(|(name, value)| series.labels.get(name) == Some(value))
}

/// Returns what was probed. Prometheus puts that in the label `instance`, and a scrape has it in its URL.
fn target(series: &SeriesKey, scrape: Option<&ScrapeConfig>) -> String {
    let label = |name: &str| series.labels.get(name).cloned();
    let of_url = || {
        let url = Url::parse(scrape?.url.reveal()).ok()?;
        let (_, target) = url.query_pairs().find(|(name, _)| name == "target")?;
        Some(target.into_owned())
    };
    let target = label("exported_instance")
        .or_else(of_url)
        .or_else(|| label("instance"));
    redact::text(&hale_api::public_part(&target.unwrap_or_default())).into_owned()
}

/// Describes a failed probe by its series. None of them shows that the service answers no one, because
/// the fault may lie on the way to it.
fn failure<'a>(mut samples: impl Iterator<Item = &'a Sample>) -> Failure {
    let status = samples
        .find(|s| s.series.metric == STATUS)
        .map(|s| s.value as u16);
    match status {
        Some(status @ 400..) => Failure {
            status: Some(status),
            ..Failure::new(
                FailureKind::HttpStatus,
                format!("it answers with HTTP status {status}"),
            )
        },
        Some(0) => Failure::new(FailureKind::Other, "the prober gets no response"),
        Some(_) => Failure::new(FailureKind::Other, "the prober rejects the response"),
        None => Failure::new(FailureKind::Other, "the prober reports a failure"),
    }
}
