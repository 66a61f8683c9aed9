//! Lists, creates and revokes join tokens.

use super::backend::NodeBackend;
use super::cluster::standalone_error;
use async_trait::async_trait;
use hale_api::backend::TokenBackend;
use hale_api::{
    ByRequest, Consistency, CreateTokenRequest, NewToken, Problem, Reply, TokenState, TokenView,
};
use hale_consensus::Ledger;
use hale_consensus::ledger::{RULES_WITH_FLEETS, RULES_WITH_RESERVES};
use hale_membership::join::JoinToken;
use hale_model::ledger::{Command, EntryKind, Token};
use hale_model::{Timestamp, TokenId};
use hale_storage::data_dir::fill_random;
use hale_support::now;
use serde_json::json;
use std::time::Duration;

#[async_trait]
impl TokenBackend for NodeBackend {
    async fn tokens(&self, consistency: Consistency) -> Reply<Vec<TokenView>> {
        let mut tokens: Vec<TokenView> = self
            .node
            .ledger(consistency, |l| {
                l.tokens().map(|t| token_view(l, t)).collect()
            })
            .await?;
        tokens.sort_by_key(|t| std::cmp::Reverse(t.expires_at));
        Ok(tokens)
    }

    async fn create_token(&self, request: CreateTokenRequest) -> Reply<NewToken> {
        let caller = &self.claiming(&request.by)?;
        let cluster = self.node.cluster.as_ref().ok_or_else(standalone_error)?;
        let rules = self.node.ledger(Consistency::Linearizable, Ledger::rules);
        let rules = rules.await?;
        if request.may_vote && rules < RULES_WITH_RESERVES {
            return Err(Problem::refused(
                "a token cannot state a right to vote until every running node has been upgraded",
                "`hale members` shows their versions",
            ));
        }
        let has_terms = rules >= RULES_WITH_FLEETS;
        if !has_terms && !request.hosts.is_empty() {
            return Err(Problem::refused(
                "a token cannot be limited to hosts until every running node has been upgraded",
                "`hale members` shows their versions",
            ));
        }
        let (mut entropy, mut secret) = ([0u8; 5], [0u8; 32]);
        fill_random(&mut entropy).map_err(|e| Problem::internal(e.to_string()))?;
        fill_random(&mut secret).map_err(|e| Problem::internal(e.to_string()))?;
        let id = TokenId::of(entropy);
        let token = JoinToken::new(id.as_str(), secret);
        let ttl = Duration::from_secs(request.ttl_seconds);
        let expires_at = now().plus(ttl);
        let uses = u32::try_from(request.uses).unwrap_or(u32::MAX);
        let body = json!({
            "schema": "hale.token.v1",
            "token": id,
            "uses": uses,
            "hosts": request.hosts,
            "may_replace": has_terms && request.may_replace,
            "may_vote": request.may_vote || request.hosts.is_empty(),
            "by": caller.name(),
            "expires_at": expires_at,
            "at": now(),
        });
        let entry = self.node.signed_as(caller, EntryKind::Token, body)?;
        self.node
            .propose_as(
                caller,
                Command::CreateToken {
                    id: id.clone(),
                    verifier: token.verifier(),
                    uses,
                    ttl_ms: request.ttl_seconds.saturating_mul(1000),
                    by: caller.name(),
                    expires_at_ms: expires_at.as_millis(),
                    entry,
                },
            )
            .await?;
        let created = self
            .node
            .ledger(Consistency::Linearizable, |l| view_of(l, &id))
            .await?;
        let view = created.ok_or_else(|| no_token(&id))?;
        let text = token.reveal();
        Ok(NewToken {
            // A shell would take the brackets of an IPv6 address for a pattern.
            join: match cluster.advertised {
                seed if seed.is_ipv6() => format!("hale join '{seed}' --token {text}"),
                seed => format!("hale join {seed} --token {text}"),
            },
            token: text,
            view,
        })
    }

    async fn revoke_token(&self, id: String, request: ByRequest) -> Reply<TokenView> {
        let caller = &self.claiming(&request.by)?;
        let id = TokenId::new(id.clone()).map_err(|_| no_token(&id))?;
        let previous = self
            .node
            .ledger(Consistency::Linearizable, |l| view_of(l, &id))
            .await?;
        let previous = previous.ok_or_else(|| no_token(&id))?;
        let body = json!({
            "schema": "hale.token-revoked.v1",
            "token": id,
            "by": caller.name(),
            "at": now(),
        });
        let entry = self.node.signed_as(caller, EntryKind::Token, body)?;
        let by = caller.name();
        self.node
            .propose_as(caller, Command::RevokeToken { id, by, entry })
            .await?;
        Ok(previous)
    }
}

fn no_token(id: impl std::fmt::Display) -> Problem {
    Problem::not_found("token", id, "hale token ls")
}

fn view_of(ledger: &Ledger, id: &TokenId) -> Option<TokenView> {
    ledger.token(id).map(|token| token_view(ledger, token))
}

fn token_view(ledger: &Ledger, token: &Token) -> TokenView {
    let terms = ledger.token_terms(&token.id).cloned().unwrap_or_default();
    let expires_at = Timestamp::from_millis(token.expires_at_ms);
    TokenView {
        id: token.id.to_string(),
        uses: u64::from(token.uses),
        uses_left: u64::from(token.uses_left),
        hosts: terms.hosts.into_iter().map(String::from).collect(),
        may_replace: terms.may_replace,
        may_vote: ledger.grants_vote(&token.id),
        by: token.by.clone(),
        expires_at,
        state: match token {
            _ if !token.live || expires_at <= now() => TokenState::Expired,
            t if t.uses_left == 0 => TokenState::UsedUp,
            _ => TokenState::Valid,
        },
    }
}
