//! Adds to each change its other paths and the difference in its text. Every function blocks.

use hale_host::path::{self, Last};
use hale_host::proc::net;
use hale_host::{ReadError, address};
use hale_model::change::Change;
use hale_snapshots::blame::{Edit, Modules, Suspect};
use hale_snapshots::known_good::{Revert, Snapshot, Store};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Returns the suspects, given the ways to undo each.
pub(super) fn all(
    changes: Vec<Change>,
    reverts: &[Vec<Revert>],
    snapshots: &[Arc<Snapshot>],
    store: &Store,
) -> Result<Vec<Suspect>, ReadError> {
    let known = snapshots
        .iter()
        .take(1)
        .flat_map(|latest| latest.links.keys());
    let links = Vec::from_iter(known.filter_map(|link| Some((link, target(link)?))));
    let live = live_addresses(snapshots)?;
    let examine = |(change, revert): (Change, &Vec<Revert>)| {
        let path = Path::new(&change.subject);
        let through =
            |(link, target): &(&PathBuf, PathBuf)| Some(link.join(path.strip_prefix(target).ok()?));
        let aliases = links.iter().filter_map(through).chain(target(path));
        let aliases = aliases.map(|alias| alias.to_string_lossy().trim_end_matches('/').to_owned());
        let aliases = aliases.collect();
        let texts = revert
            .last()
            .and_then(|revert| revert.texts(store, &change.service));
        let edit = texts.map(|(old, new)| Edit::between(&old, &new, &live));
        let locks_out = revert
            .iter()
            .zip(snapshots.first())
            .any(|(way, latest)| way.locks_out(latest));
        let deltas = revert.iter().filter_map(|way| way.delta.as_deref());
        let steps = deltas.flat_map(|delta| &delta.steps);
        Suspect {
            change,
            aliases,
            edit,
            modules: Modules::of(steps.map(|step| step.name.as_str())),
            locks_out,
        }
    };
    Ok(changes.into_iter().zip(reverts).map(examine).collect())
}

/// Returns where a symbolic link leads.
fn target(link: &Path) -> Option<PathBuf> {
    path::link_target(link)
        .ok()
        .filter(|_| link.is_absolute())?;
    Some(path::resolve(link, Last::Follow).ok()?.path())
}

/// Returns this host's names and open ports, and the hosts and ports of the service's peers.
fn live_addresses(snapshots: &[Arc<Snapshot>]) -> Result<BTreeSet<String>, ReadError> {
    let mut live = BTreeSet::from(["localhost".to_owned(), "127.0.0.1".to_owned()]);
    let listeners = net::listeners()?.into_iter();
    live.extend(listeners.map(|socket| socket.local_address.port().to_string()));
    let peers = snapshots.iter().take(1).flat_map(|latest| &latest.peers);
    for (host, port) in peers.filter_map(|peer| address::split(peer)) {
        live.extend([host.to_owned(), port.to_string()]);
    }
    Ok(live)
}
