//! An example of each domain type, as the fake backend returns it.

use hale_api::*;
use hale_model::chain::Entry;
use hale_model::decision::{Confidence, Gate, Match};
use hale_model::execution::Mode;
use hale_model::ledger::{
    Approval, ApprovalState, Closing, EntryKind, EntryRef, History, MAINTENANCE_SCHEMA,
    NOTE_SCHEMA, Note, Scope, Signed, Window, WindowEnd,
};
use hale_model::series::SeriesKey;
use hale_model::*;
use serde_json::json;
use std::collections::BTreeMap;

pub(crate) fn at() -> Timestamp {
    "2026-02-12T11:26:00Z".parse().unwrap()
}
pub(crate) fn host() -> HostName {
    HostName::new("db-01").unwrap()
}
pub(crate) fn service() -> Option<ServiceName> {
    Some(ServiceName::new("postgresql").unwrap())
}
pub(crate) fn incident_id() -> IncidentId {
    IncidentId::at(at(), 7)
}
pub(crate) fn key() -> Keypair {
    Keypair::from_seed(&[7; 32])
}
pub(crate) fn playbook() -> PlaybookName {
    PlaybookName::new("postgres_connection_pool_reset").unwrap()
}

pub(crate) fn reading() -> Reading {
    Reading {
        series: SeriesKey::new("system.disk_usage_percent").with("mount", "/var"),
        service: service(),
        at: at(),
        value: 94.8,
        baseline: BaselineStats {
            mean: 72.3,
            stddev: 4.8,
            spread: 4.8,
            ..Default::default()
        },
        sigma: 4.69,
        tail_probability: 0.001,
        trend_per_hour: 3.2,
        seconds_to_limit: Some(5850.0),
        bounds: Some(Bounds {
            min: 0.0,
            max: 100.0,
        }),
        harm: Harm::High,
    }
}

pub(crate) fn incident() -> Incident {
    Incident {
        id: incident_id(),
        host: host(),
        environment: "production".into(),
        service: service(),
        tags: BTreeMap::from([("role".into(), "primary".into())]),
        opened_at: at(),
        updated_at: at(),
        resolved_at: None,
        state: IncidentState::Open,
        severity: Severity::Warning,
        title: "disk /var is filling".into(),
        anomalies: vec![Anomaly {
            reading: reading(),
            severity: Severity::Warning,
            confidence: 0.94,
            since: at(),
            burst: None,
        }],
        events: vec![Event {
            at: at(),
            source: EventSource::Log,
            kind: hale_model::EventKind::WalArchivingFailed,
            fields: [("failures".to_owned(), 4.into())].into(),
            service: service(),
            level: Level::Error,
            template: "archive command failed with <*>".into(),
            message: "archive command failed with exit code 1".into(),
            count: 4,
            origin: "/var/log/postgresql/a.log".into(),
        }],
        traces: Some(hale_model::TraceEvidence {
            trace_ids: vec!["4bf92f3577b34da6a3ce929d0e0e4736".into()],
            last_seen_at: Some(Timestamp::from_secs(1)),
            ongoing: true,
            downstream: Some(hale_model::trace::Downstream {
                name: "postgresql".into(),
                via: vec!["payments".into()],
                symptom: hale_model::trace::Symptom::Errors,
                since: Timestamp::from_secs(0),
                tolerated: false,
            }),
        }),
        cause: None,
        changes: vec![],
        holders: vec![],
        peers: vec![],
        symptoms: vec![],
        root: None,
        dependency_recovered_at: None,
        cause_kind: None,
        urgency: hale_model::Urgency::None,
        top_consumers: vec![Consumer {
            resource: "disk".into(),
            name: "pg_wal".into(),
            amount: 8.3e9,
            unit: "bytes".into(),
            text: "WAL files 8.3 GB under pg_wal".into(),
        }],
        signature: Digest::of(b"signature"),
        recurrence_30d: 3,
        earlier_fix: None,
        circumstances: Default::default(),
    }
}

pub(crate) fn decision() -> Decision {
    Decision {
        incident: incident_id(),
        at: at(),
        text: "disk /var at 94.8 %".into(),
        matches: vec![Match {
            playbook: playbook(),
            version: "1.4.2".into(),
            similarity: 0.94,
            features: BTreeMap::from([("dense".into(), 0.9)]),
            findings: vec![Finding {
                probe: "idle_sessions".into(),
                found: Some(true),
                is_strong: true,
                rules_out: false,
                timed_out: false,
                saw: "40 idle sessions".into(),
                facts: Default::default(),
                took_ms: 3,
            }],
        }],
        confidence: Confidence {
            similarity: 0.94,
            history: 0.0,
            recurrence: 0.02,
            total: 0.96,
        },
        route: Route::Execute,
        rationale: "it fits".into(),
        gates: vec![Gate {
            objection: None,
            name: "confidence".into(),
            passed: true,
            value: "0.96".into(),
            needed: "0.90".into(),
            flip: "below 0.90 it would ask".into(),
        }],
        read_by: "first-stage ranker".into(),
        guard_gates: vec![],
        grounds: None,
        remarks: vec![],
        took_us: 900,
        standing: None,
    }
}

pub(crate) fn outcome() -> Outcome {
    Outcome {
        status: OutcomeStatus::Success,
        resolution_time_seconds: 28.0,
        verification_passed: true,
        verdict: None,
        conclusion: None,
        rollback_triggered: false,
        human_intervention_required: false,
        reason: "every verification passed".into(),
    }
}

pub(crate) fn plan() -> Plan {
    Plan {
        execution: ExecutionId::at(at(), 9),
        incident: incident_id(),
        host: host(),
        service: service(),
        scope: Scope::Host(host()),
        playbook: playbook(),
        version: "1.4.2".into(),
        playbook_digest: Digest::of(b"playbook"),
        params: BTreeMap::from([("idle_seconds".into(), json!(3600))]),
        idempotent: true,
        targets: None,
        proposed: None,
        standing_approval: None,
    }
}

pub(crate) fn execution() -> ExecutionView {
    ExecutionView {
        id: ExecutionId::at(at(), 9),
        incident: incident_id(),
        host: host(),
        service: service(),
        playbook: playbook(),
        version: "1.4.2".into(),
        mode: Mode::Manual { by: "ana".into() },
        fence: Some(Fence(12)),
        phase: "steps".into(),
        step: Some("terminate_idle".into()),
        started_at: at(),
    }
}

pub(crate) fn approval(state: ApprovalState, by: Option<String>) -> hale_api::ApprovalView {
    let approval = Approval {
        id: ApprovalId::at(at(), 3),
        incident: incident_id(),
        host: host(),
        node: key().node_id(),
        playbook: playbook(),
        version: "1.4.2".into(),
        plan_digest: Digest::of(b"plan"),
        plan: serde_json::to_vec(&plan()).unwrap(),
        rationale: "0.82 is below 0.90".into(),
        confidence_ppm: 820_000,
        ttl_ms: 900_000,
        asked_at_ms: at().as_millis(),
        state,
        answered_by: by,
        entry: Signed::new(EntryKind::Approval, b"{}".to_vec(), &key()),
    };
    hale_api::ApprovalView::new(&approval, &[hale_model::access::Actor::local(&host())], 2)
}

pub(crate) fn entry(index: u64) -> Entry {
    let body = json!({ "incident_id": incident_id(), "audit_metadata": { "node_id": "n" } });
    let signed = Signed::new(
        EntryKind::Record,
        serde_json::to_vec(&body).unwrap(),
        &key(),
    );
    Entry::after(index, Digest::of(b"before"), Fence(12), signed)
}

pub(crate) fn entry_ref() -> Option<EntryRef> {
    Some(EntryRef::from(&entry(4)))
}

pub(crate) fn playbook_row() -> PlaybookRow {
    PlaybookRow {
        impact: "routine".into(),
        unattended: true,
        steps_needing_approval: vec![],
        unattended_for: Some(vec![]),
        group: Some("product".into()),
        replaced_by: None,
        name: playbook(),
        version: "1.4.2".into(),
        summary: Some("End idle connections.".into()),
        alias_of: None,
        description: "ends idle connections".into(),
        tags: vec!["database".into()],
        services: vec!["postgresql".into()],
        idempotent: true,
        max_route: Route::Execute,
        proof: "proven".into(),
        experimental: false,
        ranked: Some(true),
        level: "auto".into(),
        level_reason: "auto, proven by test".into(),
        levels: vec![ServiceLevel {
            service: None,
            level: "auto".into(),
            reason: "auto, proven by test".into(),
            history: History::default(),
        }],
        digest: Digest::of(b"playbook"),
        source: "library".into(),
        history: History::default(),
    }
}

pub(crate) fn freeze(frozen: bool, by: Option<String>) -> FreezeState {
    FreezeState {
        frozen,
        by,
        reason: Some("maintenance".into()),
        since: Some(at()),
    }
}

pub(crate) fn timeline_event(text: &str) -> TimelineEvent {
    TimelineEvent {
        seq: 1,
        at: at(),
        stage: Stage::Detected,
        incident: Some(incident_id()),
        host: host(),
        service: service(),
        text: text.into(),
        detail: json!({ "sigma": 4.69 }),
    }
}

pub(crate) fn member(removed: bool) -> MemberView {
    MemberView {
        node: key().node_id(),
        host: host(),
        addr: Some("10.0.0.1:7118".into()),
        http: Some("10.0.0.1:7117".into()),
        state: MemberState::Alive,
        incarnation: 2,
        zone: Some("a".into()),
        version: Some("0.1.0".into()),
        tags: BTreeMap::from([("role".into(), "primary".into())]),
        seat: Seat::Voter,
        voter: Some(hale_model::ledger::VoterPreference::Prefer),
        ephemeral: false,
        stopped: false,
        chain_entries: Some(5),
        chain_tip: Some(Digest::of(b"tip")),
        is_self: true,
        removed,
    }
}

pub(crate) fn voters() -> VotersView {
    VotersView {
        term: 3,
        leader: Some(key().node_id()),
        commit: 40,
        last_log: 41,
        voters: vec![VoterView {
            node: key().node_id(),
            host: Some(host()),
            addr: "10.0.0.1:7118".into(),
            seat: Seat::Leader,
            zone: None,
            matched: Some(41),
            lag: Some(0),
            silent_ms: Some(0),
        }],
        quorum: 1,
        age_ms: 12,
        plan: Some("add db-02 as a learner".into()),
    }
}

pub(crate) fn leader() -> LeaderView {
    LeaderView {
        leader: Some(key().node_id()),
        host: Some(host()),
        http: None,
        term: 3,
        is_self: true,
    }
}

pub(crate) fn token() -> TokenView {
    TokenView {
        id: "tok_1".into(),
        uses: 3,
        uses_left: 2,
        hosts: vec!["web-*".into()],
        may_replace: true,
        may_vote: true,
        by: "ana".into(),
        expires_at: at(),
        state: TokenState::Valid,
    }
}

pub(crate) fn new_token() -> NewToken {
    NewToken {
        token: "a-secret".into(),
        view: token(),
        join: "hale join 10.0.0.1:7118 --token a-secret".into(),
    }
}

pub(crate) fn budget(limit: BudgetLimitView) -> BudgetView {
    BudgetView {
        name: "web".into(),
        service: service(),
        limit,
        used: 1,
        allowed: 2,
    }
}

pub(crate) fn wait() -> WaitView {
    WaitView {
        execution: ExecutionId::at(at(), 10),
        scope: "host:db-01".into(),
        holder: key().node_id(),
        service: None,
        waits_for: "its turn".into(),
        position: 1,
    }
}

pub(crate) fn note(closed: Option<CloseNoteRequest>) -> Note {
    let at = at();
    Note {
        schema: NOTE_SCHEMA.into(),
        incident: incident_id(),
        signature: Digest::ZERO,
        host: "db-01".parse().unwrap(),
        service: None,
        title: "the disk is full".into(),
        playbook: "disk_log_cleanup".parse().unwrap(),
        times: 10,
        at,
        closed: closed.map(|CloseNoteRequest { by, cause }| Closing { by, cause, at }),
    }
}

pub(crate) fn window(ended_by: Option<String>) -> Window {
    Window {
        schema: MAINTENANCE_SCHEMA.into(),
        id: "mnt_5b1e9d20".into(),
        host: Some("db-01".parse().unwrap()),
        service: None,
        by: "ana".into(),
        reason: "kernel update".into(),
        started_at: at(),
        until: at().plus(std::time::Duration::from_secs(7200)),
        ended: ended_by.map(|by| WindowEnd { by, at: at() }),
    }
}

pub(crate) fn checkpoint() -> CheckpointView {
    let voters = vec![HostName::new("db-1").unwrap()];
    CheckpointView {
        origin: "hale/0000000000000007/8a88e3dd".into(),
        size: 6,
        root: Digest::of(b"root"),
        at: Timestamp::from_secs(1_700_000_000),
        fresh: true,
        cosigners: voters.clone(),
        voters,
        note: "hale/0000000000000007/8a88e3dd\n6\n".into(),
    }
}

pub(crate) fn standing() -> hale_model::ledger::Standing {
    let always = hale_model::ledger::Always::default();
    let standing = serde_json::json!({
        "id": "apr_20260212_112604_77c0a1ee", "incident": incident_id(), "playbook": playbook(),
        "digest": Digest::of(b"playbook"), "service": service(), "environment": "production",
        "host": host(), "is_host_wide": false, "terms": always, "at": at(), "state": "active", "uses": 1,
        "approvers": [{"name": "ana", "is_local": false, "scope": {}}],
        "runs": [{"host": host(), "at": at(), "outcome": "success"}],
    });
    serde_json::from_value(standing).unwrap()
}
