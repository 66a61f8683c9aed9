//! `facts.container`: the state of the service's container.

use super::{Facts, Read};
use hale_host::Optional;
use hale_host::container::Reference;

pub use hale_host::container::Container;

pub(super) async fn read(facts: &Facts) -> Read<Container> {
    let Some(reference) = Reference::of(facts.target()) else {
        return Ok(None);
    };
    let mut found = reference.inspect().await.optional()?;
    if let Some(container) = &mut found {
        let unit = facts.target().text("unit").map(str::to_owned);
        container.owner = container.owner.take().or(unit);
        container.sidecars = container.find_sidecars().await;
    }
    Ok(found)
}

/// Returns the container of a service that has no unit. If the engine cannot be read, the other
/// facts rest on the service's port and checks, as for any service without a unit.
pub(crate) async fn in_place_of_unit(facts: &Facts) -> Option<&Container> {
    match facts.target().text("unit") {
        Some(_) => None,
        None => facts.container().await.ok().flatten(),
    }
}
