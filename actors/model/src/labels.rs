//! The labels of a series.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::cmp::Ordering;
use std::collections::{BTreeMap, btree_map};
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock};

type Map = BTreeMap<String, String>;

/// A map of label names to values that is cheap to clone, hash and compare. Every stage of the
/// pipeline keeps the key of every series, so clones share one map until one of them changes.
#[derive(Clone, Default)]
pub struct Labels(Option<Arc<Shared>>);

#[derive(Clone, Default)]
struct Shared {
    map: Map,
    hash: OnceLock<u64>,
}

impl Deref for Labels {
    type Target = Map;

    #[inline]
    fn deref(&self) -> &Map {
        static EMPTY: Map = Map::new();
        self.0.as_ref().map_or(&EMPTY, |shared| &shared.map)
    }
}

impl DerefMut for Labels {
    fn deref_mut(&mut self) -> &mut Map {
        let shared = Arc::make_mut(self.0.get_or_insert_default());
        shared.hash.take();
        &mut shared.map
    }
}

impl From<Map> for Labels {
    fn from(map: Map) -> Self {
        let hash = OnceLock::new();
        Self((!map.is_empty()).then(|| Arc::new(Shared { map, hash })))
    }
}

impl FromIterator<(String, String)> for Labels {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(labels: I) -> Self {
        Map::from_iter(labels).into()
    }
}

impl<'a> IntoIterator for &'a Labels {
    type Item = (&'a String, &'a String);
    type IntoIter = btree_map::Iter<'a, String, String>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl PartialEq for Labels {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq::<Map>(&**self, &**other) || **self == **other
    }
}

impl Eq for Labels {}

impl PartialOrd for Labels {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Labels {
    fn cmp(&self, other: &Self) -> Ordering {
        Map::cmp(self, other)
    }
}

impl Hash for Labels {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Some(shared) = self.0.as_ref().filter(|shared| !shared.map.is_empty()) else {
            return;
        };
        state.write_u64(*shared.hash.get_or_init(|| {
            let mut hasher = DefaultHasher::new();
            shared.map.hash(&mut hasher);
            hasher.finish()
        }));
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Map::fmt(self, f)
    }
}

impl Serialize for Labels {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Map::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Labels {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Map::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn a_changed_clone_gets_its_own_map_and_hash() {
        let pair = |name: &str| (name.to_owned(), "1".to_owned());
        let first = Labels::from_iter([pair("a")]);
        let both = Labels::from_iter([pair("a"), pair("b")]);
        let known = HashSet::from([first.clone(), both, Labels::default()]);
        let mut changed = first.clone();
        changed.extend([pair("b")]);
        assert_eq!((first.len(), known.get(&changed)), (1, Some(&changed)));
        changed.clear();
        assert!(known.contains(&changed));
    }
}
