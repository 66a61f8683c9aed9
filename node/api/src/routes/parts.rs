//! Query parameters and constructors for the route table.

use super::{Access, Content, Pace, Parameter, Permission, Reach, Route, ValueKind, Verb};
use crate::backend::Reply;
use crate::call::{Call, json_response};
use axum::response::Response;
use hale_model::access::Role;
use schemars::JsonSchema;
use serde::Serialize;

pub(super) const fn parameter(
    name: &'static str,
    kind: ValueKind,
    about: &'static str,
) -> Parameter {
    Parameter { name, kind, about }
}

pub(super) const CONSISTENCY: Parameter = parameter(
    "consistency",
    ValueKind::OneOf(&["linearizable", "stale"]),
    "`linearizable` (default) is confirmed by a Raft quorum. `stale` reads this node's local state and returns its age in the `hale-age-ms` header.",
);
pub(super) const READ: &[Parameter] = &[CONSISTENCY];
const INDEX: ValueKind = ValueKind::Integer {
    min: 0,
    max: u64::MAX,
};

pub(super) const fn limit(max: u64, about: &'static str) -> Parameter {
    parameter("limit", ValueKind::Integer { min: 1, max }, about)
}

pub(super) const STATE: Parameter = parameter(
    "state",
    ValueKind::OneOf(&["open", "resolved", "all"]),
    "Filters by state. Default: `open`.",
);
pub(super) const INCIDENTS: &[Parameter] = &[
    STATE,
    parameter("service", ValueKind::Name, "Filters by service."),
    limit(1000, "The maximum number of results. Default: 50."),
    CONSISTENCY,
    parameter("host", ValueKind::Name, "Filters by host."),
    parameter(
        "since",
        ValueKind::Time,
        "Selects incidents that opened at or after this RFC 3339 time.",
    ),
];
pub(super) const CHANGES: &[Parameter] = &[
    parameter("host", ValueKind::Name, "Queries only this host."),
    parameter("service", ValueKind::Name, "Filters by service."),
    parameter(
        "since",
        ValueKind::Time,
        "Selects changes at or after this RFC 3339 time, and older ones that are still in place but not `good`.",
    ),
    limit(
        crate::ChangeQuery::MAX_LIMIT as u64,
        "The maximum number of changes. Default: 50.",
    ),
];
pub(super) const FACTS: &[Parameter] = &[parameter(
    "service",
    ValueKind::Name,
    "The service to examine. Default: only the host.",
)];
pub(super) const BASELINES: &[Parameter] = &[
    parameter(
        "series",
        ValueKind::Text,
        "Filters by a substring of the series name, or by a glob with `*`.",
    ),
    limit(10_000, "The maximum number of results. Default: 1000."),
    CONSISTENCY,
];
pub(super) const ENTRIES: &[Parameter] = &[
    parameter(
        "from",
        INDEX,
        "The first index. By default, the newest entries are returned.",
    ),
    parameter(
        "before",
        INDEX,
        "Selects entries below this index, for paging backward.",
    ),
    limit(1000, "The maximum number of results. Default: 50."),
    SINCE,
    UNTIL,
    HOST,
    KIND,
    INCIDENT,
    CONSISTENCY,
];
const SINCE: Parameter = parameter(
    "since",
    ValueKind::Time,
    "Selects entries at or after this RFC 3339 time.",
);
const UNTIL: Parameter = parameter(
    "until",
    ValueKind::Time,
    "Selects entries before this RFC 3339 time, which must be after `since`.",
);
const HOST: Parameter = parameter(
    "host",
    ValueKind::Name,
    "Selects the entries about a host, and those without a host that it signed.",
);
const KIND: Parameter = parameter(
    "kind",
    ValueKind::OneOf(&[
        "enrolment",
        "intent",
        "record",
        "approval",
        "freeze",
        "removal",
        "token",
        "budget",
        "recovery",
        "level",
        "note",
        "maintenance",
        "voters",
        "handover",
        "user",
        "access",
        "notification",
        "playbooks",
        "deploy",
    ]),
    "Filters by entry type.",
);
const INCIDENT: Parameter = parameter("incident", ValueKind::Name, "Filters by incident ID.");
pub(super) const EXPORT: &[Parameter] = &[SINCE, UNTIL, HOST, KIND, INCIDENT];
pub(super) const REPORT: &[Parameter] = &[
    parameter(
        "format",
        ValueKind::OneOf(&hale_audit::reports::Format::NAMES),
        "The file format. Default: `json`.",
    ),
    SINCE,
    UNTIL,
];
pub(super) const HISTORY: &[Parameter] = &[SINCE];
pub(super) const STATS: &[Parameter] = &[
    SINCE,
    UNTIL,
    parameter(
        "period",
        ValueKind::OneOf(&["day", "week", "month"]),
        "The length of the periods. Default: `week`.",
    ),
    HOST,
    parameter("service", ValueKind::Name, "Filters by service."),
    parameter("playbook", ValueKind::Name, "Filters by playbook."),
];
pub(super) const EVENTS: &[Parameter] = &[
    parameter(
        "follow",
        ValueKind::Flag,
        "Keeps the connection open and streams new events. By default, the response ends after the retained events.",
    ),
    parameter("after", INDEX, "Returns only events with a higher `seq`."),
];

pub(super) const fn json<T: JsonSchema>() -> Content {
    Content::json::<T>()
}

pub(super) fn get(path: &'static str, name: &'static str) -> Builder {
    Builder::new(Verb::Get, path, name)
}

pub(super) fn post(path: &'static str, name: &'static str) -> Builder {
    Builder::new(Verb::Post, path, name)
}

pub(super) fn delete(path: &'static str, name: &'static str) -> Builder {
    Builder::new(Verb::Delete, path, name)
}

/// A route without its handler. [`Self::json`] or [`Self::respond`] completes it.
pub(super) struct Builder(Route);

impl Builder {
    fn new(verb: Verb, path: &'static str, name: &'static str) -> Self {
        Self(Route {
            verb,
            path,
            name,
            about: "",
            access: Access::Token,
            permission: Permission {
                is_for_deployers: false,
                role: Role::Admin,
                reach: Reach::Cluster,
            },
            pace: Pace::Quick,
            query: &[],
            body: None,
            response: json::<()>(),
            handler: Box::new(|_| Box::pin(async { Ok(Response::default()) })),
        })
    }

    pub(super) fn about(self, about: &'static str) -> Self {
        Self(Route { about, ..self.0 })
    }

    pub(super) fn access(self, access: Access) -> Self {
        Self(Route { access, ..self.0 })
    }

    pub(super) fn pace(self, pace: Pace) -> Self {
        Self(Route { pace, ..self.0 })
    }

    pub(super) fn query(self, query: &'static [Parameter]) -> Self {
        Self(Route { query, ..self.0 })
    }

    pub(super) fn body(mut self, body: Content) -> Self {
        self.0.body = Some(body);
        self
    }

    /// Sets the route's permission. Without this, it needs an admin of the whole cluster.
    pub(super) fn needs(mut self, role: Role, reach: Reach) -> Self {
        (self.0.permission.role, self.0.permission.reach) = (role, reach);
        self
    }

    /// Lets a deployer call it too.
    pub(super) fn for_deployers(mut self) -> Self {
        self.0.permission.is_for_deployers = true;
        self
    }

    /// Responds with the handler's result as JSON. Its type determines the documented schema.
    pub(super) fn json<T, F>(self, handler: impl Fn(Call) -> F + Send + Sync + 'static) -> Route
    where
        T: Serialize + JsonSchema + 'static,
        F: Future<Output = Reply<T>> + Send + 'static,
    {
        self.respond(json::<T>(), move |call| {
            json_response(call.stale_source(), handler(call))
        })
    }

    /// Sets a handler that builds its own response.
    pub(super) fn respond<F: Future<Output = Reply<Response>> + Send + 'static>(
        mut self,
        response: Content,
        handler: impl Fn(Call) -> F + Send + Sync + 'static,
    ) -> Route {
        self.0.handler = Box::new(move |call| Box::pin(handler(call)));
        Route { response, ..self.0 }
    }
}

impl Route {
    /// Documents a response of free-form JSON with the schema of `T`.
    pub(super) fn with_schema<T: JsonSchema>(mut self) -> Self {
        self.response = json::<T>();
        self
    }
}
