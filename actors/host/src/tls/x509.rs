//! Reads the fields of an X.509 certificate that Hale checks itself (RFC 5280 section 4.1).

use hale_model::Timestamp;
use rustls::pki_types::SignatureVerificationAlgorithm;
use std::net::IpAddr;

const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const SUBJECT_ALT_NAME: &[u8] = &[0x55, 29, 17];

/// A parsed certificate. Its signature has not been checked.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct X509 {
    pub(crate) der: Vec<u8>,
    /// The encoded name of the issuer.
    pub(crate) issuer: Vec<u8>,
    /// The encoded `SubjectPublicKeyInfo`.
    pub(crate) public_key: Vec<u8>,
    pub(crate) not_before: Timestamp,
    pub(crate) not_after: Timestamp,
    /// The alternative names, or else the common name.
    pub(crate) names: Vec<String>,
}

/// A DER value.
#[derive(Clone, Copy)]
struct Value<'a> {
    tag: u8,
    content: &'a [u8],
    encoded: &'a [u8],
}

/// Returns the values in `input`, up to the first that is malformed.
fn values(mut input: &[u8]) -> impl Iterator<Item = Value<'_>> {
    std::iter::from_fn(move || {
        let (start, length) = match *input.get(1)? {
            short @ 0..=0x7f => (2, usize::from(short)),
            long @ 0x81..=0x83 => {
                let start = 2 + usize::from(long & 0x7f);
                let bytes = input.get(2..start)?.iter();
                (start, bytes.fold(0, |n, byte| n << 8 | usize::from(*byte)))
            }
            _ => return None,
        };
        let (encoded, rest) = input.split_at_checked(start + length)?;
        input = rest;
        Some(Value {
            tag: *encoded.first()?,
            content: encoded.get(start..)?,
            encoded,
        })
    })
}

/// Returns the last element of a sequence whose first is the object identifier `id`.
fn with_id<'a>(sequence: Value<'a>, id: &[u8]) -> Option<&'a [u8]> {
    let mut parts = values(sequence.content);
    (parts.next()?.content == id).then_some(parts.last()?.content)
}

impl X509 {
    pub(crate) fn parse(der: &[u8]) -> Option<Self> {
        let body = values(values(der).next()?.content).next()?;
        // The version is optional. The serial number and the signature algorithm follow it.
        let mut fields = values(body.content).skip_while(|v| v.tag == 0xa0).skip(2);
        let (issuer, validity) = (fields.next()?, fields.next()?);
        let (subject, public_key) = (fields.next()?, fields.next()?);
        let extensions = fields.find(|field| field.tag == 0xa3);
        let mut names = extensions.and_then(alternative_names).unwrap_or_default();
        if names.is_empty() {
            let attributes = values(subject.content).flat_map(|set| values(set.content));
            names.extend(attributes.filter_map(|a| with_id(a, COMMON_NAME)).map(text));
        }
        let mut times = values(validity.content).map(time);
        Some(Self {
            der: der.to_vec(),
            issuer: issuer.encoded.to_vec(),
            public_key: public_key.encoded.to_vec(),
            not_before: times.next()??,
            not_after: times.next()??,
            names,
        })
    }

    /// Returns whether it has version 1, and so no extensions.
    pub(crate) fn is_version_1(&self) -> bool {
        let first = || values(values(values(&self.der).next()?.content).next()?.content).next();
        first().is_some_and(|field| field.tag != 0xa0)
    }

    /// Returns whether the key of `issuer` signed it.
    pub(crate) fn is_signed_by(
        &self,
        issuer: &Self,
        algorithms: &[&dyn SignatureVerificationAlgorithm],
    ) -> bool {
        let verify = || {
            let mut parts = values(values(&self.der).next()?.content);
            let (body, algorithm, signature) = (parts.next()?, parts.next()?, parts.next()?);
            let mut parts = values(values(&issuer.public_key).next()?.content);
            let (key_algorithm, key) = (parts.next()?, parts.next()?);
            // A bit string starts with the number of its unused bits.
            let key = key.content.strip_prefix(&[0])?;
            let signature = signature.content.strip_prefix(&[0])?;
            let verifies = |a: &&dyn SignatureVerificationAlgorithm| {
                a.signature_alg_id().as_ref() == algorithm.content
                    && a.public_key_alg_id().as_ref() == key_algorithm.content
                    && a.verify_signature(key, body.encoded, signature).is_ok()
            };
            Some(algorithms.iter().any(verifies))
        };
        verify() == Some(true)
    }

    /// Returns whether it is valid for a name, directly or by a wildcard.
    pub(crate) fn covers(&self, name: &str) -> bool {
        let wildcard = name
            .split_once('.')
            .map(|(_, domain)| format!("*.{domain}"));
        self.names
            .iter()
            .any(|own| own == name || Some(own) == wildcard.as_ref())
    }
}

fn alternative_names(extensions: Value<'_>) -> Option<Vec<String>> {
    let mut extensions = values(values(extensions.content).next()?.content);
    let list = extensions.find_map(|extension| with_id(extension, SUBJECT_ALT_NAME))?;
    let names = values(values(list).next()?.content).filter_map(|name| match name.tag {
        0x82 => Some(text(name.content)),
        0x87 => {
            let v4 = <[u8; 4]>::try_from(name.content).map(IpAddr::from);
            let address = v4.or(<[u8; 16]>::try_from(name.content).map(IpAddr::from));
            address.ok().map(|address| address.to_string())
        }
        _ => None,
    });
    Some(names.collect())
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes)
        .to_ascii_lowercase()
        .chars()
        .take(253)
        .collect()
}

/// Parses a `UTCTime`, which lacks the century, or a `GeneralizedTime`.
fn time(value: Value<'_>) -> Option<Timestamp> {
    let digits = std::str::from_utf8(value.content).ok()?;
    let century = match (value.tag, digits < "50") {
        (0x17, true) => "20",
        (0x17, false) => "19",
        _ => "",
    };
    let digits = format!("{century}{digits}");
    format!("{}T{}", digits.get(..8)?, digits.get(8..)?)
        .parse()
        .ok()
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
    fn names_and_both_forms_of_time_are_read() {
        let old = X509::parse(&der(include_str!("../facts/certificate/samples/old.pem"))).unwrap();
        let new = X509::parse(&der(include_str!("../facts/certificate/samples/new.pem"))).unwrap();
        let days = |c: &X509| c.not_after.since(c.not_before).as_secs() / 86_400;
        assert_eq!((days(&old), days(&new)), (1, 36_500));
        assert_eq!(old.names, ["shop.example", "www.shop.example"]);
        assert!(new.covers("www.shop.example") && new.covers("127.0.0.1"));
        assert!(!new.covers("shop.example") && !new.covers("a.b.shop.example"));
    }

    #[test]
    fn damaged_certificates_cause_no_panic() {
        let der = der(include_str!("../facts/certificate/samples/old.pem"));
        for at in 0..der.len() {
            assert_eq!(X509::parse(&der[..at]), None);
            let mut damaged = der.clone();
            damaged[at] ^= 0x83;
            X509::parse(&damaged);
        }
    }
}
