//! Handlers of the routes of members, join tokens, budgets and backups.

use super::download;
use crate::backend::Reply;
use crate::call::Call;
use crate::request::validate_name;
use crate::response::envelopes::{Budgets, Members, Tokens};
use crate::response::{BudgetView, MemberView, TokenView};
use axum::response::Response;

pub(crate) async fn members(c: Call) -> Reply<Members> {
    let members = c.backend().members(c.consistency()).await?;
    Ok(Members { members })
}

pub(crate) async fn remove_member(c: Call) -> Reply<MemberView> {
    let request = c.body()?;
    c.backend().remove_member(c.part("node")?, request).await
}

pub(crate) async fn tokens(c: Call) -> Reply<Tokens> {
    let tokens = c.backend().tokens(c.consistency()).await?;
    Ok(Tokens { tokens })
}

pub(crate) async fn revoke_token(c: Call) -> Reply<TokenView> {
    let id: String = c.part("id")?;
    validate_name("token id", &id)?;
    let request = c.body()?;
    c.backend().revoke_token(id, request).await
}

pub(crate) async fn budgets(c: Call) -> Reply<Budgets> {
    let budgets = c.backend().budgets(c.consistency()).await?;
    Ok(Budgets { budgets })
}

pub(crate) async fn remove_budget(c: Call) -> Reply<BudgetView> {
    let name: String = c.part("name")?;
    validate_name("budget name", &name)?;
    let request = c.body()?;
    c.backend().remove_budget(name, request).await
}

pub(crate) async fn backup(c: Call) -> Reply<Response> {
    download(&c, "application/octet-stream", c.backend().backup()).await
}
