//! Query parameters and constructors for the route table.

use super::{Access, Content, Handler, Pace, Parameter, Permission, Reach, Route, ValueKind, Verb};
use hale_model::access::Role;
use schemars::JsonSchema;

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
pub(super) const NONE: &[Parameter] = &[];

pub(super) const fn limit(max: u64, about: &'static str) -> Parameter {
    parameter("limit", ValueKind::Integer { min: 1, max }, about)
}

pub(super) const INCIDENTS: &[Parameter] = &[
    parameter(
        "state",
        ValueKind::OneOf(&["open", "resolved", "all"]),
        "Filters by state. Default: `open`.",
    ),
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
        ValueKind::Integer {
            min: 0,
            max: u64::MAX,
        },
        "The first index. By default, the newest entries are returned.",
    ),
    parameter(
        "before",
        ValueKind::Integer {
            min: 0,
            max: u64::MAX,
        },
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
    parameter(
        "after",
        ValueKind::Integer {
            min: 0,
            max: u64::MAX,
        },
        "Returns only events with a higher `seq`.",
    ),
];

pub(super) const fn json<T: JsonSchema>() -> Content {
    Content::json::<T>()
}

pub(super) const fn get(
    path: &'static str,
    name: &'static str,
    about: &'static str,
    query: &'static [Parameter],
    response: Content,
    handler: Handler,
) -> Route {
    let (verb, access, pace, body) = (Verb::Get, Access::Token, Pace::Quick, None);
    Route {
        verb,
        path,
        name,
        about,
        access,
        permission: Permission {
            role: Role::Admin,
            reach: Reach::Cluster,
        },
        pace,
        query,
        body,
        response,
        handler,
    }
}

pub(super) const fn post(
    path: &'static str,
    name: &'static str,
    about: &'static str,
    body: Content,
    response: Content,
    handler: Handler,
) -> Route {
    Route {
        verb: Verb::Post,
        body: Some(body),
        ..get(path, name, about, NONE, response, handler)
    }
}

pub(super) const fn delete(
    path: &'static str,
    name: &'static str,
    about: &'static str,
    body: Content,
    response: Content,
    handler: Handler,
) -> Route {
    Route {
        verb: Verb::Delete,
        ..post(path, name, about, body, response, handler)
    }
}

pub(super) const fn open(route: Route) -> Route {
    Route {
        access: Access::Open,
        ..route
    }
}

pub(super) const fn paced(pace: Pace, route: Route) -> Route {
    Route { pace, ..route }
}
