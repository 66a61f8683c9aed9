//! The exporting node's own statement of the log's size, Merkle root and head. It has one signer;
//! [`crate::note`] has the checkpoints that the voters cosign.

use crate::merkle::Tree;
use hale_model::crypto::CryptoError;
use hale_model::{Digest, Keypair, NodeId, Signature};
use serde::{Deserialize, Serialize};

/// The signed size and root of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Checkpoint {
    /// The number of entries.
    pub size: u64,
    /// The root of their Merkle tree.
    pub root: Digest,
    /// The hash of the last entry, or zero for an empty log.
    pub tip: Digest,
    /// The signing node.
    pub signer: NodeId,
    /// The signature over `size`, `root` and `tip`.
    pub signature: Signature,
}

fn signing_bytes(size: u64, root: &Digest, tip: &Digest) -> Vec<u8> {
    let mut out = b"hale-checkpoint-v1\0".to_vec();
    out.extend_from_slice(&size.to_be_bytes());
    out.extend_from_slice(root.as_bytes());
    out.extend_from_slice(tip.as_bytes());
    out
}

impl Checkpoint {
    /// Signs a tree and the hash of its last entry.
    pub fn sign(Tree { size, root }: Tree, tip: Digest, key: &Keypair) -> Self {
        let signature = key.sign(&signing_bytes(size, &root, &tip));
        Self {
            size,
            root,
            tip,
            signer: key.node_id(),
            signature,
        }
    }

    /// Verifies the signature.
    ///
    /// # Errors
    /// If it is invalid.
    pub fn verify(&self) -> Result<(), CryptoError> {
        self.signer.verify_as_openssl(
            &signing_bytes(self.size, &self.root, &self.tip),
            &self.signature,
        )
    }
}
