//! Builds an incident's query without what must not decide: the name that a user gave the service,
//! and log lines that have nothing to do with a measured fault.

use super::query::Query;
use crate::catalogue::Entry;
use crate::incident::describe;
use crate::text::products::Products;
use hale_model::log_meaning::{Meaning, is_any, is_os_error};
use hale_model::products::OTHER;
use hale_model::{Event, EventSource, Incident, Level, ServiceName, products};
use std::collections::BTreeMap;

/// What the text calls a service that is not a known product.
const NEUTRAL_NAME: &str = "app";
/// A line that has occurred this often would open an incident by itself.
const MIN_REPEATS: u64 = 3;

/// Returns the query. `software` has each service's product.
pub(crate) fn query(
    incident: &Incident,
    software: &BTreeMap<ServiceName, String>,
    entries: &[Entry],
) -> Query {
    let mut focused = describe::without_standing_warnings(incident);
    if !focused.anomalies.is_empty() || focused.events.iter().any(|e| is_related(e, entries)) {
        focused.events.retain(|event| is_related(event, entries));
    }
    let mut query = Query::from(&*describe::by_software(&focused, software));
    query.found = Some(Products::of(software.values()));
    // A signature may name the service or its product.
    let by_product = Vec::from_iter(query.events.iter().filter_map(|event| {
        let (name, product) = software.get_key_value(event.service.as_ref()?)?;
        let is_needed = name.as_str() != product && event.fields.contains_key("service");
        is_needed.then(|| event.clone().with("service", product.as_str()))
    }));
    query.events.extend(by_product);

    let unknown = incident.service.as_ref();
    let is_namesake = |name: &ServiceName| software.get(name).is_some_and(|own| own == OTHER);
    if let Some(name) = unknown.filter(|n| is_namesake(n) || !is_known(n.as_str(), entries)) {
        let product = software.get(name).filter(|_| !is_namesake(name));
        let neutral = product.map_or(NEUTRAL_NAME, String::as_str);

        // Only its name says what a job is for.
        if !is_job(incident) {
            let by_software = describe::by_software(&focused, software);
            query.text = describe::describe(&renamed(&by_software, name.as_str(), neutral));
        }

        // A name such as `maintenance-portal` must not read like a report of damage.
        if reports_damage(name.as_str()) {
            for line in &mut query.logs {
                rename(line, name.as_str(), neutral);
            }
        }
    }
    query
}

/// Returns whether an incident is about a job, as opposed to a daemon.
pub(crate) fn is_job(incident: &Incident) -> bool {
    let mut events = incident.events.iter();
    events.any(|event| event.fields.get("job").is_some_and(|job| job == true))
}

/// Returns whether an event is evidence of a fault, and not merely a line that was logged meanwhile.
pub(crate) fn is_related(event: &Event, entries: &[Entry]) -> bool {
    let line = event.message.as_str();
    if event.source != EventSource::Log
        || event.level == Level::Critical
        || event.count >= MIN_REPEATS
    {
        return true;
    }
    let lines = [line, event.template.as_str()].into_iter().collect();
    is_os_error(line)
        || is_any(
            line,
            &[
                Meaning::DataCorrupt,
                Meaning::MentionsDamage,
                Meaning::BadConfig,
                Meaning::ErrorKeyword,
            ],
        )
        || entries
            .iter()
            .flat_map(|entry| &entry.logs)
            .any(|pattern| pattern.is_in(&lines))
        || reports_damage(line)
}

fn reports_damage(text: &str) -> bool {
    let query = Query {
        logs: vec![text.into()],
        ..Query::default()
    };
    query.damage().is_some()
}

/// Returns whether a name is that of a product, or one for which a playbook was written.
fn is_known(name: &str, entries: &[Entry]) -> bool {
    products::of_service(name).is_some()
        || entries.iter().any(|e| {
            e.services.iter().any(|own| own == name) || e.description.contains(name) && e.is_custom
        })
}

fn renamed(incident: &Incident, name: &str, new: &str) -> Incident {
    let mut incident = incident.clone();
    incident.service = ServiceName::new(new).ok();
    for reading in incident
        .anomalies
        .iter_mut()
        .map(|anomaly| &mut anomaly.reading)
    {
        reading.service.take_if(|own| own.as_str() == name);
        reading
            .series
            .labels
            .values_mut()
            .for_each(|label| rename(label, name, new));
    }
    incident
        .events
        .iter_mut()
        .for_each(|event| rename(&mut event.message, name, new));
    incident
        .top_consumers
        .iter_mut()
        .for_each(|consumer| rename(&mut consumer.text, name, new));
    incident
}

/// Replaces a name where it is a whole word.
fn rename(text: &mut String, name: &str, new: &str) {
    let is_part = |c: char| c.is_alphanumeric() || c == '_';
    for at in Vec::from_iter(text.rmatch_indices(name).map(|(at, _)| at)) {
        if !text[..at].ends_with(is_part) && !text[at + name.len()..].starts_with(is_part) {
            text.replace_range(at..at + name.len(), new);
        }
    }
}
