//! Registers the names by which outside systems know this host.

use crate::pipeline::Dependencies;
use crate::pipeline::ledger_events::REPORT_RETRY_DELAY;
use hale_consensus::ledger::RULES_WITH_SIGNALS;
use hale_model::ledger::Command;
use hale_model::signal::SignalChange;
use std::net::IpAddr;

const CLOUD_INIT_ID_FILE: &str = "/var/lib/cloud/data/instance-id";

/// Runs until it is aborted.
pub(super) async fn register(deps: Dependencies, address: Option<IpAddr>) {
    let (mut config, node) = (deps.config.subscribe(), deps.key.node_id());
    let address = address.filter(|ip| !ip.is_loopback());
    let found = [address.map(|ip| ip.to_string()), instance_id()];
    loop {
        let mut names = config.borrow_and_update().node.aliases.clone();
        names.extend(found.iter().flatten().cloned());
        while deps.consensus.read_stale(|l| l.aliases(&node) != names) {
            if deps
                .consensus
                .read_stale(|l| l.rules() >= RULES_WITH_SIGNALS)
            {
                let change = SignalChange::Aliases(names.clone());
                if let Err(error) = deps
                    .consensus
                    .propose(Command::Signals { node, change })
                    .await
                {
                    tracing::debug!(%error, "failed to register the host's aliases; will retry");
                }
            }
            tokio::time::sleep(REPORT_RETRY_DELAY).await;
        }
        if config.changed().await.is_err() {
            return;
        }
    }
}

/// Returns an EC2 instance's ID: the firmware's on Nitro, or else cloud-init's.
fn instance_id() -> Option<String> {
    let firmware = hale_host::proc::system::asset_tag();
    let cloud_init = hale_host::path::read_to_string(CLOUD_INIT_ID_FILE);
    firmware.into_iter().chain(cloud_init).find_map(|text| {
        let digits = text.trim().strip_prefix("i-")?;
        let is_id =
            (8..=17).contains(&digits.len()) && digits.bytes().all(|b| b.is_ascii_hexdigit());
        is_id.then(|| text.trim().to_owned())
    })
}
