//! Handlers of the audit log's routes.

use super::{Answered, fed, place, size, typed};
use crate::backend::Reply;
use crate::call::Call;
use crate::problem::{Code, Problem};
use crate::request::{EntryQuery, ReportQuery, StatsQuery};
use hale_audit::log::Filter;
use hale_audit::reports::Format;
use hale_model::stats::Period;
use tokio::sync::mpsc;

fn filter(c: &Call) -> Result<Filter, Problem> {
    let filter = Filter {
        from: c.parsed("since")?,
        until: c.parsed("until")?,
        host: c.parsed("host")?,
        kinds: Vec::from_iter(c.parsed("kind")?),
        incident: c.parsed("incident")?,
    };
    match filter.from.zip(filter.until) {
        Some((from, until)) if from >= until => Err(Problem::new(
            Code::BadRequest,
            format!("the time range from {from} until {until} is empty"),
            "choose a start before the end",
        )),
        _ => Ok(filter),
    }
}

/// Responds with a file that the backend produces in pieces.
async fn download(
    c: &Call,
    media: &'static str,
    pieces: Reply<mpsc::Receiver<Result<Vec<u8>, Problem>>>,
) -> Answered {
    let permit = place(c)?;
    Ok(typed(media, fed(c, permit, pieces.await?)))
}

pub(crate) async fn entries(c: Call) -> Answered {
    let query = EntryQuery {
        from: c.number("from"),
        before: c.number("before"),
        limit: size(&c, 50),
        filter: filter(&c)?,
        consistency: c.consistency(),
    };
    c.json(&c.backend().entries(query).await?)
}

pub(crate) async fn entry(c: Call) -> Answered {
    c.json(&c.backend().entry(c.part("index")?, c.consistency()).await?)
}

pub(crate) async fn export(c: Call) -> Answered {
    download(&c, "application/x-ndjson", c.backend().export(filter(&c)?)).await
}

pub(crate) async fn verify(c: Call) -> Answered {
    c.json(&c.backend().verify().await?)
}

pub(crate) async fn checkpoint(c: Call) -> Answered {
    c.json(&c.backend().checkpoint(c.consistency()).await?)
}

pub(crate) async fn trust(c: Call) -> Answered {
    c.json(&c.backend().trust().await?)
}

pub(crate) async fn proof(c: Call) -> Answered {
    download(&c, "application/json", c.backend().proof(c.part("id")?)).await
}

pub(crate) async fn report(c: Call) -> Answered {
    let Filter { from, until, .. } = filter(&c)?;
    let query = ReportQuery {
        framework: c.part("framework")?,
        format: c.parsed("format")?.unwrap_or(Format::Json),
        from,
        until,
    };
    download(&c, query.format.media_type(), c.backend().report(query)).await
}

pub(crate) async fn stats(c: Call) -> Answered {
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
    c.json(&c.backend().stats(query).await?)
}
