//! The process-wide TLS crypto provider.

/// Installs aws-lc-rs as the rustls provider. Later calls have no effect.
pub(crate) fn install_provider() {
    if rustls::crypto::aws_lc_rs::default_provider()
        .install_default()
        .is_err()
    {
        tracing::debug!("a crypto provider is already installed");
    }
}
