//! What an HTTP check sends and expects. Everything that probes the check's URL uses these settings.

use crate::ReadError;
use crate::credentials::{self, Credentials, Problem};
use crate::http::is_loopback;
use crate::tls::{self, Verify};
use hale_model::Digest;
use hale_model::redact::MASK;
use reqwest::header::HeaderName;
use rustls::ClientConfig;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;
use url::{Position, Url};

const MAX_HEADERS: usize = 32;
const MAX_VALUE_BYTES: usize = 8192;
const MAX_EXPECTED_BYTES: usize = 1000;
/// The time limit for reading the credentials, whose file system may hang.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The headers that frame a request.
const RESERVED_HEADERS: [&str; 3] = ["connection", "content-length", "transfer-encoding"];
/// The beginnings of the names of headers that hold no secret.
const PUBLIC_HEADERS: [&str; 4] = ["host", "accept", "user-agent", "x-forwarded-"];
/// Masking a shorter value would garble a response.
const MIN_SECRET_BYTES: usize = 6;

/// The settings of an HTTP check beyond its URL.
#[derive(Clone, Default, PartialEq, Eq, Serialize)]
pub struct Options {
    /// Whether the method is `HEAD` instead of `GET`.
    pub is_head: bool,
    /// Further headers. Their values can be secrets.
    pub headers: BTreeMap<String, String>,
    /// Further headers, whose values are in files.
    pub header_files: BTreeMap<String, PathBuf>,
    /// The login, the client certificate and the trusted authorities.
    pub credentials: Credentials,
    /// The status that passes; by default, 200 to 399.
    pub expect_status: Option<u16>,
    /// A text that the body must contain.
    pub expect_body: Option<String>,
}

/// An HTTP or HTTPS URL and how to request it.
#[derive(Clone, PartialEq, Eq)]
pub struct Request {
    url: Url,
    /// The URL as it is configured.
    written: String,
    /// The same without secrets. Masking them costs too much to repeat for each request.
    masked: String,
    /// The other settings.
    pub options: Options,
}

/// The settings after their files and variables have been read.
#[derive(Clone)]
pub struct Access {
    /// The configured headers and the login.
    pub headers: Vec<(String, String)>,
    /// It is absent for plain HTTP.
    pub tls: Option<ClientConfig>,
    /// The name for which TLS asks.
    pub server_name: String,
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Request").field(&self.target()).finish()
    }
}

impl Request {
    /// Returns a request with default settings; `None` unless the URL is HTTP or HTTPS.
    pub fn new(written: &str) -> Option<Self> {
        // The parser would silently drop or encode these characters.
        let has_blanks = written.bytes().any(|b| b.is_ascii_control() || b == b' ');
        let url = Url::parse(written).ok()?;
        let is_valid = !has_blanks
            && written.contains("://")
            && matches!(url.scheme(), "http" | "https")
            && url.username().is_empty()
            && url.password().is_none();
        is_valid.then(|| Self {
            url,
            written: written.to_owned(),
            masked: crate::text::excerpt(written),
            options: Options::default(),
        })
    }

    /// Returns the URL.
    pub fn url(&self) -> &Url {
        &self.url
    }

    /// Returns whether its URL is an HTTPS one.
    pub fn is_https(&self) -> bool {
        self.url.scheme() == "https"
    }

    /// Returns the URL without its query, which can hold a token.
    pub fn target(&self) -> String {
        match self.is_https() {
            true => self
                .written
                .split('?')
                .next()
                .unwrap_or_default()
                .to_owned(),
            false => self.url[..Position::AfterPath].to_owned(),
        }
    }

    /// Returns the host and the port that it connects to.
    pub fn endpoint(&self) -> (String, u16) {
        let host = self.url.host_str().unwrap_or_default();
        let port = self.url.port_or_known_default().unwrap_or_default();
        (host.trim_matches(['[', ']']).to_owned(), port)
    }

    /// Returns the name under which a pass is recorded. Other settings make it another check.
    pub fn id(&self) -> String {
        if self.options == Options::default() {
            return self.masked.clone();
        }
        let options = serde_json::to_vec(&self.options).unwrap_or_default();
        format!("{} {}", self.masked, Digest::of(&options).short())
    }

    fn header(&self, name: &str) -> Option<&str> {
        let mut all = self.options.headers.iter();
        let found = all.find(|(key, _)| key.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// Returns the name in the `Host` header, or else in the URL.
    pub fn server_name(&self) -> String {
        let named = self.header("host").and_then(host_name);
        named.unwrap_or_else(|| self.endpoint().0)
    }

    /// Returns whether it sends something with which another client could log in.
    pub fn has_login(&self) -> bool {
        self.options.credentials.has_login()
            || !self.options.header_files.is_empty()
            || self.header("authorization").is_some()
            || self.header("cookie").is_some()
    }

    /// Returns whether it has headers, a login or certificates.
    pub(crate) fn has_own_access(&self) -> bool {
        !self.options.headers.is_empty() || self.reads_secrets()
    }

    fn reads_secrets(&self) -> bool {
        self.options.credentials != Credentials::default() || self.has_login()
    }

    /// Returns the first invalid setting. It reads nothing.
    pub fn problem(&self) -> Option<Problem> {
        let options = &self.options;
        let names = options.headers.keys().chain(options.header_files.keys());
        let mut names: Vec<String> = names.map(|name| name.to_ascii_lowercase()).collect();
        names.extend(
            options
                .credentials
                .has_login()
                .then(|| "authorization".to_owned()),
        );
        names.sort();
        let is_invalid = |v: &String| v.len() > MAX_VALUE_BYTES || v.contains(char::is_control);
        let expected = options.expect_body.as_ref();
        Some(if names.len() > MAX_HEADERS {
            ("headers", "too many headers", "at most 32")
        } else if names.iter().any(|name| name.parse::<HeaderName>().is_err()) {
            (
                "headers",
                "a header's name is invalid",
                "a name such as X-Api-Key",
            )
        } else if names
            .iter()
            .any(|name| RESERVED_HEADERS.contains(&name.as_str()))
        {
            let names = "neither Connection, Content-Length nor Transfer-Encoding";
            ("headers", "Hale sets this header", names)
        } else if names.windows(2).any(|pair| pair[0] == pair[1]) {
            let once = "each once, and no Authorization beside a username or a token";
            ("headers", "a header is set twice", once)
        } else if options.headers.values().any(is_invalid) {
            (
                "headers",
                "a header's value is invalid",
                "one line of at most 8192 bytes",
            )
        } else if self
            .header("host")
            .is_some_and(|host| host_name(host).is_none())
        {
            (
                "headers",
                "Host is not a host name",
                "a name such as \"shop.example\"",
            )
        } else if expected.is_some_and(|text| !(1..=MAX_EXPECTED_BYTES).contains(&text.len())) {
            (
                "expect_body",
                "empty or longer than 1000 bytes",
                "a short text",
            )
        } else if expected.is_some() && options.is_head {
            (
                "expect_body",
                "a response to HEAD has no body",
                "method = \"GET\"",
            )
        } else {
            return options.credentials.problem(self.is_https());
        })
    }

    /// Reads the secrets and certificates, and blocks.
    ///
    /// # Errors
    /// Names the file or variable and the cause.
    pub fn read_access(&self) -> Result<Access, ReadError> {
        let options = &self.options;
        let mut headers = Vec::from_iter(options.headers.clone());
        for (name, path) in &options.header_files {
            headers.push((
                name.clone(),
                credentials::header_value("header_files", path)?,
            ));
        }
        let login = options.credentials.authorization()?;
        headers.extend(login.map(|value| ("Authorization".to_owned(), value)));
        // A login goes only to a server that has proved its name, or that is on this host.
        let verifies =
            options.credentials.ca_file.is_some() || self.has_login() && !is_loopback(&self.url);
        Ok(Access {
            headers,
            tls: self.is_https().then(|| self.tls(verifies)).transpose()?,
            server_name: self.server_name(),
        })
    }

    /// Reads the secrets and certificates without blocking the runtime.
    ///
    /// # Errors
    /// As for [`Self::read_access`].
    pub async fn access(&self) -> Result<Access, ReadError> {
        if !self.reads_secrets() {
            return self.read_access();
        }
        let request = self.clone();
        let reading = tokio::task::spawn_blocking(move || request.read_access());
        match tokio::time::timeout(READ_TIMEOUT, reading).await {
            Ok(result) => result?,
            Err(_) => Err(ReadError::TimedOut(
                "reading the check's credentials timed out".into(),
            )),
        }
    }

    fn tls(&self, verifies: bool) -> Result<ClientConfig, ReadError> {
        let credentials = &self.options.credentials;
        let settings = tls::Settings {
            verify: if verifies {
                Verify::Full
            } else {
                Verify::Nothing
            },
            ca_file: credentials.ca_file.clone(),
            cert_file: credentials.tls_cert.clone(),
            key_file: credentials.tls_key.clone(),
        };
        let config = settings.load()?;
        Ok(if verifies {
            config
        } else {
            tls::unverified::accepting_any(config)
        })
    }

    /// Returns the bytes to send.
    pub fn head(&self, configured: &[(String, String)]) -> String {
        let method = if self.options.is_head { "HEAD" } else { "GET" };
        let path = &self.url[Position::BeforePath..Position::AfterQuery];
        let mut headers = vec![
            ("Host", &self.url[Position::BeforeHost..Position::AfterPort]),
            ("User-Agent", "hale"),
            ("Accept", "*/*"),
            ("Connection", "close"),
        ];
        for (name, value) in configured {
            match headers
                .iter()
                .position(|(own, _)| own.eq_ignore_ascii_case(name))
            {
                Some(i) => headers[i].1 = value.as_str(),
                None => headers.push((name.as_str(), value.as_str())),
            }
        }
        let lines = headers
            .iter()
            .map(|(name, value)| format!("{name}: {value}\r\n"));
        format!(
            "{method} {path} HTTP/1.1\r\n{}\r\n",
            String::from_iter(lines)
        )
    }
}

impl Access {
    /// Masks the secrets in a response, because an error page may repeat the request's headers.
    pub fn mask(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (name, value) in &self.headers {
            let name = name.to_ascii_lowercase();
            // A scheme such as `Bearer` may precede the secret.
            let secret = value.rsplit(' ').next().unwrap_or_default();
            let is_public = PUBLIC_HEADERS.iter().any(|start| name.starts_with(start));
            for secret in [value.as_str(), secret] {
                if !is_public && secret.len() >= MIN_SECRET_BYTES {
                    text = text.replace(secret, MASK);
                }
            }
        }
        text
    }
}

/// Returns the name in the value of a `Host` header.
fn host_name(value: &str) -> Option<String> {
    let url = Url::parse(&format!("http://{value}")).ok()?;
    let name = url
        .host_str()
        .filter(|_| !value.contains(['/', '@', '?', '#']))?;
    Some(name.trim_matches(['[', ']']).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_headers(headers: &[(&str, &str)]) -> Request {
        let mut request = Request::new("HTTP://shop:81?a=1#b").unwrap();
        let owned = headers
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
        request.options.headers.extend(owned);
        request
    }

    #[test]
    fn a_configured_header_replaces_the_default_and_its_secret_is_masked() {
        let request = with_headers(&[("host", "www.example:8443"), ("X-Key", "hunter2")]);
        let access = request.read_access().unwrap();
        assert_eq!(
            request.head(&access.headers),
            "GET /?a=1 HTTP/1.1\r\nHost: www.example:8443\r\nUser-Agent: hale\r\nAccept: */*\r\n\
             Connection: close\r\nX-Key: hunter2\r\n\r\n"
        );
        assert_eq!(access.server_name, "www.example");
        let masked = access.mask("www.example:8443 rejects hunter2");
        assert_eq!(masked, format!("www.example:8443 rejects {MASK}"));
        assert!(!format!("{request:?} {}", request.id()).contains("hunter2"));
        assert_ne!(request.id(), with_headers(&[]).id());
    }

    #[test]
    fn a_header_cannot_change_the_framing() {
        for (headers, problem) in [
            (&[("A", "1\r\nB: 2")][..], "a header's value is invalid"),
            (&[("A: 1", "2")], "a header's name is invalid"),
            (&[("CONTENT-LENGTH", "2")], "Hale sets this header"),
            (&[("A", "1"), ("a", "2")], "a header is set twice"),
            (&[("Host", "http://shop/")], "Host is not a host name"),
        ] {
            assert_eq!(with_headers(headers).problem().unwrap().1, problem);
        }
    }
}
