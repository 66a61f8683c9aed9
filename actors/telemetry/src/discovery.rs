//! Discovers facts about the host's services that the operator did not configure.
//!
//! The functions here report findings. The caller decides how to merge them with configured values.
//!
//! | module | finds |
//! | --- | --- |
//! | [`servers`] | the configuration that watches each running database, cache or web server |
//! | [`applications`] | the same for any other system unit that listens |
//! | [`containers`] | the same for Docker and Podman containers |
//! | [`by_hand`] | the servers that no manager runs |
//! | [`reboot`] | the services that are missing since a reboot |
//! | [`instances`] | the service that a monitored database or cache belongs to |
//! | [`monitored`] | the software, addresses and log files that the sensor configuration implies |
//! | [`units`] | the unit that runs a service, and its software |
//! | [`addresses`] | the address at which a service accepts clients |
//! | [`storage`] | a server's data directory |
//! | [`upstreams`] | the unit behind a reverse proxy |

pub mod addresses;
pub mod applications;
pub mod by_hand;
pub mod containers;
pub mod instances;
pub mod monitored;
mod nats;
pub(crate) mod own_names;
pub mod reboot;
pub mod running;
pub mod scan;
pub mod servers;
pub mod storage;
pub mod units;
pub mod upstreams;

use std::path::Path;

/// Size limit for another program's configuration file. Hand-written files are far smaller.
const MAX_CONFIG_BYTES: u64 = 1 << 20;

/// Reads another program's configuration, if it is a regular file within the size limit.
fn read_config(path: &Path) -> Option<Vec<u8>> {
    let metadata = hale_host::path::metadata(path).ok()?;
    let is_readable = metadata.is_file() && metadata.len() <= MAX_CONFIG_BYTES;
    is_readable.then(|| hale_host::path::read(path).ok())?
}
