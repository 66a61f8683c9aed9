//! Creates, uses, revokes and expires join tokens.

use super::{
    Applied, Ledger, LedgerEvent, RULES_WITH_FLEETS, RULES_WITH_RESERVES, Row, StoredToken,
    bad_entry, check, full, limits,
};
use hale_model::ledger::{EntryKind, MAX_HOST_PATTERNS, Refusal, Signed, Token, TokenTerms};
use hale_model::{HostName, NodeId, Timestamp, TokenId};
use serde::Deserialize;

impl Ledger {
    /// Returns the live tokens and the retained inactive ones.
    pub fn tokens(&self) -> impl Iterator<Item = &Token> {
        self.tokens.values().map(|stored| &stored.token)
    }

    /// Returns a token by its ID.
    pub fn token(&self, id: &TokenId) -> Option<&Token> {
        self.tokens.get(id).map(|stored| &stored.token)
    }

    /// Returns a token's terms, unless they are the default.
    pub fn token_terms(&self, id: &TokenId) -> Option<&TokenTerms> {
        self.token_terms.get(id)
    }

    /// Returns whether the nodes that a token admits may vote like any other.
    pub fn grants_vote(&self, id: &TokenId) -> bool {
        self.rules() < RULES_WITH_RESERVES
            || self.voting_tokens.contains(id)
            || self
                .token_terms(id)
                .is_none_or(|terms| terms.hosts.is_empty())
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
        let terms = self.stated_terms(&entry)?;
        let (ttl_ms, uses) = match terms.hosts.is_empty() {
            true => (limits::TOKEN_TTL_MS, limits::TOKEN_USES),
            false => (limits::LASTING_TOKEN_TTL_MS, limits::LASTING_TOKEN_USES),
        };
        check::ttl(token.ttl_ms, &ttl_ms)?;
        check::text("the name", &token.by, limits::MAX_BY_BYTES)?;
        if !uses.contains(&token.uses) {
            let (from, to) = (uses.start(), uses.end());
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
        self.evict_token_for(&token, &mut out)?;
        let id = token.id.clone();
        if terms != TokenTerms::default() {
            self.token_terms.insert(id.clone(), terms);
            self.touched.insert(Row::TokenTerms(id.clone()));
        }
        let stated = serde_json::from_slice::<serde_json::Value>(&entry.body).unwrap_or_default();
        if stated["may_vote"] == true && !self.grants_vote(&id) {
            self.voting_tokens.insert(id.clone());
            self.touched.insert(Row::VotingToken(id.clone()));
        }
        let made_for_ms = Some(token.ttl_ms);
        let since = index;
        self.tokens.insert(id.clone(), StoredToken { token, since });
        self.emit_token(&id, made_for_ms, &mut out);
        Ok(self.finish(entry, out))
    }

    /// Returns the terms that the entry of a token's creation states.
    fn stated_terms(&self, entry: &Signed) -> Result<TokenTerms, Refusal> {
        if self.rules() < RULES_WITH_FLEETS {
            return Ok(TokenTerms::default());
        }
        match serde_json::from_slice::<TokenTerms>(&entry.body) {
            Ok(terms) if terms.hosts.len() <= MAX_HOST_PATTERNS => Ok(terms),
            Ok(_) => Err(full("host patterns of a join token", MAX_HOST_PATTERNS)),
            Err(error) => bad_entry(format!("the token's terms are invalid: {error}")),
        }
    }

    /// Returns whether a token had expired at a time that a member states. The leader's timer starts
    /// over after each election, so a long one may never fire.
    fn had_expired(&self, token: &Token, at_ms: i64) -> bool {
        self.rules() >= RULES_WITH_FLEETS && token.expires_at_ms <= at_ms
    }

    /// Evicts the oldest inactive token if the table is full.
    fn evict_token_for(&mut self, new: &Token, out: &mut Applied) -> Result<(), Refusal> {
        if self.tokens.len() < limits::MAX_TOKENS {
            return Ok(());
        }
        let created_at_ms = new.expires_at_ms.saturating_sub_unsigned(new.ttl_ms);
        let has_ended = |token: &Token| !token.live || self.had_expired(token, created_at_ms);
        let ended = self.tokens.values().filter(|s| has_ended(&s.token));
        let oldest = ended.min_by_key(|stored| (stored.since, &stored.token.id));
        let Some(oldest) = oldest.map(|stored| stored.token.id.clone()) else {
            return Err(full(
                "active join tokens (revoke one with `hale token revoke`)",
                limits::MAX_TOKENS,
            ));
        };
        if self.token(&oldest).is_some_and(|token| token.live) {
            self.end_token(&oldest, out);
        }
        if self.token_terms.remove(&oldest).is_some() {
            self.touched.insert(Row::TokenTerms(oldest.clone()));
        }
        if self.voting_tokens.remove(&oldest) {
            self.touched.insert(Row::VotingToken(oldest.clone()));
        }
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

    /// Checks that a token can admit a host at the time that its enrolment states.
    pub(super) fn check_token(
        &self,
        id: &TokenId,
        host: &HostName,
        enrolment: &Signed,
    ) -> Result<(), Refusal> {
        #[derive(Deserialize)]
        struct Dated {
            at: Timestamp,
        }
        let dated = serde_json::from_slice::<Dated>(&enrolment.body).ok();
        let token = self.known_token(id)?;
        if dated.is_some_and(|dated| self.had_expired(token, dated.at.as_millis())) {
            return Err(Refusal::TokenExpired(id.clone()));
        }
        self.check_token_for(id, host)
    }

    /// Checks that a token can admit a host, whatever the time.
    ///
    /// # Errors
    /// Fails if the token is unknown, has ended, is used up or is limited to other names.
    pub fn check_token_for(&self, id: &TokenId, host: &HostName) -> Result<(), Refusal> {
        let known = self.known_token(id)?;
        if !known.live {
            return Err(Refusal::TokenExpired(id.clone()));
        }
        if known.uses_left == 0 {
            return Err(Refusal::TokenUsedUp(id.clone()));
        }
        let Some(terms) = self.token_terms(id).filter(|terms| !terms.admits(host)) else {
            return Ok(());
        };
        let patterns: Vec<String> = terms.hosts.iter().map(ToString::to_string).collect();
        Err(Refusal::Forbidden(format!(
            "token {id} admits only hosts named {}, not {host}; join under another name with \
             --host, or create a token with `hale token create`",
            patterns.join(" or ")
        )))
    }

    pub(super) fn spend_token(&mut self, id: &TokenId, node: NodeId, out: &mut Applied) {
        if !self.grants_vote(id) {
            self.reserves.insert(node);
            self.touched.insert(Row::Reserve(node));
        }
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
