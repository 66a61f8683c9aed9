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

pub(crate) use cluster::standalone_error;

use crate::cluster::Shared;
use crate::config::Config;
use crate::library::SharedLibrary;
use crate::pipeline::Slots;
use crate::pipeline::cache::{Cache, CachedOutcome};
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

pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// A node is not ready after this many collection intervals without a collection cycle.
const MAX_MISSED_CYCLES: u32 = 5;
/// A node is not ready after this long without contact with the Raft leader.
const MAX_LEDGER_AGE: Duration = Duration::from_secs(10);
/// Number of audit entries scanned for one filtered page.
const MAX_SCAN_ENTRIES: u64 = 2048;
/// Number of pages searched for the audit entry of a freeze.
const MAX_FREEZE_SCAN_PAGES: u32 = 16;

/// The state from which requests are served.
pub(crate) struct NodeState {
    pub(crate) config: Config,
    pub(crate) host: HostName,
    pub(crate) key: Keypair,
    pub(crate) consensus: Arc<Consensus>,
    /// The cluster ID.
    pub(crate) cluster_id: u64,
    /// `None` on a standalone node.
    pub(crate) cluster: Option<Arc<Shared>>,
    /// The address of the HTTP API.
    pub(crate) http: Option<SocketAddr>,
    pub(crate) chain: Arc<SegmentChain>,
    pub(crate) slots: Slots,
    pub(crate) library: SharedLibrary,
    pub(crate) cache: Arc<Cache>,
    pub(crate) feed: Feed,
    pub(crate) started_at: Timestamp,
    pub(crate) started: Instant,
    pub(crate) store_bytes: Box<dyn Fn() -> u64 + Send + Sync>,
}

pub(crate) fn timed_out(component: &str) -> Problem {
    Problem::unavailable(
        format!("the {component} did not respond in time"),
        "retry, or check `hale status`",
    )
}

impl NodeState {
    /// Reads the ledger with the requested consistency.
    pub(crate) async fn ledger<T>(
        &self,
        consistency: Consistency,
        view: impl FnOnce(&Ledger) -> T,
    ) -> Result<T, Problem> {
        match consistency {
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
    pub(crate) fn check_forwarding(
        &self,
        may_forward: bool,
        host: &HostName,
    ) -> Result<(), Problem> {
        if may_forward {
            return Ok(());
        }
        Err(Problem::not_found("host", host, "hale members"))
    }

    /// Returns the audit entries that exist in `range`, from the local log or from the Raft group.
    pub(crate) async fn audit_entries(&self, range: Range<u64>) -> Result<Vec<Entry>, Problem> {
        let damaged = |e: String| Problem::new(hale_api::Code::Internal, e, "hale audit verify");
        if self.consensus.is_seated() || self.cluster.is_none() {
            let read: Result<Vec<Entry>, _> = self.segments()?.read(range).collect();
            return read.map_err(|e| damaged(e.to_string()));
        }
        let fetched = self.consensus.fetch_entries(range).await;
        fetched.map_err(|e| Problem::unavailable(e.to_string(), "hale voters"))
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

    pub(crate) async fn local_incidents(&self) -> Result<Vec<Incident>, Problem> {
        let list = self
            .slots
            .decision
            .call(CALL_TIMEOUT, hale_decision::actor::Message::ListIncidents)
            .await;
        list.ok_or_else(|| timed_out("decision actor"))
    }

    pub(crate) async fn incident_with_decisions(
        &self,
        id: &IncidentId,
    ) -> Result<(Incident, Vec<Decision>), Problem> {
        let key = id.clone();
        let found = self
            .slots
            .decision
            .call(CALL_TIMEOUT, |reply| {
                hale_decision::actor::Message::Why(key, reply)
            })
            .await;
        match found.ok_or_else(|| timed_out("decision actor"))? {
            Some(why) => Ok((why.incident, why.decisions)),
            None => Err(Problem::not_found(
                "incident",
                id,
                "hale incidents --state all",
            )),
        }
    }

    pub(crate) fn row(&self, incident: &Incident, decision: Option<&Decision>) -> IncidentRow {
        let cached = self.cache.outcome(&incident.id);
        IncidentRow::of(incident, decision, cached.map(|e| e.outcome.status))
    }

    pub(crate) async fn executions(&self) -> Result<Vec<ExecutionView>, Problem> {
        crate::service::views::executions(self)
            .await
            .ok_or_else(|| timed_out("executor"))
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
        if metrics.leader.is_some() && age > MAX_LEDGER_AGE {
            let seconds = age.as_secs();
            reasons.push(format!(
                "no contact with the Raft leader for {seconds} s, so leases and audit records \
                 cannot be written; check `hale voters` and `hale members`"
            ));
        }
        if let Some(error) = metrics.trouble {
            reasons.push(format!("the ledger has stopped: {error}"));
        }
        let interval = self.config.telemetry.interval.0;
        // Events arrive every 5 s even when the collection interval is longer.
        let max_age = (interval * MAX_MISSED_CYCLES).max(Duration::from_secs(10));
        match self.cache.last_cycle_at() {
            None if self.started.elapsed() > max_age => {
                reasons.push("the first collection cycle is overdue".into())
            }
            None => reasons.push("the first collection cycle is in progress".into()),
            Some(at) if now().since(at) > max_age => {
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
    pub(crate) async fn with_freeze_time(&self, state: FreezeState) -> FreezeState {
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

    pub(crate) async fn status(&self, consistency: Consistency) -> Result<Status, Problem> {
        let (freeze, maintenance, approvals) = self
            .ledger(consistency, |l| {
                let waiting = l
                    .approvals()
                    .filter(|a| a.state == ApprovalState::Waiting)
                    .count();
                (Self::freeze_state(l), self.own_windows(l), waiting as u64)
            })
            .await?;
        let freeze = self.with_freeze_time(freeze).await;
        let incidents = self.local_incidents().await.unwrap_or_default();
        let counts = self
            .slots
            .baseline
            .call(CALL_TIMEOUT, hale_baseline::actor::Message::Counts)
            .await;
        let readiness = self.readiness();
        let latest = self.cache.latest_samples();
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
            last_round_at: latest.at,
            series: counts.map_or(0, |c| c.series as u64),
            samples: latest.taken,
            dropped: latest.dropped,
            incidents_open: count_open(&incidents) as u64,
            approvals_waiting: approvals,
            executions_running: self.executions().await.unwrap_or_default().len() as u64,
            playbooks: self.library.snapshot().all().len() as u64,
            freeze,
            maintenance,
            ledger: self.ledger_status().await,
        })
    }

    pub(crate) async fn own_host(&self) -> HostView {
        let incidents = self.local_incidents().await.unwrap_or_default();
        HostView {
            host: self.host.clone(),
            node: Some(self.key.node_id()),
            environment: self.config.node.environment.clone(),
            tags: self.tags().await,
            state: "alive".into(),
            last_round_at: self.cache.last_cycle_at(),
            incidents_open: Some(count_open(&incidents) as u64),
        }
    }

    pub(crate) async fn baselines(&self, query: BaselineQuery) -> Result<Vec<Reading>, Problem> {
        let all = hale_baseline::SeriesFilter::default();
        let views = self
            .slots
            .baseline
            .call(CALL_TIMEOUT, |reply| {
                hale_baseline::actor::Message::Baselines(all, reply)
            })
            .await
            .ok_or_else(|| timed_out("baseline actor"))?;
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
            .call(CALL_TIMEOUT, |reply| {
                hale_baseline::actor::Message::Detail(key, reply)
            })
            .await
            .ok_or_else(|| timed_out("baseline actor"))?;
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
            let forgotten = self.slots.baseline.call(CALL_TIMEOUT, forget).await;
            let series = forgotten.ok_or_else(|| timed_out("baseline actor"))?;
            tracing::info!(by = request.by, what, series, "reset baselines");
        }
        let count = self
            .slots
            .baseline
            .call(CALL_TIMEOUT, |reply| {
                hale_baseline::actor::Message::Exclude {
                    filter,
                    from,
                    until,
                    reply: Some(reply),
                }
            })
            .await
            .ok_or_else(|| timed_out("baseline actor"))?;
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
        for incident in self.local_incidents().await? {
            let matches = match query.state {
                IncidentFilter::Open => incident.state == IncidentState::Open,
                IncidentFilter::Resolved => incident.state == IncidentState::Resolved,
                IncidentFilter::All => true,
            } && query
                .service
                .as_ref()
                .is_none_or(|s| incident.service.as_ref() == Some(s));
            if matches && rows.len() < query.limit {
                let decisions = self
                    .incident_with_decisions(&incident.id)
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
        consistency: Consistency,
    ) -> Result<IncidentView, Problem> {
        let (incident, decisions) = self.incident_with_decisions(&id).await?;
        let approval = self
            .ledger(consistency, |l| {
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
        let cached = self.cache.outcome(&id);
        Ok(IncidentView {
            incident,
            decision: decisions.last().cloned(),
            execution,
            approval,
            outcome: cached.as_ref().map(|e| e.outcome.clone()),
            entry: cached.map(|e| e.entry),
        })
    }

    pub(crate) async fn why(&self, id: IncidentId) -> Result<Why, Problem> {
        let (incident, decisions) = self.incident_with_decisions(&id).await?;
        let events = self.feed.after(0, usize::MAX);
        let story = events
            .iter()
            .filter(|event| event.incident.as_ref() == Some(&id))
            .map(|event| (**event).clone());
        let cached: Option<CachedOutcome> = self.cache.outcome(&id);
        Ok(Why {
            incident: self.row(&incident, decisions.last()),
            decision: decisions.last().cloned(),
            story: story.collect(),
            outcome: cached.as_ref().map(|e| e.outcome.clone()),
            entry: cached.map(|e| e.entry),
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
        let from = query.from.unwrap_or_else(|| {
            total.saturating_sub(if filtered { MAX_SCAN_ENTRIES } else { limit })
        });
        let mut page = EntryPage {
            entries: Vec::new(),
            next: None,
            total,
        };
        let end = if filtered {
            from.saturating_add(MAX_SCAN_ENTRIES)
        } else {
            from.saturating_add(limit)
        };
        let mut at = from;
        for entry in self.audit_entries(from..end.min(total)).await? {
            at = entry.index + 1;
            if matches_query(&entry, &query) {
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
        Ok(self.with_freeze_time(state).await)
    }
}

/// Returns the time of the latest freeze, searching backwards from the end of the audit log.
fn frozen_since(chain: &Segments) -> Option<Timestamp> {
    let mut end = chain.len();
    for _ in 0..MAX_FREEZE_SCAN_PAGES {
        let from = end.saturating_sub(MAX_SCAN_ENTRIES);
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

fn count_open(incidents: &[Incident]) -> usize {
    incidents
        .iter()
        .filter(|i| i.state == IncidentState::Open)
        .count()
}

fn matches_query(entry: &Entry, query: &EntryQuery) -> bool {
    let of_incident = |id: &IncidentId| {
        let body: Value = serde_json::from_slice(&entry.body).unwrap_or_default();
        ["incident_id", "incident"]
            .iter()
            .any(|k| body[k].as_str() == Some(id.as_str()))
    };
    query.kind.is_none_or(|k| k == entry.kind) && query.incident.as_ref().is_none_or(of_incident)
}
