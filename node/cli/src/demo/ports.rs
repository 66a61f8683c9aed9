//! Allocates free loopback ports below the ephemeral range. While a service restarts, any outgoing
//! connection, even its own health check, could take a port from that range.

use std::io;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};

/// The start of the ephemeral range if the kernel does not report it.
const DEFAULT_EPHEMERAL_START: u16 = 32_768;
/// Below this, services have their well-known ports.
const MIN_PORT: u16 = 10_000;
/// The number of consecutive ports of one demo.
const BLOCK_SIZE: u16 = 64;

/// Allocates each free port once.
pub(super) struct FreePorts {
    next: u16,
    end: u16,
}

impl FreePorts {
    /// Starts at a random block below the ephemeral range.
    pub(super) fn new() -> Self {
        let range = hale_host::proc::sysctl::read("net.ipv4.ip_local_port_range");
        let end = range.ok().and_then(|t| ephemeral_start(&t));
        let end = end.unwrap_or(DEFAULT_EPHEMERAL_START);
        let blocks = end.saturating_sub(MIN_PORT) / BLOCK_SIZE;
        let mut seed = [0; 2];
        // Without randomness, all demos start at the same block and skip the ports in use.
        let _ = getrandom::fill(&mut seed);
        let at = u16::from_le_bytes(seed) % blocks.max(1);
        Self {
            next: MIN_PORT + at * BLOCK_SIZE,
            end,
        }
    }

    /// Returns a port that is free for TCP and UDP.
    ///
    /// # Errors
    /// Fails if no port is free.
    pub(super) fn take(&mut self) -> io::Result<u16> {
        while self.next < self.end {
            let port = self.next;
            self.next += 1;
            let at = (Ipv4Addr::LOCALHOST, port);
            if TcpListener::bind(at).is_ok() && UdpSocket::bind(at).is_ok() {
                return Ok(port);
            }
        }
        // The ephemeral range may cover all ports.
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?
            .local_addr()
            .map(|a| a.port())
    }
}

/// Parses the start of the ephemeral range: `32768 60999`.
fn ephemeral_start(range: &str) -> Option<u16> {
    range.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_free_below_the_clients_and_given_once() {
        let mut ports = FreePorts::new();
        let taken: Vec<u16> = (0..20).map(|_| ports.take().unwrap()).collect();
        assert!(taken.iter().all(|p| *p < ports.end), "{taken:?}");
        assert!(taken.is_sorted_by(|a, b| a < b), "{taken:?}");
    }

    #[test]
    fn ports_in_use_are_skipped() {
        let mut ports = FreePorts::new();
        let first = ports.take().unwrap();
        let held = TcpListener::bind((Ipv4Addr::LOCALHOST, first)).unwrap();
        let mut again = FreePorts {
            next: first,
            end: first + 40,
        };
        assert!(again.take().unwrap() > first);
        drop(held);
    }

    #[test]
    fn where_all_ports_are_the_clients_one_of_theirs_is_given() {
        let mut none = FreePorts { next: 1, end: 1 };
        assert_ne!(none.take().unwrap(), 0);
    }

    #[test]
    fn the_ephemeral_range_is_parsed() {
        assert_eq!(ephemeral_start("32768\t60999\n"), Some(32_768));
        assert_eq!(ephemeral_start(""), None);
    }
}
