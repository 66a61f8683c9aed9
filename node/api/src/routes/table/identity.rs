//! The routes of users, policies and logins.

use crate::handlers as h;
use crate::identity::*;
use crate::request::ByRequest;
use crate::response::untyped::Text;
use crate::routes::parts::*;
use crate::routes::{Access, Content, Reach, Route};
use hale_model::access::Policy;
use hale_model::access::Role;

const HTML: Content = Content::of::<Text>("text/html");

const fn login(route: Route) -> Route {
    Route {
        access: Access::Login,
        ..route
    }
}

pub(super) const ROUTES: &[Route] = &[
    get(
        "/v1/whoami",
        "whoami",
        "Returns the caller's identity, role and scope",
        NONE,
        json::<Identity>(),
        |c| Box::pin(h::whoami(c)),
    )
    .needs(Role::Metrics, Reach::Any),
    get(
        "/v1/users",
        "users",
        "Lists users and OIDC sessions, without their tokens",
        READ,
        json::<Users>(),
        |c| Box::pin(h::users(c)),
    ),
    post(
        "/v1/users",
        "add_user",
        "Adds a user; only this response contains the token",
        json::<AddUserRequest>(),
        json::<NewUser>(),
        |c| Box::pin(h::add_user(c)),
    ),
    post(
        "/v1/users/{name}/role",
        "set_role",
        "Replaces a user's role and scope",
        json::<SetRoleRequest>(),
        json::<UserView>(),
        |c| Box::pin(h::set_role(c)),
    ),
    post(
        "/v1/users/{name}/rotate",
        "rotate_token",
        "Replaces a user's token; only this response contains the new one",
        json::<RotateRequest>(),
        json::<NewUser>(),
        |c| Box::pin(h::rotate_token(c)),
    ),
    delete(
        "/v1/users/{name}",
        "remove_user",
        "Removes a user, or all sessions with this name",
        json::<ByRequest>(),
        json::<UserView>(),
        |c| Box::pin(h::remove_user(c)),
    ),
    get(
        "/v1/policies",
        "policies",
        "Lists approval policies and returns the scope of local tokens",
        READ,
        json::<Policies>(),
        |c| Box::pin(h::policies(c)),
    )
    .needs(Role::Viewer, Reach::Any),
    post(
        "/v1/policies",
        "set_policy",
        "Creates an approval policy or replaces the one with the same name",
        json::<SetPolicyRequest>(),
        json::<Policy>(),
        |c| Box::pin(h::set_policy(c)),
    ),
    delete(
        "/v1/policies/{name}",
        "remove_policy",
        "Removes an approval policy",
        json::<ByRequest>(),
        json::<Policy>(),
        |c| Box::pin(h::remove_policy(c)),
    ),
    post(
        "/v1/local-token-scope",
        "set_local_token_scope",
        "Confines each node's local token to its own host, or lifts that",
        json::<LocalTokenRequest>(),
        json::<Policies>(),
        |c| Box::pin(h::set_local_token_scope(c)),
    ),
    post(
        "/v1/logout",
        "logout",
        "Ends the caller's OIDC session",
        json::<Empty>(),
        json::<Identity>(),
        |c| Box::pin(h::logout(c)),
    )
    .needs(Role::Metrics, Reach::Any),
    open(get(
        "/v1/login",
        "login_methods",
        "Returns whether OIDC login is configured",
        NONE,
        json::<LoginMethods>(),
        |c| Box::pin(h::login_methods(c)),
    )),
    login(post(
        "/v1/login/device",
        "start_device_login",
        "Starts an OIDC device login",
        json::<Empty>(),
        json::<DeviceLogin>(),
        |c| Box::pin(h::start_device_login(c)),
    )),
    login(post(
        "/v1/login/device/poll",
        "poll_device_login",
        "Returns a device login's session, once the person has confirmed it",
        json::<DevicePollRequest>(),
        json::<DevicePoll>(),
        |c| Box::pin(h::poll_device_login(c)),
    )),
    login(post(
        "/v1/login/token",
        "exchange_token",
        "Exchanges an ID token for a session",
        json::<ExchangeRequest>(),
        json::<NewUser>(),
        |c| Box::pin(h::exchange_token(c)),
    )),
    login(get(
        "/auth/login",
        "browser_login",
        "Sends a browser to the OIDC provider",
        NONE,
        HTML,
        |c| Box::pin(h::browser_login(c)),
    )),
    login(get(
        "/auth/callback",
        "browser_callback",
        "Completes a browser's login with the provider's `code` and `state`",
        NONE,
        HTML,
        |c| Box::pin(h::browser_callback(c)),
    )),
];
