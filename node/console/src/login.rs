//! Logging in with a link or a token, and logging out.

use crate::Console;
use crate::client::Client;
use crate::router::Received;
use crate::security::own_page;
use crate::session::{cookie, set_cookie};
use crate::view::{self, layout};
use axum::extract::State;
use axum::http::{Method, StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use hale_api::console::Credentials;
use hale_api::identity::Identity;
use hale_api::{Code, Problem};
use hale_model::access::{self, Role};
use maud::html;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// Remembers the requested page while the visitor gets a link or logs in at the OIDC provider.
const NEXT_COOKIE: &str = "hale_next";
const NEXT_LIFETIME: Duration = Duration::from_secs(600);

/// Shows the login form, or redeems a login link.
pub(crate) async fn show(State(console): State<Arc<Console>>, received: Received) -> Response {
    // A link checker's HEAD request must not use the link up.
    let code = (received.params.get("code")).filter(|_| received.head.method == Method::GET);
    match code.map(|code| console.api.redeem(code)) {
        None => form(&console, &received, None).await,
        Some(Ok(credentials)) => log_in(&console, &received, credentials).await,
        Some(Err(problem)) => form(&console, &received, Some(problem)).await,
    }
}

pub(crate) async fn submit(State(console): State<Arc<Console>>, received: Received) -> Response {
    let credentials = Credentials {
        token: received.params.text("token").to_owned(),
        claimed_name: None,
    };
    log_in(&console, &received, credentials).await
}

pub(crate) async fn log_out(State(console): State<Arc<Console>>, received: Received) -> Response {
    let (headers, is_tls) = (&received.head.headers, received.peer.is_tls);
    let session = console.sessions.find(headers);
    if let Some(Err(problem)) = session.as_ref().map(|s| received.check_form(&s.csrf_token)) {
        return layout::bare_error(&problem);
    }
    let cookie = console.sessions.end(headers, is_tls);
    if let Some(session) = session {
        let api = client(&console, &received, &session.credentials.token);
        let me = api.get::<Identity>("/v1/whoami").await;
        if me.is_ok_and(|me| me.method == access::Method::Oidc) {
            // If this fails, the token expires by itself.
            drop(
                api.send::<Value>(Method::POST, "/v1/logout", json!({}))
                    .await,
            );
        }
    }
    ([(header::SET_COOKIE, cookie)], Redirect::to("/ui/login")).into_response()
}

fn client(console: &Arc<Console>, received: &Received, token: &str) -> Client {
    Client {
        console: Arc::clone(console),
        peer: received.peer,
        token: token.to_owned(),
    }
}

fn next(received: &Received) -> &str {
    let remembered = || cookie(&received.head.headers, NEXT_COOKIE);
    own_page(received.params.get("next").or_else(remembered))
}

async fn log_in(console: &Arc<Console>, received: &Received, credentials: Credentials) -> Response {
    let is_tls = received.peer.is_tls;
    let api = client(console, received, &credentials.token);
    let started = match api.get::<Identity>("/v1/whoami").await {
        Ok(me) if me.role < Role::Viewer => Err(Problem::forbidden(format!(
            "{} has the role {}; the console needs viewer",
            me.name, me.role
        ))),
        Ok(_) => {
            console.sessions.end(&received.head.headers, is_tls);
            console.sessions.start(credentials, is_tls)
        }
        Err(problem) if problem.code == Code::Unauthorized => Err(Problem::new(
            Code::Unauthorized,
            "the token is unknown, has expired or was revoked",
            "run `hale ui` for a login link, or ask an admin for a new token",
        )),
        Err(problem) => Err(problem),
    };
    match started {
        Ok(session) => {
            let forget = set_cookie(NEXT_COOKIE, "", Duration::ZERO, is_tls);
            let cookies = [session, forget].map(|cookie| (header::SET_COOKIE, cookie));
            (AppendHeaders(cookies), Redirect::to(next(received))).into_response()
        }
        Err(problem) => form(console, received, Some(problem)).await,
    }
}

async fn form(console: &Arc<Console>, received: &Received, problem: Option<Problem>) -> Response {
    let methods = client(console, received, "")
        .get::<Value>("/v1/login")
        .await;
    let has_oidc = methods.is_ok_and(|methods| methods["oidc"] == true);
    let next = next(received);
    let is_logged_in = console.sessions.find(&received.head.headers);
    let body = html! {
        h1 { "Log in to Hale" }
        p.muted { "Node " (console.api.host()) }
        @if let Some(problem) = &problem { (view::problem(problem)) }
        @if is_logged_in.is_some() {
            p { "You are still logged in. " a href=(next) { "Continue to the console" } }
        }
        @if has_oidc {
            p { a.button.primary href="/auth/login" { "Log in with single sign-on" } }
        }
        form #login .stack method="post" action="/ui/login" {
            input type="hidden" name="next" value=(next);
            label { "Token" input type="password" name="token" required autocomplete="current-password"; }
            button.primary[!has_oidc] { "Log in" }
        }
        p.muted {
            "Or run " code { "hale ui" } " on this node's host, and open the link that it prints."
        }
    };
    let status = problem.map_or(StatusCode::OK, |problem| problem.code.status());
    let remember = set_cookie(NEXT_COOKIE, next, NEXT_LIFETIME, received.peer.is_tls);
    let page = layout::bare(status, "Log in", &body);
    ([(header::SET_COOKIE, remember)], page).into_response()
}
