//! Follows the dependencies along which systemd passes a job from one unit to others.

use crate::{ReadError, Runner, Systemd};
use std::collections::BTreeSet;

/// The relations to the units that are started with a unit.
pub const STARTS: &str = "Requires,Wants,BindsTo,Upholds,Triggers";
/// The relations to the units that are stopped or restarted with a unit.
pub const RESTARTS: &str = "ConsistsOf,RequiredBy,BoundBy";
const MAX_UNITS: usize = 512;

/// Returns whether a unit is another one or an alias of it, or leads to it through the relations.
pub async fn reaches(
    from: &str,
    to: &str,
    relations: &str,
    runner: Runner,
) -> Result<bool, ReadError> {
    let (systemd, properties) = (Systemd::new(runner), format!("Id,{relations}"));
    // Almost every unit requires the early boot, which starts no server.
    let mut seen = BTreeSet::from([from.to_owned(), "sysinit.target".to_owned()]);
    let mut next = vec![from.to_owned()];
    while !next.is_empty() {
        if seen.len() > MAX_UNITS {
            let why = format!("{from} has more than {MAX_UNITS} dependencies");
            return Err(ReadError::Unreadable(why));
        }
        let shown = systemd.show(&next, &properties).await?;
        next.clear();
        let lists = shown.iter().flat_map(|unit| unit.iter());
        for unit in lists.flat_map(|(_, list)| list.split_ascii_whitespace()) {
            if unit == to {
                return Ok(true);
            }
            let may_lead_on = [".service", ".socket", ".target"]
                .iter()
                .any(|t| unit.ends_with(t));
            if may_lead_on && seen.insert(unit.to_owned()) {
                next.push(unit.to_owned());
            }
        }
    }
    Ok(false)
}
