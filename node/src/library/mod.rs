//! The node's playbooks: the built-in ones, and custom ones from a directory.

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

/// The `source` of built-in playbooks.
const LIBRARY: &str = "library";

/// A playbook with its source.
#[derive(Debug, Clone)]
pub(crate) struct Known {
    pub(crate) playbook: Arc<Playbook>,
    /// `library` or a file path.
    pub(crate) source: String,
    pub(crate) text: Arc<str>,
}

impl Known {
    /// Returns the proof level. Hale's tests do not cover custom playbooks, so those are only
    /// linted, whatever they declare.
    pub(crate) fn proof(&self) -> Proof {
        if self.source == LIBRARY {
            self.playbook.proof
        } else {
            Proof::Linted
        }
    }

    /// Returns the origin, which determines the initial autonomy level.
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

    /// Validates the configured parameter values and makes them the playbook's defaults.
    fn settled(mut self, config: &PlaybooksConfig) -> Result<Self, Finding> {
        let name = self.playbook.name.clone();
        for (param, value) in config.params.get(name.as_str()).into_iter().flatten() {
            settle(Arc::make_mut(&mut self.playbook), param, value).map_err(|why| {
                let instead = format!("`hale playbook show {name}` lists its parameters");
                mistake(&format!("[playbooks.params.{name}]"), why, instead)
            })?;
        }
        Ok(self)
    }
}

fn settle(playbook: &mut Playbook, param: &str, value: &Value) -> Result<(), String> {
    let given = BTreeMap::from([(param.to_owned(), value.clone())]);
    // Check only this parameter; the others are resolved when the playbook is planned.
    let mut alone = playbook.clone();
    alone.parameters.retain(|p| p.name == param);
    let settled = hale_playbooks::settle(&alone, &hale_playbooks::Env::new(), &given);
    let mut values = settled.map_err(|e| e.to_string())?;
    let slot = playbook.parameters.iter_mut().find(|p| p.name == param);
    let slot = slot.ok_or_else(|| format!("unknown parameter `{param}`"))?;
    (slot.default, slot.from) = (values.remove(param), None);
    Ok(())
}

/// The library in use, shared between clones. A reload does not change snapshots already taken.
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

/// A snapshot of the node's playbooks.
#[derive(Debug, Default)]
pub(crate) struct Library {
    in_use: BTreeMap<PlaybookName, Known>,
    /// The unmodified built-in playbooks, including those that a custom one overrides.
    built_in: Vec<Known>,
    /// The listing of the custom directory when it was read.
    listing: Listing,
}

impl Library {
    /// Loads all playbooks. An invalid custom file is skipped and reported, so that it does not
    /// prevent remediation with the others.
    pub(crate) fn load(config: &PlaybooksConfig) -> (Self, Loading) {
        // A test lints every built-in playbook.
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

    /// Rereads the custom directory. A playbook keeps its previous version if its file is
    /// unreadable, is invalid or rejects the configured parameters. An editing mistake therefore
    /// neither removes a playbook nor restores the built-in one that it overrides.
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
        // A misspelled name must not silently drop a limit that the operator configured.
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
                let instead = "`hale playbook ls` lists the playbooks".into();
                let why = format!("unknown playbook `{name}`");
                loading.mistakes.push(mistake(&section, why, instead));
            }
        }
        if !loading.mistakes.is_empty() {
            // A new playbook may be the missing one under another name, without its configured
            // limits.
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

    /// Parses the custom playbooks. If two have the same name, the later one wins.
    fn own(&self, listing: &Listing, findings: &mut Vec<Finding>) -> Vec<Known> {
        let mut own = vec![];
        for (path, text) in listing.texts() {
            let file = path.to_string_lossy();
            let unreadable = |why| {
                let instead = "make it a readable UTF-8 file of at most 256 KiB".into();
                vec![mistake(
                    &file,
                    format!("cannot read the file: {why}"),
                    instead,
                )]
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

    /// Returns the digest of each playbook by name.
    pub(crate) fn editions(&self) -> BTreeMap<PlaybookName, Digest> {
        self.all()
            .map(|k| (k.playbook.name.clone(), k.playbook.digest))
            .collect()
    }

    pub(crate) fn playbooks(&self) -> Vec<Arc<Playbook>> {
        self.all().map(|k| Arc::clone(&k.playbook)).collect()
    }

    /// Returns the playbooks as catalogue entries for ranking.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        self.all().map(|k| Entry::from(&*k.playbook)).collect()
    }
}

/// The problems found while loading.
#[derive(Debug, Default)]
pub(crate) struct Loading {
    /// Problems in playbooks. Files with errors are skipped.
    pub(crate) findings: Vec<Finding>,
    /// Errors in the configuration. They prevent the node from starting.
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

/// Lints a playbook and returns the findings in API form.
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
