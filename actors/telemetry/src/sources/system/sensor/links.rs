//! Detects interfaces that were set down while in use, and the routes that were lost with them.
//!
//! A permanent shutdown, as by `ifdown`, also removes the address; `ip link set down` keeps it. The
//! kernel removes a link's gateway routes, and does not restore them when the link comes back.

use crate::sensors::{Found, event, program};
use hale_host::proc::links::{self, LinkState, RouteEntry};
use hale_model::{EventKind, Harm, Level, Sample, SeriesKey, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

/// A link counts as in use after it was up for this many polls.
const MIN_UP_POLLS: u32 = 3;
/// Reconfiguring a link sets it down briefly.
const MAX_DOWN_POLLS: u32 = 2;
/// The number of polls between 2 checks of a down link's address.
const ADDRESS_POLLS: u32 = 10;
const TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of routes tracked per link.
const MAX_ROUTES: usize = 32;
/// The maximum number of series for missing routes, which is as many as a playbook receives.
const MAX_MISSED: usize = 20;
/// A missing route is forgotten after this many polls.
const MAX_MISSING_POLLS: u32 = 600;

#[derive(Debug, Default)]
pub(super) struct Links {
    by_name: BTreeMap<String, Link>,
    /// The routes that were ever reported as missing. Their series drop to 0 when they return.
    reported: BTreeSet<SeriesKey>,
}

/// The observed history of a link.
#[derive(Debug, Default, Clone)]
struct Link {
    ups: u32,
    downs: u32,
    routes: BTreeSet<Route>,
    has_address: bool,
    /// The number of carrier changes.
    changes: u64,
    /// The routes that did not return with the link, and the number of polls since.
    lost: BTreeMap<Route, u32>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    destination: String,
    /// `None` for a directly connected network.
    gateway: Option<Ipv4Addr>,
}

impl Links {
    pub(super) async fn read(&mut self, at: Timestamp) -> Found {
        let states = links::states().unwrap_or_default();
        let down = self.follow(&states, &links::routes().unwrap_or_default());
        for name in &down {
            if let Some(link) = self.by_name.get_mut(name)
                && link.downs % ADDRESS_POLLS == MAX_DOWN_POLLS
            {
                link.has_address = has_address(name).await;
            }
        }
        self.report(at, &down)
    }

    /// Records a poll, and returns the links that are down after being in use.
    fn follow(&mut self, seen: &BTreeMap<String, LinkState>, routes: &[RouteEntry]) -> Vec<String> {
        self.by_name.retain(|name, _| seen.contains_key(name));
        let reached: BTreeSet<String> = routes.iter().map(|r| Route::of(r).destination).collect();
        let mut down = vec![];
        for (name, seen) in seen {
            let link = self.by_name.entry(name.clone()).or_default();
            if seen.is_up {
                link.update_lost(seen.changes, &reached);
                let own = routes.iter().filter(|route| route.iface == *name);
                link.routes = own.take(MAX_ROUTES).map(Route::of).collect();
                (link.ups, link.downs) = (link.ups.saturating_add(1), 0);
                continue;
            }
            link.downs = link.downs.saturating_add(1);
            let was_in_use = link.ups >= MIN_UP_POLLS && (name == "lo" || !link.routes.is_empty());
            if was_in_use {
                down.push(name.clone());
            }
        }
        down
    }

    fn report(&mut self, at: Timestamp, down: &[String]) -> Found {
        let mut found = Found {
            samples: self.missed(),
            ..Found::default()
        };
        for (name, link) in down.iter().filter_map(|n| self.by_name.get_key_value(n)) {
            // The kernel removed these routes with the link.
            for route in &link.routes {
                let series = route.series("system.network_route_lost", name);
                let sample = Sample::gauge(series, 1.0);
                found.samples.push(sample.harm(Harm::Neither));
            }
            found.is_unconfirmed |= link.downs < MAX_DOWN_POLLS;
            if link.downs < MAX_DOWN_POLLS || !link.has_address {
                continue;
            }
            let message = format!(
                "network interface {name} is down: it was set down, has its address still, and nobody sets it \
                 up again"
            );
            let (kind, origin) = (EventKind::LinkDown, format!("network {name}"));
            let event = event(at, kind, None, Level::Critical, &message, &origin);
            found.events.push(event.with("interface", name.as_str()));
        }
        found
    }

    /// Returns 1 for each missing route, and 0 for each that was missing earlier.
    fn missed(&mut self) -> Vec<Sample> {
        let up = self.by_name.iter().filter(|(_, link)| link.downs == 0);
        let routes = up.flat_map(|(name, link)| link.lost.keys().map(move |route| (name, route)));
        let missed = routes.map(|(name, route)| route.series("system.network_route_missed", name));
        let missed: BTreeSet<SeriesKey> = missed.collect();
        let capacity = MAX_MISSED.saturating_sub(self.reported.len());
        let new: Vec<_> = missed
            .difference(&self.reported)
            .take(capacity)
            .cloned()
            .collect();
        self.reported.extend(new);
        let sample = |series: &SeriesKey| {
            let value = f64::from(u8::from(missed.contains(series)));
            Sample::gauge(series.clone(), value).harm(Harm::Neither)
        };
        self.reported.iter().map(sample).collect()
    }
}

impl Link {
    /// Updates the lost routes of a link that is up. A route is lost if its destination became
    /// unreachable during a flap. One that disappears from a stable link was removed on purpose.
    fn update_lost(&mut self, changes: u64, reached: &BTreeSet<String>) {
        let has_flapped = std::mem::replace(&mut self.changes, changes) != changes;
        if self.ups >= MIN_UP_POLLS && (has_flapped || self.downs > 0) {
            let capacity = MAX_ROUTES.saturating_sub(self.lost.len());
            let previous = self.routes.iter().filter(|route| route.gateway.is_some());
            self.lost
                .extend(previous.take(capacity).map(|route| (route.clone(), 0)));
        }
        self.lost.retain(|route, polls| {
            *polls += 1;
            *polls <= MAX_MISSING_POLLS && !reached.contains(&route.destination)
        });
    }
}

impl Route {
    fn series(&self, metric: &str, interface: &str) -> SeriesKey {
        let series = SeriesKey::new(metric).with("interface", interface);
        let series = series.with("destination", &self.destination);
        match self.gateway {
            Some(gateway) => series.with("gateway", gateway.to_string()),
            None => series,
        }
    }

    fn of(entry: &RouteEntry) -> Self {
        let bits = u32::from(entry.mask).count_ones();
        Self {
            destination: match bits {
                0 => "default".to_owned(),
                bits => format!("{}/{bits}", entry.destination),
            },
            gateway: Some(entry.gateway).filter(|gateway| !gateway.is_unspecified()),
        }
    }
}

async fn has_address(interface: &str) -> bool {
    let argv = ["ip", "-oneline", "-4", "address", "show", "dev", interface];
    let output = program::run(&argv.map(str::to_owned), TIMEOUT).await;
    output.is_ok_and(|output| output.text.contains(" inet "))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUTES: &str = "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n\
        lan0\t00000000\t0100090A\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
        lan0\t0000090A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n";

    fn poll(links: &mut Links, lan0: Option<bool>, has_routes: bool) -> Vec<String> {
        let routes = links::parse_routes(ROUTES.as_bytes()).unwrap();
        let states = lan0
            .map(|is_up| ("lan0".to_owned(), LinkState { is_up, changes: 0 }))
            .into_iter()
            .collect();
        links.follow(&states, if has_routes { &routes } else { &[] })
    }

    #[test]
    fn a_used_link_that_is_set_down_is_reported_with_its_routes() {
        let mut links = Links::default();
        for _ in 0..MIN_UP_POLLS {
            assert!(poll(&mut links, Some(true), true).is_empty());
        }
        let mut report = |has_address| {
            let down = poll(&mut links, Some(false), false);
            if let Some(link) = links.by_name.get_mut("lan0") {
                link.has_address = has_address;
            }
            links.report(Timestamp::from_secs(1), &down)
        };
        assert!(report(true).events.is_empty(), "it may come up at once");
        assert!(report(false).events.is_empty(), "its address is gone too");
        let reported = report(true);
        assert_eq!((reported.events.len(), reported.samples.len()), (1, 2));
        assert_eq!(reported.events[0].check_against_kind(), Ok(()));
        let lost = format!("{:?}", reported.samples);
        assert!(
            lost.contains("default") && lost.contains("10.9.0.1"),
            "{lost}"
        );
        assert!(poll(&mut links, Some(true), true).is_empty());
        assert!(
            links
                .report(Timestamp::from_secs(2), &[])
                .samples
                .is_empty()
        );
    }

    #[test]
    fn a_route_removed_by_a_flap_is_lost_until_it_returns() {
        let routes = links::parse_routes(ROUTES.as_bytes()).unwrap();
        let (all, on_link) = (&routes[..], &routes[1..]);
        let lost_after = |polls: &[(u64, &[RouteEntry])]| {
            let mut links = Links::default();
            for (changes, routes) in [(2, all); MIN_UP_POLLS as usize].iter().chain(polls) {
                let (is_up, changes) = (true, *changes);
                links.follow(
                    &[("lan0".into(), LinkState { is_up, changes })].into(),
                    routes,
                );
                links.missed();
            }
            links.missed().iter().filter(|s| s.value > 0.0).count()
        };
        assert_eq!(lost_after(&[(4, on_link), (4, on_link)]), 1);
        assert_eq!(lost_after(&[(4, on_link), (4, all)]), 0);
        assert_eq!(lost_after(&[(2, on_link), (4, on_link)]), 0, "on purpose");
        assert_eq!(
            lost_after(&[(4, on_link); MAX_MISSING_POLLS as usize + 1]),
            0
        );
    }

    #[test]
    fn an_unused_or_removed_link_is_not_reported() {
        let mut links = Links::default();
        for is_up in [false, true, true, true, false, false, false] {
            assert!(
                poll(&mut links, Some(is_up), false).is_empty(),
                "it never had a route"
            );
        }
        for is_up in [Some(true), Some(true), None, Some(false), Some(false)] {
            assert!(poll(&mut links, is_up, true).is_empty(), "it was recreated");
        }
    }

    #[tokio::test]
    async fn this_host_has_all_its_links() {
        let mut links = Links::default();
        for _ in 0..5 {
            assert!(links.read(Timestamp::from_secs(1)).await.events.is_empty());
        }
    }
}
