//! Handlers of the routes of users and policies.

use crate::backend::Reply;
use crate::call::{Call, now};
use crate::identity::{
    AddUserRequest, Empty, Identity, LocalTokenRequest, NewUser, Policies, RotateRequest,
    SetPolicyRequest, SetRoleRequest, UserView, Users,
};
use crate::problem::Problem;
use crate::request::{ByRequest, Consistency};
use hale_model::access::{AccessChange, Method, Policy, User, UserToken, verifier_of};
use std::time::Duration;

fn new_token() -> Reply<UserToken> {
    UserToken::generate().map_err(|e| Problem::internal(e.to_string()))
}

/// Returns the user that the path names.
async fn named_user(c: &Call) -> Reply<User> {
    let name: String = c.part("name")?;
    let users = c.backend().users(Consistency::Linearizable).await?;
    let found = users.into_iter().find(|user| user.name == name);
    found.ok_or_else(|| Problem::not_found("user", name.escape_debug(), "hale user ls"))
}

pub(crate) async fn users(c: Call) -> Reply<Users> {
    let users = c.backend().users(c.consistency()).await?;
    let users = users.iter().map(UserView::from).collect();
    Ok(Users { users })
}

pub(crate) async fn add_user(c: Call) -> Reply<NewUser> {
    let AddUserRequest {
        name,
        role,
        scope,
        ttl_seconds,
        by,
    } = c.body()?;
    let (token, issued_at) = (new_token()?, now());
    let user = User {
        name,
        role,
        scope,
        subject: None,
        verifier: token.verifier(),
        issued_at,
        expires_at: ttl_seconds.map(|s| issued_at.plus(Duration::from_secs(s))),
    };
    let added = NewUser::new(&user, &token);
    c.backend()
        .change_access(AccessChange::UserAdded { user }, by)
        .await?;
    Ok(added)
}

pub(crate) async fn set_role(c: Call) -> Reply<UserView> {
    let SetRoleRequest { role, scope, by } = c.body()?;
    let old = named_user(&c).await?;
    let user = User {
        role,
        scope: scope.unwrap_or(old.scope),
        ..old
    };
    let view = UserView::from(&user);
    let User { name, scope, .. } = user;
    c.backend()
        .change_access(AccessChange::RoleChanged { name, role, scope }, by)
        .await?;
    Ok(view)
}

pub(crate) async fn rotate_token(c: Call) -> Reply<NewUser> {
    let RotateRequest { ttl_seconds, by } = c.body()?;
    let old = named_user(&c).await?;
    let old_lifetime = old.expires_at.map(|at| at.since(old.issued_at));
    let lifetime = ttl_seconds.map(Duration::from_secs).or(old_lifetime);
    let (token, issued_at) = (new_token()?, now());
    let (verifier, expires_at) = (token.verifier(), lifetime.map(|d| issued_at.plus(d)));
    let name = old.name.clone();
    let change = AccessChange::TokenRotated {
        name,
        verifier,
        issued_at,
        expires_at,
    };
    c.backend().change_access(change, by).await?;
    Ok(NewUser::new(
        &User {
            verifier,
            issued_at,
            expires_at,
            ..old
        },
        &token,
    ))
}

pub(crate) async fn remove_user(c: Call) -> Reply<UserView> {
    let ByRequest { by } = c.body()?;
    let user = named_user(&c).await?;
    let name = user.name.clone();
    c.backend()
        .change_access(AccessChange::UserRemoved { name }, by)
        .await?;
    Ok(UserView::from(&user))
}

pub(crate) async fn logout(c: Call) -> Reply<Identity> {
    let Empty {} = c.body()?;
    let caller = c.caller()?;
    let Some(key) = caller
        .key
        .as_ref()
        .filter(|_| caller.actor.method == Method::Oidc)
    else {
        return Err(Problem::refused(
            format!(
                "cannot log out: {} has a token, not a session",
                caller.name()
            ),
            "an admin revokes a token with `hale user rotate` or `hale user rm`",
        ));
    };
    let verifier = verifier_of(&key.node_id());
    c.backend()
        .change_access(AccessChange::Logout { verifier }, String::new())
        .await?;
    Ok(Identity::from(caller))
}

pub(crate) async fn set_policy(c: Call) -> Reply<Policy> {
    let request: SetPolicyRequest = c.body()?;
    let policy = Policy {
        name: request.name,
        scope: request.scope,
        approvers: request.approvers,
        exclude_requester: request.exclude_requester,
    };
    let change = AccessChange::PolicySet {
        policy: policy.clone(),
    };
    c.backend().change_access(change, request.by).await?;
    Ok(policy)
}

pub(crate) async fn remove_policy(c: Call) -> Reply<Policy> {
    let (name, ByRequest { by }): (String, _) = (c.part("name")?, c.body()?);
    let all = c.backend().policies(Consistency::Linearizable).await?;
    let found = all.policies.into_iter().find(|policy| policy.name == name);
    let policy =
        found.ok_or_else(|| Problem::not_found("policy", name.escape_debug(), "hale policy ls"))?;
    c.backend()
        .change_access(AccessChange::PolicyRemoved { name }, by)
        .await?;
    Ok(policy)
}

pub(crate) async fn set_local_token_scope(c: Call) -> Reply<Policies> {
    let LocalTokenRequest { scope, by } = c.body()?;
    c.backend()
        .change_access(AccessChange::LocalTokenScope { scope }, by)
        .await?;
    c.backend().policies(Consistency::Linearizable).await
}
