//! Links a worker to the queues that its channels consume on this host's RabbitMQ node.
//!
//! A report starts an Erlang runtime, which takes about 1 s. It is therefore requested only while the
//! worker does nothing, and ever more rarely while its queues are empty.

use super::{SAMPLE_INTERVAL, Worker};
use crate::served::backlog::{Activity, Lengths};
use crate::tool::{self, Tool};
use crate::{ReadError, sockets};
use hale_model::products::roles::RABBITMQ_PORTS;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const MAX_REPORT_INTERVAL: Duration = Duration::from_secs(120);
const MAX_QUEUES: usize = 100;
/// A heartbeat has 8 bytes, and an acknowledgement 21.
const MAX_HEARTBEAT_BYTES: u64 = 20;

#[derive(Deserialize)]
struct Report {
    queues: Vec<Queue>,
}

#[derive(Deserialize)]
struct Queue {
    vhost: String,
    name: String,
    messages: u64,
    /// Those of its consumers, as in `127.0.0.1:40000 -> 127.0.0.1:5672 (1)`.
    channels: Vec<String>,
}

#[derive(Debug, Default)]
pub(super) struct Link {
    /// The worker's queues at the last report, by virtual host and name.
    queues: Lengths,
    /// When the last report was read, and the delay until the next.
    report: Option<(Instant, Duration)>,
    /// The bytes that its connections had sent at that time.
    bytes_sent: u64,
}

impl Link {
    pub(super) fn is_linked(&self) -> bool {
        !self.queues.is_empty()
    }

    pub(super) async fn sample(&mut self, worker: &mut Worker) -> Result<Activity, ReadError> {
        let has_worked = worker.has_worked().await?;
        if has_worked && self.is_linked() {
            self.queues.values_mut().for_each(|length| *length = 0);
            return Ok(Activity::Ready);
        }
        if self.report.is_some_and(|(at, delay)| at.elapsed() < delay) {
            return Ok(Activity::Idle(self.queues.clone()));
        }
        let delay = self.report.map_or(SAMPLE_INTERVAL, |(_, delay)| 2 * delay);
        let delay = delay.clamp(SAMPLE_INTERVAL, MAX_REPORT_INTERVAL);
        self.report = Some((Instant::now(), delay));

        let pids = BTreeSet::from_iter(worker.pids.iter().copied());
        let mut own = Box::pin(sockets::all(tool::runner())).await?;
        own.retain(|connection| {
            let is_broker = connection
                .peer_port()
                .is_some_and(|port| RABBITMQ_PORTS.contains(&port));
            is_broker && connection.is_of(&pids) && connection.is_local()
        });
        if own.is_empty() && !self.is_linked() {
            return Ok(Activity::Unknown);
        }
        let output = Box::pin(Tool::RabbitmqQueues.run(&[])).await?.checked()?;
        let addresses = Vec::from_iter(own.iter().map(|connection| connection.local.as_str()));
        self.queues = own_queues(&output.stdout, &addresses, &self.queues)?;
        if self.queues.values().any(|length| *length > 0) {
            self.report = Some((Instant::now(), SAMPLE_INTERVAL));
        }

        // A worker with light jobs that logs nothing still acknowledges them.
        let bytes_sent: u64 = own.iter().map(|connection| connection.bytes_sent).sum();
        let sent = bytes_sent.saturating_sub(std::mem::replace(&mut self.bytes_sent, bytes_sent));
        if sent > MAX_HEARTBEAT_BYTES * own.len() as u64 {
            self.queues.values_mut().for_each(|length| *length = 0);
            return Ok(Activity::Ready);
        }
        Ok(Activity::Idle(self.queues.clone()))
    }
}

/// Returns the queues that are consumed from these addresses, and the known ones without a consumer.
fn own_queues(output: &str, addresses: &[&str], known: &Lengths) -> Result<Lengths, ReadError> {
    let line = output.lines().find(|line| line.starts_with('{'));
    let report: Report = serde_json::from_str(line.unwrap_or_default())
        .map_err(|e| ReadError::malformed("the output of rabbitmqctl", e))?;
    let is_own = |channel: &String| {
        channel
            .split(' ')
            .next()
            .is_some_and(|client| addresses.contains(&client))
    };
    let own = report.queues.into_iter().filter_map(|queue| {
        let name = match queue.vhost.as_str() {
            "/" => queue.name,
            vhost => format!("{vhost}/{}", queue.name),
        };
        let is_deserted = queue.channels.is_empty() && known.contains_key(&name);
        (is_deserted || queue.channels.iter().any(is_own)).then_some((name, queue.messages))
    });
    Ok(own.take(MAX_QUEUES).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_belongs_to_its_consumer_until_another_takes_it_over() {
        let queues = |channels: &str, known: &Lengths| {
            let output = format!(
                r#"{{"queues":[{{"channels":[{channels}],"messages":7,"name":"labels","vhost":"/"}}]}}"#
            );
            own_queues(&output, &["127.0.0.1:42588"], known).unwrap()
        };
        let own = queues(
            r#""127.0.0.1:42588 -> 127.0.0.1:5672 (1)""#,
            &Lengths::new(),
        );
        assert_eq!(own, [("labels".to_owned(), 7)].into());
        assert_eq!(queues("", &own), own);
        assert!(queues("", &Lengths::new()).is_empty());
        assert!(queues(r#""127.0.0.1:4258 -> 127.0.0.1:5672 (1)""#, &own).is_empty());
    }
}
