//! The client of the provider's endpoints.

use super::{claims, login_failed, roles};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use hale_api::identity::{BrowserLogin, ExchangeRequest};
use hale_api::{Problem, Reply};
use hale_config::access::{Client, ClientAuth, OidcConfig, private_url};
use hale_http::{Proxy, Roots};
use hale_model::error::root_cause;
use hale_model::{Digest, redact};
use hale_support::text::{one_line, percent_encode};
use jsonwebtoken::jwk::Jwk;
use reqwest::{RequestBuilder, StatusCode, Url, header};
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
pub(super) struct Metadata {
    issuer: String,
    authorization_endpoint: String,
    pub(super) token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    pub(super) device_authorization_endpoint: Option<String>,
    scopes_supported: Option<Vec<String>>,
    pub(super) token_endpoint_auth_methods_supported: Option<Vec<String>>,
    pub(super) code_challenge_methods_supported: Option<Vec<String>>,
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

/// A client with the way in which it authenticates.
pub(super) struct Credentials<'a> {
    pub(super) id: &'a str,
    /// A public client has no secret.
    pub(super) secret: Option<(ClientAuth, String)>,
}

pub(super) struct Response {
    pub(super) status: StatusCode,
    /// The JSON object. An OAuth error is one too, whatever its status.
    pub(super) json: Reply<Value>,
}

impl Response {
    /// Returns the code of an OAuth error.
    pub(super) fn error(&self) -> Option<&str> {
        error_code(self.json.as_ref().ok()?)
    }

    /// Returns the JSON object, unless it is an OAuth error (RFC 6749 section 5.2).
    pub(super) fn accepted(self) -> Reply<Value> {
        let json = self.json?;
        let Some(error) = error_code(&json) else {
            return Ok(json);
        };
        let mut why = format!("the provider responded with {error:.80}");
        if let Some(description) = json["error_description"].as_str() {
            why += &format!(" ({description:.300})");
        }
        let why = one_line(&why);
        Err(match error {
            "invalid_grant" | "access_denied" | "expired_token" | "invalid_token" => {
                login_failed(why)
            }
            // These are Entra ID's codes for a refusal and for an unknown device code.
            "authorization_declined" | "bad_verification_code" => login_failed(why),
            "invalid_scope" => Problem {
                next: "allow the scope for Hale's client, or list others in oidc.scopes".into(),
                ..unavailable(why)
            },
            _ => unavailable(why),
        })
    }
}

/// Returns the code of an OAuth error. Google reports an exceeded quota as `error_code`.
fn error_code(json: &Value) -> Option<&str> {
    json["error"].as_str().or(json["error_code"].as_str())
}

pub(super) fn unavailable(why: impl std::fmt::Display) -> Problem {
    Problem::unavailable(
        format!("cannot use the OIDC provider: {why}"),
        "retry, or check [oidc] in the node's configuration",
    )
}

fn endpoint(url: &str) -> Reply<Url> {
    private_url(url)
        .ok_or_else(|| unavailable(format!("its endpoint {url:.200} is not an https URL")))
}

async fn send(request: RequestBuilder) -> Reply<Response> {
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
    let json = serde_json::from_slice::<Value>(&body)
        .ok()
        .filter(|json| json.is_object() && (status.is_success() || error_code(json).is_some()))
        .ok_or_else(|| {
            unavailable(format!(
                "{path} responded with {status}, and not with the expected JSON"
            ))
        });
    Ok(Response { status, json })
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
        let metadata = Metadata::deserialize(send(http.get(url)).await?.accepted()?);
        let metadata =
            metadata.map_err(|e| unavailable(format!("its metadata is invalid: {e}")))?;
        if metadata.issuer.contains("{tenantid}") {
            return Err(unavailable(
                "oidc.issuer stands for many tenants; put your tenant's ID in it",
            ));
        }
        if metadata.issuer != issuer {
            return Err(unavailable(format!(
                "it names its issuer {:.200}; oidc.issuer must be exactly that",
                metadata.issuer
            )));
        }
        let set = send(http.get(endpoint(&metadata.jwks_uri)?))
            .await?
            .accepted()?;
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

    pub(super) fn metadata(&self) -> &Metadata {
        &self.discovered.metadata
    }

    pub(super) fn scope(&self) -> String {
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

    /// Reads a client's secret. It is sent as `client_secret_basic`, the default of a client's
    /// registration, unless the provider does not list that or another way is configured.
    pub(super) fn credentials<'b>(&self, client: Client<'b>) -> Reply<Credentials<'b>> {
        let listed = self
            .metadata()
            .token_endpoint_auth_methods_supported
            .as_ref();
        let has_basic = listed.is_none_or(|all| all.iter().any(|m| m == "client_secret_basic"));
        let auth = client.auth.unwrap_or(match has_basic {
            true => ClientAuth::Basic,
            false => ClientAuth::Post,
        });
        let secret = client.secret().map_err(unavailable)?;
        Ok(Credentials {
            id: client.id,
            secret: secret.map(|secret| (auth, secret)),
        })
    }

    /// Posts a form as a client, which authenticates in only one way (RFC 6749 section 2.3). Okta
    /// takes even a `client_id` beside the header for a second one.
    pub(super) async fn post(
        &self,
        url: &str,
        client: &Credentials<'_>,
        form: &[(&str, &str)],
    ) -> Reply<Response> {
        let (mut request, mut form) = (self.http.post(endpoint(url)?), form.to_vec());
        match &client.secret {
            Some((ClientAuth::Basic, secret)) => {
                request =
                    request.basic_auth(percent_encode(client.id), Some(percent_encode(secret)));
            }
            Some((ClientAuth::Post, secret)) => {
                form.extend([("client_id", client.id), ("client_secret", secret.as_str())]);
            }
            None => form.push(("client_id", client.id)),
        }
        let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        let mut response = send(request.body(form_encoded(&form))).await?;
        // Anonymous callers see the description, and a provider may quote the request in it.
        if let (Some((_, secret)), Ok(json)) = (&client.secret, &mut response.json)
            && let Some(Value::String(description)) = json.get_mut("error_description")
            && !secret.is_empty()
        {
            *description = description
                .replace(&percent_encode(secret), redact::MASK)
                .replace(secret.as_str(), redact::MASK);
        }
        Ok(response)
    }

    pub(crate) fn login_url(&self, attempt: &BrowserLogin) -> Reply<String> {
        let mut url = endpoint(&self.discovered.metadata.authorization_endpoint)?;
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.config.client_id),
            ("redirect_uri", self.redirect_url(attempt)),
            ("scope", &self.scope()),
            ("state", &attempt.state),
            ("nonce", &attempt.nonce),
            ("code_challenge", &challenge(&attempt.code_verifier)),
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
        let client = self.credentials(self.config.browser_client())?;
        let url = &self.metadata().token_endpoint;
        let response = self.post(url, &client, &form).await?;
        tokens(response, Some(attempt.nonce.clone()))
    }

    /// Returns the claims of a valid ID token, completed from `userinfo` if the roles need more.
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
        if roles::lacks_claims(&self.config, &claims)
            && let (Some(url), Some(token)) =
                (&self.metadata().userinfo_endpoint, &tokens.access_token)
        {
            let request = self.http.get(endpoint(url)?).bearer_auth(token);
            match send(request).await.and_then(Response::accepted) {
                Ok(userinfo) => claims::complete(&mut claims, userinfo)?,
                // The failure would hide the reason why the groups are missing.
                Err(_) if roles::has_overage(&self.config, &claims) => {}
                Err(problem) => return Err(problem),
            }
        }
        Ok(claims)
    }
}

/// Returns the PKCE challenge for the method `S256` (RFC 7636 section 4.2).
pub(super) fn challenge(verifier: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(Digest::of(verifier.as_bytes()).as_bytes())
}

pub(super) fn tokens(response: Response, nonce: Option<String>) -> Reply<ExchangeRequest> {
    let response = response.accepted()?;
    let text = |name: &str| response[name].as_str().map(str::to_owned);
    Ok(ExchangeRequest {
        id_token: text("id_token")
            .ok_or_else(|| unavailable("it issued no ID token; allow the scope openid"))?,
        access_token: text("access_token"),
        nonce,
    })
}
