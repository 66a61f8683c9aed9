//! Host names and `host:port` addresses.

use std::net::{IpAddr, Ipv6Addr, UdpSocket};
use std::time::Duration;

/// Returns whether a text is a host name or an IP address. IPv6 may have brackets and a zone.
pub fn is_host(host: &str) -> bool {
    let bare = bare(host);
    let address = bare.split('%').next().unwrap_or(bare);
    address.parse::<Ipv6Addr>().is_ok() || url::Host::parse(host).is_ok()
}

/// Returns a host without the brackets of an IPv6 address.
pub fn bare(host: &str) -> &str {
    host.trim_matches(['[', ']'])
}

/// Splits `host:port`. An IPv6 address keeps its brackets.
pub fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host, port.parse().ok()?)).filter(|(host, _)| is_host(host))
}

/// Joins a host and a port, with brackets around an IPv6 address.
pub fn join(host: &str, port: u16) -> String {
    match host.contains(':') && !host.starts_with('[') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}

/// Returns whether an error of a connection says that the host's name is unknown.
pub fn is_lookup_failure(error: &str) -> bool {
    error.contains("failed to lookup address")
}

const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

/// Returns whether a host name or address refers to this host.
pub async fn is_this_host(host: &str) -> bool {
    let host = bare(host);
    if host == "localhost" {
        return true;
    }
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((host, 0))).await;
    let mut addresses = found.into_iter().flatten().flatten();
    addresses.any(|address| is_own_address(address.ip()))
}

/// Connecting a UDP socket sends nothing. It selects a source address, which for an address of this
/// host is that address.
pub fn is_own_address(ip: IpAddr) -> bool {
    let any = if ip.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let source = || {
        let socket = UdpSocket::bind(any)?;
        socket.connect((ip, 9))?;
        socket.local_addr()
    };
    ip.is_loopback() || ip.is_unspecified() || source().is_ok_and(|source| source.ip() == ip)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_host_and_a_port_and_nothing_else() {
        for good in [
            "db_1.internal:5432",
            "10.0.0.1:1",
            "[::1]:80",
            "[fe80::1%eth0]:80",
        ] {
            assert!(split(good).is_some(), "{good}");
        }
        for bad in [
            "db",
            ":1",
            "db:65536",
            "tcp://db:1",
            "a b:1",
            "u@db:1",
            "::1",
        ] {
            assert_eq!(split(bad), None, "{bad}");
        }
        assert_eq!(join("::1", 80), "[::1]:80");
    }
}
