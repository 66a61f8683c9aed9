//! The daily digest: the incidents that were not announced.

use super::IncidentSummary;
use crate::human::{many, span, truncate, utc};
use crate::ledger::Note;
use crate::{HostName, IncidentId, ServiceName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const MAX_GROUPS: usize = 10;
const MAX_RISKS: usize = 3;
const MAX_PROBLEMS: usize = 3;
const MAX_NAMED_HOSTS: usize = 3;
/// With this, the text fits one message of every receiver.
const MAX_LINE_BYTES: usize = 220;

/// The incidents of a period about which no notification was sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DailyDigest {
    /// The start of the period.
    pub from: Timestamp,
    /// The end of the period, exclusive.
    pub until: Timestamp,
    /// The number of incidents.
    pub incidents: u64,
    /// Up to 10 groups of them: the most urgent first, then the largest.
    pub groups: Vec<DigestGroup>,
    /// The hosts that did not respond, and whose incidents are missing.
    pub silent: Vec<HostName>,
    /// Up to 3 risks that had no notice, newest first, and a line for the rest.
    #[serde(default)]
    pub risks: Vec<String>,
    /// Up to 3 open problem records, newest first, and a line for the rest.
    #[serde(default)]
    pub problems: Vec<String>,
    /// Up to 5 outages that woke people most often in the last 30 days.
    #[serde(default)]
    pub most_paged: Vec<crate::stats::PagedOutage>,
}

/// The incidents of one service with the same symptom.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DigestGroup {
    /// The service. Null for the hosts themselves.
    pub service: Option<ServiceName>,
    /// The title of the latest incident.
    pub title: String,
    /// The latest incident.
    pub latest: IncidentId,
    /// The affected hosts.
    pub hosts: Vec<HostName>,
    /// The number of incidents.
    pub incidents: u64,
    /// How many of them are still open.
    pub open: u64,
    /// How many of them Hale fixed unattended.
    #[serde(default)]
    pub fixed: u64,
    /// The duration of the longest one.
    pub longest_seconds: u64,
}

impl DailyDigest {
    /// Compiles the digest of the incidents that opened in a period.
    pub fn of(
        all: &[IncidentSummary],
        from: Timestamp,
        until: Timestamp,
        silent: Vec<HostName>,
    ) -> Self {
        let mut groups: BTreeMap<_, Vec<&IncidentSummary>> = BTreeMap::new();
        for incident in all {
            if !incident.is_announced && (from..until).contains(&incident.opened_at) {
                groups
                    .entry((&incident.service, &incident.symptom))
                    .or_default()
                    .push(incident);
            }
        }
        let mut groups: Vec<_> = groups.into_values().collect();
        groups.sort_by_cached_key(|group| {
            Reverse((group.iter().map(|i| i.urgency).max(), group.len()))
        });
        let first = groups.iter().take(MAX_GROUPS);
        Self {
            from,
            until,
            incidents: groups.iter().map(|group| group.len() as u64).sum(),
            groups: first
                .filter_map(|group| DigestGroup::of(group, until))
                .collect(),
            silent,
            risks: vec![],
            problems: vec![],
            most_paged: vec![],
        }
    }

    /// Adds the risks that had no notice. Returns whether one of them is new in this period.
    pub fn add_risks(&mut self, histories: &[super::HostHistory]) -> bool {
        let mut groups = BTreeMap::new();
        for history in histories {
            for watched in history
                .risks
                .iter()
                .filter(|watched| !watched.is_announced && watched.since < self.until)
            {
                let (since, hosts, _) = groups.entry(watched.risk.id()).or_insert((
                    watched.since,
                    vec![],
                    &watched.risk,
                ));
                *since = watched.since.max(*since);
                hosts.push(history.host.clone());
            }
        }
        let mut groups = Vec::from_iter(groups.into_values());
        groups.sort_by_key(|(since, ..)| Reverse(*since));
        let first = groups.iter().take(MAX_RISKS);
        self.risks = first
            .map(|(_, hosts, risk)| format!("- Risk on {}: {}", names(hosts), risk.problem))
            .collect();
        if !groups.is_empty() {
            self.risks.push(format!(
                "`hale risks` has the remedies for {}.",
                many(groups.len() as u64, "risk", "risks")
            ));
        }
        groups
            .first()
            .is_some_and(|(since, ..)| *since >= self.from)
    }

    /// Adds the open problem records. Returns whether one of them is new in this period.
    pub fn add_problems<'a>(&mut self, notes: impl Iterator<Item = &'a Note>) -> bool {
        let mut open =
            Vec::from_iter(notes.filter(|note| note.closed.is_none() && note.at < self.until));
        open.sort_by_key(|note| Reverse(note.at));

        let line = |note: &&Note| {
            format!(
                "- Recurring on {}, {} times in 30 days: {}",
                note.host,
                note.times.saturating_add(1),
                note.title
            )
        };
        self.problems = open.iter().take(MAX_PROBLEMS).map(line).collect();
        if !open.is_empty() {
            let count = many(open.len() as u64, "problem record", "problem records");
            self.problems.push(format!("`hale note ls` has {count}."));
        }
        open.first().is_some_and(|note| note.at >= self.from)
    }

    /// Returns the headline.
    pub fn title(&self) -> String {
        if self.incidents == 0 && !self.problems.is_empty() {
            return "Faults that keep returning".into();
        }
        if self.incidents == 0 && !self.risks.is_empty() {
            return "Risks without a notification".into();
        }
        if self.incidents == 0 && !self.most_paged.is_empty() {
            return "Outages that woke people most often".into();
        }
        let incidents = many(self.incidents, "incident", "incidents");
        format!(
            "{incidents} without a notification since {}",
            utc(self.from)
        )
    }

    /// Returns a line for each group, and lines for what is left out.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = self.problems.clone();
        lines.extend(self.groups.iter().map(DigestGroup::line));
        let shown: u64 = self.groups.iter().map(|group| group.incidents).sum();
        if self.incidents > shown {
            lines.push(format!("and {} more", self.incidents - shown));
        }
        lines.extend(self.risks.iter().cloned());
        let paged = self.most_paged.iter();
        lines.extend(paged.map(|outage| format!("- Paged for {}", outage.line())));
        if !self.silent.is_empty() {
            lines.push(format!("No response from {}.", names(&self.silent)));
        }
        lines
            .iter()
            .map(|line| truncate(line, MAX_LINE_BYTES))
            .collect()
    }
}

impl DigestGroup {
    fn of(group: &[&IncidentSummary], until: Timestamp) -> Option<Self> {
        let latest = group.iter().max_by_key(|incident| incident.opened_at)?;
        let hosts: BTreeSet<_> = group.iter().map(|incident| incident.host.clone()).collect();
        let durations = group
            .iter()
            .map(|i| i.ended_at.unwrap_or(until).since(i.opened_at));
        Some(Self {
            service: latest.service.clone(),
            title: latest.title.clone(),
            latest: latest.id.clone(),
            hosts: hosts.into_iter().collect(),
            incidents: group.len() as u64,
            open: group.iter().filter(|i| i.ended_at.is_none()).count() as u64,
            fixed: group.iter().filter(|i| i.is_fixed).count() as u64,
            longest_seconds: durations.max()?.as_secs(),
        })
    }

    fn line(&self) -> String {
        let longest = span(Duration::from_secs(self.longest_seconds.max(1)));
        let course = match (self.incidents, self.open) {
            (1, 0) => format!("for {longest}"),
            (1, _) => "still open".to_owned(),
            (times, 0) => format!("{times} times, for up to {longest}"),
            (times, open) => format!("{times} times, {open} still open"),
        };
        let fixed = match self.fixed {
            0 => String::new(),
            count if count == self.incidents => ", fixed by Hale".into(),
            count => format!(", {count} fixed by Hale"),
        };
        format!("- {} ({course}{fixed}): {}", names(&self.hosts), self.title)
    }
}

fn names(hosts: &[HostName]) -> String {
    let named: Vec<&str> = hosts
        .iter()
        .take(MAX_NAMED_HOSTS)
        .map(HostName::as_str)
        .collect();
    match hosts.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unannounced_incidents_of_the_period_are_grouped_and_bounded() {
        let at = Timestamp::from_secs;
        let incident = |n: i64| IncidentSummary {
            id: format!("inc_{n}").parse().unwrap(),
            host: format!("web-{n}").parse().unwrap(),
            service: None,
            title: format!("load is {n}"),
            symptom: n.max(6).to_string(),
            urgency: crate::Urgency::None,
            opened_at: at(n),
            ended_at: (n != 3).then_some(at(n + 5)),
            detect_ms: None,
            is_announced: n == 2,
            is_fixed: false,
            harm: Default::default(),
            approved: None,
            pages: vec![],
        };
        let all: Vec<_> = (0..40).map(incident).collect();
        let digest = DailyDigest::of(&all, at(1), at(30), vec!["db-1".parse().unwrap()]);
        let lines = digest.lines();
        assert_eq!(digest.incidents, 28);
        assert_eq!(
            lines[0],
            "- web-1, web-3, web-4 and 2 more (5 times, 1 still open): load is 6"
        );
        assert_eq!(
            lines[MAX_GROUPS..],
            ["and 14 more", "No response from db-1."]
        );
    }
}
