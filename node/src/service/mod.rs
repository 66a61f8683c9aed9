//! The API's backend: serves requests from the node's actors and its ledger.

mod audit;
pub(crate) mod backend;
mod cluster;
mod cluster_metrics;
mod forward;
mod maintenance;
mod manual_run;
mod node_metrics;
mod notes;
pub(crate) mod peer_baselines;
mod playbooks;
mod views;

pub(crate) use cluster::alone;

use crate::cluster::Shared;
use crate::config::Config;
use crate::library::Current;
use crate::pipeline::Slots;
use crate::pipeline::cache::{End, Memory};
use crate::support::now;
use hale_api::{
    AnswerRequest, BaselineQuery, Consistency, EntryPage, EntryQuery, ExcludeRequest, Excluded,
    ExecutionView, Feed, FreezeRequest, FreezeState, HostView, IncidentFilter, IncidentQuery,
    IncidentRow, IncidentView, Problem, Readiness, SeriesView, Status, Why,
};
use hale_audit::archive::Segments;
use hale_consensus::{ChainStore, Consensus, Ledger, SegmentChain};
use hale_model::chain::Entry;
use hale_model::ledger::{Answer, Approval, ApprovalState, Command, EntryKind, Signed};
use hale_model::{
    ApprovalId, Decision, HostName, Incident, IncidentId, IncidentState, Keypair, Reading,
    SeriesKey, Timestamp, canonical, redact,
};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) const ASK: Duration = Duration::from_secs(5);
/// A node is not ready after this many collection intervals without a collection cycle.
const LATE_ROUNDS: u32 = 5;
/// A node is not ready after this long without contact with the Raft leader.
const SILENT_LEDGER: Duration = Duration::from_secs(10);
/// Number of audit entries scanned for one filtered page.
const PAGE_SCAN: u64 = 2048;
/// Number of pages searched for the audit entry of a freeze.
const FREEZE_PAGES: u32 = 16;

/// The state from which requests are served.
pub(crate) struct NodeState {
    pub(crate) config: Config,
    pub(crate) host: HostName,
    pub(crate) key: Keypair,
    pub(crate) consensus: Arc<Consensus>,
    /// The cluster ID.
    pub(crate) number: u64,
    /// `None` on a standalone node.
    pub(crate) cluster: Option<Arc<Shared>>,
    /// The address of the HTTP API.
    pub(crate) http: Option<SocketAddr>,
    pub(crate) chain: Arc<SegmentChain>,
    pub(crate) slots: Slots,
    pub(crate) library: Current,
    pub(crate) memory: Arc<Memory>,
    pub(crate) feed: Feed,
    pub(crate) started_at: Timestamp,
    pub(crate) started: Instant,
    pub(crate) store_bytes: Box<dyn Fn() -> u64 + Send + Sync>,
}

pub(crate) fn silent(who: &str) -> Problem {
    Problem::unavailable(
        format!("the {who} did not respond in time"),
        "retry, or check `hale status`",
    )
}

impl NodeState {
    /// Reads the ledger with the requested consistency.
    pub(crate) async fn ledger<T>(
        &self,
        fresh: Consistency,
        view: impl FnOnce(&Ledger) -> T,
    ) -> Result<T, Problem> {
        match fresh {
            Consistency::Stale => Ok(self.consensus.read_stale(view)),
            Consistency::Linearizable => self.consensus.read(view).await.map_err(Problem::from),
        }
    }

    /// Returns the audit log's segments. Hold them for one request only.
    pub(crate) fn segments(&self) -> Result<Arc<Segments>, Problem> {
        self.chain.segments().map_err(|e| {
            Problem::unavailable(
                format!("cannot read the audit log: {e}"),
                "retry, or check `hale status`",
            )
        })
    }

    /// Fails unless forwarding is allowed. A request from another node is never forwarded again.
    pub(crate) fn may_ask(&self, may: bool, host: &HostName) -> Result<(), Problem> {
        if may {
            return Ok(());
        }
        Err(Problem::not_found("host", host, "hale members"))
    }

    /// Returns the audit entries that exist in `range`, from the local log or from the Raft group.
    pub(crate) async fn chain_entries(&self, range: Range<u64>) -> Result<Vec<Entry>, Problem> {
        let damaged = |e: String| Problem::new(hale_api::Code::Internal, e, "hale audit verify");
        if self.consensus.is_seated() || self.cluster.is_none() {
            let read: Result<Vec<Entry>, _> = self.segments()?.read(range).collect();
            return read.map_err(|e| damaged(e.to_string()));
        }
        let told = self.consensus.fetch_entries(range).await;
        told.map_err(|e| Problem::unavailable(e.to_string(), "hale voters"))
    }

    pub(crate) fn signed(&self, kind: EntryKind, body: &Value) -> Result<Signed, Problem> {
        let bytes = canonical::to_bytes(body).map_err(|e| {
            Problem::invalid(
                e.to_string(),
                "remove the values that JSON cannot represent",
            )
        })?;
        Ok(Signed::new(kind, bytes, &self.key))
    }

    pub(crate) async fn propose(&self, command: Command) -> Result<Answer, Problem> {
        match self.consensus.propose(command).await? {
            Answer::Refused(refusal) => Err(refusal.into()),
            answer => Ok(answer),
        }
    }

    pub(crate) async fn known_incidents(&self) -> Result<Vec<Incident>, Problem> {
        let list = self
            .slots
            .decision
            .ask(ASK, hale_decision::actor::Message::ListIncidents)
            .await;
        list.ok_or_else(|| silent("decision actor"))
    }

    pub(crate) async fn story(
        &self,
        id: &IncidentId,
    ) -> Result<(Incident, Vec<Decision>), Problem> {
        let asked = id.clone();
        let found = self
            .slots
            .decision
            .ask(ASK, |reply| {
                hale_decision::actor::Message::Why(asked, reply)
            })
            .await;
        match found.ok_or_else(|| silent("decision actor"))? {
            Some(why) => Ok((why.incident, why.decisions)),
            None => Err(Problem::not_found(
                "incident",
                id,
                "hale incidents --state all",
            )),
        }
    }

    pub(crate) fn row(&self, incident: &Incident, decision: Option<&Decision>) -> IncidentRow {
        let end = self.memory.end(&incident.id);
        IncidentRow::of(incident, decision, end.map(|e| e.outcome.status))
    }

    pub(crate) async fn executions(&self) -> Result<Vec<ExecutionView>, Problem> {
        crate::service::views::executions(self)
            .await
            .ok_or_else(|| silent("executor"))
    }

    pub(crate) fn readiness(&self) -> Readiness {
        let mut reasons = Vec::new();
        let metrics = self.consensus.metrics();
        let me = self.key.node_id();
        if self.consensus.read_stale(|l| !l.is_enrolled(&me)) {
            reasons.push(
                "this node is no longer a cluster member and cannot act; move its data \
                 directory away and join as a new node with `hale join`"
                    .to_owned(),
            );
        }
        if metrics.leader.is_none() {
            reasons.push(
                "there is no Raft leader, so leases and audit records cannot be written".to_owned(),
            );
        }
        let age = self
            .consensus
            .age()
            .unwrap_or_else(|| self.started.elapsed());
        if metrics.leader.is_some() && age > SILENT_LEDGER {
            let seconds = age.as_secs();
            reasons.push(format!(
                "no contact with the Raft leader for {seconds} s, so leases and audit records \
                 cannot be written; check `hale voters` and `hale members`"
            ));
        }
        if let Some(trouble) = metrics.trouble {
            reasons.push(format!("the ledger has stopped: {trouble}"));
        }
        let interval = self.config.telemetry.interval.0;
        // Events arrive every 5 s even when the collection interval is longer.
        let late = (interval * LATE_ROUNDS).max(Duration::from_secs(10));
        match self.memory.last_round_at() {
            None if self.started.elapsed() > late => {
                reasons.push("the first collection cycle is overdue".into())
            }
            None => reasons.push("the first collection cycle is in progress".into()),
            Some(at) if now().since(at) > late => {
                reasons.push(format!(
                    "collection has stalled: the last cycle was at {at}"
                ));
            }
            Some(_) => {}
        }
        Readiness {
            ready: reasons.is_empty(),
            reasons,
        }
    }

    pub(crate) fn freeze_state(ledger: &Ledger) -> FreezeState {
        match ledger.frozen() {
            None => FreezeState::default(),
            Some(f) => FreezeState {
                frozen: true,
                by: Some(f.by.clone()),
                reason: Some(f.reason.clone()),
                since: None,
            },
        }
    }

    /// Adds the start time of a freeze from its audit entry, unless that entry is too old to be
    /// found.
    pub(crate) async fn dated(&self, state: FreezeState) -> FreezeState {
        let Ok(segments) = self.segments() else {
            return state;
        };
        if !state.frozen {
            return state;
        }
        let since = tokio::task::spawn_blocking(move || frozen_since(&segments)).await;
        FreezeState {
            since: since.ok().flatten(),
            ..state
        }
    }

    pub(crate) async fn status(&self, fresh: Consistency) -> Result<Status, Problem> {
        let (freeze, maintenance, approvals) = self
            .ledger(fresh, |l| {
                let waiting = l
                    .approvals()
                    .filter(|a| a.state == ApprovalState::Waiting)
                    .count();
                (Self::freeze_state(l), self.own_windows(l), waiting as u64)
            })
            .await?;
        let freeze = self.dated(freeze).await;
        let incidents = self.known_incidents().await.unwrap_or_default();
        let counts = self
            .slots
            .baseline
            .ask(ASK, hale_baseline::actor::Message::Counts)
            .await;
        let readiness = self.readiness();
        let round = self.memory.last_round();
        Ok(Status {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            host: self.host.clone(),
            environment: self.config.node.environment.clone(),
            mode: self.config.decision.mode(),
            mode_note: (self.config.decision.predates_modes)
                .then(|| crate::daemon::INHERITED_MODE.into()),
            node: self.key.node_id(),
            started_at: self.started_at,
            uptime_seconds: self.started.elapsed().as_secs(),
            ready: readiness.ready,
            problems: readiness.reasons,
            interval_ms: u64::try_from(self.config.telemetry.interval.0.as_millis())
                .unwrap_or(u64::MAX),
            last_round_at: round.at,
            series: counts.map_or(0, |c| c.series as u64),
            samples: round.taken,
            dropped: round.dropped,
            incidents_open: open(&incidents) as u64,
            approvals_waiting: approvals,
            executions_running: self.executions().await.unwrap_or_default().len() as u64,
            playbooks: self.library.now().all().len() as u64,
            freeze,
            maintenance,
            ledger: self.ledger_status().await,
        })
    }

    pub(crate) async fn own_host(&self) -> HostView {
        let incidents = self.known_incidents().await.unwrap_or_default();
        HostView {
            host: self.host.clone(),
            node: Some(self.key.node_id()),
            environment: self.config.node.environment.clone(),
            tags: self.tags().await,
            state: "alive".into(),
            last_round_at: self.memory.last_round_at(),
            incidents_open: Some(open(&incidents) as u64),
        }
    }

    pub(crate) async fn baselines(&self, query: BaselineQuery) -> Result<Vec<Reading>, Problem> {
        let all = hale_baseline::SeriesFilter::default();
        let views = self
            .slots
            .baseline
            .ask(ASK, |reply| {
                hale_baseline::actor::Message::Baselines(all, reply)
            })
            .await
            .ok_or_else(|| silent("baseline actor"))?;
        let mut readings: Vec<Reading> = views
            .iter()
            .filter(|v| query.wants(&v.series.to_string()))
            .filter_map(crate::pipeline::cache::reading_of)
            .collect();
        readings.sort_by(|a, b| a.series.cmp(&b.series));
        readings.truncate(query.limit);
        Ok(readings)
    }

    pub(crate) async fn series(&self, series: SeriesKey) -> Result<SeriesView, Problem> {
        let key = Box::new(series.clone());
        let detail = self
            .slots
            .baseline
            .ask(ASK, |reply| {
                hale_baseline::actor::Message::Detail(key, reply)
            })
            .await
            .ok_or_else(|| silent("baseline actor"))?;
        detail
            .and_then(|d| crate::service::views::series_of(self.host.clone(), &d))
            .ok_or_else(|| Problem::not_found("series", series, "hale metrics"))
    }

    pub(crate) async fn exclude(&self, request: ExcludeRequest) -> Result<Excluded, Problem> {
        let (from, until) = (request.from, request.until);
        if from > now() || until > now().plus(Duration::from_secs(86_400)) {
            return Err(Problem::invalid(
                "cannot exclude the period: it must have started and must end within a day",
                "exclude it once it starts, and extend a longer period each day",
            ));
        }
        let filter = hale_baseline::SeriesFilter {
            series: request.series,
            service: request.service,
        };
        let what = format!("{filter:?}");
        if request.forget {
            let forget = |reply| hale_baseline::actor::Message::Forget(filter.clone(), reply);
            let forgotten = self.slots.baseline.ask(ASK, forget).await;
            let series = forgotten.ok_or_else(|| silent("baseline actor"))?;
            tracing::info!(by = request.by, what, series, "reset baselines");
        }
        let count = self
            .slots
            .baseline
            .ask(ASK, |reply| hale_baseline::actor::Message::Exclude {
                filter,
                from,
                until,
                reply: Some(reply),
            })
            .await
            .ok_or_else(|| silent("baseline actor"))?;
        tracing::info!(
            by = request.by, reason = request.reason, %from, %until, what, series = count,
            "excluded a period from baselines"
        );
        Ok(Excluded {
            series: count as u64,
        })
    }

    pub(crate) async fn incidents(
        &self,
        query: IncidentQuery,
    ) -> Result<Vec<IncidentRow>, Problem> {
        let mut rows = Vec::new();
        for incident in self.known_incidents().await? {
            let fits = match query.state {
                IncidentFilter::Open => incident.state == IncidentState::Open,
                IncidentFilter::Resolved => incident.state == IncidentState::Resolved,
                IncidentFilter::All => true,
            } && query
                .service
                .as_ref()
                .is_none_or(|s| incident.service.as_ref() == Some(s));
            if fits && rows.len() < query.limit {
                let decisions = self
                    .story(&incident.id)
                    .await
                    .map(|(_, d)| d)
                    .unwrap_or_default();
                rows.push(self.row(&incident, decisions.last()));
            }
        }
        Ok(rows)
    }

    pub(crate) async fn incident(
        &self,
        id: IncidentId,
        fresh: Consistency,
    ) -> Result<IncidentView, Problem> {
        let (incident, decisions) = self.story(&id).await?;
        let approval = self
            .ledger(fresh, |l| {
                l.approvals()
                    .filter(|a| a.incident == id)
                    .last()
                    .map(Into::into)
            })
            .await?;
        let execution = self
            .executions()
            .await?
            .into_iter()
            .find(|e| e.incident == id);
        let end = self.memory.end(&id);
        Ok(IncidentView {
            incident,
            decision: decisions.last().cloned(),
            execution,
            approval,
            outcome: end.as_ref().map(|e| e.outcome.clone()),
            entry: end.map(|e| e.entry),
        })
    }

    pub(crate) async fn why(&self, id: IncidentId) -> Result<Why, Problem> {
        let (incident, decisions) = self.story(&id).await?;
        let told = self.feed.after(0, usize::MAX);
        let story = told
            .iter()
            .filter(|h| h.incident.as_ref() == Some(&id))
            .map(|h| (**h).clone());
        let end: Option<End> = self.memory.end(&id);
        Ok(Why {
            incident: self.row(&incident, decisions.last()),
            decision: decisions.last().cloned(),
            story: story.collect(),
            outcome: end.as_ref().map(|e| e.outcome.clone()),
            entry: end.map(|e| e.entry),
        })
    }

    pub(crate) async fn answer(
        &self,
        id: ApprovalId,
        approve: bool,
        request: AnswerRequest,
    ) -> Result<Approval, Problem> {
        let unknown =
            || Problem::not_found("approval", &id, "`hale approve` lists the pending requests");
        let found = self
            .ledger(Consistency::Linearizable, |l| l.approval(&id).cloned())
            .await?;
        let waiting = found.ok_or_else(unknown)?;
        let plan_digest = request.plan_digest.unwrap_or(waiting.plan_digest);
        let body = json!({
            "schema": "hale.approval-answer.v1",
            "approval": id,
            "incident_id": waiting.incident,
            "plan_digest": plan_digest,
            "approve": approve,
            "by": request.by,
            "reason": redact::text(&request.reason),
            "at": now(),
        });
        let entry = self.signed(EntryKind::Approval, &body)?;
        let command = Command::Answer {
            approval: id.clone(),
            plan_digest,
            approve,
            by: request.by,
            entry,
        };
        self.propose(command).await?;
        let found = self
            .ledger(Consistency::Linearizable, |l| l.approval(&id).cloned())
            .await?;
        found.ok_or_else(unknown)
    }

    pub(crate) async fn entries(&self, query: EntryQuery) -> Result<EntryPage, Problem> {
        if query.consistency == Consistency::Linearizable {
            self.consensus.read(|_| ()).await.map_err(Problem::from)?;
        }
        let total = match self.consensus.is_seated() || self.cluster.is_none() {
            true => self.chain.len(),
            false => self.consensus.read_stale(Ledger::tip).entries,
        };
        let limit = query.limit as u64;
        let filtered = query.kind.is_some() || query.incident.is_some();
        let from = query
            .from
            .unwrap_or_else(|| total.saturating_sub(if filtered { PAGE_SCAN } else { limit }));
        let mut page = EntryPage {
            entries: Vec::new(),
            next: None,
            total,
        };
        let end = if filtered {
            from.saturating_add(PAGE_SCAN)
        } else {
            from.saturating_add(limit)
        };
        let mut at = from;
        for entry in self.chain_entries(from..end.min(total)).await? {
            at = entry.index + 1;
            if fits(&entry, &query) {
                page.entries.push(entry);
            }
            if page.entries.len() as u64 >= limit && query.from.is_some() {
                break;
            }
        }
        // Without `from`, keep the newest entries.
        let surplus = page.entries.len().saturating_sub(query.limit);
        page.entries.drain(..surplus);
        page.next = (at < total).then_some(at);
        Ok(page)
    }

    pub(crate) async fn freeze(
        &self,
        frozen: bool,
        mut request: FreezeRequest,
    ) -> Result<FreezeState, Problem> {
        redact::in_place(&mut request.reason);
        let body = json!({
            "schema": "hale.freeze.v1",
            "frozen": frozen,
            "by": request.by,
            "reason": request.reason,
            "at": now(),
        });
        let entry = self.signed(EntryKind::Freeze, &body)?;
        let FreezeRequest { by, reason } = request;
        self.propose(Command::Freeze {
            frozen,
            by,
            reason,
            entry,
        })
        .await?;
        let state = self
            .ledger(Consistency::Linearizable, Self::freeze_state)
            .await?;
        Ok(self.dated(state).await)
    }
}

/// Returns the time of the latest freeze, searching backwards from the end of the audit log.
fn frozen_since(chain: &Segments) -> Option<Timestamp> {
    let mut end = chain.len();
    for _ in 0..FREEZE_PAGES {
        let from = end.saturating_sub(PAGE_SCAN);
        let freezes = chain
            .read(from..end)
            .flatten()
            .filter(|e| e.kind == EntryKind::Freeze);
        let bodies = freezes.filter_map(|e| serde_json::from_slice::<Value>(&e.body).ok());
        if let Some(latest) = bodies.filter(|b| b["frozen"] == json!(true)).last() {
            return latest["at"].as_str()?.parse().ok();
        }
        end = from;
    }
    None
}

fn open(incidents: &[Incident]) -> usize {
    incidents
        .iter()
        .filter(|i| i.state == IncidentState::Open)
        .count()
}

fn fits(entry: &Entry, query: &EntryQuery) -> bool {
    let of_incident = |id: &IncidentId| {
        let body: Value = serde_json::from_slice(&entry.body).unwrap_or_default();
        ["incident_id", "incident"]
            .iter()
            .any(|k| body[k].as_str() == Some(id.as_str()))
    };
    query.kind.is_none_or(|k| k == entry.kind) && query.incident.as_ref().is_none_or(of_incident)
}
