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
    pub fn certificate(&self) -> Result<Option<Certificate>, ConfigError> {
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
    pub issuer: String,
    /// The ID under which Hale is registered with the provider.
    pub client_id: String,
    /// The variable with the client secret. A public client has none.
    client_secret_env: Option<String>,
    /// The file with the client secret.
    client_secret_file: Option<PathBuf>,
    client_auth: Option<ClientAuth>,
    /// The client of the device flow, if it differs from that of the console.
    pub device: Option<DeviceClient>,
    /// Certificates to trust for the provider, in addition to the system's.
    pub(crate) ca_file: Option<PathBuf>,
    /// The callback's URL, if a proxy makes it differ from what the node sees.
    pub redirect_url: Option<String>,
    /// The scopes to request in addition to `openid`.
    pub scopes: Option<Vec<String>>,
    /// The claim with the person's name.
    pub name_claim: Option<String>,
    /// The claim with the person's groups.
    #[serde(default = "default_groups_claim")]
    pub groups_claim: String,
    /// How long a sign-in lasts.
    #[serde(default = "default_session_ttl")]
    pub session_ttl: ConfigDuration,
    /// The rules that give a person a role.
    #[serde(default)]
    pub roles: Vec<RoleRule>,
}

/// The way in which a client sends its secret (RFC 6749 section 2.3.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub enum ClientAuth {
    /// In the `Authorization` header.
    #[serde(rename = "client_secret_basic")]
    Basic,
    /// In the body of the request.
    #[serde(rename = "client_secret_post")]
    Post,
}

/// The `[oidc.device]` section. It inherits no secret, because Entra ID uses one client ID with a
/// secret for browsers and without one for devices.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeviceClient {
    client_id: String,
    client_secret_env: Option<String>,
    client_secret_file: Option<PathBuf>,
    client_auth: Option<ClientAuth>,
    /// Whether the device flow uses PKCE. By default, that depends on the provider.
    pub pkce: Option<bool>,
}

/// The settings of either client.
#[derive(Clone, Copy)]
pub struct Client<'a> {
    /// The section that configures it.
    pub(crate) section: &'static str,
    /// The client ID.
    pub id: &'a str,
    /// How the secret is sent, if that is configured.
    pub auth: Option<ClientAuth>,
    secret_env: Option<&'a str>,
    secret_file: Option<&'a Path>,
}

/// One `[[oidc.roles]]`. A person must meet each condition that it sets.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RoleRule {
    /// The group whose members match.
    pub group: Option<String>,
    /// An address that the provider has verified.
    pub email: Option<String>,
    /// The domain of a Google Workspace, from the claim `hd`.
    pub hosted_domain: Option<String>,
    /// The role that a match gives.
    pub role: Role,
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

impl RoleRule {
    fn check(&self) -> Result<(), String> {
        let (email, domain) = (self.email.as_deref(), self.hosted_domain.as_deref());
        if self.group.is_none() && email.is_none() && domain.is_none() {
            return Err("set group, email or hosted_domain".into());
        }
        let is_literal = |text: &str| !text.is_empty() && !text.contains(['@', '*', ' ']);
        let is_address = |text: &str| {
            text.split_once('@')
                .is_some_and(|(name, domain)| is_literal(name) && is_literal(domain))
        };
        if !email.is_none_or(is_address) {
            return Err("email must be one address, such as ada@example.com".into());
        }
        if !domain.is_none_or(is_literal) {
            return Err("hosted_domain must be one domain, such as example.com".into());
        }
        self.scope().check()
    }

    /// Returns the hosts and services to which the role is limited.
    pub fn scope(&self) -> Selector {
        Selector {
            environments: self.environments.clone(),
            services: self.services.clone(),
            tags: self.tags.clone(),
            hosts: BTreeSet::new(),
        }
    }
}

/// Parses a URL to which credentials may be sent: HTTPS, or HTTP on loopback.
pub fn private_url(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok()?;
    (url.scheme() == "https" || (url.scheme() == "http" && is_local(&url))).then_some(url)
}

fn unreadable(field: &str, path: &Path, cause: impl std::fmt::Display) -> ConfigError {
    invalid(field, format!("cannot read {}: {cause}", path.display()))
}

impl Client<'_> {
    fn check(self) -> Result<(), ConfigError> {
        let section = self.section;
        if self.id.is_empty() {
            return Err(invalid(format!("{section}.client_id"), "must not be empty"));
        }
        match (self.secret_env, self.secret_file) {
            (Some(_), Some(_)) => Err(invalid(
                section,
                "set only one of client_secret_env and client_secret_file",
            )),
            (None, None) if self.auth.is_some() => Err(invalid(
                format!("{section}.client_auth"),
                "needs client_secret_env or client_secret_file",
            )),
            _ => Ok(()),
        }
    }

    /// Reads the client secret, if there is one.
    pub fn secret(self) -> Result<Option<String>, ConfigError> {
        let section = self.section;
        let secret = match (self.secret_env, self.secret_file) {
            (Some(name), _) => std::env::var(name).map_err(|_| {
                invalid(
                    format!("{section}.client_secret_env"),
                    format!("{name} is not set in the node's environment"),
                )
            })?,
            (_, Some(path)) => std::fs::read_to_string(path)
                .map_err(|e| unreadable(&format!("{section}.client_secret_file"), path, e))?,
            (None, None) => return Ok(None),
        };
        Ok(Some(secret.trim().to_owned()))
    }
}

impl OidcConfig {
    /// Returns the client of the code flow.
    pub fn browser_client(&self) -> Client<'_> {
        Client {
            section: "oidc",
            id: &self.client_id,
            auth: self.client_auth,
            secret_env: self.client_secret_env.as_deref(),
            secret_file: self.client_secret_file.as_deref(),
        }
    }

    /// Returns the client of the device flow.
    pub fn device_client(&self) -> Client<'_> {
        let Some(device) = &self.device else {
            return self.browser_client();
        };
        Client {
            section: "oidc.device",
            id: &device.client_id,
            auth: device.client_auth,
            secret_env: device.client_secret_env.as_deref(),
            secret_file: device.client_secret_file.as_deref(),
        }
    }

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
        self.browser_client().check()?;
        self.device_client().check()?;
        if !(60..=30 * 86_400).contains(&self.session_ttl.0.as_secs()) {
            return Err(invalid("oidc.session_ttl", "must be between 1m and 30d"));
        }
        if self.roles.is_empty() {
            let why = "nobody could log in; add [[oidc.roles]] with a group and a role";
            return Err(invalid("oidc.roles", why));
        }
        self.roles.iter().enumerate().try_for_each(|(n, rule)| {
            rule.check()
                .map_err(|why| invalid(format!("oidc.roles[{n}]"), why))
        })
    }

    /// Reads the additional trusted certificates.
    pub fn trusted(&self) -> Result<Vec<reqwest::Certificate>, ConfigError> {
        let read = |path| {
            hale_support::tls::read_certificates(path)
                .map_err(|e| unreadable("oidc.ca_file", path, e))
        };
        self.ca_file.as_deref().map_or(Ok(vec![]), read)
    }
}

impl super::Config {
    /// Checks the files and variables that `[api]` and `[oidc]` name.
    pub fn check_credentials(&self) -> Result<(), ConfigError> {
        self.api.certificate()?;
        self.oidc.iter().try_for_each(|oidc| {
            oidc.browser_client().secret()?;
            oidc.device_client().secret()?;
            oidc.trusted().map(drop)
        })
    }
}
