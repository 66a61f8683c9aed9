//! Schemas of the bodies that have no Rust type: text, byte streams and free-form JSON.

use hale_model::named_schema;

pub(crate) enum Text {}
named_schema!(Text => "Text", { "type": "string" });

pub(crate) enum Lines {}
named_schema!(Lines => "Lines", {
    "description": "One JSON value per line. An empty line is a keep-alive.",
    "type": "string",
});

pub(crate) enum PlaybookText {}
named_schema!(PlaybookText => "PlaybookText", {
    "description": "A playbook in YAML. Any other text is accepted too, and yields findings.",
});

pub(crate) enum Bytes {}
named_schema!(Bytes => "Bytes", { "type": "string", "format": "binary" });

pub(crate) enum Object {}
named_schema!(Object => "Object", { "type": "object" });

pub(crate) enum Telemetry {}
named_schema!(Telemetry => "Telemetry", {
    "description": "A host's latest values by group, such as `metrics.system.cpu_percent`.",
    "type": "object",
    "required": ["host", "environment", "tags", "metrics"],
    "properties": {
        "host": { "type": "string" },
        "environment": { "type": "string" },
        "tags": { "type": "object", "additionalProperties": { "type": "string" } },
        "metrics": { "type": "object", "additionalProperties": { "type": "object" } },
    },
    "additionalProperties": true,
});

pub(crate) enum Proof {}
named_schema!(Proof => "Proof", {
    "description": "Audit log entries with C2SP inclusion proofs; see docs/audit-format.md.",
    "type": "object",
    "required": ["format", "version", "incident_id", "entries", "enrolments", "changes"],
    "additionalProperties": true,
});

pub(crate) enum Report {}
named_schema!(Report => "Report", {
    "description": "A compliance report; see docs/compliance.md. With the format `html` or `csv`, the response has that media type instead.",
    "type": "object",
    "additionalProperties": true,
});
