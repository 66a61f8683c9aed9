//! The join protocol: a one-time token, and mutual proofs of it over one TLS connection. This
//! module defines the messages and checks, and performs no I/O.
//!
//! The ledger stores a token's verifier, the hash of its secret. Each end sends an HMAC, keyed with
//! the verifier, of its message and the connection's exported keying material (RFC 8446 section
//! 7.5). An impostor cannot compute one, and a captured proof is invalid on another connection.

use hale_model::{Digest, HostName, NodeId, wire};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

/// The label under which the connection's keys are exported for the proofs.
pub const EXPORT_LABEL: &[u8] = b"EXPORTER-hale-join-v1";
/// The maximum clock difference. A larger one would put wrong times in audit records.
pub const MAX_CLOCK_SKEW: Duration = Duration::from_secs(60);
/// The protocol version.
const VERSION: u16 = 1;
const SECRET_BYTES: usize = 32;

/// A join token, which operators see as `ID.SECRET`.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    /// The token's public ID.
    pub id: String,
    secret: [u8; SECRET_BYTES],
}

/// The error for a malformed token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "not a join token: expected tok_…, a dot and 64 hexadecimal digits; run `hale token \
     create` on a member to get one"
)]
pub struct NotAToken;

impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JoinToken({}.…)", self.id)
    }
}

impl JoinToken {
    /// Creates a token. The secret must come from the system's random number generator.
    pub fn new(id: impl Into<String>, secret: [u8; SECRET_BYTES]) -> Self {
        let id = id.into();
        Self { id, secret }
    }

    /// Returns the text for the operator, which is shown once and never stored.
    pub fn reveal(&self) -> String {
        let hex: String = self.secret.iter().map(|b| format!("{b:02x}")).collect();
        format!("{}.{hex}", self.id)
    }

    /// Returns the hash that the ledger stores. It verifies proofs without revealing the token.
    pub fn verifier(&self) -> Digest {
        Digest::of_parts(&[b"hale-token-v1\0", &self.secret])
    }
}

impl FromStr for JoinToken {
    type Err = NotAToken;

    fn from_str(text: &str) -> Result<Self, NotAToken> {
        let (id, hex) = text.trim().split_once('.').ok_or(NotAToken)?;
        let suffix = id.strip_prefix("tok_").ok_or(NotAToken)?;
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        if suffix.is_empty() || suffix.len() > 32 || !suffix.chars().all(is_plain) {
            return Err(NotAToken);
        }
        // Reuse the digest parser, which accepts exactly 32 bytes of lower-case hexadecimal.
        let secret: Digest = format!("sha256:{hex}").parse().map_err(|_| NotAToken)?;
        Ok(Self::new(id, *secret.as_bytes()))
    }
}

/// The first message of a joining node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    version: u16,
    /// The ID of its token.
    pub token: String,
    /// Its host's name.
    pub host: HostName,
    /// The version of its binary.
    pub release: String,
    /// Its wall clock, in milliseconds since the epoch.
    pub clock_ms: i64,
}

/// A member's response to an admitted node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// The cluster ID.
    pub cluster: u64,
    /// The member's wall clock, in milliseconds since the epoch.
    pub clock_ms: i64,
    /// The joining node's address, as the member observed it.
    pub seen_at: IpAddr,
    /// The addresses of other members.
    pub contacts: Vec<(NodeId, SocketAddr)>,
    /// The encoded ledger state.
    pub copy: Vec<u8>,
}

/// The reason for rejecting a joining node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// The protocol versions differ.
    #[error(
        "the member uses join protocol version {theirs}, but this binary uses {ours}; use the \
         same release"
    )]
    Version {
        /// The member's version.
        theirs: u16,
        /// The joining node's version.
        ours: u16,
    },
    /// There is no such token.
    #[error(
        "unknown token {0}; on a member, list tokens with `hale token ls` or create one with \
         `hale token create`"
    )]
    UnknownToken(String),
    /// The secret does not match the token.
    #[error("wrong secret for token {0}; copy the full output of `hale token create`")]
    WrongSecret(String),
    /// The token has expired or was revoked.
    #[error("token {0} has expired or was revoked; create a new one with `hale token create`")]
    Expired(String),
    /// The token has no uses left.
    #[error("token {0} is used up; create a new one with `hale token create --uses N`")]
    UsedUp(String),
    /// The clocks are too far apart.
    #[error(
        "this host's clock is {seconds} s {direction} the member's; correct it (chronyc \
         makestep, timedatectl) and join again"
    )]
    Clock {
        /// The difference in seconds.
        seconds: u64,
        /// `ahead of` or `behind`.
        direction: String,
    },
    /// The ledger refused.
    #[error("{0}")]
    Refused(String),
    /// The member temporarily cannot admit nodes.
    #[error("the member cannot accept new nodes now: {0}; retry, or use another seed")]
    Unavailable(String),
}

impl Hello {
    /// Creates the message for the current protocol version.
    pub fn new(token: &JoinToken, host: HostName, release: &str, clock_ms: i64) -> Self {
        Self {
            version: VERSION,
            token: token.id.clone(),
            host,
            release: release.to_owned(),
            clock_ms,
        }
    }

    /// Performs the checks that precede token verification.
    ///
    /// # Errors
    /// Fails if the versions differ or the clocks are too far apart.
    pub fn check(&self, clock_ms: i64) -> Result<(), Rejection> {
        if self.version != VERSION {
            let (theirs, ours) = (VERSION, self.version);
            return Err(Rejection::Version { theirs, ours });
        }
        check_clocks(self.clock_ms, clock_ms)
    }
}

/// Checks the skew between two clocks. The error describes the first relative to the second.
///
/// # Errors
/// Fails if they are more than [`MAX_CLOCK_SKEW`] apart.
pub fn check_clocks(own_ms: i64, theirs_ms: i64) -> Result<(), Rejection> {
    let skew = own_ms.abs_diff(theirs_ms);
    if u128::from(skew) <= MAX_CLOCK_SKEW.as_millis() {
        return Ok(());
    }
    let direction = if own_ms > theirs_ms {
        "ahead of"
    } else {
        "behind"
    };
    Err(Rejection::Clock {
        seconds: skew / 1000,
        direction: direction.into(),
    })
}

/// The sender of a proof. It is part of the HMAC, so a proof cannot be reflected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// The joining node.
    Joiner,
    /// The admitting member.
    Member,
}

/// Computes a proof of the token that is bound to a message and a connection.
pub fn proof(verifier: &Digest, end: End, exported: &[u8; 32], message: &[u8]) -> Digest {
    let label: &[u8] = match end {
        End::Joiner => b"hale-join-stranger-v1\0",
        End::Member => b"hale-join-member-v1\0",
    };
    Digest::keyed(verifier.as_bytes(), &[label, exported, message])
}

/// A message with its proof.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proven {
    /// The encoded [`Hello`] or [`Welcome`].
    pub said: Vec<u8>,
    proof: Digest,
}

impl Proven {
    /// Encodes a message and adds its proof.
    ///
    /// # Errors
    /// Fails if the message is too large to encode.
    pub fn new<T: Serialize>(
        message: &T,
        verifier: &Digest,
        end: End,
        exported: &[u8; 32],
    ) -> Result<Self, wire::WireError> {
        let said = wire::encode(message)?;
        let proof = proof(verifier, end, exported, &said);
        Ok(Self { said, proof })
    }

    /// Returns whether the proof shows that the other end knows the token.
    pub fn holds(&self, verifier: &Digest, end: End, exported: &[u8; 32]) -> bool {
        proof(verifier, end, exported, &self.said).same_as(&self.proof)
    }
}

/// A member's response to a [`Hello`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The node is admitted; the message is a [`Welcome`].
    Welcome(Proven),
    /// The node is rejected.
    Rejected(Rejection),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token() -> JoinToken {
        JoinToken::new("tok_abc123", [7; 32])
    }

    #[test]
    fn tokens_round_trip_and_malformed_ones_are_rejected() {
        let text = token().reveal();
        assert_eq!(text.parse::<JoinToken>().unwrap(), token());
        assert_eq!(format!("{:?}", token()), "JoinToken(tok_abc123.…)");
        let short = &text[..text.len() - 1];
        for bad in [
            "",
            "tok_abc123",
            short,
            "abc.00",
            &text.to_uppercase(),
            "tok_.00",
        ] {
            assert!(bad.parse::<JoinToken>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_proof_is_bound_to_its_token_sender_connection_and_message() {
        let (v, x) = (token().verifier(), [1; 32]);
        let hello = Hello::new(&token(), HostName::new("a").unwrap(), "1", 0);
        let proven = Proven::new(&hello, &v, End::Joiner, &x).unwrap();
        assert!(proven.holds(&v, End::Joiner, &x));
        assert!(!proven.holds(&v, End::Member, &x));
        assert!(!proven.holds(&v, End::Joiner, &[2; 32]));
        let other = JoinToken::new("tok_abc123", [8; 32]).verifier();
        assert!(!proven.holds(&other, End::Joiner, &x));
        let mut changed = proven.clone();
        changed.said[3] ^= 1;
        assert!(!changed.holds(&v, End::Joiner, &x));
    }

    #[test]
    fn a_clock_skew_error_states_the_direction() {
        assert!(check_clocks(0, 60_000).is_ok());
        let ahead = check_clocks(3_600_000, 0).unwrap_err().to_string();
        assert!(ahead.contains("3600 s ahead of"), "{ahead}");
        let behind = check_clocks(0, 61_000).unwrap_err().to_string();
        assert!(behind.contains("61 s behind"), "{behind}");
    }
}
