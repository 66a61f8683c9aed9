//! The playbooks of this node: those in the binary, and the operator's own from a directory.

mod directory;
#[cfg(test)]
mod tests;

pub(crate) use directory::Listing;

use crate::config::PlaybooksConfig;
use hale_api::FindingView;
use hale_decision::autonomy::Origin;
use hale_decision::catalogue::Entry;
use hale_model::{Digest, PlaybookName};
use hale_playbooks::{Finding, Playbook, Proof};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};

/// Where those in the binary come from.
const LIBRARY: &str = "library";

/// A playbook with where it came from.
#[derive(Debug, Clone)]
pub(crate) struct Known {
    pub(crate) playbook: Arc<Playbook>,
    /// `library` or a file's path.
    pub(crate) source: String,
    pub(crate) text: Arc<str>,
}

impl Known {
    /// How far it is proven. What an operator wrote has not been proven by our tests, whatever it
    /// says of itself.
    pub(crate) fn proof(&self) -> Proof {
        if self.source == LIBRARY {
            self.playbook.proof
        } else {
            Proof::Linted
        }
    }

    /// What its level begins from.
    pub(crate) fn origin(&self) -> Origin {
        match self.proof() {
            Proof::Proven => Origin::Proven,
            Proof::Linted if self.source == LIBRARY => Origin::Linted,
            Proof::Linted => Origin::Own,
        }
    }

    fn new(playbook: Playbook, text: &str, source: &str) -> Self {
        Self {
            playbook: Arc::new(playbook),
            source: source.to_owned(),
            text: text.into(),
        }
    }

    /// With the operator's values in place of the playbook's defaults, checked as they are.
    fn settled(mut self, config: &PlaybooksConfig) -> Result<Self, Finding> {
        let name = self.playbook.name.clone();
        for (param, value) in config.params.get(name.as_str()).into_iter().flatten() {
            settle(Arc::make_mut(&mut self.playbook), param, value).map_err(|why| {
                let instead = format!("`hale playbook show {name}` tells its parameters");
                mistake(&format!("[playbooks.params.{name}]"), why, instead)
            })?;
        }
        Ok(self)
    }
}

fn settle(playbook: &mut Playbook, param: &str, value: &Value) -> Result<(), String> {
    let given = BTreeMap::from([(param.to_owned(), value.clone())]);
    // Only this one: the others' values are settled when the playbook is planned.
    let mut alone = playbook.clone();
    alone.parameters.retain(|p| p.name == param);
    let settled = hale_playbooks::settle(&alone, &hale_playbooks::Env::new(), &given);
    let mut values = settled.map_err(|e| e.to_string())?;
    let slot = playbook.parameters.iter_mut().find(|p| p.name == param);
    let slot = slot.ok_or_else(|| format!("it has no parameter `{param}`"))?;
    (slot.default, slot.from) = (values.remove(param), None);
    Ok(())
}

/// The library in use. Cloning shares it; whoever has taken one keeps it as it was.
#[derive(Debug, Clone)]
pub(crate) struct Current(Arc<RwLock<Arc<Library>>>);

impl Current {
    pub(crate) fn new(library: Library) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(library))))
    }

    pub(crate) fn now(&self) -> Arc<Library> {
        Arc::clone(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn replace(&self, library: Arc<Library>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = library;
    }
}

/// The playbooks of this node.
#[derive(Debug, Default)]
pub(crate) struct Library {
    in_use: BTreeMap<PlaybookName, Known>,
    /// Those in the binary as they came, also where one of the operator's has taken their place.
    built_in: Vec<Known>,
    /// The operator's directory as it was when it was read.
    listing: Listing,
}

impl Library {
    /// Loads all. A file of the operator's that is not valid is left out and told: one bad
    /// playbook must not keep the node from healing with the others.
    pub(crate) fn load(config: &PlaybooksConfig) -> (Self, Loading) {
        // A test lints each of them.
        let read = |(_, text): (String, String)| {
            hale_playbooks::parse_linted(&text).map(|p| Known::new(p, &text, LIBRARY))
        };
        let built_in = hale_playbooks::library()
            .into_iter()
            .filter_map(read)
            .collect();
        Self {
            built_in,
            ..Self::default()
        }
        .reload(config)
    }

    /// Reads the operator's directory again. What can't be read now, is not valid, or does not take the
    /// parameters of the configuration stays as it was: a slip in an editor takes no playbook away, and
    /// does not bring back the built-in one that it had replaced.
    pub(crate) fn reload(&self, config: &PlaybooksConfig) -> (Self, Loading) {
        let mut loading = Loading::default();
        let listing = config
            .directory
            .as_deref()
            .map(Listing::of)
            .unwrap_or_default();
        let own = self.own(&listing, &mut loading.findings);
        let all = self.built_in.iter().cloned().chain(own);
        let mut all: BTreeMap<_, _> = all.map(|k| (k.playbook.name.clone(), k)).collect();
        // What the operator wrote to keep a playbook in bounds must not be lost to a typing error.
        let with_params = config
            .params
            .keys()
            .map(|n| (format!("[playbooks.params.{n}]"), n));
        let disabled = config
            .disabled
            .iter()
            .map(|n| ("[playbooks] disabled".to_owned(), n));
        for (section, name) in with_params.chain(disabled) {
            if !all.keys().any(|known| known.as_str() == name) {
                let instead = "`hale playbook ls` lists those there are".into();
                let why = format!("there is no playbook `{name}`");
                loading.mistakes.push(mistake(&section, why, instead));
            }
        }
        if !loading.mistakes.is_empty() {
            // One that is new may be the missing one under another name, and without its bounds.
            all.retain(|name, _| self.in_use.contains_key(name));
        }
        let mut in_use = BTreeMap::new();
        for (name, known) in all {
            let settled = known.settled(config).map_err(|m| loading.mistakes.push(m));
            let known = settled.ok().or_else(|| self.get(&name).cloned());
            if !config.disabled.iter().any(|n| n == name.as_str()) {
                in_use.extend(known.map(|known| (name, known)));
            }
        }
        let built_in = self.built_in.clone();
        (
            Self {
                in_use,
                built_in,
                listing,
            },
            loading,
        )
    }

    /// The operator's playbooks; of two with one name the later counts.
    fn own(&self, listing: &Listing, findings: &mut Vec<Finding>) -> Vec<Known> {
        let mut own = vec![];
        for (path, text) in listing.texts() {
            let file = path.to_string_lossy();
            let unreadable = |why| {
                let instead = "make it readable; a playbook is a UTF-8 file below 256 KiB".into();
                vec![mistake(&file, format!("it can't be read: {why}"), instead)]
            };
            let read = text.map_err(unreadable).and_then(|text| {
                hale_playbooks::parse(&file, &text).map(|p| Known::new(p, &text, &file))
            });
            match read {
                Ok(known) => own.push(known),
                Err(wrong) => {
                    findings.extend(wrong);
                    let was_there = |k: &&Known| Path::new(&k.source).starts_with(path);
                    own.extend(self.in_use.values().filter(was_there).cloned());
                }
            }
        }
        own
    }

    pub(crate) fn listing(&self) -> &Listing {
        &self.listing
    }

    pub(crate) fn get(&self, name: &PlaybookName) -> Option<&Known> {
        self.in_use.get(name)
    }

    pub(crate) fn all(&self) -> impl ExactSizeIterator<Item = &Known> {
        self.in_use.values()
    }

    /// The digest of each text, by name.
    pub(crate) fn editions(&self) -> BTreeMap<PlaybookName, Digest> {
        self.all()
            .map(|k| (k.playbook.name.clone(), k.playbook.digest))
            .collect()
    }

    pub(crate) fn playbooks(&self) -> Vec<Arc<Playbook>> {
        self.all().map(|k| Arc::clone(&k.playbook)).collect()
    }

    /// As the search sees them.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        self.all().map(|k| Entry::from(&*k.playbook)).collect()
    }
}

/// What was found wrong while loading.
#[derive(Debug, Default)]
pub(crate) struct Loading {
    /// In playbooks; those with errors are left out.
    pub(crate) findings: Vec<Finding>,
    /// In the configuration; the node does not start with them.
    pub(crate) mistakes: Vec<Finding>,
}

fn mistake(section: &str, message: String, instead: String) -> Finding {
    Finding {
        file: section.to_owned(),
        line: 1,
        column: 1,
        severity: hale_playbooks::FindingSeverity::Error,
        message,
        instead,
    }
}

/// What is wrong with a playbook's text, as it is shown.
pub(crate) fn lint(file: &str, text: &str) -> Vec<FindingView> {
    hale_playbooks::lint(file, text)
        .into_iter()
        .map(view)
        .collect()
}

fn view(f: Finding) -> FindingView {
    FindingView {
        severity: if f.is_error() { "error" } else { "warning" }.to_owned(),
        file: f.file,
        line: f.line as u64,
        column: f.column as u64,
        message: f.message,
        instead: f.instead,
    }
}
