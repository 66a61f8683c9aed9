//! Authentication: bearer tokens, the limit on failed logins, and the connections and host names
//! that a listener serves.

use crate::backend::Backend;
use crate::call::now;
use crate::problem::{Code, Problem};
use crate::throttle::Throttle;
use axum::extract::Request;
use axum::http::{HeaderMap, Uri, header};
use hale_model::Digest;
use hale_model::access::{Caller, UserToken};
use hale_model::sync::lock;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Instant;

/// Where a request arrives.
pub(crate) enum Door {
    /// At a listener.
    Listener {
        /// The node's local token.
        token: Token,
        /// Whether the listener is on loopback, and serves only loopback names over plain HTTP.
        only_loopback_names: bool,
        /// Whether other hosts must use HTTPS.
        has_tls: bool,
        throttle: Mutex<Throttle>,
    },
    /// From another member. The cluster's transport has established the caller.
    Member,
}

/// The other end of a connection to a listener.
#[derive(Debug, Clone, Copy)]
pub struct Peer {
    pub(crate) address: IpAddr,
    /// Whether it is on this host.
    pub(crate) is_local: bool,
    /// Whether the connection uses TLS.
    pub is_tls: bool,
}

fn too_many_attempts() -> Problem {
    Problem::new(
        Code::TooManyAttempts,
        "too many failed logins from this address",
        "correct the token, or retry in 1 minute",
    )
}

impl Door {
    pub(crate) fn check_connection(&self, request: &Request) -> Result<(), Problem> {
        let (
            Self::Listener {
                only_loopback_names,
                has_tls,
                ..
            },
            Some(peer),
        ) = (self, request.extensions().get::<Peer>())
        else {
            return Ok(());
        };
        match peer.is_tls {
            false if *has_tls && !peer.is_local => Err(Problem::bad_request(
                "this node serves other hosts only over HTTPS",
                "use https:// in the address, and rotate any token that was just sent in clear text",
            )),
            false if *only_loopback_names => check_host(request.headers(), request.uri()),
            _ => Ok(()),
        }
    }

    /// Returns the holder of a request's bearer token. A valid token works even from an address that
    /// is limited, so that one client cannot lock others out.
    pub(crate) async fn authenticate(
        &self,
        backend: &dyn Backend,
        headers: &HeaderMap,
        peer: Option<Peer>,
    ) -> Result<Caller, Problem> {
        let Self::Listener { token: local, .. } = self else {
            return Err(Problem::forbidden("a forwarded write must name its caller"));
        };
        let text = local.bearer(headers)?;
        if local.is(text) {
            return Ok(backend.local_caller());
        }
        let limit = self.check_attempts(peer);
        let problem = match UserToken::parse(text) {
            None => local.refusal("invalid bearer token for this node"),
            Some(token) => {
                let refusal = |why: String| {
                    Problem::unauthorized(why, "run `hale login`, or ask an admin for a new token")
                };
                match backend.find_user(&token, limit.is_ok()).await? {
                    Some(user) if user.is_expired(now()) => {
                        refusal(format!("the token of {} has expired", user.name))
                    }
                    Some(user) => return Ok(Caller::user(&user, Some(token.key().clone()))),
                    None => refusal("the token is unknown or was revoked".into()),
                }
            }
        };
        limit?;
        self.count_failure(peer, text.as_bytes());
        Err(problem)
    }

    /// Returns the bearer token of a request to a listener.
    pub(crate) fn bearer<'a>(&self, headers: &'a HeaderMap) -> Result<&'a str, Problem> {
        match self {
            Self::Listener { token, .. } => token.bearer(headers),
            Self::Member => Err(Problem::forbidden("a forwarded request has no token")),
        }
    }

    /// Fails if too many logins from a peer's address have failed.
    pub(crate) fn check_attempts(&self, peer: Option<Peer>) -> Result<(), Problem> {
        match self.with_throttle(peer, |throttle, address| {
            throttle.is_limited(address, Instant::now())
        }) {
            true => Err(too_many_attempts()),
            false => Ok(()),
        }
    }

    pub(crate) fn count_failure(&self, peer: Option<Peer>, credential: &[u8]) {
        let fail = |throttle: &mut Throttle, address| {
            throttle.fail(address, Digest::of(credential), Instant::now())
        };
        if self.with_throttle(peer, fail)
            && let Some(Peer { address, .. }) = peer
        {
            tracing::warn!(%address, "too many failed logins; refusing more for up to 1 minute");
        }
    }

    fn with_throttle(
        &self,
        peer: Option<Peer>,
        use_it: impl FnOnce(&mut Throttle, IpAddr) -> bool,
    ) -> bool {
        let (Self::Listener { throttle, .. }, Some(peer)) = (self, peer) else {
            return false;
        };
        use_it(&mut lock(throttle), peer.address)
    }
}

/// The SHA-256 of the node's local token.
#[derive(Clone)]
pub struct Token {
    digest: Digest,
    /// The file that contains the token.
    found_in: String,
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Token(found in {})", self.found_in)
    }
}

impl Token {
    /// Hashes a token. A 401 response names the file that contains it.
    pub fn new(token: &str, found_in: impl Into<String>) -> Self {
        Self {
            digest: Digest::of(token.as_bytes()),
            found_in: found_in.into(),
        }
    }

    fn refusal(&self, what: &str) -> Problem {
        let file = &self.found_in;
        Problem::unauthorized(
            format!("{what}; the node's local token is in {file}, readable by the node's user"),
            format!(
                "use a token from `hale user add` or `hale login`, or on this host run \
                 curl -H \"Authorization: Bearer $(cat {file})\" …"
            ),
        )
    }

    /// Returns the token in `Authorization: Bearer TOKEN`.
    fn bearer<'a>(&self, headers: &'a HeaderMap) -> Result<&'a str, Problem> {
        let value = headers.get(header::AUTHORIZATION);
        let value = value.ok_or_else(|| self.refusal("missing bearer token"))?;
        let parts = value.to_str().ok().and_then(|v| v.split_once(' '));
        // RFC 9110 section 11.1: the scheme's name is case-insensitive.
        match parts.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")) {
            Some((_, token)) => Ok(token.trim()),
            None => Err(self.refusal("the Authorization header is not `Bearer TOKEN`")),
        }
    }

    /// Compares digests in constant time, so that timing reveals nothing about the token.
    fn is(&self, given: &str) -> bool {
        let given = Digest::of(given.as_bytes());
        let pairs = self.digest.as_bytes().iter().zip(given.as_bytes());
        pairs.fold(0, |unlike, (a, b)| unlike | (a ^ b)) == 0
    }
}

/// Refuses requests to a loopback listener that name another host: a page in a browser on this
/// machine can make a name of its own resolve to 127.0.0.1 (DNS rebinding).
fn check_host(headers: &HeaderMap, uri: &Uri) -> Result<(), Problem> {
    let named = uri
        .authority()
        .map(|a| a.as_str().to_owned())
        .or_else(|| headers.get(header::HOST)?.to_str().ok().map(str::to_owned));
    if named.as_deref().is_some_and(is_loopback_name) {
        return Ok(());
    }
    let named = named.unwrap_or_default();
    let named: String = named.chars().filter(|c| !c.is_control()).take(80).collect();
    Err(Problem::new(
        Code::Misdirected,
        format!("this node listens on loopback and does not serve the host name `{named}`"),
        "use http://localhost or http://127.0.0.1, or set `listen` in the configuration to a \
         non-loopback address",
    ))
}

fn is_loopback_name(authority: &str) -> bool {
    let host = match authority.strip_prefix('[') {
        Some(v6) => v6.split(']').next().unwrap_or_default(),
        None => authority
            .rsplit_once(':')
            .map_or(authority, |(host, _)| host),
    };
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_names_are_answered_to() {
        for good in [
            "localhost",
            "LOCALHOST:7700",
            "127.0.0.1",
            "127.0.0.1:80",
            "[::1]:7700",
            "[::1]",
        ] {
            assert!(is_loopback_name(good), "{good}");
        }
        for bad in [
            "",
            "evil.example",
            "127.0.0.1.evil.example:80",
            "10.0.0.1",
            "localhost.evil:1",
            "[::2]",
        ] {
            assert!(!is_loopback_name(bad), "{bad}");
        }
    }

    #[test]
    fn the_token_is_taken_with_any_case_of_bearer_and_nothing_else() {
        let token = Token::new("s3cret", "/var/lib/hale/api.token");
        let with = |v: &str| {
            let mut h = HeaderMap::new();
            h.insert(header::AUTHORIZATION, v.parse().unwrap());
            token.bearer(&h).is_ok_and(|given| token.is(given))
        };
        assert!(with("Bearer s3cret") && with("bearer  s3cret "));
        for bad in [
            "Bearer s3cre",
            "Bearer s3crets",
            "Basic s3cret",
            "s3cret",
            "Bearer",
        ] {
            assert!(!with(bad), "{bad}");
        }
        assert!(!format!("{token:?}").contains("s3cret"));
    }
}
