//! The configuration section `[telemetry.otlp]`.

use crate::error::Error;
use crate::receivers::access::Access;
use core::net::SocketAddr;
use hale_model::Level;
use serde::Deserialize;
use std::path::PathBuf;

/// The OTLP receiver. At least one address must be set.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OtlpConfig {
    /// The address for OTLP/HTTP.
    pub http: Option<SocketAddr>,
    /// The address for OTLP/gRPC.
    pub grpc: Option<SocketAddr>,
    /// The file that holds the bearer token.
    pub token_file: Option<PathBuf>,
    /// The environment variable that holds the bearer token.
    pub token_env: Option<String>,
    /// The certificate chain, in PEM format.
    pub tls_cert: Option<PathBuf>,
    /// The certificate's private key, in PEM format.
    pub tls_key: Option<PathBuf>,
    /// Log records below this level are only counted. The default is `warning`.
    pub min_level: Option<Level>,
}

impl OtlpConfig {
    /// Returns the token and TLS settings.
    pub fn access(&self) -> Access {
        Access {
            token_file: self.token_file.clone(),
            token_env: self.token_env.clone(),
            tls_cert: self.tls_cert.clone(),
            tls_key: self.tls_key.clone(),
        }
    }

    pub(crate) fn validate(&self) -> Result<(), Error> {
        if self.http == self.grpc {
            let problem = match self.http {
                Some(_) => "http and grpc have the same address",
                None => "neither http nor grpc is set",
            };
            let expected = "http = \"127.0.0.1:4318\", grpc = \"127.0.0.1:4317\", or both";
            return Err(Error::config("otlp", problem, expected));
        }
        let mut addresses = self.http.into_iter().chain(self.grpc);
        addresses.try_for_each(|address| self.access().validate("otlp", address))
    }
}
