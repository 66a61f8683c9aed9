//! Limits failed logins per client address.

use hale_model::Digest;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

/// The period in which failures are counted.
pub(crate) const WINDOW: Duration = Duration::from_secs(60);
/// The number of different wrong credentials that an address may try in a window.
const MAX_CREDENTIALS: usize = 10;
/// The number of failures in a window. A client that repeats one outdated token is not guessing, so
/// this limit is higher.
const MAX_FAILURES: u32 = 100;
/// The number of addresses that are tracked. While it is reached, others count as limited.
const MAX_ADDRESSES: usize = 4096;

struct Failures {
    since: Instant,
    count: u32,
    credentials: BTreeSet<Digest>,
}

#[derive(Default)]
pub(crate) struct Throttle(BTreeMap<IpAddr, Failures>);

/// Returns the address, or for IPv6 its /64, because one client can use all of that.
fn client(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() >> 64 << 64).into(),
        v4 => v4,
    }
}

impl Throttle {
    pub(crate) fn is_limited(&mut self, address: IpAddr, now: Instant) -> bool {
        self.0
            .retain(|_, failures| now.duration_since(failures.since) < WINDOW);
        match self.0.get(&client(address)) {
            Some(f) => f.count >= MAX_FAILURES || f.credentials.len() >= MAX_CREDENTIALS,
            None => self.0.len() >= MAX_ADDRESSES,
        }
    }

    /// Counts a failure, and returns whether it was the one that reached the limit.
    pub(crate) fn fail(&mut self, address: IpAddr, credential: Digest, now: Instant) -> bool {
        if self.is_limited(address, now) {
            return false;
        }
        let failures = self.0.entry(client(address)).or_insert_with(|| Failures {
            since: now,
            count: 0,
            credentials: BTreeSet::new(),
        });
        failures.count += 1;
        failures.credentials.insert(credential);
        self.is_limited(address, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guesses_limit_one_client_for_one_window() {
        let (mut throttle, now) = (Throttle::default(), Instant::now());
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        let reached: Vec<bool> = (0..11u8)
            .map(|n| throttle.fail(address(&format!("2001:db8::{n}")), Digest::of(&[n]), now))
            .collect();
        assert_eq!(reached.iter().position(|r| *r), Some(9));
        assert!(throttle.is_limited(address("2001:db8::ffff"), now));
        assert!(!throttle.is_limited(address("2001:db8:0:1::1"), now));
        assert!(!throttle.is_limited(address("2001:db8::1"), now + WINDOW));

        let repeats = (1..).find(|_| throttle.fail(address("10.0.0.1"), Digest::ZERO, now));
        assert_eq!(repeats, Some(MAX_FAILURES));
    }
}
