//! Reads the state, counters and IPv4 routes of network interfaces.

pub use procfs::net::RouteEntry;

use super::{file, net};
use crate::ReadError;
use procfs::FromBufRead;
use procfs::net::{DeviceStatus, RouteEntries};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;

const INTERFACES: &str = "/sys/class/net";
const ROUTES: &str = "/proc/net/route";
/// Only this much of the routing table is read, because a router can have a million routes.
const MAX_ROUTES_BYTES: u64 = 64 << 10;

/// The state of an interface.
#[derive(Debug, Clone, Copy)]
pub struct LinkState {
    /// Whether it is administratively up.
    pub is_up: bool,
    /// How often it has gained or lost its carrier.
    pub changes: u64,
}

/// Reads the state of each interface, by name.
pub fn states() -> Result<BTreeMap<String, LinkState>, ReadError> {
    let entries = fs::read_dir(INTERFACES).map_err(|e| ReadError::io(INTERFACES, &e))?;
    let states = entries.filter_map(|entry| {
        let name = entry.ok()?.file_name().into_string().ok()?;
        let is_up = net::is_interface_up(&name).ok()?;
        let changes = file::text(&format!("{INTERFACES}/{name}/carrier_changes"));
        let changes = changes.unwrap_or_default().trim().parse().unwrap_or(0);
        Some((name, LinkState { is_up, changes }))
    });
    Ok(states.collect())
}

/// Reads the traffic counters of each interface, by name.
pub fn counters() -> Result<BTreeMap<String, DeviceStatus>, ReadError> {
    let all = procfs::net::dev_status().map_err(|e| ReadError::procfs("/proc/net/dev", e))?;
    Ok(all.into_iter().collect())
}

/// Reads the first routes of the main table.
pub fn routes() -> Result<Vec<RouteEntry>, ReadError> {
    let mut table = vec![];
    let read = File::open(ROUTES).and_then(|f| f.take(MAX_ROUTES_BYTES).read_to_end(&mut table));
    read.map_err(|e| ReadError::io(ROUTES, &e))?;
    parse_routes(&table)
}

/// Parses the complete lines of a routing table.
pub fn parse_routes(table: &[u8]) -> Result<Vec<RouteEntry>, ReadError> {
    let end = table.iter().rposition(|byte| *byte == b'\n');
    let routes = RouteEntries::from_buf_read(&table[..end.map_or(0, |end| end + 1)]);
    Ok(routes.map_err(|e| ReadError::procfs(ROUTES, e))?.0)
}
