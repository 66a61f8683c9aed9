//! What the sensors have seen that can explain an incident.

use super::lock;
use crate::traces::Traces;
use hale_model::{Consumer, ServiceName, TraceEvidence};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};

/// The data from which [`super::top`] ranks the consumers of a resource.
#[derive(Debug, Default)]
pub struct Evidence {
    /// The processes that use the most CPU.
    pub cpu: Mutex<Vec<Consumer>>,
    /// The processes that hold the most memory.
    pub memory: Mutex<Vec<Consumer>>,
    /// The clients of each database server.
    pub connections: Mutex<BTreeMap<String, Holders>>,
    /// Directories that are known to grow: configured ones, and the data of databases.
    pub directories: Mutex<BTreeMap<PathBuf, Option<ServiceName>>>,
    /// The span aggregator, while a receiver owns one.
    traces: Mutex<Weak<Mutex<Traces>>>,
}

impl Evidence {
    /// Creates the span aggregator from which trace evidence is read until the caller drops it.
    pub fn open_traces(&self, max_series: usize) -> Arc<Mutex<Traces>> {
        let traces = Arc::new(Mutex::new(Traces::new(max_series)));
        *lock(&self.traces) = Arc::downgrade(&traces);
        traces
    }

    /// Returns the evidence in the spans received so far, for each local service that sends them.
    pub fn traces(&self) -> BTreeMap<ServiceName, TraceEvidence> {
        let traces = lock(&self.traces).upgrade();
        traces.map(|t| lock(&t).evidence()).unwrap_or_default()
    }
}

/// The clients of one database server.
#[derive(Debug, Clone, Default)]
pub struct Holders {
    /// The server's service.
    pub service: Option<ServiceName>,
    /// Its clients, those with the most connections first.
    pub consumers: Vec<Consumer>,
}
