//! Sends one notice for the mere deviations of a host, however many incidents they open.
//!
//! An episode starts with the notice of a confirmed deviation, and lasts until none has been
//! confirmed for [`QUIET_PERIOD`]. It holds back only incidents without any other symptom, so it
//! cannot delay a page.

use super::rules::GATHER_DELAY;
use super::tracked::Tracked;
use super::{Effect, Message, Settings};
use crate::incident::CONFIRMED_KEY;
use hale_model::human::{span, utc};
use hale_model::notify::NoticeKind;
use hale_model::{Extent, Incident, IncidentId, Symptom, Timestamp, Urgency};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// An episode ends after this time without a confirmed deviation.
const QUIET_PERIOD: Duration = Duration::from_secs(3 * 3600);
/// Deviations that follow a notice or an outage within this time belong to it.
const ONSET_PERIOD: Duration = Duration::from_secs(30 * 60);
/// An episode that goes on is sent again after this time.
const REMINDER_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// An episode is worse once its kinds of series have doubled, and grown by at least this many.
const MIN_ADDED_KINDS: u32 = 3;
/// It is also worse once its series deviate this many times as far.
const MIN_GROWTH: u32 = 5;
/// The deviation of a warning. A burst may have less, and is not made worse by reaching it.
const WARNING_SIGMA: u32 = 3;
/// Limit on the closing messages that wait. The oldest is sent early.
const MAX_CLOSINGS: usize = 8;

/// Why nothing is sent. For a mere deviation, a later variant replaces an earlier one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Withheld {
    /// No series of another kind has confirmed it.
    Unconfirmed,
    /// It was confirmed, but not for long.
    Brief,
    /// Its episode has been announced.
    Episode {
        /// The time of the episode's latest notice.
        at: Timestamp,
        /// The incident that the notice was about.
        incident: IncidentId,
    },
    /// A stage holds its message.
    Stage(hale_model::notify::Stage),
}

impl fmt::Display for Withheld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unconfirmed => f.write_str(
                "a notice needs 2 independent kinds of series that deviate; load does not count",
            ),
            Self::Stage(stage) => f.write_str(stage.explanation()),
            Self::Brief => f.write_str("the deviation passed before its notice was due"),
            Self::Episode { at, incident } => write!(
                f,
                "its episode of deviations was announced at {} with {incident}",
                utc(*at)
            ),
        }
    }
}

/// The announced deviations of a host. Persisted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Episode<M> {
    began_at: Timestamp,
    /// The time of its latest notice.
    sent_at: Timestamp,
    /// The incident that this notice was about.
    incident: IncidentId,
    /// The extent that the notice stands for.
    extent: Extent,
    /// Since when no deviation is confirmed.
    quiet_since: Option<Timestamp>,
    closings: Vec<Closing<M>>,
}

/// The closing message of an announced incident, which waits for the end of the episode.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Closing<M> {
    incident: Incident,
    key: String,
    content: Option<M>,
    doubt: Option<String>,
}

/// The reason for a notice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Occasion {
    Start,
    Worse,
    Reminder,
}

/// Returns what is due for the mere deviations, each given with whether a maintenance window covers
/// it. `is_disturbed` says whether an outage explains them for now, which postpones a notice.
pub(super) fn poll<M: Clone>(
    now: Timestamp,
    settings: &Settings,
    episode: &mut Option<Episode<M>>,
    mut deviations: Vec<(&mut Tracked<M>, bool)>,
    is_disturbed: bool,
) -> Vec<Effect<M>> {
    let ended = episode.take_if(|episode| episode.is_over(now));
    let mut messages = ended.map(Episode::end).unwrap_or_default();
    for (tracked, is_held) in &mut deviations {
        tracked.observe(now);
        if *is_held {
            (tracked.warnings.values_mut().flatten()).for_each(|since| *since = now);
        }
    }
    let mut unheld = Vec::from_iter(deviations.iter_mut().filter(|(_, is_held)| !*is_held));
    let confirmed = unheld.iter().filter_map(|(tracked, _)| tracked.confirmed());
    let extent = confirmed.map(|symptom| symptom.extent.unwrap_or_default());
    let extent = extent.reduce(Extent::widest);
    let occasion = match episode {
        Some(episode) => episode.observe(now, extent),
        None => Some(Occasion::Start),
    };
    if let Some((occasion, extent)) = occasion.zip(extent).filter(|_| !is_disturbed) {
        let all = unheld.iter_mut().map(|(tracked, _)| &mut **tracked);
        let due = all.filter(|tracked| tracked.is_deviation_due(now, settings));
        // The notice can carry one request, or continue one alert.
        let subject = due.min_by_key(|t| (!t.has_unsent_request(now), t.alert.is_none()));
        messages.extend(subject.and_then(|t| announce(now, episode, t, occasion, extent)));
    }
    let mut effects = vec![];
    for (tracked, is_held) in deviations {
        if !is_held {
            effects.extend(tracked.withhold(now, settings, episode.as_ref()));
        }
        let has_alert = tracked.alert.is_some();
        let closing = tracked.close_deviation(now, settings);
        messages.extend(match episode.as_mut().filter(|_| has_alert) {
            Some(episode) => closing.and_then(|closing| episode.postpone(closing)),
            None => closing,
        });
    }
    effects.extend(messages.into_iter().map(|m| Effect::Send(Box::new(m))));
    effects
}

/// Starts or continues the episode with a notice about an incident.
fn announce<M: Clone>(
    now: Timestamp,
    episode: &mut Option<Episode<M>>,
    tracked: &mut Tracked<M>,
    occasion: Occasion,
    extent: Extent,
) -> Option<Message<M>> {
    let symptom = tracked.confirmed()?.clone();
    let incident = tracked.incident.id.clone();
    let episode = episode.get_or_insert_with(|| Episode {
        began_at: symptom.since,
        sent_at: now,
        incident: incident.clone(),
        extent,
        quiet_since: None,
        closings: vec![],
    });
    (episode.sent_at, episode.incident) = (now, incident);
    episode.extent = episode.extent.widest(extent);
    let mut message = tracked.announce(Urgency::Notice, Some(&symptom));
    message.is_worse = occasion == Occasion::Worse;
    let lasted = span(now.since(episode.began_at));
    let (text, kinds) = (&symptom.text, extent.kinds);
    let Incident {
        title, symptoms, ..
    } = &mut message.incident;
    // A briefing lists each symptom that is not its headline.
    symptoms.retain(|s| s.key == CONFIRMED_KEY || !text.contains(&s.text));
    *title = match occasion {
        Occasion::Start if kinds <= 2 => return Some(message),
        Occasion::Start => format!("{text} ({kinds} kinds of series deviate)"),
        Occasion::Worse => {
            format!("{text} (worse after {lasted}: {kinds} kinds of series deviate)")
        }
        Occasion::Reminder => format!("{text} (deviations have gone on for {lasted})"),
    };
    if let Some(confirmed) = symptoms.iter_mut().find(|s| s.key == CONFIRMED_KEY) {
        confirmed.text.clone_from(title);
    }
    Some(message)
}

impl<M> Episode<M> {
    /// Takes the extent of the deviations that are confirmed now. Returns why they deserve another
    /// notice, if they do.
    fn observe(&mut self, now: Timestamp, extent: Option<Extent>) -> Option<Occasion> {
        // The clock may have been set back.
        self.sent_at = self.sent_at.min(now);
        let quiet_since = self.quiet_since.unwrap_or(now).min(now);
        self.quiet_since = extent.is_none().then_some(quiet_since);
        let (extent, age) = (extent?, now.since(self.sent_at));
        if age < ONSET_PERIOD {
            self.extent = self.extent.widest(extent);
        }
        let Extent { kinds, sigma } = self.extent;
        let is_worse = extent.kinds >= kinds.saturating_add(kinds.max(MIN_ADDED_KINDS))
            || extent.sigma / MIN_GROWTH >= sigma.max(WARNING_SIGMA);
        match is_worse {
            true => Some(Occasion::Worse),
            false => (age >= REMINDER_INTERVAL).then_some(Occasion::Reminder),
        }
    }

    fn is_over(&self, now: Timestamp) -> bool {
        (self.quiet_since).is_some_and(|since| now.since(since) >= QUIET_PERIOD)
    }

    /// Keeps a closing message. Returns an earlier one if there is no room for it.
    fn postpone(&mut self, message: Message<M>) -> Option<Message<M>> {
        self.closings.push(Closing {
            incident: message.incident,
            key: message.key,
            content: message.content,
            doubt: message.doubt,
        });
        (self.closings.len() > MAX_CLOSINGS).then(|| self.closings.remove(0).into_message())
    }

    /// Returns the closing messages, which give the duration of the whole episode.
    fn end(self) -> Vec<Message<M>> {
        let closings = self.closings.into_iter().map(|mut closing| {
            let incident = &mut closing.incident;
            incident.symptoms.clear();
            incident.opened_at = incident.opened_at.min(self.began_at);
            incident.resolved_at = incident.resolved_at.max(self.quiet_since);
            closing.into_message()
        });
        closings.collect()
    }
}

impl<M> Closing<M> {
    fn into_message(self) -> Message<M> {
        Message {
            incident: self.incident,
            key: self.key,
            kind: NoticeKind::Recovered,
            urgency: Urgency::Notice,
            is_worse: false,
            is_due: false,
            root: None,
            is_quiet: false,
            news: Default::default(),
            resolves: false,
            content: self.content,
            doubt: self.doubt,
            is_revision: false,
            is_preparing: false,
            clue: None,
        }
    }
}

impl<M: Clone> Tracked<M> {
    /// Returns whether it is an outage that has just begun or ended, which disturbs other series.
    pub(super) fn explains_deviations(&self, now: Timestamp) -> bool {
        !self.outage.is_empty() && now.since(self.incident.began_at()) < ONSET_PERIOD
            || self.is_aftermath(now)
    }

    /// Returns the symptom of its confirmed deviation, while that lasts.
    fn confirmed(&self) -> Option<&Symptom> {
        let mut symptoms = self.incident.symptoms.iter();
        symptoms.find(|s| s.key == CONFIRMED_KEY && s.ended_at.is_none() && self.ending.is_none())
    }

    fn has_unsent_request(&self, now: Timestamp) -> bool {
        (self.settled_need(now)).is_some_and(|need| need.is_request() && !need.is_sent)
    }

    /// Returns whether its confirmed deviation has waited long enough for a fix.
    fn is_deviation_due(&self, now: Timestamp, settings: &Settings) -> bool {
        let Some(symptom) = self.confirmed().filter(|_| !self.is_aftermath(now)) else {
            return false;
        };
        let waiting_since = self.warnings.get(CONFIRMED_KEY).copied().flatten();
        let since = waiting_since.unwrap_or(symptom.since);
        settings.is_due(now, since)
            || self.settled_need(now).is_some() && now.since(since) >= GATHER_DELAY
    }

    /// Returns the reason for which nothing is sent, unless that has been given before.
    fn withhold(
        &mut self,
        now: Timestamp,
        settings: &Settings,
        episode: Option<&Episode<M>>,
    ) -> Option<Effect<M>> {
        let has_news = match self.was_announced {
            true => self.has_unsent_request(now),
            false => {
                self.ending.is_some()
                    || self.settled_need(now).is_some()
                    || self.is_deviation_due(now, settings)
            }
        };
        let reason = match episode {
            _ if !has_news => return None,
            _ if self.incident.urgency == Urgency::None => Withheld::Unconfirmed,
            Some(episode) => Withheld::Episode {
                at: episode.sent_at,
                incident: episode.incident.clone(),
            },
            None if self.confirmed().is_some() => return None,
            None if self.was_announced => Withheld::Unconfirmed,
            None => Withheld::Brief,
        };
        if self.withheld.as_ref() >= Some(&reason) {
            return None;
        }
        self.withheld = Some(reason.clone());
        Some(Effect::Withhold(Box::new(self.incident.clone()), reason))
    }

    /// Returns the closing message. It closes the alert even if the recovery is in doubt, because
    /// nothing more can be measured for a series that no longer deviates.
    fn close_deviation(&mut self, now: Timestamp, settings: &Settings) -> Option<Message<M>> {
        match self.ending.as_ref()?.doubt.clone() {
            None => self.close(now, settings, false),
            doubt => self.alert.is_some().then(|| Message {
                doubt,
                ..self.recovered()
            }),
        }
    }
}
