//! `facts.certificate`: the TLS certificate that a server presents, compared with the one on disk.

mod handshake;
pub(crate) mod pem;

use super::{Facts, Read, process};
use futures_util::future::join_all;
use hale_host::files::{self, Scan};
use hale_host::tls::x509::X509;
use hale_host::{ReadError, Target, blocking, tool};
use hale_model::Timestamp;
use rustls::crypto::aws_lc_rs::{default_provider, sign};
use rustls::pki_types::{CertificateDer, UnixTime};
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::Duration;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_PEM_BYTES: usize = 64 << 10;
const MAX_ADDRESSES: usize = 8;
const MAX_NAMES: usize = 20;
/// The most files that are read in one directory tree.
const MAX_CANDIDATES: usize = 1000;
/// The host's trusted authorities on Debian and on Red Hat.
const TRUST_STORES: [&str; 2] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
];

/// The certificate that the service presents at its `tls_address`, or else at its HTTPS
/// `health_url` or on its listening ports, for the name `tls_name`. Absent if no handshake
/// succeeds. `starttls` may be `postgres`, `mysql`, `smtp`, `imap` or `ldap`; the standard ports
/// need none.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Certificate {
    /// The address that presented it. Of several, the one whose certificate expires first.
    pub address: String,
    /// Its first 20 names.
    pub names: Vec<String>,
    /// The whole days until it expires; negative once it has.
    pub days_left: i64,
    /// The service's `certificate` file. Without that setting, the longest-lived certificate for
    /// the same names in the target's `certificate_places`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_disk: Option<OnDisk>,
}

/// A certificate file.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OnDisk {
    /// Its path.
    pub path: String,
    /// Whether it is the certificate that the service presents.
    pub is_served: bool,
    /// The whole days until it expires; negative if it has, or is not valid yet.
    pub days_left: i64,
    /// Up to 20 names of the presented certificate that it does not cover.
    pub missing_names: Vec<String>,
    /// Whether it has the same issuer as the presented one, or one that this host trusts.
    pub is_trusted: bool,
    /// Whether its private key is in the same directory or `/etc/ssl/private`. `mismatched` means
    /// that only the key of the presented certificate is there.
    pub key: Key,
}

/// Whether a certificate's private key was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Key {
    /// It was found.
    Matches,
    /// Only the previous key was found.
    Mismatched,
    /// Neither was found.
    Unknown,
}

pub(super) async fn read(facts: &Facts) -> Read<Certificate> {
    let target = facts.target().clone();
    let url = target
        .text("health_url")
        .and_then(|url| reqwest::Url::parse(url).ok());
    let url = url.filter(|url| url.scheme() == "https");
    let check = url
        .as_ref()
        .and_then(|url| facts.resources.clients.http_check(&target, url.as_str()));
    let access = hale_host::http::access(check).await.ok().flatten();
    let name = target
        .text("tls_name")
        .or(access.as_ref().map(|access| access.server_name.as_str()))
        .or(url.as_ref().and_then(|url| url.domain()));
    let of_url = |url: &reqwest::Url| {
        Some(format!(
            "{}:{}",
            url.host_str()?,
            url.port_or_known_default()?
        ))
    };
    let configured = target.text("tls_address").map(str::to_owned);
    let addresses = match configured.or(url.as_ref().and_then(of_url)) {
        Some(address) => vec![address],
        None => listening_addresses(facts).await?,
    };
    let fetches = addresses.iter().map(|address| async {
        let starttls = starttls(&target, address);
        let is_checked = url.as_ref().and_then(of_url).as_ref() == Some(address);
        let client = access
            .as_ref()
            .filter(|_| is_checked)
            .and_then(|a| a.tls.as_ref());
        let fetch = handshake::fetch(address, name.unwrap_or("localhost"), starttls, client);
        let der = tokio::time::timeout(HANDSHAKE_TIMEOUT, fetch).await;
        der.map(|der| Some((address.clone(), X509::parse(&der?)?)))
    });
    let results = join_all(fetches).await;
    if results.iter().all(Result::is_err) {
        let message = format!("the TLS handshake with {} timed out", addresses.join(", "));
        return Err(ReadError::TimedOut(message));
    }
    let served = results.into_iter().flatten().flatten();
    let Some((address, served)) = served.min_by_key(|(_, served)| served.not_after) else {
        return Ok(None);
    };
    blocking(move || {
        Some(Certificate {
            address,
            names: served.names.iter().take(MAX_NAMES).cloned().collect(),
            days_left: days_until(served.not_after),
            on_disk: find(&target, &served).map(|file| file.compare(&served)),
        })
    })
    .await
}

/// Returns the certificates that the service presents for a name, on any of its addresses.
pub(super) async fn presented(facts: &Facts, name: &str) -> Result<Vec<X509>, ReadError> {
    let addresses = listening_addresses(facts).await?;
    let fetches = addresses.iter().map(|address| async {
        let fetch = handshake::fetch(address, name, starttls(facts.target(), address), None);
        X509::parse(
            &tokio::time::timeout(HANDSHAKE_TIMEOUT, fetch)
                .await
                .ok()??,
        )
    });
    Ok(join_all(fetches).await.into_iter().flatten().collect())
}

/// Compares a file with a presented certificate. This blocks.
pub(super) fn compare(path: &Path, served: &X509) -> Option<OnDisk> {
    Some(PemFile::read(path.to_str()?)?.compare(served))
}

async fn listening_addresses(facts: &Facts) -> Result<Vec<String>, ReadError> {
    let pids = process::pids(facts).await?.into_iter().collect();
    let sockets = tool::sockets().await?;
    let own = sockets
        .iter()
        .filter(|s| s.is_listening && s.port().is_some() && s.is_of(&pids));
    let local = |address: &str| {
        let address = address.replace("*:", "0.0.0.0:").replace("[::]:", "[::1]:");
        address.replace("0.0.0.0:", "127.0.0.1:")
    };
    let mut addresses: Vec<String> = own.map(|socket| local(&socket.local)).collect();
    if addresses.is_empty() {
        addresses.push("127.0.0.1:443".into());
    }
    addresses.truncate(MAX_ADDRESSES);
    Ok(addresses)
}

fn starttls<'a>(target: &'a Target, address: &str) -> &'a str {
    let port = address.rsplit(':').next().unwrap_or_default();
    let usual = match (target.text("software").unwrap_or_default(), port) {
        ("postgresql" | "postgres" | "pgbouncer", _) | (_, "5432") => "postgres",
        ("mysql" | "mariadb", _) | (_, "3306") => "mysql",
        (_, "25" | "587") => "smtp",
        (_, "143") => "imap",
        (_, "389") => "ldap",
        _ => "",
    };
    target.text("starttls").unwrap_or(usual)
}

/// Returns the public half of the private key in a PEM file.
pub(crate) fn public_key(pem: &[u8]) -> Option<Vec<u8>> {
    let key = sign::any_supported_type(&pem::private_key(pem)?).ok()?;
    Some(key.public_key()?.to_vec())
}

fn days_until(time: Timestamp) -> i64 {
    (time.as_millis() / 1000 - UnixTime::now().as_secs() as i64).div_euclid(86_400)
}

/// A PEM file with a certificate and its chain.
struct PemFile {
    path: String,
    leaf: X509,
    chain: Vec<CertificateDer<'static>>,
}

fn certificates(path: &str, max_bytes: usize) -> Vec<CertificateDer<'static>> {
    let pem = files::read_at(path, 0, max_bytes).unwrap_or_default();
    pem::certificates(&pem, usize::MAX)
}

fn find(target: &Target, served: &X509) -> Option<PemFile> {
    if let Some(path) = target
        .text("certificate")
        .filter(|path| path.starts_with('/'))
    {
        return PemFile::read(path);
    }
    let places = target.settings.get("certificate_places")?.as_array()?;
    let mut places = places.iter().filter_map(|place| place.as_str());
    places.find_map(|place| {
        let entries = Scan::of(Path::new(place), 4).entries.into_iter();
        let named = entries.filter(|e| {
            [".pem", ".crt", ".cer"]
                .iter()
                .any(|end| e.path.ends_with(end))
        });
        let files = named
            .take(MAX_CANDIDATES)
            .filter_map(|entry| PemFile::read(&entry.path));
        let same_site = files.filter(|file| served.names.iter().any(|name| file.leaf.covers(name)));
        let current = same_site.filter(|file| file.leaf.not_after >= served.not_after);
        current.max_by_key(|file| (file.leaf.not_after, file.chain.len()))
    })
}

impl PemFile {
    fn read(path: &str) -> Option<Self> {
        let mut certificates = certificates(path, MAX_PEM_BYTES).into_iter();
        Some(Self {
            path: path.to_owned(),
            leaf: X509::parse(&certificates.next()?)?,
            chain: certificates.collect(),
        })
    }

    fn compare(self, served: &X509) -> OnDisk {
        let missing = served.names.iter().filter(|name| !self.leaf.covers(name));
        let is_early = self.leaf.not_before.as_millis() / 1000 > UnixTime::now().as_secs() as i64;
        let keys = self.public_keys_nearby();
        OnDisk {
            is_served: self.leaf.der == served.der,
            days_left: if is_early {
                -1
            } else {
                days_until(self.leaf.not_after)
            },
            missing_names: missing.take(MAX_NAMES).cloned().collect(),
            is_trusted: self.leaf.issuer == served.issuer || self.is_trusted_by_host(),
            key: match [&self.leaf, served].map(|c| keys.contains(&c.public_key)) {
                [true, _] => Key::Matches,
                [false, true] => Key::Mismatched,
                [false, false] => Key::Unknown,
            },
            path: self.path,
        }
    }

    /// Returns the public halves of the private keys in the usual places.
    fn public_keys_nearby(&self) -> Vec<Vec<u8>> {
        let directories = [
            Path::new(&self.path).with_file_name(""),
            PathBuf::from("/etc/ssl/private"),
        ];
        let entries = directories
            .iter()
            .flat_map(|d| Scan::of(d, 1).entries.into_iter().take(MAX_CANDIDATES));
        let public =
            |entry: files::Entry| public_key(&files::read_at(&entry.path, 0, MAX_PEM_BYTES)?);
        entries.filter_map(public).collect()
    }

    fn is_trusted_by_host(&self) -> bool {
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(
            TRUST_STORES
                .iter()
                .flat_map(|store| certificates(store, 4 << 20)),
        );
        let der = CertificateDer::from(&self.leaf.der[..]);
        let algorithms = default_provider().signature_verification_algorithms.all;
        let verify = rustls::client::verify_server_cert_signed_by_trust_anchor;
        rustls::server::ParsedCertificate::try_from(&der).is_ok_and(|leaf| {
            verify(&leaf, &roots, &self.chain, UnixTime::now(), algorithms).is_ok()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::pki_types::{PrivateKeyDer, pem::PemObject};
    use serde_json::json;
    use std::sync::Arc;

    /// Writes a self-signed `site.pem` and its key.
    async fn issue(directory: &Path, days: u32, subject: &str, key: &str) {
        let directory = directory.display();
        let command = format!(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days {days} \
             -subj {subject} -out {directory}/site.pem -keyout {key}"
        );
        let argv: Vec<&str> = command.split(' ').collect();
        hale_host::Runner::isolated()
            .run(&argv)
            .await
            .unwrap()
            .checked()
            .unwrap();
    }

    /// Serves `site.pem` as it is now, and returns the address.
    async fn serve(directory: &Path) -> String {
        let chain = certificates(directory.join("site.pem").to_str().unwrap(), MAX_PEM_BYTES);
        let key = PrivateKeyDer::from_pem_file(directory.join("site.key")).unwrap();
        let config = rustls::ServerConfig::builder_with_provider(Arc::new(default_provider()));
        let config = config
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth();
        let acceptor =
            tokio_rustls::TlsAcceptor::from(Arc::new(config.with_single_cert(chain, key).unwrap()));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                drop(acceptor.accept(stream).await);
            }
        });
        address
    }

    #[tokio::test]
    async fn a_renewed_certificate_is_compared_with_the_one_that_is_served() {
        let root = tempfile::tempdir().unwrap();
        let (root, key) = (root.path(), format!("{}/site.key", root.path().display()));
        issue(root, 2, "/CN=shop.example", &key).await;
        let settings = json!({"tls_address": serve(root).await, "certificate_places": [root]});
        let on_disk = async || {
            let settings = settings.as_object().unwrap().clone();
            let facts = Facts::new(
                Target {
                    settings,
                    ..Target::default()
                },
                Arc::default(),
            );
            let file = read(&facts).await.unwrap().unwrap().on_disk?;
            Some((
                file.is_served,
                file.days_left > 80,
                file.is_trusted,
                file.key,
            ))
        };
        assert_eq!(on_disk().await, Some((true, false, true, Key::Matches)));
        issue(root, 90, "/CN=shop.example", "/dev/null").await;
        assert_eq!(on_disk().await, Some((false, true, true, Key::Mismatched)));
        issue(root, 90, "/O=Staging/CN=shop.example", &key).await;
        assert_eq!(on_disk().await, Some((false, true, false, Key::Matches)));
        issue(root, 90, "/CN=other.example", &key).await;
        assert_eq!(on_disk().await, None);
    }
}
