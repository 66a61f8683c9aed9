//! Passes spans to the trace aggregator.

use super::messages::{KeyValue, TracesRequest, Value};
use super::resource::{Provenance, Sender};
use super::response::Rejected;
use crate::traces::{Attributes, Span, Traces};
use hale_model::{ServiceName, Timestamp};

const REJECTED: &str = "a span has an invalid trace or span id (hexadecimal in JSON), or exceeds \
                        the limit on services";

/// Records a request that arrives at `now`.
pub fn record(
    traces: &mut Traces,
    request: &TracesRequest,
    from: Provenance<'_>,
    now: Timestamp,
) -> Rejected {
    let mut rejected = Rejected::default();
    for resource in &request.resource_spans {
        let sender = Sender::new(resource.resource.as_ref(), from);
        for span in resource.scope_spans.iter().flat_map(|scope| &scope.spans) {
            let span = Span {
                service: sender.name.as_ref().map_or("", ServiceName::as_str),
                host: sender.host.as_deref(),
                trace_id: &span.trace_id,
                span_id: &span.span_id,
                parent_id: &span.parent_span_id,
                name: &span.name,
                kind: span.kind,
                start_ns: span.start_time_unix_nano,
                end_ns: span.end_time_unix_nano,
                status: span.status.as_ref().map_or(0, |status| status.code),
                attributes: attributes(&span.attributes),
            };
            if !traces.record(&span, now) {
                rejected.add(&|| REJECTED.to_owned());
            }
        }
    }
    rejected
}

fn attributes(all: &[KeyValue]) -> Attributes<'_> {
    let mut attributes = Attributes::default();
    for KeyValue { key, value } in all {
        match value.as_ref().and_then(|any| any.value.as_ref()) {
            Some(Value::Text(bytes)) => {
                if let Ok(text) = str::from_utf8(bytes) {
                    attributes.text(key, text);
                }
            }
            Some(Value::Int(value)) => attributes.integer(key, *value),
            _ => {}
        }
    }
    attributes
}
