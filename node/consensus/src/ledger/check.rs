//! Validates commands before they change any state.

use super::{Ledger, RULES_WITH_COFACTOR, RULES_WITH_USERS, bad_entry, full, upgrade_required};
use hale_model::ledger::{EntryKind, MAX_BODY_BYTES, Refusal, Signed};
use hale_model::{NodeId, canonical};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::ops::RangeInclusive;

/// Checks a text's length.
pub(super) fn text(what: &str, text: &str, limit: usize) -> Result<(), Refusal> {
    size(what, text.len(), limit)
}

pub(super) fn size(what: &str, len: usize, limit: usize) -> Result<(), Refusal> {
    if len <= limit {
        return Ok(());
    }
    bad_entry(format!("{what} has {len} bytes; the limit is {limit}"))
}

/// Checks that a TTL is within its range.
pub(super) fn ttl(ttl_ms: u64, range: &RangeInclusive<u64>) -> Result<(), Refusal> {
    if range.contains(&ttl_ms) {
        return Ok(());
    }
    let (from, to) = (range.start(), range.end());
    bad_entry(format!(
        "a TTL of {ttl_ms} ms is not between {from} and {to} ms"
    ))
}

/// Checks that bytes are canonical JSON (RFC 8785).
pub(super) fn canonical(what: &str, bytes: &[u8]) -> Result<(), Refusal> {
    match canonical::is_canonical(bytes) {
        Ok(true) => Ok(()),
        Ok(false) => bad_entry(format!("{what} is not canonical JSON (RFC 8785)")),
        Err(e) => bad_entry(format!("{what} is not JSON: {e}")),
    }
}

/// Checks that a table with `count` items can take another.
pub(super) fn capacity(what: &str, count: usize, limit: usize) -> Result<(), Refusal> {
    (count < limit)
        .then_some(())
        .ok_or_else(|| full(what, limit))
}

impl Ledger {
    pub(super) fn check_member(&self, node: &NodeId) -> Result<(), Refusal> {
        let is_member = self.is_enrolled(node);
        is_member.then_some(()).ok_or(Refusal::UnknownNode(*node))
    }

    pub(super) fn check_rules(&self, rules: u32) -> Result<(), Refusal> {
        let is_in_force = self.rules() >= rules;
        is_in_force.then_some(()).ok_or_else(upgrade_required)
    }

    /// Checks that an entry may be logged: its signer's membership, its kind, size and encoding,
    /// and then the more expensive signature.
    pub(super) fn check(&self, signed: &Signed, kind: EntryKind) -> Result<(), Refusal> {
        self.check_member(&signed.signer)?;
        self.check_signed(signed, kind)?;
        self.check_claims(signed).map(drop)
    }

    /// Checks an entry and parses its body.
    pub(super) fn read<T: DeserializeOwned>(
        &self,
        signed: &Signed,
        kind: EntryKind,
    ) -> Result<T, Refusal> {
        self.check(signed, kind)?;
        let parsed = match serde_json::from_slice(&signed.body) {
            // `authorize` has checked the actor, which is not part of the typed body.
            Ok(Value::Object(mut body)) if self.rules() >= RULES_WITH_USERS => {
                body.remove("actor");
                T::deserialize(Value::Object(body))
            }
            _ => serde_json::from_slice(&signed.body),
        };
        parsed.map_err(|e| {
            Refusal::BadEntry(format!(
                "the body is not a valid {} entry: {e}",
                kind.as_str()
            ))
        })
    }

    /// Like [`Ledger::check`], but accepts any signer.
    pub(super) fn check_signed(&self, signed: &Signed, kind: EntryKind) -> Result<(), Refusal> {
        check_format(signed, kind)?;
        let verified = if self.rules() < RULES_WITH_COFACTOR {
            signed.verify_strictly()
        } else {
            signed.verify()
        };
        verified.map_err(|_| Refusal::BadSignature)
    }
}

/// Checks an entry's kind, size and encoding.
fn check_format(signed: &Signed, kind: EntryKind) -> Result<(), Refusal> {
    if signed.kind != kind {
        let (wanted, found) = (kind.as_str(), signed.kind.as_str());
        return bad_entry(format!("expected entry kind {wanted}, found {found}"));
    }
    size("the body", signed.body.len(), MAX_BODY_BYTES)?;
    canonical("the body", &signed.body)
}
