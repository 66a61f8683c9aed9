//! Polls CloudWatch and SQS concurrently.

pub(super) mod client;
mod cloudwatch;
mod sqs;

use super::AwsConfig;
use crate::sensors::reader::{Commit, Outbox};
use hale_model::signal::{Resume, Upstream};

/// Reads until the future is dropped.
pub async fn run(config: AwsConfig, resume: Resume, commit: Commit) {
    let outbox = |target| Outbox::new(Upstream::Aws, target, commit.clone());
    let metrics = async {
        if !config.metrics.is_empty() {
            cloudwatch::run(&config, resume.cursor.as_deref(), outbox("cloudwatch")).await;
        }
    };
    let events = async {
        if let Some(queue) = &config.queue_url {
            sqs::run(&config, queue, outbox("sqs")).await;
        }
    };
    tokio::join!(Box::pin(metrics), Box::pin(events));
    std::future::pending().await
}
