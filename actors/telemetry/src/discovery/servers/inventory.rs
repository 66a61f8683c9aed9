//! Remembers the discovered servers, so that one that is down is still watched, and forgets those
//! that were removed.

use super::Server;
use crate::discovery::scan::{is_enabled, is_masked};
use hale_model::{Timestamp, products};
use serde::{Deserialize, Serialize};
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

    /// Forgets the servers that were uninstalled, disabled or masked, or are gone for `delay`.
    pub fn forget_removed(&mut self, delay: Duration, now: Timestamp) {
        self.servers.retain(|known| {
            let is_over = |since| now.since(since) >= delay || is_removed(&known.server);
            !known.missing_since.is_some_and(is_over)
        });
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
    let is_off = |unit: &str| is_masked(unit) || server.is_enabled && !is_enabled(unit);
    is_uninstalled || server.unit.as_deref().is_some_and(is_off)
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
