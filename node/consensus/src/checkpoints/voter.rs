//! A voter's part: it holds the log key and cosigns on request. The key never enters the ledger,
//! which every node and every backup has; it travels with the requests between voters.

use super::{Refused, SigningState};
use crate::context::Context;
use crate::network::Reply;
use crate::store::{blocking, write_file};
use hale_audit::merkle::Tree;
use hale_audit::note::{Note, SignatureLine};
use hale_audit::voters::{Succession, VoterSet};
use hale_model::sync::lock;
use hale_model::{Keypair, NodeId};
use serde::{Deserialize, Serialize};
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::time::Duration;

/// The file with the [`SigningState`] state.
const SIGNED_FILE: &str = "cosigned.json";
/// How long a voter waits for the entries that it is asked to cosign.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// A request to cosign a tree.
#[derive(Serialize, Deserialize)]
pub(crate) struct CosignRequest {
    pub(super) tree: Tree,
    /// The seed of the log key, which identifies the origin.
    pub(super) seed: [u8; 32],
}

impl std::fmt::Debug for CosignRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CosignRequest")
            .field("tree", &self.tree)
            .finish_non_exhaustive()
    }
}

impl Context {
    fn log_key_path(&self, key: &NodeId) -> PathBuf {
        self.config.dir.join(format!("log-{}.key", key.short()))
    }

    /// Returns a log key if this node has it.
    pub(super) fn log_key(&self, key: &NodeId) -> Option<Keypair> {
        let seed = std::fs::read(self.log_key_path(key))
            .ok()?
            .try_into()
            .ok()?;
        Some(Keypair::from_seed(&seed)).filter(|secret| secret.node_id() == *key)
    }

    pub(super) fn store_log_key(&self, secret: &Keypair) -> io::Result<()> {
        use std::os::unix::fs::PermissionsExt;
        if self.log_key(&secret.node_id()).is_some() {
            return Ok(());
        }
        // The data directory is private, so the file is not exposed before its mode is set.
        let path = self.log_key_path(&secret.node_id());
        write_file(&path, &secret.seed())?;
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600))
    }

    /// Returns the active or proposed set with this log key in which a node is a voter.
    fn set_of(&self, log_key: &NodeId, node: &NodeId) -> Option<VoterSet> {
        let ledger = self.ledger.read();
        let Succession { active, proposed } = ledger.cosigners();
        let mut sets = active.iter().chain(proposed).map(|placed| &placed.set);
        sets.find(|set| set.log_key == *log_key && set.voter(node).is_some())
            .cloned()
    }

    /// Waits until the local audit log has `size` entries, and returns whether it does.
    pub(super) async fn has_entries(&self, size: u64) -> bool {
        let mut applied = self.ledger.watch_applied();
        let reached = applied.wait_for(|_| self.chain.len() >= size);
        matches!(
            tokio::time::timeout(CATCH_UP_TIMEOUT, reached).await,
            Ok(Ok(_))
        )
    }

    /// Cosigns a tree. The error completes "the voter refused, because …".
    pub(super) async fn cosign(&self, request: &CosignRequest) -> Result<SignatureLine, String> {
        let (tree, log_key) = (request.tree, Keypair::from_seed(&request.seed));
        if !self.has_entries(tree.size).await {
            return Err(Refused::Behind(tree.size).to_string());
        }
        let set = self.set_of(&log_key.node_id(), &self.me.node);
        let set = set.ok_or("it is not a voter of this origin")?;
        let mut note = Note::new(&set.origin, tree);
        let remembered = blocking(|| self.remember(&note, &log_key));
        let remembered =
            remembered.map_err(|e| format!("it cannot store its signing state: {e}"))?;
        if let Err(refused) = remembered {
            if matches!(refused, Refused::Differs | Refused::Rewritten(_)) {
                // The requester has the log key, so the request stands for its signature.
                note.signatures
                    .push(set.log_verifier().sign(&note, &log_key, 0));
                self.raise_conflict(
                    &format!("this voter was asked to cosign a checkpoint, but {refused}"),
                    &[note],
                );
            }
            return Err(refused.to_string());
        }
        let voter = set
            .voter(&self.me.node)
            .ok_or("it is not a voter of this origin")?;
        let seconds = crate::context::wall_clock()
            .as_millis()
            .max(0)
            .cast_unsigned()
            / 1000;
        Ok(set.cosigner(voter).sign(&note, &self.config.key, seconds))
    }

    fn remember(&self, note: &Note, log_key: &Keypair) -> io::Result<Result<(), Refused>> {
        let _guard = lock(&self.checkpoints.signing);
        let path = self.config.dir.join(SIGNED_FILE);
        let mut signed: SigningState = match std::fs::read(&path) {
            Err(e) if e.kind() == ErrorKind::NotFound => SigningState::default(),
            read => serde_json::from_slice(&read?)
                .map_err(|e| io::Error::other(format!("{} is damaged: {e}", path.display())))?,
        };
        match signed.advance(&note.origin, note.tree, |size| {
            self.chain.root_at(size).ok()
        }) {
            Ok(true) => write_file(&path, &serde_json::to_vec(&signed)?)?,
            Ok(false) => {}
            Err(refused) => return Ok(Err(refused)),
        }
        self.store_log_key(log_key).map(Ok)
    }

    pub(crate) async fn serve_cosign(&self, request: &CosignRequest) -> Reply {
        match self.cosign(request).await {
            Ok(line) => Reply::Cosigned(line.to_string()),
            Err(why) => Reply::Unable(why),
        }
    }

    /// Gives the log key to a voter that lacks it.
    pub(crate) fn serve_log_key(&self, to: &NodeId, key: &NodeId) -> Reply {
        let is_voter = self.set_of(key, to).is_some() || self.group().votes(to);
        match self.log_key(key).filter(|_| is_voter) {
            Some(secret) => Reply::LogKey(secret.seed()),
            None => Reply::Unable("this node cannot provide the log key".into()),
        }
    }
}
