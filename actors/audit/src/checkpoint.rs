//! The exporting node's own statement of the log's size, Merkle root and head. It has one signer;
//! [`crate::note`] has the checkpoints that the voters cosign.

use crate::merkle::Tree;
use hale_model::crypto::CryptoError;
use hale_model::{Digest, Keypair, NodeId, Signature};
use serde::{Deserialize, Serialize};

/// The size and root of the chain, signed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Checkpoint {
    /// How many entries.
    pub size: u64,
    /// The root of their Merkle tree.
    pub root: Digest,
    /// The hash of the last one; zero if there is none.
    pub tip: Digest,
    /// Who says so.
    pub signer: NodeId,
    /// Over the other three.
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

    /// Whether the signature is the signer's.
    ///
    /// # Errors
    /// If it is not.
    pub fn verify(&self) -> Result<(), CryptoError> {
        self.signer.verify_as_openssl(
            &signing_bytes(self.size, &self.root, &self.tip),
            &self.signature,
        )
    }
}
