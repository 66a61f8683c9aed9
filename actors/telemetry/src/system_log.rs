//! Folds a log that many programs share, such as syslog or the journal, into series and events.

mod cron;
mod duplicates;
mod noise;
mod services;

pub(crate) use duplicates::Duplicates;
pub(crate) use services::Services;

use crate::config::LimitsConfig;
use crate::fold::{Folder, Origin, Record};
use crate::sensors::Found;
use hale_model::template;
use hale_model::{Harm, Level, ServiceName, Timestamp};
use noise::Noise;

/// The maximum number of programs without a service that have their own series.
pub(crate) const MAX_PROGRAMS: usize = 100;
/// The maximum length of a host or program name in an origin, in bytes.
const MAX_NAME_BYTES: usize = 64;

/// The writer of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writer<'a> {
    /// A service of this host.
    Service(&'a ServiceName),
    /// Another program of this host.
    Program(&'a str),
    /// A program of another host.
    Remote { host: &'a str, program: &'a str },
}

/// The records of one source since its last flush.
#[derive(Debug)]
pub struct SystemLog {
    /// The start of each origin, such as `journal`.
    source: &'static str,
    min_level: Level,
    max_bytes: usize,
    services: Folder,
    /// Separate, so that other programs cannot use up the limits of the services.
    others: Folder,
    noise: Option<Noise>,
    cron: cron::Jobs,
    lines: hale_services::Lines,
}

impl SystemLog {
    /// Returns a log whose records the operator selected. It reports the errors of every program.
    pub fn selected(source: &'static str, min_level: Level, limits: &LimitsConfig) -> Self {
        let folder = || Folder::new(limits.templates, limits.events);
        Self {
            source,
            min_level,
            max_bytes: limits.line_bytes,
            services: folder(),
            others: folder().with_max_origins(MAX_PROGRAMS),
            noise: None,
            cron: cron::Jobs::default(),
            lines: Default::default(),
        }
    }

    /// Returns a log with the records of a whole host. It reports a program without a service
    /// only for an unusual burst of errors.
    pub fn unselected(source: &'static str, min_level: Level, limits: &LimitsConfig) -> Self {
        Self {
            noise: Some(Noise::default()),
            ..Self::selected(source, min_level, limits)
        }
    }

    /// Takes one record. `facility` is its syslog facility.
    pub fn take(
        &mut self,
        writer: Writer<'_>,
        facility: Option<u8>,
        record: Record<'_>,
        at: Timestamp,
    ) {
        let source = self.source;
        let mut origin = Origin {
            path: match writer {
                Writer::Service(service) => format!("{source}:{service}"),
                Writer::Program(program) => format!("{source}:{}", name(program)),
                Writer::Remote { host, program } => {
                    format!("{source}:{}/{}", name(host), name(program))
                }
            },
            service: None,
            min_level: self.min_level,
        };
        let text = printable(record.text, self.max_bytes);
        let mut record = Record {
            text: &text,
            ..record
        };
        if let Writer::Service(service) = writer {
            origin.service = Some(service.clone());
            self.lines.push(service, &text);
            return self.services.take_record(&origin, record, at);
        }
        if let Writer::Program(program) = writer {
            self.cron.take(program, &text, at);
        }
        if self.noise.is_some() {
            origin.min_level = origin.min_level.max(Level::Error);
            if noise::is_routine(record.program, facility) {
                record.severity = crate::fold::Severity::Exact(Level::Info);
            }
        }
        if matches!(writer, Writer::Remote { .. }) {
            // The jobs of another host explain nothing here.
            record.program = "";
        }
        self.others.take_record(&origin, record, at);
    }

    /// Appends the series, events, jobs and drops since the last call.
    pub fn flush(&mut self, at: Timestamp, found: &mut Found) {
        let (mut samples, events, drops) = self.services.flush();
        // A service that is normally silent writes many lines when it starts or reloads.
        for sample in samples.iter_mut().filter(|s| s.harm == Harm::Both) {
            sample.harm = Harm::Neither;
        }
        found.samples.extend(samples);
        found.events.extend(events);
        found.drops.merge(&drops);
        let (samples, mut events, drops) = self.others.flush();
        if let Some(noise) = &mut self.noise {
            noise.filter(&mut events, at);
        }
        let samples = samples.into_iter().map(|s| s.harm(Harm::Neither));
        found.samples.extend(samples);
        found.events.extend(events);
        found.drops.merge(&drops);
        self.cron.flush(at, found);
        found.lines.append(&mut self.lines);
        found.jobs.extend(self.services.take_jobs());
        found.jobs.extend(self.others.take_jobs());
    }
}

/// Returns a name that a sender chose, in a form that is safe in a label.
fn name(claim: &str) -> String {
    let masked = hale_model::redact::text(claim);
    let is_plain = |c: &char| c.is_ascii_alphanumeric() || "-_.@:".contains(*c);
    let plain = masked.chars().filter(is_plain).take(MAX_NAME_BYTES);
    let name: String = plain.collect();
    if name.is_empty() { "-".into() } else { name }
}

/// Removes color codes, replaces other control characters with spaces and limits the length.
fn printable(text: &str, max_bytes: usize) -> String {
    let mut out = String::with_capacity(text.len().min(max_bytes));
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next().filter(|_| out.len() < max_bytes) {
        if c == '\x1b' && chars.next_if_eq(&'[').is_some() {
            // ECMA-48, 5.4: a control sequence ends with a character from `@` to `~`.
            chars.find(|c| ('@'..='~').contains(c));
        } else {
            out.push(if c.is_control() { ' ' } else { c });
        }
    }
    template::truncate(&mut out, max_bytes);
    out
}

#[cfg(test)]
mod tests;
