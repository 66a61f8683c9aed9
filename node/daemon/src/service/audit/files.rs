//! The files for auditors: exports, extracts, proofs and compliance reports.

use super::NodeState;
use super::download::Download;
use hale_api::{ChainProblem, Pieces, Reply, ReportQuery, Verification, filter_query};
use hale_audit::AuditError;
use hale_audit::archive::History;
use hale_audit::checkpoint::Checkpoint;
use hale_audit::export::{EntryLine, ExportEnd, ExtractEnd, Header, Line, VERSION};
use hale_audit::log::{Filter, Segments};
use hale_audit::merkle::Subtrees;
use hale_audit::note::Note;
use hale_audit::prove::{self, MAX_ENTRIES, Proof};
use hale_audit::reports::{self, ArchiveState};
use hale_audit::verify::{Check, Place, Report, Trust, Verifier};
use hale_model::chain::Entry;
use hale_model::{Digest, IncidentId};
use hale_support::now;
use std::sync::Arc;
use std::time::Duration;

/// Entries are verified in parallel once their bodies reach this size.
const VERIFY_BATCH_BYTES: usize = 1 << 20;

impl NodeState {
    pub(crate) async fn export(self: &Arc<Self>, filter: Filter) -> Reply<Pieces> {
        let (note, size) = self.covered_log().await;
        self.download(move |node, log, history, out| {
            if !filter.is_empty() {
                return write_extract(log, history, (note.as_ref(), size), &filter, out);
            }
            out.line(&Line::EXPORT_HEADER);
            let mut tip = Digest::ZERO;
            for index in 0..size {
                let line = EntryLine::try_from(&history.get(index)?)?;
                tip = line.hash;
                out.line(&Line::Entry(line));
                if !out.is_open() {
                    return Ok(());
                }
            }
            let (mut tree, covered) = (log.tree(), note.as_ref().map(|note| note.tree.size));
            let consistency = covered
                .filter(|n| *n < size)
                .map(|n| tree.consistency(n, size));
            out.line(&Line::ExportEnd(ExportEnd {
                consistency: consistency.transpose()?,
                checkpoint: Checkpoint::sign(tree.tree(size)?, tip, &node.key),
                note: note.as_ref().map(Note::to_string),
            }));
            Ok(())
        })
        .await
    }

    pub(crate) async fn proof(self: &Arc<Self>, incident: IncidentId) -> Reply<Pieces> {
        let (note, size) = self.covered_log().await;
        let note = note.ok_or_else(|| self.no_checkpoint())?;
        let filter = Filter {
            incident: Some(incident.clone()),
            ..Filter::default()
        };
        let indexes = self
            .read_log(move |_, log, _| log.select(&filter, size))
            .await?;
        if indexes.last().is_some_and(|last| *last >= note.tree.size) {
            return Err(self.no_checkpoint());
        }
        self.download(move |_, log, history, out| {
            match indexes.len() {
                0 => return Err(AuditError::UnknownIncident(incident.to_string())),
                found if found > MAX_ENTRIES => {
                    return Err(AuditError::ProofTooLarge {
                        found,
                        limit: MAX_ENTRIES,
                    });
                }
                _ => {}
            }
            let entries = read_all(history, indexes)?;
            let proof = Proof::new(
                Some(incident),
                &entries,
                &log.membership()?,
                &note,
                &mut log.tree(),
            )?;
            // A proof has no maps and no floats, so encoding cannot fail.
            out.bytes(&serde_json::to_vec_pretty(&proof).unwrap_or_default());
            out.bytes(b"\n");
            Ok(())
        })
        .await
    }

    pub(crate) async fn report(self: &Arc<Self>, query: ReportQuery) -> Reply<Pieces> {
        let (note, size) = self.covered_log().await;
        self.download(move |node, log, history, out| {
            let context = reports::Context {
                host: node.host.clone(),
                now: now(),
                pruned: log.pruned(),
                verification: verify(log, note.as_ref(), size)?,
                archives: node.archive_states(size),
            };
            let mut collector = reports::Collector::new(query.framework, query.from, query.until);
            for index in log.select(&query.filter(), size)? {
                collector.add(&history.get(index)?);
            }
            let report = collector.finish(&context, |indexes| {
                let entries = read_all(history, indexes)?;
                let covered = note.as_ref().map_or(0, |note| {
                    entries.partition_point(|e| e.index < note.tree.size)
                });
                let prove = |note| {
                    Proof::new(
                        None,
                        &entries[..covered],
                        &log.membership()?,
                        note,
                        &mut log.tree(),
                    )
                };
                let proof = note
                    .as_ref()
                    .filter(|_| covered > 0)
                    .map(prove)
                    .transpose()?;
                Ok::<_, AuditError>((entries, proof))
            })?;
            out.bytes(&report.render(query.format));
            Ok(())
        })
        .await
    }

    fn archive_states(&self, entries: u64) -> Vec<ArchiveState> {
        let states = self
            .audit
            .views(entries)
            .into_iter()
            .map(|view| ArchiveState {
                destination: view.destination,
                error: view.error,
                entries: view.entries.unwrap_or(0),
                lag: Duration::from_secs(view.lag_seconds.unwrap_or(0)),
                retention: view.retention_seconds.map(Duration::from_secs),
                deep_archive_after: view.deep_archive_after_seconds.map(Duration::from_secs),
            });
        states.collect()
    }

    /// Verifies the entries that this node stores.
    pub(crate) async fn verify(self: &Arc<Self>) -> Reply<Verification> {
        self.consensus.read(|_| ()).await?;
        let report = self
            .read_log(|_, log, _| verify(log, None, log.len()))
            .await?;
        let broken = report
            .faults
            .iter()
            .filter(|f| f.check == Check::Chain)
            .count();
        let problems = report.faults.iter().map(|fault| ChainProblem {
            index: fault.place.entry,
            what: fault.what.clone(),
        });
        Ok(Verification {
            valid: report.is_sound(),
            entries: report.entries,
            chain: report.entries.saturating_sub(broken as u64),
            signatures: report.signatures,
            tip: report.tip,
            root: report.root,
            problems: problems.collect(),
        })
    }
}

fn read_all(history: &mut History<'_>, indexes: Vec<u64>) -> Result<Vec<Entry>, AuditError> {
    indexes
        .into_iter()
        .map(|index| history.get(index))
        .collect()
}

fn write_extract(
    log: &Segments,
    history: &mut History<'_>,
    (note, size): (Option<&Note>, u64),
    filter: &Filter,
    out: &mut Download,
) -> Result<(), AuditError> {
    let (mut tree, covered) = (log.tree(), note.map_or(0, |note| note.tree.size));
    let changes = note.map(|note| prove::changes(&log.membership()?, note, &mut tree));
    out.line(&Line::Header(Header::Extract {
        version: VERSION,
        filter: filter_query(filter),
        note: note.map(Note::to_string),
        changes: changes.transpose()?.unwrap_or_default(),
    }));
    let indexes = log.select(filter, size)?;
    let entries = indexes.len() as u64;
    for index in indexes {
        out.line(&Line::Entry(EntryLine {
            inclusion: (index < covered)
                .then(|| tree.inclusion(index, covered))
                .transpose()?,
            ..EntryLine::try_from(&history.get(index)?)?
        }));
        if !out.is_open() {
            return Ok(());
        }
    }
    out.line(&Line::ExtractEnd(ExtractEnd { entries }));
    Ok(())
}

/// Verifies the first `size` entries of the local log. Of pruned entries, only the summaries are
/// checked.
fn verify(log: &Segments, note: Option<&Note>, size: u64) -> Result<Report, AuditError> {
    let mut verifier = Verifier::new(Trust::default());
    while let Some(summary) = log.pruned_summary(verifier.entries())? {
        verifier.pruned(&summary);
    }
    let (size, mut unreadable) = (size.max(verifier.entries()), None);
    let mut check_until = |verifier: &mut Verifier, end: u64| {
        let (mut batch, mut bytes) = (vec![], 0);
        for entry in log.read(verifier.entries()..end) {
            let Ok(entry) = entry.map_err(|e| unreadable = Some(e)) else {
                break;
            };
            bytes += entry.body.len() + hale_model::chain::HEADER_BYTES;
            batch.push(entry);
            if bytes >= VERIFY_BATCH_BYTES {
                verifier.batch(std::mem::take(&mut batch));
                bytes = 0;
            }
        }
        verifier.batch(batch);
    };
    if let Some(note) = note.filter(|note| note.tree.size >= verifier.entries()) {
        check_until(&mut verifier, note.tree.size);
        verifier.note(&note.to_string());
    }
    check_until(&mut verifier, size);
    let mut report = verifier.finish();
    if let Some(error) = unreadable {
        report.fault(
            Place::of_entry(report.entries),
            Check::Form,
            error.to_string(),
        );
    } else if report.root != log.tree().tree(size)?.root {
        let what = "the entries do not match the stored Merkle root".into();
        report.fault(Place::default(), Check::Checkpoint, what);
    }
    Ok(report)
}
