//! `hale init` and `hale join` on a host whose node has already run alone, as after a package's unit
//! was started.

use super::setup::{Overrides, advertised, data_dir_of, host_of, settings_in};
use super::{InitResult, NodeError};
use crate::cluster::address_book::{AddressBook, Settings, default_bind};
use crate::config::Config;
use crate::storage::data_dir::{stored_cluster, stored_key};
use std::path::Path;

/// Returns whether a node has run in the directory, without `hale init`, a join or any peer.
fn is_standalone(dir: &Path) -> bool {
    // A node writes this file once its ledger exists.
    dir.join("api.json").exists()
        && Settings::read(dir).is_ok_and(|stored| stored.bind.is_none())
        && AddressBook::open(dir).all().is_empty()
}

/// Stores a cluster port for a standalone node. Returns `None` for any other data directory.
///
/// The node may be running: it reads the settings only when it starts, and never writes them.
pub(super) fn open_to_peers(config: &Config) -> Result<Option<InitResult>, NodeError> {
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
    settings.write(&dir)?;
    Ok(Some(InitResult {
        cluster: format!("{cluster:016x}"),
        node: key.node_id(),
        host,
        data_dir: dir,
        bind,
        advertise,
        was_standalone: true,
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
