//! The TLS handshake. It accepts any certificate, because rejecting one is an error in the server's
//! log, and describes the chain afterwards.

use super::Exchange;
use crate::health::answers::answer::Chain;
use crate::health::response::Stream;
use crate::health::{Failure, FailureKind};
use hale_host::tls::x509::X509;
use hale_host::tls::{self, unverified};
use hale_model::Digest;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::sign::CertifiedKey;
use rustls::{AlertDescription, Error, SignatureScheme};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio_rustls::TlsConnector;

/// Has no certificate, and records whether the server has asked for one.
#[derive(Debug, Default)]
struct NoCertificate(AtomicBool);

impl ResolvesClientCert for NoCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.0.store(true, Ordering::Relaxed);
        None
    }

    fn has_certs(&self) -> bool {
        false
    }
}

/// Performs the handshake. Returns `None` if the server has ended it for lack of a client certificate.
pub(super) async fn handshake(
    stream: Box<dyn Stream>,
    exchange: &Exchange,
) -> Result<Option<(Box<dyn Stream>, Chain)>, Failure> {
    let name = exchange.question.name.as_str();
    let server = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
    let certificate = Arc::new(NoCertificate::default());
    let mut config = unverified::config()?;
    config.client_auth_cert_resolver = Arc::<NoCertificate>::clone(&certificate);
    let connector = TlsConnector::from(Arc::new(config));

    // A server of TLS 1.2 refuses within the handshake, and not with an alert of its own (RFC 5246
    // section 7.4.6).
    let stream = Box::pin(connector.connect(server, stream)).await;
    if stream.is_err() && certificate.0.load(Ordering::Relaxed) {
        return Ok(None);
    }
    let stream = stream.map_err(|error| match cause(&error) {
        // rustls calls such a message corrupt, which a guard would take for damaged data.
        Some(Error::InvalidMessage(_)) => failure("it does not answer in TLS"),
        Some(cause) => failure(&cause.to_string()),
        // A container's port also does this until its server listens.
        None => Failure {
            kind: FailureKind::Reset,
            ..failure("it closes the connection")
        },
    })?;

    let presented = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let usual = exchange
        .usual
        .as_ref()
        .and_then(|usual| usual.chain.as_ref());
    let chain = describe(presented, name, usual);
    Ok(Some((Box::new(stream), chain)))
}

pub(super) fn failure(why: &str) -> Failure {
    let message = format!("the TLS handshake fails before it presents a certificate: {why}");
    Failure::new(FailureKind::Handshake, message)
}

/// Returns whether a server of TLS 1.3 has ended a connection because the client has no certificate.
pub(super) fn demands_certificate(error: &io::Error) -> bool {
    use AlertDescription::{BadCertificate, CertificateRequired};
    matches!(
        cause(error),
        Some(Error::AlertReceived(BadCertificate | CertificateRequired))
    )
}

fn cause(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

fn describe(presented: &[CertificateDer<'_>], name: &str, usual: Option<&Chain>) -> Chain {
    let digest = |bytes: &[u8]| Digest::of(bytes).short().to_string();
    let all = Vec::from_iter(presented.iter().flat_map(|der| der.iter().copied()));
    let id = digest(&all);
    let is_expired = tls::has_expired(presented);

    // Verifying a chain costs far more than the handshake.
    if let Some(same) = usual.filter(|usual| usual.id == id) {
        return Chain {
            is_expired,
            ..same.clone()
        };
    }

    let mut parsed = presented.iter().filter_map(|der| X509::parse(der));
    let leaf = parsed.next();
    Chain {
        id,
        is_expired,
        is_trusted: tls::is_trusted(presented),
        issuer: digest(leaf.as_ref().map_or(&[][..], |leaf| leaf.issuer.as_slice())),
        has_intermediate: parsed.any(|other| !tls::is_self_signed(&other)),
        covers_name: leaf.is_some_and(|leaf| leaf.covers(name)),
    }
}
