//! `/ui/autonomy`: what Hale fixes alone, what still wakes people, and the standing approvals.

use super::Visit;
use crate::params::url;
use crate::view::layout::Page;
use crate::view::text::{prose, relative};
use crate::view::{self, Tone, badge, cell, forms, section};
use hale_api::Problem;
use hale_model::human::many;
use hale_model::ledger::{Standing, StandingState};
use hale_model::stats::{Outages, Stats};
use maud::{Markup, html};
use serde::Deserialize;
use std::time::Duration;

const PATH: &str = "/ui/autonomy";
const PERIOD: Duration = Duration::from_secs(30 * 86_400);

#[derive(Deserialize)]
struct Listed {
    standing_approvals: Vec<Standing>,
}

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let listed = v.api.get::<Listed>("/v1/standing-approvals").await;
    let stats = v
        .api
        .get::<Stats>(&url("/v1/stats", "since", v.now.minus(PERIOD)))
        .await;
    let outages = stats.map(|stats| stats.outages.unwrap_or_default());

    let body = html! {
        h1 { "Autonomy" }
        (section("Fixed alone in the last 30 days", &view::or_problem(&outages, shares)))
        (section("What woke people most often", &view::or_problem(&outages, most_paged)))
        (section("Standing approvals", &view::or_problem(&listed, |l| approvals(v, &l.standing_approvals))))
    };
    // Each load reads the history of every host.
    Ok(Page::fixed("Autonomy", body))
}

fn shares(all: &Outages) -> Markup {
    if all.autonomy_by_period.is_empty() {
        return view::empty("No outage has ended in this time.");
    }
    let weeks = all.autonomy_by_period.iter();
    let rows = weeks.map(|(day, week)| [cell(day), cell(week.first), cell(week.repeated)]);
    html! {
        div.figures {
            (view::figure("First outages", cell(all.autonomy.first), "not seen in the 30 days before"))
            (view::figure("Repeated outages", cell(all.autonomy.repeated), "seen before, on any host"))
        }
        (view::table(["Week from", "First", "Repeated"], rows))
    }
}

fn most_paged(all: &Outages) -> Markup {
    if all.most_paged.is_empty() {
        return view::empty("No outage has woken a person, or Hale now fixes those that did.");
    }
    html! {
        ul.rows {
            @for outage in &all.most_paged {
                li {
                    p.title { (view::incident_link(&outage.latest, format!("{}: {}", outage.service, outage.cause))) }
                    p.meta { span { (many(outage.times, "time", "times")) } }
                    p { "To end that, " (prose(&outage.advice)) "." }
                }
            }
        }
    }
}

fn approvals(v: &Visit, all: &[Standing]) -> Markup {
    if all.is_empty() {
        return view::empty(
            "There are none. Answer a request with \"Approve always\" to give one.",
        );
    }
    html! {
        ul.rows { @for one in forms::page_of(&v.params, all) { (approval(v, one)) } }
        (forms::pager(PATH, &v.params, all.len()))
    }
}

fn approval(v: &Visit, one: &Standing) -> Markup {
    let state = match one.state {
        StandingState::Active => badge(Tone::Good, "Active"),
        StandingState::Pending => badge(Tone::Warn, "Waits for its run"),
        StandingState::Ended => badge(Tone::Neutral, "Ended"),
    };
    html! {
        li id=(one.id) {
            p.title { (view::incident_link(&one.incident, format!("{} for {}", one.remedy(), one.service))) }
            p.meta {
                (state) span { "by " (one.by()) } (relative(one.at, v.now))
                span { (many(one.uses, "use", "uses")) } code { (one.id) }
            }
            p { "For " (one.reach()) "." @if let Some(run) = one.last_result() { " Last run: " (run) "." } }
            @if let Some(why) = &one.end {
                p { "It has ended, because " (why) "." }
            } @else if v.may("revoke_standing") {
                form.inline method="post" action={ "/ui/autonomy/" (one.id) "/revoke" } {
                    (v.form_fields())
                    div.actions { button { "Revoke" } }
                }
            }
        }
    }
}
