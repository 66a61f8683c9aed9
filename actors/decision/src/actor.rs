//! The decision actor: takes a round of observations, answers at once, and decides beside the
//! mailbox, so that neither the rounds nor a question wait for the model.

mod endpoint;
mod evaluation;
mod incident_store;
mod maintenance;
mod post_check;
mod recheck;
mod transient;

use crate::catalogue::Entry;
use crate::confidence::{self, Policy};
use crate::embed::Embedder;
use crate::incident::{Change, Correlator, Saved, Settings};
use crate::rank::Ranker;
pub use endpoint::{Answer, BATCH, Endpoint};
use evaluation::Deciding;
use hale_model::ledger::{History, Window};
use hale_model::port::Port;
use hale_model::{
    Consumer, Decision, Diagnosis, Digest, EarlyStop, Incident, IncidentId, Observed, PlaybookName,
    Route, SeriesKey, ServiceName, Timestamp,
};
use hale_playbooks::Playbook;
pub use incident_store::Why;
use incident_store::{Known, KnownIncidents};
pub use maintenance::is_held;
use post_check::Aftermath;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
pub use recheck::Ripeness;
use recheck::Ripening;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;
use transient::{is_filling, may_pass};

/// The actor.
#[derive(Debug, Default, Clone, Copy)]
pub struct DecisionActor;

/// An incident with what was decided about it.
#[derive(Debug, Clone, PartialEq)]
pub struct Decided {
    /// The incident as it was decided on.
    pub incident: Incident,
    /// The decision.
    pub decision: Decision,
}

/// Asks what takes the most of what a series measures.
#[derive(Debug, Clone, PartialEq)]
pub struct ConsumersAsked {
    /// The series in trouble.
    pub series: SeriesKey,
    /// The service it is about.
    pub service: Option<ServiceName>,
}

/// Asks what is allowed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyAsked {
    /// The playbook that would run.
    pub playbook: PlaybookName,
    /// The service it would run on.
    pub service: Option<ServiceName>,
    /// The host's environment.
    pub environment: String,
}

/// Asks what the probes of playbooks find on the host.
#[derive(Debug, Clone)]
pub struct DiagnosisAsked {
    /// The incident that the playbooks may fit.
    pub incident: Incident,
    /// Whose probes.
    pub playbooks: Vec<PlaybookName>,
    /// When the rest need not be waited for.
    pub enough: EarlyStop,
}

/// A value to keep (`Some`) or to forget (`None`) under a key.
pub type Kept = (String, Option<Vec<u8>>);

/// Where the actor asks and hands on.
#[derive(Clone)]
pub struct Ports {
    /// Takes decisions: the first of an incident, and each that chooses or routes otherwise.
    pub decided: Port<Decided>,
    /// Takes every change of an incident, before it is decided on; what resolved must not run.
    pub changed: Port<Change>,
    /// Verified outcomes of a playbook on a service.
    pub history: Port<(PlaybookName, Option<ServiceName>), History>,
    /// Thresholds, the level allowed, and whether the cluster is frozen.
    pub policy: Port<PolicyAsked, Policy>,
    /// The maintenance window that covers a service on this host, or the host itself.
    pub maintenance: Port<Option<ServiceName>, Option<Window>>,
    /// What the probes of playbooks find on the host; nothing if they do not answer.
    pub diagnose: Port<DiagnosisAsked, Option<Diagnosis>>,
    /// What takes the most.
    pub consumers: Port<ConsumersAsked, Vec<Consumer>>,
    /// All that was kept before.
    pub load: Port<(), Vec<(String, Vec<u8>)>>,
    /// Keeps and forgets, in one step.
    pub save: Port<Vec<Kept>>,
}

/// What the actor is given.
pub struct Arguments {
    /// When incidents open and end.
    pub settings: Settings,
    /// What software services are.
    pub software: BTreeMap<ServiceName, String>,
    /// The playbooks to choose from.
    pub playbooks: Vec<Arc<Playbook>>,
    /// Another model than the embedded one.
    pub endpoint: Option<Endpoint>,
    /// Where it asks and hands on.
    pub ports: Ports,
}

/// What the actor can be asked or told.
pub enum Message {
    /// One round; answered when its signals are taken in.
    Observe(Box<Observed>, RpcReplyPort<()>),
    /// Other playbooks; the old ones stay in use until the new index is built.
    Reload(Vec<Arc<Playbook>>),
    /// When the causes of kinds of incidents were seen to, by signature: those before count no more.
    CausesFound(BTreeMap<Digest, Timestamp>),
    /// The incidents that are remembered, newest first.
    ListIncidents(RpcReplyPort<Vec<Incident>>),
    /// One incident.
    Incident(IncidentId, RpcReplyPort<Option<Incident>>),
    /// An incident with its story and its decisions.
    Why(IncidentId, RpcReplyPort<Option<Why>>),
    /// How many playbooks the index in use holds; none until the first is built.
    Indexed(RpcReplyPort<Option<usize>>),
    /// The playbook that was chosen for an incident found that it is not the one, and touched nothing: what
    /// is known by now may speak for another.
    Declined(IncidentId),
    /// The playbook that was chosen handed the incident to a person before its first step.
    GaveUp(IncidentId),
    /// The playbook that was chosen ran and did not help: the host may speak for another.
    RanInVain(IncidentId),
    /// A person has answered: time alone starts nothing for this incident any more.
    Answered(IncidentId),
    /// The playbook that was chosen ran, and found what it was to bring about.
    Succeeded(IncidentId),
    /// What a playbook found as it declined may have been in passing: from the actor to itself.
    HasSettled(IncidentId),
    /// Another playbook may fit an incident by now: from the actor to itself.
    Reconsider(IncidentId),
    /// An index was built: from the actor to itself.
    Built(u64, Arc<Ranker>),
    /// A decision was made: from the actor to itself.
    Made(Box<Decided>, Ripeness),
    /// A decision has waited for more evidence: from the actor to itself.
    Settled(IncidentId),
    /// Nothing new has come, and the host may have changed all the same: from the actor to itself.
    Again(IncidentId),
    /// A decision could not be made: from the actor to itself.
    Failed(IncidentId),
    /// The window that holds an incident may be over: from the actor to itself.
    CheckWindow(IncidentId),
}

impl ractor::Message for Message {}

/// The actor's state.
pub struct State {
    correlator: Correlator,
    known: KnownIncidents,
    software: Arc<BTreeMap<ServiceName, String>>,
    ports: Ports,
    ranker: Option<Arc<Ranker>>,
    endpoint: Option<Arc<endpoint::Asked>>,
    /// Has the endpoint embed the library in use; it ends with the actor.
    embedding: JoinSet<()>,
    /// The latest index asked for: one that took longer than its successor is not used.
    generation: u64,
    /// Incidents being decided on, and whether they changed meanwhile.
    deciding: BTreeMap<IncidentId, bool>,
    /// How often an incident was decided on anew because it had changed meanwhile.
    overtaken: BTreeMap<IncidentId, u32>,
    /// When an incident was first decided on.
    begun: BTreeMap<IncidentId, Instant>,
    /// First decisions that run nothing, and until when more evidence may come.
    settling: BTreeMap<IncidentId, (Instant, Box<Decided>)>,
    /// Those that are being made anew meanwhile: better than none.
    replaced: BTreeMap<IncidentId, Box<Decided>>,
    /// Incidents that wait for the first index.
    waiting: BTreeSet<IncidentId>,
    /// Incidents that wait for the end of a maintenance window.
    holding: BTreeSet<IncidentId>,
    aftermath: Aftermath,
    ripening: Ripening,
}

/// A first decision that asks a human waits so long for what comes a moment later: the log line that
/// names the cause, the unit that systemd gives up on, the signals that say that all is well again. The host
/// is looked at again meanwhile. What can run alone does not wait.
const SETTLES: Duration = Duration::from_secs(6);

/// While something else on the host is being mended nobody is told or asked of the rest for so long: it
/// may end with that.
const OTHERS_FIRST: Duration = Duration::from_secs(45);

/// Where a playbook left it to a person, more may be known so much later: another may fit then.
const ANOTHER: Duration = Duration::from_secs(6);

/// Where a playbook found that it is not the one, a service may have been on its way up or down: once, so much
/// later, it may look again.
const SETTLED: Duration = Duration::from_secs(20);

/// What is filling up and still has room tells by what it is filled only in the end: so long nobody is told of
/// a first guess.
const FILLS: Duration = Duration::from_secs(12);

/// Where one of the likeliest playbooks may be the one in a moment, nobody is told or asked for so long.
const RIPENS: Duration = Duration::from_secs(20);

/// What seems to be over is looked at so much later, and told to nobody if it ends.
const CALMS: Duration = Duration::from_secs(1);
/// What seems to be over and does not end within this is told all the same.
const CALMS_AT_MOST: Duration = Duration::from_secs(60);

/// What fits no playbook, and may pass as it came, is told to nobody before it has lasted so long: a
/// query that takes its time is no trouble.
const MAY_PASS: Duration = Duration::from_secs(300);
/// Meanwhile the host is looked at again after so long: a queue may have formed behind what was alone.
const LOOKS_AGAIN: [Duration; 6] = [
    Duration::from_secs(2),
    Duration::from_secs(5),
    Duration::from_secs(15),
    Duration::from_secs(45),
    Duration::from_secs(120),
    Duration::from_secs(290),
];

/// So often a decision that was overtaken by a change is made anew before it is handed on.
const MOST_OVERTAKEN: u32 = 2;

const CORRELATOR_KEY: &str = "correlator";

impl Actor for DecisionActor {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let Arguments {
            settings,
            software,
            playbooks,
            endpoint,
            ports,
        } = arguments;
        let mut kept: BTreeMap<String, Vec<u8>> = (ports.load)(()).await.into_iter().collect();
        let saved = kept
            .remove(CORRELATOR_KEY)
            .map(|bytes| read::<Saved>(CORRELATOR_KEY, &bytes));
        let correlator = Correlator::restore(settings, saved.flatten().unwrap_or_default());
        let known = kept
            .iter()
            .filter_map(|(key, bytes)| read::<Known>(key, bytes))
            .collect();
        let known = KnownIncidents::new(known);
        // What was open and not decided when the node stopped is decided now.
        let waiting = correlator
            .open()
            .map(|i| i.id.clone())
            .filter(|id| !known.is_decided(id) || known.held(id).is_some());
        let mut ripening = Ripening::default();
        for incident in correlator.open() {
            ripening.watch(incident.id.clone(), Instant::now());
        }
        let state = State {
            waiting: waiting.collect(),
            correlator,
            known,
            software: Arc::new(software),
            ports,
            ranker: None,
            endpoint: endpoint.map(|e| Arc::new(endpoint::Asked::new(e))),
            embedding: JoinSet::new(),
            generation: 1,
            deciding: BTreeMap::new(),
            overtaken: BTreeMap::new(),
            begun: BTreeMap::new(),
            settling: BTreeMap::new(),
            replaced: BTreeMap::new(),
            holding: BTreeSet::new(),
            aftermath: Aftermath::default(),
            ripening,
        };
        build(myself, 1, playbooks);
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Observe(observed, reply) => {
                let changes = state.correlator.on(observed.at, &observed);
                let _ = reply.send(());
                state.take_changes(&myself, changes).await;
                let unhelped = state.aftermath.unhelped(&state.correlator, Instant::now());
                for id in unhelped {
                    tracing::warn!(incident = %id, "a playbook ran with success, and the check fails still");
                    state.known.was_not_helped(&id);
                    state.decide(&myself, &id);
                }
                state.look_again(&myself);
            }
            Message::Reload(playbooks) => {
                state.generation += 1;
                build(myself, state.generation, playbooks);
            }
            Message::CausesFound(found) => {
                state.correlator.count_anew(found);
                state.keep(vec![]).await;
            }
            Message::Declined(id) => {
                let current = state.current(&id);
                state.known.declined(&id, current.as_ref());
                state.decide(&myself, &id);
                myself.send_after(SETTLED, || Message::HasSettled(id));
            }
            Message::HasSettled(id) => {
                if state.known.may_settle(&id) {
                    state.decide(&myself, &id);
                }
            }
            Message::Succeeded(id) => state.aftermath.begins(id, Instant::now()),
            Message::Answered(id) => {
                let kept = state.known.answered(&id);
                state.keep(kept).await;
            }
            Message::GaveUp(id) => {
                state.known.gave_up(&id);
                myself.send_after(ANOTHER, || Message::Reconsider(id));
            }
            Message::RanInVain(id) => {
                state.known.ran_in_vain(&id);
                state.decide(&myself, &id);
            }
            Message::Reconsider(id) => state.decide(&myself, &id),
            Message::Built(generation, ranker) if generation == state.generation => {
                if let Some(endpoint) = state.endpoint.clone() {
                    state.embedding.shutdown().await;
                    state.embedding.spawn(endpoint.follow(Arc::clone(&ranker)));
                }
                state.ranker = Some(ranker);
                for id in std::mem::take(&mut state.waiting) {
                    state.decide(&myself, &id);
                }
            }
            Message::Built(..) => {}
            Message::Made(decided, ripeness) => state.made(&myself, *decided, ripeness).await,
            Message::Settled(id) => {
                let Some((until, _)) = state.settling.get(&id) else {
                    return Ok(());
                };
                let late = Instant::now().checked_duration_since(*until);
                let Some(late) = late else { return Ok(()) };
                if late < CALMS_AT_MOST && state.correlator.is_calming(&id) {
                    myself.send_after(CALMS, || Message::Settled(id));
                } else if let Some((_, decided)) = state.settling.remove(&id) {
                    state.hand_on(&myself, *decided).await;
                }
            }
            Message::Again(id) => {
                if state.settling.contains_key(&id) {
                    state.decide(&myself, &id);
                }
            }
            Message::Failed(id) => {
                state.deciding.remove(&id);
                state.ripening.looking.remove(&id);
                state.overtaken.remove(&id);
                match state.replaced.remove(&id) {
                    Some(decided) => state.hand_on(&myself, *decided).await,
                    None => drop(state.begun.remove(&id)),
                }
            }
            Message::CheckWindow(id) => state.check_window(&myself, id).await,
            Message::ListIncidents(reply) => {
                let _ = reply.send(state.known.list(state.correlator.open()));
            }
            Message::Incident(id, reply) => {
                let _ = reply.send(state.current(&id));
            }
            Message::Why(id, reply) => {
                let settling = state.settling.get(&id).map(|(_, d)| d.decision.clone());
                let mut why = state.current(&id).map(|incident| state.known.why(incident));
                if let Some(why) = &mut why {
                    why.decisions.extend(settling);
                }
                let _ = reply.send(why);
            }
            Message::Indexed(reply) => {
                let count = |r: &Arc<Ranker>| r.entries().iter().filter(|e| !e.is_person).count();
                let _ = reply.send(state.ranker.as_ref().map(count));
            }
        }
        Ok(())
    }
}

impl State {
    /// The incident as it is now, open or remembered.
    fn current(&self, id: &IncidentId) -> Option<Incident> {
        let open = self.correlator.open().find(|i| i.id == *id);
        open.or_else(|| self.known.incident(id)).cloned()
    }

    async fn take_changes(&mut self, myself: &ActorRef<Message>, changes: Vec<Change>) {
        if changes.is_empty() {
            return;
        }
        let mut kept = vec![];
        for change in &changes {
            kept.extend(self.known.put(change.incident()));
        }
        self.keep(kept).await;
        for change in changes {
            let id = change.incident().id.clone();
            let is_over = matches!(change, Change::Resolved(_));
            (self.ports.changed)(change).await;
            if is_over {
                self.settling.remove(&id);
                self.replaced.remove(&id);
                self.begun.remove(&id);
                if self.known.was_mended(&id) {
                    self.decide_on_the_others(myself);
                }
            } else {
                self.decide(myself, &id);
            }
        }
    }

    /// Something was mended: what is still open may have waited for that.
    fn decide_on_the_others(&mut self, myself: &ActorRef<Message>) {
        let open: Vec<IncidentId> = self.correlator.open().map(|i| i.id.clone()).collect();
        for id in open {
            if self.known.eased(&id) || self.settling.contains_key(&id) {
                self.decide(myself, &id);
            }
        }
    }

    /// Whether something else on the host is being mended, which may be what ails this one too.
    fn is_another_mended(&self, decided: &Decided) -> bool {
        let mut others = self
            .correlator
            .open()
            .filter(|i| i.id != decided.incident.id);
        others.any(|i| self.known.is_being_mended(&i.id, decided.decision.at))
    }

    /// Whether the playbook that it would run runs already for another incident of the same service, or of the
    /// host: that may be all there is to do.
    fn is_mended_likewise(&self, decided: &Decided) -> bool {
        let (incident, decision) = (&decided.incident, &decided.decision);
        let Some(chosen) = decision.chosen().map(|c| &c.playbook) else {
            return false;
        };
        let is_apart = |i: &Incident| {
            let both = i.service.as_ref().zip(incident.service.as_ref());
            both.is_some_and(|(a, b)| a != b)
        };
        let mut others = self.correlator.open();
        others.any(|i| {
            let by = self.known.is_mended_by(&i.id, decision.at);
            i.id != incident.id && !is_apart(i) && by == Some(chosen)
        })
    }

    /// Looks whether time has brought about what a playbook waits for.
    fn look_again(&mut self, myself: &ActorRef<Message>) {
        let is_open = |id: &IncidentId| self.correlator.open().any(|i| i.id == *id);
        let wanted = |id: &IncidentId| is_open(id) && !self.known.is_answered(id);
        for id in self.ripening.due(Instant::now(), wanted) {
            let is_left = !self.deciding.contains_key(&id) && !self.known.was_mended(&id);
            if is_left && let Some((ranker, incident)) = self.ranker.clone().zip(self.current(&id))
            {
                self.ripening.looking.insert(id);
                self.begin(myself, ranker, incident);
            }
        }
    }

    /// Begins a decision beside the mailbox; one at a time for an incident.
    fn decide(&mut self, myself: &ActorRef<Message>, id: &IncidentId) {
        let Some(ranker) = self.ranker.clone() else {
            self.waiting.insert(id.clone());
            return;
        };
        if self.holding.contains(id) {
            return;
        }
        if let Some(changed) = self.deciding.get_mut(id) {
            *changed = true;
            return;
        }
        let Some(incident) = self.correlator.open().find(|i| i.id == *id).cloned() else {
            return;
        };
        if self.known.is_decided_enough(id) || self.known.is_being_mended(id, incident.updated_at) {
            return;
        }
        // What it was to settle into has changed.
        let replaced = self.settling.remove(id);
        self.replaced.extend(replaced.map(|(_, d)| (id.clone(), d)));
        self.begun.entry(id.clone()).or_insert_with(Instant::now);
        self.begin(myself, ranker, incident);
    }

    fn begin(&mut self, myself: &ActorRef<Message>, ranker: Arc<Ranker>, incident: Incident) {
        let id = incident.id.clone();
        self.deciding.insert(id.clone(), false);
        let deciding = Deciding {
            incident,
            spent: self.known.spent(&id),
            software: Arc::clone(&self.software),
            ranker,
            endpoint: self.endpoint.clone(),
            ports: self.ports.clone(),
        };
        let myself = myself.clone();
        tokio::spawn(async move {
            // A task of its own, so that a panic in it is told and not lost.
            let made = tokio::spawn(deciding.run()).await;
            let message = match made {
                Ok(Ok((decided, ripeness))) => Message::Made(Box::new(decided), ripeness),
                Ok(Err(e)) => {
                    tracing::error!(incident = %id, "no decision: {e}");
                    Message::Failed(id)
                }
                Err(e) => {
                    tracing::error!(incident = %id, "deciding broke off: {e}");
                    Message::Failed(id)
                }
            };
            let _ = myself.cast(message);
        });
    }

    async fn made(&mut self, myself: &ActorRef<Message>, decided: Decided, ripeness: Ripeness) {
        let id = decided.incident.id.clone();
        let changed = self.deciding.remove(&id).unwrap_or(false);
        let has_ripened = self.ripening.has_ripened(&id, &ripeness, Instant::now());
        if self.ripening.looking.remove(&id) {
            if changed {
                return self.decide(myself, &id);
            }
            if !has_ripened || !self.known.goes_further(&decided) {
                return;
            }
            self.settling.remove(&id);
        }
        self.correlator
            .enrich(&id, decided.incident.top_consumers.clone());
        let is_open = self.correlator.open().any(|i| i.id == id);
        // What came while the host was looked at may tell one playbook from another: nothing runs,
        // and nobody is asked, by what was known before. An incident that never rests is decided on
        // all the same.
        let overtaken = self.overtaken.remove(&id).unwrap_or(0);
        if changed && is_open && overtaken < MOST_OVERTAKEN {
            self.overtaken.insert(id.clone(), overtaken + 1);
            self.decide(myself, &id);
            return;
        }
        let only_deviates = may_pass(&decided.incident);
        let may_pass = only_deviates && confidence::is_a_guess(&decided.decision)
            || ripeness.is_contradicted && transient::is_only_logged(&decided.incident);
        let is_another_mended = self.is_another_mended(&decided);
        let fills = only_deviates || is_filling(&decided.incident);
        let is_declined = self.known.is_declined(&id);
        let settles = match (may_pass, is_another_mended) {
            (true, _) => MAY_PASS,
            (_, true) => OTHERS_FIRST,
            _ if ripeness.is_likely => RIPENS,
            _ if fills => FILLS,
            _ => SETTLES,
        };
        let begun = self.begun.get(&id).copied();
        let until = begun.unwrap_or_else(Instant::now) + settles;
        let mut left = until.saturating_duration_since(Instant::now());
        let is_late = until.elapsed() >= CALMS_AT_MOST;
        if left.is_zero() && !is_late && self.correlator.is_calming(&id) {
            left = CALMS;
        }
        let may_wait = is_open && (is_declined || !self.known.is_decided(&id));
        let runs = decided.decision.route == Route::Execute && !self.is_mended_likewise(&decided);
        if may_wait && !runs && !left.is_zero() {
            self.settling.insert(id.clone(), (until, Box::new(decided)));
            let settled = id.clone();
            myself.send_after(left, || Message::Settled(settled));
            let since = begun.map_or(Duration::ZERO, |begun| begun.elapsed());
            let next = LOOKS_AGAIN.into_iter().find(|after| *after > since);
            if let Some(next) = next {
                let again = id.clone();
                myself.send_after(next - since, || Message::Again(again));
            }
            if changed {
                self.decide(myself, &id);
            }
            return;
        }
        self.hand_on(myself, decided).await;
        if changed && is_open {
            self.decide(myself, &id);
        }
    }

    async fn hand_on(&mut self, myself: &ActorRef<Message>, decided: Decided) {
        let id = decided.incident.id.clone();
        self.begun.remove(&id);
        self.replaced.remove(&id);
        if let Some(window) = (self.ports.maintenance)(decided.incident.service.clone()).await {
            return self.hold(myself, decided, &window).await;
        }
        self.holding.remove(&id);
        let is_open = self.correlator.open().any(|i| i.id == id);
        let is_news = self.known.decided(&decided);
        let kept = self.known.put(
            &self
                .current(&id)
                .unwrap_or_else(|| decided.incident.clone()),
        );
        self.keep(kept).await;
        // What ended while it was decided on is told by its change, and must not start anything.
        if is_open && is_news {
            self.aftermath.ends(&id);
            (self.ports.decided)(decided).await;
        }
    }

    async fn keep(&self, mut kept: Vec<Kept>) {
        if let Ok(bytes) = serde_json::to_vec(&self.correlator.save()) {
            kept.push((CORRELATOR_KEY.to_owned(), Some(bytes)));
        }
        (self.ports.save)(kept).await;
    }
}

/// Builds an index beside the mailbox.
fn build(myself: ActorRef<Message>, generation: u64, playbooks: Vec<Arc<Playbook>>) {
    tokio::task::spawn_blocking(move || match Embedder::embedded() {
        Ok(embedder) => {
            let entries = playbooks.iter().map(|p| Entry::from(&**p)).collect();
            let ranker = Arc::new(Ranker::build(embedder, entries));
            let _ = myself.cast(Message::Built(generation, ranker));
        }
        Err(e) => tracing::error!("nothing can be decided: {e}"),
    });
}

/// What was kept by another version, or is damaged, is left out and told: an incident that is
/// still there opens anew.
fn read<T: for<'de> serde::Deserialize<'de>>(key: &str, bytes: &[u8]) -> Option<T> {
    let read = serde_json::from_slice(bytes);
    read.inspect_err(|e| {
        tracing::warn!("what was kept as `{key}` can't be read and is left out: {e}")
    })
    .ok()
}
