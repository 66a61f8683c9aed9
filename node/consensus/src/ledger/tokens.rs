//! Creates, uses, revokes and expires join tokens.

use super::{Applied, Ledger, LedgerEvent, Row, StoredToken, bad_entry, check, full, limits};
use hale_model::TokenId;
use hale_model::ledger::{EntryKind, Refusal, Signed, Token};

impl Ledger {
    /// Returns the live tokens and the retained inactive ones.
    pub fn tokens(&self) -> impl Iterator<Item = &Token> {
        self.tokens.values().map(|stored| &stored.token)
    }

    /// Returns a token by its ID.
    pub fn token(&self, id: &TokenId) -> Option<&Token> {
        self.tokens.get(id).map(|stored| &stored.token)
    }

    fn known_token(&self, id: &TokenId) -> Result<&Token, Refusal> {
        self.token(id)
            .ok_or_else(|| Refusal::UnknownToken(id.clone()))
    }

    pub(super) fn create_token(
        &mut self,
        index: u64,
        token: Token,
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        check::ttl(token.ttl_ms, &limits::TOKEN_TTL_MS)?;
        check::text("the name", &token.by, limits::MAX_BY_BYTES)?;
        if !limits::TOKEN_USES.contains(&token.uses) {
            let (from, to) = (limits::TOKEN_USES.start(), limits::TOKEN_USES.end());
            return bad_entry(format!(
                "a token for {} uses is not in the range {from} to {to}",
                token.uses
            ));
        }
        self.check(&entry, EntryKind::Token)?;
        if let Some(known) = self.token(&token.id) {
            if known.verifier == token.verifier && known.by == token.by && known.live {
                return Ok(Applied::nothing());
            }
            let id = &token.id;
            return bad_entry(format!("token {id} already exists"));
        }
        let mut out = Applied::nothing();
        self.evict_token()?;
        let id = token.id.clone();
        let made_for_ms = Some(token.ttl_ms);
        let since = index;
        self.tokens.insert(id.clone(), StoredToken { token, since });
        self.emit_token(&id, made_for_ms, &mut out);
        Ok(self.finish(entry, out))
    }

    /// Evicts the oldest inactive token if the table is full.
    fn evict_token(&mut self) -> Result<(), Refusal> {
        if self.tokens.len() < limits::MAX_TOKENS {
            return Ok(());
        }
        let ended = self.tokens.values().filter(|stored| !stored.token.live);
        let oldest = ended.min_by_key(|stored| (stored.since, &stored.token.id));
        let Some(oldest) = oldest.map(|stored| stored.token.id.clone()) else {
            return Err(full(
                "active join tokens (revoke one with `hale token revoke`)",
                limits::MAX_TOKENS,
            ));
        };
        self.tokens.remove(&oldest);
        self.touched.insert(Row::Token(oldest));
        Ok(())
    }

    pub(super) fn revoke_token(
        &mut self,
        id: &TokenId,
        by: &str,
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        check::text("the name", by, limits::MAX_BY_BYTES)?;
        self.check(&entry, EntryKind::Token)?;
        let known = self.known_token(id)?;
        let mut out = Applied::nothing();
        if !known.live {
            return Ok(out);
        }
        self.end_token(id, &mut out);
        Ok(self.finish(entry, out))
    }

    pub(super) fn expire_token(&mut self, id: &TokenId) -> Result<Applied, Refusal> {
        let known = self.known_token(id)?;
        let mut out = Applied::nothing();
        if known.live {
            self.end_token(id, &mut out);
        }
        Ok(out)
    }

    fn end_token(&mut self, id: &TokenId, out: &mut Applied) {
        if let Some(stored) = self.tokens.get_mut(id) {
            stored.token.live = false;
            self.emit_token(id, None, out);
        }
    }

    /// Checks that a token can admit a node.
    pub(super) fn check_token(&self, id: &TokenId) -> Result<(), Refusal> {
        let known = self.known_token(id)?;
        if !known.live {
            return Err(Refusal::TokenExpired(id.clone()));
        }
        if known.uses_left == 0 {
            return Err(Refusal::TokenUsedUp(id.clone()));
        }
        Ok(())
    }

    pub(super) fn spend_token(&mut self, id: &TokenId, out: &mut Applied) {
        if let Some(stored) = self.tokens.get_mut(id) {
            stored.token.uses_left = stored.token.uses_left.saturating_sub(1);
            self.emit_token(id, None, out);
        }
    }

    fn emit_token(&mut self, id: &TokenId, made_for_ms: Option<u64>, out: &mut Applied) {
        let Some(token) = self.token(id) else {
            return;
        };
        let event = LedgerEvent::Token {
            id: id.clone(),
            uses_left: token.uses_left,
            live: token.live,
            made_for_ms,
        };
        self.touched.insert(Row::Token(id.clone()));
        out.news.push(event);
    }
}
