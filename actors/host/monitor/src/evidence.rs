//! Keeps the unbroken series of bad observations. A good one ends the series of its subject.

use crate::failure::Failure;
use crate::table::{COINCIDENCE, Source};
use crate::usual::Channel;
use hale_model::Timestamp;
use std::collections::BTreeMap;
use std::time::Duration;

/// The series of single routes and errors beyond this number are not kept.
const MAX_SERIES: usize = 256;
/// Clients come about as often as usual while they come at least this share as often.
const MIN_DEMAND: f32 = 1.0 / 3.0;

/// What a series is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    /// A check, a probe, a listener or a unit.
    Named(String),
    /// All requests of a channel.
    Whole(Channel),
    Route(Channel, u32),
    /// The hash of an error's wording.
    Error(u32),
}

impl Subject {
    pub(crate) fn channel(&self) -> Option<Channel> {
        match self {
            Self::Whole(channel) | Self::Route(channel, _) => Some(*channel),
            Self::Named(_) | Self::Error(_) => None,
        }
    }
}

/// Tells one value from several.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Spread {
    #[default]
    None,
    One(u32),
    Several,
}

impl Spread {
    pub(crate) fn add(&mut self, other: Self) {
        *self = match (*self, other) {
            (Self::None, any) | (any, Self::None) => any,
            (one, other) if one == other => one,
            _ => Self::Several,
        };
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Series {
    pub(crate) since: Timestamp,
    pub(crate) latest: Timestamp,
    pub(crate) count: u32,
    pub(crate) threshold: Option<u32>,
    /// The latest failure.
    pub(crate) failure: Failure,
    pub(crate) port: Option<u16>,
    pub(crate) clients: Spread,
    pub(crate) routes: Spread,
    /// The usual seconds between the requests of its latest client.
    pub(crate) usual_interval: Option<f32>,
    /// When other evidence last agreed with it.
    pub(crate) agreed_at: Option<Timestamp>,
    /// Whether it began with a start or a change. A later one that has not helped leaves that true.
    pub(crate) follows_change: bool,
}

impl Series {
    pub(crate) fn length(&self) -> Duration {
        self.latest.since(self.since)
    }

    /// Returns whether it is as long as its source's rule demands.
    pub(crate) fn has_lasted(&self, source: Source) -> bool {
        let rule = source.rule();
        let count = self.threshold.unwrap_or(rule.count);

        // A fault takes the place of a client's requests. A scanner behind the same address, which is
        // left alone at night, has a rate of its own.
        let expected = self
            .usual_interval
            .map_or(0.0, |usual| self.length().as_secs_f32() / usual.max(1.0));
        self.count >= count
            && self.length() >= rule.duration
            && self.count as f32 >= MIN_DEMAND * expected
    }
}

pub(crate) type Key = (Source, Subject);

#[derive(Debug, Clone, Default)]
pub(crate) struct Evidence(BTreeMap<Key, Series>);

impl Evidence {
    /// Adds a bad observation. Returns its series, unless there are too many.
    pub(crate) fn add(
        &mut self,
        now: Timestamp,
        key: Key,
        failure: Failure,
    ) -> Option<&mut Series> {
        let is_minor = matches!(key.1, Subject::Route(..) | Subject::Error(_));
        if is_minor && self.0.len() >= MAX_SERIES && !self.0.contains_key(&key) {
            return None;
        }

        let series = self.0.entry(key).or_insert_with(|| Series {
            since: now,
            latest: now,
            count: 0,
            threshold: None,
            failure: failure.clone(),
            port: None,
            clients: Spread::None,
            routes: Spread::None,
            usual_interval: None,
            agreed_at: None,
            follows_change: false,
        });
        series.latest = now;
        series.count = series.count.saturating_add(1);
        series.failure = failure;
        Some(series)
    }

    pub(crate) fn get(&self, source: Source, subject: Subject) -> Option<&Series> {
        self.0.get(&(source, subject))
    }

    pub(crate) fn get_mut(&mut self, key: &Key) -> Option<&mut Series> {
        self.0.get_mut(key)
    }

    /// Lets the selected series count again from 0.
    pub(crate) fn reset(&mut self, is_selected: impl Fn(Source, &Series) -> bool) {
        for ((source, _), series) in &mut self.0 {
            if is_selected(*source, series) {
                series.count = 0;
            }
        }
    }

    pub(crate) fn end(&mut self, source: Source, subject: Subject) -> Option<Series> {
        self.0.remove(&(source, subject))
    }

    pub(crate) fn end_all(&mut self, is_selected: impl Fn(&Key, &Series) -> bool) {
        self.0.retain(|key, series| !is_selected(key, series));
    }

    /// Ends the series whose sources have been silent for too long. Other clients cannot end that of
    /// a route, so it must not outlast its own.
    pub(crate) fn expire(&mut self, now: Timestamp) {
        self.end_all(|(source, subject), series| {
            let is_path = matches!(subject, Subject::Route(Channel::Log | Channel::Proxy, _));
            let max_gap = if is_path {
                COINCIDENCE
            } else {
                source.rule().max_gap
            };
            now.since(series.latest) > max_gap
        });
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Key, &Series)> {
        self.0.iter()
    }

    pub(crate) fn of(
        &self,
        is_selected: impl Fn(Source) -> bool,
    ) -> impl Iterator<Item = (&Subject, &Series)> {
        let selected = self
            .0
            .iter()
            .filter(move |((source, _), _)| is_selected(*source));
        selected.map(|((_, subject), series)| (subject, series))
    }
}
