//! Handlers of the audit log's routes.

use super::{download, size};
use crate::backend::Reply;
use crate::call::Call;
use crate::problem::Problem;
use crate::request::{EntryQuery, ReportQuery, StatsQuery};
use crate::response::EntryPage;
use axum::response::Response;
use hale_audit::log::Filter;
use hale_audit::reports::Format;
use hale_model::stats::{Period, Stats};

fn filter(c: &Call) -> Reply<Filter> {
    let filter = Filter {
        from: c.parsed("since")?,
        until: c.parsed("until")?,
        host: c.parsed("host")?,
        kinds: Vec::from_iter(c.parsed("kind")?),
        incident: c.parsed("incident")?,
    };
    match filter.from.zip(filter.until) {
        Some((from, until)) if from >= until => Err(Problem::bad_request(
            format!("the time range from {from} until {until} is empty"),
            "choose a start before the end",
        )),
        _ => Ok(filter),
    }
}

pub(crate) async fn entries(c: Call) -> Reply<EntryPage> {
    let query = EntryQuery {
        from: c.number("from"),
        before: c.number("before"),
        limit: size(&c, 50),
        filter: filter(&c)?,
        consistency: c.consistency(),
    };
    c.backend().entries(query).await
}

pub(crate) async fn export(c: Call) -> Reply<Response> {
    download(&c, "application/x-ndjson", c.backend().export(filter(&c)?)).await
}

pub(crate) async fn proof(c: Call) -> Reply<Response> {
    download(&c, "application/json", c.backend().proof(c.part("id")?)).await
}

pub(crate) async fn report(c: Call) -> Reply<Response> {
    let Filter { from, until, .. } = filter(&c)?;
    let query = ReportQuery {
        framework: c.part("framework")?,
        format: c.parsed("format")?.unwrap_or(Format::Json),
        from,
        until,
    };
    download(&c, query.format.media_type(), c.backend().report(query)).await
}

pub(crate) async fn stats(c: Call) -> Reply<Stats> {
    let query = StatsQuery {
        filter: filter(&c)?,
        period: match c.text("period") {
            Some("day") => Period::Day,
            Some("month") => Period::Month,
            _ => Period::Week,
        },
        service: c.parsed("service")?,
        playbook: c.parsed("playbook")?,
    };
    c.backend().stats(query).await
}
