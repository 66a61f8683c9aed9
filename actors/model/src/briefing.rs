//! The one wording of an incident for people: what is broken, why, what changed, what Hale did and
//! what to do. Notifications, the command line and the console all render a [`Briefing`].

mod activity;
pub mod advice;
mod fault;
pub mod reasons;
#[cfg(test)]
mod tests;

pub use activity::{Activity, Ending, Request};
pub use fault::headline;
pub use reasons::Reasons;

use crate::execution::Conclusion;
use crate::human::{span, truncate};
use crate::ledger::Approval;
use crate::review::Review;
use crate::{Analysis, ApprovalId, HostName, Incident, IncidentId, PlaybookName, redact};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The width of a row's label in plain text.
pub const LABEL_WIDTH: usize = 9;
/// The limit of all text but the next steps. With them, a message fits Slack's 3,000 characters.
const MAX_TEXT_BYTES: usize = 2200;
const MAX_HEADLINE_BYTES: usize = 600;
const MAX_ACTION_BYTES: usize = 900;
const MAX_LINES_PER_ROW: usize = 8;
/// A shorter text, such as `permission denied`, does not identify an error.
const MIN_QUOTE_BYTES: usize = 32;
const MAX_NEXT_STEPS: usize = 3;
const MAX_COMMAND_BYTES: usize = 300;
const MAX_EFFECT_BYTES: usize = 200;
const ALWAYS: &str = "--always";

/// An incident in plain words. Each text is one redacted line, whose wording may change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Briefing {
    /// What is broken, with the service and the host.
    pub headline: String,
    /// What else is wrong, most urgent first.
    pub affects: Vec<String>,
    /// Why, as far as Hale knows.
    pub cause: Vec<String>,
    /// What changed before, most relevant first.
    pub changes: Vec<String>,
    /// How the service differs from the same service on healthy hosts. Absent if Hale found nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<String>,
    /// What Hale did or does, as a sentence without its subject "Hale".
    pub action: String,
    /// What to do, best first.
    pub next: Vec<NextStep>,
    /// Whether the fault was measured to have ended.
    pub is_over: bool,
}

/// A command that a person can run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NextStep {
    /// The command line.
    pub command: String,
    /// What it does, such as `starts nginx.service`.
    pub effect: String,
}

impl NextStep {
    /// Creates a step.
    pub fn new(command: impl Into<String>, effect: impl Into<String>) -> Self {
        Self {
            command: command.into(),
            effect: effect.into(),
        }
    }

    /// Returns the command that explains an incident.
    pub fn why(incident: &IncidentId) -> Self {
        Self::new(
            format!("hale why {incident}"),
            "shows the evidence and the timeline",
        )
    }

    /// Returns the command that approves a request, or those of an alert, for good.
    pub fn always(request: &str) -> Self {
        Self::new(
            format!("hale approve {request} {ALWAYS}"),
            "if it works, Hale does this alone from then on",
        )
    }

    /// Returns whether it is such a command.
    pub fn is_always(&self) -> bool {
        self.command.ends_with(ALWAYS)
    }

    /// Returns the step with its command in backticks.
    pub fn quoted(&self) -> String {
        format!("`{}` ({})", self.command, self.effect)
    }
}

impl Briefing {
    /// Describes an incident. For one that has recovered, pass Hale's last activity: the briefing
    /// then says whether that ended the fault.
    pub fn of(incident: &Incident, activity: &Activity) -> Self {
        let mut analysis = Analysis::of(incident, None);
        if !activity.is_success() && fault::is_alert_after_harm(incident) {
            // The cause explains the harm that is over, and not the headline.
            analysis.cause = None;
        }
        if activity.withdrawal().is_some()
            && incident.cause_kind == Some(crate::cause::Kind::Stopped)
        {
            // The guard knows who stopped it and when.
            analysis.cause = None;
        }
        if activity.conclusion() == Some(&Conclusion::Overloaded)
            && incident.cause_kind == Some(crate::cause::Kind::Hung)
        {
            // The guard has observed the service for longer.
            analysis.cause = None;
        }
        if fault::is_start_incidental(incident) {
            analysis.cause = None;
        }
        let mut briefing = Self::draft(fault::headline_of(incident), &analysis, activity);
        briefing.cause.extend(fault::clues(incident));
        let circumstances = &incident.circumstances;
        briefing.cause.extend_from_slice(&circumstances.log_lines);
        briefing
            .changes
            .extend_from_slice(&circumstances.just_before);

        let ended_at = fault::ended_at(incident, activity);
        if let Some(at) = ended_at {
            let lasted = span(at.since(incident.began_at()));
            briefing.headline += &format!(" (ended after {lasted})");
            briefing.action = activity.action_after_recovery(circumstances.follows_own_run);
            briefing.next.clear();
            briefing.is_over = true;
        }
        let is_current = ended_at.is_none() && !activity.is_success();
        let earlier = incident.earlier_fix.iter().filter(|_| is_current);
        briefing.cause.extend(earlier.map(|fix| fix.line()));
        briefing.affects = fault::affects(incident, &briefing, is_current);
        if let Some(service) = incident
            .service
            .as_ref()
            .filter(|_| activity.has_undone_a_change())
        {
            let tied = incident
                .changes
                .iter()
                .find(|change| change.evidence.is_some());
            let subject = tied.map_or("the last one", |change| &change.subject);
            briefing.headline = format!(
                "This change is not in force: {subject}. With it, {}",
                briefing.headline
            );
            let mut tied = incident.changes.iter().filter(|c| c.evidence.is_some());
            if tied.any(|change| change.subject == crate::change::PACKAGE) {
                briefing.action += &format!("; {}", crate::change::pin_note());
            }
            let command = crate::change::reapply_command(&incident.host, service);
            briefing.next = vec![
                NextStep::new(command, "brings the rejected version back"),
                NextStep::why(&incident.id),
            ];
        }
        if briefing.next.is_empty() {
            if is_current
                && matches!(
                    activity,
                    Activity::Declined(_) | Activity::Escalated(..) | Activity::Ended(_)
                )
            {
                briefing
                    .next
                    .extend(advice::next(activity.conclusion(), incident.cause_kind));
            }
            briefing.next.push(NextStep::why(&incident.id));
            briefing
                .next
                .extend(fault::unit_log(incident).filter(|_| is_current));
        }
        briefing.bounded()
    }

    /// Describes a successful run after which the service was not seen to work, for this reason.
    pub fn of_unconfirmed_fix(incident: &Incident, run: &Ending, doubt: &str) -> Self {
        let mut incident = incident.clone();
        incident.resolved_at = None;
        for symptom in &mut incident.symptoms {
            symptom.ended_at = None;
        }

        // A transition that was last measured is the run's own restart.
        if incident.cause_kind == Some(crate::cause::Kind::Starting) {
            (incident.cause, incident.cause_kind) = (None, None);
        }

        let mut briefing = Self::of(&incident, &Activity::Ended(run.clone()));
        briefing.action = format!("ran {}, but cannot confirm a recovery: {doubt}", run.run());
        briefing.bounded()
    }

    /// Says that a run has not begun to change the host, as while it waits for an author or a start.
    pub fn mark_preparing(&mut self, activity: &Activity) {
        if let Activity::Running(playbook) = activity
            && !self.is_over
        {
            self.action = format!("plans to run {playbook}, and has changed nothing yet");
        }
    }

    /// Describes a pending request without its incident.
    pub fn of_approval(approval: &Approval) -> Self {
        Self::of_review(
            &approval.id,
            &approval.playbook,
            &approval.host,
            &Review::of(approval),
        )
    }

    /// Describes a pending request, given its review.
    pub fn of_review(
        id: &ApprovalId,
        playbook: &PlaybookName,
        host: &HostName,
        review: &Review,
    ) -> Self {
        if let Some(briefing) = &review.briefing {
            return briefing.clone().bounded();
        }
        let title = match review.title.is_empty() {
            true => playbook.as_str(),
            false => &review.title,
        };
        let headline = headline(title, review.service.as_ref(), host);
        let activity = Activity::of_review(id, playbook, review);
        Self::draft(headline, &review.analysis, &activity).bounded()
    }

    /// Describes a fault of which only a headline and an analysis are known. The result is not yet
    /// [`bounded`](Self::bounded).
    pub fn draft(headline: String, analysis: &Analysis, activity: &Activity) -> Self {
        let action = activity.action();
        Self {
            headline,
            cause: fault::cause(analysis, activity.withdrawal()),
            changes: fault::changes(analysis),
            peers: fault::peers(analysis),
            action,
            next: activity.next(),
            ..Self::default()
        }
    }

    /// Says how an outage ended that Hale did not fix.
    #[must_use]
    pub fn with_resolution(mut self, resolution: &crate::learned::Resolution) -> Self {
        if self.is_over {
            let action = self.action.trim_end_matches(activity::ENDED_SINCE);
            self.action = format!("{action}; it {}", resolution.account());
        }
        self.bounded()
    }

    /// Quotes the last commands of an outage, and says how they become a runbook.
    #[must_use]
    pub fn with_commands(
        mut self,
        id: &IncidentId,
        resolution: &crate::learned::Resolution,
    ) -> Self {
        let room = MAX_LINES_PER_ROW.saturating_sub(self.changes.len());
        let omitted = resolution.commands.len().saturating_sub(room);
        for command in &resolution.commands[omitted..] {
            let at = crate::human::clock(command.at);
            self.changes
                .push(format!("{at} {} ran `{}` (sudo)", command.by, command.text));
        }
        if !resolution.commands.is_empty() {
            let draft = format!("hale playbook new NAME --from-incident {id}");
            self.next
                .push(NextStep::new(draft, "drafts a runbook from these commands"));
        }
        self.bounded()
    }

    /// Names the deliberate act that an earlier request found, in place of a vaguer cause.
    #[must_use]
    pub fn with_withdrawal(mut self, incident: &Incident, act: Option<&str>) -> Self {
        if let Some((cause, act)) = self.cause.first_mut().zip(act)
            && incident.cause_kind == Some(crate::cause::Kind::Stopped)
        {
            act.clone_into(cause);
        }
        self.bounded()
    }

    /// Redacts the text, drops repeated lines, and shortens the longest lines until all fit.
    #[must_use]
    pub fn bounded(mut self) -> Self {
        self.headline = line(&self.headline, MAX_HEADLINE_BYTES);
        self.action = line(&self.action, MAX_ACTION_BYTES);
        self.next.truncate(MAX_NEXT_STEPS);
        // A shortened command would not work.
        self.next
            .retain(|step| step.command.len() <= MAX_COMMAND_BYTES);
        for step in &mut self.next {
            step.command.retain(|c| !c.is_control());
            step.effect = line(&step.effect, MAX_EFFECT_BYTES);
        }
        let mut shown = format!("{}\n{}", self.headline, self.action);
        let mut room = MAX_TEXT_BYTES - shown.len();
        let mut lines = Vec::new();
        for row in [
            &mut self.cause,
            &mut self.changes,
            &mut self.peers,
            &mut self.affects,
        ] {
            row.truncate(MAX_LINES_PER_ROW);
            row.retain_mut(|text| {
                *text = line(text, MAX_TEXT_BYTES);
                let is_new = !repeats(&shown, text);
                shown = format!("{shown}\n{text}");
                is_new
            });
            lines.extend(row.iter_mut());
        }
        lines.sort_by_key(|text| text.len());
        let count = lines.len();
        for (n, text) in lines.into_iter().enumerate() {
            *text = truncate(text, room / (count - n));
            room = room.saturating_sub(text.len());
        }
        self
    }

    /// Returns the rows between the headline and the next steps, each with its label.
    pub fn rows(&self) -> impl Iterator<Item = (&'static str, &[String])> {
        let rows = [
            ("Affects", self.affects.as_slice()),
            ("Cause", self.cause.as_slice()),
            ("Changed", self.changes.as_slice()),
            ("Peers", self.peers.as_slice()),
            ("Hale", std::slice::from_ref(&self.action)),
        ];
        rows.into_iter()
            .filter(|(_, lines)| lines.iter().any(|text| !text.is_empty()))
    }

    /// Returns whether it already contains a text.
    pub fn mentions(&self, text: &str) -> bool {
        let text = &line(text, usize::MAX);
        let shown = format!("{}\n{}", self.headline, self.text());
        repeats(&shown, text) || self.cause.iter().any(|cause| quotes(cause, text))
    }

    /// Returns the [`rows`](Self::rows) as plain text.
    pub fn text(&self) -> String {
        Vec::from_iter(self.rows().map(|(label, lines)| row(label, lines))).join("\n")
    }
}

/// Lays out lines after a label.
pub fn row(label: &str, lines: &[String]) -> String {
    let indent = format!("\n{:LABEL_WIDTH$}", "");
    format!("{label:LABEL_WIDTH$}{}", lines.join(&indent))
}

/// Returns whether `shown` contains a text in whole words, so that `disk 1` is not `disk 10`.
fn repeats(shown: &str, text: &str) -> bool {
    let text = text.trim_end_matches('.');
    let continues = |c: char| c.is_alphanumeric() || "/-_".contains(c);
    text.is_empty()
        || shown.match_indices(text).any(|(at, _)| {
            !shown[..at].ends_with(continues) && !shown[at + text.len()..].starts_with(continues)
        })
}

/// Returns whether a cause quotes an error, which may have another time or process ID before it.
fn quotes(cause: &str, error: &str) -> bool {
    let mut ends = error.match_indices(": ").map(|(at, _)| &error[at + 2..]);
    ends.any(|end| end.len() >= MIN_QUOTE_BYTES && repeats(cause, end))
}

/// Returns one redacted line, so that a user's text cannot pass for a row or control a terminal.
fn line(text: &str, max_bytes: usize) -> String {
    let joined = redact::text(text).replace(['\n', '\r', '\t', '\u{2028}', '\u{2029}'], " ");
    truncate(
        joined.replace(char::is_control, "\u{fffd}").trim(),
        max_bytes,
    )
}
