//! Learns the daily start times of jobs from logs, so that explanations can mention them.

use crate::moment::{Moment, SLOT_S, SLOTS};
use hale_model::wire;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// The maximum number of jobs. The least recently started one is evicted.
const MAX_JOBS: usize = 64;
/// The maximum number of starts per job.
const MAX_STARTS: usize = 32;
/// The number of past days that are considered.
const DAYS: i64 = 7;
/// The number of those days on which a job must have started at about the same time.
const MIN_DAYS: usize = 3;
/// A job that starts more often than this has no characteristic time of day.
const MAX_STARTS_PER_DAY: usize = 4;
/// How long after its start a job is mentioned.
const MENTION_PERIOD_S: i64 = 3600;

/// The local day and second of the day at which a job started.
type Start = (i64, i64);

/// The jobs of a host.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Jobs {
    starts: BTreeMap<String, VecDeque<Start>>,
    /// Whether there are unsaved changes.
    #[serde(skip)]
    changed: bool,
}

impl Jobs {
    /// Records the start of these jobs.
    pub(super) fn started<'a>(&mut self, names: impl Iterator<Item = &'a str>, now: Moment) {
        let at = (now.day(), now.second_of_day());
        for name in names {
            if !self.starts.contains_key(name) && self.starts.len() >= MAX_JOBS {
                let last = |starts: &VecDeque<Start>| starts.back().copied();
                let oldest = self.starts.iter().min_by_key(|(_, s)| last(s));
                if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
                    self.starts.remove(&oldest);
                }
            }
            let starts = self.starts.entry(name.to_owned()).or_default();
            if starts.back() == Some(&at) {
                continue;
            }
            if starts.len() >= MAX_STARTS {
                starts.pop_front();
            }
            starts.push_back(at);
            self.changed = true;
        }
    }

    /// Describes the jobs that usually run at this time.
    pub(super) fn at(&self, now: Moment) -> Vec<String> {
        let all = self.starts.iter();
        all.filter_map(|(name, starts)| describe(name, starts, now))
            .collect()
    }

    /// Returns the encoded state if it has changed since the last call.
    pub(super) fn unsaved(&mut self) -> Option<Vec<u8>> {
        if !std::mem::take(&mut self.changed) {
            return None;
        }
        wire::encode(self).ok()
    }

    /// Marks the state as unsaved again after a failed write.
    pub(super) fn not_saved(&mut self) {
        self.changed = true;
    }

    /// Decodes a saved state. Returns `None` if it is invalid.
    pub(super) fn read(bytes: &[u8]) -> Option<Self> {
        let read: Self = wire::decode(bytes).ok()?;
        let fits =
            read.starts.len() <= MAX_JOBS && read.starts.values().all(|s| s.len() <= MAX_STARTS);
        fits.then_some(read)
    }
}

fn describe(name: &str, starts: &VecDeque<Start>, now: Moment) -> Option<String> {
    let (today, second) = (now.day(), now.second_of_day());
    let is_recent = |start: &&Start| (1..=DAYS).contains(&(today - start.0));
    let mut days: BTreeMap<i64, usize> = BTreeMap::new();
    let mut about_now: BTreeMap<i64, i64> = BTreeMap::new();
    for (day, at) in starts.iter().filter(is_recent) {
        *days.entry(*day).or_default() += 1;
        // Allow the start to vary by a quarter hour. The window does not wrap around midnight.
        if (0..MENTION_PERIOD_S + SLOT_S).contains(&(second - at + SLOT_S)) {
            about_now.insert(*day, *at);
        }
    }
    let max_per_day = days.values().copied().max().unwrap_or_default();
    if about_now.len() < MIN_DAYS || max_per_day > MAX_STARTS_PER_DAY {
        return None;
    }
    let mut times: Vec<i64> = about_now.values().copied().collect();
    times.sort_unstable();
    let usual = times[times.len() / 2];
    let today = starts
        .iter()
        .rev()
        .find(|(day, at)| *day == today && (0..=MENTION_PERIOD_S).contains(&(second - at)));
    let since = match today {
        Some((_, at)) => format!("it started {} min ago", (second - at) / 60),
        None => "its log shows no start today".to_owned(),
    };
    Some(format!(
        "`{name}` starts at about {:02}:{:02}, on {} of the last {DAYS} days; {since}",
        usual / 3600,
        usual % 3600 / 60,
        about_now.len()
    ))
}

const _: () = assert!(SLOTS as i64 * SLOT_S == 86_400);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BaselineConfig;
    use crate::host::HostBaselines;
    use hale_model::{Batch, Sample, SeriesKey, Timestamp};

    /// Returns a local time in UTC+2.
    fn at(day: i64, hour: i64, minute: i64) -> Moment {
        let s = (20_000 + day) * 86_400 + hour * 3600 + minute * 60;
        Moment {
            at: Timestamp::from_millis((s - 7200) * 1000),
            utc_offset_s: 7200,
        }
    }

    fn nightly(days: std::ops::Range<i64>) -> Jobs {
        let mut jobs = Jobs::default();
        for day in days {
            jobs.started(["backup"].into_iter(), at(day, 3, day % 3));
        }
        jobs
    }

    #[test]
    fn a_regular_job_is_mentioned_around_its_start_time() {
        assert!(nightly(0..2).at(at(2, 3, 20)).is_empty());
        let jobs = nightly(0..4);
        let notes = jobs.at(at(4, 3, 20));
        assert!(
            notes[0].contains("`backup` starts at about 03:0"),
            "{notes:?}"
        );
        assert!(notes[0].contains("on 4 of the last 7 days"), "{notes:?}");
        assert!(notes[0].contains("no start today"), "{notes:?}");
        assert!(jobs.at(at(4, 2, 30)).is_empty(), "before");
        assert!(jobs.at(at(4, 4, 30)).is_empty(), "long after");
        assert!(jobs.at(at(14, 3, 20)).is_empty(), "expired");
        let notes = nightly(0..5).at(at(4, 3, 20));
        assert!(notes[0].contains("it started 19 min ago"), "{notes:?}");
    }

    #[test]
    fn a_frequent_job_is_not_mentioned() {
        let mut jobs = Jobs::default();
        for day in 0..3 {
            for hour in 0..8 {
                jobs.started(["poll"].into_iter(), at(day, hour, 0));
            }
        }
        assert!(jobs.at(at(3, 3, 1)).is_empty());
    }

    #[test]
    fn explanations_mention_jobs_after_a_restart() {
        let key = SeriesKey::new("system.cpu_percent");
        let new = || {
            let config = BaselineConfig {
                timezone: "UTC".into(),
                ..BaselineConfig::default()
            };
            HostBaselines::new(config).unwrap()
        };
        let observe = |host: &mut HostBaselines, s: i64, jobs: &[&str]| {
            host.observe(Batch {
                host: "db-1".parse().unwrap(),
                at: Timestamp::from_secs(1_769_990_400 + s),
                samples: vec![Sample::percent(key.clone(), 20.0)],
                events: vec![],
                snapshot: serde_json::json!({ "metrics": { "log": { "jobs_started": jobs } } }),
                dropped: 0,
                is_extra: false,
            });
        };
        let mut host = new();
        for day in 0..4 {
            for quarter in 0..96 {
                let jobs: &[&str] = if quarter == 12 { &["backup"] } else { &[] };
                observe(&mut host, day * 86_400 + quarter * 900, jobs);
            }
        }
        let rows = host.unsaved();
        let rows = rows
            .into_iter()
            .filter_map(|(k, v)| Some((k, v?)))
            .collect();
        let mut restarted = new();
        assert_eq!(restarted.restore(rows), 0);
        for n in 0..3 {
            observe(&mut restarted, 4 * 86_400 + 11_400 + n * 60, &[]);
        }
        let why = restarted.detail(&key).unwrap().explanation.unwrap().why;
        assert!(
            why.iter()
                .any(|w| w.contains("`backup` starts at about 03:00")),
            "{why:?}"
        );
    }

    #[test]
    fn the_job_history_is_bounded_and_round_trips() {
        let mut jobs = nightly(0..100);
        let names: Vec<String> = (0..200).map(|n| format!("job-{n}")).collect();
        jobs.started(names.iter().map(String::as_str), at(101, 1, 0));
        assert_eq!(jobs.starts.len(), MAX_JOBS);
        let bytes = jobs.unsaved().unwrap();
        assert!(jobs.unsaved().is_none());
        assert_eq!(Jobs::read(&bytes), Some(jobs));
        assert_eq!(Jobs::read(b"garbage"), None);
    }
}
