//! Decides whether pushed telemetry describes this host or another one.

use core::net::{IpAddr, SocketAddr};
use hale_model::HostName;

/// Returns whether `claim`, a host name or address with an optional port, names a host other than
/// `own`. A loopback address and a container's default host name do not.
pub(crate) fn is_other(claim: &str, own: &HostName) -> bool {
    let (claim, own) = (without_port(claim).trim_end_matches('.'), own.as_str());
    if claim.is_empty() || claim.eq_ignore_ascii_case(own) || is_container_id(claim) {
        return false;
    }
    if let Ok(address) = claim.parse::<IpAddr>() {
        let address = address.to_canonical();
        return !address.is_loopback() && !address.is_unspecified();
    }
    // Two qualified names must be equal: db.eu.example is not db.us.example.
    let is_same = short(claim).eq_ignore_ascii_case(own) || short(own).eq_ignore_ascii_case(claim);
    !is_same && !short(claim).eq_ignore_ascii_case("localhost")
}

/// Returns whether `host` means a different machine on each host, as `localhost` does.
pub(crate) fn is_relative(host: &str) -> bool {
    let address = host.parse::<IpAddr>().map(|address| address.to_canonical());
    host.is_empty()
        || is_container_id(host)
        || short(host).eq_ignore_ascii_case("localhost")
        || address.is_ok_and(|address| address.is_loopback() || address.is_unspecified())
}

/// Returns whether `name` has the form of a container id, which is a container's default host name.
pub(crate) fn is_container_id(name: &str) -> bool {
    matches!(name.len(), 12 | 64) && name.bytes().all(|b| b.is_ascii_hexdigit())
}

/// Returns the host of `host:port` or `[address]:port`, or all of a text that has no port.
pub(crate) fn without_port(claim: &str) -> &str {
    let host = match claim.rsplit_once(':') {
        Some((host, _)) if claim.parse::<SocketAddr>().is_ok() => host,
        Some((host, port)) if !host.contains(':') && port.parse::<u16>().is_ok() => host,
        _ => claim,
    };
    host.trim_matches(['[', ']'])
}

fn short(name: &str) -> &str {
    name.split_once('.').map_or(name, |(first, _)| first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_different_machine_is_another_host() {
        for (claim, own, expected) in [
            ("", "db-1", false),
            ("DB-1:9100", "db-1", false),
            ("db-1.example.com.", "db-1", false),
            ("db-1", "db-1.example.com", false),
            ("localhost.localdomain", "db-1", false),
            ("127.0.0.1:9100", "db-1", false),
            ("[::1]:9100", "db-1", false),
            ("::1", "db-1", false),
            ("3f2a9c1d77b0", "db-1", false),
            ("db-2", "db-1", true),
            ("db-1.us.example", "db-1.eu.example", true),
            ("192.0.2.7:9100", "db-1", true),
        ] {
            let own = HostName::new(own).unwrap();
            assert_eq!(is_other(claim, &own), expected, "{claim} on {own}");
        }
    }
}
