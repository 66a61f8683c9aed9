//! The health of hosts: badges, the grid, and the notice about hosts that did not respond.

use super::{Tone, badge, banner, host_link};
use hale_api::{FleetHost, HostHealth};
use hale_model::HostName;
use hale_model::human::many;
use hale_model::ledger::Window;
use maud::{Markup, html};

/// Each health with its name in URLs, its label, its tone and its symbol, most urgent first.
pub(crate) const HEALTHS: [(HostHealth, &str, &str, Tone, &str); 7] = [
    (HostHealth::Down, "down", "Down", Tone::Bad, "✕"),
    (HostHealth::Critical, "critical", "Critical", Tone::Bad, "!"),
    (
        HostHealth::Unresponsive,
        "unresponsive",
        "No response",
        Tone::Warn,
        "?",
    ),
    (HostHealth::Warning, "warning", "Warning", Tone::Warn, "▲"),
    (
        HostHealth::Pending,
        "pending",
        "Checking",
        Tone::Neutral,
        "…",
    ),
    (
        HostHealth::Stopped,
        "stopped",
        "Stopped",
        Tone::Neutral,
        "–",
    ),
    (HostHealth::Healthy, "healthy", "Healthy", Tone::Good, "✓"),
];
/// Above this number of hosts, the grid names only those that are not healthy.
const MAX_NAMED_TILES: usize = 36;
/// The number of hosts that a sentence names.
const MAX_NAMED: usize = 5;

pub(crate) fn name(health: HostHealth) -> &'static str {
    HEALTHS[health as usize].1
}

pub(crate) fn health_badge(health: HostHealth) -> Markup {
    let (_, _, label, tone, _) = HEALTHS[health as usize];
    badge(tone, label)
}

/// Returns whether a host's data is missing or out of date.
pub(crate) fn is_silent(health: HostHealth) -> bool {
    use HostHealth::{Down, Stopped, Unresponsive};
    matches!(health, Down | Unresponsive | Stopped)
}

/// Returns one tile per host, the most urgent first, below the count of each health.
pub(crate) fn grid(hosts: &[FleetHost], windows: &[Window]) -> Markup {
    let mut sorted = Vec::from_iter(hosts);
    sorted.sort_by_key(|host| host.health);
    let unwell = sorted.partition_point(|host| host.health < HostHealth::Pending);
    let named = if sorted.len() <= MAX_NAMED_TILES {
        sorted.len()
    } else {
        unwell
    };
    let (named, unnamed) = sorted.split_at(named.min(MAX_NAMED_TILES));
    let look = |host: &FleetHost| HEALTHS[host.health as usize];
    html! {
        p.legend {
            @for (health, name, label, tone, _) in HEALTHS {
                @let count = hosts.iter().filter(|host| host.health == health).count();
                @if count > 0 {
                    a.badge.(tone.class()) href={ "/ui/hosts?health=" (name) } {
                        (count) " " (label.to_lowercase())
                    }
                }
            }
        }
        div.tiles {
            @for host in named {
                @let (_, _, label, tone, symbol) = look(host);
                a.tile.(tone.class()) href={ "/ui/hosts/" (host.host) } {
                    strong { (host.host) }
                    span {
                        span aria-hidden="true" { (symbol) " " } (label)
                        @if windows.iter().any(|w| w.concerns(&host.host)) { " · maintenance" }
                    }
                }
            }
        }
        @if !unnamed.is_empty() {
            div.dots {
                @for host in unnamed {
                    @let (_, _, label, tone, symbol) = look(host);
                    @let label = format!("{}: {label}", host.host);
                    // The list of hosts serves the keyboard better than hundreds of tab stops.
                    a.(tone.class()) href={ "/ui/hosts/" (host.host) } title=(label) aria-label=(label) tabindex="-1" { (symbol) }
                }
            }
        }
    }
}

/// Links the first hosts and counts the rest.
pub(crate) fn host_list(hosts: &[&HostName]) -> Markup {
    html! {
        @for (n, host) in hosts.iter().take(MAX_NAMED).enumerate() {
            @if n > 0 { ", " }
            (host_link(host))
        }
        @if hosts.len() > MAX_NAMED { " and " (hosts.len() - MAX_NAMED) " more" }
    }
}

/// Renders a notice about the hosts that are missing from a page.
pub(crate) fn missing(silent: &[&HostName], pending: usize) -> Markup {
    let hosts = |count: usize| many(count as u64, "host", "hosts");
    let silent_text = html! {
        p {
            strong { (hosts(silent.len())) " did not respond: " } (host_list(silent))
            ". The incidents shown may be incomplete or out of date."
        }
    };
    let pending_text = html! { p { "Waiting for the first response of " (hosts(pending)) "." } };
    html! {
        div #missing {
            @if !silent.is_empty() { (banner(Tone::Warn, &silent_text)) }
            @if pending > 0 { (banner(Tone::Info, &pending_text)) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_the_order_and_the_names_of_the_api() {
        for (index, (health, name, ..)) in HEALTHS.into_iter().enumerate() {
            assert_eq!(health as usize, index);
            assert_eq!(serde_json::json!(health), name);
        }
    }
}
