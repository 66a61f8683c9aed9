//! JSON Schemas of the scalar types, which serialize as strings or numbers and cannot derive one.
//!
//! The other types that the HTTP API exposes derive [`schemars::JsonSchema`]. Their doc comments
//! are the descriptions in the OpenAPI document, so they must not contain rustdoc links.

use crate::id::MAX_NAME_BYTES;
use crate::{
    ApprovalId, Digest, ExecutionId, Fence, HostName, IncidentId, NodeId, PlaybookName,
    ServiceName, Signature, Timestamp,
};
use schemars::Schema;
use schemars::transform::Transform;
use serde_json::Value;

/// Implements `JsonSchema` for one or more types that share a named, literal schema.
#[macro_export]
macro_rules! named_schema {
    ($($type:ty),+ => $name:literal, $schema:tt) => {$(
        impl ::schemars::JsonSchema for $type {
            fn schema_name() -> ::std::borrow::Cow<'static, str> {
                $name.into()
            }

            fn json_schema(_: &mut ::schemars::SchemaGenerator) -> ::schemars::Schema {
                ::schemars::json_schema!($schema)
            }
        }
    )+};
}

named_schema!(HostName, ServiceName, PlaybookName, IncidentId, ExecutionId, ApprovalId => "Id", {
    "description": "A name or ID that consists of ASCII letters, digits and `-_.:@/`.",
    "type": "string",
    "minLength": 1,
    "maxLength": MAX_NAME_BYTES,
    "pattern": "^[A-Za-z0-9_.:@/-]+$",
});
named_schema!(Timestamp => "Time", {
    "description": "An RFC 3339 timestamp.",
    "type": "string",
    "format": "date-time",
    "examples": ["2026-02-12T11:26:00.000Z"],
});
named_schema!(Digest => "Digest", {
    "description": "A SHA-256 digest.",
    "type": "string",
    "pattern": "^sha256:[0-9a-f]{64}$",
});
named_schema!(NodeId => "NodeId", {
    "description": "A node's Ed25519 public key.",
    "type": "string",
    "pattern": "^[0-9a-f]{64}$",
});
named_schema!(Signature => "Signature", {
    "description": "An Ed25519 signature.",
    "type": "string",
    "pattern": "^[0-9a-f]{128}$",
});
named_schema!(Fence => "Fence", {
    "description": "A fencing token. A later lease always has a larger token.",
    "type": "integer",
    "minimum": 0,
});

/// Removes fields from an object's `required` list. This version always sends them, but clients
/// must also accept responses from older nodes that do not.
#[derive(Debug, Clone)]
// Not a slice: the derive macro can parse an array only if another crate enables `syn/full`.
pub struct Optional(pub Vec<&'static str>);

impl Transform for Optional {
    fn transform(&mut self, schema: &mut Schema) {
        if let Some(Value::Array(required)) = schema.get_mut("required") {
            required.retain(|field| !self.0.iter().any(|name| field == name));
        }
    }
}
