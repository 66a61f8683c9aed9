//! Finds where a server stores its data.

use super::nats;
use super::running::RunningUnit;
use hale_model::products;
use std::path::PathBuf;

/// Returns the data directory of a unit that runs `software`.
pub fn data_dir(unit: &RunningUnit, software: &str) -> Option<PathBuf> {
    if software == "nats" {
        return unit.commands.iter().find_map(|c| nats::store_dir(c));
    }
    let is_known = products::works_in_data_dir(software) && unit.directories.len() == 1;
    unit.directories.first().filter(|_| is_known).cloned()
}
