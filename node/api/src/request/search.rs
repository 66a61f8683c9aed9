//! A search of incidents.

use super::IncidentQuery;
use crate::response::IncidentRow;
use hale_model::PlaybookName;

/// The conditions that an incident must all meet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncidentSearch {
    /// The state, host and service.
    pub query: IncidentQuery,
    /// The name of a severity.
    pub severity: Option<String>,
    /// The name of an outcome.
    pub outcome: Option<String>,
    /// Whether it is a deviation without harm.
    pub is_harmless: Option<bool>,
    /// The playbook that was proposed or run.
    pub playbook: Option<PlaybookName>,
    /// Words in lower case.
    pub words: Vec<String>,
}

impl IncidentSearch {
    /// Returns whether an incident matches.
    pub fn wants(&self, row: &IncidentRow) -> bool {
        let is = |wanted: &Option<String>, found| wanted.is_none() || wanted.as_deref() == found;
        self.query.wants_row(row)
            && is(&self.severity, Some(row.severity.as_str()))
            && is(&self.outcome, row.outcome.map(|outcome| outcome.as_str()))
            && (self.is_harmless).is_none_or(|wanted| wanted == row.is_harmless())
            && (self.playbook.is_none() || self.playbook.as_ref() == row.proposed())
            && (self.words.is_empty() || self.has_words(row))
    }

    fn has_words(&self, row: &IncidentRow) -> bool {
        let service = row.service.as_ref().map_or("", |name| name.as_str());
        let playbook = row.proposed().map_or("", |name| name.as_str());
        let text = format!("{} {} {} {service} {playbook}", row.id, row.title, row.host);
        let text = text.to_lowercase();
        self.words.iter().all(|word| text.contains(word))
    }
}
