//! Removes the second report of a line that reaches Hale both through the journal and in another way.

use crate::log_line;
use crate::sources::journal;
use hale_model::template;
use hale_model::{Event, EventSource, ServiceName, Timestamp};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a reported line is remembered. An incident includes the events of this period.
const WINDOW: Duration = Duration::from_secs(60);
const MAX_LINES: usize = 2_000;

/// When each template of each service was last reported.
type Reported = BTreeMap<(ServiceName, String), Timestamp>;

/// The services' recently reported lines.
#[derive(Debug, Default)]
pub(crate) struct Duplicates {
    from_journal: Reported,
    from_elsewhere: Reported,
}

impl Duplicates {
    /// Removes the followed journal's events that a log file or a receiver also reports.
    pub(crate) fn remove_followed(&mut self, events: &mut Vec<Event>, at: Timestamp) {
        for reported in [&mut self.from_journal, &mut self.from_elsewhere] {
            reported.retain(|_, last| at.since(*last) < WINDOW);
        }
        for event in events.iter().filter(|event| !is_followed(event)) {
            remember(&mut self.from_elsewhere, event, at);
        }
        events.retain(|event| {
            if !is_followed(event) {
                return true;
            }
            remember(&mut self.from_journal, event, at);
            key(event).is_none_or(|key| !self.from_elsewhere.contains_key(&key))
        });
    }

    /// Removes the lines, queried for a failing service, that the followed journal has reported.
    pub(crate) fn remove_queried(&self, events: &mut Vec<Event>) {
        events.retain(|event| {
            let template = template::template(&log_line::parse(&event.message).message);
            let key = event.service.clone().map(|service| (service, template));
            key.is_none_or(|key| !self.from_journal.contains_key(&key))
        });
    }
}

fn is_followed(event: &Event) -> bool {
    event.origin.split_once(':').map(|(source, _)| source) == Some(journal::SOURCE)
}

fn key(event: &Event) -> Option<(ServiceName, String)> {
    let service = event.service.clone()?;
    (event.source == EventSource::Log).then(|| (service, event.template.clone()))
}

fn remember(reported: &mut Reported, event: &Event, at: Timestamp) {
    if let Some(key) = key(event)
        && (reported.len() < MAX_LINES || reported.contains_key(&key))
    {
        reported.insert(key, at);
    }
}
