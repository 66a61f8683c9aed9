//! The domain types that all actors and nodes share.
//!
//! A sample becomes a [`Reading`], readings become an [`Anomaly`], anomalies and events an
//! [`Incident`], an incident a [`Decision`], a decision an execution, an execution a
//! [`record::Record`] in the audit log. This crate defines those types, their encodings
//! ([`canonical`], [`wire`]), and the keys that sign them ([`crypto`]). It does no I/O, runs no
//! task, reads no clock: time comes in as a [`Timestamp`].

pub mod access;
pub mod analysis;
pub mod briefing;
pub mod bytes;
pub mod canonical;
pub mod cause;
pub mod chain;
pub mod change;
pub mod circumstances;
pub mod config_test;
pub mod crashes;
pub mod crypto;
pub mod decision;
pub mod deploy;
pub mod diagnosis;
pub mod duration;
pub mod error;
pub mod event;
pub mod execution;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod history;
pub mod hosts;
pub mod human;
pub mod id;
pub mod incident;
pub mod labels;
pub mod learned;
pub mod ledger;
pub mod log_meaning;
pub mod map;
pub mod mode;
pub mod notify;
pub mod pattern;
pub mod peers;
pub mod planted;
pub mod port;
pub mod products;
pub mod quantity;
pub mod reading;
pub mod record;
pub mod redact;
pub mod review;
pub mod risk;
pub mod route;
pub mod schema;
pub mod sender;
pub mod series;
pub mod series_table;
pub mod sessions;
pub mod signal;
pub mod source;
pub mod stats;
pub mod sync;
pub mod targets;
pub mod template;
pub mod time;
pub mod timeline;
pub mod trace;
pub mod urgency;
pub mod wire;

pub use analysis::Analysis;
pub use change::Change;
pub use crypto::{Digest, Hasher, Keypair, NodeId, Signature};
pub use decision::{
    Confidence, Decision, EarlyStop, Finding, Gate, Match, ProbeResults, Route, Share,
};
pub use duration::ConfigDuration;
pub use event::{EventFields, EventKind};
pub use execution::{ExecutionReport, LogLine, Outcome, OutcomeStatus, Plan, StepStatus};
pub use id::{
    ApprovalId, ExecutionId, Fence, HostName, IncidentId, PlaybookName, ServiceName, TokenId,
};
pub use incident::{Consumer, Incident, IncidentState};
pub use labels::Labels;
pub use mode::NodeMode;
pub use reading::{Anomaly, BaselineStats, Direction, Observed, Reading, Severity, burst_in_words};
pub use series::{Batch, Bounds, Event, EventSource, Harm, Level, Sample, SeriesKey, SeriesKind};
pub use source::{SourceState, SourceStatus};
pub use time::Timestamp;
pub use timeline::{Stage, TimelineEvent};
pub use trace::TraceEvidence;
pub use urgency::{Extent, Symptom, SymptomKind, Urgency};
