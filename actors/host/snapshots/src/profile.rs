//! A service's state in the form in which hosts compare it: names, versions and keyed digests.

mod contrast;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod items;

pub use contrast::Peers;

use crate::known_good::running::{Running, identity};
use crate::known_good::scan::Scan;
use crate::known_good::{Snapshot, Store, sources, versions};
use hale_host::{ReadError, Target, blocking, path, proc};
use hale_model::peers::{Kind, PeerDifference};
use hale_model::{Digest, HostName, ServiceName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

/// Stands for the host's own name in a path.
const HOST: &str = "{host}";

/// The part of a service's state that may leave its host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    versions: BTreeMap<Kind, BTreeMap<String, String>>,
    /// By path, with release directories replaced by the links that lead to them.
    files: BTreeMap<String, Item>,
}

/// A file. What could not be read, or was not loaded, is `None`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Item {
    kind: Kind,
    content: Option<Digest>,
    /// Stands in for the content of a large or binary file.
    size: Option<Digest>,
    variables: Option<BTreeMap<String, Digest>>,
}

/// The service that is compared, as it is now.
#[derive(Debug, Default)]
pub struct Subject {
    /// Its settings.
    pub target: Target,
    /// Its processes.
    pub running: Running,
    /// The image of its container.
    pub image: Option<String>,
    /// Its name and its latest snapshot.
    pub latest: Option<(ServiceName, Arc<Snapshot>)>,
}

/// Creates one host's profiles for one comparison. It has no `Debug`, because it holds the key.
#[derive(Clone)]
pub struct Profiler {
    /// This host.
    pub host: HostName,
    /// The key of the digests.
    pub key: [u8; 32],
}

impl Profiler {
    /// Returns the profile of the latest snapshot, unless the process that loaded it has ended.
    /// This blocks.
    pub fn known_good(&self, store: &Store, service: &ServiceName) -> Option<Profile> {
        let snapshot = store.latest(service).ok()??;
        let runs = |known: (i32, u64)| {
            let found = proc::of(known.0).stat();
            found.is_ok_and(|process| process.is_running() && identity(&process) == known)
        };
        (snapshot.process.is_none_or(runs)).then(|| self.of_stored(store, service, &snapshot))
    }

    fn of_stored(&self, store: &Store, service: &ServiceName, snapshot: &Snapshot) -> Profile {
        self.profile(snapshot, |path: &Path| {
            let bytes = store
                .content(service, &snapshot.files.get(path)?.content?)
                .ok()?;
            Some(String::from_utf8_lossy(&bytes).into_owned())
        })
    }

    /// Reads the service's files, and returns how it differs from healthy hosts. It needs neither a
    /// snapshot nor a process.
    ///
    /// # Errors
    /// If its files cannot be read.
    pub async fn compare(
        self,
        store: Store,
        subject: Subject,
        peers: Peers,
    ) -> Result<Vec<PeerDifference>, ReadError> {
        let Subject {
            target,
            running,
            image,
            latest,
        } = subject;
        let old = latest.as_ref().map(|(_, old)| Arc::clone(old));
        let known = old.clone();
        let mut scan = blocking(move || {
            let found = match running.main() {
                Some(_) => sources::find(&target, &running),
                None => sources::find_stopped(&target, &running, known.as_deref()),
            };
            let mut scan = Scan::of(&found.sources);
            scan.state.program = found.program;
            scan
        })
        .await?;
        scan.state.image = image;
        scan.state.package = Box::pin(package(&scan.state, old.as_deref())).await;
        blocking(move || {
            let own = self.profile(&scan.state, |path: &Path| scan.text(path));
            let past = latest.map(|(name, old)| self.of_stored(&store, &name, &old));
            // Another host chose this path, so nothing but its existence is read.
            let is_missing =
                |name: &str| path::metadata(name).is_err_and(|e| e.kind() == ErrorKind::NotFound);
            peers.contrast(&self.host, &own, past.as_ref(), &is_missing)
        })
        .await
    }
}

async fn package(state: &Snapshot, old: Option<&Snapshot>) -> Option<String> {
    let program = state.program.as_ref()?;
    match old.filter(|old| old.program == state.program && state.has_same_file(old, program)) {
        Some(old) => old.package.clone(),
        None => versions::package(program).await,
    }
}
