//! `hale init --if-missing` on a host that already belongs to a cluster.

use super::setup::{advertised_when_bound, data_dir_of, host_of, settings_in};
use super::{InitResult, NodeError, standalone};
use hale_cluster::address_book::{Settings, default_bind};
use hale_config::Config;
use hale_storage::data_dir::{stored_cluster, stored_key};

/// Describes the cluster that the data directory belongs to, if any. It only reads, so the node may
/// be running.
///
/// # Errors
/// Fails if the directory's files cannot be read.
pub fn existing_cluster(config: &Config) -> Result<Option<InitResult>, NodeError> {
    let dir = data_dir_of(config);
    let (Some(cluster), Some(key)) = (stored_cluster(&dir)?, stored_key(&dir)?) else {
        return Ok(None);
    };
    // An interrupted `hale init` leaves an ID and a key, but no settings.
    let is_complete = Settings::read(&dir)?.bind.is_some() || standalone::has_run(&dir);
    if !is_complete || standalone::is_standalone(&dir) {
        return Ok(None);
    }
    let settings = settings_in(config, &dir)?;
    let bind = settings.bind.unwrap_or_else(|| default_bind(&[]));
    Ok(Some(InitResult {
        created: false,
        cluster: format!("{cluster:016x}"),
        node: key.node_id(),
        host: host_of(config)?,
        data_dir: dir,
        bind,
        advertise: advertised_when_bound(&settings, bind),
        was_standalone: false,
        admin: None,
    }))
}
