//! Remembers the discovered servers, so that one that is down is still watched, and forgets those
//! that were removed.

use super::Server;
use crate::discovery::applications::{Application, followed, has_clients};
use crate::discovery::scan::{is_enabled, is_masked};
use hale_model::{Timestamp, products};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

/// The maximum number of discovered servers.
const MAX_SERVERS: usize = 16;

/// A discovered server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known {
    /// The name of its service, which does not change.
    pub name: String,
    /// The server when it was last seen.
    pub server: Server,
    /// Since when its process is gone.
    pub missing_since: Option<Timestamp>,
}

/// The discovered servers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// In the order of their discovery.
    pub servers: Vec<Known>,
    /// The other units and the supervised programs, in the same order.
    #[serde(default)]
    pub applications: Vec<Application>,
    /// The containers, in the same order.
    #[serde(default)]
    pub containers: Vec<crate::discovery::containers::Known>,
    /// The servers that were started by hand. Only those that are in use are watched.
    #[serde(default)]
    pub by_hand: Vec<crate::discovery::by_hand::Known>,
    /// What has not started since the last reboot.
    #[serde(default)]
    pub reboot: crate::discovery::reboot::Reboot,
}

impl Inventory {
    /// Updates the known servers from those that run, and adds the new ones. A new server gets a
    /// name that is not in `taken`.
    pub fn update(&mut self, mut running: Vec<Server>, taken: &[String], now: Timestamp) {
        self.servers.retain(|known| !taken.contains(&known.name));
        for known in &mut self.servers {
            let same = running.extract_if(.., |server| is_same(server, &known.server));
            match same.collect::<Vec<_>>().pop() {
                Some(server) => known.refresh(server),
                None => known.missing_since = known.missing_since.or(Some(now)),
            }
        }
        // The packaged server gets the product's name.
        running.sort_by_key(|server| {
            let product = products::of_service(server.software());
            let is_default = product.zip(server.port());
            let is_default =
                is_default.is_some_and(|(product, port)| product.has_default_port(port));
            (!is_default, server.unit.is_none(), server.port())
        });
        for server in running {
            let is_known = self.servers.iter().any(|k| is_same(&k.server, &server));
            if !is_known && self.servers.len() < MAX_SERVERS {
                self.servers.push(Known {
                    name: self.free_name(&server, taken),
                    server,
                    missing_since: None,
                });
            }
        }
    }

    /// Updates and adds the applications that were `seen`, and notes those that are down.
    pub fn update_applications(
        &mut self,
        seen: Vec<Application>,
        is_present: impl Fn(&str) -> bool,
        now: Timestamp,
    ) {
        for seen in seen {
            if let Some(known) = self.applications.iter_mut().find(|a| a.unit == seen.unit) {
                known.refresh(seen, has_clients);
            } else if self
                .applications
                .iter()
                .all(|known| known.name() != seen.name())
            {
                let mut new = Application::default();
                new.refresh(seen, has_clients);
                self.applications.push(new);
            }
        }
        self.applications.retain_mut(|application| {
            let since = application.missing_since.unwrap_or(now);
            application.missing_since = (!is_present(&application.unit)).then_some(since);
            if application.missing_since.is_none() {
                application.present_since.get_or_insert(now);
            } else if !self.reboot.concerns(application.name()) {
                application.present_since = None;
            }
            !self.servers.iter().any(|known| {
                known.name == application.name()
                    || known.server.unit.as_ref() == Some(&application.unit)
            })
        });
    }

    /// Returns the names of all services.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let servers = self.servers.iter().map(|known| known.name.as_str());
        let containers = self.containers.iter().map(|known| known.service.as_str());
        let applications = self.applications.iter().map(Application::name);
        let by_hand = self.watched_by_hand().map(|known| known.name.as_str());
        servers.chain(applications).chain(containers).chain(by_hand)
    }

    /// Returns the servers that were started by hand, and are services.
    pub fn watched_by_hand(&self) -> impl Iterator<Item = &crate::discovery::by_hand::Known> {
        let all = self.by_hand.iter();
        all.filter(|known| known.is_watched || self.reboot.misses(&known.name))
    }

    /// Returns the services that were forgotten since an earlier scan, other than those that had been
    /// down for `delay`. A server that was started by hand cannot be disabled, so it is never retired.
    pub fn retired_since(
        &self,
        before: &Self,
        delay: Duration,
        now: Timestamp,
    ) -> BTreeSet<String> {
        let is_retired = |(name, down_since): &(&str, Option<Timestamp>)| {
            self.names().all(|known| known != *name)
                && before.by_hand.iter().all(|known| known.name != *name)
                && down_since.is_none_or(|since| now.since(since) < delay)
        };
        let retired = before.states().filter(is_retired);
        retired.map(|(name, _)| name.to_owned()).collect()
    }

    /// Forgets the servers that were uninstalled, disabled or masked, or are gone for `delay`.
    pub fn forget_removed(&mut self, delay: Duration, now: Timestamp) {
        self.servers.retain(|known| {
            let is_over = |since| now.since(since) >= delay || is_removed(&known.server);
            !known.missing_since.is_some_and(is_over)
        });
        // An application's missing program is a bad release, not a removal.
        self.applications.retain(|known| {
            let is_removed = || {
                known.program.is_none()
                    && (hale_host::path::is_absent(&known.unit_file)
                        || is_masked(&known.unit)
                        || known.is_enabled && !known.units().any(|unit| is_enabled(unit)))
            };
            let is_over = |since| now.since(since) >= delay || is_removed();
            !known.missing_since.is_some_and(is_over)
        });
    }

    /// Forgets these services, unless they run.
    pub fn forget_stopped(&mut self, names: &BTreeSet<String>) {
        let stays = |name: &str, since: Option<Timestamp>| since.is_none() || !names.contains(name);
        self.servers
            .retain(|one| stays(&one.name, one.missing_since));
        self.applications
            .retain(|one| stays(one.name(), one.missing_since));
        self.containers
            .retain(|one| stays(&one.service, one.missing_since));
    }

    fn free_name(&self, server: &Server, taken: &[String]) -> String {
        let software = server.software();
        let numbers = server.port().map(u32::from).into_iter().chain(2..);
        let numbered = numbers.map(|number| format!("{software}-{number}"));
        let is_free = |name: &String| {
            !taken.contains(name) && self.servers.iter().all(|known| known.name != *name)
        };
        let mut names = [software.to_owned()].into_iter().chain(numbered);
        names.find(is_free).unwrap_or_default()
    }
}

impl Known {
    fn refresh(&mut self, mut server: Server) {
        // A server that hangs, or whose log is being rotated, does not show its log.
        if server.logs.is_empty() && server.pid == self.server.pid {
            server.logs = std::mem::take(&mut self.server.logs);
        }
        // The clients of a database may all use its Unix socket, and leave no trace on a port.
        let is_lost = |known: &SocketAddr| {
            server.sockets.is_empty() && server.listens.iter().all(|own| own.port() != known.port())
        };
        if self.server.address().as_ref().is_some_and(is_lost)
            && followed(&self.server.listens, &server.listens, has_clients).is_none()
        {
            server.listens = std::mem::take(&mut self.server.listens);
        }
        server.program = server.program.or(self.server.program.take());
        server.is_enabled |= self.server.is_enabled && server.unit == self.server.unit;
        // A server that was started by hand in place of its unit still belongs to that unit.
        server.unit = server.unit.or(self.server.unit.take());
        (self.server, self.missing_since) = (server, None);
    }
}

fn is_same(a: &Server, b: &Server) -> bool {
    let shares_unit = a.unit.is_some() && a.unit == b.unit;
    let shares_address = !a.listens.is_disjoint(&b.listens) || !a.sockets.is_disjoint(&b.sockets);
    let has_none = |s: &Server| s.listens.is_empty() && s.sockets.is_empty() && s.unit.is_none();
    let is_alike = shares_unit || shares_address || has_none(a) && has_none(b);
    a.kind == b.kind && (a.pid == b.pid || is_alike)
}

fn is_removed(server: &Server) -> bool {
    let is_uninstalled = server
        .program
        .as_ref()
        .is_some_and(hale_host::path::is_absent);
    is_uninstalled
        || server
            .unit
            .iter()
            .any(|unit| is_off(unit, server.is_enabled))
}

fn is_off(unit: &str, was_enabled: bool) -> bool {
    is_masked(unit) || was_enabled && !is_enabled(unit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::discovery::servers::Kind;

    const HOUR: Duration = Duration::from_secs(3600);

    fn redis(pid: i32, port: u16) -> Server {
        Server {
            kind: Kind::Redis,
            pid,
            process: "redis-server".into(),
            program: Some("/bin/sh".into()),
            account: "redis".into(),
            unit: None,
            is_enabled: false,
            listens: [([0, 0, 0, 0], port).into()].into(),
            sockets: [].into(),
            logs: Vec::new(),
            client: None,
        }
    }

    fn scan(inventory: &mut Inventory, running: &[Server], second: i64) -> Vec<String> {
        let now = Timestamp::from_secs(second);
        inventory.update(running.to_vec(), &["redis-7001".to_owned()], now);
        inventory.forget_removed(HOUR, now);
        inventory.servers.iter().map(|k| k.name.clone()).collect()
    }

    #[test]
    fn servers_keep_their_names_and_are_watched_for_a_while_after_they_exit() {
        let mut inventory = Inventory::default();
        let all = [redis(1, 7000), redis(2, 6379), redis(3, 7001)];
        let names = ["redis", "redis-7000", "redis-2"];
        assert_eq!(scan(&mut inventory, &all, 0), names);
        let restarted = [redis(9, 7000)];
        assert_eq!(scan(&mut inventory, &restarted, 10), names);
        assert_eq!(scan(&mut inventory, &restarted, 3609), names);
        assert_eq!(scan(&mut inventory, &restarted, 3610), ["redis-7000"]);
    }

    #[test]
    fn an_application_that_is_down_stays_known_until_its_unit_is_removed() {
        let unit_file = tempfile::NamedTempFile::new().unwrap();
        let shop = Application {
            unit: "shop.service".into(),
            unit_file: unit_file.path().into(),
            ..Application::default()
        };
        // Each scan starts from the stored inventory, as after a restart of the node.
        let mut stored = r#"{"servers": []}"#.to_owned();
        let mut is_known = |is_up: bool, second| {
            let mut inventory: Inventory = serde_json::from_str(&stored).unwrap();
            let (seen, now) = (is_up.then(|| shop.clone()), Timestamp::from_secs(second));
            inventory.update_applications(Vec::from_iter(seen), |_| is_up, now);
            inventory.forget_removed(HOUR, now);
            stored = serde_json::to_string(&inventory).unwrap();
            inventory.names().eq(["shop"])
        };
        assert!(is_known(true, 0) && is_known(false, 10) && is_known(false, 3609));
        assert!(!is_known(false, 3610));
        drop(unit_file);
        assert!(is_known(true, 4000) && !is_known(false, 4001));
    }

    #[test]
    fn a_server_is_retired_by_its_removal_but_not_by_a_long_outage() {
        for (program, second, expected) in [("/no/such/redis", 20, 1), ("/bin/sh", 3610, 0)] {
            let mut inventory = Inventory::default();
            scan(&mut inventory, &[redis(1, 6379)], 0);
            scan(&mut inventory, &[], 10);
            inventory.servers[0].server.program = Some(program.into());

            let before = inventory.clone();
            assert!(scan(&mut inventory, &[], second).is_empty());
            let retired = inventory.retired_since(&before, HOUR, Timestamp::from_secs(second));
            assert_eq!(retired.len(), expected, "{program}");
        }
    }

    #[test]
    fn an_uninstalled_or_disabled_server_is_forgotten_once_it_has_stopped() {
        let uninstalled = Server {
            program: Some("/no/such/redis-server".into()),
            ..redis(1, 6379)
        };
        let disabled = Server {
            unit: Some("no-such-unit.service".into()),
            is_enabled: true,
            ..redis(2, 7000)
        };
        let mut inventory = Inventory::default();
        assert_eq!(scan(&mut inventory, &[uninstalled, disabled], 0).len(), 2);
        assert_eq!(scan(&mut inventory, &[], 1).len(), 0);
    }
}
