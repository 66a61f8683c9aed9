//! `/ui/hosts/{host}/metrics`: a host's series with their baselines.

use crate::pages::Visit;
use crate::params::Params;
use crate::view::layout::Page;
use crate::view::{self, cell, chart, forms, maybe, section};
use hale_api::Problem;
use hale_model::quantity::Quantity;
use hale_model::{HostName, Reading};
use maud::{Markup, html};
use serde::Deserialize;

/// The metrics that say whether a service is running.
const LIVENESS: [&str; 2] = ["health.up", "systemd.unit_active"];
/// The metrics that a host's summary draws.
const KEY_METRICS: [&str; 4] = [
    "system.cpu_percent",
    "system.memory_percent",
    "system.disk_usage_percent",
    "system.load_average_1m",
];
const MAX_CHARTS: usize = 6;
/// The API's limit.
const MAX_READINGS: usize = 10_000;

/// Returns the latest readings of the series whose name contains `part`.
pub(crate) async fn readings(
    v: &Visit,
    host: &HostName,
    part: &str,
) -> Result<Vec<Reading>, Problem> {
    #[derive(Deserialize)]
    struct Baselines {
        baselines: Vec<Reading>,
    }
    let query = Params::default().with("series", part);
    let path = format!("/v1/hosts/{host}/baselines");
    let path = query.with("limit", MAX_READINGS).url(&path);
    Ok(v.api.get::<Baselines>(&path).await?.baselines)
}

pub(super) fn is_liveness(reading: &Reading) -> bool {
    LIVENESS.contains(&reading.series.metric.as_str())
}

/// Orders the series of a service: whether it runs, then its health check, then the others. The
/// order does not depend on values, so that a refresh does not swap charts.
pub(crate) fn by_interest(reading: &Reading) -> (bool, bool, String) {
    let is_check = reading.series.metric.starts_with("health.");
    (!is_liveness(reading), !is_check, reading.series.to_string())
}

/// Returns the highest series of each key metric, such as the fullest disk.
pub(super) fn key_series(readings: &[Reading]) -> impl Iterator<Item = &Reading> {
    KEY_METRICS.into_iter().filter_map(|metric| {
        let series = readings.iter().filter(|r| r.series.metric == metric);
        series.max_by(|a, b| a.value.total_cmp(&b.value))
    })
}

pub(super) async fn charts<'a>(
    v: &Visit,
    host: &HostName,
    readings: impl Iterator<Item = &'a Reading>,
) -> Markup {
    let keys = Vec::from_iter(readings.map(|reading| &reading.series));
    let views = chart::fetch(&v.api, host, keys).await;
    html! {
        @if views.is_empty() { (view::empty("No series has a sample yet.")) }
        div.charts { @for view in &views { (view::or_problem(view, |view| chart::chart(view, None, &[]))) } }
    }
}

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let host = super::host(v)?;
    let path = format!("/ui/hosts/{host}/metrics");
    let mut all = readings(v, &host, "").await?;
    all.retain(|reading| {
        let service = reading.service.as_ref().map(|name| name.as_str());
        (v.params.get("service")).is_none_or(|wanted| service == Some(wanted))
            && forms::matches(
                &v.params,
                &format!("{} {}", reading.series, Quantity::of(&reading.series).name),
            )
    });
    all.sort_by_cached_key(by_interest);
    let charted = Vec::from_iter(forms::page_of(&v.params, &all).take(MAX_CHARTS));
    let charts = charts(v, &host, charted.into_iter()).await;
    let row = |r: &Reading| {
        let link = crate::params::url(&path, "search", &r.series);
        let Quantity { name, unit } = Quantity::of(&r.series);
        [
            html! { a href=(link) title=(r.series) { (view::text::label(&name)) } },
            maybe(r.service.as_ref()),
            cell(unit.format(r.value)),
            cell(unit.format(r.baseline.expected)),
            cell(format!("{:+.1}σ", r.sigma)),
        ]
    };
    let headings = ["Series", "Service", "Value", "Expected", "Deviation"];
    let fields = html! {
        (forms::search(&v.params, "Series name"))
        (forms::input(&v.params, "Service", "text", "service"))
    };
    let body = html! {
        (super::heading(&host, "/metrics"))
        (forms::filters(&path, !v.params.is_empty(), &fields))
        @if all.is_empty() { (view::empty("No series matches.")) } @else {
            (section("Charts", &charts))
            (section("Series", &html! {
                (view::table(headings, forms::page_of(&v.params, &all).map(row)))
                (forms::pager(&path, &v.params, all.len()))
            }))
        }
    };
    Ok(Page::live(format!("Metrics of {host}"), body))
}
