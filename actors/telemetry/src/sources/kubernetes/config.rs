//! The section `[telemetry.kubernetes]`.

use crate::error::Error;
use crate::sensors::reader::{is_name, plain_url};
use core::net::IpAddr;
use hale_model::event::matches_wildcard;
use serde::Deserialize;
use std::path::{Path, PathBuf};

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// How to reach the API server. Without `url`, the pod's service account supplies the defaults.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KubernetesConfig {
    /// The API server.
    pub url: Option<String>,
    /// A file with a bearer token.
    pub token_file: Option<PathBuf>,
    /// The certificates to trust instead of the system's, as PEM.
    pub ca_file: Option<PathBuf>,
    /// A client certificate, as PEM.
    pub cert_file: Option<PathBuf>,
    /// The client certificate's key, as PEM.
    pub key_file: Option<PathBuf>,
    /// The namespaces whose workloads open incidents. `*` stands for any text.
    pub namespaces: Vec<String>,
    /// The options with which playbooks run `kubectl`, unless the incident's service has its own.
    pub kubectl_options: Option<Vec<String>>,
}

impl Default for KubernetesConfig {
    fn default() -> Self {
        Self {
            url: None,
            token_file: None,
            ca_file: None,
            cert_file: None,
            key_file: None,
            namespaces: vec!["*".into()],
            kubectl_options: None,
        }
    }
}

impl KubernetesConfig {
    pub(super) fn watches(&self, namespace: &str) -> bool {
        let mut patterns = self.namespaces.iter();
        patterns.any(|pattern| matches_wildcard(pattern, namespace))
    }

    pub(crate) fn validate(&self) -> Result<(), Error> {
        let mut namespaces = self.namespaces.iter();
        if let Some(bad) = namespaces.find(|name| !is_name(&name.replace('*', "x"))) {
            let (problem, expected) = (
                format!("{bad:?} is not the name of a namespace"),
                "names or patterns, such as [\"shop\", \"team-*\"]",
            );
            return Err(Error::config("kubernetes.namespaces", problem, expected));
        }
        if self.cert_file.is_some() != self.key_file.is_some() {
            let problem = "only one of cert_file and key_file is set";
            return Err(Error::config("kubernetes", problem, "both or neither"));
        }
        let problem = match self.url.as_deref().map(plain_url) {
            Some(None) => "not an HTTP or HTTPS URL without credentials and query",
            Some(Some(url)) if url.scheme() == "http" && !is_loopback(url.host_str()) => {
                "plain HTTP is only allowed on loopback"
            }
            _ => return Ok(()),
        };
        let expected = "a URL such as \"https://k8s.example.com:6443\"";
        Err(Error::config("kubernetes.url", problem, expected))
    }

    /// Returns the server's URL and the configuration with the in-cluster defaults. The service
    /// account's token is never sent to a configured `url` unless `token_file` names it.
    pub(super) fn resolve(
        &self,
        variable: fn(&str) -> Option<String>,
    ) -> Result<(String, Self), String> {
        let mut resolved = self.clone();
        if let Some(url) = &self.url {
            return Ok((url.trim_end_matches('/').to_owned(), resolved));
        }
        let host = variable("KUBERNETES_SERVICE_HOST").ok_or(
            "KUBERNETES_SERVICE_HOST is not set; outside a pod, set telemetry.kubernetes.url",
        )?;
        let port = variable("KUBERNETES_SERVICE_PORT").unwrap_or_else(|| "443".into());
        let account = Path::new(SERVICE_ACCOUNT);
        resolved.ca_file.get_or_insert(account.join("ca.crt"));
        if self.cert_file.is_none() {
            resolved.token_file.get_or_insert(account.join("token"));
        }
        let url = match host.contains(':') {
            true => format!("https://[{host}]:{port}"),
            false => format!("https://{host}:{port}"),
        };
        Ok((url, resolved))
    }
}

fn is_loopback(host: Option<&str>) -> bool {
    let host = host.unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}
