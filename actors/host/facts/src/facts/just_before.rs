//! What happened on the host shortly before an outage, and is no change of the service itself.

use super::Facts;
use hale_host::work::upgrades::{self, Upgrade};
use hale_host::{blocking, time};
use hale_model::circumstances::LEAD_PERIOD;
use hale_model::human::clock;
use hale_model::{Change, Timestamp};
use std::ops::RangeInclusive;

const MAX_PACKAGES: usize = 3;
const MAX_RESTARTS: usize = 2;

/// Returns a line for each restart of a dependency, and one for the packages that `changes` do not name.
pub async fn outage(
    facts: &Facts,
    dependencies: &[Facts],
    changes: &[Change],
    began_at: Timestamp,
) -> Vec<String> {
    let period = began_at.minus(LEAD_PERIOD)..=began_at;

    // What has started before the service, as during a boot, has not interrupted it.
    let own_start = started_at(facts).await.unwrap_or(*period.start());
    let later = own_start.max(*period.start())..=began_at;
    let mut lines = vec![];
    for dependency in dependencies {
        lines.extend(Box::pin(restart(dependency, &later)).await);
    }
    lines.truncate(MAX_RESTARTS);

    let mut all = blocking(upgrades::latest).await.unwrap_or_default();
    let is_named = |one: &Upgrade| {
        let mut words = changes.iter().flat_map(|change| change.summary.split(' '));
        words.any(|word| word == one.name)
    };
    all.retain(|one| period.contains(&one.at) && !is_named(one));
    lines.extend(packages(&all));
    lines
}

async fn started_at(facts: &Facts) -> Option<Timestamp> {
    let service = facts.service().await.ok()?.filter(|own| own.is_running)?;
    Some(time::now().minus(service.age?))
}

async fn restart(dependency: &Facts, period: &RangeInclusive<Timestamp>) -> Option<String> {
    let at = started_at(dependency).await?;
    period.contains(&at).then_some(())?;

    let created_at = match dependency.container().await.ok().flatten() {
        Some(container) => Box::pin(container.created_at()).await.ok(),
        None => None,
    };
    let verb = match created_at.is_some_and(|at| period.contains(&at)) {
        true => "recreated",
        false => "started",
    };
    let name = dependency.name();
    Some(format!(
        "{name}, which it needs, was {verb} at {}",
        clock(at)
    ))
}

/// Names the latest packages, and counts the others.
fn packages(all: &[Upgrade]) -> Option<String> {
    let describe = |one: &Upgrade| match &one.new {
        Some(new) => format!("{} {} to {new}", one.name, one.old),
        None => format!("{} removed", one.name),
    };
    let mut named = Vec::from_iter(all.iter().rev().take(MAX_PACKAGES).map(describe));
    let more = all.len() - named.len();
    named.extend((more > 0).then(|| format!("and {more} more in /var/log/dpkg.log")));

    let at = clock(all.last()?.at);
    Some(format!(
        "packages changed on the host at {at}: {}",
        named.join(", ")
    ))
}
