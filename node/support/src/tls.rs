//! The process-wide TLS crypto provider, and certificates to trust.

use std::io;
use std::path::Path;

/// Installs aws-lc-rs as the rustls provider. Later calls have no effect.
pub fn install_provider() {
    if rustls::crypto::aws_lc_rs::default_provider()
        .install_default()
        .is_err()
    {
        tracing::debug!("a crypto provider is already installed");
    }
}

/// Reads a PEM file with at least one certificate.
pub fn read_certificates(path: &Path) -> io::Result<Vec<reqwest::Certificate>> {
    let certificates = reqwest::Certificate::from_pem_bundle(&std::fs::read(path)?).ok();
    let certificates = certificates.filter(|all| !all.is_empty());
    certificates.ok_or_else(|| io::Error::other("it has no certificate in PEM format"))
}
