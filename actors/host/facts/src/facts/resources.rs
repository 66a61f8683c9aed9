//! What all facts of a node share.

use hale_host::Clients;
use hale_services::Monitoring;
use hale_snapshots::known_good::Store;

/// The parts of a node that outlive one reading of facts.
#[derive(Default)]
pub struct Resources {
    /// The connections to the host's services.
    pub clients: Clients,
    /// The snapshots of the services.
    pub known_good: Store,
    /// The monitors of the services.
    pub monitoring: Monitoring,
}
