//! Loads the playbooks at start-up. The published ones follow once the ledger is open.

use super::check::check_playbook_settings;
use hale_config::{ConfigError, PlaybooksConfig};
use hale_consensus::Consensus;
use hale_pipeline::library::{Library, LoadReport, PublishedFiles};
use std::path::Path;
use std::sync::Arc;

/// Adds the published playbooks, and fails if the configuration does not match the result.
pub(super) async fn add_published(
    local: (Library, LoadReport),
    config: &PlaybooksConfig,
    consensus: &Consensus,
    data_dir: &Path,
) -> Result<Library, ConfigError> {
    let load = |library: &Library| {
        let published = Arc::new(consensus.read_stale(PublishedFiles::of));
        published.write_copy(data_dir);
        library.with_published(published, config)
    };
    let (mut library, mut report) = match consensus.read_stale(|l| l.publication().is_some()) {
        true => load(&local.0),
        false => local,
    };
    // The configuration may name a playbook that was published while this node was down.
    if !report.config_errors.is_empty() && consensus.read(|_| ()).await.is_ok() {
        (library, report) = load(&library);
    }
    check_playbook_settings(&report)?;
    report.log_findings();
    for problem in library.problems() {
        tracing::error!("{problem}");
    }
    Ok(library)
}
