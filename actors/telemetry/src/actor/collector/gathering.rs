//! Takes the results of the sensors, and delivers them as a batch.

use super::{Collector, MAX_JOBS, Slot};
use crate::actor::followed;
use crate::limits::Drops;
use crate::sensors::{Found, lock, now};
use crate::{snapshot, traces};
use hale_model::{Batch, Event, EventKind, Sample, SourceStatus, Timestamp};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::task::Id;
use tokio::time::timeout;

/// A batch is dropped if the next actor does not accept it within this time.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of cycles for which a silent sensor's last values stay in the snapshot.
const STALE_CYCLES: u64 = 5;

/// The results since the last batch.
#[derive(Default)]
pub(super) struct Gathered {
    pub(super) samples: Vec<Sample>,
    pub(super) events: Vec<Event>,
    pub(super) drops: Drops,
    pub(super) slots: Vec<usize>,
    /// A read of a regular cycle is among them.
    pub(super) is_regular: bool,
}

impl Collector {
    /// Records a sensor's result, and returns the index of its slot.
    pub(super) fn gather(
        &mut self,
        done: Result<(Id, Found), tokio::task::JoinError>,
        into: &mut Gathered,
    ) -> Option<usize> {
        let (id, mut found) = match done {
            Ok((id, found)) => (id, Some(found)),
            // A reload removed the sensor.
            Err(e) if e.is_cancelled() => return None,
            Err(e) => {
                tracing::error!(error = %e, "sensor failed; retrying in the next collection cycle");
                (e.id(), None)
            }
        };
        let is_reader = |slot: &Slot| slot.reading.as_ref().is_some_and(|task| task.id() == id);
        let i = self.slots.iter().position(is_reader)?;
        let slot = self.slots.get_mut(i)?;
        slot.reading = None;
        if let Some(found) = &mut found {
            found.submit(&self.monitoring, slot.began_at);
        }
        slot.is_unconfirmed = found.as_ref().is_some_and(|found| found.is_unconfirmed);
        into.is_regular |= !slot.is_extra;
        if let Some(waker) = slot.waker.as_ref().filter(|_| !slot.is_extra)
            && let Ok(sensor) = slot.sensor.try_lock()
        {
            sensor.paths().iter().for_each(|path| waker.add_file(path));
        }

        // A source keeps its status until a read says something about it.
        match &found {
            None => {
                slot.status = vec![SourceStatus::failing(
                    slot.info.name,
                    "",
                    "the sensor crashed",
                )]
            }
            Some(found) if !found.status.is_empty() => slot.status.clone_from(&found.status),
            // A source that was not due returns nothing, and keeps its status.
            Some(found) if found.samples.is_empty() && !slot.status.is_empty() => {}
            Some(_) if slot.is_extra && !slot.is_quick() => {}
            Some(_) => slot.status = vec![SourceStatus::working(slot.info.name, "")],
        }

        if let Some(mut found) = found {
            self.monitoring.take_lines(found.lines);

            // Jobs wait for the next batch, because an extra cycle may not deliver one.
            self.jobs.extend(found.jobs);
            while self.jobs.len() > MAX_JOBS {
                self.jobs.pop_last();
            }
            let samples = self.gate.admit(found.samples, &mut found.drops);
            into.drops.merge(&found.drops);
            let target = match &slot.status[..] {
                [only] => only.target.as_str(),
                _ => "",
            };
            let (source, stats) = (slot.info.name, &self.shared.stats);
            lock(stats).losses.add(source, target, &found.drops, now());

            slot.read_in = self.cycle;
            let has_recovered = followed::shows_recovery(&slot.samples, &samples);
            slot.is_failing = found.events.iter().any(|e| {
                matches!(
                    e.kind,
                    EventKind::DatabaseUnavailable | EventKind::DatabaseConnectionsExhausted
                )
            });
            slot.remember(&samples, found.extra);
            if has_recovered {
                self.confirm_recovery();
            }

            into.samples.extend(samples);
            // Sensors finish in any order, so the shorter list is the one to copy.
            if found.external.len() > into.samples.len() {
                std::mem::swap(&mut found.external, &mut into.samples);
            }
            into.samples.extend(found.external);
            into.events.extend(found.events);
            into.slots.push(i);
        }

        let sources = self.slots.iter().flat_map(|slot| &slot.status);
        let mut stats = lock(&self.shared.stats);
        if !sources.clone().eq(&stats.sources) {
            stats.sources = sources.cloned().collect();
        }
        Some(i)
    }

    /// Samples fast again, and reads the failing databases once, so that an incident can end before
    /// the next regular cycle.
    fn confirm_recovery(&mut self) {
        lock(&self.shared.followed).resume();
        for slot in &mut self.slots {
            slot.is_unconfirmed |= slot.is_failing;
        }
    }

    pub(super) async fn deliver(&mut self, gathered: Gathered, at: Timestamp) {
        let Gathered {
            samples,
            events,
            drops,
            slots,
            is_regular,
        } = gathered;
        let jobs = std::mem::take(&mut self.jobs);
        let snapshot = self.snapshot(&jobs);
        lock(&self.shared.snapshot).clone_from(&snapshot);
        let dropped = {
            let mut stats = lock(&self.shared.stats);
            stats.drops.merge(&drops);
            stats.series = self.gate.len() as u64;
            stats.drops.total()
        };

        let host = self.shared.host.clone();
        let batch = Batch {
            host,
            at,
            samples,
            events,
            snapshot,
            dropped,
            is_extra: !is_regular,
        };
        if timeout(DELIVERY_TIMEOUT, (self.hand_on)(batch))
            .await
            .is_err()
        {
            tracing::error!(
                "dropped a telemetry batch: delivery timed out after {} s",
                DELIVERY_TIMEOUT.as_secs()
            );
            let (mut stats, mut lost) = (lock(&self.shared.stats), Drops::default());
            lost.add("batch_not_taken", 1);
            stats.drops.merge(&lost);
            stats.losses.add("telemetry", "", &lost, now());
            return;
        }

        // A log's position is saved only once its lines have been taken.
        lock(&self.shared.stats).batches += 1;
        for i in slots {
            if let Some(slot) = self.slots.get(i)
                && slot.info.reads_logs
                && slot.reading.is_none()
            {
                slot.sensor.lock().await.commit().await;
            }
        }
    }

    /// Builds the snapshot from each sensor's latest result.
    fn snapshot(&self, jobs: &BTreeSet<String>) -> Value {
        let fresh = |s: &&Slot| self.cycle.saturating_sub(s.read_in) <= STALE_CYCLES;
        let samples = self.slots.iter().filter(fresh).flat_map(|s| &s.samples);
        let extra = self.slots.iter().filter(fresh).flat_map(|s| &s.extra);
        let extra = extra.map(|(path, value)| (*path, value.clone()));
        let jobs = (!jobs.is_empty()).then(|| (snapshot::JOBS, serde_json::json!(jobs)));
        // Read now, because a failing check is reported between two flushes of the spans.
        let mut traces = self.shared.evidence.traces();
        traces.retain(|_, evidence| !evidence.trace_ids.is_empty());
        let traces = (!traces.is_empty()).then(|| (traces::EVIDENCE, serde_json::json!(traces)));
        let extra = extra.chain(jobs).chain(traces);
        let tags = lock(&self.shared.tags).clone();
        snapshot::build(
            &self.shared.host,
            &self.shared.environment,
            &tags,
            samples,
            extra,
        )
    }
}
