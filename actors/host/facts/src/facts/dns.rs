//! `facts.dns`: what a DNS server on this host answers.

use super::{Facts, Read, process};
use hale_host::blocking;
use hale_host::dns::{self, Question, Status};
use hale_host::tool::{self, Tool};
use serde::Serialize;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

const PORT: u16 = 53;
const CONTROL_TIMEOUT: Duration = Duration::from_millis(1200);
/// An upstream server is down after this many consecutive timeouts.
const MIN_TIMEOUTS: u32 = 2;

/// The target as a DNS server. Absent unless one of its processes listens on TCP port 53.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Dns {
    /// The address that was queried.
    pub address: String,
    /// Whether `/etc/resolv.conf` names it and all users can read that file.
    pub is_used_by_host: bool,
    /// Whether it may ask other servers, and so have a cache. It is false only if the server says so.
    pub is_recursive: bool,
    /// Whether it responds within 1.2 s to a query that needs no other server.
    pub responds: bool,
    /// Whether its upstream servers respond. Only unbound with `unbound-control` reports this.
    pub upstream: Upstream,
    /// Its answer for the service's `dns_probe_name`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lookup: Option<Lookup>,
}

/// The state of a resolver's upstream servers.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Upstream {
    /// None of them times out.
    Up,
    /// One of them has timed out repeatedly.
    Down,
    /// The resolver does not report it.
    Unknown,
}

/// The answer for one name.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Lookup {
    /// The outcome. `not_found` includes a name without any address.
    pub status: Status,
    /// The addresses: IPv4, or else IPv6.
    pub addresses: Vec<String>,
    /// Whether `/etc/hosts` has other addresses for the name.
    pub differs_from_hosts: bool,
}

pub(super) async fn read(facts: &Facts) -> Read<Dns> {
    let pids: BTreeSet<i32> = process::pids(facts).await?.into_iter().collect();
    if pids.is_empty() {
        return Ok(None);
    }
    let mut sockets = tool::sockets().await?;
    sockets.retain(|s| s.is_listening && s.port() == Some(PORT) && s.is_of(&pids));
    let bound: Vec<IpAddr> = sockets.iter().filter_map(|s| ip_of(&s.local)).collect();
    let Some(first) = bound.first().copied() else {
        return Ok(None);
    };
    let used = blocking(move || address_in_use(&bound)).await?;
    let server = SocketAddr::new(used.unwrap_or(reachable(first)), PORT);
    let is_unbound = (sockets.iter().flat_map(|s| &s.processes)).any(|(name, _)| name == "unbound");
    let (recursion, version, upstream, lookup) = tokio::join!(
        dns::offers_recursion(server),
        dns::send(server, Question::VERSION),
        upstream(is_unbound),
        lookup(server, facts.target().text("dns_probe_name")),
    );
    Ok(Some(Dns {
        address: server.to_string(),
        is_used_by_host: used.is_some(),
        is_recursive: recursion? != Some(false),
        responds: version?.0 != Status::NoResponse,
        upstream,
        lookup: lookup?,
    }))
}

/// Parses the address of a listener in `ss`, such as `127.0.0.53%lo:53`, `[::1]:53` or `*:53`.
fn ip_of(local: &str) -> Option<IpAddr> {
    match local.rsplit_once(':')?.0.split('%').next()? {
        "*" => Some(Ipv4Addr::UNSPECIFIED.into()),
        host => host.trim_matches(['[', ']']).parse().ok(),
    }
}

fn reachable(bound: IpAddr) -> IpAddr {
    match bound {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        _ => bound,
    }
}

/// Returns the first of the host's name servers that reaches one of the listeners.
fn address_in_use(bound: &[IpAddr]) -> Option<IpAddr> {
    let path = "/etc/resolv.conf";
    if std::fs::metadata(path).is_ok_and(|m| m.permissions().mode() & 0o004 == 0) {
        return None;
    }
    let has_wildcard = bound.iter().any(IpAddr::is_unspecified);
    let is_local = |ip: &IpAddr| UdpSocket::bind((*ip, 0)).is_ok();
    let servers = name_servers(&hale_host::path::read_to_string(path).unwrap_or_default());
    servers
        .into_iter()
        .find(|ip| bound.contains(ip) || has_wildcard && is_local(ip))
}

/// Parses resolv.conf(5). Without a `nameserver`, programs query this host.
fn name_servers(text: &str) -> Vec<IpAddr> {
    let server = |line: &str| {
        line.strip_prefix("nameserver")?
            .split_whitespace()
            .next()?
            .parse()
            .ok()
    };
    let servers: Vec<IpAddr> = text.lines().filter_map(server).collect();
    match servers.is_empty() {
        true => vec![Ipv4Addr::LOCALHOST.into()],
        false => servers,
    }
}

async fn upstream(is_unbound: bool) -> Upstream {
    if !is_unbound {
        return Upstream::Unknown;
    }
    match tokio::time::timeout(CONTROL_TIMEOUT, Tool::UnboundInfra.run(&[])).await {
        Ok(Ok(output)) if output.exit == Some(0) => parse_infra(&output.stdout),
        _ => Upstream::Unknown,
    }
}

/// Parses `unbound-control dump_infra`, which counts each server's timeouts by query type.
fn parse_infra(text: &str) -> Upstream {
    let words = text.split_whitespace();
    let mut pairs = words.clone().zip(words.skip(1));
    let times_out = pairs.any(|(name, count)| {
        ["tA", "tAAAA", "tother"].contains(&name)
            && count.parse().is_ok_and(|n: u32| n >= MIN_TIMEOUTS)
    });
    if times_out {
        Upstream::Down
    } else {
        Upstream::Up
    }
}

async fn lookup(server: SocketAddr, name: Option<&str>) -> Read<Lookup> {
    let Some(name) = name else {
        return Ok(None);
    };
    let (mut status, mut addresses) = dns::send(server, Question::ipv4(name)).await?;
    if status == Status::NotFound {
        (status, addresses) = dns::send(server, Question::ipv6(name)).await?;
    }
    let hosts = blocking(|| hale_host::files::read_config("/etc/hosts")).await??;
    Ok(Some(Lookup {
        status,
        differs_from_hosts: status != Status::NoResponse && differs(&hosts, name, &addresses),
        addresses: addresses.iter().map(IpAddr::to_string).collect(),
    }))
}

/// Compares an answer with the entries of its address family in hosts(5).
fn differs(hosts: &str, name: &str, answer: &[IpAddr]) -> bool {
    let entry = |line: &str| {
        let mut words = line.split('#').next()?.split_whitespace();
        let ip: IpAddr = words.next()?.parse().ok()?;
        let is_same_family = answer.first().is_none_or(|a| a.is_ipv4() == ip.is_ipv4());
        let is_named = words.any(|word| word.eq_ignore_ascii_case(name.trim_end_matches('.')));
        (is_named && is_same_family).then_some(ip)
    };
    let mut listed: Vec<IpAddr> = hosts.lines().filter_map(entry).collect();
    listed.sort();
    listed.dedup();
    !listed.is_empty() && listed != answer
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn listeners_and_name_servers_are_parsed() {
        let queried = ["127.0.0.53%lo:53", "[::]:53", "*:53"].map(|l| reachable(ip_of(l).unwrap()));
        assert_eq!(queried, ["127.0.0.53", "::1", "127.0.0.1"].map(ip));
        let config = "# nameserver 10.0.0.1\nsearch example\nnameserver\t10.0.0.2 # office\n";
        assert_eq!(name_servers(config), [ip("10.0.0.2")]);
        assert_eq!(name_servers(""), [ip("127.0.0.1")]);
    }

    #[test]
    fn repeated_timeouts_mean_that_an_upstream_is_down() {
        let up = "127.0.0.9 . ttl 897 ping 0 var 42 rtt 168 rto 168 tA 0 tAAAA 0 tother 0 ednsknown 1 \
                  edns 0 delay 0 lame dnssec 0 rec 0 A 0 other 0\n";
        let down = "127.0.0.8 b. ttl 897 ping 0 var 94 rtt 376 rto 1504 tA 2 tAAAA 0 tother 0 \
                    ednsknown 0 edns 0 delay 0 lame dnssec 0 rec 0 A 0 other 0\n";
        assert_eq!(parse_infra(up), Upstream::Up);
        assert_eq!(parse_infra(&[up, down].concat()), Upstream::Down);
    }

    #[test]
    fn an_answer_is_compared_with_the_hosts_file() {
        let hosts = "10.0.0.6 db DB.example # web\nfd00::6 db.example\n";
        assert!(!differs(hosts, "db.example.", &[ip("10.0.0.6")]));
        assert!(differs(hosts, "db.example", &[ip("10.0.0.5")]));
        assert!(differs(hosts, "db.example", &[]));
        assert!(!differs(hosts, "web", &[ip("10.0.0.5")]));
    }
}
