//! Playbooks that are parsed on first use and released afterwards.
//!
//! An incident needs only a few of the built-in playbooks, and an idle node none.

use crate::{Header, Playbook, library};
use hale_model::sync::lock;
use hale_model::{Digest, PlaybookName};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

static CACHE: Mutex<Cache> = Mutex::new(Cache::EMPTY);

struct Cache {
    /// Keeps the library unpacked.
    unpacked: Option<Arc<Vec<u8>>>,
    parsed: BTreeMap<PlaybookName, Arc<Playbook>>,
    is_used: bool,
}

impl Cache {
    const EMPTY: Self = Self {
        unpacked: None,
        parsed: BTreeMap::new(),
        is_used: false,
    };

    fn get(&mut self, name: &PlaybookName) -> Option<Arc<Playbook>> {
        self.is_used = true;
        self.unpacked.get_or_insert_with(library::unpacked);
        if !self.parsed.contains_key(name) {
            let playbook = library::parse_built_in(&library::built_in(name.as_str())?)?;
            self.parsed.insert(name.clone(), Arc::new(playbook));
        }
        self.parsed.get(name).cloned()
    }

    fn release_unused(&mut self) -> bool {
        let was_used = std::mem::take(&mut self.is_used);
        if !was_used {
            *self = Self::EMPTY;
        }
        !was_used
    }
}

/// Drops the parsed built-in playbooks and returns true, unless one was used since the last call.
pub fn release_unused() -> bool {
    lock(&CACHE).release_unused()
}

/// A playbook that stays in memory only if it is not an unmodified built-in one.
#[derive(Debug, Clone, PartialEq)]
pub struct LazyPlaybook {
    /// The playbook's name.
    pub name: PlaybookName,
    /// The playbook's digest.
    pub digest: Digest,
    resident: Option<Arc<Playbook>>,
}

impl LazyPlaybook {
    /// Refers to a playbook of the built-in library.
    pub fn built_in(header: &Header) -> Self {
        Self {
            name: header.name.clone(),
            digest: header.digest,
            resident: None,
        }
    }

    /// Returns the playbook, which takes a few milliseconds if it must be parsed. Returns `None` if
    /// [`Self::built_in`] was given a playbook that is not built in.
    pub fn get(&self) -> Option<Arc<Playbook>> {
        let parse = || {
            lock(&CACHE)
                .get(&self.name)
                .filter(|p| p.digest == self.digest)
        };
        self.resident.clone().or_else(parse)
    }
}

impl From<Playbook> for LazyPlaybook {
    fn from(playbook: Playbook) -> Self {
        Self {
            name: playbook.name.clone(),
            digest: playbook.digest,
            resident: Some(Arc::new(playbook)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_linted;

    #[test]
    fn a_playbook_is_released_after_a_period_without_use_and_parsed_again() {
        let (mut cache, name) = (Cache::EMPTY, "service_restart".parse().unwrap());
        let first = cache.get(&name).unwrap();
        assert!(!cache.release_unused());
        assert!(Arc::ptr_eq(&first, &cache.get(&name).unwrap()));
        assert!(!cache.release_unused() && cache.release_unused());
        assert_eq!(
            (Arc::strong_count(&first), cache.unpacked.is_none()),
            (1, true)
        );
        assert_eq!(cache.get(&name), Some(first));
    }

    #[test]
    fn a_modified_playbook_is_never_replaced_by_the_built_in_one() {
        let mut playbook = parse_linted(&library::built_in("service_restart").unwrap()).unwrap();
        playbook.digest = Digest::of(b"edited");
        assert_eq!(LazyPlaybook::built_in(&Header::from(&playbook)).get(), None);
        let resident = LazyPlaybook::from(playbook.clone());
        assert_eq!(resident.get().as_deref(), Some(&playbook));
    }
}
