//! Writes incidents to the audit log as their hosts would: signed, and forwarded to the leader.

use crate::history::Incident;
use crate::host::Host;
use hale_model::ledger::{Acquire, Answer, Command, Disposition, EntryKind, Scope, Signed};
use hale_model::{Fence, OutcomeStatus, ServiceName, wire};
use hale_transport::{Lane, Peer};
use std::time::{Duration, Instant};

/// The variant number of `Request::Propose` and of `Reply::Proposed`, in
/// `node/consensus/src/network.rs`.
const PROPOSE: u32 = 4;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Timeout for all attempts of one proposal, and the TTL of a lease.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(120);

/// Writes one turn's incidents, and returns the size of the entries' bodies. `voters` starts with
/// the presumed leader.
pub(crate) async fn write(host: &Host, voters: &[Peer], incidents: &[Incident]) -> usize {
    let runs = incidents.iter().filter(|i| i.scenario().has_run());
    let intents: Vec<Command> = runs.map(|incident| acquire(host, incident)).collect();
    let mut grants = propose(host, voters, &intents).await.into_iter();
    let record = |incident: &Incident| {
        let grant = incident.scenario().has_run().then(|| grants.next());
        let fence = grant.map(|answer| match answer {
            Some(Answer::Granted { fence, .. }) => fence,
            other => panic!("{} got no lease: {other:?}", host.name),
        });
        record(host, incident, fence)
    };
    let records: Vec<Command> = incidents.iter().map(record).collect();
    for answer in propose(host, voters, &records).await {
        assert!(matches!(answer, Answer::Done { .. }), "{answer:?}");
    }
    let entries = intents.iter().chain(&records).filter_map(Command::entry);
    entries.map(|entry| entry.body.len()).sum()
}

fn acquire(host: &Host, incident: &Incident) -> Command {
    let service = ServiceName::new(incident.scenario().service).unwrap();
    let body = incident.documents().intent.fill(&incident.values());
    Command::Acquire(Acquire {
        scope: Scope::Service(host.name.clone(), service.clone()),
        holder: host.key.node_id(),
        ttl_ms: PROPOSAL_TIMEOUT.as_millis() as u64,
        execution: incident.execution.clone(),
        plan_digest: incident.digest(),
        playbook: incident.scenario().playbook.parse().unwrap(),
        service: Some(service),
        approval: None,
        entry: Signed::new(EntryKind::Intent, body.into_bytes(), &host.key),
    })
}

fn record(host: &Host, incident: &Incident, fence: Option<Fence>) -> Command {
    let (holder, outcome) = (host.key.node_id(), incident.scenario().outcome);
    let mut values = incident.values();
    values.push(("node", holder.to_string()));
    values.push(("fence", fence.map_or("null".into(), |f| f.0.to_string())));
    let body = incident.documents().record.fill(&values);
    let entry = Signed::new(EntryKind::Record, body.into_bytes(), &host.key);
    let Some(fence) = fence else {
        return Command::Append { entry };
    };
    let disposition = match outcome {
        OutcomeStatus::Success => Disposition::Done,
        _ => Disposition::RolledBack,
    };
    Command::Close {
        fence,
        holder,
        disposition,
        outcome,
        entry,
    }
}

/// Tries the voters in turn until the leader responds. The ledger recognizes a repeated command.
pub(crate) async fn propose(host: &Host, voters: &[Peer], commands: &[Command]) -> Vec<Answer> {
    let request = wire::encode(&(PROPOSE, commands)).unwrap();
    let frame = wire::frame(hale_consensus::REQUEST, host.cluster, &request).unwrap();
    let started = Instant::now();
    loop {
        for voter in voters {
            let reply = (host.endpoint).ask(*voter, Lane::Main, &frame, ATTEMPT_TIMEOUT);
            if let Ok(reply) = reply.await
                && let Ok((PROPOSE, answers)) = wire::decode(&reply[wire::FRAME_HEADER_BYTES..])
            {
                return answers;
            }
        }
        let name = &host.name;
        assert!(
            started.elapsed() < PROPOSAL_TIMEOUT,
            "{name} found no leader"
        );
        tokio::time::sleep(RETRY_DELAY).await;
    }
}
