//! `hale init` and `hale join` on a host whose node has already run alone, as after a package's unit
//! was started.

use super::setup::{Overrides, advertised, data_dir_of, host_of, ledger_config, settings_in};
use super::{InitResult, NodeError, first_admin, with_ledger};
use hale_cluster::address_book::{AddressBook, Settings, default_bind};
use hale_config::Config;
use hale_storage::data_dir::{DataDir, DataDirError, stored_cluster, stored_key};
use std::path::Path;

/// Returns whether a node has run in the directory. It writes this file once its ledger exists.
pub(super) fn has_run(dir: &Path) -> bool {
    dir.join("api.json").exists()
}

/// Returns whether a node has run in the directory, without `hale init`, a join or any peer.
pub(super) fn is_standalone(dir: &Path) -> bool {
    has_run(dir)
        && Settings::read(dir).is_ok_and(|stored| stored.bind.is_none())
        && AddressBook::open(dir).all().is_empty()
}

/// Stores a cluster port for a standalone node. Returns `None` for any other data directory.
///
/// The node may be running: it reads the settings only when it starts, and never writes them.
/// Adding an admin needs its ledger, and so fails in that case before anything is changed.
pub(super) async fn open_to_peers(
    config: &Config,
    admin: Option<&str>,
) -> Result<Option<InitResult>, NodeError> {
    let dir = data_dir_of(config);
    if !is_standalone(&dir) {
        return Ok(None);
    }
    let (Some(cluster), Some(key)) = (stored_cluster(&dir)?, stored_key(&dir)?) else {
        return Ok(None);
    };
    let mut settings = settings_in(config, &dir)?;
    let bind = *settings.bind.get_or_insert_with(|| default_bind(&[]));
    let advertise = advertised(&settings, bind)?;
    let host = host_of(config)?;
    let admin = match admin {
        None => None,
        Some(name) => {
            let data = DataDir::open(&dir).map_err(|error| match error {
                DataDirError::InUse(dir) => NodeError::StandaloneRunning(dir),
                error => error.into(),
            })?;
            let mut ledger = ledger_config(config, &data, &key, &host, cluster);
            ledger.is_standalone = true;
            let adding = with_ledger(&data, ledger, async |consensus| {
                let added = first_admin::add(consensus, &key, name).await;
                added.map_err(NodeError::FirstAdmin)
            });
            Some(adding.await?)
        }
    };
    settings.write(&dir)?;
    Ok(Some(InitResult {
        created: true,
        cluster: format!("{cluster:016x}"),
        node: key.node_id(),
        host,
        data_dir: dir,
        bind,
        advertise,
        was_standalone: true,
        admin,
    }))
}

/// Reports seeds that a standalone node cannot use, because two audit logs cannot be merged.
/// Seeds in the file are only a warning: a fleet's first node shares that file with the others.
pub(super) fn check_seeds(config: &Config, overrides: &Overrides) -> Result<(), NodeError> {
    let dir = data_dir_of(config);
    if config.cluster.seeds.is_empty() || !is_standalone(&dir) {
        return Ok(());
    }
    if !overrides.seeds.is_empty() {
        return Err(NodeError::Standalone(dir));
    }
    tracing::warn!(
        "ignoring cluster.seeds: this node created its own cluster; to join another, stop it and \
         move {} away",
        dir.display()
    );
    Ok(())
}
