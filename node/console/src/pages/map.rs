//! `/ui/map`: the services and their dependencies, with clients above their servers.

use super::Visit;
use crate::params::url;
use crate::view::layout::Page;
use crate::view::{self, Tone, badge, forms, health};
use hale_api::Problem;
use hale_model::human::truncate;
use hale_model::map::{Group, ServiceHealth, ServiceMap};
use maud::{Markup, html};
use std::collections::BTreeMap;

const MAX_BOXES: usize = 48;
const MAX_COLUMNS: usize = 6;
const BOX_WIDTH: usize = 160;
const BOX_HEIGHT: usize = 68;
const COLUMN_WIDTH: usize = 176;
const ROW_HEIGHT: usize = 116;
const MAX_LABEL_BYTES: usize = 21;

/// The middle of a box's top edge.
type Point = (usize, usize);

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let map: ServiceMap = v.api.get("/v1/map").await?;
    let groups = map.fold();
    let services = Vec::from_iter(groups.iter().filter(|group| group.health.is_some()));
    let rows = forms::page_of(&v.params, &services).map(|group| row(group, &groups));
    let body = html! {
        h1 { "Map" }
        (health::missing(&Vec::from_iter(&map.silent), 0))
        (drawing(&groups))
        @if !services.is_empty() { (view::table(["Service", "Health", "Hosts", "Depends on"], rows)) }
        (forms::pager("/ui/map", &v.params, services.len()))
    };
    Ok(Page::live("Map", body))
}

fn row(group: &Group, groups: &[Group]) -> [Markup; 4] {
    let (tone, state) = condition(group);
    [
        html! { a href=(url("/ui/incidents", "service", &group.name)) { (group.name) } },
        badge(tone, state),
        health::host_list(&Vec::from_iter(&group.hosts)),
        html! {
            @for (to, sources) in group.uses.iter().take(MAX_BOXES) {
                @let labels = Vec::from_iter(sources.iter().map(|source| source.label()));
                div { (groups[*to].label()) " " span.muted { "(from " (labels.join(", ")) ")" } }
            }
            @if group.uses.len() > MAX_BOXES { "and " (group.uses.len() - MAX_BOXES) " more" }
        },
    ]
}

fn condition(group: &Group) -> (Tone, &'static str) {
    match group.health {
        Some(ServiceHealth::Failing) => (Tone::Bad, "Failing"),
        Some(ServiceHealth::Unknown) => (Tone::Warn, "No response"),
        Some(ServiceHealth::Degraded) => (Tone::Warn, "Degraded"),
        Some(ServiceHealth::Healthy) => (Tone::Good, "Healthy"),
        None => (Tone::Neutral, "Not watched"),
    }
}

fn drawing(groups: &[Group]) -> Markup {
    // The groups are ordered by health, so the limit keeps the failing ones.
    let connected = Vec::from_iter(
        (0..groups.len()).filter(|at| groups[*at].depth > 0 || !groups[*at].uses.is_empty()),
    );
    if connected.is_empty() {
        return view::empty(
            "No dependency is known yet. Hale learns them from connections, proxy configurations, traces and depends_on.",
        );
    }
    let (points, width, height) = layout(groups, &connected[..connected.len().min(MAX_BOXES)]);
    html! {
        p.muted {
            "An arrow leads from a service to what it depends on."
            @if connected.len() > MAX_BOXES { " The table also has the " (connected.len() - MAX_BOXES) " that are not drawn." }
        }
        div.map tabindex="0" role="img" aria-label="The dependencies that the table below lists" {
            svg width=(width) height=(height) {
                marker #arrow markerWidth="6" markerHeight="6" refX="6" refY="3" orient="auto" { polygon points="0,0 6,3 0,6" {} }
                @for (from, start) in &points {
                    @for to in groups[*from].uses.keys().filter(|to| *to != from) {
                        @if let Some(end) = points.get(to) { path d=(curve(*start, *end)) marker-end="url(#arrow)" {} }
                    }
                }
                @for (at, point) in &points { (card(&groups[*at], *point)) }
            }
        }
    }
}

/// Returns each box's place, and the size of the drawing.
fn layout(groups: &[Group], shown: &[usize]) -> (BTreeMap<usize, Point>, usize, usize) {
    let mut layers: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for at in shown {
        layers.entry(groups[*at].depth).or_default().push(*at);
    }
    let width = COLUMN_WIDTH
        * layers
            .values()
            .map(Vec::len)
            .max()
            .unwrap_or(0)
            .clamp(2, MAX_COLUMNS);
    let (mut points, mut y) = (BTreeMap::<usize, Point>::new(), 2);
    for mut layer in layers.into_values() {
        // A box below the middle of its clients causes few crossings.
        layer.sort_by_cached_key(|at| {
            let clients = points
                .iter()
                .filter(|(from, _)| groups[**from].uses.contains_key(at));
            let places = Vec::from_iter(clients.map(|(_, point)| point.0));
            places.iter().sum::<usize>().checked_div(places.len())
        });
        for row in layer.chunks(MAX_COLUMNS) {
            let first = (width - (row.len() - 1) * COLUMN_WIDTH) / 2;
            points.extend(
                row.iter()
                    .enumerate()
                    .map(|(n, at)| (*at, (first + n * COLUMN_WIDTH, y))),
            );
            y += ROW_HEIGHT;
        }
    }
    (points, width, y + BOX_HEIGHT + 2 - ROW_HEIGHT)
}

/// An arrow to the next row runs downward. Any other joins the boxes' sides, to pass those in between.
fn curve((x1, y1): Point, (x2, y2): Point) -> String {
    if y2 == y1 + ROW_HEIGHT {
        let (bottom, middle) = (y1 + BOX_HEIGHT, (y1 + BOX_HEIGHT + y2) / 2);
        return format!("M{x1} {bottom}C{x1} {middle} {x2} {middle} {x2} {y2}");
    }
    let [x1, x2] = [x1, x2].map(|x| x + BOX_WIDTH / 2);
    let [y1, y2] = [y1, y2].map(|y| y + BOX_HEIGHT / 2);
    let side = x1.max(x2) + BOX_WIDTH / 4;
    format!("M{x1} {y1}C{side} {y1} {side} {y2} {x2} {y2}")
}

fn card(group: &Group, (x, y): Point) -> Markup {
    let (tone, state) = condition(group);
    let place = match (group.place(3), group.hosts.len()) {
        (names, hosts @ 2..) if names.len() > MAX_LABEL_BYTES => format!("{hosts} hosts"),
        (names, _) => names,
    };
    html! {
        g class=(tone.class()) {
            title { (group.label()) }
            rect x=(x - BOX_WIDTH / 2) y=(y) width=(BOX_WIDTH) height=(BOX_HEIGHT) rx="8" {}
            text.name x=(x) y=(y + 21) { (truncate(&group.name, MAX_LABEL_BYTES)) }
            text x=(x) y=(y + 39) { (truncate(&place, MAX_LABEL_BYTES)) }
            text.state x=(x) y=(y + 57) { (state) }
        }
    }
}
