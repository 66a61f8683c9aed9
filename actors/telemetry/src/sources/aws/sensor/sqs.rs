//! Receives events from SQS, and deletes each message after the ledger has stored it.

use super::client::{Client, Service};
use crate::sensors::now;
use crate::sensors::reader::{Backoff, Outbox};
use crate::sources::aws::points::array;
use crate::sources::aws::{AwsConfig, events};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The limits of `ReceiveMessage`.
const MAX_MESSAGES: usize = 10;
const MAX_WAIT_SECONDS: u32 = 20;
/// Messages that a failed reader received return to the queue after this time.
const VISIBILITY_TIMEOUT_SECONDS: u32 = 30;
/// Spaces out the requests if a server does not wait for messages.
const MIN_EMPTY_POLL_INTERVAL: Duration = Duration::from_secs(1);

struct Queue<'a> {
    url: &'a str,
    client: Client<'a>,
    outbox: Outbox,
    /// The number of unreadable messages, and the problem of the latest.
    unreadable: (u64, &'static str),
    /// Why the last deletion failed. An empty poll does not show that deleting works again.
    undeleted: Option<String>,
}

pub(super) async fn run(config: &AwsConfig, url: &str, outbox: Outbox) {
    let mut queue = Queue {
        url,
        client: Client::new(config, Service::Sqs),
        outbox,
        unreadable: (0, ""),
        undeleted: None,
    };
    let (mut backoff, mut wait) = (Backoff::default(), 0);
    loop {
        // The first poll and those after a failure do not wait, so that the status is current.
        match queue.poll(wait).await {
            Ok(()) => {
                wait = MAX_WAIT_SECONDS;
                backoff.reset();
            }
            Err(cause) => {
                wait = 0;
                queue.outbox.report(Err(&cause));
                queue.outbox.flush().await;
                backoff.wait().await;
            }
        }
    }
}

impl Queue<'_> {
    async fn poll(&mut self, wait: u32) -> Result<(), String> {
        let started_at = Instant::now();
        let request = json!({
            "QueueUrl": self.url,
            "MaxNumberOfMessages": MAX_MESSAGES,
            "WaitTimeSeconds": wait,
            "VisibilityTimeout": VISIBILITY_TIMEOUT_SECONDS,
        });
        let response = self.client.call("ReceiveMessage", &request).await?;
        let messages = array(&response["Messages"]);
        let messages = &messages[..messages.len().min(MAX_MESSAGES)];
        for message in messages {
            match events::signals(message["Body"].as_str().unwrap_or_default(), now()) {
                Ok(signals) => self.outbox.pending.signals.extend(signals),
                Err(problem) => {
                    self.unreadable = (self.unreadable.0 + 1, problem);
                    self.outbox.pending.dropped += 1;
                }
            }
        }
        self.store().await;
        if messages.is_empty() {
            sleep_until(started_at + MIN_EMPTY_POLL_INTERVAL).await;
        } else {
            self.undeleted = self.delete(messages).await.err();
            self.store().await;
        }
        Ok(())
    }

    async fn store(&mut self) {
        let remark = match self.unreadable {
            (0, _) => String::new(),
            (count, problem) => format!("unreadable messages: {count}, latest {problem}"),
        };
        let health = self.undeleted.as_deref().map_or(Ok(remark.as_str()), Err);
        self.outbox.report(health);
        self.outbox.flush().await;
    }

    async fn delete(&mut self, messages: &[Value]) -> Result<(), String> {
        let entry = |(i, message): (usize, &Value)| json!({"Id": i.to_string(), "ReceiptHandle": message["ReceiptHandle"]});
        let entries = Value::from_iter(messages.iter().enumerate().map(entry));
        let request = json!({"QueueUrl": self.url, "Entries": entries});
        let response = self.client.call("DeleteMessageBatch", &request).await?;
        // A batch can fail in part with HTTP 200. Those messages arrive again.
        match response["Failed"][0]["Code"].as_str() {
            Some(code) => Err(format!("sqs:DeleteMessage failed: {code}")),
            None => Ok(()),
        }
    }
}
