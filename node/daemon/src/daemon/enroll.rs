//! Joins a cluster without running the node, which a service manager then starts.

use super::node::join_or_create;
use super::setup::{ConfigSource, data_dir_of, open_data_dir};
use super::{NodeError, existing_cluster, standalone};
use hale_cluster::join::JoinError;
use hale_membership::join::JoinToken;
use hale_support::logging;

/// Stores a membership in the data directory. Returns false if it already had one.
///
/// # Errors
/// Fails if a node has run alone in the directory, or if no seed admits the host.
pub async fn enroll(mut source: ConfigSource, token: Option<JoinToken>) -> Result<bool, NodeError> {
    let config = source.load()?;
    let dir = data_dir_of(&config);
    if existing_cluster(&config)?.is_some() {
        return Ok(false);
    } else if standalone::is_standalone(&dir) {
        return Err(NodeError::Standalone(dir));
    } else if config.cluster.seeds.is_empty() {
        return Err(JoinError::NoSeeds.into());
    }

    // An interrupted `hale init` leaves the ID of another cluster.
    let (data, dir, key, host) = open_data_dir(&config)?;
    if data.cluster()?.is_some() {
        return Err(NodeError::AlreadyInCluster(dir));
    }

    // The log says why each attempt fails.
    logging::start("warn", config.node.log_format);
    Box::pin(join_or_create(&config, &data, &key, &host, token)).await?;
    Ok(true)
}
