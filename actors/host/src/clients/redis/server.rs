//! The address of a Redis or Valkey server, in the forms that `redis-cli` accepts.

use super::{Connection, Stream};
use crate::ReadError::{self, Malformed};
use crate::address;
use crate::clients::option;
use crate::tls::{self, Verify};
use hale_model::products::REDIS_PORT;
use percent_encoding::percent_decode_str;
use rustls::pki_types::ServerName;
use std::io::{self, ErrorKind};
use std::str::FromStr;
use std::sync::Arc;
use url::Url;

/// How to reach a server.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Server {
    /// `host:port`, or the path of a socket.
    address: String,
    /// The ACL user.
    pub user: Option<String>,
    /// The settings for TLS, if it is used.
    pub tls: Option<tls::Settings>,
    password: Option<String>,
    /// The name of the secret that holds the password.
    pub(super) secret: Option<String>,
    database: Option<String>,
    /// What is wrong with the URL in `redis_connect`.
    problem: Option<String>,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.address)
    }
}

impl FromStr for Server {
    /// The problem, without any password.
    type Err = ReadError;

    fn from_str(text: &str) -> Result<Self, ReadError> {
        let has_scheme = text.contains("://") || text.starts_with("unix:/");
        match text {
            _ if has_scheme => Self::of_url(text),
            _ if text.starts_with('/') || address::split(text).is_some() => Ok(Self::at(text)),
            _ if address::is_host(text) => Ok(Self::at(&address::join(text, REDIS_PORT))),
            _ => Err(Malformed(
                "not a host and a port, an absolute path or a URL".into(),
            )),
        }
    }
}

impl Server {
    /// Returns a server that needs no login, by `host:port` or the path of its socket.
    pub fn at(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            ..Self::default()
        }
    }

    fn of_url(text: &str) -> Result<Self, ReadError> {
        let url = Url::parse(text).map_err(|e| Malformed(format!("invalid URL: {e}")))?;
        let decoded = |text| Some(percent_decode_str(text).decode_utf8_lossy().into_owned());
        let present = |text| decoded(text).filter(|text| !text.is_empty());
        let mut server = Self::default();
        match url.scheme() {
            "unix" | "redis+unix" | "valkey+unix" if url.host_str().is_none_or(str::is_empty) => {
                server.address =
                    present(url.path()).ok_or_else(|| Malformed("the URL has no path".into()))?;
            }
            scheme @ ("redis" | "rediss" | "valkey" | "valkeys") => {
                let host = url
                    .host_str()
                    .filter(|h| !h.is_empty())
                    .unwrap_or("127.0.0.1");
                server.address = address::join(host, url.port().unwrap_or(REDIS_PORT));
                server.database = present(url.path().trim_matches('/'));
                server.tls = ["rediss", "valkeys"]
                    .contains(&scheme)
                    .then(Default::default);
            }
            _ => {
                return Err(Malformed(
                    "the URL must start with redis://, rediss:// or unix:///".into(),
                ));
            }
        }
        (server.user, server.password) =
            (present(url.username()), url.password().and_then(decoded));
        for (key, value) in url.query_pairs() {
            let field = match &*key {
                "db" => &mut server.database,
                "user" | "username" => &mut server.user,
                "pass" | "password" => &mut server.password,
                _ => {
                    return Err(Malformed(format!(
                        "the URL's parameter `{key}` is not supported"
                    )));
                }
            };
            *field = Some(value.into_owned());
        }
        match server
            .database
            .as_ref()
            .is_none_or(|n| n.parse::<u16>().is_ok())
        {
            true => Ok(server),
            false => Err(Malformed("the URL's database must be a number".into())),
        }
    }

    /// Reads the options of `redis-cli`.
    pub(super) fn with_options(options: &[String]) -> Self {
        let value = |names: &[&str]| option(options, names).map(str::to_owned);
        let has = |flag: &str| options.iter().any(|o| o == flag);
        let host = option(options, &["-h"]).unwrap_or("127.0.0.1");
        let port = option(options, &["-p"]).and_then(|port| port.parse().ok());
        let address = || address::join(host, port.unwrap_or(REDIS_PORT));
        let base = match option(options, &["-u"]).map(Self::of_url) {
            Some(Ok(server)) => server,
            Some(Err(why)) => Self {
                problem: Some(format!("`-u` in `redis_connect`: {why}")),
                ..Self::default()
            },
            None => Self::at(&value(&["-s"]).unwrap_or_else(address)),
        };
        Self {
            user: value(&["--user"]).or(base.user),
            password: value(&["-a", "--pass"]).or(base.password),
            database: value(&["-n"]).or(base.database),
            tls: (has("--tls") || base.tls.is_some()).then(|| tls::Settings {
                verify: if has("--insecure") {
                    Verify::Nothing
                } else {
                    Verify::Issuer
                },
                ca_file: value(&["--cacert"]).map(Into::into),
                cert_file: value(&["--cert"]).map(Into::into),
                key_file: value(&["--key"]).map(Into::into),
            }),
            ..base
        }
    }

    /// Returns the options of `redis-cli` without the password, unless a host and a port suffice.
    pub fn special_options(&self) -> Option<Vec<String>> {
        let endpoint = address::split(&self.address);
        if endpoint.is_some() && self.user.is_none() && self.tls.is_none() {
            return None;
        }
        let mut options = Vec::new();
        let mut add = |name: &str, value: Option<String>| {
            options.extend(value.into_iter().flat_map(|value| [name.to_owned(), value]));
        };
        add("-s", endpoint.is_none().then(|| self.address.clone()));
        add(
            "-h",
            endpoint.map(|(host, _)| host.trim_matches(['[', ']']).to_owned()),
        );
        add("-p", endpoint.map(|(_, port)| port.to_string()));
        add("-n", self.database.clone());
        add("--user", self.user.clone());
        if let Some(tls) = &self.tls {
            let files = [
                ("--cacert", &tls.ca_file),
                ("--cert", &tls.cert_file),
                ("--key", &tls.key_file),
            ];
            for (name, file) in files {
                add(name, file.as_ref().map(|file| file.display().to_string()));
            }
            options.push("--tls".into());
            options.extend((tls.verify == Verify::Nothing).then(|| "--insecure".into()));
        }
        Some(options)
    }

    /// Returns `host:port`, or the path of the socket.
    pub fn address(&self) -> &str {
        &self.address
    }

    pub(super) fn has_password(&self) -> bool {
        self.password.is_some()
    }

    /// Connects and logs in, with `password` if the address has none. The caller sets the timeout.
    ///
    /// # Errors
    /// `InvalidInput` if the settings cannot be used, and `InvalidData` if TLS fails. Otherwise the
    /// connection's error or the server's reply.
    pub async fn connect(&self, password: Option<String>) -> io::Result<Connection> {
        let mut connection = Connection::over(Box::pin(self.open()).await?);
        // A user with `nopass` must still send one.
        let any = self.user.as_ref().map(|_| String::new());
        if let Some(password) = self.password.clone().or(password).or(any) {
            connection.log_in(self.user.as_deref(), &password).await?;
        }
        if let Some(database) = self.database.as_deref().filter(|n| *n != "0") {
            connection.send(&["SELECT", database]).await?;
        }
        Ok(connection)
    }

    async fn open(&self) -> io::Result<Box<dyn Stream>> {
        let invalid = |why: String| io::Error::new(ErrorKind::InvalidInput, why);
        if let Some(problem) = &self.problem {
            return Err(invalid(problem.clone()));
        }
        if self.address.starts_with('/') {
            return Ok(Box::new(crate::path::connect(&self.address).await?));
        }
        let Some(tls) = &self.tls else {
            return Ok(Box::new(crate::tcp::connect(&self.address).await?));
        };
        let config = tls.load().map_err(|e| invalid(e.to_string()))?;
        let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
        let (host, _) = address::split(&self.address).unwrap_or_default();
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
        let name = name.map_err(|e| invalid(e.to_string()))?;
        let stream = crate::tcp::connect(&self.address).await?;
        let handshake = crate::linger::complete(Box::pin(connector.connect(name, stream)));
        Ok(Box::new(handshake.await?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_an_address_is_understood() {
        for (text, address) in [
            ("cache", "cache:6379"),
            ("[::1]:7", "[::1]:7"),
            ("/run/a b.sock", "/run/a b.sock"),
            ("unix:///run/a%20b.sock?db=1", "/run/a b.sock"),
            ("valkey://[::1]", "[::1]:6379"),
        ] {
            assert_eq!(text.parse::<Server>().unwrap().address, address);
        }
        for bad in [
            "run/a.sock",
            "http://a",
            "redis://:s3cret@a:x",
            "redis://a/b",
            "redis://a?x=1",
        ] {
            assert!(
                !bad.parse::<Server>()
                    .unwrap_err()
                    .to_string()
                    .contains("s3cret")
            );
        }
    }

    #[test]
    fn the_options_of_redis_cli_are_equivalent_without_the_password() {
        let server: Server = "rediss://ops:p%40ss@cache:7/2".parse().unwrap();
        assert_eq!(server.password.as_deref(), Some("p@ss"));
        let options = server.special_options().unwrap();
        assert_eq!(options.join(" "), "-h cache -p 7 -n 2 --user ops --tls");
        assert_eq!(
            Server::with_options(&options).special_options(),
            Some(options)
        );
    }
}
