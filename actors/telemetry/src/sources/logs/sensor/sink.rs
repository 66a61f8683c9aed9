//! Parses and folds the lines of the followed files.

use crate::config::{LimitsConfig, LogConfig};
use crate::fold::{Folder, Origin};
use crate::log_line::{self, Options, Unwrapper};
use crate::sensors::Found;
use crate::sources::syslog::{self, Message, Router};
use crate::system_log::SystemLog;
use hale_model::{Level, Timestamp};

/// A file that has had lines in its configured format is reported after this many in a row without
/// it. Fewer can be a stack trace or a start-up banner.
const MAX_MISMATCHES: u64 = 200;

/// Folds the lines of all files.
#[derive(Debug)]
pub(super) struct Sink {
    folder: Folder,
    /// The lines of files that a syslog daemon writes.
    system_log: SystemLog,
    pub(super) router: Router,
    /// What containers have written.
    outputs: hale_services::Lines,
}

/// The state of parsing one file.
#[derive(Debug)]
pub(super) struct Lines {
    pub(super) origin: Origin,
    unwrapper: Unwrapper,
    has_conformed: bool,
    /// The lines since the last one that had the configured format.
    mismatches: u64,
}

impl Lines {
    pub(super) fn new(origin: Origin, config: &LogConfig, limits: &LimitsConfig) -> Self {
        Self {
            origin,
            unwrapper: Unwrapper::new(config.format, limits.line_bytes),
            has_conformed: false,
            mismatches: 0,
        }
    }

    /// Returns the problem if the file's lines do not fit its configuration.
    pub(super) fn mismatch(&self, config: &LogConfig) -> Option<String> {
        let limit = if self.has_conformed {
            MAX_MISMATCHES
        } else {
            1
        };
        (self.mismatches >= limit).then(|| {
            let (path, format) = (&self.origin.path, format!("{:?}", config.format));
            let lacking = match &config.level_field {
                Some(field) => format!("a level in the field `{field}`; check level_field"),
                None => format!("the format {}; check format", format.to_lowercase()),
            };
            format!("the lines of {path} do not have {lacking} in [[telemetry.logs]]")
        })
    }
}

impl Sink {
    pub(super) fn new(configs: &[LogConfig], limits: &LimitsConfig) -> Self {
        let levels = configs.iter().filter(|c| c.syslog).map(|c| c.min_level);
        let min_level = levels.min().unwrap_or(Level::Warning);
        Self {
            folder: Folder::new(limits.templates, limits.events),
            system_log: SystemLog::unselected(syslog::SOURCE, min_level, limits),
            router: Router::default(),
            outputs: Default::default(),
        }
    }

    /// Starts a file's series at 0, before it has a line.
    pub(super) fn follow(&mut self, config: &LogConfig, file: &Lines) {
        if !config.syslog {
            self.folder.follow(&file.origin);
        }
    }

    pub(super) fn take(&mut self, config: &LogConfig, file: &mut Lines, line: &str, at: Timestamp) {
        if config.syslog {
            let message = Message::parse(line);
            return self.router.route(&message, None, &mut self.system_log, at);
        }
        let options = Options {
            format: config.format,
            level_field: config.level_field.as_deref(),
            default: None,
        };
        // A watch reads the files that its service has open, but only the engine has this one open.
        let is_of_engine = file.origin.path.ends_with("-json.log");
        let container = config.service.as_ref().filter(|_| is_of_engine);
        let mut conforms = None;
        let has_envelope = file.unwrapper.unwrap(line, |line| {
            if let Some(service) = container {
                self.outputs.push(service, line);
            }
            let parsed = log_line::parse_with(line, options);
            conforms = (!parsed.continues).then_some(parsed.conforms);
            self.folder.take_parsed(&file.origin, line, &parsed, at);
        });
        match conforms {
            Some(true) if has_envelope => (file.has_conformed, file.mismatches) = (true, 0),
            Some(_) => file.mismatches += 1,
            None => {}
        }
    }

    /// Adds the series, events, jobs and drops since the last call.
    pub(super) fn flush(&mut self, at: Timestamp, found: &mut Found) {
        let drops;
        (found.samples, found.events, drops) = self.folder.flush();
        found.drops.merge(&drops);
        found.jobs = self.folder.take_jobs();
        found.lines.append(&mut self.outputs);
        self.system_log.flush(at, found);
    }
}
