//! Verifies a file as its bytes arrive. Lines are parsed and their signatures checked in parallel,
//! one batch ahead of the checks that need them in order.

use super::excerpt::{Excerpt, verify_proof};
use super::{Check, Place, Prepared, Report, Scope, Trust, Verifier};
use crate::export::{BadLine, Header, Line, MAX_LINE_BYTES, VERSION};
use crate::prove::MAX_PROOF_BYTES;
use hale_model::Digest;
use rayon::prelude::*;

/// Complete lines are verified once this many bytes are pending.
const BATCH_BYTES: usize = 1 << 20;
/// The lines in a batch. Small batches let the two stages overlap.
const MAX_BATCH_LINES: usize = 128;
/// The start of every format that consists of lines.
const LINES_PREFIXES: [&[u8]; 3] = [
    br#"{"format":"hale.audit.export""#,
    br#"{"format":"hale.audit.segment""#,
    br#"{"format":"hale.audit.extract""#,
];
/// Text near the start of each format of a compliance report.
const REPORT_MARKS: [&str; 4] = [
    "<!DOCTYPE html>",
    "framework,control,",
    "\"hale.audit.report\"",
    "\"assessment-results\"",
];
const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

/// Verifies an export, archive segments, an extract or a proof, given in pieces of any size.
#[derive(Debug)]
pub struct FileVerifier {
    trust: Trust,
    state: State,
    /// Bytes that are not verified yet.
    pub(super) pending: Vec<u8>,
    /// The number of the line at the start of `pending`, and its offset in the file.
    line: u64,
    offset: u64,
    /// Whether the start of the current line was dropped for its length.
    is_skipping: bool,
    /// Whether the last line of the format was read.
    has_ended: bool,
    has_bom: bool,
    crlf_lines: u64,
}

#[derive(Debug)]
enum State {
    /// The format is not known yet.
    Starting,
    /// The file is one JSON document.
    Document,
    /// The file cannot be read at all.
    Refused(&'static str),
    Log(Box<Verifier>),
    Extract(Box<Excerpt>),
}

/// A line after the parallel stage.
enum Parsed {
    Entry(Box<Prepared>, Digest, Option<Vec<Digest>>),
    Other(Box<Line>),
    Bad(BadLine),
}

fn parse(line: &[u8]) -> Parsed {
    if line.len() >= MAX_LINE_BYTES {
        return Parsed::Bad(too_long());
    }
    match Line::read(line.strip_suffix(b"\r").unwrap_or(line)) {
        Ok(Line::Entry(mut line)) => {
            let (hash, inclusion) = (line.hash, line.inclusion.take());
            Parsed::Entry(Box::new(Prepared::new(line.into())), hash, inclusion)
        }
        Ok(line) => Parsed::Other(Box::new(line)),
        Err(bad) => Parsed::Bad(bad),
    }
}

fn too_long() -> BadLine {
    BadLine {
        column: 0,
        what: format!("the line exceeds the limit of {MAX_LINE_BYTES} bytes"),
    }
}

impl FileVerifier {
    /// Creates a verifier that has read nothing.
    pub fn new(trust: Trust) -> Self {
        Self {
            trust,
            state: State::Starting,
            pending: vec![],
            line: 1,
            offset: 0,
            is_skipping: false,
            has_ended: false,
            has_bom: false,
            crlf_lines: 0,
        }
    }

    /// Takes the next bytes of the file.
    pub fn feed(&mut self, bytes: &[u8]) {
        for piece in bytes.chunks(BATCH_BYTES) {
            let batches = self.pending.len() / BATCH_BYTES;
            self.pending.extend_from_slice(piece);
            if self.pending.len() / BATCH_BYTES > batches {
                self.drain();
            }
        }
    }

    /// Returns the number of entries verified so far.
    pub fn entries(&self) -> u64 {
        match &self.state {
            State::Log(verifier) => verifier.entries(),
            State::Extract(excerpt) => excerpt.report.entries,
            _ => 0,
        }
    }

    /// Verifies the rest, and returns the result.
    pub fn finish(mut self) -> Report {
        self.drain();
        let is_archive = self.report().is_some_and(|r| r.scope == Scope::Archive);
        if !self.pending.is_empty() || self.is_skipping {
            self.malformed(self.pending.len(), "the file ends in the middle of a line");
        } else if !self.has_ended && !is_archive {
            self.malformed(0, "the file is truncated: it ends without a checkpoint");
        }
        let mut report = match self.state {
            State::Log(verifier) => verifier.finish(),
            State::Extract(excerpt) => excerpt.finish(),
            State::Starting | State::Document => verify_proof(&self.pending, self.trust),
            State::Refused(what) => {
                let mut report = Report::new(Scope::Log);
                report.fault(Place::default(), Check::Form, what.into());
                report
            }
        };
        let changes = [
            (self.crlf_lines > 0)
                .then(|| format!("{} lines end with CRLF instead of LF", self.crlf_lines)),
            self.has_bom
                .then(|| "the file starts with a byte order mark".to_owned()),
        ];
        let changes: Vec<String> = changes.into_iter().flatten().collect();
        if !changes.is_empty() {
            let rest = match report.is_sound() {
                true => "Apart from that, every check passes",
                false => "Other checks fail too",
            };
            let what = format!(
                "{}, as after a text-mode copy, an editor or git on Windows. {rest}. Convert the \
                 file with `dos2unix`, or copy it again in binary mode",
                changes.join(", and ")
            );
            report.fault(Place::default(), Check::Form, what);
            // List the cause first, also if the list was full.
            report.faults.rotate_right(1);
        }
        report
    }

    /// Chooses the format by the first bytes.
    fn start(&mut self) {
        if self.pending.starts_with(UTF8_BOM) {
            self.pending.drain(..UTF8_BOM.len());
            (self.has_bom, self.offset) = (true, UTF8_BOM.len() as u64);
        }
        let first_line = self
            .pending
            .split(|b| *b == b'\n')
            .next()
            .unwrap_or_default();
        let is_lines = LINES_PREFIXES.iter().any(|p| first_line.starts_with(p));
        // An export with a damaged or missing header is still checked line by line.
        let has_entries = || {
            let mut lines = self.pending.split(|b| *b == b'\n').take(3);
            lines.any(|line| line.starts_with(br#"{"index":"#))
        };
        let head = String::from_utf8_lossy(&self.pending[..self.pending.len().min(48)]);
        self.state = match self.pending[..] {
            [] => State::Refused("the file is empty"),
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => State::Refused(
                "the file is UTF-16, as after `>` in PowerShell; write it with `hale audit export FILE`",
            ),
            [0x1f, 0x8b, ..] => State::Refused("the file is compressed; run `gunzip` first"),
            _ if is_lines || has_entries() => {
                State::Log(Box::new(Verifier::new(self.trust.clone())))
            }
            _ if REPORT_MARKS.iter().any(|mark| head.contains(mark)) => State::Refused(
                "the file is a report, whose text is not signed; verify its proof, which is the \
                 download in the HTML, or `jq .proof` of the JSON",
            ),
            _ => State::Document,
        };
    }

    /// Verifies the complete lines in `pending`.
    fn drain(&mut self) {
        if matches!(self.state, State::Starting) {
            self.start();
        }
        match self.state {
            State::Document if self.pending.len() > MAX_PROOF_BYTES => {
                self.state = State::Refused("the file is not an export, and too large for a proof");
                return self.pending.clear();
            }
            State::Refused(_) => return self.pending.clear(),
            State::Document => return,
            _ => {}
        }
        let mut pending = std::mem::take(&mut self.pending);
        let complete = pending
            .iter()
            .rposition(|b| *b == b'\n')
            .map_or(0, |at| at + 1);
        let mut lines = pending[..complete]
            .split_inclusive(|b| *b == b'\n')
            .peekable();
        let mut ready: Vec<(&[u8], Parsed)> = vec![];
        while lines.peek().is_some() || !ready.is_empty() {
            let batch: Vec<&[u8]> = lines.by_ref().take(MAX_BATCH_LINES).collect();
            let parse_next = || {
                batch
                    .par_iter()
                    .map(|l| (*l, parse(&l[..l.len() - 1])))
                    .collect()
            };
            (ready, ()) = rayon::join(parse_next, || self.take_all(ready));
        }
        pending.drain(..complete);
        if pending.len() >= MAX_LINE_BYTES {
            if !std::mem::replace(&mut self.is_skipping, true) {
                self.take(Parsed::Bad(too_long()));
            }
            self.offset += pending.len() as u64;
            pending.clear();
        }
        self.pending = pending;
    }

    /// Runs the checks that depend on earlier lines.
    fn take_all(&mut self, lines: Vec<(&[u8], Parsed)>) {
        for (line, parsed) in lines {
            if !std::mem::take(&mut self.is_skipping) {
                self.take(parsed);
            }
            self.crlf_lines += u64::from(line.ends_with(b"\r\n"));
            self.offset += line.len() as u64;
            self.line += 1;
        }
    }

    fn take(&mut self, parsed: Parsed) {
        if self.has_ended {
            return self.malformed(0, "unexpected line after the checkpoint");
        }
        let is_header = matches!(&parsed, Parsed::Other(line) if matches!(**line, Line::Header(_)));
        let place = self.place(0);
        match (parsed, &mut self.state) {
            (Parsed::Bad(bad), _) => self.malformed(bad.column, &bad.what),
            _ if self.line == 1 && !is_header => {
                self.malformed(0, "the first line is not a header")
            }
            (Parsed::Entry(prepared, hash, None), State::Log(verifier)) => {
                let entry = Some(verifier.entries());
                verifier.take(&prepared, Some(hash), Place { entry, ..place });
            }
            (Parsed::Entry(prepared, hash, path), State::Extract(excerpt)) => {
                let entry = Some(prepared.entry.index);
                excerpt.take(&prepared, hash, path.as_deref(), Place { entry, ..place });
            }
            (Parsed::Entry(..), _) => self.malformed(0, "only an extract has inclusion proofs"),
            (Parsed::Other(line), _) => {
                if let Err(what) = self.take_other(*line, place) {
                    self.malformed(0, &what);
                }
            }
        }
    }

    fn take_other(&mut self, line: Line, place: Place) -> Result<(), String> {
        let is_first = self.line == 1;
        let scope = self.report().map(|r| r.scope);
        match (line, &mut self.state) {
            (Line::Header(Header::Export { version: VERSION }), _) if is_first => {}
            (
                Line::Header(Header::Extract {
                    version: VERSION,
                    note,
                    changes,
                    ..
                }),
                _,
            ) if is_first => {
                let excerpt = Excerpt::new(
                    Scope::Extract,
                    self.trust.clone(),
                    &changes,
                    note.as_deref(),
                );
                self.state = State::Extract(Box::new(excerpt));
            }
            (
                Line::Header(Header::Segment {
                    version: VERSION,
                    first,
                    ..
                }),
                State::Log(verifier),
            ) if is_first || scope == Some(Scope::Archive) => {
                verifier.report.scope = Scope::Archive;
                let read = verifier.entries();
                if first != read {
                    return Err(format!(
                        "a segment starts at entry {first}, but {read} entries precede it"
                    ));
                }
            }
            (Line::SegmentEnd(end), State::Log(verifier)) if scope == Some(Scope::Archive) => {
                verifier.note_at(&end.note, None, place);
            }
            (Line::ExportEnd(end), State::Log(verifier)) if scope == Some(Scope::Log) => {
                self.has_ended = true;
                verifier.checkpoint_at(&end.checkpoint, place);
                match (end.note, end.consistency) {
                    (Some(note), consistency) => {
                        verifier.note_at(&note, consistency.as_deref(), place)
                    }
                    (None, Some(_)) => return Err("a consistency proof has no checkpoint".into()),
                    (None, None) => {}
                }
            }
            (Line::ExtractEnd(end), State::Extract(excerpt)) => {
                self.has_ended = true;
                let (stated, read) = (end.entries, excerpt.report.entries);
                if stated != read {
                    return Err(format!(
                        "the extract states {stated} entries, but {read} are present"
                    ));
                }
            }
            (Line::Header(_), _) => {
                return Err("the header is unsupported or not on the first line".into());
            }
            _ => return Err("the line does not belong in this kind of file".into()),
        }
        Ok(())
    }

    fn report(&mut self) -> Option<&mut Report> {
        match &mut self.state {
            State::Log(verifier) => Some(&mut verifier.report),
            State::Extract(excerpt) => Some(&mut excerpt.report),
            _ => None,
        }
    }

    fn place(&self, column: usize) -> Place {
        Place {
            line: Some(self.line),
            offset: Some(self.offset + column as u64),
            entry: None,
        }
    }

    fn malformed(&mut self, column: usize, what: &str) {
        let mut place = self.place(column);
        let Some(report) = self.report() else { return };
        if report.scope == Scope::Log {
            // The second line of an export holds the first entry.
            place.entry = place.line.and_then(|line| line.checked_sub(2));
        }
        report.fault(place, Check::Form, what.into());
    }
}
