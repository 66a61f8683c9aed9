//! `facts.holders`: who holds the resources that are exhausted.
//!
//! The module of each resource first compares its use with its limit, which is cheap. Processes,
//! sockets and files are listed only for a resource that is nearly exhausted.

mod clients;
mod connections;
mod limits;
mod share;
mod storage;
mod workers;

use super::{Facts, Read, cause};
use futures_util::future::{BoxFuture, join_all};
use hale_host::owners::Owners;
use hale_host::proc::system::stretched;
use hale_host::sockets::Connection;
use hale_host::text::excerpt;
use hale_host::{ReadError, tool};
use hale_model::Consumer;
use serde::Serialize;
use std::time::Duration;
use tokio::sync::OnceCell;

/// The limit for one resource, so that a hung mount or server does not hide the others.
const RESOURCE_TIMEOUT: Duration = Duration::from_secs(11);
/// The use from which a limit counts as nearly reached.
const NEARLY_FULL_PERCENT: u64 = 90;
/// The share from which the overlapping runs of a job explain a shortage.
const MIN_OVERLAP_PERCENT: u64 = 25;

/// The [holders](decisions.md#holders) of the exhausted resources that concern the incident. It
/// always applies.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Holders {
    /// At most 3 for each limit and 10 in all, largest share first.
    pub items: Vec<Holder>,
    /// The `job` of the first item of the kind `overlapping_job`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overlapping_job: Option<String>,
    /// The resources that could not be examined, each with the cause.
    pub unreadable: Vec<String>,
}

/// One holder of one resource.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Holder {
    /// `memory`, `disk`, `inodes`, `connections`, `processes` or `workers`.
    pub resource: &'static str,
    /// What holds it. An `overlapping_job` has several runs, and ending them would free at least 25 %.
    pub kind: Kind,
    /// The unit, redacted command, program, address or path.
    pub name: String,
    /// The bytes or the number that it holds.
    pub amount: u64,
    /// Its share of the resource.
    pub percent: u64,
    /// The ID of a job, by which a `process` step selects its runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// All of this as one statement.
    pub text: String,
    /// The share leaves out the clients on other hosts.
    #[serde(skip)]
    is_partial: bool,
}

/// The kinds of holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A service of the system manager.
    Unit,
    /// A job of cron or a timer.
    Job,
    /// A job whose runs have piled up.
    OverlappingJob,
    /// Other processes of one name and user.
    Program,
    /// A network address or a database's user.
    Client,
    /// A file or directory.
    Files,
}

impl Holders {
    const MAX_ITEMS: usize = 10;

    /// Combines the resources. Finding nothing proves nothing if a search timed out.
    fn of(results: Vec<Found>) -> Result<Self, ReadError> {
        let (mut all, mut timed_out) = (Self::default(), false);
        for result in results {
            timed_out |= matches!(result, Err(ReadError::TimedOut(_)));
            match result {
                Ok(items) => all.items.extend(items),
                Err(why) => all.unreadable.push(excerpt(&why.to_string())),
            }
        }
        match timed_out && all.items.is_empty() {
            true => Err(ReadError::TimedOut(all.unreadable.join("; "))),
            false => Ok(all),
        }
    }

    /// Returns whether a unit holds most of the connections of a database that has none left.
    pub fn is_exhausted_by(&self, unit: &str) -> bool {
        let mut own = self
            .items
            .iter()
            .filter(|h| h.kind == Kind::Unit && h.name == unit);
        own.any(|h| h.resource == "connections" && h.percent > 50 && !h.is_partial)
    }

    /// Returns the holders as an incident carries them, each named `KIND:NAME`.
    pub fn consumers(&self) -> Vec<Consumer> {
        let consumer = |holder: &Holder| {
            let kind = serde_json::json!(holder.kind);
            Consumer {
                resource: holder.resource.to_owned(),
                name: format!("{}:{}", kind.as_str().unwrap_or_default(), holder.name),
                amount: holder.amount as f64,
                unit: share::unit_of(holder.resource).to_owned(),
                text: holder.text.clone(),
            }
        };
        self.items.iter().map(consumer).collect()
    }
}

type Found = Result<Vec<Holder>, ReadError>;

/// The lists that several resources need, each read at most once.
struct Survey<'a> {
    facts: &'a Facts,
    owners: OnceCell<Owners>,
    sockets: OnceCell<Vec<Connection>>,
}

impl Survey<'_> {
    async fn owners(&self) -> Result<&Owners, ReadError> {
        self.owners.get_or_try_init(Owners::read).await
    }

    async fn sockets(&self) -> Result<(&[Connection], &Owners), ReadError> {
        let sockets = Box::pin(self.sockets.get_or_try_init(tool::sockets));
        let (all, owners) = tokio::join!(sockets, self.owners());
        Ok((all?.as_slice(), owners?))
    }

    /// Returns whether a shortage of something that the target shares with others may concern it:
    /// its incident has errors, or a metric whose name contains one of `topics`.
    fn is_affected(&self, topics: &[&str]) -> bool {
        let incident = &self.facts.target().incident;
        let anomalies = incident["anomalies"].as_array().into_iter().flatten();
        let metrics: Vec<&str> = anomalies.filter_map(|a| a["metric"].as_str()).collect();
        let is_related = |metric: &&str| {
            metric.starts_with("health.") || topics.iter().any(|topic| metric.contains(*topic))
        };
        metrics.is_empty() || incident["events"].get(0).is_some() || metrics.iter().any(is_related)
    }
}

pub(super) async fn read(facts: &Facts) -> Read<Holders> {
    let survey = Survey {
        facts,
        owners: OnceCell::new(),
        sockets: OnceCell::new(),
    };
    let results = join_all([
        examine("memory and processes", Box::pin(limits::holders(&survey))),
        examine("disks", Box::pin(storage::holders(&survey))),
        examine(
            "PostgreSQL",
            Box::pin(connections::holders(&survey, "postgresql")),
        ),
        examine("MySQL", Box::pin(connections::holders(&survey, "mysql"))),
        examine("Redis", Box::pin(connections::holders(&survey, "redis"))),
        examine("workers", Box::pin(workers::holders(&survey))),
    ]);
    let mut all = Holders::of(results.await)?;
    for item in &mut all.items {
        if item.kind == Kind::OverlappingJob && !explains_fault(item.resource, facts).await {
            item.kind = Kind::Job;
        }
    }
    all.items
        .sort_by_key(|item| std::cmp::Reverse(item.percent));
    all.items.truncate(Holders::MAX_ITEMS);
    let overlapping = all
        .items
        .iter()
        .find(|item| item.kind == Kind::OverlappingJob);
    all.overlapping_job = overlapping.and_then(|item| item.job.clone());
    Ok(Some(all))
}

async fn examine(resource: &str, search: BoxFuture<'_, Found>) -> Found {
    match tokio::time::timeout(stretched(RESOURCE_TIMEOUT), search).await {
        Err(_) | Ok(Err(ReadError::TimedOut(_))) => {
            Err(ReadError::TimedOut(format!("{resource}: timed out")))
        }
        Ok(found) => found.map_err(|why| ReadError::Unreadable(format!("{resource}: {why}"))),
    }
}

/// Returns whether freeing a resource can help the target. Runs also pile up in front of a service
/// that hangs, and a service can be down for another reason during a shortage.
async fn explains_fault(resource: &str, facts: &Facts) -> bool {
    use cause::Kind::{Busy, DependencyDown, DiskFull, OutOfMemory, ResourceLimit};
    let is_down = matches!(facts.unit().await, Ok(Some(unit)) if unit.is_down());
    let causes: &[cause::Kind] = match resource {
        "workers" => &[Busy],
        _ if is_down => &[DependencyDown, DiskFull, OutOfMemory, ResourceLimit],
        _ => return true,
    };
    matches!(facts.cause().await, Ok(Some(found)) if causes.contains(&found.kind))
}

fn is_nearly_full(used: u64, limit: u64) -> bool {
    hale_host::proc::usage::percent(used, Some(limit)) >= NEARLY_FULL_PERCENT
}

#[cfg(test)]
mod tests;
