//! Reads the certificates and keys of PEM files, in the forms that OpenSSL accepts (RFC 7468).

use hale_host::tls::x509;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

/// Returns the text without byte order marks, of which joined files have several, and with one
/// label for all certificates.
fn normalized(pem: &[u8]) -> String {
    String::from_utf8_lossy(pem)
        .replace('\u{feff}', "")
        .replace(" TRUSTED CERTIFICATE-", " CERTIFICATE-")
        .replace(" X509 CERTIFICATE-", " CERTIFICATE-")
}

/// Returns the first `limit` certificates.
pub(crate) fn certificates(pem: &[u8], limit: usize) -> Vec<CertificateDer<'static>> {
    let without_settings =
        |der: CertificateDer<'_>| Some(x509::without_trust_settings(&der)?.into());
    let text = normalized(pem);
    let sections = CertificateDer::pem_slice_iter(text.as_bytes()).map_while(Result::ok);
    sections.filter_map(without_settings).take(limit).collect()
}

/// Returns the first private key.
pub(super) fn private_key(pem: &[u8]) -> Option<PrivateKeyDer<'static>> {
    PrivateKeyDer::from_pem_slice(normalized(pem).as_bytes()).ok()
}
