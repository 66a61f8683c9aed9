//! `/ui/cluster`: members, the Raft group, leases, budgets, users and problem notes.

use super::{Visit, list};
use crate::view::layout::Page;
use crate::view::text::relative;
use crate::view::{self, Tone, badge, cell, figure, forms, host_link, maybe, or_problem, section};
use hale_api::identity::UserView;
use hale_api::{
    BudgetView, LeaseView, MemberState, MemberView, Problem, Seat, VotersView, WaitView,
};
use hale_model::human::{many, span};
use hale_model::ledger::Note;
use maud::{Markup, html};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Deserialize)]
struct Leases {
    leases: Vec<LeaseView>,
    waiting: Vec<WaitView>,
}

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let (members, voters, leases, budgets, users, notes) = tokio::join!(
        list::<MemberView>(&v.api, "/v1/members?consistency=stale"),
        v.api.get::<VotersView>("/v1/voters"),
        v.api.get::<Leases>("/v1/leases?consistency=stale"),
        list::<BudgetView>(&v.api, "/v1/budgets?consistency=stale"),
        list::<UserView>(&v.api, "/v1/users?consistency=stale"),
        list::<Note>(&v.api, "/v1/notes?consistency=stale"),
    );
    let members = members.map(|mut all| {
        all.retain(|member| !member.removed);
        all.sort_by_key(|member| member.state == MemberState::Alive);
        all
    });
    let body = html! {
        h1 { "Cluster" }
        div.figures {
            @if let Ok(voters) = &voters { (leader(voters)) }
            @if let Ok(members) = &members { (membership(members)) }
        }
        (section("Voters", &or_problem(&voters, voter_table)))
        (section("Members", &or_problem(&members, |members| member_table(v, members))))
        (section("Leases", &or_problem(&leases, lease_table)))
        (section("Budgets", &or_problem(&budgets, |budgets| budget_table(budgets))))
        (section("Users", &or_problem(&users, |users| user_table(v, users))))
        (section("Problem notes", &or_problem(&notes, |notes| note_list(v, notes))))
    };
    Ok(Page::live("Cluster", body))
}

fn leader(group: &VotersView) -> Markup {
    let leader = group.voters.iter().find(|v| Some(v.node) == group.leader);
    let name = match leader.and_then(|voter| voter.host.as_ref()) {
        Some(host) => cell(host),
        None => badge(Tone::Bad, "No leader"),
    };
    let voters = group.voters.iter().filter(|v| v.seat != Seat::Learner);
    let voters = many(voters.count() as u64, "voter", "voters");
    let remark = format!(
        "term {}; {} of {voters} form a quorum",
        group.term, group.quorum
    );
    figure("Leader", name, remark)
}

fn membership(members: &[MemberView]) -> Markup {
    let alive = members.iter().filter(|m| m.state == MemberState::Alive);
    let mut versions: BTreeMap<&str, u64> = BTreeMap::new();
    for member in members {
        *versions
            .entry(member.version.as_deref().unwrap_or("unknown"))
            .or_default() += 1;
    }
    let counts = versions
        .iter()
        .map(|(version, n)| format!("{version} on {}", many(*n, "host", "hosts")));
    let value = match Vec::from_iter(versions.keys())[..] {
        [only] => only,
        _ => "Mixed",
    };
    html! {
        (figure("Members alive", format!("{} of {}", alive.count(), members.len()), "according to gossip"))
        (figure("Version", value, Vec::from_iter(counts).join(", ")))
    }
}

fn voter_table(group: &VotersView) -> Markup {
    let rows = group.voters.iter().map(|voter| {
        let contact = voter
            .silent_ms
            .map(|ms| format!("{} ago", span(Duration::from_millis(ms))));
        [
            voter
                .host
                .as_ref()
                .map_or_else(|| cell(voter.node.short()), host_link),
            cell(voter.seat),
            maybe(voter.zone.as_ref()),
            maybe(voter.lag.map(|lag| many(lag, "entry", "entries"))),
            maybe(contact),
        ]
    });
    html! {
        (view::table(["Host", "Raft role", "Zone", "Lag", "Last contact"], rows))
        @if let Some(plan) = &group.plan { p.muted { "Next change: " (plan) } }
    }
}

fn member_table(v: &Visit, members: &[MemberView]) -> Markup {
    let rows = forms::page_of(&v.params, members).map(|member| {
        [
            host_link(&member.host),
            match member.state {
                MemberState::Alive => badge(Tone::Good, "Alive"),
                _ if member.stopped => badge(Tone::Neutral, "Stopped"),
                MemberState::Suspect => badge(Tone::Warn, "Suspect"),
                MemberState::Down => badge(Tone::Bad, "Down"),
                MemberState::Unknown => badge(Tone::Neutral, "Unknown"),
            },
            maybe(member.version.as_ref()),
            maybe(member.zone.as_ref()),
            maybe(member.addr.as_ref()),
            html! { code { (member.node.short()) } },
        ]
    });
    html! {
        (view::table(["Host", "State", "Version", "Zone", "Address", "Node"], rows))
        (forms::pager("/ui/cluster", &v.params, members.len()))
    }
}

fn lease_table(all: &Leases) -> Markup {
    if all.leases.is_empty() && all.waiting.is_empty() {
        return view::empty("No lease is held, so no playbook is running.");
    }
    let held = all.leases.iter().map(|lease| {
        let state = match lease.live {
            true => badge(Tone::Info, "Held"),
            false => badge(Tone::Warn, "Expired"),
        };
        [
            cell(&lease.scope),
            state,
            view::playbook_link(&lease.playbook),
            cell(lease.fence.0),
        ]
    });
    let queued = all.waiting.iter().map(|wait| {
        let state = html! { (badge(Tone::Neutral, "Queued")) " for " (wait.waits_for) };
        [cell(&wait.scope), state, html! {}, html! {}]
    });
    view::table(
        ["Scope", "State", "Playbook", "Fencing token"],
        held.chain(queued),
    )
}

fn budget_table(budgets: &[BudgetView]) -> Markup {
    if budgets.is_empty() {
        return view::empty(
            "No budget limits concurrent or hourly runs. Add one with `hale budget set`.",
        );
    }
    let rows = budgets.iter().map(|budget| {
        let usage = format!("{} of {}", budget.used, budget.allowed);
        [
            cell(&budget.name),
            cell(budget.service.as_ref().map_or("All", |name| name.as_str())),
            cell(budget.limit),
            badge(Tone::Warn.unless(budget.used < budget.allowed), &usage),
        ]
    });
    view::table(["Budget", "Service", "Limit", "Used"], rows)
}

fn user_table(v: &Visit, users: &[UserView]) -> Markup {
    if users.is_empty() {
        return view::empty(
            "There are no users yet. Add one with `hale user add NAME --role viewer`.",
        );
    }
    let rows = users.iter().map(|UserView { identity: user, .. }| {
        let expires = user
            .expires_at
            .map_or_else(|| cell("never"), |at| relative(at, v.now));
        [
            cell(&user.name),
            cell(user.role),
            cell(&user.scope),
            cell(user.method.as_str()),
            expires,
        ]
    });
    view::table(["User", "Role", "Scope", "Login", "Expires"], rows)
}

fn note_list(v: &Visit, notes: &[Note]) -> Markup {
    if notes.is_empty() {
        return view::empty(
            "No problem notes. Hale opens one, and stops fixing the fault unattended, when an incident keeps recurring.",
        );
    }
    html! {
        ul.rows {
            @for note in notes.iter().take(forms::PAGE_SIZE) {
                li id=(note.incident) {
                    p.title { (view::incident_link(&note.incident, note.title.clone())) }
                    p.meta {
                        (badge(Tone::Warn.unless(note.closed.is_some()), if note.closed.is_some() { "Closed" } else { "Open" }))
                        (host_link(&note.host)) span { (note.times) " times in 30 days" } (relative(note.at, v.now))
                    }
                    @if let Some(closed) = &note.closed {
                        p { "Root cause, by " (closed.by) ": " (closed.cause) }
                    } @else if v.may("close_note") {
                        form.inline method="post" action={ "/ui/notes/" (note.incident) "/close" } {
                            (v.form_fields())
                            label.wide { "Root cause" input name="cause" required maxlength="500"; }
                            div.actions { button { "Close note" } }
                        }
                    }
                }
            }
        }
    }
}
