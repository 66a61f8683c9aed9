//! The routes of users, policies and logins.

use crate::handlers as h;
use crate::identity::*;
use crate::request::ByRequest;
use crate::response::untyped::Text;
use crate::routes::parts::*;
use crate::routes::{Access, Content, Reach, Route};
use hale_model::access::Role;

const HTML: Content = Content::of::<Text>("text/html");

pub(super) fn routes() -> Vec<Route> {
    vec![
        get("/v1/whoami", "whoami")
            .about("Returns the caller's identity, role and scope")
            .needs(Role::Metrics, Reach::Any)
            .for_deployers()
            .json(async |c| Ok(Identity::from(c.caller()?))),
        get("/v1/users", "users")
            .about("Lists users and OIDC sessions, without their tokens")
            .query(READ)
            .json(h::users),
        post("/v1/users", "add_user")
            .about("Adds a user; only this response contains the token")
            .body(json::<AddUserRequest>())
            .json(h::add_user),
        post("/v1/users/{name}/role", "set_role")
            .about("Replaces a user's role and scope")
            .body(json::<SetRoleRequest>())
            .json(h::set_role),
        post("/v1/users/{name}/rotate", "rotate_token")
            .about("Replaces a user's token; only this response contains the new one")
            .body(json::<RotateRequest>())
            .json(h::rotate_token),
        delete("/v1/users/{name}", "remove_user")
            .about("Removes a user, or all sessions with this name")
            .body(json::<ByRequest>())
            .json(h::remove_user),
        get("/v1/policies", "policies")
            .about("Lists approval policies and returns the scope of local tokens")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(async |c| c.backend().policies(c.consistency()).await),
        post("/v1/policies", "set_policy")
            .about("Creates an approval policy or replaces the one with the same name")
            .body(json::<SetPolicyRequest>())
            .json(h::set_policy),
        delete("/v1/policies/{name}", "remove_policy")
            .about("Removes an approval policy")
            .body(json::<ByRequest>())
            .json(h::remove_policy),
        post("/v1/local-token-scope", "set_local_token_scope")
            .about("Confines each node's local token to its own host, or lifts that")
            .body(json::<LocalTokenRequest>())
            .json(h::set_local_token_scope),
        post("/v1/logout", "logout")
            .about("Ends the caller's OIDC session")
            .needs(Role::Metrics, Reach::Any)
            .body(json::<Empty>())
            .json(h::logout),
        get("/v1/login", "login_methods")
            .about("Returns whether OIDC login is configured")
            .access(Access::Open)
            .json(h::login_methods),
        post("/v1/login/device", "start_device_login")
            .about("Starts an OIDC device login")
            .access(Access::Login)
            .body(json::<Empty>())
            .json(h::start_device_login),
        post("/v1/login/device/poll", "poll_device_login")
            .about("Returns a device login's session, once the person has confirmed it")
            .access(Access::Login)
            .body(json::<DevicePollRequest>())
            .json(h::poll_device_login),
        post("/v1/login/token", "exchange_token")
            .about("Exchanges an ID token for a session")
            .access(Access::Login)
            .body(json::<ExchangeRequest>())
            .json(async |c| c.backend().exchange_token(c.body()?).await),
        get("/auth/login", "browser_login")
            .about("Sends a browser to the OIDC provider")
            .access(Access::Login)
            .respond(HTML, h::browser_login),
        get("/auth/callback", "browser_callback")
            .about("Completes a browser's login with the provider's `code` and `state`")
            .access(Access::Login)
            .respond(HTML, h::browser_callback),
    ]
}
