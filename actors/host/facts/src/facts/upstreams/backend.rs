//! Decides whether a backend's outage explains the errors of a proxy. It sends no request.

use hale_host::proc::net;
use hale_host::proxy_config::{self, Upstream};
use hale_host::{Target, blocking};
use hale_services::health::Probe;
use hale_services::health::configured::Check;
use hale_snapshots::known_good::Store;
use std::collections::BTreeSet;

/// Returns whether `proxy` forwards to `backend`, while it and its other local upstreams still listen.
pub async fn is_intact_proxy_of(proxy: &Target, backend: &Target, snapshots: &Store) -> bool {
    let unit = backend.text("unit");
    let is_declared = unit.is_some() && proxy.text("upstream_unit") == unit;
    let config = super::config_path(proxy);
    if config.is_none() && !is_declared {
        return false;
    }
    let (own, behind) = (addresses(proxy, snapshots), addresses(backend, snapshots));
    let read = blocking(move || {
        let mut upstreams = config
            .map(|path| proxy_config::upstreams(&path))
            .unwrap_or_default();
        // A backend's health check may pass through the proxy.
        upstreams.retain(|upstream| !own.contains(upstream));
        let listeners = net::listeners().unwrap_or_default();
        let listens = |address: &Upstream| match address {
            Upstream::Port(port) => listeners.iter().any(|l| l.local_address.port() == *port),
            Upstream::Socket(path) => net::has_unix_listener(path) == Ok(true),
            Upstream::Remote => true,
        };
        let is_only_gap =
            !upstreams.is_disjoint(&behind) && upstreams.difference(&behind).all(listens);
        own.iter().any(listens) && (is_declared || is_only_gap)
    });
    read.await == Ok(true)
}

/// Returns where a service listens when it is healthy.
pub(crate) fn addresses(target: &Target, snapshots: &Store) -> BTreeSet<Upstream> {
    let mut all = BTreeSet::new();
    let port = target.number("port").and_then(|port| port.try_into().ok());
    all.extend(port.map(Upstream::Port));
    for probe in Check::all(target).iter().filter_map(Check::probe) {
        all.extend(probe.endpoint().map(|(_, port)| Upstream::Port(port)));
        if let Probe::Unix(path) = probe {
            all.insert(Upstream::Socket(path));
        }
    }
    let snapshot = target
        .text("name")
        .and_then(|name| snapshots.latest(&name.parse().ok()?).ok()?);
    for address in snapshot.iter().flat_map(|snapshot| &snapshot.listens) {
        let port = address
            .rsplit(':')
            .next()
            .and_then(|port| port.parse().ok());
        all.insert(port.map_or_else(|| Upstream::Socket(address.into()), Upstream::Port));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::health::tests::facts;
    use serde_json::json;
    use tokio::net::TcpSocket;

    #[tokio::test]
    async fn the_proxy_and_its_other_upstreams_must_listen() {
        let [open, backend, closed] = [(); 3].map(|()| TcpSocket::new_v4().unwrap());
        let [up, behind, down] = [&open, &backend, &closed].map(|socket| {
            socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
            socket.local_addr().unwrap().port()
        });
        let (_listener, directory) = (open.listen(1).unwrap(), tempfile::tempdir().unwrap());
        let config = directory.path().join("haproxy.cfg");
        for (own, servers, expected) in [
            (up, &[behind][..], true),
            (down, &[behind], false),
            (up, &[behind, down], false),
            (up, &[], false),
        ] {
            let lines: Vec<_> = servers
                .iter()
                .map(|port| format!("server a 127.0.0.1:{port}"))
                .collect();
            std::fs::write(&config, lines.join("\n")).unwrap();
            let proxy = facts(json!({"port": own, "proxy_config": config}));
            let backend = facts(json!({"port": behind}));
            let found =
                is_intact_proxy_of(proxy.target(), backend.target(), &Store::default()).await;
            assert_eq!(found, expected, "{own} {servers:?}");
        }
    }
}
