//! Limits concurrent handshakes, in total and per source. A peer's identity is unknown until its
//! handshake ends, so only the address separates a member from a flood. One source may use at most
//! half of the capacity.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard};

/// Counts the handshakes in progress. Clones share the state.
#[derive(Clone)]
pub(crate) struct HandshakeLimiter {
    limit: usize,
    active: Arc<Mutex<BTreeMap<IpAddr, usize>>>,
}

/// The capacity for one handshake, released on drop.
pub(crate) struct Permit {
    limiter: HandshakeLimiter,
    source: IpAddr,
}

/// Groups IPv6 addresses by /64, because one host controls a whole prefix (RFC 4291 section 2.5.4).
fn source_of(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & !u128::from(u64::MAX)).into(),
        ip => ip,
    }
}

impl HandshakeLimiter {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            limit,
            active: Arc::default(),
        }
    }

    fn active(&self) -> MutexGuard<'_, BTreeMap<IpAddr, usize>> {
        hale_model::sync::lock(&self.active)
    }

    /// Returns the number of handshakes in total and from this address's source.
    fn used(&self, ip: IpAddr) -> (usize, usize) {
        let active = self.active();
        let from_source = active.get(&source_of(ip)).copied().unwrap_or(0);
        (active.values().sum(), from_source)
    }

    /// Returns the limit per source.
    fn source_limit(&self) -> usize {
        self.limit.div_ceil(2)
    }

    /// Returns whether over half of the total or per-source capacity is in use. The rest is
    /// reserved for validated addresses, so that spoofing an address cannot lock out its owner.
    pub(crate) fn is_busy(&self, ip: IpAddr) -> bool {
        let (total, from_source) = self.used(ip);
        total > self.limit / 2 || from_source > self.source_limit() / 2
    }

    /// Returns a permit if there is capacity.
    pub(crate) fn try_acquire(&self, ip: IpAddr) -> Option<Permit> {
        let (total, from_source) = self.used(ip);
        if total >= self.limit || from_source >= self.source_limit() {
            return None;
        }
        let source = source_of(ip);
        *self.active().entry(source).or_default() += 1;
        Some(Permit {
            limiter: self.clone(),
            source,
        })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut active = self.limiter.active();
        if let Some(from_source) = active.get_mut(&self.source) {
            *from_source -= 1;
            if *from_source == 0 {
                active.remove(&self.source);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn one_source_uses_at_most_half_of_the_capacity() {
        let limiter = HandshakeLimiter::new(8);
        let flood: Vec<Permit> = (0..100)
            .filter_map(|n| limiter.try_acquire(ip(&format!("2001:db8::{n:x}"))))
            .collect();
        assert_eq!(flood.len(), 4);
        assert!(limiter.is_busy(ip("2001:db8::ffff")) && !limiter.is_busy(ip("10.0.0.1")));
        let mapped = limiter.try_acquire(ip("::ffff:10.0.0.1")).unwrap();
        let others: Vec<Permit> = (0..100)
            .filter_map(|_| limiter.try_acquire(ip("10.0.0.1")))
            .collect();
        assert_eq!(others.len(), 3);
        assert!(limiter.try_acquire(ip("10.0.0.2")).is_none(), "it is full");
        drop((flood, mapped, others));
        assert!(limiter.active().is_empty(), "idle sources are removed");
    }

    #[test]
    fn address_validation_starts_before_the_source_limit() {
        let limiter = HandshakeLimiter::new(64);
        let mut permits = vec![];
        while !limiter.is_busy(ip("10.0.0.1")) {
            permits.push(limiter.try_acquire(ip("10.0.0.1")).unwrap());
        }
        assert_eq!(permits.len(), 17);
        assert!(limiter.try_acquire(ip("10.0.0.1")).is_some());
    }
}
