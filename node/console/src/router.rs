//! The console's paths, and the steps that every request takes: session, form checks, rendering.

use crate::client::Client;
use crate::pages::{self, Visit};
use crate::params::{Params, url};
use crate::view::layout::{self, Page};
use crate::{Console, actions, assets, login, security};
use axum::Router;
use axum::body::to_bytes;
use axum::extract::{FromRequest, FromRequestParts, RawPathParams, Request, State};
use axum::http::request::Parts;
use axum::http::{Method, header};
use axum::middleware::map_response;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, get, post};
use hale_api::console::{LocalApi, Peer, is_same_secret};
use hale_api::{Code, Problem};
use hale_model::port::Later;
use std::sync::Arc;
use std::time::Duration;

/// The largest form.
const MAX_FORM_BYTES: usize = 64 << 10;
/// How long a form may take to arrive.
const FORM_TIMEOUT: Duration = Duration::from_secs(30);
/// The request header with which the script reloads a page.
const REFRESH_HEADER: &str = "hale-refresh";

/// The result of a request.
pub(crate) enum Reply {
    Page(Page),
    /// A form succeeded. The browser returns to the form's page, which shows this sentence.
    Done(String),
    Raw(Response),
}

type Handler = fn(Arc<Visit>) -> Later<Result<Reply, Problem>>;

macro_rules! page {
    ($render:path) => {
        |visit| Box::pin(async move { $render(&visit).await.map(Reply::Page) })
    };
}

macro_rules! action {
    ($perform:path) => {
        |visit| Box::pin(async move { $perform(&visit).await })
    };
}

const PAGES: [(&str, Handler); 26] = [
    ("/ui/", page!(pages::overview::page)),
    ("/ui/alerts", page!(pages::alerts::all)),
    ("/ui/alerts/{id}", action!(pages::alerts::one)),
    ("/ui/services", page!(pages::services::all)),
    ("/ui/services/{id}", page!(pages::services::one)),
    ("/ui/incidents", page!(pages::incidents::page)),
    (
        "/ui/incidents/deviations",
        page!(pages::incidents::deviations),
    ),
    ("/ui/incidents/{id}", page!(pages::incident::page)),
    ("/ui/incidents/{id}/proof", action!(actions::proof)),
    ("/ui/approvals", page!(pages::approvals::page)),
    ("/ui/autonomy", page!(pages::autonomy::page)),
    ("/ui/risks", page!(pages::risks::page)),
    ("/ui/changes", page!(pages::changes::page)),
    ("/ui/map", page!(pages::map::page)),
    ("/ui/hosts", page!(pages::hosts::page)),
    ("/ui/hosts/{id}", page!(pages::host::page)),
    ("/ui/hosts/{id}/metrics", page!(pages::host::metrics::page)),
    ("/ui/hosts/{id}/facts", page!(pages::host::facts::page)),
    ("/ui/hosts/{id}/why-not", page!(pages::host::why_not::page)),
    ("/ui/playbooks", page!(pages::playbooks::page)),
    ("/ui/playbooks/{id}", page!(pages::playbook::page)),
    ("/ui/audit", page!(pages::audit::page)),
    ("/ui/audit/entries/{id}", page!(pages::audit_entry::page)),
    ("/ui/audit/download", action!(actions::audit_download)),
    ("/ui/cluster", page!(pages::cluster::page)),
    ("/ui/{*id}", action!(unknown)),
];

const FORMS: [(&str, Handler); 13] = [
    ("/ui/approvals/{id}", action!(actions::answer)),
    ("/ui/maintenance", action!(actions::start_maintenance)),
    (
        "/ui/maintenance/{id}/end",
        action!(actions::end_maintenance),
    ),
    (
        "/ui/autonomy/{id}/revoke",
        action!(actions::revoke_standing),
    ),
    ("/ui/freeze", action!(actions::freeze)),
    ("/ui/thaw", action!(actions::thaw)),
    ("/ui/alerts/{id}/resolve", action!(actions::resolve)),
    ("/ui/alerts/{id}/silence", action!(actions::silence)),
    ("/ui/alerts/{id}/ack", action!(actions::acknowledge)),
    ("/ui/alerts/{id}/answer", action!(actions::answer_alert)),
    ("/ui/notes/{id}/close", action!(actions::close_note)),
    ("/ui/audit/verify", action!(actions::verify)),
    ("/ui/playbooks/{id}/dry-run", page!(pages::dry_run::page)),
];

/// Returns the console's routes.
pub fn routes(api: LocalApi) -> Router {
    let mut router = Router::new()
        .route("/ui", get(async || Redirect::to("/ui/")))
        .route("/ui/assets/{name}", get(assets::serve))
        .route("/ui/login", get(login::show).post(login::submit))
        .route("/ui/logout", post(login::log_out));
    let serve_with = |handler: Handler| {
        move |State(console): State<Arc<Console>>, received| serve(console, received, handler)
    };
    for (path, handler) in PAGES {
        router = router.route(path, get(serve_with(handler)));
    }
    for (path, handler) in FORMS {
        // A browser that reloads a form's result after a login asks for it with GET.
        let methods: MethodRouter<_> = get(async || Redirect::to("/ui/"));
        router = router.route(path, methods.post(serve_with(handler)));
    }
    router
        .layer(map_response(security::add_headers))
        .with_state(Arc::new(Console::new(api)))
}

async fn unknown(_: &Visit) -> Result<Reply, Problem> {
    let next = "choose a page from the menu";
    Err(Problem::new(Code::NotFound, "there is no such page", next))
}

/// A request whose form was read and, if it has one, came from this origin.
pub(crate) struct Received {
    pub(crate) head: Parts,
    pub(crate) peer: Peer,
    /// The form of a POST request, and otherwise the query.
    pub(crate) params: Params,
}

impl<S: Send + Sync> FromRequest<S> for Received {
    type Rejection = Response;

    async fn from_request(request: Request, _: &S) -> Result<Self, Response> {
        let received = Self::read(request).await;
        received.map_err(|problem| layout::bare_error(&problem))
    }
}

impl Received {
    async fn read(request: Request) -> Result<Self, Problem> {
        let (head, body) = request.into_parts();
        let peer = head.extensions.get::<Peer>().copied();
        let peer = peer.ok_or_else(|| Problem::internal("the request has no connection"))?;
        if head.method != Method::POST {
            let params = Params::parse(head.uri.query().unwrap_or_default().as_bytes());
            return Ok(Self { head, peer, params });
        }
        security::check_origin(&head.headers)?;
        let form = tokio::time::timeout(FORM_TIMEOUT, to_bytes(body, MAX_FORM_BYTES)).await;
        let Ok(Ok(form)) = form else {
            let message = "the form is larger than 64 KiB, or did not arrive within 30 s";
            return Err(Problem::new(Code::TooLarge, message, "shorten its text"));
        };
        let params = Params::parse(&form);
        Ok(Self { head, peer, params })
    }

    /// Fails if a form lacks its session's token.
    pub(crate) fn check_form(&self, csrf_token: &str) -> Result<(), Problem> {
        let is_form = self.head.method == Method::POST;
        match !is_form || is_same_secret(self.params.text("csrf"), csrf_token) {
            true => Ok(()),
            false => Err(security::forgery()),
        }
    }

    /// Returns the page that was requested, or the one that a form was on.
    fn page(&self) -> &str {
        match self.head.method == Method::POST {
            true => security::own_page(self.params.get("back")),
            false => security::own_page(self.head.uri.path_and_query().map(|p| p.as_str())),
        }
    }

    fn to_login(&self) -> Response {
        let next = Some(self.page()).filter(|page| *page != "/ui/");
        Redirect::to(&url("/ui/login", "next", next.unwrap_or_default())).into_response()
    }
}

async fn serve(console: Arc<Console>, mut received: Received, handler: Handler) -> Response {
    let visit = match begin(&console, &mut received).await {
        Ok(visit) => Arc::new(visit),
        Err(problem) if is_logged_out(&problem) => {
            let cookie = (console.sessions).end(&received.head.headers, received.peer.is_tls);
            return ([(header::SET_COOKIE, cookie)], received.to_login()).into_response();
        }
        Err(problem) => return layout::bare_error(&problem),
    };
    match handler(Arc::clone(&visit)).await {
        Ok(Reply::Page(page)) => layout::page(&visit, page),
        Ok(Reply::Done(notice)) => {
            visit.session.replace_notice(Some(notice));
            Redirect::to(&visit.url).into_response()
        }
        Ok(Reply::Raw(response)) => response,
        Err(problem) => layout::error(&visit, &problem),
    }
}

/// A revoked token counts as a failed login, so a limited address gets 429 for it.
fn is_logged_out(problem: &Problem) -> bool {
    matches!(problem.code, Code::Unauthorized | Code::TooManyAttempts)
}

async fn begin(console: &Arc<Console>, received: &mut Received) -> Result<Visit, Problem> {
    let session = console.sessions.find(&received.head.headers);
    let session =
        session.ok_or_else(|| Problem::new(Code::Unauthorized, "no session", "log in"))?;
    received.check_form(&session.csrf_token)?;
    let path = RawPathParams::from_request_parts(&mut received.head, &()).await;
    let id = (path.iter().flatten()).map(|(_, id)| id.to_owned()).next();
    let is_form = received.head.method == Method::POST;
    let is_refresh = received.head.headers.contains_key(REFRESH_HEADER);
    let api = Client {
        console: Arc::clone(console),
        peer: received.peer,
        token: session.credentials.token.clone(),
    };
    let notice = (!is_refresh && !is_form).then(|| session.replace_notice(None));
    let notice = notice.flatten();
    let me = api.get("/v1/whoami").await?;
    let (status, approvals) = pages::common_data(&api, notice.is_some()).await?;
    Ok(Visit {
        now: console.api.now(),
        url: received.page().to_owned(),
        params: received.params.clone(),
        id: id.unwrap_or_default(),
        api,
        session,
        me,
        status,
        approvals,
        notice,
        is_form,
    })
}
