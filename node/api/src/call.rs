//! Authenticates a request, applies the limits and runs its handler.

use crate::admission::authorize;
use crate::backend::{Backend, Reply};
use crate::console::{Credentials, LINK_LIFETIME, Secrets};
use crate::guard::{Door, Peer};
use crate::meter::Meter;
use crate::problem::{Code, Problem};
use crate::request::object::Object;
use crate::request::{Consistency, Validate};
use crate::response::ErrorBody;
use crate::routes::{Access, MAX_QUERY_TEXT_BYTES, Pace, Route, ValueKind, Verb};
use crate::throttle;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, RawPathParamsRejection};
use axum::extract::{FromRequest, Query, RawPathParams, Request};
use axum::http::{HeaderMap, HeaderValue, Uri, header};
use axum::response::{IntoResponse, Response};
use hale_model::Timestamp;
use hale_model::access::{AccessEvent, Caller, Method, Role};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::sync::{Semaphore, watch};

/// The largest body accepted.
pub(crate) const MAX_BODY_BYTES: usize = 1 << 20;
/// The maximum number of concurrent requests. Further ones get 503.
const MAX_IN_FLIGHT: usize = 64;
/// Logins in progress. They have their own limit, because anyone can start one.
const MAX_LOGINS: usize = 32;
/// The longest request line in an audit log entry, in characters.
const MAX_LOGGED_CHARS: usize = 500;
/// The maximum number of open streams.
const MAX_STREAMS: usize = 64;

/// The state that all requests share.
pub(crate) struct Api {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) meter: Meter,
    pub(crate) door: Door,
    pub(crate) links: Secrets<Credentials>,
    in_flight: Arc<Semaphore>,
    logins: Arc<Semaphore>,
    pub(crate) streams: Arc<Semaphore>,
    /// Turns true when the node stops: streams end.
    pub(crate) stopping: watch::Receiver<bool>,
}

impl Api {
    pub(crate) fn new(
        backend: Arc<dyn Backend>,
        door: Door,
        stopping: watch::Receiver<bool>,
    ) -> Self {
        Self {
            backend,
            meter: Meter::default(),
            door,
            links: Secrets::new(LINK_LIFETIME),
            in_flight: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
            logins: Arc::new(Semaphore::new(MAX_LOGINS)),
            streams: Arc::new(Semaphore::new(MAX_STREAMS)),
            stopping,
        }
    }
}

/// A request that was admitted.
pub(crate) struct Call {
    pub(crate) api: Arc<Api>,
    /// The backend that acts for the caller.
    backend: Arc<dyn Backend>,
    /// `None` on an open route, and for a read that another member forwarded.
    pub(crate) caller: Option<Caller>,
    pub(crate) uri: Uri,
    pub(crate) is_tls: bool,
    pub(crate) headers: HeaderMap,
    path: BTreeMap<String, String>,
    query: BTreeMap<String, String>,
    body: Bytes,
}

/// Admits a request, runs its handler under the route's time limit, and answers.
pub(crate) async fn dispatch(
    route: &'static Route,
    api: Arc<Api>,
    path: Result<RawPathParams, RawPathParamsRejection>,
    request: Request,
) -> Response {
    let started = Instant::now();
    let answered = admit(route, &api, path, request).await;
    let response = answered.unwrap_or_else(IntoResponse::into_response);
    api.meter
        .count(route.path, response.status().as_u16(), started.elapsed());
    response
}

pub(crate) fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    Timestamp::from_millis(0).plus(since.unwrap_or_default())
}

/// Authenticates a request and answers it. Counts a failed login, and logs a refused write.
async fn admit(
    route: &'static Route,
    api: &Arc<Api>,
    path: Result<RawPathParams, RawPathParamsRejection>,
    mut request: Request,
) -> Reply<Response> {
    let peer = request.extensions().get::<Peer>().copied();
    // A member holds the ledger anyway, and has checked the caller of a read that it forwards.
    let is_read = route.verb == Verb::Get || Role::Viewer.includes(route.permission.role);
    let caller = match (route.access, request.extensions_mut().remove::<Caller>()) {
        (Access::Open, _) => None,
        (Access::Login, _) => api.door.check_attempts(peer).map(|()| None)?,
        (Access::Token, Some(forwarded)) => Some(forwarded),
        (Access::Token, None) if peer.is_none() && is_read => None,
        (Access::Token, None)
            if has_heartbeats_token(route, api, path.as_ref().ok(), request.headers()) =>
        {
            None
        }
        (Access::Token, None) => {
            let headers = request.headers().clone();
            Some(api.door.authenticate(&*api.backend, &headers, peer).await?)
        }
    };
    let backend = match caller.clone() {
        Some(caller) => api.backend.clone().acting(caller),
        None => api.backend.clone(),
    };
    let request_line = request_line(&request);
    let answered = answer(route, api, (backend.clone(), caller), path, request).await;
    let problem = match answered {
        Ok(response) => return Ok(response),
        Err(problem) => problem,
    };
    match (route.access, problem.code) {
        (Access::Login, Code::Unauthorized | Code::Forbidden) => {
            api.door
                .count_failure(peer, &now().as_millis().to_be_bytes());
        }
        (Access::Token, Code::Forbidden) if !is_read && peer.is_some() => {
            let (request, reason) = (request_line, problem.message.clone());
            backend
                .log_access(AccessEvent::Refused { request, reason })
                .await;
        }
        _ => {}
    }
    Err(problem)
}

/// Returns whether a request is a ping with the token of that very heartbeat, which opens nothing else.
fn has_heartbeats_token(
    route: &Route,
    api: &Api,
    path: Option<&RawPathParams>,
    headers: &HeaderMap,
) -> bool {
    let name = path
        .filter(|_| route.name == "ping")
        .and_then(|path| path.iter().next());
    name.is_some_and(|(_, name)| {
        let token = api.door.bearer(headers);
        token.is_ok_and(|token| api.backend.is_heartbeat_token(name, token))
    })
}

fn request_line(request: &Request) -> String {
    let target = request.uri().path_and_query().map_or("", |p| p.as_str());
    let line = format!("{} {}", request.method(), target.trim_end_matches('?'));
    line.chars().take(MAX_LOGGED_CHARS).collect()
}

async fn answer(
    route: &'static Route,
    api: &Arc<Api>,
    (backend, caller): (Arc<dyn Backend>, Option<Caller>),
    path: Result<RawPathParams, RawPathParamsRejection>,
    request: Request,
) -> Reply<Response> {
    let path = path.map_err(|_| {
        let next = "use percent-encoded UTF-8";
        Problem::bad_request("a path segment is not valid UTF-8", next)
    })?;
    let mut path: BTreeMap<_, _> = path
        .iter()
        .map(|(k, v)| (k.to_owned(), v.to_owned()))
        .collect();
    // A scope applies to the member, whichever of its names the caller uses.
    if let Some(name) = path.get_mut("host")
        && let Some(host) = backend.member_host(name)
    {
        *name = host.into();
    }
    if let Some(caller) = &caller {
        authorize(&*backend, caller, route, path.get("host"))?;
    }
    let query = match route.is_redirect() {
        true => BTreeMap::new(),
        false => known_query(route, request.uri())?,
    };
    // The open routes are not counted: a busy node is still a healthy one.
    let permits = match route.access {
        Access::Open => None,
        Access::Login => Some(api.logins.clone()),
        Access::Token => Some(api.in_flight.clone()),
    };
    let permit = permits.map(Semaphore::try_acquire_owned).transpose();
    let permit = permit
        .map_err(|_| Problem::unavailable("too many concurrent requests", "retry in 1 second"))?;
    let peer = request.extensions().get::<Peer>().copied();
    let export = (route.is_export() && peer.is_some()).then(|| request_line(&request));
    let late = || {
        let limit = route.pace.limit().as_secs();
        Problem::new(
            Code::TimedOut,
            format!("the request timed out after {limit} s"),
            "check the node with `hale status`, then retry",
        )
    };
    let (headers, uri) = (request.headers().clone(), request.uri().clone());
    let started = Instant::now();
    let body = tokio::time::timeout(route.pace.limit(), read_body(route, request));
    let body = body.await.map_err(|_| late())??;
    let call = Call {
        api: api.clone(),
        backend: backend.clone(),
        caller,
        uri,
        is_tls: peer.is_some_and(|peer| peer.is_tls),
        headers,
        path,
        query,
        body,
    };
    let left = route.pace.limit().saturating_sub(started.elapsed());
    // In a separate task, a panic fails only this request, and a client that disconnects does not
    // interrupt a write.
    let task = tokio::spawn(async move {
        let _permit = permit;
        let answered = tokio::time::timeout(left, (route.handler)(call)).await;
        // The entry is written before the first byte is sent.
        let is_answered = matches!(answered, Ok(Ok(_)));
        if let Some(request) = export.filter(|_| is_answered) {
            backend.log_access(AccessEvent::Exported { request }).await;
        }
        answered
    });
    match task.await {
        Ok(Ok(response)) => response,
        Ok(Err(_)) => Err(late()),
        Err(_) => Err(Problem::internal("the request handler failed")),
    }
}

async fn read_body(route: &'static Route, request: Request) -> Reply<Bytes> {
    let Some(wanted) = &route.body else {
        return Ok(Bytes::new());
    };
    let media = request
        .headers()
        .get(header::CONTENT_TYPE)
        .and_then(|v| v.to_str().ok());
    let media = media.map(|m| m.split(';').next().unwrap_or(m).trim().to_ascii_lowercase());
    if wanted.media == "application/json"
        && media.as_deref().is_some_and(|m| m != "application/json")
    {
        return Err(Problem::new(
            Code::UnsupportedMediaType,
            format!(
                "unsupported content type `{}`; expected JSON",
                media.unwrap_or_default()
            ),
            "add the header content-type: application/json",
        ));
    }
    let declared = request.headers().get(header::CONTENT_LENGTH);
    let declared = declared.and_then(|v| v.to_str().ok()?.parse::<u64>().ok());
    if declared.is_some_and(|n| n > MAX_BODY_BYTES as u64) {
        return Err(too_large(route));
    }
    Bytes::from_request(request, &())
        .await
        .map_err(|rejection: BytesRejection| {
            if rejection.status().as_u16() == Code::TooLarge.status().as_u16() {
                too_large(route)
            } else {
                Problem::bad_request(
                    "failed to read the complete request body",
                    "retry the request",
                )
            }
        })
}

fn too_large(route: &Route) -> Problem {
    let advice = match route.name {
        "lint_playbook" => "check the playbook locally with `hale playbook lint FILE`",
        "receive_alerts" => {
            "send fewer alerts at once; in Alertmanager, extend `group_by` or set `max_alerts`"
        }
        _ => "send a smaller body",
    };
    Problem::new(
        Code::TooLarge,
        format!("the request body exceeds the limit of {MAX_BODY_BYTES} bytes"),
        advice,
    )
}

fn known_query(route: &Route, uri: &Uri) -> Reply<BTreeMap<String, String>> {
    let known = || {
        let names: Vec<_> = route.query.iter().map(|p| p.name).collect();
        match names.is_empty() {
            true => "this path takes no query parameters".to_owned(),
            false => format!("supported parameters: {}", names.join(", ")),
        }
    };
    let bad = |message| Problem::bad_request(message, known());
    let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri)
        .map_err(|_| bad("malformed query string; expected name=value&…".into()))?;
    let mut query = BTreeMap::new();
    for (name, value) in pairs {
        let shown: String = name.chars().filter(|c| !c.is_control()).take(40).collect();
        let Some(parameter) = route.query.iter().find(|p| p.name == name) else {
            return Err(bad(format!("unknown query parameter `{shown}`")));
        };
        if let Some(wanted) = parameter.kind.mismatch(&value) {
            return Err(bad(format!("`{shown}` must be {wanted}")));
        }
        if query.insert(name, value).is_some() {
            return Err(bad(format!("`{shown}` is specified more than once")));
        }
    }
    Ok(query)
}

impl ValueKind {
    /// Describes the expected value if this one is invalid.
    fn mismatch(self, value: &str) -> Option<String> {
        match self {
            // The handler parses a name or time, and says what is wrong with it.
            Self::Text | Self::Name | Self::Time
                if value.len() > MAX_QUERY_TEXT_BYTES || value.chars().any(char::is_control) =>
            {
                Some(format!(
                    "a string of at most {MAX_QUERY_TEXT_BYTES} bytes without control characters"
                ))
            }
            Self::Integer { min, max } => match value.parse::<u64>() {
                Ok(n) if (min..=max).contains(&n) => None,
                _ if max == u64::MAX => Some(format!("an integer of at least {min}")),
                _ => Some(format!("an integer from {min} to {max}")),
            },
            Self::OneOf(words) if !words.contains(&value) => Some(words.join(" or ")),
            // `?follow` alone says yes.
            Self::Flag if !["", "true", "false", "1", "0"].contains(&value) => {
                Some("true or false".into())
            }
            _ => None,
        }
    }
}

impl Call {
    pub(crate) fn backend(&self) -> &dyn Backend {
        &*self.backend
    }

    /// Parses a path parameter.
    pub(crate) fn part<T: FromStr<Err: std::fmt::Display>>(&self, name: &str) -> Reply<T> {
        let text = self.path.get(name).map_or("", String::as_str);
        text.parse().map_err(|e: T::Err| {
            Problem::bad_request(e.to_string(), format!("correct {{{name}}} in the path"))
        })
    }

    /// Returns a query parameter.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.query.get(name).map(String::as_str)
    }

    /// Parses a query parameter.
    pub(crate) fn parsed<T: FromStr<Err: std::fmt::Display>>(
        &self,
        name: &str,
    ) -> Reply<Option<T>> {
        let parsed = self.text(name).map(str::parse).transpose();
        parsed.map_err(|e: T::Err| Problem::bad_request(e.to_string(), format!("correct `{name}`")))
    }

    /// Returns a numeric query parameter, whose range is already checked.
    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.text(name)?.parse().ok()
    }

    pub(crate) fn flag(&self, name: &str) -> bool {
        matches!(self.text(name), Some("" | "true" | "1"))
    }

    pub(crate) fn consistency(&self) -> Consistency {
        match self.text("consistency") {
            Some("stale") => Consistency::Stale,
            _ => Consistency::Linearizable,
        }
    }

    /// Returns the body as text.
    pub(crate) fn body_text(&self) -> Reply<String> {
        String::from_utf8(self.body.to_vec()).map_err(|e| {
            let at = e.utf8_error().valid_up_to();
            Problem::bad_request(
                format!("the request body has invalid UTF-8 at byte {at}"),
                "encode the body as UTF-8",
            )
        })
    }

    /// Parses the body. Malformed JSON is a 400, and an unknown, missing or invalid field a 422.
    pub(crate) fn body<T: DeserializeOwned + Validate>(&self) -> Reply<T> {
        let Object::<T>(value) = self.parse_body().map_err(|e| {
            let code = match e.classify() {
                serde_json::error::Category::Data => Code::Invalid,
                _ => Code::BadRequest,
            };
            let next = "see GET /openapi.json for the request schema";
            Problem::new(code, format!("failed to parse the request body: {e}"), next)
        })?;
        value.validate()?;
        Ok(value)
    }

    /// Parses the body. As in JSON Schema, `4.0` is an integer.
    fn parse_body<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        match self.parse_json(&self.body) {
            Err(e) if e.to_string().starts_with("invalid type: floating point") => {
                let mut body: Value = serde_json::from_slice(&self.body)?;
                remove_zero_fractions(&mut body);
                self.parse_json(&serde_json::to_vec(&body)?)
            }
            parsed => parsed,
        }
    }

    /// Parses JSON. A caller who is authenticated as a person may omit `by`, and then the body.
    fn parse_json<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, serde_json::Error> {
        let actor = self.caller.as_ref().map(|caller| &caller.actor);
        if actor.is_some_and(|actor| actor.method == Method::Local) {
            return serde_json::from_slice(body);
        }
        let body: &[u8] = if body.is_empty() { b"{}" } else { body };
        match (serde_json::from_slice(body), actor) {
            (Err(e), Some(actor)) if e.to_string().starts_with("missing field `by`") => {
                let mut fields: serde_json::Map<_, _> = serde_json::from_slice(body)?;
                fields.insert("by".into(), actor.name.clone().into());
                serde_json::from_value(fields.into())
            }
            (parsed, _) => parsed,
        }
    }

    /// Returns a request header, if it is text.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the backend if the request is for a stale read.
    pub(crate) fn stale_source(&self) -> Option<Arc<dyn Backend>> {
        (self.consistency() == Consistency::Stale).then(|| self.backend.clone())
    }
}

/// Turns an object's fields such as `4.0` into integers. No request has a nested or negative one.
fn remove_zero_fractions(body: &mut Value) {
    let Value::Object(fields) = body else { return };
    for field in fields.values_mut().filter(|field| field.is_f64()) {
        // A whole number is displayed without a point or an exponent. Adding 0 turns -0 into 0.
        let text = field.as_f64().map(|number| (number + 0.0).to_string());
        if let Some(whole) = text.and_then(|text| text.parse::<u64>().ok()) {
            *field = whole.into();
        }
    }
}

/// Responds with JSON. The response to a stale read states its age.
pub(crate) async fn json_response<T: Serialize>(
    stale_source: Option<Arc<dyn Backend>>,
    value: impl Future<Output = Reply<T>>,
) -> Reply<Response> {
    let mut response = axum::Json(value.await?).into_response();
    if let Some(backend) = stale_source {
        let age = u64::try_from(backend.ledger_age().as_millis()).unwrap_or(u64::MAX);
        let headers = response.headers_mut();
        headers.insert("hale-consistency", HeaderValue::from_static("stale"));
        headers.insert("hale-age-ms", HeaderValue::from(age));
    }
    Ok(response)
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let code = self.code;
        let body = ErrorBody { error: self.into() };
        let mut response = (code.status(), axum::Json(body)).into_response();
        let challenge = HeaderValue::from_static("Bearer realm=\"hale\"");
        let (name, value) = match code {
            Code::Unauthorized => (header::WWW_AUTHENTICATE, challenge),
            Code::TooManyAttempts => (header::RETRY_AFTER, throttle::WINDOW.as_secs().into()),
            Code::Unavailable => (header::RETRY_AFTER, HeaderValue::from_static("1")),
            _ => return response,
        };
        response.headers_mut().insert(name, value);
        response
    }
}

impl Pace {
    /// Returns the timeout for the start of the response.
    pub(crate) const fn limit(self) -> Duration {
        match self {
            Self::Quick | Self::Stream => Duration::from_secs(30),
            Self::Long => Duration::from_secs(600),
        }
    }
}
