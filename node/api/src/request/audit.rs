//! Queries of the audit log. Each has a path, with which a client or a forwarding node sends it.

use super::Consistency;
use hale_audit::log::Filter;
use hale_audit::reports::{Format, Framework};
use hale_model::stats::Period;
use hale_model::{PlaybookName, ServiceName, Timestamp};

/// A query for audit log entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntryQuery {
    /// The first index; `None` selects the newest `limit` entries.
    pub from: Option<u64>,
    /// The index at which the log is taken to end.
    pub before: Option<u64>,
    /// The maximum number of results.
    pub limit: usize,
    /// The entries to match.
    pub filter: Filter,
    /// The consistency level.
    pub consistency: Consistency,
}

/// A query for a compliance report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReportQuery {
    /// The framework.
    pub framework: Framework,
    /// The file format.
    pub format: Format,
    /// The start of the period.
    pub from: Option<Timestamp>,
    /// The end of the period, exclusive.
    pub until: Option<Timestamp>,
}

/// A query for statistics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatsQuery {
    /// The time range and the host.
    pub filter: Filter,
    /// The length of the periods.
    pub period: Period,
    /// The service to match.
    pub service: Option<ServiceName>,
    /// The playbook to match.
    pub playbook: Option<PlaybookName>,
}

/// Joins parameters. Names, times and numbers contain no character that a query must escape.
fn query(filter: &Filter, more: &[(&str, Option<String>)]) -> String {
    let of_filter = [
        ("since", text(filter.from)),
        ("until", text(filter.until)),
        ("host", text(filter.host.as_ref())),
        ("kind", text(filter.kinds.first().map(|kind| kind.as_str()))),
        ("incident", text(filter.incident.as_ref())),
    ];
    let pairs = of_filter
        .iter()
        .chain(more)
        .filter_map(|(name, value)| Some(format!("{name}={}", value.as_ref()?)));
    pairs.collect::<Vec<_>>().join("&")
}

fn text(value: Option<impl ToString>) -> Option<String> {
    value.map(|value| value.to_string())
}

/// Returns the query string of a filter.
pub fn filter_query(filter: &Filter) -> String {
    query(filter, &[])
}

impl EntryQuery {
    /// Returns the path and query string.
    pub fn path(&self) -> String {
        let stale = (self.consistency == Consistency::Stale).then_some("stale");
        let more = [
            ("from", text(self.from)),
            ("before", text(self.before)),
            ("limit", text(Some(self.limit))),
            ("consistency", text(stale)),
        ];
        format!("/v1/audit/entries?{}", query(&self.filter, &more))
    }
}

impl ReportQuery {
    /// Returns the period as a filter.
    pub fn filter(&self) -> Filter {
        Filter {
            from: self.from,
            until: self.until,
            ..Filter::default()
        }
    }

    /// Returns the path and query string.
    pub fn path(&self) -> String {
        let more = [("format", text(Some(Format::NAMES[self.format as usize])))];
        format!(
            "/v1/audit/reports/{}?{}",
            self.framework.name(),
            query(&self.filter(), &more)
        )
    }
}

impl StatsQuery {
    /// Returns the path and query string.
    pub fn path(&self) -> String {
        let period = match self.period {
            Period::Day => "day",
            Period::Week => "week",
            Period::Month => "month",
        };
        let more = [
            ("period", text(Some(period))),
            ("service", text(self.service.as_ref())),
            ("playbook", text(self.playbook.as_ref())),
        ];
        format!("/v1/stats?{}", query(&self.filter, &more))
    }
}
