//! Commands that a node proposes on behalf of a person.

use super::Command;
use crate::wire::{self, WireError};
use crate::{Keypair, NodeId, Signature};
use serde::{Deserialize, Deserializer, Serialize};
use std::cell::Cell;

/// The evidence that a command comes from the actor that its entry names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Proof {
    /// The key of the person's token signed the command.
    Token {
        /// The token's public key.
        key: NodeId,
        /// The length of the audit log at the time, by which the ledger refuses old commands.
        log_size: u64,
        /// The signature over [`Delegated::signing_bytes`].
        signature: Signature,
    },
    /// The Raft leader authenticated the person. No other node may propose this.
    Leader,
}

/// A command with the proof of its actor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delegated {
    /// The proof.
    pub proof: Proof,
    /// The command, which is not itself delegated.
    #[serde(deserialize_with = "unnested")]
    pub command: Command,
}

impl Delegated {
    /// Signs a command with the key of a token.
    ///
    /// # Errors
    /// Fails if the command is too large to encode.
    pub fn signed(command: Command, key: &Keypair, log_size: u64) -> Result<Self, WireError> {
        let proof = Proof::Token {
            key: key.node_id(),
            log_size,
            signature: key.sign(&Self::signing_bytes(&command, log_size)?),
        };
        Ok(Self { proof, command })
    }

    /// Returns the bytes that a token signs. They include the command's entry, and so its signer.
    ///
    /// # Errors
    /// Fails if the command is too large to encode.
    pub fn signing_bytes(command: &Command, log_size: u64) -> Result<Vec<u8>, WireError> {
        Ok([
            &b"hale-command-v1\0"[..],
            &log_size.to_be_bytes(),
            &wire::encode(command)?,
        ]
        .concat())
    }
}

/// Decodes the inner command. Without this check, a peer could overflow the stack with nested ones.
fn unnested<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Command, D::Error> {
    thread_local!(static IS_INSIDE: Cell<bool> = const { Cell::new(false) });
    if IS_INSIDE.replace(true) {
        return Err(serde::de::Error::custom(
            "a delegated command cannot be nested",
        ));
    }
    let command = Command::deserialize(deserializer);
    IS_INSIDE.set(false);
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nested_delegation_does_not_decode() {
        let wrap = |command| {
            Command::As(Box::new(Delegated {
                proof: Proof::Leader,
                command,
            }))
        };
        let decodes =
            |command: &Command| wire::decode::<Command>(&wire::encode(command).unwrap()).is_ok();
        let once = wrap(Command::Rules { version: 1 });
        assert!(!decodes(&wrap(once.clone())));
        assert!(decodes(&once));
    }
}
