//! The node's playbooks: built-in, published and local ones. Of two with the same name, a local
//! one replaces a published one, which replaces a built-in one.

mod directory;
mod published;
mod scripts;
mod selection;
mod service_keys;
#[cfg(test)]
mod tests;

pub(crate) use directory::Listing;
pub use directory::{Contents, Skip};
pub use published::PublishedFiles;
pub use scripts::{read_script, with_scripts};

use hale_api::{FindingView, PublishedStatus};
use hale_config::PlaybooksConfig;
use hale_decision::autonomy::Origin;
use hale_decision::catalogue::Entry;
use hale_model::ledger::Publication;
use hale_model::{Digest, PlaybookName, sync};
use hale_playbooks::{Finding, Group, Header, Impact, LazyPlaybook, Playbook, Proof};
use published::PUBLISHED_SOURCE;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, RwLock};

/// The `source` of built-in playbooks.
const BUILT_IN_SOURCE: &str = "library";

/// A playbook with its source.
#[derive(Debug, Clone)]
pub struct LoadedPlaybook {
    /// The playbook, parsed on first use.
    pub playbook: LazyPlaybook,
    /// `library`, `published` or a file path.
    pub source: String,
    /// The version in its metadata.
    pub version: String,
    /// Whether it is routine or a change.
    pub impact: Impact,
    /// Whether it is built in, acts and was never tested.
    pub is_experimental: bool,
    /// Its group in the built-in library.
    pub group: Group,
    /// Whether it is experimental or retired and nothing opts in, so that it is not ranked.
    is_set_aside: bool,
    is_product_restart: bool,
    service_keys: Arc<BTreeSet<String>>,
    declared_proof: Proof,
    /// What ranking needs, so that it parses no playbook.
    entry: Arc<Entry>,
    /// `None` for a built-in playbook.
    text: Option<Arc<str>>,
}

impl LoadedPlaybook {
    /// Returns the proof level. Hale's tests do not cover custom playbooks, so those are only
    /// linted, whatever they declare.
    pub fn proof(&self) -> Proof {
        if self.source == BUILT_IN_SOURCE {
            self.declared_proof
        } else {
            Proof::Linted
        }
    }

    /// Returns the origin, which determines the initial autonomy level.
    pub fn origin(&self) -> Origin {
        match self.proof() {
            Proof::Proven => Origin::Proven,
            _ if self.is_experimental => Origin::Experimental,
            _ if self.source == BUILT_IN_SOURCE => Origin::Linted,
            _ => Origin::Own,
        }
    }

    /// Returns whether it can be chosen for an incident by its own signature.
    pub fn is_ranked(&self) -> bool {
        (self.entry.is_ranked || self.group.replacement().is_some()) && !self.is_set_aside
    }

    /// Returns what ranking knows about it.
    pub fn entry(&self) -> &Entry {
        &self.entry
    }

    fn is_local(&self) -> bool {
        ![BUILT_IN_SOURCE, PUBLISHED_SOURCE].contains(&self.source.as_str())
    }

    /// Returns the playbook's file.
    pub fn text(&self) -> String {
        let built_in = || hale_playbooks::built_in(self.playbook.name.as_str());
        let text = self.text.as_deref().map(str::to_owned);
        text.or_else(built_in).unwrap_or_default()
    }

    fn built_in(mut header: Header) -> Self {
        Self {
            playbook: LazyPlaybook::built_in(&header),
            source: BUILT_IN_SOURCE.to_owned(),
            version: header.version.clone(),
            impact: header.impact,
            // `experimental = true` must rank every playbook that is listed as experimental.
            is_experimental: header.is_experimental
                && header.is_ranked
                && header.group.replacement().is_none(),
            group: header.group.clone(),
            is_set_aside: false,
            is_product_restart: header.is_product_restart,
            service_keys: Arc::new(std::mem::take(&mut header.service_keys)),
            declared_proof: header.proof,
            entry: Arc::new(header.into()),
            text: None,
        }
    }

    fn new(playbook: Playbook, text: &str, source: &str) -> Self {
        let summary = Self::built_in(Header::from(&playbook));
        Self {
            playbook: playbook.into(),
            source: source.to_owned(),
            text: Some(text.into()),
            ..summary
        }
    }

    /// Validates the configured parameter values and makes them the playbook's defaults.
    fn with_configured_params(
        self,
        config: &PlaybooksConfig,
        warnings: &mut Vec<Finding>,
    ) -> Result<Self, Finding> {
        let name = &self.playbook.name;
        let params = config.params.get(name.as_str());
        let Some((params, playbook)) = params.and_then(|p| Some((p, self.playbook.get()?))) else {
            return Ok(self);
        };
        let mut playbook = Arc::unwrap_or_clone(playbook);
        warnings.extend(obsolete_settings(&playbook, config));
        for (param, value) in params {
            if playbook.obsolete_parameters.contains(param) {
                continue;
            }
            set_default(&mut playbook, param, value).map_err(|why| {
                let instead = format!("`hale playbook show {name}` lists its parameters");
                error_finding(&format!("[playbooks.params.{name}]"), why, instead)
            })?;
        }
        // A parameter with a configured value no longer reads the service's key.
        Ok(Self::new(playbook, &self.text(), &self.source))
    }
}

/// Returns a warning for each obsolete parameter that the configuration sets.
fn obsolete_settings(playbook: &Playbook, config: &PlaybooksConfig) -> Vec<Finding> {
    let section = format!("[playbooks.params.{}]", playbook.name);
    let params = config.params.get(playbook.name.as_str()).into_iter();
    let messages = params
        .flatten()
        .filter_map(|(p, _)| playbook.obsolete_warning(p));
    let warning =
        |message| warning_finding(&section, message, "remove it from the configuration".into());
    messages.map(warning).collect()
}

fn set_default(playbook: &mut Playbook, param: &str, value: &Value) -> Result<(), String> {
    let given = BTreeMap::from([(param.to_owned(), value.clone())]);
    // Check only this parameter; the others are resolved when the playbook is planned.
    let mut isolated = playbook.clone();
    isolated.parameters.retain(|p| p.name == param);
    let resolved = hale_playbooks::settle(&isolated, &hale_playbooks::Env::new(), &given);
    let mut values = resolved.map_err(|e| e.to_string())?;
    let slot = playbook.parameters.iter_mut().find(|p| p.name == param);
    let slot = slot.ok_or_else(|| format!("unknown parameter `{param}`"))?;
    (slot.default, slot.from) = (values.remove(param), None);
    Ok(())
}

/// The library in use, shared between clones. A reload does not change snapshots already taken.
#[derive(Debug, Clone)]
pub struct SharedLibrary(Arc<RwLock<Arc<Library>>>);

impl SharedLibrary {
    /// Shares a library.
    pub fn new(library: Library) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(library))))
    }

    /// Returns the current library.
    pub fn snapshot(&self) -> Arc<Library> {
        Arc::clone(&sync::read(&self.0))
    }

    pub(crate) fn replace(&self, library: Arc<Library>) {
        *sync::write(&self.0) = library;
    }
}

/// A snapshot of the node's playbooks.
#[derive(Debug, Default)]
pub struct Library {
    active: BTreeMap<PlaybookName, LoadedPlaybook>,
    /// The unmodified built-in playbooks, including those that a custom one overrides.
    built_in: Vec<LoadedPlaybook>,
    /// The listing of the custom directory when it was read.
    listing: Listing,
    published: Arc<PublishedFiles>,
    /// The published playbooks that a local file replaces.
    overridden: Vec<PlaybookName>,
    /// Why published playbooks are not loaded on this host.
    problems: Vec<String>,
    /// The retired playbooks that have earned autonomy.
    earned: BTreeSet<PlaybookName>,
}

impl Library {
    /// Loads all playbooks. An invalid custom file is skipped and reported, so that it does not
    /// prevent remediation with the others.
    pub fn load(config: &PlaybooksConfig) -> (Self, LoadReport) {
        let headers = hale_playbooks::built_in_headers();
        Self {
            built_in: headers.into_iter().map(LoadedPlaybook::built_in).collect(),
            ..Self::default()
        }
        .reload(config)
    }

    /// Rereads the custom directory. A playbook keeps its previous version if its file is
    /// unreadable, is invalid or rejects the configured parameters. An editing mistake therefore
    /// neither removes a playbook nor restores the built-in one that it overrides.
    pub fn reload(&self, config: &PlaybooksConfig) -> (Self, LoadReport) {
        self.with_published(Arc::clone(&self.published), config)
    }

    /// Like [`Self::reload`], with other published playbooks.
    pub fn with_published(
        &self,
        published: Arc<PublishedFiles>,
        config: &PlaybooksConfig,
    ) -> (Self, LoadReport) {
        let mut report = LoadReport::default();
        let directory = config.directory.as_deref();
        let mut next = Self {
            built_in: self.built_in.clone(),
            listing: directory.map(Listing::of).unwrap_or_default(),
            published,
            earned: self.earned.clone(),
            ..Self::default()
        };
        let custom = self.custom(&mut next.listing, &mut report.findings);
        let mut all = next.by_precedence(custom);
        next.check_names(&all, config, &mut report);
        if !report.config_errors.is_empty() {
            // A new playbook may be the missing one under another name, without its configured
            // limits.
            for name in all.keys().filter(|name| !self.active.contains_key(*name)) {
                let why = "`[playbooks]` names an unknown playbook; run `hale config check`";
                let problem = next.published.contains(name).then(|| not_loaded(name, why));
                next.problems.extend(problem);
            }
            all.retain(|name, _| self.active.contains_key(name));
        }
        for (name, loaded) in all {
            let is_local = loaded.is_local();
            let loaded = match loaded.with_configured_params(config, &mut report.findings) {
                Ok(loaded) => Some(loaded),
                // The previous version is no fallback here: it may just have been reverted.
                Err(error) if !is_local && next.published.names.contains(&name) => {
                    let why = format!("{}: {}", error.file, error.message);
                    next.problems.push(not_loaded(&name, &why));
                    report.conflicts.push(error);
                    None
                }
                Err(error) => {
                    report.config_errors.push(error);
                    self.get(&name).cloned()
                }
            };
            if !config.disabled.iter().any(|n| n == name.as_str()) {
                next.active.extend(loaded.map(|loaded| (name, loaded)));
            }
        }
        next.select(config, &mut report);
        report.findings.extend(next.unread_keys(config));
        (next, report)
    }

    /// Returns the playbook with the highest precedence for each name.
    fn by_precedence(
        &mut self,
        local: Vec<LoadedPlaybook>,
    ) -> BTreeMap<PlaybookName, LoadedPlaybook> {
        let named = |loaded: LoadedPlaybook| (loaded.playbook.name.clone(), loaded);
        let mut all: BTreeMap<_, _> = self.built_in.iter().cloned().map(named).collect();
        let local: BTreeMap<_, _> = local.into_iter().map(named).collect();
        for (name, parsed) in self.published.parse() {
            all.remove(name);
            match parsed {
                _ if local.contains_key(name) => self.overridden.push(name.clone()),
                Ok(loaded) => all.extend([named(loaded)]),
                Err(why) => self.problems.push(not_loaded(name, &why)),
            }
        }
        all.extend(local);
        all
    }

    /// Reports unknown names in the configuration, because a misspelled one must not silently drop
    /// a limit. A playbook that is no longer published must not keep the node from starting.
    fn check_names(
        &self,
        all: &BTreeMap<PlaybookName, LoadedPlaybook>,
        config: &PlaybooksConfig,
        report: &mut LoadReport,
    ) {
        let with_params = config.params.keys();
        let with_params = with_params.map(|n| (format!("[playbooks.params.{n}]"), n));
        let disabled = config.disabled.iter();
        let disabled = disabled.map(|n| ("[playbooks] disabled".to_owned(), n));
        for (section, name) in with_params.chain(disabled) {
            let is_named = |known: &PlaybookName| known.as_str() == name;
            if all.keys().any(is_named) {
                continue;
            }
            let instead = "`hale playbook ls` lists the playbooks".into();
            if self.published.names.iter().any(is_named) {
                let why = format!("playbook `{name}` was published, but is not loaded now");
                report
                    .findings
                    .push(warning_finding(&section, why, instead));
            } else {
                let why = format!("unknown playbook `{name}`");
                report
                    .config_errors
                    .push(error_finding(&section, why, instead));
            }
        }
    }

    /// Returns the published version that this library contains.
    pub fn publication(&self) -> Option<&Publication> {
        self.published.publication.as_ref()
    }

    /// Returns the published version, and the playbooks that local files replace.
    pub fn published_status(&self) -> PublishedStatus {
        PublishedStatus {
            version: self.publication().map_or(0, |p| p.version),
            overridden: self.overridden.clone(),
        }
    }

    /// Returns the problems found while loading.
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    /// Parses the custom playbooks. If two have the same name, the later one wins.
    fn custom(&self, listing: &mut Listing, findings: &mut Vec<Finding>) -> Vec<LoadedPlaybook> {
        let mut custom = vec![];
        for (path, text) in listing.read() {
            let file = path.to_string_lossy();
            let read = text.and_then(|text| {
                hale_playbooks::parse(&file, &text).map(|p| LoadedPlaybook::new(p, &text, &file))
            });
            match read {
                Ok(loaded) => custom.push(loaded),
                Err(errors) => {
                    findings.extend(errors);
                    let is_from_path = |k: &&LoadedPlaybook| {
                        k.is_local() && Path::new(&k.source).starts_with(&path)
                    };
                    custom.extend(self.active.values().filter(is_from_path).cloned());
                }
            }
        }
        custom
    }

    pub(crate) fn listing(&self) -> &Listing {
        &self.listing
    }

    /// Returns the playbook with this name.
    pub fn get(&self, name: &PlaybookName) -> Option<&LoadedPlaybook> {
        self.active.get(name)
    }

    /// Returns every playbook with its source.
    pub fn all(&self) -> impl ExactSizeIterator<Item = &LoadedPlaybook> {
        self.active.values()
    }

    /// Returns the digest of each playbook by name.
    pub(crate) fn digests(&self) -> BTreeMap<PlaybookName, Digest> {
        self.all()
            .map(|k| (k.playbook.name.clone(), k.playbook.digest))
            .collect()
    }

    /// Returns whether two libraries have equal playbooks, and rank the same ones.
    pub(crate) fn has_same_playbooks(&self, other: &Self) -> bool {
        let state = |k: &LoadedPlaybook| (k.playbook.clone(), k.is_ranked());
        self.all().map(state).eq(other.all().map(state))
    }

    /// Returns every playbook, for the executor.
    pub fn playbooks(&self) -> Vec<LazyPlaybook> {
        self.all().map(|k| k.playbook.clone()).collect()
    }

    /// Returns the playbooks as catalogue entries for ranking.
    pub fn entries(&self) -> Vec<Entry> {
        let entry = |k: &LoadedPlaybook| Entry {
            is_ranked: k.is_ranked(),
            ..Entry::clone(&k.entry)
        };
        self.all().map(entry).collect()
    }
}

/// The problems found while loading.
#[derive(Debug, Default)]
pub struct LoadReport {
    /// Problems in playbooks. Files with errors are skipped.
    pub findings: Vec<Finding>,
    /// Errors in the configuration. They prevent the node from starting.
    pub config_errors: Vec<Finding>,
    /// Parameters that do not fit a published playbook, which is then not loaded. They do not
    /// prevent a start, because a publication could otherwise keep every node down.
    pub conflicts: Vec<Finding>,
}

impl LoadReport {
    /// Logs each finding at the level of its severity.
    pub fn log_findings(&self) {
        for finding in &self.findings {
            match finding.is_error() {
                true => tracing::error!("playbook: {finding}"),
                false if is_about_a_section(finding) => tracing::warn!("{}", describe(finding)),
                false => tracing::warn!("playbook: {finding}"),
            }
        }
    }
}

fn is_about_a_section(finding: &Finding) -> bool {
    finding.file.starts_with('[')
}

/// Formats a finding. One about a section of the configuration has no position.
pub fn describe(finding: &Finding) -> String {
    match is_about_a_section(finding) {
        true => format!("{}: {}; {}", finding.file, finding.message, finding.instead),
        false => finding.to_string(),
    }
}

fn not_loaded(name: &PlaybookName, why: &str) -> String {
    format!("published playbook `{name}` is not loaded on this host: {why}")
}

fn error_finding(section: &str, message: String, instead: String) -> Finding {
    Finding {
        file: section.to_owned(),
        line: 1,
        column: 1,
        severity: hale_playbooks::FindingSeverity::Error,
        message,
        instead,
    }
}

fn warning_finding(section: &str, message: String, instead: String) -> Finding {
    Finding {
        severity: hale_playbooks::FindingSeverity::Warning,
        ..error_finding(section, message, instead)
    }
}

/// Lints a playbook and returns the findings in API form.
pub fn lint(file: &str, text: &str) -> Vec<FindingView> {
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
