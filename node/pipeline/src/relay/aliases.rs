//! Registers the names by which outside systems know this host.

use crate::Dependencies;
use crate::ledger_events::REPORT_RETRY_DELAY;
use hale_consensus::ledger::RULES_WITH_SIGNALS;
use hale_host::proc::{net, system};
use hale_model::ledger::Command;
use hale_model::signal::{MAX_HOST_NAMES, SignalChange};
use hale_model::{HostName, hosts};
use hale_support::next_tick;
use std::net::IpAddr;
use std::time::Duration;

const CLOUD_INIT_ID_FILE: &str = "/var/lib/cloud/data/instance-id";
/// The interval at which the kernel's name and the addresses are read again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// Runs until it is aborted.
pub(super) async fn register(deps: Dependencies, address: Option<IpAddr>) {
    let (mut config, node) = (deps.config.subscribe(), deps.key.node_id());
    let address = address.filter(|ip| !ip.is_loopback());
    let found = [address.map(|ip| ip.to_string()), instance_id()];
    let consensus = &deps.consensus;
    loop {
        let mut names = config.borrow_and_update().node.aliases.clone();
        names.extend(found.iter().flatten().cloned());
        let read = tokio::task::spawn_blocking(|| net::own_addresses().unwrap_or_default());
        let addresses = read.await.unwrap_or_default();
        let names = with_detected(names, &deps.host, &system::host_name(), addresses);
        // The ledger accepts alerts from the same moment as aliases, so they must not be late.
        loop {
            let changed = consensus.next_change();
            if consensus.read_stale(|l| l.rules() >= RULES_WITH_SIGNALS) {
                break;
            }
            changed.await;
        }
        while consensus.read_stale(|l| l.aliases(&node) != names) {
            let change = SignalChange::Aliases(names.clone());
            if let Err(error) = consensus.propose(Command::Signals { node, change }).await {
                tracing::debug!(%error, "failed to register the host's aliases; will retry");
            }
            tokio::time::sleep(REPORT_RETRY_DELAY).await;
        }
        tokio::select! {
            changed = config.changed() => if changed.is_err() { return },
            () = next_tick(REFRESH_INTERVAL) => {}
        }
    }
}

/// Appends the kernel's name and as many addresses as the ledger has room for, IPv4 first.
fn with_detected(
    mut names: Vec<String>,
    host: &HostName,
    kernel: &str,
    mut addresses: Vec<IpAddr>,
) -> Vec<String> {
    // Each container adds a link-local address, which would cost a write and take the room.
    addresses.retain(|address| match address {
        IpAddr::V4(address) => !address.is_link_local(),
        IpAddr::V6(address) => !address.is_unicast_link_local(),
    });
    addresses.sort();
    let mut further = hosts::further_names(host, kernel, &addresses);
    further.retain(|name| !names.contains(name));
    names.extend(further.iter().map(|name| hosts::detected(name)));
    names.truncate(MAX_HOST_NAMES);
    names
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detected_names_follow_the_aliases_as_far_as_they_fit() {
        let (host, aliases) = ("db-1".parse().unwrap(), vec!["192.0.2.1".to_owned()]);
        let few = ["2001:db8::1", "fe80::1", "192.0.2.1", "192.0.2.2"];
        let few = few.map(|address| address.parse().unwrap()).into();
        let names = with_detected(aliases.clone(), &host, "vm", few);
        assert_eq!(names, ["192.0.2.1", "~vm", "~192.0.2.2", "~2001:db8::1"]);
        let many = (1..100).map(|n| IpAddr::from([192, 0, 2, n])).collect();
        let names = with_detected(aliases, &host, "vm", many);
        assert_eq!((names.len(), &*names[1]), (MAX_HOST_NAMES, "~vm"));
    }
}
