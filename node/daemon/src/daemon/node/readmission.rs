//! Lets an ephemeral host join again after it has expired.
//!
//! The members no longer talk to such a host, so it cannot tell its expiry from an outage. While it
//! has no leader, it repeats its join with its own key, which changes nothing for a member. The
//! response goes to a directory of its own, from which the next start takes it.

use super::{Node, NodeError};
use crate::daemon::setup::join_token;
use hale_cluster::Shared;
use hale_cluster::address_book::{AddressBook, Settings};
use hale_cluster::join::{self, JoinError, JoinParams};
use hale_consensus::Copy;
use hale_consensus::ledger::RULES_WITH_FLEETS;
use hale_model::error::with_causes;
use hale_storage::data_dir::{self, DataDir};
use hale_support::next_tick;
use std::net::SocketAddr;
use std::time::Duration;

/// The directory, within the data directory, that holds the response.
const DIR: &str = "readmission";
/// The time without a leader before the first attempt. It doubles after each.
const INITIAL_DELAY: Duration = Duration::from_secs(6);
const MAX_DELAY: Duration = Duration::from_secs(60);
/// No further pass over the seeds starts after this time.
const JOIN_TIMEOUT: Duration = Duration::from_secs(1);

impl Node {
    /// Returns once this host has joined again after its expiry. The node must then restart, to
    /// load the current members and register its services.
    pub(in crate::daemon) async fn readmitted(&self) {
        let Some(cluster) = &self.cluster else {
            return std::future::pending().await;
        };
        let mut delay = INITIAL_DELAY;
        loop {
            if !self.may_have_expired() {
                delay = INITIAL_DELAY;
                next_tick(INITIAL_DELAY).await;
                continue;
            }
            tokio::time::sleep(delay).await;
            if !self.may_have_expired() {
                continue;
            }
            match self.join_again(&cluster.shared).await {
                Ok(true) => return,
                Ok(false) => {}
                Err(error) => tracing::warn!(
                    "this ephemeral host has no leader and may have expired; it needs a valid join \
                     token in [cluster] token_file to join again: {}",
                    with_causes(&error)
                ),
            }
            discard(&self.data);
            delay = (delay * 2).min(MAX_DELAY);
        }
    }

    fn may_have_expired(&self) -> bool {
        let consensus = &self.consensus;
        let is_enrolled = || consensus.read_stale(|l| l.is_enrolled(&consensus.node()));
        self.config.current().cluster.ephemeral
            && (consensus.metrics().leader.is_none() || !is_enrolled())
    }

    /// Repeats the join, and returns whether the host had expired.
    async fn join_again(&self, cluster: &Shared) -> Result<bool, NodeError> {
        let token = join_token(&self.config.current(), self.token.clone())?;
        let group = self.consensus.group();
        let others = group.members().filter(|p| p.node != self.consensus.node());
        let mut seeds = cluster.settings.seeds.clone();
        seeds.extend(others.map(|peer| peer.addr.clone()));
        let response = DataDir::open(&self.data.join(DIR))?;
        let params = JoinParams {
            data: &response,
            key: &cluster.key,
            host: &cluster.host,
            settings: Settings {
                // The running node has the cluster port.
                bind: (cluster.settings.bind).map(|bind| SocketAddr::new(bind.ip(), 0)),
                seeds,
                ..cluster.settings.clone()
            },
            token: &token,
            timeout: Some(JOIN_TIMEOUT),
        };
        join::join(params).await?;
        let ledger = stored_response(&self.data)?.and_then(|copy| copy.ledger().ok());
        // An expiry deletes the host's settings from the ledger.
        Ok(ledger.is_some_and(|ledger| {
            ledger.rules() >= RULES_WITH_FLEETS
                && !ledger.participation(&self.consensus.node()).is_ephemeral()
        }))
    }
}

/// Takes over the ledger and the addresses that a readmission stored before the restart.
pub(super) fn adopt(data: &DataDir) -> Result<(), NodeError> {
    if let Some(copy) = stored_response(data)? {
        let dir = data.join("ledger");
        let own = Copy::read(&dir).map_err(JoinError::from)?;
        if own.is_none_or(|own| own.applied < copy.applied) {
            copy.write(&dir).map_err(JoinError::from)?;
        }
        AddressBook::open(data.path()).update(AddressBook::open(&data.join(DIR)).all(), |_| true);
    }
    discard(data);
    Ok(())
}

/// Returns the ledger of a complete response from this node's own cluster.
fn stored_response(data: &DataDir) -> Result<Option<Copy>, JoinError> {
    let (dir, own) = (data.join(DIR), data.cluster()?);
    if own.is_none() || data_dir::stored_cluster(&dir)? != own {
        return Ok(None);
    }
    Ok(Copy::read(&dir.join("ledger"))?)
}

fn discard(data: &DataDir) {
    let dir = data.join(DIR);
    if let Err(error) = std::fs::remove_dir_all(&dir)
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(%error, "failed to remove {}", dir.display());
    }
}
