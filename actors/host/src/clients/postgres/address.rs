//! Parses libpq's connection strings, and logs in. tokio-postgres parses the string, apart
//! from the parameters that it lacks.

use super::failure::has_any;
use super::{Failure, Session};
use crate::ReadError::{self, Malformed};
use crate::linger;
use crate::tls::{self, Verify};
use hale_model::error::with_causes;
use regex::Regex;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::LazyLock;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::{Client, Config, NoTls};
use tokio_postgres_rustls::MakeRustlsConnect;

const DEFAULT_SOCKET_DIRECTORY: &str = "/var/run/postgresql";
/// Parameters of libpq that make no difference to Hale.
const IGNORED: [&str; 8] = [
    "client_encoding",
    "fallback_application_name",
    "gssdelegation",
    "gsslib",
    "keepalives_count",
    "krbsrvname",
    "sslcompression",
    "sslsni",
];

/// One `key=value` or `key='a value'`.
static KEYWORD: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r"(\w+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:\\.|\S)*))").ok());

/// A server, a login and the use of TLS.
#[derive(Debug, Clone)]
pub struct Address {
    /// Everything but TLS. Its `Debug` form hides the password.
    pub config: Config,
    /// The ways to connect, in the order in which they are tried.
    attempts: &'static [SslMode],
    tls: tls::Settings,
}

/// The parameters that Hale interprets itself.
#[derive(Default)]
struct Own {
    sslmode: Option<String>,
    trusts_system: bool,
    tls: tls::Settings,
}

impl Own {
    /// Takes a parameter, or returns the text for it that tokio-postgres understands.
    fn take(&mut self, key: &str, value: &str, raw: &str) -> Result<Option<String>, ReadError> {
        let attributes = |value| Ok(Some(format!("target_session_attrs={value}")));
        match (key, value) {
            ("sslmode", _) => self.sslmode = Some(value.to_owned()),
            ("ssl", "true") | ("requiressl", "1") => self.sslmode = Some("require".to_owned()),
            ("sslrootcert", "system") => self.trusts_system = true,
            ("sslrootcert", _) => self.tls.ca_file = Some(value.into()),
            ("sslcert", _) => self.tls.cert_file = Some(value.into()),
            ("sslkey", _) => self.tls.key_file = Some(value.into()),
            ("target_session_attrs", "primary") => return attributes("read-write"),
            ("target_session_attrs", "standby") => return attributes("read-only"),
            ("target_session_attrs", "prefer-standby") => return attributes("any"),
            ("gssencmode", "require") => {
                return Err(Malformed("GSSAPI encryption is not supported".into()));
            }
            ("gssencmode", _) | ("ssl_min_protocol_version", "TLSv1" | "TLSv1.1" | "TLSv1.2") => {}
            _ if IGNORED.contains(&key) => {}
            _ => return Ok(Some(raw.to_owned())),
        }
        Ok(None)
    }

    /// Returns a connection string without the parameters that were taken from it.
    fn filter(&mut self, text: &str) -> Result<String, ReadError> {
        let mut kept = Vec::new();
        if text.starts_with("postgres://") || text.starts_with("postgresql://") {
            let (start, query) = text.split_at(query_start(text));
            for raw in query
                .trim_start_matches('?')
                .split('&')
                .filter(|p| !p.is_empty())
            {
                let (key, value) = raw.split_once('=').unwrap_or((raw, ""));
                let value = percent_encoding::percent_decode_str(value).decode_utf8_lossy();
                kept.extend(self.take(key, &value, raw)?);
            }
            return Ok(format!("{start}?{}", kept.join("&")));
        }
        let pattern = KEYWORD
            .as_ref()
            .ok_or_else(|| Malformed("invalid pattern".into()))?;
        if text.trim().is_empty() || !pattern.replace_all(text, "").trim().is_empty() {
            return Err(Malformed(
                "not a PostgreSQL URL or a list of key=value".into(),
            ));
        }
        for pair in pattern.captures_iter(text) {
            let value = pair
                .get(2)
                .or(pair.get(3))
                .map_or("", |value| value.as_str());
            let value = value.replace("\\'", "'").replace("\\\\", "\\");
            kept.extend(self.take(&pair[1], &value, &pair[0])?);
        }
        Ok(kept.join(" "))
    }
}

/// Returns where a URL's query starts. As in libpq, a password can contain `?`.
fn query_start(url: &str) -> usize {
    let is_login = |at: &usize| url[..*at].matches('/').count() <= 2;
    let host = url.find('@').filter(is_login).unwrap_or(0);
    url[host..].find('?').map_or(url.len(), |at| host + at)
}

impl FromStr for Address {
    /// The problem, without any password.
    type Err = ReadError;

    fn from_str(text: &str) -> Result<Self, ReadError> {
        let mut own = Own::default();
        let mut config: Config = own
            .filter(text)?
            .parse()
            .map_err(|e| Malformed(with_causes(&e)))?;
        if config.get_hosts().is_empty() && config.get_hostaddrs().is_empty() {
            config.host(DEFAULT_SOCKET_DIRECTORY);
        }
        let is_bad =
            |host: &Host| matches!(host, Host::Tcp(name) if !crate::address::is_host(name));
        if config.get_hosts().iter().any(is_bad) {
            return Err(Malformed(
                "invalid host; write @ in a user or password as %40".into(),
            ));
        }
        let default = if own.trusts_system {
            "verify-full"
        } else {
            "prefer"
        };
        let checks_issuer = own.tls.ca_file.is_some() || own.trusts_system;
        let if_given = if checks_issuer {
            Verify::Issuer
        } else {
            Verify::Nothing
        };
        let (attempts, verify): (&[SslMode], _) = match own.sslmode.as_deref().unwrap_or(default) {
            "disable" => (&[SslMode::Disable], Verify::Nothing),
            "allow" => (&[SslMode::Disable, SslMode::Require], if_given),
            "prefer" => (&[SslMode::Prefer, SslMode::Disable], if_given),
            "require" => (&[SslMode::Require], if_given),
            "verify-ca" => (&[SslMode::Require], Verify::Issuer),
            "verify-full" => (&[SslMode::Require], Verify::Full),
            _ => {
                let modes = "disable, allow, prefer, require, verify-ca or verify-full";
                return Err(Malformed(format!("sslmode must be {modes}")));
            }
        };
        if own.tls.ca_file.is_none() && !own.trusts_system && verify != Verify::Nothing {
            let home = std::env::var_os("HOME").map(PathBuf::from);
            own.tls.ca_file = home
                .map(|h| h.join(".postgresql/root.crt"))
                .filter(|f| f.exists());
        }
        // libpq ignores `sslmode` on a socket.
        let is_socket = config.get_hostaddrs().is_empty()
            && config
                .get_hosts()
                .iter()
                .all(|host| matches!(host, Host::Unix(_)));
        Ok(Self {
            config,
            attempts: if is_socket {
                &[SslMode::Disable]
            } else {
                attempts
            },
            tls: tls::Settings { verify, ..own.tls },
        })
    }
}

impl Address {
    /// Returns the first host or socket directory, and its port.
    pub fn endpoint(&self) -> Option<(String, u16)> {
        let host = match self.config.get_hosts().first()? {
            Host::Tcp(name) => name.clone(),
            Host::Unix(path) => path.to_string_lossy().into_owned(),
        };
        let port = self.config.get_ports().first().copied();
        Some((host, port.unwrap_or(hale_model::products::POSTGRESQL_PORT)))
    }

    /// Cancels the statement that a client of this server is running.
    pub(super) async fn cancel(&self, client: &Client) {
        if let Ok(connector) = self.connector() {
            let _ = client.cancel_token().cancel_query(connector).await;
        }
    }

    fn connector(&self) -> Result<MakeRustlsConnect, Failure> {
        let mut config = self
            .tls
            .load()
            .map_err(|e| Failure::Settings(e.to_string()))?;
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(MakeRustlsConnect::new(config))
    }

    /// Connects and logs in. With `peer_socket`, root connects as the owner of that socket.
    ///
    /// # Errors
    /// If every way that `sslmode` allows fails, or `limit` expires.
    pub async fn connect(
        self,
        peer_socket: Option<&Path>,
        limit: Duration,
    ) -> Result<Session, Failure> {
        let login = Box::pin(self.log_in());
        let peer_socket = peer_socket.map(Path::to_owned);
        let login = linger::complete(Box::pin(async move {
            match peer_socket {
                Some(socket) => crate::login::as_owner(&socket, login).await,
                None => Ok(login.await),
            }
        }));
        let result = timeout(limit, login)
            .await
            .map_err(|_| Failure::Timeout(limit))?;
        result.map_err(|error| Failure::Account(error.to_string()))?
    }

    async fn log_in(mut self) -> Result<Session, Failure> {
        let mut first: Option<tokio_postgres::Error> = None;
        for mode in self.attempts {
            let connector = self.connector()?;
            let error = match Box::pin(self.config.ssl_mode(*mode).connect(connector)).await {
                Ok((client, connection)) => {
                    // The task ends when the client is dropped.
                    linger::spawn(Box::pin(async move { drop(connection.await) }));
                    return Ok(Session(client));
                }
                Err(error) => error,
            };
            if !depends_on_encryption(&error, *mode) {
                return Err(Failure::of_login(error));
            }
            // A server's own refusal is more informative than a failed handshake.
            first = first.filter(|e| e.as_db_error().is_some()).or(Some(error));
        }
        let none = || Failure::Settings("no way to connect".into());
        Err(first.map_or_else(none, Failure::of_login))
    }

    /// Sends a request for TLS, which precedes any login and leaves no error in the server's log.
    ///
    /// # Errors
    /// If the server does not respond within `limit`.
    pub async fn ping(self, limit: Duration) -> Result<(), Failure> {
        let result = timeout(limit, linger::complete(Box::pin(self.request_tls()))).await;
        result.map_err(|_| Failure::Timeout(limit))?
    }

    async fn request_tls(mut self) -> Result<(), Failure> {
        let is_single =
            self.config.get_hosts().len() == 1 && self.config.get_hostaddrs().is_empty();
        if let Some((host, port)) = self
            .endpoint()
            .filter(|(host, _)| is_single && !host.starts_with('/'))
        {
            let result = handshake(&host, port).await;
            return result
                .map_err(|e| Failure::Transport(format!("error connecting to server: {e}")));
        }
        match Box::pin(self.config.ssl_mode(SslMode::Require).connect(NoTls)).await {
            Err(error) if !error.to_string().contains("TLS") => Err(error.into()),
            _ => Ok(()),
        }
    }
}

/// Requests TLS over TCP. A server that agrees logs an error unless the handshake follows.
async fn handshake(host: &str, port: u16) -> std::io::Result<()> {
    let mut stream = TcpStream::connect((host, port)).await?;
    stream.write_all(super::SSL_REQUEST).await?;
    if stream.read_u8().await? == b'S'
        && let Ok(stream) = tls::unverified::connect(stream, host).await
    {
        linger::close(stream);
    }
    Ok(())
}

/// Returns whether the other way to connect can succeed where this one failed.
fn depends_on_encryption(error: &tokio_postgres::Error, mode: SslMode) -> bool {
    let Some(refusal) = error.as_db_error() else {
        return error.to_string().contains("TLS");
    };
    // pg_hba.conf's refusal ends with "SSL encryption" or "SSL on". PgBouncer says "SSL required".
    let has = |words: &[&str]| has_any(refusal.message(), words);
    match mode {
        SslMode::Disable => refusal.code().code() == "28000" && has(&["pg_hba"]) || has(&["SSL"]),
        _ => has(&["SSL", "certificate"]) && !has(&["SSL off"]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_accept_the_parameters_of_libpq() {
        for text in [
            "postgres://u:a?b@db:7/d?sslmode=verify-ca&gssencmode=disable&sslrootcert=/my%20ca",
            "host=db port=7 sslmode = verify-ca sslrootcert='/my ca' target_session_attrs=primary",
        ] {
            let address: Address = text.parse().unwrap();
            assert_eq!(address.endpoint(), Some(("db".into(), 7)));
            assert_eq!(address.tls.verify, Verify::Issuer);
            assert_eq!(address.tls.ca_file, Some("/my ca".into()));
        }
        let socket: Address = "postgres:///shop?sslmode=require".parse().unwrap();
        assert_eq!(socket.attempts, [SslMode::Disable]);
    }

    #[test]
    fn an_error_names_the_parameter_and_not_the_password() {
        for (text, expected) in [
            ("postgres://u:s3cret@db/d?sslmode=on", "sslmode must be"),
            ("postgres://u:s3cret@db/d?sslcrl=/a", "sslcrl"),
            ("postgres://u:s3cret@db:x/d", "port"),
            ("postgres://u:a@s3cret@db/d", "%40"),
            ("mysql://u:s3cret@db", "not a PostgreSQL URL"),
        ] {
            let error = text.parse::<Address>().unwrap_err().to_string();
            assert!(
                error.contains(expected) && !error.contains("s3cret"),
                "{error}"
            );
        }
    }
}
