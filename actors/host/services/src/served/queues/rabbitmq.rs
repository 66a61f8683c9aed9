//! Links a worker to the queues that its channels consume on this host's RabbitMQ node.
//!
//! A report starts an Erlang runtime, which takes about 1 s. It is therefore requested only while the
//! worker does nothing, and ever more rarely while its queues are empty.

use super::{SAMPLE_INTERVAL, Worker};
use crate::served::backlog::{self, Activity, ByName};
use hale_host::tool::{self, Tool};
use hale_host::{ReadError, sockets};
use hale_model::products::roles::RABBITMQ_PORTS;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const MAX_REPORT_INTERVAL: Duration = Duration::from_secs(120);
const MAX_QUEUES: usize = 100;
/// A heartbeat has 8 bytes. An acknowledgement has 21, and a request for more jobs 19.
const MAX_HEARTBEAT_BYTES: u64 = 16;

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
    queues: ByName,
    /// The bytes that each of its consuming connections had sent at that time.
    bytes_sent: BTreeMap<String, u64>,
    /// When the next report is due, and the delay before it.
    next_report: Option<(Instant, Duration)>,
}

impl Link {
    pub(super) fn is_linked(&self) -> bool {
        !self.queues.is_empty()
    }

    pub(super) async fn sample(&mut self, worker: &mut Worker) -> Result<Activity, ReadError> {
        if worker.is_in_job().await? && self.is_linked() {
            return Ok(Activity::Ready);
        }
        let delay = match self.next_report {
            Some((due, _)) if Instant::now() < due => return Ok(Activity::Unknown),
            Some((_, delay)) => (2 * delay).clamp(SAMPLE_INTERVAL, MAX_REPORT_INTERVAL),
            None => SAMPLE_INTERVAL,
        };
        self.next_report = Some((Instant::now() + delay, delay));

        let pids = BTreeSet::from_iter(worker.pids.iter().copied());
        let mut own = Box::pin(sockets::all(tool::runner())).await?;
        own.retain(|connection| {
            let is_broker = |port| RABBITMQ_PORTS.contains(&port);
            connection.peer_port().is_some_and(is_broker)
                && connection.is_of(&pids)
                && connection.is_local()
        });
        if own.is_empty() && !self.is_linked() {
            return Ok(Activity::Unknown);
        }
        let output = Box::pin(Tool::RabbitmqQueues.run(&[])).await?.checked()?;
        let sent = own.into_iter().map(|own| (own.local, own.bytes_sent));
        self.take_report(&output.stdout, &sent.collect())
    }

    /// Takes a report, and the bytes that the worker has sent from each of its addresses.
    fn take_report(
        &mut self,
        output: &str,
        sent: &BTreeMap<String, u64>,
    ) -> Result<Activity, ReadError> {
        let line = output.lines().find(|line| line.starts_with('{'));
        let report: Report = serde_json::from_str(line.unwrap_or_default())
            .map_err(|e| ReadError::malformed("the output of rabbitmqctl", e))?;

        let known = std::mem::take(&mut self.queues);
        let sent_before = std::mem::take(&mut self.bytes_sent);
        for queue in report.queues {
            let name = match queue.vhost.as_str() {
                "/" => queue.name,
                vhost => format!("{vhost}/{}", queue.name),
            };
            let clients = queue.channels.iter().filter_map(|c| c.split(' ').next());
            let own = Vec::from_iter(clients.filter_map(|client| sent.get_key_value(client)));

            // A queue remains the worker's until another consumer takes it over.
            let is_deserted = queue.channels.is_empty() && known.contains_key(&name);
            if (is_deserted || !own.is_empty()) && self.queues.len() < MAX_QUEUES {
                let length = queue.messages;
                let queue = backlog::Queue { length, ends: None };
                self.queues.insert(name, queue);
            }
            let own = own.into_iter().map(|(at, bytes)| (at.clone(), *bytes));
            self.bytes_sent.extend(own);
        }
        if self.queues.values().any(|queue| queue.length > 0) {
            self.next_report = None;
        }

        // Only a connection that consumes can acknowledge a job. Others may publish heartbeats.
        let has_acknowledged = sent_before.iter().any(|(address, before)| {
            self.bytes_sent.get(address) > Some(&before.saturating_add(MAX_HEARTBEAT_BYTES))
        });
        Ok(match has_acknowledged {
            true => Activity::Ready,
            false => Activity::Idle(self.queues.clone()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHANNEL: &str = r#""127.0.0.1:42588 -> 127.0.0.1:5672 (1)""#;

    /// Reports a queue with these consumers, and what two connections of the worker have sent.
    fn report(link: &mut Link, channels: &str, sent: [u64; 2]) -> Activity {
        let output = format!(
            r#"{{"queues":[{{"channels":[{channels}],"messages":7,"name":"labels","vhost":"/"}}]}}"#
        );
        let addresses = ["127.0.0.1:42588", "127.0.0.1:42589"].map(String::from);
        let sent = addresses.into_iter().zip(sent).collect();
        link.take_report(&output, &sent).unwrap()
    }

    #[test]
    fn a_queue_belongs_to_its_consumer_until_another_takes_it_over() {
        let mut link = Link::default();
        let other = r#""127.0.0.1:4258 -> 127.0.0.1:5672 (1)""#;
        for (channels, is_own) in [("", false), (CHANNEL, true), ("", true), (other, false)] {
            report(&mut link, channels, [0, 0]);
            assert_eq!(link.is_linked(), is_own, "{channels}");
        }
    }

    #[test]
    fn only_an_acknowledgement_on_a_consuming_connection_is_work() {
        let mut link = Link::default();
        for (sent, works) in [([900, 0], false), ([908, 700], false), ([929, 700], true)] {
            let activity = report(&mut link, CHANNEL, sent);
            assert_eq!(activity == Activity::Ready, works, "{sent:?}");
        }
    }
}
