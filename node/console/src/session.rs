//! Browser sessions and their cookies. The browser holds a random ID; the token stays in the node's
//! memory.

use axum::http::{HeaderMap, header};
use hale_api::Problem;
use hale_api::console::{Credentials, Secrets, new_secret};
use hale_model::{Digest, HostName};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const LIFETIME: Duration = Duration::from_secs(12 * 3600);

/// One login of one browser.
pub(crate) struct Session {
    pub(crate) credentials: Credentials,
    /// The value that each form must send back.
    pub(crate) csrf_token: String,
    /// The result of the last form, for the next page.
    notice: Mutex<Option<String>>,
}

impl Session {
    /// Stores a notice, or with `None` removes it. Returns the previous one.
    pub(crate) fn replace_notice(&self, notice: Option<String>) -> Option<String> {
        let mut stored = hale_model::sync::lock(&self.notice);
        std::mem::replace(&mut stored, notice)
    }
}

/// The sessions of this node.
pub(crate) struct Sessions {
    /// Differs between nodes, because browsers share cookies between the ports of a host.
    cookie_name: String,
    all: Secrets<Arc<Session>>,
}

impl Sessions {
    pub(crate) fn new(host: &HostName) -> Self {
        let suffix = Digest::of(host.as_str().as_bytes()).short();
        Self {
            cookie_name: format!("hale_session_{suffix}"),
            all: Secrets::new(LIFETIME),
        }
    }

    /// Starts a session, and returns its `Set-Cookie` header.
    pub(crate) fn start(&self, credentials: Credentials, is_tls: bool) -> Result<String, Problem> {
        let owner = credentials.token.clone();
        let session = Session {
            credentials,
            csrf_token: new_secret()?,
            notice: Mutex::default(),
        };
        let id = self.all.issue(&owner, Arc::new(session), Instant::now())?;
        Ok(set_cookie(&self.cookie_name, &id, LIFETIME, is_tls))
    }

    pub(crate) fn find(&self, headers: &HeaderMap) -> Option<Arc<Session>> {
        (self.all).get(cookie(headers, &self.cookie_name)?, Instant::now())
    }

    /// Ends a request's session, and returns the `Set-Cookie` header that removes it.
    pub(crate) fn end(&self, headers: &HeaderMap, is_tls: bool) -> String {
        if let Some(id) = cookie(headers, &self.cookie_name) {
            self.all.take(id, Instant::now());
        }
        set_cookie(&self.cookie_name, "", Duration::ZERO, is_tls)
    }
}

pub(crate) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    // Another program on the host can have set cookies that are not ASCII.
    let values = headers.get_all(header::COOKIE).into_iter();
    let pairs = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b';'));
    let mut pairs = pairs.filter_map(|pair| str::from_utf8(pair).ok());
    pairs.find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
}

/// `SameSite=Lax` lets a link in a notification open a page without a new login.
pub(crate) fn set_cookie(name: &str, value: &str, lifetime: Duration, is_tls: bool) -> String {
    let (seconds, secure) = (lifetime.as_secs(), if is_tls { "; Secure" } else { "" });
    format!("{name}={value}; Path=/ui; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}")
}
