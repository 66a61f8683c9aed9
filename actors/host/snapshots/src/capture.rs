//! Reads the current state of a running service, and stores what it has loaded of that.

use super::adopt::{self, Loads};
use crate::known_good::compare::{self, Difference};
use crate::known_good::data::Databases;
use crate::known_good::running::{MAX_ADDRESSES, Running, identity};
use crate::known_good::scan::Scan;
use crate::known_good::store::edits;
use crate::known_good::tree::{self, Tree};
use crate::known_good::{Snapshot, Store, layout, places, sources, versions};
use hale_host::belonging::account_of;
use hale_host::container::Container;
use hale_host::proc::{self, mounts};
use hale_host::time::now;
use hale_host::{ReadError, Target};
use hale_model::change::{Change, Part};
use hale_model::{ServiceName, Timestamp};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The state of a service now, and how it differs from its snapshot.
pub struct Capture {
    /// Its files and links.
    pub scan: Scan,
    /// How they differ from the snapshot.
    pub differences: Vec<Difference>,
    /// The edited files. After [`Self::settle`], only those that the service has not loaded.
    pub edits: Vec<(PathBuf, edits::Version)>,
    /// The code trees, whose files have not been read yet.
    pub trees: BTreeMap<PathBuf, Tree>,
    /// When they were read.
    pub read_at: Timestamp,
}

impl Capture {
    /// Reads the files and places. This blocks.
    pub fn read(
        store: &Store,
        service: &ServiceName,
        target: &Target,
        running: &Running,
        old: &Snapshot,
    ) -> Result<Self, ReadError> {
        let (mut found, table) = (sources::find(target, running), mounts::all()?);
        found.add_conffiles(old, running);
        let worker = running
            .processes
            .iter()
            .filter_map(|p| account_of(p.pid))
            .max();
        let (read_at, mut scan) = (now(), Scan::of(&found.sources));
        let trees = find_trees(store, &mut found, &mut scan, worker.unwrap_or(0), &table);
        scan.state.databases = Databases::find(&scan, &running.processes);
        (scan.state.worker, scan.state.manager_unit) = (worker, found.manager_unit);
        found.places.append(&mut scan.mentioned);
        places::record(&mut scan.state, found.places, worker.unwrap_or(0), &table);
        let (state, main) = (&mut scan.state, running.main());
        state.unit = target.text("unit").map(str::to_owned);
        state.program = found.program;
        state.process = main.map(identity);
        state.account = running
            .server
            .as_ref()
            .or(main)
            .and_then(|p| account_of(p.pid));
        state.open_files_limit = main.and_then(|p| proc::of(p.pid).limits().ok()?.open_files);
        // The comparison comes second, so that it also reports whatever changed during the scan.
        let other = (old.sources != found.sources).then(|| Scan::of(&old.sources));
        let mut differences =
            compare::with_scan(store, service, old, other.as_ref().unwrap_or(&scan), &table);
        differences.retain(|(_, change)| !running.has_rewritten(old, change));
        let edits = edits::edited(&scan, old);
        Ok(Self {
            scan,
            differences,
            edits,
            trees,
            read_at,
        })
    }

    /// Makes `scan.state` the successor of `old`. Returns the good and the remaining changes.
    pub fn settle(&mut self, old: &Snapshot, running: &Running, loads: &Loads) -> [Vec<Change>; 2] {
        let all = std::mem::take(&mut self.differences).into_iter();
        let (good, pending): (Vec<_>, Vec<_>) = all.partition(|d| loads.cover(old, d));
        self.edits
            .retain(|(path, _)| pending.iter().any(|(other, _)| other == path));
        let (next, load) = (&mut self.scan.state, loads.start.max(loads.reload));
        next.started_at = loads.start.unwrap_or(old.started_at);
        next.loaded_at = load.unwrap_or(old.loaded_at);
        adopt::merge(next, old, &good, &pending);
        let is_new = !good.is_empty() || old.taken_at == Timestamp::default();
        next.taken_at = if is_new { now() } else { old.taken_at };
        let earlier = old.listens.iter().filter(|_| load.is_none());
        next.listens = earlier
            .chain(&running.listens)
            .take(MAX_ADDRESSES)
            .cloned()
            .collect();
        let earlier = old.peers.iter().filter(|_| !is_new);
        next.peers = earlier
            .chain(&running.peers)
            .take(MAX_ADDRESSES)
            .cloned()
            .collect();
        next.trees.clone_from(&old.trees);
        if good.iter().all(|(_, change)| change.part != Part::Release)
            && (!is_new || next.databases.named == old.databases.named)
        {
            next.databases.schemas.clone_from(&old.databases.schemas);
        }
        next.role.clone_from(&old.role);
        next.package.clone_from(&old.package);
        next.owners.clone_from(&old.owners);
        next.builds.clone_from(&old.builds);
        next.data_files.clone_from(&old.data_files);
        next.image.clone_from(&old.image);
        next.container.clone_from(&old.container);
        next.habits = old.habits;
        [good, pending].map(|all| all.into_iter().map(|(_, change)| change).collect())
    }

    /// Reads the versions with which a new process runs, and adds their changes to `good`.
    pub async fn add_versions(
        &mut self,
        service: &ServiceName,
        old: &Snapshot,
        container: Option<Container>,
        good: &mut Vec<Change>,
    ) {
        let next = &mut self.scan.state;
        if let Some(program) = &next.program
            && !next.unloaded.contains(program)
            && (old.program != next.program || versions::replaced_at(program, good).is_some())
        {
            next.package = versions::package(program).await;
        }
        let mut replaced = vec![];
        if let Some(container) = container {
            replaced = versions::of_container(service, old, &container);
            (next.image, next.container) = (Some(container.image), Some(container.definition));
        }
        let limit = (Part::Definition, "limit on open files");
        let changes = [
            versions::differing(service, versions::PACKAGE, &old.package, &next.package),
            versions::differing(
                service,
                limit,
                &old.open_files_limit,
                &next.open_files_limit,
            ),
        ];
        for change in changes.into_iter().flatten().chain(replaced) {
            next.taken_at = now();
            good.push(Change {
                at: next.started_at,
                ..change
            });
        }
    }
}

/// Finds the trees. The links to those that only the configuration names are added to the scan.
fn find_trees(
    store: &Store,
    found: &mut sources::Found,
    scan: &mut Scan,
    user: u32,
    table: &[mounts::Mount],
) -> BTreeMap<PathBuf, Tree> {
    // A FastCGI server gets the paths of its scripts from the web server.
    if found
        .program
        .as_deref()
        .is_some_and(layout::is_script_runner)
    {
        scan.mentioned.extend(
            store
                .document_roots()
                .into_iter()
                .map(|(root, by)| places::Candidate::named(root, None, &by)),
        );
    }
    let (mut trees, known) = (
        tree::roots(&scan.state, &scan.mentioned, table),
        found.sources.list.len(),
    );
    for (root, tree) in &mut trees {
        let written = found
            .places
            .iter()
            .filter(|place| place.purpose.is_some())
            .filter_map(|place| place.path.strip_prefix(root).ok()?.to_str());
        (tree.user, tree.data) = (
            user,
            written
                .filter(|name| !name.is_empty() && !layout::is_generated(name.as_ref()))
                .map(str::to_owned)
                .collect(),
        );
        for link in tree
            .links
            .iter()
            .filter(|link| !scan.state.links.contains_key(*link))
        {
            found
                .sources
                .add(link, sources::Role::Program, &tree.named_by);
        }
    }
    if found.sources.list.len() > known {
        *scan = Scan::of(&found.sources);
    }
    trees
}
