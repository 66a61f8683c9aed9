//! What Alertmanager, Kubernetes and AWS report about a host. Any node may receive or read such a
//! report, so it travels through the ledger to the host that it names.

mod labels;
mod outage;
mod symptoms;

pub use labels::{MAX_LABELS_BYTES, SignalLabels, WORKLOAD_LABEL};
pub use outage::OutageAlert;
pub use symptoms::{ALERT_SYMPTOMS, AlertSymptom, SymptomScope};

use crate::id::ServiceName;
use crate::redact;
use crate::series::{Harm, Level, SeriesKey};
use crate::source::SourceStatus;
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The maximum number of signals in one [`Update`].
pub const MAX_SIGNALS_PER_UPDATE: usize = 256;
/// The maximum number of samples in one [`Update`].
pub const MAX_SAMPLES_PER_UPDATE: usize = 500;
/// The maximum length of a cursor, in bytes.
pub const MAX_CURSOR_BYTES: usize = 1024;

/// The maximum number of a host's aliases, and of the names in a signal.
pub const MAX_HOST_NAMES: usize = 16;
/// The maximum length of a signal's name and of each name of a host, in bytes.
pub const MAX_NAME_BYTES: usize = 255;
/// The maximum length of a signal's key and of its message, in bytes.
pub const MAX_MESSAGE_BYTES: usize = 1024;

/// A system that reports on other hosts. Variants are append-only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Upstream {
    /// Alertmanager's webhook.
    Alertmanager,
    /// The Kubernetes API.
    Kubernetes,
    /// CloudWatch and SQS.
    Aws,
}

impl Upstream {
    /// Returns the name used in status output and event origins.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Alertmanager => "alertmanager",
            Self::Kubernetes => "kubernetes",
            Self::Aws => "aws",
        }
    }
}

/// The state of a [`Signal`]. Variants are append-only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SignalState {
    /// A condition that holds until it is resolved.
    Firing,
    /// The condition has ended.
    Resolved,
    /// An event that has occurred this many times in total. Only a higher count is news.
    Occurred(u32),
}

/// One alert, condition or event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signal {
    /// Identifies the signal within its upstream. Repeats have the same key.
    pub key: String,
    /// When the condition began, or the event last occurred.
    pub at: Timestamp,
    /// Its state.
    pub state: SignalState,
    /// Names of the affected host, best first: host names, addresses or instance IDs.
    pub hosts: Vec<String>,
    /// The affected service, if the upstream names one.
    pub service: Option<ServiceName>,
    /// Its severity. `Error` and above open an incident at once; `Warning` only joins one.
    pub level: Level,
    /// A short name without variable parts, such as `DiskPressure`.
    pub name: String,
    /// A description for people and for playbook matching, followed by the labels.
    pub message: String,
}

impl Signal {
    /// Redacts the texts and cuts them to their limits. A key that is too long becomes its hash.
    pub fn sanitize(&mut self) {
        let clean = |text: &mut String, limit| {
            redact::in_place(text);
            text.truncate(text.floor_char_boundary(limit));
        };
        if self.key.len() > MAX_MESSAGE_BYTES {
            self.key = crate::Digest::of(self.key.as_bytes()).to_string();
        }
        self.hosts.retain(|name| name.len() <= MAX_NAME_BYTES);
        self.hosts.truncate(MAX_HOST_NAMES);
        clean(&mut self.name, MAX_NAME_BYTES);
        clean(&mut self.message, MAX_MESSAGE_BYTES);
    }

    /// Returns whether the texts are within their limits.
    pub fn is_within_limits(&self) -> bool {
        self.key.len().max(self.message.len()) <= MAX_MESSAGE_BYTES
            && self.name.len() <= MAX_NAME_BYTES
            && are_names_within_limits(&self.hosts)
    }
}

/// Returns whether a list of a host's names is within its limits.
pub fn are_names_within_limits(names: &[String]) -> bool {
    names.len() <= MAX_HOST_NAMES && names.iter().all(|name| name.len() <= MAX_NAME_BYTES)
}

/// One value of a gauge that was read on behalf of a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayedSample {
    /// Names of the host, as in [`Signal::hosts`]. If none is a member's, the reader keeps it.
    pub hosts: Vec<String>,
    /// The series.
    pub series: SeriesKey,
    /// The time of the measurement.
    pub at: Timestamp,
    /// The value as [`f64::to_bits`], because the ledger holds no floats.
    pub value_bits: u64,
    /// The direction in which the value is unhealthy.
    pub harm: Harm,
    /// The service that it belongs to.
    pub service: Option<ServiceName>,
}

/// What a reader found since its previous update. It is stored atomically.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// New or changed signals. Repeats are harmless.
    pub signals: Vec<Signal>,
    /// The latest value of each series that has a new one.
    pub samples: Vec<RelayedSample>,
    /// Where the next reader resumes. `None` keeps the stored cursor.
    pub cursor: Option<String>,
    /// Replaces the stored entries that have the same name and target.
    pub status: Vec<SourceStatus>,
    /// How many items the reader dropped because they were malformed or over a limit.
    pub dropped: u64,
}

/// The state from which a reader starts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Resume {
    /// The last stored cursor.
    pub cursor: Option<String>,
    /// The keys of the upstream's firing signals.
    pub firing: BTreeSet<String>,
}

/// A change to the signals in the ledger. Times are the proposer's. Variants are append-only.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SignalChange {
    /// Registers further names of the proposer's host.
    Aliases(Vec<String>),
    /// Takes or renews the lease to read an upstream.
    Claim {
        /// The upstream.
        upstream: Upstream,
        /// The generation that the proposer saw expire. The holder renews with any value.
        generation: u64,
        /// The current time.
        at: Timestamp,
    },
    /// Gives up the lease.
    Release(Upstream),
    /// Stores an update. Needs the lease, or for Alertmanager the role of an operator.
    Store {
        /// The upstream.
        upstream: Upstream,
        /// The current time.
        at: Timestamp,
        /// The update.
        update: Update,
    },
}
