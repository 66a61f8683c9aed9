//! The `[api]` and `[oidc]` sections.

use super::embeddings::is_local;
use super::error::{ConfigError, invalid};
use hale_api::Certificate;
use hale_model::access::{Role, Selector};
use hale_model::{ConfigDuration, ServiceName};
use reqwest::Url;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The `[api]` section.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ApiConfig {
    /// The certificate chain for HTTPS, in PEM format.
    pub(crate) tls_certificate: Option<PathBuf>,
    /// Its private key, in PEM format.
    pub(crate) tls_key: Option<PathBuf>,
}

impl ApiConfig {
    /// Reads the certificate, if one is configured.
    pub(crate) fn certificate(&self) -> Result<Option<Certificate>, ConfigError> {
        match (&self.tls_certificate, &self.tls_key) {
            (None, None) => Ok(None),
            (Some(chain), Some(key)) => Certificate::load(chain, key)
                .map(Some)
                .map_err(|e| invalid("api", e.to_string())),
            _ => Err(invalid(
                "api",
                "set both tls_certificate and tls_key, or neither",
            )),
        }
    }
}

/// The `[oidc]` section.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OidcConfig {
    /// The provider's issuer, exactly as its tokens state it.
    pub(crate) issuer: String,
    pub(crate) client_id: String,
    /// The variable with the client secret. A public client has none.
    pub(crate) client_secret_env: Option<String>,
    /// The file with the client secret.
    pub(crate) client_secret_file: Option<PathBuf>,
    /// Certificates to trust for the provider, in addition to the system's.
    pub(crate) ca_file: Option<PathBuf>,
    /// The callback's URL, if a proxy makes it differ from what the node sees.
    pub(crate) redirect_url: Option<String>,
    /// The scopes to request in addition to `openid`.
    pub(crate) scopes: Option<Vec<String>>,
    /// The claim with the person's name.
    pub(crate) name_claim: Option<String>,
    /// The claim with the person's groups.
    #[serde(default = "default_groups_claim")]
    pub(crate) groups_claim: String,
    #[serde(default = "default_session_ttl")]
    pub(crate) session_ttl: ConfigDuration,
    #[serde(default)]
    pub(crate) roles: Vec<GroupRole>,
}

/// One `[[oidc.roles]]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct GroupRole {
    pub(crate) group: String,
    pub(crate) role: Role,
    #[serde(default)]
    environments: BTreeSet<String>,
    #[serde(default)]
    services: BTreeSet<ServiceName>,
    #[serde(default)]
    tags: BTreeMap<String, String>,
}

fn default_groups_claim() -> String {
    "groups".into()
}

fn default_session_ttl() -> ConfigDuration {
    ConfigDuration::secs(8 * 3600)
}

impl GroupRole {
    pub(crate) fn scope(&self) -> Selector {
        Selector {
            environments: self.environments.clone(),
            services: self.services.clone(),
            tags: self.tags.clone(),
            hosts: BTreeSet::new(),
        }
    }
}

/// Parses a URL to which credentials may be sent: HTTPS, or HTTP on loopback.
pub(crate) fn private_url(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok()?;
    (url.scheme() == "https" || (url.scheme() == "http" && is_local(&url))).then_some(url)
}

fn unreadable(field: &str, path: &Path, cause: impl std::fmt::Display) -> ConfigError {
    invalid(field, format!("cannot read {}: {cause}", path.display()))
}

impl OidcConfig {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        for (field, url) in [
            ("oidc.issuer", Some(&self.issuer)),
            ("oidc.redirect_url", self.redirect_url.as_ref()),
        ] {
            if url.is_some_and(|url| private_url(url).is_none()) {
                return Err(invalid(
                    field,
                    "must be an https URL, or an http URL on loopback",
                ));
            }
        }
        if self.client_id.is_empty() {
            return Err(invalid("oidc.client_id", "must not be empty"));
        }
        if self.client_secret_env.is_some() && self.client_secret_file.is_some() {
            return Err(invalid(
                "oidc",
                "set only one of client_secret_env and client_secret_file",
            ));
        }
        if !(60..=30 * 86_400).contains(&self.session_ttl.0.as_secs()) {
            return Err(invalid("oidc.session_ttl", "must be between 1m and 30d"));
        }
        if self.roles.is_empty() {
            let why = "nobody could log in; add [[oidc.roles]] with a group and a role";
            return Err(invalid("oidc.roles", why));
        }
        let check = |(n, role): (usize, &GroupRole)| {
            role.scope()
                .check()
                .map_err(|why| invalid(format!("oidc.roles[{n}]"), why))
        };
        self.roles.iter().enumerate().try_for_each(check)
    }

    /// Reads the client secret, if there is one.
    pub(crate) fn client_secret(&self) -> Result<Option<String>, ConfigError> {
        let secret = match (&self.client_secret_env, &self.client_secret_file) {
            (Some(name), _) => std::env::var(name).map_err(|_| {
                invalid(
                    "oidc.client_secret_env",
                    format!("{name} is not set in the node's environment"),
                )
            })?,
            (_, Some(path)) => std::fs::read_to_string(path)
                .map_err(|e| unreadable("oidc.client_secret_file", path, e))?,
            (None, None) => return Ok(None),
        };
        Ok(Some(secret.trim().to_owned()))
    }

    /// Reads the additional trusted certificates.
    pub(crate) fn trusted(&self) -> Result<Vec<reqwest::Certificate>, ConfigError> {
        let read = |path| {
            crate::support::tls::read_certificates(path)
                .map_err(|e| unreadable("oidc.ca_file", path, e))
        };
        self.ca_file.as_deref().map_or(Ok(vec![]), read)
    }
}

impl super::Config {
    /// Checks the files and variables that `[api]` and `[oidc]` name.
    pub(crate) fn check_credentials(&self) -> Result<(), ConfigError> {
        self.api.certificate()?;
        self.oidc
            .iter()
            .try_for_each(|oidc| oidc.client_secret().and(oidc.trusted()).map(drop))
    }
}
