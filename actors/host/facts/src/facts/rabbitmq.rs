//! `facts.rabbitmq`: the local broker's virtual hosts and queues.
//!
//! Each call of `rabbitmqctl` starts an Erlang runtime, which takes about 1 s. One fixed expression,
//! `rabbitmq.erl`, therefore replaces `list_queues`, `list_channels` and `list_vhosts`.

use super::{Facts, Read, process};
use hale_host::sockets::Connection;
use hale_host::tool::{self, Tool};
use hale_host::{ReadError, Target};
use hale_model::products::roles::RABBITMQ_PORTS;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const MAX_ITEMS: usize = 32;
const MAX_WORDS: usize = 200;
/// What a client may send to open its connection, beyond twice what it receives.
const HANDSHAKE_BYTES: u64 = 2048;

/// The RabbitMQ node on this host, from `rabbitmqctl`. Absent unless the node listens, and the target
/// is that node, is connected to it or names a `queue`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Rabbitmq {
    /// Whether the broker has booted and runs.
    pub is_running: bool,
    /// The free disk space below which it blocks publishers; 0 if it does not monitor its disk.
    pub disk_limit_bytes: u64,
    /// The virtual hosts that are down on this node.
    pub stopped_vhosts: Vec<String>,
    /// The target's `queue` in its `vhost`, or else the queues that a failing check names.
    pub queues: Vec<Queue>,
    /// The number of subscriptions on the target's connections.
    pub own_consumers: u64,
    /// The messages that the target has received and not acknowledged.
    pub own_unacknowledged: u64,
    /// Whether the target has sent the broker much more than it has received.
    pub is_publisher: bool,
}

/// A queue.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Queue {
    /// Its virtual host.
    pub vhost: String,
    /// Its name.
    pub name: String,
    /// The messages that wait for a consumer.
    pub ready: u64,
    /// The messages that were delivered and not acknowledged.
    pub unacknowledged: u64,
    /// The number of its consumers.
    pub consumers: u64,
}

#[derive(Deserialize)]
struct Report {
    is_running: bool,
    disk_limit: u64,
    stopped_vhosts: Vec<String>,
    queues: Vec<Queue>,
    channels: Vec<Channel>,
}

#[derive(Deserialize)]
struct Channel {
    /// `127.0.0.1:40000 -> 127.0.0.1:5672 (1)`
    name: String,
    consumers: u64,
    unacknowledged: u64,
}

pub(super) async fn read(facts: &Facts) -> Read<Rabbitmq> {
    let pids: BTreeSet<i32> = process::pids(facts).await?.into_iter().collect();
    let (target, all) = (facts.target(), tool::sockets().await?);
    let is_runtime = |c: &&Connection| c.processes.iter().any(|(name, _)| name == "beam.smp");
    let runtimes = || all.iter().filter(|c| c.is_listening).filter(is_runtime);
    let is_broker_port =
        |port: Option<u16>| port.is_some_and(|port| RABBITMQ_PORTS.contains(&port));
    let is_target =
        target.text("software") == Some("rabbitmq") && runtimes().any(|c| c.is_of(&pids));
    let is_client =
        |c: &&Connection| c.is_of(&pids) && c.is_local() && is_broker_port(c.peer_port());
    let own: Vec<_> = all.iter().filter(is_client).collect();
    let is_concerned = !own.is_empty() || target.text("queue").is_some();
    let mut listeners = runtimes().filter(|c| is_broker_port(c.port()));
    if !is_target && !listeners.any(|c| is_concerned || c.is_of(&pids)) {
        return Ok(None);
    }
    // The first word keeps the argument from looking like an option.
    let words = format!("queues: {}", queue_names(target).join(" "));
    let output = Tool::RabbitmqReport.run(&[&words]).await?;
    let output = output.checked()?;
    parse(&output.stdout, target.text("vhost"), &own).map(Some)
}

/// Returns the words that may name the queue in question.
fn queue_names(target: &Target) -> Vec<&str> {
    if let Some(queue) = target.text("queue") {
        return vec![queue];
    }
    let events = target.incident["events"].as_array().into_iter().flatten();
    let outputs = events
        .filter(|event| event["kind"] == "check_failed")
        .filter_map(|event| event["fields"]["output"].as_str());
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"_.-".contains(c);
    let words = outputs.flat_map(|output| output.split(is_separator));
    let words = words.map(|word| word.trim_end_matches('.'));
    let words: BTreeSet<_> = words.filter(|word| !word.is_empty()).collect();
    words.into_iter().take(MAX_WORDS).collect()
}

fn parse(output: &str, vhost: Option<&str>, own: &[&Connection]) -> Result<Rabbitmq, ReadError> {
    let line = output.lines().find(|line| line.starts_with('{'));
    let mut report: Report = serde_json::from_str(line.unwrap_or_default())
        .map_err(|e| ReadError::malformed("the output of rabbitmqctl", e))?;
    let is_own = |channel: &&Channel| {
        let client = channel.name.split(' ').next();
        own.iter().any(|c| client == Some(&c.local))
    };
    let channels = || report.channels.iter().filter(is_own);
    let sent: u64 = own.iter().map(|c| c.bytes_sent).sum();
    let received: u64 = own.iter().map(|c| c.bytes_received).sum();
    let queues = &mut report.queues;
    queues.retain(|queue| vhost.is_none_or(|vhost| vhost == queue.vhost));
    queues.truncate(MAX_ITEMS);
    report.stopped_vhosts.truncate(MAX_ITEMS);
    Ok(Rabbitmq {
        own_consumers: channels().fold(0, |n, c| c.consumers.saturating_add(n)),
        own_unacknowledged: channels().fold(0, |n, c| c.unacknowledged.saturating_add(n)),
        is_publisher: sent > 2 * received + HANDSHAKE_BYTES,
        is_running: report.is_running,
        disk_limit_bytes: report.disk_limit,
        stopped_vhosts: report.stopped_vhosts,
        queues: report.queues,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_host::sockets;
    use serde_json::json;

    /// From RabbitMQ 3.10.
    const OUTPUT: &str = r#"{"channels":[{"consumers":1,"name":"127.0.0.1:42588 -> 127.0.0.1:5672 (1)","unacknowledged":10}],"disk_limit":50000000,"is_running":true,"queues":[{"consumers":1,"name":"labels","ready":39,"unacknowledged":10,"vhost":"/"}],"stopped_vhosts":[]}
ok
"#;

    #[test]
    fn only_the_channels_of_the_target_are_its_own() {
        let line = "tcp ESTAB 0 0 127.0.0.1:42588 127.0.0.1:5672 bytes_sent:300 bytes_received:900";
        let own = sockets::parse(line).unwrap();
        let consumer = parse(OUTPUT, None, &[&own]).unwrap();
        assert_eq!(
            (consumer.own_consumers, consumer.own_unacknowledged),
            (1, 10)
        );
        assert!(consumer.is_running && !consumer.is_publisher);
        assert_eq!(consumer.queues[0].consumers, 1);
        assert_eq!(consumer.disk_limit_bytes, 50_000_000);

        let other = parse(OUTPUT, Some("elsewhere"), &[]).unwrap();
        assert_eq!((other.own_consumers, other.queues.len()), (0, 0));
        assert!(parse("Error: unable to perform an operation", None, &[]).is_err());
    }

    #[test]
    fn queue_names_come_from_checks_and_not_from_logs() {
        let events = json!([
            {"kind": "check_failed", "fields": {"output": "9 wait in mail.out."}},
            {"kind": "log", "fields": {"output": "orders"}},
        ]);
        let target = Target {
            incident: json!({ "events": events }),
            ..Target::default()
        };
        assert_eq!(queue_names(&target), ["9", "in", "mail.out", "wait"]);
    }
}
