//! What the body of an intent, a record or an approval states about its host, incident and lease.
//! The ledger and the verifier compare it with the entry's signer.

use hale_model::NodeId;
use hale_model::ledger::EntryKind;
use serde::Deserialize;

/// The members of a body that identify its subject.
#[derive(Debug, Default, Deserialize)]
pub struct Claims {
    schema: Option<String>,
    approval: Option<String>,
    incident: Option<String>,
    incident_id: Option<String>,
    plan: Option<Plan>,
    incident_context: Option<Context>,
    audit_metadata: Option<Metadata>,
}

#[derive(Debug, Deserialize)]
struct Plan {
    host: Option<String>,
    incident: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Context {
    host: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Metadata {
    node_id: Option<String>,
    fence: Option<u64>,
}

impl Claims {
    /// Returns whether entries of a kind are attributed to a host.
    pub fn apply_to(kind: EntryKind) -> bool {
        matches!(
            kind,
            EntryKind::Intent | EntryKind::Record | EntryKind::Approval
        )
    }

    /// Reads a body.
    ///
    /// # Errors
    /// Fails if it is not a JSON object, or one of the members has the wrong type.
    pub fn of(body: &[u8]) -> Result<Self, String> {
        // serde would also read a struct from an array.
        if !body.trim_ascii_start().starts_with(b"{") {
            return Err("the body is not a JSON object".into());
        }
        serde_json::from_slice(body).map_err(|e| format!("the body is malformed: {e}"))
    }

    /// Returns the incident that the body names.
    pub fn incident(&self) -> Option<&str> {
        let planned = || self.plan.as_ref()?.incident.as_deref();
        let named = self.incident_id.as_deref().or(self.incident.as_deref());
        named.or_else(planned)
    }

    /// Returns the approval request that the body names.
    pub fn approval(&self) -> Option<&str> {
        self.approval.as_deref()
    }

    /// Returns the hosts that the body is about.
    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        let context = self.incident_context.iter().map(|c| &c.host);
        let hosts = context.chain(self.plan.iter().map(|p| &p.host));
        hosts.filter_map(Option::as_deref)
    }

    /// Returns the fencing token that the body states.
    pub fn fence(&self) -> Option<u64> {
        self.audit_metadata.as_ref()?.fence
    }

    /// Returns whether the body closes another node's lease without claiming a result.
    pub fn is_abandonment(&self) -> bool {
        self.schema.as_deref() == Some(crate::abandoned::ABANDONED_SCHEMA)
    }

    /// Checks that the body is not about another node or host than its signer's. `own` is the
    /// signer's registered host name. A name that no member has is allowed, because a host can be
    /// renamed; the result is then `false`.
    ///
    /// # Errors
    /// Describes the other node or host.
    pub fn check_signer(
        &self,
        signer: &NodeId,
        own: Option<&str>,
        is_member: impl Fn(&str) -> bool,
    ) -> Result<bool, String> {
        let by = || own.map_or_else(|| signer.short(), str::to_owned);
        let stated = self
            .audit_metadata
            .as_ref()
            .and_then(|m| m.node_id.as_ref());
        if stated.is_some_and(|node| node.parse() != Ok(*signer)) {
            return Err(format!(
                "it is another node's record, but {} signed it",
                by()
            ));
        }
        let mut others = self.hosts().filter(|host| Some(*host) != own).peekable();
        let is_registered = others.peek().is_none();
        match others.find(|host| is_member(host)) {
            Some(host) => Err(format!("it is about host {host}, but {} signed it", by())),
            None => Ok(is_registered),
        }
    }
}
