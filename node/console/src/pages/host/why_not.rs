//! `/ui/hosts/{host}/why-not`: why Hale did not act on a host at some time.

use super::metrics::readings;
use crate::pages::Visit;
use crate::view::chart::{self, Mark};
use crate::view::layout::Page;
use crate::view::text::{prose, utc};
use crate::view::{self, cell, forms, health, incidents, section};
use hale_api::explain::{self, Seen};
use hale_api::{Code, IncidentRow, IncidentView, Problem, SeriesView, Why};
use hale_model::human::number;
use hale_model::{ConfigDuration, HostName, Timestamp};
use maud::{Markup, html};

/// The number of incidents, and of series, that the page examines.
const MAX_EXAMINED: usize = 5;

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let host = super::host(v)?;
    let fields = html! {
        label.wide { "Time" input name="at" value=(v.params.text("at")) placeholder="Now, 10m or 2026-02-12 11:26 (UTC)"; }
        (forms::input(&v.params, "Series", "text", "series"))
    };
    let answer = match moment(v.params.get("at"), v.now) {
        Ok(at) => answer(v, &host, at).await,
        Err(problem) => Err(problem),
    };
    let body = html! {
        (super::heading(&host, "/why-not"))
        (forms::filters(&format!("/ui/hosts/{host}/why-not"), !v.params.is_empty(), &fields))
        (view::or_problem(&answer, Markup::clone))
    };
    Ok(Page::fixed(
        format!("Why was nothing done on {host}?"),
        body,
    ))
}

/// Parses a duration before now, or a time that is in UTC unless it has an offset.
fn moment(text: Option<&str>, now: Timestamp) -> Result<Timestamp, Problem> {
    let Some(text) = text.filter(|text| !text.eq_ignore_ascii_case("now")) else {
        return Ok(now);
    };
    if let Ok(ago) = text.parse::<ConfigDuration>() {
        return Ok(now.minus(ago.0));
    }
    let in_utc = format!("{}Z", text.trim_end_matches("UTC").trim_end());
    let parsed = text.parse::<Timestamp>().or_else(|_| in_utc.parse());
    let next = "enter a duration such as 10m, or a time such as 2026-02-12 11:26";
    parsed.map_err(|_| Problem::new(Code::BadRequest, "the time cannot be read", next))
}

async fn answer(v: &Visit, host: &HostName, at: Timestamp) -> Result<Markup, Problem> {
    let found = super::recent(v, host).await?;
    if !found.silent.is_empty() {
        let why =
            "Only the host knows why it did not act. Its summary lists what the audit log has.";
        return Ok(html! { (health::missing(&[host], 0)) (view::empty(why)) });
    }
    let mut rows = found.incidents;
    rows.retain(|row| explain::was_open(row, at));
    let mut explained = Vec::new();
    for row in rows.iter().take(MAX_EXAMINED) {
        explained.push(incident(v, row).await?);
    }
    let needs_series = rows.is_empty() || v.params.get("series").is_some();
    let series = match needs_series {
        true => Some(view::or_problem(&series(v, host, at).await, Markup::clone)),
        false => None,
    };
    Ok(html! {
        @if rows.is_empty() {
            p.lead { strong { "No incident was open at " (utc(at)) "." } " Hale acts only on an incident: a failed check, an error in a log, or a series that deviates from its baseline far enough for long enough." }
        } @else {
            (section("Incidents at that time", &html! { @for part in explained { (part) } }))
        }
        (series.unwrap_or_default())
    })
}

async fn incident(v: &Visit, row: &IncidentRow) -> Result<Markup, Problem> {
    let path = format!("/v1/incidents/{}", row.id);
    let (view_path, why_path) = (format!("{path}?consistency=stale"), format!("{path}/why"));
    let (view, why) = tokio::try_join!(
        v.api.get::<IncidentView>(&view_path),
        v.api.get::<Why>(&why_path)
    )?;
    let changes = why
        .decision
        .as_ref()
        .map(explain::changes)
        .unwrap_or_default();
    Ok(html! {
        ul.rows {
            (incidents::items(v, [row]))
            li {
                dl {
                    dt { "Hale" } dd { strong { (prose(&explain::briefing(&view, &why.story).action)) } }
                    @if !changes.is_empty() {
                        dt { "To run unattended" } dd { @for change in &changes { p { (prose(change)) } } }
                    }
                }
            }
        }
    })
}

/// Shows the series that deviate most now, and the detection gates of the worst at that time.
async fn series(v: &Visit, host: &HostName, at: Timestamp) -> Result<Markup, Problem> {
    let mut all = readings(v, host, v.params.text("series")).await?;
    all.sort_by(|a, b| b.sigma.abs().total_cmp(&a.sigma.abs()));
    let keys = Vec::from_iter(all.iter().take(MAX_EXAMINED).map(|r| &r.series));
    let views = chart::fetch(&v.api, host, keys).await;
    let views: Vec<SeriesView> = views.into_iter().collect::<Result<_, _>>()?;
    let seen = views
        .iter()
        .filter_map(|view| Some((explain::seen_at(view, at)?, view)));
    let mut seen = Vec::from_iter(seen);
    seen.sort_by(|(a, _), (b, _)| b.sigma.abs().total_cmp(&a.sigma.abs()));
    let Some((worst, worst_view)) = seen.first() else {
        return Ok(view::empty(
            "No series matches. Hale cannot detect a fault in something that it does not monitor; see the host's sources.",
        ));
    };
    let row = |(s, _): &(Seen, _)| {
        let sigma = format!("{:+.1}σ", s.sigma);
        [s.series.clone(), number(s.value), number(s.expected), sigma].map(cell)
    };
    let mark = Mark {
        at: at.min(worst_view.reading.at),
        label: "Examined".into(),
        is_action: false,
    };
    Ok(html! {
        (section("Series that deviate most", &view::table(["Series", "Value", "Expected", "Deviation"], seen.iter().map(row))))
        (section("Detection gates", &html! {
            div.charts { (chart::chart(worst_view, None, &[mark])) (view::gates(&worst.gates)) }
        }))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_read_as_people_and_the_console_write_it() {
        let now: Timestamp = "2026-02-12T11:36:00Z".parse().unwrap();
        for text in [
            "10m",
            "2026-02-12 11:26",
            "2026-02-12 11:26:00 UTC",
            "2026-02-12T12:26:00+01:00",
        ] {
            let at = moment(Some(text), now).unwrap();
            assert_eq!(at.to_string(), "2026-02-12T11:26:00.000Z", "{text}");
        }
        assert!(moment(Some("yesterday"), now).is_err());
    }
}
