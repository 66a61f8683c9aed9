//! A bounded connection pool and the backoff for failed dials. Neither performs I/O.

use std::collections::BTreeMap;
use std::time::Duration;

/// The connection state that the pool needs for eviction.
pub(crate) trait Pooled: Clone {
    /// Returns whether the connection is closed.
    fn is_closed(&self) -> bool;
    /// Returns whether the connection has an open stream.
    fn is_busy(&self) -> bool;
}

/// A predicate on keys, and the maximum number of connections that may match it.
pub(crate) type Quota<'a, K> = (&'a dyn Fn(&K) -> bool, usize);

/// Open connections by key, at most `limit` of them.
pub(crate) struct Pool<K, C> {
    limit: usize,
    /// A logical clock that orders connections by their last use.
    uses: u64,
    /// The connections of each key, in insertion order.
    open: BTreeMap<K, Vec<(u64, C)>>,
}

impl<K: Ord + Copy, C: Pooled> Pool<K, C> {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            limit: limit.max(1),
            uses: 0,
            open: BTreeMap::new(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.open.values().map(Vec::len).sum()
    }

    /// Returns a matching connection and marks it as used.
    pub(crate) fn find(&mut self, key: K, predicate: impl Fn(&C) -> bool) -> Option<C> {
        self.uses += 1;
        let found = self
            .open
            .get_mut(&key)?
            .iter_mut()
            .find(|(_, c)| !c.is_closed() && predicate(c))?;
        found.0 = self.uses;
        Some(found.1.clone())
    }

    /// Returns the most recently inserted connection without marking it as used.
    pub(crate) fn newest(&self, key: K) -> Option<C> {
        let mut open = self.open.get(&key)?.iter().rev();
        open.find(|(_, c)| !c.is_closed()).map(|(_, c)| c.clone())
    }

    /// Inserts a connection and returns the evicted ones: idle before busy, then least recently
    /// used. An exhausted quota evicts only connections that count against it.
    pub(crate) fn insert(&mut self, key: K, connection: C, quotas: &[Quota<'_, K>]) -> Vec<C> {
        self.sweep();
        let mut evicted = vec![];
        for (predicate, max) in quotas {
            while self.count(predicate) >= (*max).max(1) {
                evicted.extend(self.evict(predicate));
            }
        }
        while self.len() >= self.limit {
            evicted.extend(self.evict(&|_| true));
        }
        self.uses += 1;
        self.open
            .entry(key)
            .or_default()
            .push((self.uses, connection));
        evicted
    }

    /// Removes and returns the matching connections.
    pub(crate) fn take_if(&mut self, predicate: impl Fn(&K, &C) -> bool) -> Vec<C> {
        let mut taken = vec![];
        self.open.retain(|key, connections| {
            let matching = connections.extract_if(.., |(_, c)| predicate(key, c));
            taken.extend(matching.map(|(_, c)| c));
            !connections.is_empty()
        });
        taken
    }

    /// Returns the connections of the matching keys.
    pub(crate) fn filtered(&self, predicate: impl Fn(&K) -> bool) -> Vec<C> {
        let all = self.open.iter().filter(|(key, _)| predicate(key));
        all.flat_map(|(_, connections)| connections.iter().map(|(_, c)| c.clone()))
            .collect()
    }

    /// Removes closed connections.
    pub(crate) fn sweep(&mut self) {
        self.take_if(|_, c| c.is_closed());
    }

    fn count(&self, predicate: &dyn Fn(&K) -> bool) -> usize {
        let all = self.open.iter().filter(|(key, _)| predicate(key));
        all.map(|(_, connections)| connections.len()).sum()
    }

    fn evict(&mut self, predicate: &dyn Fn(&K) -> bool) -> Option<C> {
        let all = self
            .open
            .iter()
            .filter(|(key, _)| predicate(key))
            .flat_map(|(k, cs)| cs.iter().map(|(used, c)| (c.is_busy(), *used, *k)));
        let (_, oldest, key) = all.min()?;
        let connections = self.open.get_mut(&key)?;
        let at = connections.iter().position(|(used, _)| *used == oldest)?;
        let (_, connection) = connections.remove(at);
        if connections.is_empty() {
            self.open.remove(&key);
        }
        Some(connection)
    }
}

/// Exponential backoff for failed dials.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Backoff {
    failures: u32,
    until: Duration,
}

impl Backoff {
    /// Returns the remaining delay at `now`.
    pub(crate) fn left(&self, now: Duration) -> Option<Duration> {
        self.until.checked_sub(now).filter(|left| !left.is_zero())
    }

    /// Records a failed dial. `jitter` is between 0 and 1.
    pub(crate) fn failed(
        &mut self,
        now: Duration,
        first: Duration,
        longest: Duration,
        jitter: f64,
    ) {
        let doubled = first
            .saturating_mul(1 << self.failures.min(16))
            .min(longest);
        self.failures = self.failures.saturating_add(1);
        // Wait 50 to 100 % of the delay, so that peers do not all reconnect at once.
        self.until = now + doubled.mul_f64(0.5 + jitter.clamp(0.0, 1.0) / 2.0);
    }

    pub(crate) fn succeeded(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[derive(Clone, Debug, PartialEq)]
    struct Fake {
        id: u32,
        busy: bool,
        closed: bool,
    }

    impl Pooled for Fake {
        fn is_closed(&self) -> bool {
            self.closed
        }
        fn is_busy(&self) -> bool {
            self.busy
        }
    }

    fn fake(id: u32) -> Fake {
        Fake {
            id,
            busy: false,
            closed: false,
        }
    }

    #[test]
    fn evicts_the_least_recently_used_idle_connection() {
        let mut pool = Pool::new(3);
        pool.insert(
            1,
            Fake {
                busy: true,
                ..fake(1)
            },
            &[],
        );
        pool.insert(2, fake(2), &[]);
        pool.insert(3, fake(3), &[]);
        assert_eq!(pool.find(2, |_| true), Some(fake(2)));
        assert_eq!(pool.insert(4, fake(4), &[]), [fake(3)]);
        assert_eq!(pool.find(3, |_| true), None);
    }

    #[test]
    fn an_exhausted_quota_evicts_its_own_connections() {
        let mut pool = Pool::new(10);
        pool.insert(1, fake(0), &[]);
        let of = |key: u8| move |k: &u8| *k == key;
        let is_joining = |k: &u8| *k >= 100;
        let evictions: Vec<_> = (1..=3)
            .flat_map(|id| pool.insert(2, fake(id), &[(&of(2), 2)]))
            .collect();
        assert_eq!(evictions, [fake(1)]);
        let evictions: Vec<_> = (100..106u8)
            .map(|k| pool.insert(k, fake(k.into()), &[(&of(k), 2), (&is_joining, 3)]))
            .map(|evicted| evicted.len())
            .collect();
        assert_eq!(evictions, [0, 0, 0, 1, 1, 1]);
        assert_eq!(pool.find(1, |_| true), Some(fake(0)));
    }

    #[test]
    fn closed_connections_are_neither_found_nor_counted() {
        let mut pool = Pool::new(1);
        pool.insert(
            1,
            Fake {
                closed: true,
                ..fake(1)
            },
            &[],
        );
        assert_eq!(pool.find(1, |_| true), None);
        assert_eq!(pool.insert(2, fake(2), &[]), []);
    }

    #[test]
    fn newest_follows_insertion_order() {
        let mut pool = Pool::new(4);
        for id in 1..=3 {
            pool.insert(1, fake(id), &[]);
        }
        assert!(pool.find(1, |c| c.id == 1).is_some());
        assert_eq!(pool.newest(1), Some(fake(3)));
        pool.take_if(|_, c| c.id == 3);
        assert_eq!(pool.newest(1), Some(fake(2)));
        assert_eq!(pool.newest(2), None);
    }

    #[test]
    fn backoff_doubles_up_to_the_maximum_and_resets_on_success() {
        let (ms, mut b) = (Duration::from_millis, Backoff::default());
        let mut delays = vec![];
        for _ in 0..6 {
            b.failed(ms(1000), ms(25), ms(300), 1.0);
            delays.push(b.left(ms(1000)).unwrap());
        }
        assert_eq!(delays, [25, 50, 100, 200, 300, 300].map(ms));
        assert_eq!(b.left(ms(1300)), None);
        b.succeeded();
        assert_eq!(b.left(ms(0)), None);
    }

    proptest! {
        #[test]
        fn a_pool_never_holds_more_than_its_limit(limit in 1usize..6, keys in proptest::collection::vec(0u8..8, 0..60)) {
            let mut pool = Pool::new(limit);
            let mut out = 0;
            for (i, key) in keys.iter().enumerate() {
                out += pool.insert(*key, fake(i as u32), &[]).len();
                prop_assert!(pool.len() <= limit);
                prop_assert!(pool.find(*key, |c| c.id == i as u32).is_some());
            }
            prop_assert_eq!(pool.len() + out, keys.len());
        }
    }
}
