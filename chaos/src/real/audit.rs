//! Samples the hosts' checkpoints and pruning, and the archive that they share, for the oracle.

use super::hosts::{Client, Hosts};
use crate::archived::{self, ArchiveWatch};
use crate::event::{Happened, What};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// The archive's name in the directory of the run.
pub(super) const ARCHIVE: &str = "archive";
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct Sampler {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Vec<Happened>>,
}

impl Sampler {
    pub(super) fn start(hosts: &Hosts, start: Instant) -> Self {
        let clients: Vec<Client> = (0..hosts.all.len()).map(|n| hosts.client(n)).collect();
        let (archive, (stop, stopped)) = (hosts.dir.join(ARCHIVE), oneshot::channel());
        let task = tokio::spawn(async move {
            let mut samples = vec![];
            tokio::select! {
                () = sample(&clients, archive, start, &mut samples) => {}
                _ = stopped => {}
            }
            samples
        });
        Self { stop, task }
    }

    /// Returns the final audit log, as the first remaining host exports it, and then the samples.
    pub(super) async fn finish(self, hosts: &Hosts) -> Option<Vec<Happened>> {
        self.stop.send(()).ok()?;
        let mut samples = self.task.await.ok()?;
        let client = hosts.client(usize::from(hosts.lost == Some(0)));
        let export = client
            .bytes(reqwest::Method::GET, "/v1/audit/export", None)
            .await?;
        let what = What::Logged {
            first: 0,
            leaves: archived::leaves_in(&export),
        };
        samples.insert(0, Happened { at_ms: 0, what });
        Some(samples)
    }
}

async fn sample(clients: &[Client], archive: PathBuf, start: Instant, samples: &mut Vec<Happened>) {
    let mut watch = ArchiveWatch::default();
    for (host, client) in clients.iter().enumerate().cycle() {
        tokio::time::sleep(SAMPLE_INTERVAL / clients.len() as u32).await;
        let checkpoint = client.get("/v1/audit/checkpoint?consistency=stale").await;
        let cosigned = checkpoint.and_then(|view| {
            Some(What::Cosigned {
                origin: view["origin"].as_str()?.to_owned(),
                size: view["size"].as_u64()?,
                root: serde_json::from_value(view["root"].clone()).ok()?,
            })
        });
        let status = client.get("/v1/status").await;
        let entries = status.and_then(|status| status["audit"]["pruned_entries"].as_u64());
        let pruned = entries
            .filter(|n| *n > 0)
            .map(|entries| What::Pruned { host, entries });
        // The scan follows the status, so that an upload between the two is no false alarm.
        let events = [cosigned, watch.scan(&archive), pruned]
            .into_iter()
            .flatten();
        let at_ms = start.elapsed().as_millis() as u64;
        samples.extend(events.map(|what| Happened { at_ms, what }));
    }
}
