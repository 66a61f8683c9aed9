//! Node certificates and their verification. A certificate is self-signed with the node's Ed25519
//! key and accepted for that key alone; its dates, names and issuer are ignored.

use crate::config::{Config, Lane, Trust};
use crate::counters::{Counters, count};
use crate::error::TransportError;
use hale_model::{Keypair, NodeId, Signature};
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme, version::TLS13,
};
use std::sync::Arc;

/// The PKCS #8 prefix of a 32-byte Ed25519 private key (RFC 8410 section 7).
const PKCS8_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];
/// The certificate prefix of a 32-byte Ed25519 public key (RFC 8410 section 4).
const SPKI_PREFIX: [u8; 12] = [
    0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00,
];

/// The server name for dialing a node whose key is not known yet.
pub(crate) const UNKNOWN_NODE: &str = "anyone.hale";

/// Returns the server name for a node, which encodes the key that its certificate must have.
pub(crate) fn name_of(node: &NodeId) -> String {
    // A label of a DNS name has at most 63 characters.
    let key = node.to_string();
    let (a, b) = key.split_at(32);
    format!("{a}.{b}.hale")
}

/// Extracts the public key from a certificate.
pub(crate) fn node_of(certificate: &CertificateDer<'_>) -> Result<NodeId, Error> {
    let key = ParsedCertificate::try_from(certificate)?.subject_public_key_info();
    key.strip_prefix(&SPKI_PREFIX)
        .and_then(|k| <[u8; 32]>::try_from(k).ok())
        .map(NodeId::from_bytes)
        .ok_or(Error::InvalidCertificate(CertificateError::BadEncoding))
}

/// A node's certificate with its key.
pub(crate) struct Identity {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl Identity {
    pub(crate) fn new(keypair: &Keypair) -> Result<Self, TransportError> {
        let key = PrivatePkcs8KeyDer::from([&PKCS8_PREFIX[..], &keypair.seed()].concat());
        let signer = rcgen::KeyPair::from_pkcs8_der_and_sign_algo(&key, &rcgen::PKCS_ED25519)
            .map_err(identity_error)?;
        let params =
            rcgen::CertificateParams::new(vec!["node.hale".to_owned()]).map_err(identity_error)?;
        let certificate = params.self_signed(&signer).map_err(identity_error)?;
        let (chain, key) = (vec![certificate.der().clone()], PrivateKeyDer::Pkcs8(key));
        Ok(Self { chain, key })
    }

    /// Builds the TLS configuration that accepts connections on every lane.
    pub(crate) fn server(
        &self,
        config: &Config,
        counters: &Arc<Counters>,
    ) -> Result<ServerConfig, TransportError> {
        let verifier = Arc::new(ClientVerifier {
            trust: config.trust.clone(),
            counters: counters.clone(),
        });
        let mut tls = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(identity_error)?
            .with_client_cert_verifier(verifier)
            .with_single_cert(self.chain.clone(), self.key.clone_key())
            .map_err(identity_error)?;
        tls.alpn_protocols = Lane::ALL.map(|l| l.alpn(config.cluster)).into();
        // A resumed session presents no certificate, so an old ticket would readmit a node that was
        // removed from the roster.
        tls.send_tls13_tickets = 0;
        Ok(tls)
    }

    /// Builds the TLS configuration for dialing on one lane.
    pub(crate) fn client(
        &self,
        lane: Lane,
        config: &Config,
        counters: &Arc<Counters>,
    ) -> Result<ClientConfig, TransportError> {
        let verifier = Arc::new(ServerVerifier {
            trust: config.trust.clone(),
            lane,
            counters: counters.clone(),
        });
        let mut tls = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(identity_error)?
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_client_auth_cert(self.chain.clone(), self.key.clone_key())
            .map_err(identity_error)?;
        tls.alpn_protocols = vec![lane.alpn(config.cluster)];
        tls.resumption = Resumption::disabled();
        // Only the local verifier needs the name.
        tls.enable_sni = false;
        Ok(tls)
    }
}

pub(crate) fn identity_error(e: impl std::error::Error) -> TransportError {
    TransportError::Identity(e.to_string())
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn unknown_key(counters: &Counters) -> Error {
    count(&counters.refused_keys);
    Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure)
}

/// Verifies that the peer holds its certificate's key, with the code that verifies all of Hale's
/// other signatures.
fn verify_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let bad = || Error::InvalidCertificate(CertificateError::BadSignature);
    if signed.scheme != SignatureScheme::ED25519 {
        return Err(bad());
    }
    let signature = <[u8; 64]>::try_from(signed.signature()).map_err(|_| bad())?;
    node_of(certificate)?
        .verify(message, &Signature::from_bytes(signature))
        .map(|()| HandshakeSignatureValid::assertion())
        .map_err(|_| bad())
}

/// Accepts clients on the roster, and any client while a join token is valid. The lane is unknown
/// until the handshake ends, so the endpoint then rejects unknown keys outside [`Lane::Join`].
struct ClientVerifier {
    trust: Trust,
    counters: Arc<Counters>,
}

impl std::fmt::Debug for ClientVerifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ClientVerifier")
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let node = node_of(certificate)?;
        if (self.trust.roster)(&node) || (self.trust.joins)() {
            Ok(ClientCertVerified::assertion())
        } else {
            Err(unknown_key(&self.counters))
        }
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::InvalidCertificate(CertificateError::BadSignature))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }
}

/// Accepts a server whose key matches the dialed name and is on the roster. [`Lane::Join`] accepts
/// any key, because a token proof bound to the connection follows the handshake.
struct ServerVerifier {
    trust: Trust,
    lane: Lane,
    counters: Arc<Counters>,
}

impl std::fmt::Debug for ServerVerifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ServerVerifier({})", self.lane)
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let node = node_of(certificate)?;
        let is_expected = name.to_str() == name_of(&node) && (self.trust.roster)(&node);
        if is_expected || self.lane == Lane::Join {
            Ok(ServerCertVerified::assertion())
        } else {
            Err(unknown_key(&self.counters))
        }
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::InvalidCertificate(CertificateError::BadSignature))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_contains_the_node_key() {
        let key = Keypair::from_seed(&[3; 32]);
        let identity = Identity::new(&key).unwrap();
        assert_eq!(node_of(&identity.chain[0]).unwrap(), key.node_id());
    }

    #[test]
    fn malformed_certificates_are_rejected() {
        let mut der = Identity::new(&Keypair::from_seed(&[3; 32])).unwrap().chain[0].to_vec();
        assert!(node_of(&CertificateDer::from(vec![])).is_err());
        der.truncate(90);
        assert!(node_of(&CertificateDer::from(der)).is_err());
    }

    #[test]
    fn the_name_of_a_node_is_a_dns_name() {
        let name = name_of(&Keypair::from_seed(&[3; 32]).node_id());
        assert!(ServerName::try_from(name.as_str()).is_ok());
        assert!(ServerName::try_from(UNKNOWN_NODE).is_ok());
    }
}
