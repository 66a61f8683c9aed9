//! Converts Monit's test of a port, a socket or a URL.

use super::UNKNOWN;
use super::statements::Words;
use super::tokens::Value;
use crate::inventory::{Http, Target};
use std::time::Duration;

/// Monit's default for `networkTimeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);
/// The characters that have a meaning in a POSIX extended regular expression.
const REGEX_CHARACTERS: &str = r".[]()*+?{}|^$\";

/// The options of a test, which may come in any order.
#[derive(Debug, Default)]
pub(super) struct Connection {
    host: Option<String>,
    port: Option<u16>,
    socket: Option<String>,
    url: Option<String>,
    protocol: Option<String>,
    has_tls: bool,
    path: Option<String>,
    is_head: bool,
    headers: Vec<(String, String)>,
    username: Option<String>,
    status: Option<u16>,
    /// Whether it passes with a status that Hale would take for an outage.
    accepts_errors: bool,
    body: Option<String>,
    timeout: Option<Duration>,
    /// The attempts within one cycle.
    pub(super) attempts: u32,
    /// The options that Hale does not test.
    pub(super) omitted: Vec<&'static str>,
}

impl Connection {
    /// Reads the options after `if failed`, up to the number of cycles.
    pub(super) fn read(words: &mut Words<'_>) -> Result<Self, &'static str> {
        if words.has(&["udp"]) {
            return Err("Hale has no UDP check.");
        }
        if words.has(&["apache-status", "websocket"]) {
            return Err("Hale has no check for this protocol. Add a URL with `hale watch`.");
        }

        let mut connection = Self {
            attempts: 1,
            ..Self::default()
        };

        // A number in place of a keyword starts the count of cycles.
        while !words.is_empty() && words.clone().number().is_none() {
            let keyword = words.keyword().ok_or(UNKNOWN)?;
            connection.read_option(&keyword, words).ok_or(UNKNOWN)?;
        }
        Ok(connection)
    }

    fn read_option(&mut self, keyword: &str, words: &mut Words<'_>) -> Option<()> {
        match keyword {
            "host" => self.host = Some(words.text()?.into()),
            "port" | "portnumber" => self.port = Some(words.number()?.try_into().ok()?),
            "unix" | "unixsocket" => self.socket = Some(words.text()?.into()),
            "url" => self.url = Some(words.text()?.into()),
            "proto" | "protocol" => self.protocol = Some(words.keyword()?),
            "timeout" => self.timeout = Some(words.duration()?),
            "retry" => self.attempts = words.number()?,

            "type" | "tcp" | "sslauto" => {}
            "tcpssl" => self.has_tls = true,
            "ssl" | "tls" => {
                self.has_tls = !words.eat(&["disable"]);
                words.eat(&["enable"]);
                if words
                    .take(|v| matches!(v, Value::Block(_)).then_some(()))
                    .is_some()
                {
                    self.omit("the TLS options");
                }
            }

            "request" | "method" | "http" | "hostheader" | "username" | "password" => {
                self.read_request(keyword, words)?;
            }
            "status" | "content" => self.read_expectation(keyword, words)?,
            _ => self.skip_option(keyword, words)?,
        }
        Some(())
    }

    fn read_request(&mut self, keyword: &str, words: &mut Words<'_>) -> Option<()> {
        let text = words.text()?.to_owned();
        match keyword {
            "request" => self.path = Some(text),
            "method" => self.is_head = text.eq_ignore_ascii_case("head"),
            "hostheader" => self.headers.push(("Host".into(), text)),
            "username" => self.username = Some(text),
            "http" => self.headers.extend(words.take(|value| match value {
                Value::Headers(all) => Some(all.clone()),
                _ => None,
            })?),

            // The password is dropped, so that it cannot reach the output.
            _ => {}
        }
        Some(())
    }

    fn read_expectation(&mut self, keyword: &str, words: &mut Words<'_>) -> Option<()> {
        let operator = words.operator();
        if keyword == "status" {
            match (operator, words.number()?) {
                ("==", status) => self.status = Some(status.try_into().ok()?),
                // Hale accepts these statuses by default.
                ("<", 400) | ("<=", 399) => {}
                ("<", 201..400) | ("<=", 200..399) => self.omit("the range of statuses"),
                _ => self.accepts_errors = true,
            }
            return Some(());
        }

        match (operator, literal(words.text()?)) {
            ("==", Some(text)) => self.body = Some(text),
            _ => self.omit("the pattern for the content"),
        }
        Some(())
    }

    /// Reads an option that Hale lacks.
    fn skip_option(&mut self, keyword: &str, words: &mut Words<'_>) -> Option<()> {
        let (name, operands) = match keyword {
            "send" | "expect" => ("the dialog", 1),
            "database" | "rsakeychecksum" => ("the login", 1),
            "ipv4" | "ipv6" => ("the IP version", 0),
            "address" => ("the source address", 1),
            "certificate" if words.eat(&["valid"]) => {
                words.operator();
                words.duration()?;
                ("the certificate's remaining time", 0)
            }
            "certificate" => ("the checksum", 0),
            "checksum" | "certmd5" => {
                words.eat(&["md5", "sha1"]);
                words.operator();
                ("the checksum", 1)
            }
            "responsetime" => {
                words.operator();
                words.duration()?;
                ("the response time", 0)
            }
            _ => return None,
        };

        for _ in 0..operands {
            words.text()?;
        }
        self.omit(name);
        Some(())
    }

    fn omit(&mut self, option: &'static str) {
        if !self.omitted.contains(&option) {
            self.omitted.push(option);
        }
    }

    pub(super) fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// Returns the target. `host` is the address of the entry.
    pub(super) fn target(&mut self, host: &str) -> Result<Target, &'static str> {
        let host = self.host.clone().unwrap_or_else(|| host.to_owned());
        let protocol = self.protocol.take().filter(|name| name != "default");
        let scheme = match protocol.as_deref() {
            Some("http") if !self.has_tls => Some("http"),
            Some("http" | "https") => Some("https"),
            _ => None,
        };

        if let Some(socket) = self.socket.take() {
            if protocol.is_some() {
                self.omit("the protocol");
            }
            return Ok(Target::Unix(socket));
        }

        let url = match (self.url.take(), scheme, self.port) {
            (Some(url), ..) => url,
            (None, Some(scheme), Some(port)) => {
                let path = self.path.as_deref().unwrap_or_default();
                let path = path.strip_prefix('/').unwrap_or(path);
                format!(
                    "{scheme}://{}/{path}",
                    hale_host::address::join(&host, port)
                )
            }
            (None, None, Some(port)) => {
                // Hale speaks only these two protocols, and neither of them over TLS.
                if !matches!(protocol.as_deref(), None | Some("redis" | "memcache")) {
                    self.omit("the protocol");
                } else if self.has_tls {
                    self.omit("the TLS handshake");
                }
                let protocol = protocol.filter(|_| !self.has_tls);
                return Ok(Target::Tcp {
                    host,
                    port,
                    protocol,
                });
            }
            (None, _, None) => return Err(UNKNOWN),
        };

        if self.accepts_errors {
            return Err("Hale expects one status, or any from 200 to 399.");
        }

        let mut http = Http::get(&url)?;
        http.is_head = self.is_head;
        http.headers = std::mem::take(&mut self.headers);
        http.username = self.username.take().or(http.username);
        http.status = self.status;
        http.body = self.body.take();
        Ok(Target::Http(Box::new(http)))
    }
}

/// Returns the text that a regular expression matches, if it matches only one.
fn literal(pattern: &str) -> Option<String> {
    let pattern = pattern.strip_prefix(".*").unwrap_or(pattern);
    let pattern = pattern.strip_suffix(".*").unwrap_or(pattern);

    let mut text = String::new();
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => text.push(chars.next().filter(|c| REGEX_CHARACTERS.contains(*c))?),
            _ if REGEX_CHARACTERS.contains(c) => return None,
            _ => text.push(c),
        }
    }
    Some(text).filter(|text| !text.is_empty())
}
