//! Controls who may push to a receiver and how fast: token, certificate and rate limit.

use crate::error::Error;
use crate::sensors::lock;
use hale_model::Digest;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Instant;

/// The keys that every receiver's configuration has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Access {
    /// The file that holds the token.
    pub token_file: Option<PathBuf>,
    /// The environment variable that holds the token.
    pub token_env: Option<String>,
    /// The certificate chain, in PEM format.
    pub tls_cert: Option<PathBuf>,
    /// The certificate's private key, in PEM format.
    pub tls_key: Option<PathBuf>,
}

impl Access {
    /// Checks the keys of the configuration section `section`, which listens on `address`.
    ///
    /// # Errors
    /// Fails if the keys conflict, or if an address beyond loopback has no token.
    pub fn validate(&self, section: &str, address: SocketAddr) -> Result<(), Error> {
        let invalid = |problem: &str, expected| Err(Error::config(section, problem, expected));
        let has_token = self.token_file.is_some() || self.token_env.is_some();
        if self.token_file.is_some() && self.token_env.is_some() {
            return invalid("token_file and token_env are both set", "one of them");
        }
        if self.tls_cert.is_some() != self.tls_key.is_some() {
            return invalid("only one of tls_cert and tls_key is set", "both or neither");
        }
        if !has_token && !address.ip().to_canonical().is_loopback() {
            return invalid(
                &format!("other hosts can reach {address}, and no token is set"),
                "token_file or token_env in this section, or a loopback address",
            );
        }
        Ok(())
    }

    /// Checks that the token and the certificate can be read.
    ///
    /// # Errors
    /// Names the file or variable and the cause.
    pub fn check(&self) -> Result<(), String> {
        self.read_token()?;
        self.tls().map(drop)
    }

    /// Reads the certificate, if one is configured.
    ///
    /// # Errors
    /// Fails if a file is unreadable or malformed, or if the two do not match.
    pub fn tls(&self) -> Result<Option<ServerConfig>, String> {
        let (Some(cert), Some(key)) = (&self.tls_cert, &self.tls_key) else {
            return Ok(None);
        };
        let chain: Result<Vec<_>, _> =
            CertificateDer::pem_slice_iter(&read("tls_cert", cert)?).collect();
        let chain = chain.ok().filter(|chain| !chain.is_empty());
        let chain =
            chain.ok_or_else(|| format!("tls_cert {} has no PEM certificate", cert.display()))?;
        let key = PrivateKeyDer::from_pem_slice(&read("tls_key", key)?)
            .map_err(|_| format!("tls_key {} has no unencrypted PEM key", key.display()))?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
            .map(Some)
            .map_err(|e| format!("cannot use tls_cert {} with tls_key: {e}", cert.display()))
    }

    /// Returns the hash of the token, if one is configured.
    fn read_token(&self) -> Result<Option<Digest>, String> {
        let (token, origin) = match (&self.token_file, &self.token_env) {
            (Some(path), _) => {
                let origin = format!("token_file {}", path.display());
                (read("token_file", path)?, origin)
            }
            (None, Some(name)) => {
                let origin = format!("the environment variable {name} (token_env)");
                let token = std::env::var(name).map_err(|_| format!("{origin} is not set"))?;
                (token.into_bytes(), origin)
            }
            (None, None) => return Ok(None),
        };
        match token.trim_ascii() {
            [] => Err(format!("{origin} is empty")),
            token => Ok(Some(Digest::of(token))),
        }
    }
}

fn read(key: &str, path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|e| format!("cannot read {key} {}: {e}", path.display()))
}

/// The token that senders must present.
pub(crate) struct Token {
    access: Access,
    /// Comparing hashes hides the token's length. `None` while the token is unreadable.
    hash: Mutex<Option<Digest>>,
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(hale_model::redact::MASK)
    }
}

impl Token {
    /// Reads the token. Returns `None` if none is configured.
    pub(crate) fn new(access: &Access) -> Option<Self> {
        let hash = access.read_token().transpose()?.ok();
        Some(Self {
            access: access.clone(),
            hash: Mutex::new(hash),
        })
    }

    /// Reads the token again, so that a rotated one takes effect.
    ///
    /// # Errors
    /// Fails if it is unreadable or empty. Nothing matches until a later call succeeds.
    pub(crate) fn reload(&self) -> Result<(), String> {
        let hash = self.access.read_token();
        *lock(&self.hash) = hash.as_ref().ok().copied().flatten();
        hash.map(drop)
    }

    /// Returns whether the last read succeeded.
    pub(crate) fn is_loaded(&self) -> bool {
        lock(&self.hash).is_some()
    }

    /// Compares `presented` with the token in constant time.
    pub(crate) fn matches(&self, presented: &[u8]) -> bool {
        let presented = Digest::of(presented);
        lock(&self.hash).is_some_and(|hash| hash.same_as(&presented))
    }
}

/// A rate limit that allows bursts (a token bucket).
#[derive(Debug)]
pub(crate) struct Rate {
    per_second: f64,
    burst: f64,
    available: f64,
    updated_at: Option<Instant>,
}

impl Rate {
    /// Returns a limit of `per_second` on average and `burst` at once.
    pub(crate) fn new(per_second: u32, burst: u32) -> Self {
        Self {
            per_second: per_second.into(),
            burst: burst.into(),
            available: burst.into(),
            updated_at: None,
        }
    }

    /// Takes `n` units and returns true, or takes none if that would exceed the limit.
    pub(crate) fn take(&mut self, n: u32, now: Instant) -> bool {
        let elapsed = now.saturating_duration_since(self.updated_at.unwrap_or(now));
        self.updated_at = self.updated_at.max(Some(now));
        self.available = (self.available + elapsed.as_secs_f64() * self.per_second).min(self.burst);
        let is_allowed = self.available >= f64::from(n);
        if is_allowed {
            self.available -= f64::from(n);
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn an_address_beyond_loopback_needs_a_token() {
        let check = |access: &Access, address: &str| {
            let result = access.validate("otlp", address.parse().unwrap());
            result.map_err(|e| e.to_string())
        };
        let mut access = Access::default();
        assert_eq!(check(&access, "[::1]:4318"), Ok(()));
        let error = check(&access, "0.0.0.0:4318").unwrap_err();
        assert!(error.contains("token_file or token_env"), "{error}");
        access.token_env = Some("TOKEN".into());
        assert_eq!(check(&access, "0.0.0.0:4318"), Ok(()));
    }

    #[test]
    fn a_rotated_token_replaces_the_old_one_and_an_empty_one_matches_nothing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "first\n").unwrap();
        let access = Access {
            token_file: Some(file.path().into()),
            ..Access::default()
        };
        let token = Token::new(&access).unwrap();
        assert!(token.matches(b"first") && !token.matches(b"firs"));
        std::fs::write(&file, "second").unwrap();
        token.reload().unwrap();
        assert!(token.matches(b"second") && !token.matches(b"first"));
        std::fs::write(&file, "\n").unwrap();
        assert!(token.reload().unwrap_err().ends_with("is empty"));
        assert!(!token.matches(b"") && !token.matches(b"second"));
    }

    #[test]
    fn a_rate_refills_up_to_its_burst() {
        let (mut rate, start) = (Rate::new(10, 20), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        assert!(rate.take(20, start) && !rate.take(1, start));
        assert!(!rate.take(11, after(1)) && rate.take(10, after(1)));
        assert!(!rate.take(21, after(60)) && rate.take(20, after(60)));
    }
}
