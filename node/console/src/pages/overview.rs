//! `/ui/`: what needs a person, the services, the latest fixes and deploys, and the hosts.

use super::incidents::DEVIATIONS;
use super::{Visit, list, services};
use crate::background::State;
use crate::params::url;
use crate::view::approval::{impact_badge, time_left};
use crate::view::layout::Page;
use crate::view::text::{prose, relative, seconds, sentence};
use crate::view::{self, Tone, alerts, badge, figure, health, incidents, maintenance, section};
use hale_api::{AlertView, ApprovalView, Fleet, FleetHost, HostHealth, IncidentRow, Problem};
use hale_model::human::{count, many};
use hale_model::ledger::{Note, Window};
use hale_model::stats::{Figures, Stats};
use hale_model::{HostName, NodeMode, Urgency};
use maud::{Markup, html};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const STATS_PERIOD: Duration = Duration::from_secs(30 * 86_400);
/// Until this time, the lack of an alert may mean that ordinary work explains an outage.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(60);
/// The number of items of one kind that the page lists.
const MAX_LISTED: usize = 10;
/// The number of alerts that are shown with their briefings.
const MAX_CARDS: usize = 3;
const MAX_SERVICES: usize = 15;

/// Everything that is open, by who is working on it.
struct Triage<'a> {
    /// The open alerts. The other fields omit what these contain.
    alerts: &'a [AlertView],
    approvals: Vec<&'a ApprovalView>,
    /// Incidents without a pending approval that Hale will not fix.
    escalated: Vec<&'a IncidentRow>,
    /// Incidents that Hale is working on or watching, or that maintenance covers.
    handled: Vec<&'a IncidentRow>,
    /// Hosts that do not respond and have no incident that says so yet.
    silent: Vec<&'a HostName>,
    /// The problems of nodes, each with its hosts.
    problems: BTreeMap<&'a str, Vec<&'a HostName>>,
    notes: Vec<&'a Note>,
}

impl<'a> Triage<'a> {
    fn new(
        v: &'a Visit,
        alerts: &'a [AlertView],
        fleet: &'a Fleet,
        windows: &[Window],
        notes: &'a [Note],
    ) -> Self {
        let is_covered = |host, service| windows.iter().any(|w| w.covers(host, service));
        let mut open = Vec::from_iter(fleet.incidents.iter().filter(|row| !row.is_harmless()));
        open.retain(|row| v.approvals.iter().all(|a| a.incident != row.id));
        let alerted = BTreeSet::from_iter(alerts.iter().flat_map(|alert| &alert.incidents));
        open.retain(|row| !alerted.contains(&row.id));
        open.sort_by_key(|row| Reverse((row.urgency, row.severity)));
        let (escalated, handled): (Vec<_>, _) = open.into_iter().partition(|row| {
            let may_be_waiting = v.now.since(row.opened_at) < DEFAULT_DEADLINE
                && matches!(
                    row.outcome,
                    None | Some(hale_model::OutcomeStatus::Escalated)
                );
            incidents::is_left_to_operator(row)
                && row.urgency == Urgency::Page
                && !may_be_waiting
                && !is_covered(&row.host, row.service.as_ref())
        });
        let is_unexplained = |view: &&'a FleetHost| {
            matches!(view.health, HostHealth::Down | HostHealth::Unresponsive)
                && !is_covered(&view.host, None)
                && escalated.iter().all(|row| row.host != view.host)
                && alerts.iter().all(|alert| !alert.hosts.contains(&view.host))
        };
        let silent = fleet.hosts.iter().filter(is_unexplained);
        let silent = silent.map(|view| &view.host).collect();
        let mut problems: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        let is_current =
            |h: &&FleetHost| !health::is_silent(h.health) && h.health != HostHealth::Pending;
        for view in fleet.hosts.iter().filter(is_current) {
            for problem in &view.problems {
                problems.entry(problem).or_default().push(&view.host);
            }
        }
        Self {
            alerts,
            approvals: v
                .approvals
                .iter()
                .filter(|a| !alerted.contains(&a.incident))
                .collect(),
            escalated,
            handled,
            silent,
            problems,
            notes: notes.iter().filter(|note| note.closed.is_none()).collect(),
        }
    }

    /// Counts what needs a person besides the alerts.
    fn count(&self) -> usize {
        self.approvals.len() + self.escalated.len() + usize::from(!self.silent.is_empty())
    }

    /// Counts what can wait until no alert is open.
    fn chores(&self) -> usize {
        self.problems.len() + self.notes.len()
    }
}

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let (alerts, fleet, windows, notes, stats, fixes) = tokio::join!(
        super::alerts::fetch(v, "open"),
        v.api.get::<Fleet>("/v1/fleet"),
        list::<Window>(&v.api, "/v1/maintenance?consistency=stale"),
        list::<Note>(&v.api, "/v1/notes?consistency=stale"),
        stats(v),
        v.api.get(services::FIXES),
    );
    let (fleet, windows, notes) = (fleet?, windows?, notes?);
    let triage = Triage::new(
        v,
        alerts.as_deref().unwrap_or_default(),
        &fleet,
        &windows,
        &notes,
    );
    let is_pending = |view: &&FleetHost| view.health == HostHealth::Pending;
    let pending = fleet.hosts.iter().filter(is_pending).count();
    let silent = fleet.hosts.iter().filter(|h| health::is_silent(h.health));
    let silent = Vec::from_iter(silent.map(|view| &view.host));
    let groups = fleet.watched.by_service();

    let body = html! {
        (headline(v, &fleet, &triage, pending))
        div #alerts { (view::or_problem(&alerts, |all| alert_list(v, all))) }
        @if triage.count() > 0 { (section("Needs a person", &attention(v, &triage))) }
        (section("Services", &html! {
            (services::table(groups.iter().take(MAX_SERVICES)))
            @if groups.len() > MAX_SERVICES { p { a href="/ui/services" { "All " (groups.len()) " services" } } }
        }))
        (services::recent(v, &fixes, &fleet.watched))

        @if !triage.handled.is_empty() {
            (section("Also open", &html! {
                ul.rows {
                    (incidents::items(v, triage.handled.iter().copied().take(MAX_LISTED)))
                    (more(triage.handled.len(), "/ui/incidents?state=open"))
                }
            }))
        }
        @if triage.chores() > 0 {
            details #chores open[triage.alerts.is_empty()] {
                summary { (many(triage.chores() as u64, "problem", "problems")) " with nodes or recurring faults" }
                (chores(&triage))
            }
        }

        (section("Hosts", &html! { (health::missing(&silent, pending)) (health::grid(&fleet.hosts, &windows)) }))
        div.columns {
            (section("Last 30 days", &month(v, stats.as_ref())))
            (section("Automation", &automation(v, &fleet, &windows)))
        }
    };
    let is_incomplete = pending > 0 || stats.is_some_and(|stats| stats.last.is_none());
    Ok(Page::live("Overview", body).incomplete_if(is_incomplete))
}

/// Returns the shared statistics, unless the visitor may not read them.
async fn stats(v: &Visit) -> Option<State<Stats>> {
    let (api, shared) = (v.api.clone(), &v.api.console.stats);
    let path = url("/v1/stats", "since", v.now.minus(STATS_PERIOD));
    let compute = async move { api.get(&path).await };
    match v.may("stats") {
        true => Some((shared.get((v.status.ledger.entries, v.now), false, compute)).await),
        false => None,
    }
}

/// States the most important fact first. It claims health only if every host has confirmed it.
fn headline(v: &Visit, fleet: &Fleet, triage: &Triage<'_>, pending: usize) -> Markup {
    let hosts = many(fleet.hosts.len() as u64, "host", "hosts");
    let (deviations, incidents): (Vec<_>, Vec<_>) =
        fleet.incidents.iter().partition(|row| row.is_harmless());
    let open = many(incidents.len() as u64, "open incident", "open incidents");
    let worst = fleet.hosts.iter().map(|view| view.health).min();
    let is_severe = worst.is_some_and(|health| health <= HostHealth::Critical);
    let (tone, text) = match (triage.count() + triage.chores()) as u64 {
        _ if !triage.alerts.is_empty() => (
            if triage.alerts.iter().any(|a| a.urgency == Urgency::Page) {
                Tone::Bad
            } else {
                Tone::Warn
            },
            many(
                triage.alerts.len() as u64,
                "alert needs a person",
                "alerts need a person",
            ),
        ),
        items @ 1.. => (
            if is_severe { Tone::Bad } else { Tone::Warn },
            many(items, "item needs a person", "items need a person"),
        ),
        _ if !v.status.ready => (Tone::Warn, "The state of the cluster is uncertain".into()),
        _ if pending > 0 => (Tone::Neutral, format!("Checking {hosts}")),
        _ if !incidents.is_empty() => (Tone::Info, format!("{open}, no person needed yet")),
        _ if worst == Some(HostHealth::Healthy) => (Tone::Good, "All hosts are healthy".into()),
        _ if v.me.scope.is_everything() => (Tone::Neutral, "Nothing needs a person".into()),
        _ => (Tone::Neutral, "Nothing in your scope needs a person".into()),
    };
    html! {
        div #headline .headline.(tone.class()) {
            h1 { (text) }
            p {
                (hosts) " · " (open) " · " a href="/ui/alerts" { "recent alerts" }
                @if !deviations.is_empty() {
                    " · " a href=(url(DEVIATIONS.path, "state", "open")) {
                        (many(deviations.len() as u64, "deviation", "deviations")) " without harm"
                    }
                }
            }
        }
    }
}

fn alert_list(v: &Visit, all: &[AlertView]) -> Markup {
    // A notice does not compete with a page for attention.
    let top = all.first().map(|alert| alert.urgency);
    let count = all
        .iter()
        .take(MAX_CARDS)
        .filter(|alert| Some(alert.urgency) == top)
        .count();
    let (cards, rest) = all.split_at(count);
    html! {
        @for alert in cards { (alerts::card(v, alert)) }
        @if !rest.is_empty() {
            ul.rows { (alerts::items(v, rest.iter().take(MAX_LISTED))) (more(rest.len(), "/ui/alerts")) }
        }
    }
}

fn attention(v: &Visit, triage: &Triage<'_>) -> Markup {
    html! {
        ul.rows {
            @for a in triage.approvals.iter().take(MAX_LISTED) {
                li.with-action id=(a.id) {
                    div {
                        p.title {
                            @if a.review.requested_by.is_none() && !a.review.title.is_empty() {
                                (view::incident_link(&a.incident, hale_api::explain::request_briefing(a).headline))
                            } @else { "Run " (a.playbook) " on " (a.host) }
                        }
                        p.meta {
                            (badge(Tone::Warn, "Needs approval")) (impact_badge(&a.review.impact)) (time_left(v, a))
                            (view::host_link(&a.host)) (view::playbook_link(&a.playbook))
                        }
                    }
                    a.button.primary href={ "/ui/approvals#" (a.id) } aria-label={ "Review " (a.playbook) " on " (a.host) } { "Review" }
                }
            }
            (more(triage.approvals.len(), "/ui/approvals"))
            (incidents::items(v, triage.escalated.iter().copied().take(MAX_LISTED)))
            (more(triage.escalated.len(), "/ui/incidents?state=open"))
            @if !triage.silent.is_empty() {
                li { p.title { "No response from " (health::host_list(&triage.silent)) } }
            }
        }
    }
}

fn chores(triage: &Triage<'_>) -> Markup {
    html! {
        ul.rows {
            @for (problem, hosts) in triage.problems.iter().take(MAX_LISTED) {
                li {
                    p.title { (prose(&sentence(problem))) }
                    p.meta { (badge(Tone::Warn, "Node problem")) span { (health::host_list(hosts)) } }
                }
            }
            (more(triage.problems.len(), "/ui/hosts?health=warning"))
            @for note in triage.notes.iter().take(MAX_LISTED) {
                li {
                    p.title { a href="/ui/cluster#problem-notes" { (note.title.clone()) } }
                    p.meta { (badge(Tone::Warn, "Keeps recurring")) span { (note.times) " times in 30 days" } }
                }
            }
            (more(triage.notes.len(), "/ui/cluster#problem-notes"))
        }
    }
}

fn more(total: usize, url: &str) -> Markup {
    html! { @if total > MAX_LISTED { li { a href=(url) { "and " (total - MAX_LISTED) " more" } } } }
}

fn month(v: &Visit, stats: Option<&State<Stats>>) -> Markup {
    let Some(stats) = stats else {
        return view::empty("Statistics cover the whole cluster, which is beyond your scope.");
    };
    let Some(last) = &stats.last else {
        return view::empty("Reading the audit log…");
    };
    view::or_problem(&last.result, |stats| match stats.total.incidents {
        0 => view::empty("The audit log has no incident from the last 30 days."),
        _ => {
            html! {
                (figures(&stats.total))
                p.muted {
                    "From the audit log, " (relative(last.at, v.now)) ". "
                    a href="/ui/autonomy" { "See what still wakes people" } "."
                }
            }
        }
    })
}

fn figures(total: &Figures) -> Markup {
    let share = total.unattended_share.unwrap_or_default() * 100.0;
    let incidents = many(total.incidents, "incident", "incidents");
    let of_all = format!("{} of {incidents}", count(total.resolved_unattended));
    let (median, slow) = match &total.time_to_resolve {
        Some(time) => (
            seconds(time.median_seconds),
            format!("median; 90% within {}", seconds(time.p90_seconds)),
        ),
        None => ("–".into(), "no playbook has fixed one yet".into()),
    };
    html! {
        div.figures {
            (figure("Fixed unattended", format!("{:.0}%", share.floor()), of_all))
            (figure("Time to resolve", median, slow))
        }
    }
}

fn automation(v: &Visit, fleet: &Fleet, windows: &[Window]) -> Markup {
    let mut modes: BTreeMap<NodeMode, u64> = BTreeMap::new();
    for mode in fleet.hosts.iter().filter_map(|view| view.mode) {
        *modes.entry(mode).or_default() += 1;
    }
    let is_frozen = v.status.freeze.frozen;
    html! {
        dl.card {
            dt { "Mode" }
            dd {
                @for (mode, hosts) in &modes {
                    p { strong { (mode) } " on " (many(*hosts, "host", "hosts")) ": " (mode_meaning(*mode)) }
                }
                @if modes.contains_key(&NodeMode::Observe) {
                    p { a href="/ui/playbooks#what-would-have-run" { "See what would have run" } }
                }
            }
            dt { "Freeze" }
            dd {
                @if is_frozen { (badge(Tone::Warn, "Frozen")) } @else { "Not frozen" }
                @if is_frozen && v.may("thaw") {
                    form #thaw .inline method="post" action="/ui/thaw" { (v.form_fields()) button { "Resume remediation" } }
                } @else if v.may("freeze") {
                    details #freeze {
                        summary { "Freeze all hosts" }
                        form.inline method="post" action="/ui/freeze" {
                            (v.form_fields())
                            label.wide { "Reason" input name="reason" required maxlength="500"; }
                            button { "Freeze" }
                        }
                    }
                }
            }
            dt { "Maintenance" }
            dd {
                @if windows.is_empty() { "None. Start it on a host's page." }
                (maintenance::windows(v, windows))
            }
        }
    }
}

fn mode_meaning(mode: NodeMode) -> &'static str {
    match mode {
        NodeMode::Observe => "records what it would do, and runs nothing",
        NodeMode::Ask => "every run needs approval",
        NodeMode::Safe => "routine playbooks run; changes need approval or earned autonomy",
        NodeMode::Auto => "every proven playbook runs",
    }
}
