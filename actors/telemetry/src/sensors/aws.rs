//! Reads CloudWatch metrics, and EventBridge events from an SQS queue.

mod client;
mod cloudwatch;
mod config;
mod events;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod points;
mod sqs;
#[cfg(test)]
mod tests;

pub use config::{AwsConfig, MetricConfig};

use super::reader::{Commit, Outbox};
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
