//! Remembers who pushed to each series, across all receivers, for the gate `measured`.

use hale_config::Config;
use hale_host::belonging;
use hale_model::sender::{Contributions, Sender};
use hale_model::sync::lock;
use hale_model::{Sample, SeriesKey, ServiceName, Timestamp};
use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::sync::Mutex;
use std::time::Duration;

/// How long a value is taken to affect later readings, through the series' level and trend.
const INFLUENCE_PERIOD: Duration = Duration::from_secs(3600);
const MAX_SERIES: usize = 50_000;

/// The series to which a sender other than a trusted one has contributed.
#[derive(Debug, Default)]
pub(super) struct Senders(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The first collection cycle. The senders of a restored incident's readings are unknown.
    started_at: Option<Timestamp>,
    hasher: RandomState,
    by_series: HashMap<u64, Contributions>,
    /// The contributions that have no room in `by_series`. They count for every series.
    overflow: Contributions,
}

impl Senders {
    /// Records the senders of a collection cycle.
    pub(super) fn observe(&self, at: Timestamp, samples: &[Sample]) {
        let mut state = lock(&self.0);
        state.started_at = Some(state.started_at.map_or(at, |first| first.min(at)));
        if state.by_series.len() >= MAX_SERIES / 2 {
            state.expire(at);
        }
        for sample in samples.iter().filter(|s| s.sender != Sender::Trusted) {
            state.record(&sample.series, sample.sender, at);
            if sample.series.metric.starts_with("trace.") {
                let traces = SeriesKey::of_traces(sample.service.as_ref());
                state.record(&traces, sample.sender, at);
            }
        }
    }

    /// Returns the series whose readings at the given times are no measurement of a service.
    pub(super) async fn unverified(
        &self,
        readings: Vec<(SeriesKey, Timestamp)>,
        service: Option<&ServiceName>,
        config: &Config,
    ) -> BTreeSet<SeriesKey> {
        let with_sender = |(series, at)| (self.of(&series, at), series);
        let mut all: Vec<_> = readings.into_iter().map(with_sender).collect();
        all.retain(|(sender, _)| *sender != Sender::Trusted);
        if all.iter().any(|(sender, _)| *sender != Sender::Unknown)
            && let Some(uid) = account(service, config).await
        {
            all.retain(|(sender, _)| *sender != Sender::Account(uid));
        }
        all.into_iter().map(|(_, series)| series).collect()
    }

    fn of(&self, series: &SeriesKey, at: Timestamp) -> Sender {
        if !SeriesKey::can_be_pushed(&series.metric) {
            return Sender::Trusted;
        }
        let state = lock(&self.0);
        if state.started_at.is_none_or(|first| at < first) {
            return Sender::Unknown;
        }
        let own = state.by_series.get(&state.hasher.hash_one(series));
        let own = own.map_or(Sender::Trusted, |own| own.within(INFLUENCE_PERIOD, at));
        own.and(state.overflow.within(INFLUENCE_PERIOD, at))
    }
}

impl State {
    fn record(&mut self, series: &SeriesKey, sender: Sender, at: Timestamp) {
        let id = self.hasher.hash_one(series);
        match self.by_series.len() < MAX_SERIES || self.by_series.contains_key(&id) {
            true => self.by_series.entry(id).or_default().record(sender, at),
            false => self.overflow.record(sender, at),
        }
    }

    fn expire(&mut self, now: Timestamp) {
        self.by_series.retain(|_, contributions| {
            let expired = contributions
                .latest()
                .filter(|at| now.since(*at) > 2 * INFLUENCE_PERIOD);
            // An open incident can still hold a reading from that time.
            if let Some(at) = expired {
                self.overflow.record(Sender::Unknown, at);
            }
            expired.is_none()
        });
    }
}

async fn account(service: Option<&ServiceName>, config: &Config) -> Option<u32> {
    let settings = config.executor.services.get(service?)?;
    let text = |key: &str| settings.get(key)?.as_str();
    belonging::service_account(text("unit"), text("user"), text("pid_file")).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(n: i64) -> Timestamp {
        Timestamp::from_secs(n * 60)
    }

    fn sample(metric: &str, sender: Sender) -> Sample {
        Sample {
            sender,
            ..Sample::gauge(SeriesKey::new(metric), 1.0)
        }
    }

    #[test]
    fn later_values_of_a_trusted_sender_do_not_vouch_for_those_of_another() {
        let (senders, heap) = (Senders::default(), SeriesKey::new("heap"));
        for (at, sender, expected) in [
            (1, Sender::Trusted, Sender::Trusted),
            (2, Sender::Account(7), Sender::Account(7)),
            (3, Sender::Trusted, Sender::Account(7)),
            (4, Sender::Account(8), Sender::Unknown),
            (5, Sender::Account(7), Sender::Unknown),
            (65, Sender::Account(7), Sender::Account(7)),
            (126, Sender::Trusted, Sender::Trusted),
        ] {
            senders.observe(minute(at), &[sample("heap", sender)]);
            assert_eq!(senders.of(&heap, minute(at)), expected, "minute {at}");
        }
        assert_eq!(senders.of(&heap, minute(4)), Sender::Unknown);
    }

    #[test]
    fn neither_a_restart_nor_a_flood_makes_a_series_trusted() {
        let senders = Senders::default();
        let of = |metric: &str, at| senders.of(&SeriesKey::new(metric), minute(at));
        senders.observe(minute(1), &[]);
        assert_eq!(of("heap", 0), Sender::Unknown);
        let flood = (0..=MAX_SERIES).map(|n| sample(&format!("m{n}"), Sender::Account(7)));
        senders.observe(minute(2), &flood.collect::<Vec<_>>());
        assert_eq!(of(&format!("m{MAX_SERIES}"), 2), Sender::Account(7));
        assert_eq!(of("system.cpu_percent", 2), Sender::Trusted);
        senders.observe(minute(200), &[]);
        assert_eq!(
            (of("m0", 2), of("m0", 200)),
            (Sender::Unknown, Sender::Trusted)
        );
    }
}
