//! Reads the fields of an X.509 certificate that Hale checks itself (RFC 5280 section 4.1).

use hale_model::Timestamp;
use rustls::pki_types::SignatureVerificationAlgorithm;
use std::net::IpAddr;
use x509_cert::der::asn1::{AnyRef, BitStringRef};
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::{self, Decode, Encode};
use x509_cert::ext::pkix::{SubjectAltName, name::GeneralName};
use x509_cert::{Certificate, TbsCertificate, Version, time::Time};

/// A parsed certificate. Its signature has not been checked.
#[derive(Debug, Clone, PartialEq)]
pub struct X509 {
    /// The whole certificate, in DER.
    pub der: Vec<u8>,
    /// The encoded name of the issuer.
    pub issuer: Vec<u8>,
    /// The encoded `SubjectPublicKeyInfo`.
    pub public_key: Vec<u8>,
    /// The start of its validity.
    pub not_before: Timestamp,
    /// The end of its validity.
    pub not_after: Timestamp,
    /// The alternative names, or else the common name.
    pub names: Vec<String>,
    /// Whether it has version 1, and so no extensions.
    pub(crate) is_version_1: bool,
}

/// Returns a certificate without the settings that OpenSSL appends to a trusted one.
pub fn without_trust_settings(der: &[u8]) -> Option<Vec<u8>> {
    let first = AnyRef::decode(&mut der::SliceReader::new(der).ok()?).ok()?;
    first.to_der().ok()
}

impl X509 {
    /// Parses a certificate in DER.
    pub fn parse(der: &[u8]) -> Option<Self> {
        let body = Certificate::from_der(der).ok()?.tbs_certificate;
        let time = |at: Time| Timestamp::from_secs(at.to_unix_duration().as_secs().cast_signed());
        Some(Self {
            der: der.to_vec(),
            issuer: body.issuer.to_der().ok()?,
            public_key: body.subject_public_key_info.to_der().ok()?,
            not_before: time(body.validity.not_before),
            not_after: time(body.validity.not_after),
            // Without a name it passes no check of the host name, but still serves for encryption.
            names: names(&body).unwrap_or_default(),
            is_version_1: body.version == Version::V1,
        })
    }

    /// Returns whether the key of `issuer` signed it.
    pub(crate) fn is_signed_by(
        &self,
        issuer: &Self,
        algorithms: &[&dyn SignatureVerificationAlgorithm],
    ) -> bool {
        let verify = || {
            // The signature covers the original bytes, which a parsed body may not reproduce.
            let [body, algorithm, signature] = <[AnyRef<'_>; 3]>::from_der(&self.der).ok()?;
            let [key_algorithm, key] = <[AnyRef<'_>; 2]>::from_der(&issuer.public_key).ok()?;
            let key = BitStringRef::try_from(key).ok()?.as_bytes()?;
            let signature = BitStringRef::try_from(signature).ok()?.as_bytes()?;
            let body = body.to_der().ok()?;
            let verifies = |a: &&dyn SignatureVerificationAlgorithm| {
                a.signature_alg_id().as_ref() == algorithm.value()
                    && a.public_key_alg_id().as_ref() == key_algorithm.value()
                    && a.verify_signature(key, &body, signature).is_ok()
            };
            Some(algorithms.iter().any(verifies))
        };
        verify() == Some(true)
    }

    /// Returns whether it is valid for a name, directly or by a wildcard.
    pub fn covers(&self, name: &str) -> bool {
        let wildcard = name
            .split_once('.')
            .map(|(_, domain)| format!("*.{domain}"));
        self.names
            .iter()
            .any(|own| own == name || Some(own) == wildcard.as_ref())
    }
}

fn names(body: &TbsCertificate) -> der::Result<Vec<String>> {
    let alternatives = body.get::<SubjectAltName>()?;
    let alternatives = alternatives.iter().flat_map(|(_, names)| &names.0);
    let mut names: Vec<String> = alternatives.filter_map(host_name).collect();
    if names.is_empty() {
        let attributes = body.subject.0.iter().flat_map(|set| set.0.iter());
        let common = attributes.filter(|attribute| attribute.oid == COMMON_NAME);
        names.extend(common.map(|attribute| text(attribute.value.value())));
    }
    Ok(names)
}

fn host_name(name: &GeneralName) -> Option<String> {
    match name {
        GeneralName::DnsName(name) => Some(text(name.as_bytes())),
        GeneralName::IpAddress(octets) => {
            let v4 = <[u8; 4]>::try_from(octets.as_bytes()).map(IpAddr::from);
            let address = v4.or(<[u8; 16]>::try_from(octets.as_bytes()).map(IpAddr::from));
            address.ok().map(|address| address.to_string())
        }
        _ => None,
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes)
        .to_ascii_lowercase()
        .chars()
        .take(253)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::pki_types::{CertificateDer, pem::PemObject};

    fn der(pem: &str) -> Vec<u8> {
        CertificateDer::from_pem_slice(pem.as_bytes())
            .unwrap()
            .to_vec()
    }

    #[test]
    fn names_signatures_and_both_forms_of_time_are_read() {
        let old = X509::parse(&der(include_str!("samples/old.pem"))).unwrap();
        let new = X509::parse(&der(include_str!("samples/new.pem"))).unwrap();
        let days = |c: &X509| c.not_after.since(c.not_before).as_secs() / 86_400;
        assert_eq!((days(&old), days(&new)), (1, 36_500));
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let algorithms = provider.signature_verification_algorithms.all;
        assert!(old.is_signed_by(&old, algorithms) && !old.is_signed_by(&new, algorithms));
        assert_eq!(old.names, ["shop.example", "www.shop.example"]);
        assert!(new.covers("www.shop.example") && new.covers("127.0.0.1"));
        assert!(!new.covers("shop.example") && !new.covers("a.b.shop.example"));
    }

    #[test]
    fn damaged_certificates_cause_no_panic() {
        let der = der(include_str!("samples/old.pem"));
        for at in 0..der.len() {
            assert_eq!(X509::parse(&der[..at]), None);
            let mut damaged = der.clone();
            damaged[at] ^= 0x83;
            X509::parse(&damaged);
        }
    }
}
