//! Adds a cause to the page that was sent before it was found.

use super::Message;
use super::outage::SENSOR_LAG;
use super::rules::GATHER_DELAY;
use super::tracked::Tracked;
use hale_model::Timestamp;
use hale_model::cause::Kind;
use hale_model::notify::NoticeKind;

/// How the measured cause differs from the one that a page gave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CauseNews {
    /// The page had no cause, or lacked the line, the change or the dependency that explains it.
    Addition,
    /// The page gave another cause.
    Correction,
}

impl<M: Clone> Tracked<M> {
    /// Returns what the receivers of its page do not know of the cause.
    pub(super) fn cause_news(&self) -> Option<CauseNews> {
        // The person who has the page may stop and start the service to repair it.
        let is_repair = matches!(
            self.incident.cause_kind,
            Some(Kind::Stopped | Kind::Starting)
        );
        if !self.outage.has_paged() || self.grouping.shared().is_some() || is_repair {
            return None;
        }

        let alert = self.alert.as_ref()?;
        let mut texts = alert.cause.iter().zip(&self.incident.cause);
        let says_more = texts.any(|(told, found)| found != told && found.starts_with(told));
        let has_new_clue = self.grouping.clue.is_some() && !alert.has_clue;
        if says_more || has_new_clue || self.has_log_lines() && !alert.has_log_lines {
            return Some(CauseNews::Addition);
        }

        let causes = self.incident.cause_ids();
        let is_other = !causes.is_empty() && alert.causes.as_ref()?.is_disjoint(&causes);
        let is_tied = self.incident.changes.iter().any(|c| c.evidence.is_some());
        is_other.then_some(match is_tied {
            true => CauseNews::Addition,
            false => CauseNews::Correction,
        })
    }

    pub(super) fn has_log_lines(&self) -> bool {
        self.incident.circumstances.has_telling_lines()
    }

    /// Sends a cause that was measured after the page, unless a request or an outcome soon does.
    pub(super) fn revise_page(&mut self, now: Timestamp) -> Option<Message<M>> {
        // A run that has changed nothing yet may wait for minutes.
        let expects_outcome = self.is_running && self.is_acting;
        let news = self.cause_news().filter(|_| !expects_outcome);
        let causes = self.incident.cause_ids();
        let has_log_lines = self.has_log_lines();
        let alert = self.alert.as_mut()?;
        let named = alert.causes.get_or_insert_with(|| causes.clone());

        // A service in transition can show another cause for a moment.
        alert.new_cause_since = news.map(|_| alert.new_cause_since.unwrap_or(now));
        let delay = match news? {
            CauseNews::Addition => GATHER_DELAY,
            CauseNews::Correction => SENSOR_LAG,
        };
        if now.since(alert.new_cause_since?) < delay {
            return None;
        }

        named.extend(causes);
        alert.cause = Some(self.incident.cause.clone().unwrap_or_default());
        alert.has_clue = self.grouping.clue.is_some();
        alert.has_log_lines = has_log_lines;
        alert.new_cause_since = None;
        Some(Message {
            is_revision: true,
            ..self.message(NoticeKind::Update, self.activity.clone())
        })
    }
}
