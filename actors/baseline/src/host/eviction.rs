//! Keeps the number of series bounded. Built-in and external series each have `max_series` places,
//! so that neither displaces the other.

use super::{HostBaselines, Series};
use hale_model::{SeriesKey, Timestamp};
use std::time::Duration;

/// An external series keeps its baseline for this long after its last sample, even beyond
/// `max_series`. Its source limits how many series it reports within that time.
const MIN_EXTERNAL_SILENCE: Duration = Duration::from_secs(15 * 60);

impl HostBaselines {
    /// Evicts the least recently seen 1/16 of the built-in series. Evicting in batches avoids a
    /// search for each new series during a flood.
    pub(super) fn evict_built_in(&mut self) {
        let count = ((self.series.len() - self.external) / 16).max(1);
        self.evict_oldest(count, &|series| !series.sample.is_external);
    }

    /// Evicts silent external series while there are too many.
    pub(super) fn evict_external(&mut self, now: Timestamp) {
        let excess = self.external.saturating_sub(self.config.max_series);
        let is_due = |at: Timestamp| at > now || now.since(at) >= MIN_EXTERNAL_SILENCE / 15;
        if excess == 0 || !self.swept_at.is_none_or(is_due) {
            return;
        }
        self.swept_at = Some(now);
        self.external -= self.evict_oldest(excess, &|series| {
            series.sample.is_external && now.since(series.seen_at) > MIN_EXTERNAL_SILENCE
        });
    }

    /// Evicts up to `count` candidates and returns their number.
    fn evict_oldest(&mut self, count: usize, is_candidate: &dyn Fn(&Series) -> bool) -> usize {
        let candidates = self.series.values().filter(|s| is_candidate(s));
        let mut ages: Vec<_> = candidates.map(|s| (s.seen_at, &s.sample.series)).collect();
        if count < ages.len() {
            ages.select_nth_unstable(count);
            ages.truncate(count);
        }
        let oldest: Vec<SeriesKey> = ages.into_iter().map(|(_, key)| key.clone()).collect();
        let count = oldest.len();
        for key in oldest {
            if self
                .series
                .remove(&key)
                .is_some_and(|series| series.is_stored)
            {
                self.deleted.insert(key);
            }
            self.evicted += 1;
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BaselineConfig;
    use hale_model::{Batch, Observed, Sample};

    fn host() -> HostBaselines {
        let config = BaselineConfig {
            timezone: "UTC".into(),
            max_series: 10,
            ..BaselineConfig::default()
        };
        HostBaselines::new(config).unwrap()
    }

    fn observe(host: &mut HostBaselines, seconds: i64, samples: Vec<Sample>) -> Observed {
        host.observe(Batch {
            host: "a".parse().unwrap(),
            at: Timestamp::from_secs(seconds),
            samples,
            events: vec![],
            snapshot: serde_json::Value::Null,
            dropped: 0,
            is_extra: false,
        })
    }

    fn external(name: String, value: f64, rate: Option<f64>) -> Sample {
        Sample {
            is_external: true,
            rate,
            ..Sample::counter(SeriesKey::new(name), value)
        }
    }

    #[test]
    fn every_saved_series_of_a_burst_is_removed_from_the_store() {
        let mut host = host();
        let burst = (0..100).map(|n| external(format!("job.n{n}"), 1.0, Some(1.0)));
        observe(&mut host, 0, burst.collect());
        assert_eq!(host.unsaved().len(), 100);
        observe(&mut host, 3600, vec![]);
        let removed = host.unsaved().into_iter().filter(|(_, row)| row.is_none());
        assert_eq!((removed.count(), host.len()), (90, 10));
    }

    #[test]
    fn extra_cycles_detect_an_anomaly_and_leave_the_baseline_as_it_was() {
        let key = SeriesKey::new("queue.depth");
        let mut hosts = [host(), host()];
        for second in (0..3000).step_by(30) {
            let sample = Sample::gauge(key.clone(), 10.0 + (second % 7) as f64);
            for host in &mut hosts {
                observe(host, second, vec![sample.clone()]);
            }
        }
        let extra = (2971..2999).map(|second| {
            hosts[0].observe(Batch {
                host: "a".parse().unwrap(),
                at: Timestamp::from_secs(second),
                samples: vec![Sample::gauge(key.clone(), 500.0)],
                events: vec![],
                snapshot: serde_json::Value::Null,
                dropped: 0,
                is_extra: true,
            })
        });
        assert!(
            extra
                .map(|observed| observed.anomalies.len())
                .sum::<usize>()
                > 20
        );
        assert_eq!(hosts[0].unsaved(), hosts[1].unsaved());
    }

    #[test]
    fn external_series_displace_only_silent_external_series() {
        let (mut host, up) = (host(), SeriesKey::new("health.up"));
        observe(&mut host, 0, vec![Sample::gauge(up.clone(), 1.0)]);
        let flood = (0..100).map(|n| external(format!("x{n}"), 1.0, None));
        observe(&mut host, 30, flood.collect());
        assert_eq!(host.len(), 101);
        observe(&mut host, 3600, vec![external("x7".into(), 1.0, None)]);
        assert_eq!(host.len(), 11);
        assert!(host.detail(&up).is_some() && host.detail(&SeriesKey::new("x7")).is_some());
    }

    #[test]
    fn external_series_take_turns_in_periodic_saves() {
        let mut host = host();
        host.config.max_series = 12 * 256;
        let all = (0..12 * 256).map(|n| external(format!("x{n}"), 1.0, Some(1.0)));
        observe(&mut host, 0, all.collect());
        assert!((0..11).all(|_| host.due().len() == 256));
        assert_eq!(host.unsaved().len(), 256);
    }

    #[test]
    fn periodic_saves_keep_as_many_live_external_series_as_a_restart_restores() {
        let mut host = host();
        let mut save = |seconds, live: std::ops::Range<u32>| {
            let all = live.map(|n| external(format!("{n}"), 1.0, Some(1.0)));
            observe(&mut host, seconds, all.collect());
            let rows = (0..12).flat_map(|_| host.due());
            let names = rows.map(|(name, _)| String::from_utf8(name).unwrap());
            names.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(save(0, 0..1000), "0 1 2 3 4 5 6 7 8 9");
        assert_eq!(save(10, 0..1000), "0 1 2 3 4 5 6 7 8 9");
        assert_eq!(save(300, 3..1000), "3 4 5 6 7 8 9 10 11 12");
        assert_eq!(host.unsaved().len(), 987, "a shutdown saves the others");
    }

    #[test]
    fn an_external_counter_is_evaluated_by_its_senders_rate() {
        let mut host = host();
        let mut rate = |seconds, total, rate| {
            let observed = observe(&mut host, seconds, vec![external("x".into(), total, rate)]);
            observed.values.first().map(|(_, value)| *value)
        };
        assert_eq!(rate(0, 0.0, None), None);
        assert_eq!(rate(10, 150.0, Some(10.0)), Some(10.0));
        assert_eq!(rate(20, 900.0, None), None);
    }
}
