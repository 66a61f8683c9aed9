//! libpq's connection strings, and connecting as they say. tokio-postgres parses the string, apart
//! from the parameters that it lacks.

use crate::tls::{self, Verify};
use regex::Regex;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::str::FromStr;
use std::sync::LazyLock;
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

/// The task that carries a client's traffic, until the client is dropped.
pub type Driver = Pin<Box<dyn Future<Output = Result<(), tokio_postgres::Error>> + Send>>;

/// A server, a login and the use of TLS.
#[derive(Debug, Clone)]
pub struct Address {
    /// Everything but TLS. Its `Debug` form hides the password.
    pub config: Config,
    /// The ways to connect, in the order in which they are tried.
    attempts: &'static [SslMode],
    tls: tls::Settings,
}

/// Why a connection failed.
#[derive(Debug)]
pub enum ConnectError {
    /// The settings do not fit the server, whose health is therefore unknown.
    Settings(String),
    /// The server is unreachable or refused.
    Server(tokio_postgres::Error),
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
    fn take(&mut self, key: &str, value: &str, raw: &str) -> Result<Option<String>, String> {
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
            ("gssencmode", "require") => return Err("GSSAPI encryption is not supported".into()),
            ("gssencmode", _) | ("ssl_min_protocol_version", "TLSv1" | "TLSv1.1" | "TLSv1.2") => {}
            _ if IGNORED.contains(&key) => {}
            _ => return Ok(Some(raw.to_owned())),
        }
        Ok(None)
    }

    /// Returns a connection string without the parameters that were taken from it.
    fn filter(&mut self, text: &str) -> Result<String, String> {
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
        let pattern = KEYWORD.as_ref().ok_or("invalid pattern")?;
        if text.trim().is_empty() || !pattern.replace_all(text, "").trim().is_empty() {
            return Err("not a PostgreSQL URL or a list of key=value".into());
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
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut own = Own::default();
        let mut config: Config = own.filter(text)?.parse().map_err(|e| causes(&e))?;
        if config.get_hosts().is_empty() && config.get_hostaddrs().is_empty() {
            config.host(DEFAULT_SOCKET_DIRECTORY);
        }
        let is_bad =
            |host: &Host| matches!(host, Host::Tcp(name) if !crate::address::is_host(name));
        if config.get_hosts().iter().any(is_bad) {
            return Err("invalid host; write @ in a user or password as %40".into());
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
                return Err(format!("sslmode must be {modes}"));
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

    fn connector(&self) -> Result<MakeRustlsConnect, String> {
        let mut config = self.tls.load()?;
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(MakeRustlsConnect::new(config))
    }

    /// Connects and logs in. The caller sets the timeout and spawns the driver.
    ///
    /// # Errors
    /// If every way that `sslmode` allows fails.
    pub async fn connect(mut self) -> Result<(Client, Driver), ConnectError> {
        let mut first: Option<tokio_postgres::Error> = None;
        for mode in self.attempts {
            let connector = self.connector().map_err(ConnectError::Settings)?;
            let error = match Box::pin(self.config.ssl_mode(*mode).connect(connector)).await {
                Ok((client, connection)) => return Ok((client, Box::pin(connection))),
                Err(error) => error,
            };
            if !depends_on_encryption(&error, *mode) {
                return Err(classify(error));
            }
            // A server's own refusal says more than a failed handshake.
            first = first.filter(|e| e.as_db_error().is_some()).or(Some(error));
        }
        Err(first.map_or_else(
            || ConnectError::Settings("no way to connect".into()),
            classify,
        ))
    }

    /// Returns why the server does not respond to a request for TLS, which precedes any login.
    pub async fn ping(mut self) -> Option<tokio_postgres::Error> {
        let connect = Box::pin(self.config.ssl_mode(SslMode::Require).connect(NoTls));
        connect
            .await
            .err()
            .filter(|e| !e.to_string().contains("TLS"))
    }
}

/// Returns whether the other way to connect can succeed where this one failed.
fn depends_on_encryption(error: &tokio_postgres::Error, mode: SslMode) -> bool {
    let Some(refusal) = error.as_db_error() else {
        return error.to_string().contains("TLS");
    };
    // pg_hba.conf's refusal ends with "SSL encryption" or "SSL on". PgBouncer says "SSL required".
    let says = |words: &[&str]| words.iter().any(|word| refusal.message().contains(word));
    match mode {
        SslMode::Disable => refusal.code().code() == "28000" && says(&["pg_hba"]) || says(&["SSL"]),
        _ => says(&["SSL", "certificate"]) && !says(&["SSL off"]),
    }
}

fn classify(error: tokio_postgres::Error) -> ConnectError {
    let text = causes(&error);
    let is_cut_off = ["reset", "eof", "Broken pipe", "timed out"]
        .iter()
        .any(|w| text.contains(w));
    match error.as_db_error() {
        None if text.contains("TLS") && !is_cut_off => ConnectError::Settings(format!(
            "{text}; check sslmode, sslrootcert and the host name"
        )),
        None if text.contains("allow writes") || text.contains("not read only") => {
            ConnectError::Settings(format!("{text}; check target_session_attrs"))
        }
        _ => ConnectError::Server(error),
    }
}

fn causes(error: &tokio_postgres::Error) -> String {
    match std::error::Error::source(error) {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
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
            let error = text.parse::<Address>().unwrap_err();
            assert!(
                error.contains(expected) && !error.contains("s3cret"),
                "{error}"
            );
        }
    }
}
