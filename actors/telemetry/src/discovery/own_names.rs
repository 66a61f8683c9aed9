//! Finds the names and addresses by which other programs refer to this host.

use hale_model::HostName;
use std::fs::read_to_string;
use std::net::{IpAddr, Ipv6Addr};

/// Returns the node's host name, followed by the kernel's, the aliases and the addresses of the
/// network interfaces.
pub(crate) async fn all(host: &HostName, aliases: &[String]) -> Vec<HostName> {
    let addresses = tokio::task::spawn_blocking(|| {
        let read = |path| read_to_string(path).unwrap_or_default();
        addresses(&read("/proc/net/fib_trie"), &read("/proc/net/if_inet6"))
    });
    let kernel = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let mut names = vec![host.to_string(), kernel];
    names.extend_from_slice(aliases);
    names.extend(addresses.await.unwrap_or_default());
    names.into_iter().flat_map(HostName::new).collect()
}

fn addresses(fib_trie: &str, if_inet6: &str) -> Vec<String> {
    let pairs = fib_trie.lines().zip(fib_trie.lines().skip(1));
    let local = pairs.filter(|(_, route)| route.trim() == "/32 host LOCAL");
    let v4 = local.filter_map(|(leaf, _)| leaf.rsplit(' ').next()?.parse().ok());
    let v6 = if_inet6
        .lines()
        .filter_map(|line| u128::from_str_radix(line.get(..32)?, 16).ok());
    let all = v4.chain(v6.map(|bits| IpAddr::from(Ipv6Addr::from_bits(bits))));
    let mut all: Vec<_> = all
        .filter(|a| !a.is_loopback())
        .map(|a| a.to_string())
        .collect();
    all.sort();
    all.dedup();
    all
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_addresses_of_interfaces_are_own() {
        let fib_trie = "  |-- 127.0.0.1\n     /32 host LOCAL\n  |-- 192.0.2.0\n     /24 link UNICAST\n  \
                        |-- 192.0.2.5\n     /32 host LOCAL\n";
        let if_inet6 = "20010db8000000000000000000000005 02 40 00 80     eth0\n";
        assert_eq!(
            super::addresses(fib_trie, if_inet6),
            ["192.0.2.5", "2001:db8::5"]
        );
    }
}
