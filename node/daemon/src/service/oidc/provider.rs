//! The client of the provider's endpoints.

use super::{claims, login_failed};
use crate::config::access::{OidcConfig, private_url};
use crate::support::text::percent_encode;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use hale_api::identity::{BrowserLogin, DeviceLogin, ExchangeRequest};
use hale_api::{Problem, Reply};
use hale_http::{Proxy, Roots};
use hale_model::Digest;
use hale_model::error::root_cause;
use jsonwebtoken::jwk::Jwk;
use reqwest::{RequestBuilder, Url, header};
use serde::Deserialize;
use serde_json::Value;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// How long the provider's metadata and keys are used.
const CACHE_TTL: Duration = Duration::from_secs(600);
/// The minimum time between two fetches for a token with an unknown key.
const REFETCH_INTERVAL: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// The scopes that are requested by default, as far as the provider lists them.
const DEFAULT_SCOPES: [&str; 3] = ["profile", "email", "groups"];

/// The provider's metadata (OpenID Connect Discovery section 3).
#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    device_authorization_endpoint: Option<String>,
    scopes_supported: Option<Vec<String>>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

struct Discovered {
    metadata: Metadata,
    keys: Vec<Jwk>,
    at: Instant,
}

/// The cache of the provider's metadata and keys.
#[derive(Default)]
pub(crate) struct Discovery(Mutex<Option<Arc<Discovered>>>);

pub(crate) struct Provider<'a> {
    pub(super) config: OidcConfig,
    http: reqwest::Client,
    cache: &'a Discovery,
    discovered: Arc<Discovered>,
}

pub(super) enum Poll {
    Pending,
    SlowDown,
    Confirmed(ExchangeRequest),
}

fn unavailable(why: impl std::fmt::Display) -> Problem {
    Problem::unavailable(
        format!("cannot use the OIDC provider: {why}"),
        "retry, or check [oidc] in the node's configuration",
    )
}

fn endpoint(url: &str) -> Reply<Url> {
    private_url(url)
        .ok_or_else(|| unavailable(format!("its endpoint {url:.200} is not an https URL")))
}

/// Returns a JSON response. An OAuth error is one too, whatever its status.
async fn send(request: RequestBuilder) -> Reply<Value> {
    let failed = |error: reqwest::Error| unavailable(root_cause(&error));
    let mut response = request
        .header(header::ACCEPT, "application/json")
        .send()
        .await
        .map_err(failed)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        body.extend_from_slice(&chunk);
        if body.len() > MAX_RESPONSE_BYTES {
            return Err(unavailable(format!(
                "its response exceeds {MAX_RESPONSE_BYTES} bytes"
            )));
        }
    }
    let (status, path) = (response.status(), response.url().path());
    match serde_json::from_slice::<Value>(&body) {
        Ok(value) if value.is_object() && (status.is_success() || value["error"].is_string()) => {
            Ok(value)
        }
        _ => Err(unavailable(format!(
            "{path} responded with {status}, and not with the expected JSON"
        ))),
    }
}

/// Fails if a response is an OAuth error (RFC 6749 section 5.2).
fn accepted(response: Value) -> Reply<Value> {
    let Some(error) = response["error"].as_str() else {
        return Ok(response);
    };
    let description = response["error_description"].as_str().unwrap_or_default();
    let why = format!("the provider responded with {error:.80} ({description:.200})");
    Err(match error {
        "invalid_grant" | "access_denied" | "expired_token" | "invalid_token" => login_failed(why),
        _ => unavailable(why),
    })
}

fn form_encoded(pairs: &[(&str, &str)]) -> String {
    let pairs: Vec<String> = pairs
        .iter()
        .map(|(name, value)| format!("{name}={}", percent_encode(value)))
        .collect();
    pairs.join("&")
}

impl Discovery {
    async fn get(
        &self,
        http: &reqwest::Client,
        issuer: &str,
        max_age: Duration,
    ) -> Reply<Arc<Discovered>> {
        let mut cached = self.0.lock().await;
        if let Some(known) = cached
            .as_ref()
            .filter(|d| d.metadata.issuer == issuer && d.at.elapsed() < max_age)
        {
            return Ok(Arc::clone(known));
        }
        let url = format!(
            "{}/.well-known/openid-configuration",
            issuer.trim_end_matches('/')
        );
        let metadata = Metadata::deserialize(accepted(send(http.get(url)).await?)?);
        let metadata =
            metadata.map_err(|e| unavailable(format!("its metadata is invalid: {e}")))?;
        if metadata.issuer != issuer {
            return Err(unavailable(format!(
                "it names its issuer {:.200}; oidc.issuer must be exactly that",
                metadata.issuer
            )));
        }
        let set = accepted(send(http.get(endpoint(&metadata.jwks_uri)?)).await?)?;
        // A key of an unknown type does not spoil the others.
        let keys = set["keys"].as_array().into_iter().flatten();
        let keys = keys.filter_map(|key| Jwk::deserialize(key).ok()).collect();
        Ok(Arc::clone(cached.insert(Arc::new(Discovered {
            metadata,
            keys,
            at: Instant::now(),
        }))))
    }
}

impl<'a> Provider<'a> {
    pub(super) async fn discover(config: OidcConfig, cache: &'a Discovery) -> Reply<Self> {
        let trusted = config.trusted().map_err(unavailable)?;
        let http = hale_http::builder(Proxy::FromEnvironment, Roots::SystemAnd(trusted))
            .timeout(REQUEST_TIMEOUT)
            .build()
            .map_err(unavailable)?;
        let discovered = cache.get(&http, &config.issuer, CACHE_TTL).await?;
        Ok(Self {
            config,
            http,
            cache,
            discovered,
        })
    }

    fn scope(&self) -> String {
        let supported = self.discovered.metadata.scopes_supported.as_ref();
        let is_supported =
            |scope: &&str| supported.is_none_or(|all| all.iter().any(|s| s == scope));
        let further: Vec<&str> = match &self.config.scopes {
            Some(scopes) => scopes
                .iter()
                .map(String::as_str)
                .filter(|s| *s != "openid")
                .collect(),
            None => DEFAULT_SCOPES.into_iter().filter(is_supported).collect(),
        };
        [&["openid"][..], &further].concat().join(" ")
    }

    fn redirect_url<'b>(&'b self, attempt: &'b BrowserLogin) -> &'b str {
        self.config
            .redirect_url
            .as_ref()
            .unwrap_or(&attempt.redirect_url)
    }

    /// Posts a form as the client (RFC 6749 section 2.3.1).
    async fn post(&self, url: &str, form: &[(&str, &str)]) -> Reply<Value> {
        let (id, secret) = (
            &self.config.client_id,
            self.config.client_secret().map_err(unavailable)?,
        );
        let methods = self
            .discovered
            .metadata
            .token_endpoint_auth_methods_supported
            .as_ref();
        let has_basic = methods.is_none_or(|all| all.iter().any(|m| m == "client_secret_basic"));
        let mut form = [form, &[("client_id", id)]].concat();
        let mut request = self.http.post(endpoint(url)?);
        match &secret {
            Some(secret) if has_basic => {
                request = request.basic_auth(percent_encode(id), Some(percent_encode(secret)));
            }
            Some(secret) => form.push(("client_secret", secret)),
            None => {}
        }
        let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        send(request.body(form_encoded(&form))).await
    }

    pub(crate) fn login_url(&self, attempt: &BrowserLogin) -> Reply<String> {
        let challenge = Digest::of(attempt.code_verifier.as_bytes());
        let mut url = endpoint(&self.discovered.metadata.authorization_endpoint)?;
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.config.client_id),
            ("redirect_uri", self.redirect_url(attempt)),
            ("scope", &self.scope()),
            ("state", &attempt.state),
            ("nonce", &attempt.nonce),
            (
                "code_challenge",
                &BASE64_URL_SAFE_NO_PAD.encode(challenge.as_bytes()),
            ),
            ("code_challenge_method", "S256"),
        ]);
        Ok(url.into())
    }

    pub(crate) async fn redeem(
        &self,
        attempt: &BrowserLogin,
        code: &str,
    ) -> Reply<ExchangeRequest> {
        let form = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", self.redirect_url(attempt)),
            ("code_verifier", &attempt.code_verifier),
        ];
        let response = self
            .post(&self.discovered.metadata.token_endpoint, &form)
            .await?;
        tokens(response, Some(attempt.nonce.clone()))
    }

    pub(crate) async fn start_device_login(&self) -> Reply<DeviceLogin> {
        let url = self
            .discovered
            .metadata
            .device_authorization_endpoint
            .as_ref()
            .ok_or_else(|| {
                Problem::refused(
                    "the OIDC provider does not offer the device flow",
                    "enable it for Hale's client, or use a token from `hale user add`",
                )
            })?;
        let response = accepted(self.post(url, &[("scope", &self.scope())]).await?)?;
        DeviceLogin::deserialize(response)
            .map_err(|e| unavailable(format!("its response is invalid: {e}")))
    }

    pub(super) async fn poll(&self, device_code: &str) -> Reply<Poll> {
        let form = [
            ("grant_type", "urn:ietf:params:oauth:grant-type:device_code"),
            ("device_code", device_code),
        ];
        let response = self
            .post(&self.discovered.metadata.token_endpoint, &form)
            .await?;
        match response["error"].as_str() {
            Some("authorization_pending") => Ok(Poll::Pending),
            Some("slow_down") => Ok(Poll::SlowDown),
            _ => tokens(response, None).map(Poll::Confirmed),
        }
    }

    /// Returns the claims of a valid ID token, completed from `userinfo` if it has no groups.
    pub(super) async fn claims(&self, tokens: &ExchangeRequest) -> Reply<Value> {
        let verify = |keys: &[Jwk]| {
            claims::verify(
                &self.config,
                keys,
                &tokens.id_token,
                tokens.nonce.as_deref(),
            )
        };
        let verified = match verify(&self.discovered.keys)? {
            Some(claims) => Some(claims),
            // The provider may have rotated its keys.
            None => verify(
                &self
                    .cache
                    .get(&self.http, &self.config.issuer, REFETCH_INTERVAL)
                    .await?
                    .keys,
            )?,
        };
        let mut claims =
            verified.ok_or_else(|| login_failed("no key of the provider signed the ID token"))?;
        if claims::claim(&claims, &self.config.groups_claim).is_none()
            && let (Some(url), Some(token)) = (
                &self.discovered.metadata.userinfo_endpoint,
                &tokens.access_token,
            )
        {
            let more = accepted(send(self.http.get(endpoint(url)?).bearer_auth(token)).await?)?;
            if more["sub"] != claims["sub"] {
                return Err(login_failed(
                    "the access token is for another person than the ID token",
                ));
            }
            if let (Value::Object(claims), Value::Object(more)) = (&mut claims, more) {
                for (name, value) in more {
                    claims.entry(name).or_insert(value);
                }
            }
        }
        Ok(claims)
    }
}

fn tokens(response: Value, nonce: Option<String>) -> Reply<ExchangeRequest> {
    let response = accepted(response)?;
    let text = |name: &str| response[name].as_str().map(str::to_owned);
    Ok(ExchangeRequest {
        id_token: text("id_token")
            .ok_or_else(|| unavailable("it issued no ID token; allow the scope openid"))?,
        access_token: text("access_token"),
        nonce,
    })
}
