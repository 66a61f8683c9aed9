//! `facts.port`: the TCP port on which the service should listen.

use super::{Facts, Read};
use hale_host::proc::{self, net};
use hale_host::{Optional, ReadError, blocking};
use hale_services::health::configured;
use serde::Serialize;
use std::net::IpAddr;
use std::time::Duration;

const BACKLOG_SAMPLES: u32 = 4;
const BACKLOG_INTERVAL: Duration = Duration::from_millis(250);

/// The service's `port`, or else the port of its health check. It is absent unless that is on this host.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Port {
    /// The port number.
    pub number: u16,
    /// Whether any process listens on it.
    pub is_listening: bool,
    /// The connections that the listener has not accepted yet.
    pub backlog: u64,
    /// Whether the listener is one of the service's processes.
    pub is_own: bool,
    /// The listening process. Only root sees those of other users.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holder: Option<Holder>,
    /// The addresses on which it is open. Servers can share a port on different addresses.
    #[serde(skip)]
    pub(super) addresses: Vec<IpAddr>,
}

/// A process that listens on a port.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Holder {
    /// Its process ID.
    pub pid: i32,
    /// The name of its program.
    pub name: String,
    /// The service unit that it belongs to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
}

/// Returns the oldest process that has one of the sockets open.
fn oldest_holder(sockets: &[net::TcpSocket]) -> Read<proc::Process> {
    let holders = proc::existing(&net::holders(sockets)?)?.into_iter();
    Ok(holders.min_by_key(|p| (p.started_ticks, p.pid)))
}

pub(super) async fn read(facts: &Facts) -> Read<Port> {
    let Some(number) = configured::port(facts.target()).await else {
        return Ok(None);
    };
    let own = facts.service().await?.map(|service| service.pids.clone());
    blocking(move || Port::of(number, &own.unwrap_or_default()).map(Some)).await?
}

fn backlog(listeners: &[net::TcpSocket]) -> u64 {
    listeners.iter().map(|s| u64::from(s.rx_queue)).sum()
}

impl Port {
    /// Lowers `backlog` to its minimum over a second. A listener that accepts connections also
    /// has a backlog for a moment.
    pub(super) async fn confirm_backlog(&mut self) {
        for _ in 0..BACKLOG_SAMPLES {
            if self.backlog == 0 {
                return;
            }
            tokio::time::sleep(BACKLOG_INTERVAL).await;
            let number = self.number;
            if let Ok(Ok(sockets)) = blocking(move || net::listeners_on(number)).await {
                self.backlog = self.backlog.min(backlog(&sockets));
            }
        }
    }

    /// Returns whether the listener receives the connections to a host, which defaults to loopback.
    pub(super) fn covers(&self, host: Option<&str>) -> bool {
        let wanted = host.and_then(|host| hale_host::address::bare(host).parse().ok());
        let wanted = wanted.unwrap_or(IpAddr::from([127, 0, 0, 1]));
        let covers = |ip: &IpAddr| *ip == wanted || ip.is_unspecified() || wanted.is_unspecified();
        self.addresses.iter().any(covers)
    }

    pub(super) fn of(number: u16, own_pids: &[i32]) -> Result<Self, ReadError> {
        let sockets = net::listeners_on(number)?;
        let mut own = None;
        for pid in own_pids {
            if own.is_none() && net::is_holder(*pid, &sockets)? {
                own = proc::of(*pid).stat().optional()?;
            }
        }
        let is_own = own.is_some();
        let holder = if is_own {
            own
        } else {
            oldest_holder(&sockets)?
        };
        let addresses = sockets.iter().map(|s| s.local_address.ip().to_canonical());
        Ok(Self {
            number,
            is_listening: !sockets.is_empty(),
            backlog: backlog(&sockets),
            addresses: addresses.collect(),
            is_own,
            holder: holder.map(|process| Holder {
                pid: process.pid,
                unit: hale_host::belonging::unit_of(process.pid),
                name: process.name,
            }),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[tokio::test]
    async fn only_a_backlog_that_lasts_is_confirmed() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let _waiting = TcpStream::connect(address).unwrap();
        let mut port = Port::of(address.port(), &[]).unwrap();
        port.confirm_backlog().await;
        assert_eq!(port.backlog, 1);
        let _accepted = listener.accept().unwrap();
        port.confirm_backlog().await;
        assert_eq!(port.backlog, 0);
    }

    #[test]
    fn a_listener_has_a_holder_and_a_backlog() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let _waiting = TcpStream::connect(address).unwrap();
        let own = std::process::id() as i32;
        let port = Port::of(address.port(), &[own]).unwrap();
        assert_eq!(
            (port.is_listening, port.backlog, port.is_own),
            (true, 1, true)
        );
        assert!(port.covers(None) && !port.covers(Some("127.0.0.9")));
        let port = Port::of(address.port(), &[]).unwrap();
        assert_eq!((port.is_own, port.holder.unwrap().pid), (false, own));
    }
}
