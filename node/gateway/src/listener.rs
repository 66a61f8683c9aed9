//! Disables ractor_cluster's TCP listener. All sessions use QUIC.
//!
//! `NodeServer` always opens a listener and fails if it cannot. It therefore gets an ephemeral
//! loopback port behind TLS without a certificate. No handshake can complete (RFC 8446 section
//! 4.4.2), so no input reaches an actor and there is no key to leak.

use crate::error::GatewayError;
use ractor_cluster::IncomingEncryptionMode;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// The listen address.
pub(crate) const ADDR: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

#[derive(Debug)]
struct NoCertificate;

impl ResolvesServerCert for NoCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        None
    }
}

/// Returns a TLS configuration that fails every handshake.
pub(crate) fn reject_all() -> Result<IncomingEncryptionMode, GatewayError> {
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(|e| GatewayError::Start(e.to_string()))?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(NoCertificate));
    Ok(IncomingEncryptionMode::Tls(Arc::new(config).into()))
}
