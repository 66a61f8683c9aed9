//! A user's token. It is the seed of a signing key, so the node that receives it can prove a request
//! to the others without passing the token on, and the ledger needs only a hash.

use crate::crypto::CryptoError;
use crate::{Digest, Keypair, NodeId};

const PREFIX: &str = "hale_";

/// A user's secret token.
#[derive(Debug, Clone)]
pub struct UserToken(Keypair);

impl UserToken {
    /// Generates a token with 256 random bits.
    ///
    /// # Errors
    /// Fails if the system has no randomness.
    pub fn generate() -> Result<Self, CryptoError> {
        Keypair::generate().map(Self)
    }

    /// Parses a token, or returns `None` if the text has another form.
    pub fn parse(text: &str) -> Option<Self> {
        let seed: NodeId = text.strip_prefix(PREFIX)?.parse().ok()?;
        Some(Self(Keypair::from_seed(seed.as_bytes())))
    }

    /// Returns the secret text.
    pub fn reveal(&self) -> String {
        format!("{PREFIX}{}", NodeId::from_bytes(self.0.seed()))
    }

    /// Returns the signing key.
    pub fn key(&self) -> &Keypair {
        &self.0
    }

    /// Returns the hash that the ledger stores.
    pub fn verifier(&self) -> Digest {
        verifier_of(&self.0.node_id())
    }
}

impl From<Keypair> for UserToken {
    fn from(key: Keypair) -> Self {
        Self(key)
    }
}

/// Returns the hash that the ledger stores of a token with this public key.
pub fn verifier_of(key: &NodeId) -> Digest {
    Digest::of_parts(&[b"hale-user-v1\0", key.as_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_survives_its_text_form_and_stays_out_of_debug_output() {
        let token = UserToken::generate().unwrap();
        let text = token.reveal();
        assert_eq!(
            UserToken::parse(&text).unwrap().verifier(),
            token.verifier()
        );
        assert!(!format!("{token:?}").contains(&text[5..13]));
        assert!(UserToken::parse(&text[1..]).is_none() && UserToken::parse(&text[..20]).is_none());
        assert!(!crate::redact::text(&format!("sent {text} by mistake")).contains(&text));
    }
}
