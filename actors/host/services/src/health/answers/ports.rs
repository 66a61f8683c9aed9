//! Decides from its number what a port is asked first. No I/O.

use super::protocols::{Address, Protocol, Question};
use hale_model::products::{self, roles};
use std::ops::RangeInclusive;

/// The registered ports of the protocols that Hale speaks, and whether they begin with TLS.
const SPOKEN: [(u16, Protocol, bool); 17] = [
    (21, Protocol::Ftp, false),
    (22, Protocol::Ssh, false),
    (25, Protocol::Smtp, false),
    (53, Protocol::Dns, false),
    (80, Protocol::Http, false),
    (110, Protocol::Pop3, false),
    (143, Protocol::Imap, false),
    (443, Protocol::Http, true),
    (465, Protocol::Smtp, true),
    (587, Protocol::Smtp, false),
    (636, Protocol::Tls, true),
    (853, Protocol::Tls, true),
    (990, Protocol::Ftp, true),
    (993, Protocol::Imap, true),
    (995, Protocol::Pop3, true),
    (8883, Protocol::Tls, true),
    (27017, Protocol::Mongodb, false),
];
/// The ports below 1024 that are commonly lent to HTTP. All others have a protocol of their own.
const SPARE: RangeInclusive<u16> = 81..=87;
/// The HTTP ports of data stores. Their other ports carry replication or a binary protocol.
const OF_STORES: [u16; 6] = [8123, 8200, 8500, 9090, 9093, 9200];
/// Ports on which a request has an effect, or is an error.
const FOREIGN: [RangeInclusive<u16>; 30] = [
    1080..=1080,   // SOCKS
    1099..=1099,   // Java RMI
    1194..=1194,   // OpenVPN
    1935..=1935,   // RTMP
    2375..=2377,   // Docker
    3128..=3128,   // forward proxies
    3260..=3260,   // iSCSI
    3310..=3310,   // ClamAV
    3389..=3389,   // RDP
    4190..=4190,   // ManageSieve
    4317..=4317,   // OTLP over gRPC
    4369..=4369,   // Erlang
    5005..=5005,   // Java's debugger
    5060..=5061,   // SIP
    5222..=5269,   // XMPP
    5678..=5678,   // Python's debugger
    5900..=5999,   // VNC
    6000..=6063,   // X11
    6667..=6697,   // IRC
    8005..=8005,   // Tomcat's shutdown
    8009..=8009,   // AJP
    8125..=8126,   // StatsD
    8891..=8893,   // mail filters
    8953..=8953,   // Unbound's control
    9101..=9107,   // further printers, and Bacula
    9229..=9229,   // Node.js's debugger
    9418..=9418,   // Git
    10023..=10026, // mail filters
    10050..=10051, // Zabbix
    25565..=25575, // Minecraft
];

/// What an address is asked first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Approach {
    Ask(Question),
    /// Its protocol has to be found. The flag says whether to begin with TLS.
    Identify(bool),
}

/// Returns how to begin, or `None` if the address must be left alone.
pub(super) fn approach(address: &Address, is_store: bool) -> Option<Approach> {
    let port = match address {
        Address::Udp(_) => return Some(Approach::Ask(Question::new(Protocol::Dns, false))),
        Address::Unix(_) => return (!is_store).then_some(Approach::Identify(false)),
        Address::Tcp(address) => address.port(),
    };
    if let Some((_, protocol, is_tls)) = SPOKEN.iter().find(|(known, ..)| *known == port) {
        return Some(Approach::Ask(Question::new(*protocol, *is_tls)));
    }

    let is_registered = port < 1024 && !SPARE.contains(&port)
        || FOREIGN.iter().any(|ports| ports.contains(&port))
        || products::default_listener(port).is_some()
        || roles::is_sql_port(port)
        || roles::may_respond_late(port)
        || roles::BROKERS
            .iter()
            .any(|(_, ports, _)| ports.contains(&port));
    let may_be_asked = OF_STORES.contains(&port) || !is_store && !is_registered;
    may_be_asked.then_some(Approach::Identify(is_for_tls(port)))
}

/// Returns whether a port is one that people choose for HTTPS, such as 8443.
pub(super) fn is_for_tls(port: u16) -> bool {
    port % 1000 == 443
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(port: u16, is_store: bool) -> Option<Approach> {
        approach(&Address::Tcp(([127, 0, 0, 1], port).into()), is_store)
    }

    #[test]
    fn printers_databases_brokers_and_debuggers_get_no_request() {
        for port in [
            515, 631, 1883, 3306, 5005, 5432, 6379, 9100, 9102, 11211, 24224,
        ] {
            assert_eq!(of(port, false), None, "{port}");
        }
    }

    #[test]
    fn an_unknown_port_is_tried_unless_a_data_store_has_it() {
        assert_eq!(of(1880, false), Some(Approach::Identify(false)));
        assert_eq!(of(9443, false), Some(Approach::Identify(true)));
        assert_eq!(of(25672, true), None);
        assert_eq!(of(9200, true), Some(Approach::Identify(false)));
    }
}
