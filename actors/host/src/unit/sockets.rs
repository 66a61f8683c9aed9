//! Socket units (systemd.socket(5)). A socket and the service that it starts are one service.

use crate::{Properties, ReadError, systemd};
use hale_model::sync::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// The properties that [`Socket::of`] reads.
pub const PROPERTIES: &str = "Id,ActiveState,Result,UnitFileState,Triggers,Accept,Listen";
/// How long it is remembered whether a service starts on demand.
const MAX_AGE: Duration = Duration::from_secs(600);

/// A socket unit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Socket {
    /// The full name, such as `shop.socket`.
    pub name: String,
    /// The service that it starts. With `Accept=yes`, each connection has an instance instead.
    pub service: Option<String>,
    /// Whether systemd listens on it.
    pub is_listening: bool,
    /// Whether it is started at boot.
    pub is_enabled: bool,
    /// Its `Result` if it has failed, such as `trigger-limit-hit`.
    pub failure: Option<String>,
    /// Its TCP addresses.
    pub addresses: BTreeSet<SocketAddr>,
    /// The paths of its stream sockets.
    pub paths: BTreeSet<PathBuf>,
}

impl Socket {
    /// Converts the [`PROPERTIES`] of a socket unit.
    pub fn of(shown: &Properties) -> Self {
        let streams = || {
            let all = shown.all("Listen");
            all.filter_map(|listen| listen.strip_suffix(" (Stream)"))
        };
        let paths = streams().filter(|address| address.starts_with('/'));
        let service = shown.list("Triggers").next();
        let service = service.filter(|_| shown.get("Accept") != "yes");
        let is_failed = shown.get("ActiveState") == "failed";
        Self {
            name: shown.id().to_owned(),
            service: service.map(str::to_owned),
            is_listening: shown.get("ActiveState") == "active",
            is_enabled: shown.get("UnitFileState") == "enabled",
            failure: is_failed.then(|| shown.get("Result").to_owned()),
            addresses: streams().filter_map(|text| text.parse().ok()).collect(),
            paths: paths.map(PathBuf::from).collect(),
        }
    }

    /// Returns the unit that stands for it and its service.
    pub fn unit(&self) -> &str {
        self.service.as_deref().unwrap_or(&self.name)
    }
}

/// Returns whether a unit's name is that of a socket.
pub fn is_socket(unit: &str) -> bool {
    unit.rsplit('.').next() == Some("socket")
}

/// Returns the sockets that start a unit, from its property `TriggeredBy`.
pub fn names(unit: &Properties) -> Vec<&str> {
    let triggers = unit.list("TriggeredBy");
    triggers.filter(|name| is_socket(name)).collect()
}

/// Returns the host's sockets that listen or have failed. This blocks.
pub fn all() -> Result<Vec<Socket>, ReadError> {
    let shown = systemd::show_blocking(&["*.socket".to_owned()], PROPERTIES)?;
    Ok(shown.iter().map(Socket::of).collect())
}

/// Returns the service that a socket starts, or `None` for any other unit. This blocks.
pub fn service_of(unit: &str) -> Option<String> {
    (is_socket(unit) && systemd::is_booted()).then_some(())?;
    let shown = systemd::show_blocking(&[unit.to_owned()], PROPERTIES).ok()?;
    Socket::of(shown.first()?).service
}

/// Returns whether only a socket starts a service, which may therefore exit when it has no clients.
pub async fn is_on_demand(unit: &str) -> bool {
    static KNOWN: Mutex<BTreeMap<String, (Instant, bool)>> = Mutex::new(BTreeMap::new());
    let known = lock(&KNOWN).get(unit).copied();
    if let Some((_, known)) = known.filter(|(at, _)| at.elapsed() < MAX_AGE) {
        return known;
    }

    let shown = crate::tool::show(&[unit], "TriggeredBy,UnitFileState").await;
    let is_it =
        |unit: &Properties| !names(unit).is_empty() && unit.get("UnitFileState") != "enabled";
    let found = shown.is_ok_and(|all| all.iter().any(is_it));
    let mut all = lock(&KNOWN);
    all.retain(|_, (at, _)| at.elapsed() < MAX_AGE);
    all.insert(unit.to_owned(), (Instant::now(), found));
    found
}

/// Returns the socket and the number of the connection, if a unit is named like an instance of a
/// socket with `Accept=yes`: `echo@7-127.0.0.1:7000-127.0.0.1:40312.service`.
pub fn connection_of(unit: &str) -> Option<(String, u64)> {
    let (stem, instance) = unit.strip_suffix(".service")?.split_once('@')?;
    let (number, _) = instance.split_once('-')?;
    Some((format!("{stem}.socket"), number.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_stands_for_its_service_unless_each_connection_has_an_instance() {
        let shown = "Id=front.socket\nActiveState=failed\nResult=trigger-limit-hit\n\
            Triggers=shop.service\nListen=[::]:81 (Stream)\nListen=/run/shop.sock (Stream)\n\
            Listen=@shop (Stream)\nListen=/run/shop.fifo (FIFO)\n";
        let socket = Socket::of(&Properties::parse(shown));
        assert_eq!(socket.unit(), "shop.service");
        assert_eq!(socket.failure.as_deref(), Some("trigger-limit-hit"));
        let addresses = format!("{:?} {:?}", socket.addresses, socket.paths);
        assert_eq!(addresses, r#"{[::]:81} {"/run/shop.sock"}"#);

        let accepting = Socket::of(&Properties::parse(&format!("{shown}Accept=yes")));
        assert_eq!(accepting.unit(), "front.socket");
    }

    #[test]
    fn only_a_numbered_instance_may_be_a_connection() {
        let found = connection_of("echo@7-127.0.0.1:7000-127.0.0.1:40312.service");
        assert_eq!(found, Some(("echo.socket".into(), 7)));
        for other in ["echo.service", "echo@7.service", "db@a-main.service"] {
            assert_eq!(connection_of(other), None, "{other}");
        }
    }
}
