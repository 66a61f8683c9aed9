//! Reads the token and certificate files that `[telemetry.kubernetes]` names.

use crate::sources::kubernetes::KubernetesConfig;
use reqwest::header::HeaderValue;
use reqwest::{Certificate, Identity};
use std::path::Path;

impl KubernetesConfig {
    /// Reads the configured files.
    ///
    /// # Errors
    /// Names the first file that is unreadable or has the wrong content.
    pub fn check(&self) -> Result<(), String> {
        self.authorization()?;
        self.authorities()?;
        self.identity().map(drop)
    }

    pub(crate) fn authorization(&self) -> Result<Option<HeaderValue>, String> {
        let Some(path) = &self.token_file else {
            return Ok(None);
        };
        let token = read("token_file", path)?;
        let token = token.trim_ascii();
        let header = HeaderValue::from_bytes(&[b"Bearer ", token].concat()).ok();
        let header = header.filter(|_| !token.is_empty());
        let mut header = header.ok_or_else(|| lacks("token_file", path, "token on one line"))?;
        header.set_sensitive(true);
        Ok(Some(header))
    }

    pub(crate) fn authorities(&self) -> Result<Option<Vec<Certificate>>, String> {
        let Some(path) = &self.ca_file else {
            return Ok(None);
        };
        match Certificate::from_pem_bundle(&read("ca_file", path)?) {
            Ok(all) if !all.is_empty() => Ok(Some(all)),
            _ => Err(lacks("ca_file", path, "certificate in PEM format")),
        }
    }

    pub(crate) fn identity(&self) -> Result<Option<Identity>, String> {
        let (Some(cert), Some(key)) = (&self.cert_file, &self.key_file) else {
            return Ok(None);
        };
        let pem = [read("cert_file", cert)?, read("key_file", key)?].join(&b'\n');
        Identity::from_pem(&pem).map(Some).map_err(|_| {
            let (cert, key) = (cert.display(), key.display());
            format!("{cert} and {key} are not a certificate and a private key in PEM format")
        })
    }
}

fn read(key: &str, path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|e| format!("cannot read {key} {}: {e}", path.display()))
}

fn lacks(key: &str, path: &Path, content: &str) -> String {
    format!("{key} {} contains no {content}", path.display())
}
