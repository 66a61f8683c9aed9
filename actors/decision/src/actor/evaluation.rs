//! One decision: what takes the most is asked, the text is embedded off the async threads, the
//! library is searched, history and policy are asked, the gates are passed.

use super::endpoint;
use super::incident_store::Spent;
use super::{ConsumersAsked, Decided, DiagnosisAsked, PolicyAsked, Ports, Ripeness};
use crate::catalogue::Entry;
use crate::confidence::{self, Grounds, Looked, Policy};
use crate::describe;
use crate::early_stop::enough;
use crate::query::Query;
use crate::rank::{Ranker, Ranking, Stage};
use hale_model::ledger::History;
use hale_model::{
    Consumer, Decision, EarlyStop, Finding, Incident, PlaybookName, Route, ServiceName,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Evidence is worth having, not worth waiting for.
const CONSUMERS_WITHIN: Duration = Duration::from_secs(2);
/// History and policy come from the ledger, which may be without a leader.
const LEDGER_WITHIN: Duration = Duration::from_secs(3);
/// The probes bound themselves (two seconds for the share, seven, four for second looks); this is for an
/// executor that does not answer.
const PROBES_WITHIN: Duration = Duration::from_secs(18);
/// How often further candidates are looked at.
const PROBE_ROUNDS: usize = 3;
/// For how many of an incident's series the consumers are asked.
const ASKED_SERIES: usize = 3;

/// After so many playbooks that did not end an incident no other is looked for in their place.
const MOST_SPENT: usize = 3;

/// The tag by which probes know the playbooks that ran for their incident and did not end it.
const TRIED: &str = "tried_in_vain";

/// What one decision needs.
pub(super) struct Deciding {
    pub(super) incident: Incident,
    pub(super) spent: Spent,
    pub(super) software: Arc<BTreeMap<ServiceName, String>>,
    pub(super) ranker: Arc<Ranker>,
    pub(super) endpoint: Option<Arc<endpoint::Asked>>,
    pub(super) ports: Ports,
}

/// Why there is no decision.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoDecision {
    /// The search broke off.
    #[error("the search broke off")]
    Search(#[source] tokio::task::JoinError),
}

impl Deciding {
    pub(super) async fn run(mut self) -> Result<(Decided, Ripeness), NoDecision> {
        let start = Instant::now();
        self.incident.top_consumers = consumers(&self.incident, &self.ports).await;
        let query = describe::query(&describe::by_software(&self.incident, &self.software));
        let spent = spent(&self.ranker, &self.spent);
        let other = match spent.is_empty() {
            true => None,
            false => Some(self.decision(&query, spent).await?),
        };
        let is_untold = self.spent.is_untold;
        let unripe = other.as_ref().map(|(_, r)| r.unripe.clone());
        let (mut decision, mut ripeness) =
            match other.filter(|(other, _)| is_untold || is_borne_out(other)) {
                Some(other) => other,
                None => self.decision(&query, BTreeMap::new()).await?,
            };
        decision.took_us = u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX);
        let incident = self.incident;
        ripeness.unripe.extend(unripe.unwrap_or_default());
        Ok((Decided { incident, decision }, ripeness))
    }

    /// A decision by what is `found` already, by entry, and by what the others' probes find.
    async fn decision(
        &self,
        query: &Query,
        mut found: BTreeMap<usize, Vec<Finding>>,
    ) -> Result<(Decision, Ripeness), NoDecision> {
        let (incident, ranker, ports) = (&self.incident, &self.ranker, &self.ports);
        let is_second = !found.is_empty();
        let looked_at = with_tried(incident, &self.spent.in_vain);
        let (mut ranking, mut read_by) = match searched(ranker, query, Ranker::glance).await? {
            Some(glance) => (glance, None),
            None => self.read(query).await?,
        };
        let (mut asked, mut looked) = (BTreeSet::new(), Looked::Nothing);
        if is_second {
            let foreign = ranker.for_other_products(query).into_iter();
            found.extend(foreign.map(|at| (at, vec![against("it is for another product")])));
            asked.extend(found.keys());
            ranking = ranker.diagnosed(query, ranking, found.clone());
        }
        // Where the likeliest are refuted others take their place, and are looked at too.
        for _ in 0..PROBE_ROUNDS {
            let probed = ranker.to_probe(&ranking, &asked);
            let is_last = probed.is_empty();
            if !is_last {
                asked.extend(&probed);
                let enough = enough(Arc::clone(ranker), query, &ranking, &probed);
                let (findings, under) = findings(&looked_at, ranker, probed, enough, ports).await;
                looked = looked.max(under);
                found.extend(findings.clone());
                ranking = ranker.diagnosed(query, ranking, findings);
            }
            // What merely reads like the incident has had its turn with the one that did not end it.
            while is_second
                && let Some(first) = ranking.playbooks.first()
                && asked.contains(&first.entry)
                && !speaks_plainly(&first.findings)
                && !first.findings.iter().any(|f| f.rules_out)
            {
                let against = [(first.entry, vec![against("nothing speaks plainly for it")])];
                found.extend(against.clone());
                ranking = ranker.diagnosed(query, ranking, against.into());
            }
            // A playbook may run for it: a glance counts only where the host bears it out.
            if ranking.stage == Stage::Glance && !ranking.is_borne_out() {
                let (closer, by) = self.read(query).await?;
                (ranking, read_by) = (ranker.diagnosed(query, closer, found.clone()), by);
            } else if is_last {
                break;
            }
        }
        let (history, policy) = ledger(incident, ranker, &ranking, ports).await;
        let grounds = Grounds {
            incident,
            text: &query.text,
            ranking: &ranking,
            looked: &looked,
            entries: ranker.entries(),
            history,
            policy: &policy,
        };
        let mut decision = confidence::route(&grounds);
        decision.read_by = read_by.unwrap_or(decision.read_by);
        let mut ripeness = Ripeness::of(&ranking, ranker.entries());
        ripeness.is_contradicted = confidence::is_contradicted(&grounds);
        Ok((decision, ripeness))
    }

    /// The candidates by the text as a whole; and, where an endpoint is to read it, who did.
    async fn read(&self, query: &Query) -> Result<(Ranking, Option<String>), NoDecision> {
        let (mut cosines, mut read_by) = (None, None);
        if let Some(endpoint) = &self.endpoint {
            let (model, text) = (endpoint.model(), self.ranker.text_to_embed(query));
            let answer = endpoint.cosines(&self.ranker, text).await;
            read_by = Some(match &answer {
                Ok(_) => format!("{model} (endpoint)"),
                Err(why) => format!("{}, not {model}: {why}", Stage::Embedding.reader()),
            });
            cosines = answer.ok();
        }
        let rank = move |ranker: &Ranker, query: &Query| {
            let embedding = ranker.embedding(query);
            match &cosines {
                Some(cosines) => ranker.rank_by(query, &embedding, cosines),
                None => ranker.rank(query, &embedding),
            }
        };
        Ok((searched(&self.ranker, query, rank).await?, read_by))
    }
}

/// The incident as probes see it: some remedies are only right once a milder one has not helped.
fn with_tried(incident: &Incident, in_vain: &[PlaybookName]) -> Incident {
    let names: Vec<&str> = in_vain.iter().map(PlaybookName::as_str).collect();
    let mut incident = incident.clone();
    incident.tags.insert(TRIED.to_owned(), names.join(" "));
    incident
}

/// Whether it runs a playbook for which the host speaks plainly: only such a one takes the place of another
/// that did not end the incident.
fn is_borne_out(decision: &Decision) -> bool {
    let findings = decision.chosen().map_or(&[][..], |c| &c.findings);
    decision.route == Route::Execute && speaks_plainly(findings)
}

fn speaks_plainly(findings: &[Finding]) -> bool {
    findings
        .iter()
        .any(|f| f.is_strong && f.found == Some(true))
}

/// What rules a playbook out in the place of another.
fn against(why: &str) -> Finding {
    Finding {
        probe: "in_place_of_another".to_owned(),
        found: Some(false),
        is_strong: true,
        rules_out: true,
        timed_out: false,
        saw: why.to_owned(),
        took_ms: 0,
    }
}

/// What speaks against the playbooks that did not end the incident, by entry. To restart a service in another
/// way is no other remedy.
fn spent(ranker: &Ranker, spent: &Spent) -> BTreeMap<usize, Vec<Finding>> {
    if spent.declined.len() + spent.in_vain.len() >= MOST_SPENT && !spent.is_untold {
        return BTreeMap::new();
    }
    let is_restart = |e: &Entry| e.tags.iter().any(|tag| tag == "restart");
    let entries = ranker.entries();
    let was_restarted = entries
        .iter()
        .any(|e| is_restart(e) && spent.in_vain.contains(&e.name));
    let is_spent = |e: &Entry| {
        let is_chosen = spent.declined.contains(&e.name) || spent.in_vain.contains(&e.name);
        is_chosen || was_restarted && is_restart(e)
    };
    let spent = entries.iter().enumerate().filter(|(_, e)| is_spent(e));
    let against = against("it, or its like, was chosen for this incident and did not end it");
    spent.map(|(at, _)| (at, vec![against.clone()])).collect()
}

/// A search, off the async threads.
async fn searched<T: Send + 'static>(
    ranker: &Arc<Ranker>,
    query: &Query,
    search: impl FnOnce(&Ranker, &Query) -> T + Send + 'static,
) -> Result<T, NoDecision> {
    let (ranker, query) = (Arc::clone(ranker), query.clone());
    let searching = tokio::task::spawn_blocking(move || search(&ranker, &query));
    searching.await.map_err(NoDecision::Search)
}

async fn consumers(incident: &Incident, ports: &Ports) -> Vec<Consumer> {
    let mut found: Vec<Consumer> = vec![];
    let until = tokio::time::Instant::now() + CONSUMERS_WITHIN;
    for anomaly in incident.anomalies.iter().take(ASKED_SERIES) {
        let asked = ConsumersAsked {
            series: anomaly.reading.series.clone(),
            service: incident.service.clone(),
        };
        let Ok(answer) = tokio::time::timeout_at(until, (ports.consumers)(asked)).await else {
            tracing::debug!(incident = %incident.id, "what takes the most was not found in time");
            break;
        };
        for consumer in answer {
            if !found.iter().any(|f| f.text == consumer.text) {
                found.push(consumer);
            }
        }
    }
    largest_first(found)
}

/// Consumers of the same resource stand together, the largest first: several series may have named them.
fn largest_first(found: Vec<Consumer>) -> Vec<Consumer> {
    let mut kinds: Vec<Vec<Consumer>> = vec![];
    for consumer in found {
        let kind = |c: &Consumer| (c.resource.clone(), c.unit.clone());
        let place = kinds.iter().position(|k| kind(&k[0]) == kind(&consumer));
        match place {
            Some(place) => kinds[place].push(consumer),
            None => kinds.push(vec![consumer]),
        }
    }
    for kind in &mut kinds {
        kind.sort_by(|a, b| b.amount.total_cmp(&a.amount));
    }
    kinds.concat()
}

/// What the probes of the likeliest find on the host, by entry.
async fn findings(
    incident: &Incident,
    ranker: &Ranker,
    probed: Vec<usize>,
    enough: EarlyStop,
    ports: &Ports,
) -> (BTreeMap<usize, Vec<Finding>>, Looked) {
    let name = |entry: &usize| ranker.entries()[*entry].name.clone();
    let asked = DiagnosisAsked {
        incident: incident.clone(),
        playbooks: probed.iter().map(name).collect(),
        enough,
    };
    let answer = tokio::time::timeout(PROBES_WITHIN, (ports.diagnose)(asked)).await;
    let Ok(Some(answer)) = answer else {
        tracing::warn!(incident = %incident.id, "the host was not looked at in time: a human is asked");
        return (BTreeMap::new(), Looked::Unanswered);
    };
    let by_name: BTreeMap<_, _> = answer.found.into_iter().collect();
    let found = probed.into_iter().filter_map(|entry| {
        let findings = by_name.get(&name(&entry))?;
        Some((entry, findings.clone()))
    });
    (
        found.collect(),
        answer.share.map_or(Looked::Nothing, Looked::Under),
    )
}

/// Without the ledger nobody knows whether the cluster is frozen: then a human is asked.
async fn ledger(
    incident: &Incident,
    ranker: &Ranker,
    ranking: &Ranking,
    ports: &Ports,
) -> (History, Policy) {
    let Some(first) = ranking.playbooks.first() else {
        return (History::default(), Policy::default());
    };
    let playbook = ranker.entries()[first.entry].name.clone();
    let asked = PolicyAsked {
        playbook: playbook.clone(),
        service: incident.service.clone(),
        environment: incident.environment.clone(),
    };
    let both = async {
        tokio::join!(
            (ports.history)((playbook, incident.service.clone())),
            (ports.policy)(asked)
        )
    };
    tokio::time::timeout(LEDGER_WITHIN, both).await.unwrap_or_else(|_| {
        tracing::warn!(incident = %incident.id, "the ledger did not answer; nothing runs unattended");
        let policy = Policy { max_route: Route::Ask, ..Policy::default() };
        (History::default(), policy)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::CatalogueLine;
    use crate::embed::Embedder;

    #[test]
    fn what_did_not_end_an_incident_is_ruled_out_and_after_three_nothing_else_is_looked_for() {
        let names = ["service_restart", "nginx_service_restart", "disk_cleanup"];
        let entries = names.map(|name| {
            let line = CatalogueLine {
                playbook: name.to_owned(),
                services: vec![],
                metrics: vec![],
                description: name.replace('_', " "),
            };
            let mut entry = Entry::of_line(line).unwrap();
            if name.ends_with("restart") {
                entry.tags.push("restart".to_owned());
            }
            entry
        });
        let ranker = Ranker::build(Embedder::embedded().unwrap(), entries.to_vec());
        let ruled_out = |declined: &[&str], in_vain: &[&str]| {
            let named = |names: &[&str]| {
                let names = names.iter().map(|n| PlaybookName::new(*n).unwrap());
                names.collect::<Vec<_>>()
            };
            let spent = Spent {
                declined: named(declined),
                in_vain: named(in_vain),
                is_untold: false,
            };
            let found = super::spent(&ranker, &spent);
            found.into_keys().collect::<Vec<_>>()
        };
        assert_eq!(ruled_out(&[], &[]), [0; 0]);
        assert_eq!(ruled_out(&names[..1], &[]), [0]);
        // Restarted in vain is restarted in vain, by whatever name.
        assert_eq!(ruled_out(&[], &names[..1]), [0, 1]);
        assert_eq!(ruled_out(&names[1..], &names[..1]), [0; 0]);
    }

    #[test]
    fn of_consumers_of_a_kind_the_largest_is_told_first() {
        let consumer = |resource: &str, name: &str, amount: f64| Consumer {
            resource: resource.to_owned(),
            name: name.to_owned(),
            amount,
            unit: "bytes".to_owned(),
            text: name.to_owned(),
        };
        let found = largest_first(vec![
            consumer("disk", "wal", 3e7),
            consumer("memory", "java", 9e9),
            consumer("disk", "logs", 2e9),
        ]);
        let names: Vec<&str> = found.iter().map(|c| &*c.name).collect();
        assert_eq!(names, ["logs", "wal", "java"]);
    }
}
