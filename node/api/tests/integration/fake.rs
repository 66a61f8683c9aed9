//! A fake backend with one resource of each kind.

use crate::fixtures::*;
use async_trait::async_trait;
use hale_api::backend::*;
use hale_api::metrics::Family;
use hale_api::*;
use hale_model::ledger::{
    ApprovalState, Lease, LedgerError, Note, Refusal, Scope, SharedLease, Standing, Window,
};
use hale_model::series::SeriesKey;
use hale_model::*;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

pub(crate) struct Fake {
    pub(crate) feed: Feed,
    pub(crate) ready: AtomicBool,
    /// The calls that the backend has received.
    pub(crate) calls: Mutex<Vec<String>>,
}

impl Default for Fake {
    fn default() -> Self {
        Self {
            feed: Feed::new(),
            ready: AtomicBool::new(true),
            calls: Mutex::default(),
        }
    }
}

impl Fake {
    pub(crate) fn record_call(&self, description: String) {
        self.calls.lock().unwrap().push(description);
    }

    /// Returns a stream of one chunk, followed by an error if the node is not ready.
    fn chunks(&self, chunk: Vec<u8>) -> Pieces {
        let (tx, rx) = mpsc::channel(8);
        let ready = self.ready.load(Ordering::SeqCst);
        tokio::spawn(async move {
            tx.send(Ok(chunk)).await.ok();
            if !ready {
                tx.send(Err(Problem::internal("segment 3 can't be read")))
                    .await
                    .ok();
            }
        });
        rx
    }
}

fn no<T>(problem: impl Into<Problem>) -> Reply<T> {
    Err(problem.into())
}

#[async_trait]
impl Backend for Fake {
    async fn readiness(&self) -> Readiness {
        let ready = self.ready.load(Ordering::SeqCst);
        let reasons = if ready {
            vec![]
        } else {
            vec!["the ledger has no leader".into()]
        };
        Readiness { ready, reasons }
    }
    async fn status(&self, _: Consistency) -> Reply<Status> {
        Ok(Status {
            sources: vec![hale_model::SourceStatus::failing(
                "journal",
                "",
                "no access",
            )],
            services: vec![],
            incidents_digest: None,
            access_warning: None,
            published: hale_api::PublishedStatus::default(),
            config: hale_api::ConfigStatus::default(),
            mode: hale_model::NodeMode::Safe,
            audit: AuditStatus::default(),
            mode_note: None,
            version: "0.1.0".into(),
            host: host(),
            environment: "production".into(),
            node: key().node_id(),
            started_at: at(),
            uptime_seconds: 60,
            ready: true,
            problems: vec![],
            interval_ms: 30_000,
            last_round_at: Some(at()),
            series: 120,
            samples: 4000,
            dropped: 0,
            drops: vec![],
            incidents_open: 1,
            deviations_open: 0,
            approvals_waiting: 1,
            executions_running: 1,
            playbooks: 15,
            freeze: freeze(false, None),
            maintenance: vec![window(None)],
            ledger: LedgerStatus {
                role: "leader".into(),
                leader: Some(key().node_id()),
                term: 1,
                applied: 40,
                voters: vec![key().node_id()],
                learners: vec![],
                entries: 5,
                tip: Digest::of(b"tip"),
                members_alive: 2,
                members_known: 3,
                zone: Some("a".into()),
            },
        })
    }

    fn feed(&self) -> Feed {
        self.feed.clone()
    }
    async fn metrics(&self) -> Vec<Family> {
        let family = Family::gauge("hale_incidents_open", "Incidents \\ open\nnow.", 1.0)
            .point([("title", "a \"quoted\" one\nwith \\ a line")], 2.0);
        vec![family]
    }
    fn ledger_age(&self) -> Duration {
        Duration::from_millis(250)
    }
}

#[async_trait]
impl HostBackend for Fake {
    async fn hosts(&self, _: Consistency) -> Reply<Vec<HostView>> {
        Ok(vec![HostView {
            host: host(),
            node: Some(key().node_id()),
            environment: "production".into(),
            tags: BTreeMap::new(),
            state: "alive".into(),
            last_round_at: None,
            incidents_open: Some(0),
        }])
    }

    async fn host_status(&self, _: HostName) -> Reply<Status> {
        self.status(Consistency::Stale).await
    }

    async fn facts(
        &self,
        _: HostName,
        service: Option<hale_model::ServiceName>,
    ) -> Reply<hale_api::FactsView> {
        let view = json!({
            "host": "db-01", "service": {"name": service}, "errors": {},
            "facts": {"host": {"has_systemd": true}},
        });
        Ok(serde_json::from_value(view).unwrap())
    }

    async fn service_log(
        &self,
        _: HostName,
        _: hale_model::ServiceName,
    ) -> Reply<hale_api::ServiceLog> {
        Ok(Default::default())
    }

    async fn services(
        &self,
        _: Option<HostName>,
        _: Option<hale_model::ServiceName>,
    ) -> Reply<hale_api::ServiceList> {
        Ok(Default::default())
    }

    fn is_heartbeat_token(&self, _: &str, _: &str) -> bool {
        false
    }

    async fn ping(&self, name: String) -> Reply<hale_api::Ping> {
        let at = Default::default();
        Ok(hale_api::Ping { name, at })
    }

    async fn risks(
        &self,
        _: Option<HostName>,
        _: Option<hale_model::ServiceName>,
    ) -> Reply<hale_api::RiskList> {
        Ok(Default::default())
    }

    async fn changes(&self, query: ChangeQuery) -> Reply<ChangeList> {
        self.record_call(query.path());
        Ok(crate::fake_changes::list("db-01", "shop", &[1]))
    }

    async fn fleet(&self) -> Reply<hale_api::Fleet> {
        let row = IncidentRow {
            urgency: Urgency::Page,
            ..IncidentRow::of(&incident(), None, None)
        };
        let view = json!({
            "hosts": [{"host": host(), "health": "healthy", "problems": [], "incidents_open": 0}],
            "incidents": [row],
            "poll_interval_ms": 2000,
        });
        Ok(serde_json::from_value(view).unwrap())
    }

    async fn cluster_summary(&self) -> Reply<hale_api::ClusterSummary> {
        Ok(hale_api::ClusterSummary::default())
    }

    async fn telemetry(&self, host: HostName) -> Reply<Value> {
        if host.as_str() == "panics" {
            panic!("a bug in the node");
        }
        if host.as_str() != "db-01" {
            return no(Problem::not_found("host", host, "hale metrics"));
        }
        Ok(
            json!({ "host": host, "environment": "production", "tags": {}, "metrics": { "system": { "cpu_percent": 42.3 } } }),
        )
    }

    async fn baselines(&self, _: HostName, _: BaselineQuery) -> Reply<Vec<Reading>> {
        let other = Reading {
            series: SeriesKey::new("system.cpu_percent"),
            ..reading()
        };
        Ok(vec![reading(), other])
    }

    async fn series(&self, host: HostName, series: SeriesKey) -> Reply<SeriesView> {
        if series != reading().series {
            return no(Problem::not_found("series", series, "hale metrics"));
        }
        let point = PointView {
            at: at(),
            value: 92.0,
            expected: 71.0,
            low: 70.0,
            high: 72.0,
            sigma: 6.5,
        };
        let anomaly = EpisodeView {
            from: at(),
            until: None,
            severity: Severity::Critical,
            burst: None,
        };
        Ok(SeriesView {
            host,
            reading: reading(),
            sensitivity: Some("medium".into()),
            step_seconds: 30.0,
            points: vec![point],
            anomalies: vec![anomaly],
            changes: vec![crate::fake_changes::change("shop", 1)],
            explanation: ExplanationView {
                why: vec!["92 is 6.5σ above the 71 expected".into()],
                surprise: 6.5,
                false_alerts_per_week: 0.01,
                novelty: 4.0,
                deviation: 8.0,
                time_of_day: 8.0,
                burst: 12.0,
                phase: "seasonal".into(),
            },
        })
    }

    async fn states(&self, _: HostName, request: StatesRequest) -> Reply<States> {
        let state = |series: String| StateView {
            series,
            state: "02ff".into(),
        };
        Ok(States {
            states: request.series.into_iter().map(state).collect(),
        })
    }

    async fn exclude(&self, _: HostName, request: ExcludeRequest) -> Reply<Excluded> {
        self.record_call(format!("{request:?}"));
        Ok(Excluded { series: 2 })
    }
}

#[async_trait]
impl IncidentBackend for Fake {
    async fn incidents(&self, query: IncidentQuery) -> Reply<hale_api::Incidents> {
        self.record_call(format!("{query:?}"));
        Ok(hale_api::Incidents {
            incidents: vec![IncidentRow::of(&incident(), Some(&decision()), None)],
            ..Default::default()
        })
    }

    async fn search_incidents(
        &self,
        search: hale_api::IncidentSearch,
    ) -> Reply<hale_api::IncidentMatches> {
        let row = IncidentRow::of(&incident(), Some(&decision()), None);
        Ok(hale_api::IncidentMatches {
            incidents: Vec::from_iter(search.wants(&row).then_some(row)),
            ..Default::default()
        })
    }

    async fn incident(&self, id: IncidentId, _: Consistency) -> Reply<IncidentView> {
        if id != incident_id() {
            return no(Problem::not_found(
                "incident",
                id,
                "hale incidents --state all",
            ));
        }
        Ok(IncidentView {
            briefing: Some(hale_model::briefing::Briefing::of(
                &incident(),
                &Default::default(),
            )),
            recorded: None,
            incident: incident(),
            decision: Some(decision()),
            execution: Some(execution()),
            approval: Some(approval(ApprovalState::Waiting, None)),
            outcome: Some(outcome()),
            entry: entry_ref(),
            resolution: None,
        })
    }

    async fn why(&self, _: IncidentId, _: Consistency) -> Reply<Why> {
        Ok(Why {
            briefing: Some(hale_model::briefing::Briefing::of(
                &incident(),
                &Default::default(),
            )),
            incident: IncidentRow::of(&incident(), Some(&decision()), Some(OutcomeStatus::Success)),
            decision: Some(decision()),
            story: vec![timeline_event("a story")],
            analysis: Analysis {
                changes: vec![crate::fake_changes::change("shop", 1)],
                ..Analysis::default()
            },
            outcome: Some(outcome()),
            entry: entry_ref(),
        })
    }

    async fn approvals(&self, _: Consistency) -> Reply<Vec<ApprovalView>> {
        Ok(vec![approval(ApprovalState::Waiting, None)])
    }

    async fn answer(
        &self,
        id: ApprovalId,
        approve: bool,
        request: AnswerRequest,
    ) -> Reply<ApprovalView> {
        if id != ApprovalId::at(at(), 3) {
            return no(Refusal::UnknownApproval(id));
        }
        let (approved, asked) = (Digest::of(b"plan"), request.plan_digest);
        if let Some(asked) = asked.filter(|asked| *asked != approved) {
            return no(Refusal::PlanChanged { approved, asked });
        }
        let state = if approve {
            ApprovalState::Approved
        } else {
            ApprovalState::Denied
        };
        Ok(approval(state, Some(request.by)))
    }

    async fn progress(&self, _: HostName, _: IncidentId) -> Reply<Progress> {
        Ok(Progress::default())
    }

    async fn executions(&self, _: Consistency) -> Reply<Gathered<ExecutionView>> {
        Ok(vec![execution()].into())
    }
}

#[async_trait]
impl PlaybookBackend for Fake {
    async fn playbooks(&self, _: Consistency) -> Reply<Vec<PlaybookRow>> {
        Ok(vec![playbook_row()])
    }

    async fn playbook(&self, _: PlaybookName, _: Consistency) -> Reply<PlaybookView> {
        Ok(PlaybookView {
            row: playbook_row(),
            definition: json!({}),
            text: "name: x".into(),
            expanded_text: None,
            obsolete_parameters: vec![],
            requirements: vec![],
        })
    }

    async fn run(&self, _: PlaybookName, request: RunRequest) -> Reply<RunView> {
        Ok(RunView {
            plan: plan(),
            plan_digest: plan().digest().unwrap(),
            steps: vec![PlannedStep {
                phase: "step".into(),
                name: "terminate_idle".into(),
                kind: "sql_query".into(),
                does: "SELECT 1".into(),
                status: None,
                conditional: false,
            }],
            dry_run: request.dry_run,
            execution: None,
            approval: None,
            warnings: vec![],
            next: "hale playbook run …".into(),
        })
    }

    async fn propose(&self, name: PlaybookName, request: ProposeRequest) -> Reply<RunView> {
        self.run(name, request.run()).await
    }

    async fn lint(&self, text: String) -> Reply<Vec<FindingView>> {
        Ok(vec![FindingView {
            file: "stdin".into(),
            line: 1,
            column: 1,
            severity: "error".into(),
            message: format!("{} bytes", text.len()),
            instead: "steps: […]".into(),
        }])
    }
}

#[async_trait]
impl PublishBackend for Fake {
    async fn playbook_versions(&self, _: Consistency) -> Reply<hale_api::PlaybookVersions> {
        Ok(hale_api::PlaybookVersions::default())
    }

    async fn publish(&self, _: hale_api::PublishRequest) -> Reply<hale_api::Published> {
        Ok(hale_api::Published::default())
    }

    async fn revert(&self, _: hale_api::RevertRequest) -> Reply<hale_api::Published> {
        Ok(hale_api::Published::default())
    }
}

#[async_trait]
impl AuditBackend for Fake {
    async fn recorded_incidents(&self, query: IncidentQuery) -> Reply<hale_api::Incidents> {
        self.incidents(query).await
    }

    async fn recorded_incident(&self, id: IncidentId) -> Reply<IncidentView> {
        self.incident(id, Consistency::Stale).await
    }

    async fn entries(&self, query: EntryQuery) -> Reply<EntryPage> {
        self.record_call(format!("{query:?}"));
        Ok(EntryPage {
            entries: vec![(&entry(4)).into()],
            next: Some(5),
            total: 6,
        })
    }

    async fn entry(&self, index: u64, _: Consistency) -> Reply<EntryView> {
        Ok((&entry(index)).into())
    }

    async fn export(&self, _: hale_audit::log::Filter) -> Reply<Pieces> {
        Ok(self.chunks(b"{\"index\":0}\n".to_vec()))
    }

    async fn verify(&self) -> Reply<Verification> {
        Ok(Verification {
            valid: false,
            entries: 5,
            chain: 4,
            signatures: 5,
            tip: Digest::of(b"tip"),
            root: Digest::of(b"root"),
            problems: vec![ChainProblem {
                index: Some(3),
                what: "it points elsewhere".into(),
            }],
        })
    }

    async fn checkpoint(&self, _: Consistency) -> Reply<CheckpointView> {
        Ok(checkpoint())
    }

    async fn trust(&self) -> Reply<TrustView> {
        Ok(TrustView {
            policy: "quorum voters\n".into(),
            checkpoint: checkpoint(),
            witnesses: vec![],
            missing_witnesses: vec!["witness.example".into()],
        })
    }

    async fn proof(&self, id: IncidentId) -> Reply<Pieces> {
        let proof = json!({"format": "hale.audit.proof", "version": 1, "incident_id": id, "entries": [], "enrolments": [], "changes": []});
        Ok(self.chunks(proof.to_string().into_bytes()))
    }

    async fn report(&self, query: ReportQuery) -> Reply<Pieces> {
        self.record_call(query.path());
        Ok(self.chunks(b"{}".to_vec()))
    }

    async fn stats(&self, query: StatsQuery) -> Reply<stats::Stats> {
        self.record_call(query.path());
        Ok(hale_audit::stats::Collector::default().finish(query.filter.from, None))
    }
}

#[async_trait]
impl FreezeBackend for Fake {
    async fn freeze_state(&self, _: Consistency) -> Reply<FreezeState> {
        Ok(freeze(true, Some("ana".into())))
    }

    async fn freeze(&self, frozen: bool, request: FreezeRequest) -> Reply<FreezeState> {
        if request.reason == "no leader" {
            return no(LedgerError::NoLeader(5000));
        }
        Ok(freeze(frozen, Some(request.by)))
    }
}

#[async_trait]
impl MaintenanceBackend for Fake {
    async fn windows(&self, _: Consistency) -> Reply<Vec<Window>> {
        Ok(vec![window(None)])
    }

    async fn start_window(&self, request: StartWindowRequest) -> Reply<StartedWindow> {
        self.record_call(format!("{request:?}"));
        Ok(StartedWindow {
            window: window(None),
            warnings: vec!["service shop is not configured on any host".into()],
        })
    }

    async fn end_window(&self, _: String, request: ByRequest) -> Reply<Window> {
        Ok(window(Some(request.by)))
    }
}

#[async_trait]
impl ClusterBackend for Fake {
    async fn members(&self, _: Consistency) -> Reply<Vec<MemberView>> {
        Ok(vec![member(false)])
    }

    async fn remove_member(&self, name: MemberName, request: RemoveRequest) -> Reply<MemberView> {
        self.record_call(format!("{request:?}"));
        match name.among(&[member(false)]) {
            Ok(_) => Ok(member(true)),
            Err(problem) => no(problem),
        }
    }

    async fn leave(&self, request: RemoveRequest) -> Reply<MemberView> {
        self.record_call(format!("{request:?}"));
        Ok(member(true))
    }

    async fn voters(&self) -> Reply<VotersView> {
        Ok(voters())
    }

    async fn leader(&self) -> Reply<LeaderView> {
        Ok(leader())
    }

    async fn transfer_leadership(&self, request: TransferRequest) -> Reply<LeaderView> {
        self.record_call(format!("{request:?}"));
        Ok(leader())
    }

    async fn backup(&self) -> Reply<Pieces> {
        Ok(self.chunks(vec![0, 159, 146, 150]))
    }
}

#[async_trait]
impl TokenBackend for Fake {
    async fn tokens(&self, _: Consistency) -> Reply<Vec<TokenView>> {
        Ok(vec![token()])
    }

    async fn create_token(&self, request: CreateTokenRequest) -> Reply<NewToken> {
        self.record_call(format!("{request:?}"));
        Ok(new_token())
    }

    async fn revoke_token(&self, id: String, request: ByRequest) -> Reply<TokenView> {
        self.record_call(format!("{id} {request:?}"));
        Ok(token())
    }
}

#[async_trait]
impl NoteBackend for Fake {
    async fn notes(&self, _: Consistency) -> Reply<Vec<Note>> {
        Ok(vec![note(None)])
    }

    async fn close_note(&self, _: IncidentId, request: CloseNoteRequest) -> Reply<Note> {
        Ok(note(Some(request)))
    }
}

#[async_trait]
impl StandingBackend for Fake {
    async fn standing_approvals(&self, _: Consistency) -> Reply<Vec<Standing>> {
        Ok(vec![standing()])
    }

    async fn revoke_standing(&self, _: ApprovalId, _: ByRequest) -> Reply<Standing> {
        Ok(standing())
    }
}

#[async_trait]
impl BudgetBackend for Fake {
    async fn leases(&self, _: Consistency) -> Reply<Vec<Lease>> {
        Ok(vec![Lease {
            fence: Fence(12),
            scope: Scope::Service(host(), service().unwrap()),
            holder: key().node_id(),
            ttl_ms: 30_000,
            generation: 2,
            execution: ExecutionId::at(at(), 9),
            plan_digest: Digest::of(b"plan"),
            playbook: playbook(),
            service: service(),
            live: true,
        }])
    }

    async fn looks(&self, _: Consistency) -> Reply<Vec<SharedLease>> {
        Ok(vec![])
    }

    async fn waiting(&self, _: Consistency) -> Reply<Vec<WaitView>> {
        Ok(vec![wait()])
    }

    async fn budgets(&self, _: Consistency) -> Reply<Vec<BudgetView>> {
        Ok(vec![budget(BudgetLimitView::Percent(20))])
    }

    async fn set_budget(&self, request: SetBudgetRequest) -> Reply<BudgetView> {
        match request.limit() {
            Ok(limit) => Ok(budget(limit)),
            Err(problem) => no(problem),
        }
    }

    async fn remove_budget(&self, name: String, request: ByRequest) -> Reply<BudgetView> {
        self.record_call(format!("{name} {request:?}"));
        Ok(budget(BudgetLimitView::AtMost(1)))
    }
}
