//! Checks that a page about a service is open at some time within the deadline of each of its outages.

use super::Violation;
use crate::event::{Happened, What};
use std::collections::{BTreeMap, BTreeSet};

/// The default of `[notify] deadline`.
const DEADLINE_MS: u64 = 60_000;

pub(super) fn judge(log: &[Happened]) -> Vec<Violation> {
    // Since when each outage has waited for a page, or `None` once that is settled.
    let mut outages = BTreeMap::<(usize, &String), Option<u64>>::new();
    let mut pages = BTreeSet::<(&String, &String)>::new();
    let mut violations = vec![];
    for Happened { at_ms, what } in log {
        for (&(host, service), waiting) in &mut outages {
            if pages.iter().any(|(paged, _)| *paged == service) {
                *waiting = None;
            } else if let Some(since_ms) = waiting.take_if(|since| *at_ms > *since + DEADLINE_MS) {
                violations.push(Violation::NotPaged {
                    since_ms,
                    host,
                    service: service.clone(),
                });
            }
        }
        match what {
            What::Failing { host, services } => {
                outages.retain(|(other, service), _| other != host || services.contains(*service));
                for service in services {
                    outages.entry((*host, service)).or_insert(Some(*at_ms));
                }
            }
            What::Paged { service, alert, .. } => {
                pages.insert((service, alert));
            }
            What::PageResolved { service, alert, .. } => {
                pages.remove(&(service, alert));
            }
            _ => {}
        }
    }
    violations
}
