//! Network interfaces that were in use and were set down. Whoever is to do without one for good takes its
//! address away as well, as `ifdown` does; `ip link set down` leaves it there. And the routes that went with
//! one: the kernel forgets those over a gateway, and does not put them back when the link is up again.

use crate::sensors::{Found, event, program};
use hale_host::proc::links::{self, LinkState, RouteEntry};
use hale_model::{EventKind, Harm, Level, Sample, SeriesKey, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

/// A link that was up for so many looks was in use.
const MIN_UP_POLLS: u32 = 3;
/// Whoever configures a link anew sets it down for a moment.
const MAX_DOWN_POLLS: u32 = 2;
/// Its address is looked for again after so many looks.
const ADDRESS_EVERY: u32 = 10;
const TIMEOUT: Duration = Duration::from_secs(2);
/// So many lost routes are told of.
const MAX_ROUTES: usize = 32;
/// So many routes that did not come back are ever told of: as many as a playbook is shown.
const MAX_MISSED: usize = 20;
/// A route that nobody has missed for so many looks is not missed.
const MISSED_FOR: u32 = 600;

/// The host's links.
#[derive(Debug, Default)]
pub(super) struct Links {
    by_name: BTreeMap<String, Link>,
    /// The routes that were ever told as missed: of those that are back that is told.
    told: BTreeSet<SeriesKey>,
}

/// A link as it was seen.
#[derive(Debug, Default, Clone)]
struct Link {
    ups: u32,
    downs: u32,
    routes: BTreeSet<Route>,
    has_address: bool,
    /// How often its carrier has come or gone.
    changes: u64,
    /// Routes that did not come back with it, and for how many looks.
    lost: BTreeMap<Route, u32>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    destination: String,
    /// None where its hosts are on the link itself.
    gateway: Option<Ipv4Addr>,
}

impl Links {
    /// Looks at the links of this host.
    pub(super) async fn read(&mut self, at: Timestamp) -> Found {
        let states = links::states().unwrap_or_default();
        let down = self.follow(&states, &links::routes().unwrap_or_default());
        for name in &down {
            if let Some(link) = self.by_name.get_mut(name)
                && link.downs % ADDRESS_EVERY == MAX_DOWN_POLLS
            {
                link.has_address = has_address(name).await;
            }
        }
        self.tell(at, &down)
    }

    /// Takes in what is seen, and says which links are down that were in use.
    fn follow(&mut self, seen: &BTreeMap<String, LinkState>, routes: &[RouteEntry]) -> Vec<String> {
        self.by_name.retain(|name, _| seen.contains_key(name));
        let reached: BTreeSet<String> = routes.iter().map(|r| Route::of(r).destination).collect();
        let mut down = vec![];
        for (name, seen) in seen {
            let link = self.by_name.entry(name.clone()).or_default();
            if seen.is_up {
                link.miss(seen.changes, &reached);
                let its = routes.iter().filter(|route| route.iface == *name);
                link.routes = its.take(MAX_ROUTES).map(Route::of).collect();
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

    fn tell(&mut self, at: Timestamp, down: &[String]) -> Found {
        let mut found = Found {
            samples: self.missed(),
            ..Found::default()
        };
        for (name, link) in down.iter().filter_map(|n| self.by_name.get_key_value(n)) {
            // The kernel has forgotten them with the link.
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

    /// 1 for each route that did not come back with its link, 0 for those that were missed before.
    fn missed(&mut self) -> Vec<Sample> {
        let up = self.by_name.iter().filter(|(_, link)| link.downs == 0);
        let routes = up.flat_map(|(name, link)| link.lost.keys().map(move |route| (name, route)));
        let missed = routes.map(|(name, route)| route.series("system.network_route_missed", name));
        let missed: BTreeSet<SeriesKey> = missed.collect();
        let room = MAX_MISSED.saturating_sub(self.told.len());
        let new: Vec<_> = missed.difference(&self.told).take(room).cloned().collect();
        self.told.extend(new);
        let sample = |series: &SeriesKey| {
            let value = f64::from(u8::from(missed.contains(series)));
            Sample::gauge(series.clone(), value).harm(Harm::Neither)
        };
        self.told.iter().map(sample).collect()
    }
}

impl Link {
    /// It is up. Where it was away since it was last seen so, what it led to and nothing leads to now is lost; a
    /// route that goes while its link stays was taken away on purpose.
    fn miss(&mut self, changes: u64, reached: &BTreeSet<String>) {
        let has_flapped = std::mem::replace(&mut self.changes, changes) != changes;
        if self.ups >= MIN_UP_POLLS && (has_flapped || self.downs > 0) {
            let room = MAX_ROUTES.saturating_sub(self.lost.len());
            let had = self.routes.iter().filter(|route| route.gateway.is_some());
            self.lost
                .extend(had.take(room).map(|route| (route.clone(), 0)));
        }
        self.lost.retain(|route, looks| {
            *looks += 1;
            *looks <= MISSED_FOR && !reached.contains(&route.destination)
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
    let said = program::run(&argv.map(str::to_owned), TIMEOUT).await;
    said.is_ok_and(|said| said.text.contains(" inet "))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUTES: &str = "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n\
        lan0\t00000000\t0100090A\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
        lan0\t0000090A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n";

    fn look(links: &mut Links, lan0: Option<bool>, has_routes: bool) -> Vec<String> {
        let routes = links::parse_routes(ROUTES.as_bytes()).unwrap();
        let states = lan0
            .map(|is_up| ("lan0".to_owned(), LinkState { is_up, changes: 0 }))
            .into_iter()
            .collect();
        links.follow(&states, if has_routes { &routes } else { &[] })
    }

    #[test]
    fn a_link_that_was_in_use_and_is_set_down_is_told_with_its_routes() {
        let mut links = Links::default();
        for _ in 0..MIN_UP_POLLS {
            assert!(look(&mut links, Some(true), true).is_empty());
        }
        let mut tell = |has_address| {
            let down = look(&mut links, Some(false), false);
            if let Some(link) = links.by_name.get_mut("lan0") {
                link.has_address = has_address;
            }
            links.tell(Timestamp::from_secs(1), &down)
        };
        assert!(tell(true).events.is_empty(), "it may come up at once");
        assert!(tell(false).events.is_empty(), "its address is gone too");
        let told = tell(true);
        assert_eq!((told.events.len(), told.samples.len()), (1, 2));
        assert_eq!(told.events[0].check_against_kind(), Ok(()));
        let lost = format!("{:?}", told.samples);
        assert!(
            lost.contains("default") && lost.contains("10.9.0.1"),
            "{lost}"
        );
        assert!(look(&mut links, Some(true), true).is_empty());
        assert!(links.tell(Timestamp::from_secs(2), &[]).samples.is_empty());
    }

    #[test]
    fn a_route_is_lost_if_it_went_with_a_flap_and_until_it_is_back() {
        let routes = links::parse_routes(ROUTES.as_bytes()).unwrap();
        let (all, on_link) = (&routes[..], &routes[1..]);
        let lost_after = |looks: &[(u64, &[RouteEntry])]| {
            let mut links = Links::default();
            for (changes, routes) in [(2, all); MIN_UP_POLLS as usize].iter().chain(looks) {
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
        assert_eq!(lost_after(&[(4, on_link); MISSED_FOR as usize + 1]), 0);
    }

    #[test]
    fn a_link_that_was_not_in_use_or_is_gone_is_missed_by_nobody() {
        let mut links = Links::default();
        for is_up in [false, true, true, true, false, false, false] {
            assert!(
                look(&mut links, Some(is_up), false).is_empty(),
                "it never had a route"
            );
        }
        for is_up in [Some(true), Some(true), None, Some(false), Some(false)] {
            assert!(look(&mut links, is_up, true).is_empty(), "it was made anew");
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
