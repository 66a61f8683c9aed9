//! Adds up what each party holds of a resource, and describes the largest shares.

use super::{Holder, Kind, MIN_OVERLAP_PERCENT};
use hale_host::owners::{Owner, Owners};
use hale_host::proc::usage::percent;
use hale_host::text::excerpt;
use hale_model::human;
use std::collections::BTreeMap;

/// The most holders of one limit that are named.
pub(super) const MAX_HOLDERS: usize = 3;
/// A smaller share does not explain a shortage.
pub(super) const MIN_PERCENT: u64 = 10;

/// A user of a resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Party {
    /// Processes on this host, with the address that logs show for them unless it is the default.
    Local(Owner, Option<String>),
    /// An address or a database's user.
    Client(String),
}

/// A resource that is exhausted or nearly so.
#[derive(Debug)]
pub(super) struct Shortage {
    pub(super) resource: &'static str,
    /// The limit or, if that is unknown, the amount in use.
    pub(super) total: u64,
    /// The words after the total, such as `connections to redis`.
    pub(super) label: String,
}

pub(super) fn unit_of(resource: &str) -> &str {
    match resource {
        "memory" | "disk" => "bytes",
        "workers" => "requests",
        counted => counted,
    }
}

/// Names an owner within a sentence.
pub(super) fn describe(owner: &Owner, owners: &Owners) -> String {
    match owner {
        Owner::Unit(unit) => unit.clone(),
        Owner::Program { name, user } => format!("the program {name} (user {user})"),
        Owner::Job(id) => match owners.jobs.get(id) {
            Some(job) if job.runs > 1 => format!(
                "the job {} ({}, {} runs at once)",
                job.command, job.source, job.runs
            ),
            Some(job) => format!("the job {} ({})", job.command, job.source),
            None => format!("the job {id}"),
        },
    }
}

impl Shortage {
    /// Returns the parties with the largest sums.
    pub(super) fn largest(&self, amounts: Vec<(Party, u64)>, owners: &Owners) -> Vec<Holder> {
        let mut sums: BTreeMap<Party, u64> = BTreeMap::new();
        for (party, amount) in amounts {
            let sum = sums.entry(party).or_default();
            *sum = sum.saturating_add(amount);
        }
        let mut sums = Vec::from_iter(sums);
        sums.sort_by_key(|(_, sum)| std::cmp::Reverse(*sum));
        let first = sums.iter().take(MAX_HOLDERS);
        first
            .map(|(party, sum)| self.held_by(party, *sum, owners))
            .filter(|holder| holder.percent >= MIN_PERCENT)
            .collect()
    }

    fn held_by(&self, party: &Party, amount: u64, owners: &Owners) -> Holder {
        let (owner, address) = match party {
            Party::Local(owner, address) => (owner, address),
            Party::Client(name) => {
                return self.holder(Kind::Client, name, &format!("the client {name}"), amount);
            }
        };
        let subject = match address {
            Some(address) => format!("{} at {address}", describe(owner, owners)),
            None => describe(owner, owners),
        };
        match owner {
            Owner::Unit(name) => self.holder(Kind::Unit, name, &subject, amount),
            Owner::Program { name, .. } => self.holder(Kind::Program, name, &subject, amount),
            Owner::Job(id) => {
                let job = owners.jobs.get(id);
                let name = job.map_or(id, |job| &job.command);
                let mut holder = self.holder(Kind::Job, name, &subject, amount);
                let overlaps = job.is_some_and(|job| job.is_scheduled && job.runs > 1);
                if overlaps && holder.percent >= MIN_OVERLAP_PERCENT {
                    holder.kind = Kind::OverlappingJob;
                }
                holder.job = Some(id.clone());
                holder
            }
        }
    }

    pub(super) fn holder(&self, kind: Kind, name: &str, subject: &str, amount: u64) -> Holder {
        // The parts are measured later than the total, and forked processes share pages.
        let amount = amount.min(self.total);
        let percent = percent(amount, Some(self.total));
        let [held, total] = [amount, self.total].map(|n| match unit_of(self.resource) {
            "bytes" => human::size(n),
            _ => human::count(n),
        });
        let (subject, label) = (excerpt(subject), excerpt(&self.label));
        Holder {
            is_partial: false,
            resource: self.resource,
            kind,
            name: excerpt(name),
            amount,
            percent,
            job: None,
            text: format!("{subject} holds {held} ({percent} %) of the {total} {label}"),
        }
    }
}
