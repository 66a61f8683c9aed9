//! The definition of a route, and the router built from the route table. Query validation and the
//! OpenAPI document use the same table.

mod access;
mod parts;
mod table;

pub use access::{Permission, Reach};
pub use table::ROUTES;

use crate::call::{Api, Call, dispatch};
use crate::console::{LocalApi, Mount};
use crate::problem::{Code, Problem};
use axum::Router;
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{DefaultBodyLimit, RawPathParams, Request, State};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, MethodRouter};
use hale_model::port::Later;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The maximum length of a query parameter's value.
pub(crate) const MAX_QUERY_TEXT_BYTES: usize = 512;

/// An HTTP method.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    /// Reads.
    Get,
    /// Creates a resource or performs an action.
    Post,
    /// Removes a resource.
    Delete,
}

/// The authentication that a route requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// None.
    Open,
    /// None, because it is a step of a login. Failures count against the client's address.
    Login,
    /// A bearer token with the route's [`Permission`].
    Token,
}

/// A route's timeout class.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// 30 s.
    Quick,
    /// 10 min, for handlers that read the whole audit log.
    Long,
    /// 30 s until the response starts, then unlimited.
    Stream,
}

/// The type of a query parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueKind {
    /// Any text without control characters, up to 512 bytes.
    Text,
    /// The name or ID of a host, service, playbook or incident.
    Name,
    /// An RFC 3339 timestamp.
    Time,
    /// An integer.
    Integer {
        /// The minimum.
        min: u64,
        /// The maximum.
        max: u64,
    },
    /// One of these values.
    OneOf(&'static [&'static str]),
    /// `true` or `false`; the name alone means true.
    Flag,
}

/// A query parameter.
#[derive(Debug, Clone, Copy)]
pub struct Parameter {
    /// The parameter's name.
    pub name: &'static str,
    /// The parameter's type.
    pub kind: ValueKind,
    /// The description in the OpenAPI document.
    pub about: &'static str,
}

/// The media type and schema of a request or response body.
#[derive(Debug, Clone, Copy)]
pub struct Content {
    /// The media type.
    pub media: &'static str,
    /// Returns the schema's component name.
    pub schema_name: fn() -> Cow<'static, str>,
    /// Registers the schema with a generator and returns a reference to it.
    pub(crate) schema: fn(&mut SchemaGenerator) -> Schema,
}

impl Content {
    /// Describes a body that has the schema of `T`.
    pub(crate) const fn of<T: JsonSchema>(media: &'static str) -> Self {
        Self {
            media,
            schema_name: T::schema_name,
            schema: SchemaGenerator::subschema_for::<T>,
        }
    }

    /// Describes a JSON body of type `T`.
    pub(crate) const fn json<T: JsonSchema>() -> Self {
        Self::of::<T>("application/json")
    }
}

/// A request handler.
pub(crate) type Handler = Box<dyn Fn(Call) -> Later<Result<Response, Problem>> + Send + Sync>;

/// One method of one path.
pub struct Route {
    /// The method.
    pub verb: Verb,
    /// The path, with its parts in braces.
    pub path: &'static str,
    /// The OpenAPI operation ID.
    pub name: &'static str,
    /// The summary in the OpenAPI document.
    pub about: &'static str,
    /// The required authentication.
    pub access: Access,
    /// The role and scope that a token needs.
    pub permission: Permission,
    /// The timeout class.
    pub pace: Pace,
    /// The supported query parameters; others are rejected.
    pub query: &'static [Parameter],
    /// The request body.
    pub body: Option<Content>,
    /// The body of a successful response.
    pub response: Content,
    pub(crate) handler: Handler,
}

impl Route {
    /// Returns whether the route is a step of a browser's login, which responds with a redirect.
    pub fn is_redirect(&self) -> bool {
        self.path.starts_with("/auth/")
    }
}

impl Verb {
    /// Returns the lowercase name that OpenAPI uses.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Post => "post",
            Self::Delete => "delete",
        }
    }

    const fn filter(self) -> MethodFilter {
        match self {
            Self::Get => MethodFilter::GET,
            Self::Post => MethodFilter::POST,
            Self::Delete => MethodFilter::DELETE,
        }
    }
}

/// Builds the router from the route table, and adds the console's routes.
pub(crate) fn router(api: Arc<Api>, console: Option<Mount>) -> Router {
    let mut paths: BTreeMap<&'static str, MethodRouter<Arc<Api>>> = BTreeMap::new();
    for route in ROUTES.iter() {
        let handler =
            move |State(api): State<Arc<Api>>,
                  path: Result<RawPathParams, RawPathParamsRejection>,
                  request: Request| { dispatch(route, api, path, request) };
        let methods = paths.remove(route.path).unwrap_or_default();
        paths.insert(route.path, methods.on(route.verb.filter(), handler));
    }
    let mut router = Router::new();
    for (path, methods) in paths {
        router = router.route(path, methods);
    }
    let mut router = router
        .fallback(unknown_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(DefaultBodyLimit::max(crate::call::MAX_BODY_BYTES))
        .with_state(api.clone());
    if let Some(mount) = console {
        let pages = mount(LocalApi::new(api.clone(), router.clone()));
        router = router.merge(pages);
    }
    router.layer(middleware::from_fn_with_state(api, around))
}

/// Checks the connection and Host header of every request and adds the headers that keep responses private.
async fn around(State(api): State<Arc<Api>>, request: Request, next: Next) -> Response {
    let mut response = match api.door.check_connection(&request) {
        Ok(()) => next.run(request).await,
        Err(problem) => problem.into_response(),
    };
    let headers = response.headers_mut();
    for (name, value) in [
        ("cache-control", "no-store"),
        ("x-content-type-options", "nosniff"),
        ("referrer-policy", "no-referrer"),
    ] {
        let header = headers.entry(HeaderName::from_static(name));
        header.or_insert(HeaderValue::from_static(value));
    }
    response
}

async fn unknown_path(State(api): State<Arc<Api>>, request: Request) -> Response {
    let path: String = request.uri().path().chars().take(80).collect();
    let next = "see GET /openapi.json for the paths, or open /ui/ for the console";
    unrouted(&api, Code::NotFound, format!("unknown path {path}"), next)
}

async fn wrong_method(State(api): State<Arc<Api>>, request: Request) -> Response {
    let message = format!("method {} is not allowed for this path", request.method());
    let next = "use a method from the Allow header; see GET /openapi.json for details";
    unrouted(&api, Code::MethodNotAllowed, message, next)
}

/// Counts and rejects a request that matches no route.
fn unrouted(api: &Api, code: Code, message: String, next: &str) -> Response {
    api.meter
        .count("none", code.status().as_u16(), Duration::ZERO);
    Problem::new(code, message, next).into_response()
}
