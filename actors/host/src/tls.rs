//! TLS for database clients and health checks, which accepts the certificates that `psql` and `redis-cli` accept.

pub mod unverified;
pub mod x509;

use crate::ReadError;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use x509::X509;

static SYSTEM_ROOTS: LazyLock<Vec<CertificateDer<'static>>> =
    LazyLock::new(|| rustls_native_certs::load_native_certs().certs);

/// How much of the server's certificate is checked.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Verify {
    /// Nothing. The connection is only encrypted.
    Nothing,
    /// Its issuer. With the system's authorities also its name, because they sign for anyone.
    Issuer,
    /// Its issuer and its name.
    #[default]
    Full,
}

/// The TLS settings of a client.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// What is checked.
    pub verify: Verify,
    /// The trusted certificates, instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The client's certificate.
    pub cert_file: Option<PathBuf>,
    /// Its key, unless `cert_file` contains it.
    pub key_file: Option<PathBuf>,
}

impl Settings {
    /// Reads the files. Each connection does so, and finds a renewed certificate.
    ///
    /// # Errors
    /// If a file cannot be read or does not have what it should.
    pub fn load(&self) -> Result<ClientConfig, ReadError> {
        let provider = default_provider();
        let (verify, roots) = match (self.verify, &self.ca_file) {
            (Verify::Nothing, _) => (Verify::Nothing, Vec::new()),
            (verify, Some(file)) => (verify, certificates(file)?),
            (_, None) => (Verify::Full, SYSTEM_ROOTS.clone()),
        };
        let verifier = Verifier {
            verify,
            roots,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(Arc::new(provider));
        let builder = builder.with_safe_default_protocol_versions();
        let builder = builder
            .map_err(|e| ReadError::Unreadable(e.to_string()))?
            .dangerous();
        let builder = builder.with_custom_certificate_verifier(Arc::new(verifier));
        let Some(cert_file) = &self.cert_file else {
            return Ok(builder.with_no_client_auth());
        };
        let key_file = self.key_file.as_ref().unwrap_or(cert_file);
        let key = open_pem(key_file).and_then(PrivateKeyDer::from_pem_reader);
        let key = key.map_err(|e| pem_error("a key", key_file, &e))?;
        let key = provider_key(key, key_file)?;
        // `with_client_auth_cert` refuses a certificate of version 1, which the server may accept.
        let own = rustls::sign::CertifiedKey::new(certificates(cert_file)?, key);
        let own = rustls::sign::SingleCertAndKey::from(own);
        Ok(builder.with_client_cert_resolver(Arc::new(own)))
    }
}

/// Performs the handshake with the server of this name.
pub async fn connect(
    config: ClientConfig,
    stream: TcpStream,
    name: &str,
) -> io::Result<Box<TlsStream<TcpStream>>> {
    let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
    stream.set_nodelay(true)?;
    let handshake = TlsConnector::from(Arc::new(config)).connect(name, stream);
    Box::pin(handshake).await.map(Box::new)
}

/// Returns whether a server's certificate has expired, or an intermediate one that clients need.
pub fn has_expired(presented: &[CertificateDer<'_>]) -> bool {
    let now = UnixTime::now();
    let at = hale_model::Timestamp::from_secs(now.as_secs().cast_signed());
    let is_over = |der: &CertificateDer<'_>| X509::parse(der).is_some_and(|c| at > c.not_after);
    let Some((leaf, chain)) = presented.split_first() else {
        return false;
    };
    let needs_expired = |leaf: X509| {
        use CertificateError::{Expired, ExpiredContext};
        let result = system_verifier().check_issuer(&leaf, chain, now);
        matches!(
            result,
            Err(Error::InvalidCertificate(Expired | ExpiredContext { .. }))
        )
    };
    is_over(leaf) || chain.iter().any(is_over) && X509::parse(leaf).is_some_and(needs_expired)
}

/// Returns whether a server's certificates lead to one of the system's authorities.
pub fn is_trusted(presented: &[CertificateDer<'_>]) -> bool {
    let verify = || {
        let (leaf, chain) = presented.split_first()?;
        let result = system_verifier().check_issuer(&X509::parse(leaf)?, chain, UnixTime::now());
        result.ok()
    };
    verify().is_some()
}

/// Returns whether a certificate is a root.
pub fn is_self_signed(certificate: &X509) -> bool {
    let algorithms = default_provider().signature_verification_algorithms;
    certificate.is_signed_by(certificate, algorithms.all)
}

fn system_verifier() -> Verifier {
    Verifier {
        verify: Verify::Issuer,
        roots: SYSTEM_ROOTS.clone(),
        algorithms: default_provider().signature_verification_algorithms,
    }
}

fn open_pem(file: &Path) -> Result<std::fs::File, pem::Error> {
    crate::path::open(file).map_err(pem::Error::Io)
}

fn provider_key(
    key: PrivateKeyDer<'static>,
    file: &Path,
) -> Result<Arc<dyn rustls::sign::SigningKey>, ReadError> {
    let key = default_provider().key_provider.load_private_key(key);
    key.map_err(|e| ReadError::Malformed(format!("cannot use the key in {}: {e}", file.display())))
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, ReadError> {
    let all = open_pem(file)
        .map(CertificateDer::pem_reader_iter)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let all = all.map_err(|e| pem_error("a certificate", file, &e))?;
    let none = || ReadError::Malformed(format!("{} has no PEM certificate", file.display()));
    (!all.is_empty()).then_some(all).ok_or_else(none)
}

fn pem_error(object: &str, file: &Path, error: &pem::Error) -> ReadError {
    let message = format!("cannot read {object} from {}: {error}", file.display());
    match error {
        pem::Error::Io(error) => ReadError::classify(error, message),
        _ => ReadError::Malformed(message),
    }
}

#[derive(Debug)]
struct Verifier {
    verify: Verify,
    roots: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    /// Checks the issuer. The usual `openssl` commands create 2 kinds of certificates that the Web PKI
    /// forbids: one that is its own authority, and one of version 1.
    fn check_issuer(
        &self,
        leaf: &X509,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let der = CertificateDer::from(&leaf.der[..]);
        let is_pinned = self.roots.contains(&der);
        if !is_pinned && !leaf.is_version_1 {
            let mut roots = rustls::RootCertStore::empty();
            roots.add_parsable_certificates(self.roots.iter().cloned());
            let (leaf, all) = (ParsedCertificate::try_from(&der)?, self.algorithms.all);
            return verify_server_cert_signed_by_trust_anchor(&leaf, &roots, chain, now, all);
        }
        let mut roots = self.roots.iter().filter_map(|root| X509::parse(root));
        let now = hale_model::Timestamp::from_secs(now.as_secs().cast_signed());
        match is_pinned || roots.any(|root| leaf.is_signed_by(&root, self.algorithms.all)) {
            false => Err(CertificateError::UnknownIssuer.into()),
            true if now < leaf.not_before => Err(CertificateError::NotValidYet.into()),
            true if now > leaf.not_after => Err(CertificateError::Expired.into()),
            true => Ok(()),
        }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.verify != Verify::Nothing {
            let leaf = X509::parse(leaf).ok_or(CertificateError::BadEncoding)?;
            self.check_issuer(&leaf, chain, now)?;
            if self.verify == Verify::Full && !leaf.covers(&name.to_str().to_ascii_lowercase()) {
                let error = CertificateError::NotValidForNameContext {
                    expected: name.to_owned(),
                    presented: leaf.names,
                };
                return Err(error.into());
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, leaf, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = X509::parse(leaf)
            .ok_or(CertificateError::BadEncoding)?
            .public_key
            .into();
        crypto::verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
