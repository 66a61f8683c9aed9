//! Passes observations to the node's monitors with the time, and records them on request.

use hale_host::time::timestamp;
use hale_model::Timestamp;
use hale_model::sync::lock;
use hale_monitor::{Input, Monitor, Monitors, Observation, Report, Standing};
use rustix::fs::OFlags;
use serde::Serialize;
use serde_json::json;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

/// A recording ends at this size.
const MAX_RECORDING_BYTES: u64 = 256 << 20;

/// The monitors of a node.
#[derive(Debug, Default)]
pub(crate) struct Hub {
    pub(crate) monitors: Mutex<Monitors>,
    recording: Option<File>,
}

impl Hub {
    /// Creates monitors that append their inputs to a file, if that exists.
    pub(crate) fn recording_to(file: &Path) -> Self {
        let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
        let opened = File::options().append(true).custom_flags(flags).open(file);
        Self {
            monitors: Mutex::default(),
            recording: opened.ok(),
        }
    }
}

/// The way to one service's monitor.
#[derive(Debug, Clone, Default)]
pub(crate) struct Feed {
    pub(crate) hub: Arc<Hub>,
    pub(crate) name: String,
}

fn now() -> Timestamp {
    timestamp(SystemTime::now())
}

impl Feed {
    pub(crate) fn take(&self, input: Input) -> Standing {
        // The lock also keeps the recording in the order in which the monitors saw it.
        let mut monitors = lock(&self.hub.monitors);
        let now = now();
        self.record(now, "input", &input);
        monitors.take(now, &self.name, input)
    }

    pub(crate) fn record(&self, now: Timestamp, key: &str, value: &impl Serialize) {
        if let Some(mut file) = self.hub.recording.as_ref()
            && file
                .metadata()
                .is_ok_and(|own| own.len() < MAX_RECORDING_BYTES)
        {
            let line = json!({"at": now.as_millis(), "service": self.name, key: value});
            let _ = file.write_all(format!("{line}\n").as_bytes());
        }
    }

    pub(crate) fn report(&self) -> Report {
        lock(&self.hub.monitors).report(now(), &self.name)
    }

    pub(crate) fn examine(&self, fresh: Vec<Observation>) -> Report {
        lock(&self.hub.monitors).examine(now(), &self.name, fresh)
    }

    pub(crate) fn is_serving(&self, port: Option<u16>, has_status: bool) -> bool {
        self.with(|monitor| monitor.is_serving(now(), port, has_status))
    }

    pub(crate) fn with<T>(&self, use_it: impl FnOnce(&mut Monitor) -> T) -> T {
        use_it(lock(&self.hub.monitors).get_mut(&self.name))
    }
}
