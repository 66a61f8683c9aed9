//! The routes that the web console needs beyond those of the command line.

use crate::handlers as h;
use crate::request::ByRequest;
use crate::response::untyped::Text;
use crate::routes::parts::*;
use crate::routes::{Access, Content, Parameter, Reach, Route, ValueKind};
use hale_model::access::Role;

const SEARCH: &[Parameter] = &[
    STATE,
    parameter(
        "severity",
        ValueKind::OneOf(&["info", "warning", "critical"]),
        "Filters by severity.",
    ),
    parameter(
        "outcome",
        ValueKind::OneOf(&[
            "success",
            "aborted",
            "rolled_back",
            "failed",
            "escalated",
            "denied",
            "expired",
            "abandoned",
            "self_resolved",
            "would_have_run",
        ]),
        "Filters by outcome.",
    ),
    parameter(
        "harmless",
        ValueKind::Flag,
        "Returns only the deviations without harm if true, and omits them if false. They have the \
         urgency `none` and no plan.",
    ),
    parameter(
        "host",
        ValueKind::Name,
        "Queries this host now, and searches its last 1,000 incidents.",
    ),
    parameter("service", ValueKind::Name, "Filters by service."),
    parameter("playbook", ValueKind::Name, "Filters by playbook."),
    parameter(
        "search",
        ValueKind::Text,
        "Words that must all occur in the ID, title, host, service or playbook, in any case.",
    ),
    limit(1000, "The maximum number of results. Default: 50."),
    parameter(
        "offset",
        ValueKind::Integer {
            min: 0,
            max: 1_000_000,
        },
        "The number of matches to skip.",
    ),
];

pub(super) fn routes() -> Vec<Route> {
    vec![
        get("/v1/fleet", "fleet")
            .about(
                "Returns the health of every host and the open incidents, from this node's cache",
            )
            .needs(Role::Viewer, Reach::Any)
            .json(h::fleet),
        get("/v1/fleet/incidents", "search_incidents")
            .about(
                "Searches the open and the last 50 incidents of every host in this node's cache, \
                 newest first",
            )
            .needs(Role::Viewer, Reach::Any)
            .query(SEARCH)
            .json(h::search_incidents),
        get("/v1/map", "service_map")
            .about("Returns the services with their health and dependencies; needs no quorum")
            .needs(Role::Viewer, Reach::Any)
            .json(crate::map::visible),
        get("/v1/map/local", "host_map")
            .about("Returns this node's services and addresses, from which the map is assembled")
            .needs(Role::Viewer, Reach::Cluster)
            .json(async |c| Ok(c.backend().host_map().await)),
        get("/v1/hosts/{host}/status", "host_status")
            .about("Returns the status of a host's node, as that node knows it")
            .needs(Role::Viewer, Reach::Any)
            .json(h::host_status),
        get("/v1/hosts/{host}/facts", "host_facts")
            .about("Reads the facts that playbooks would see on a host")
            .needs(Role::Viewer, Reach::Host)
            .query(FACTS)
            .json(h::host_facts),
        post("/v1/console/links", "create_login_link")
            .about(
                "Creates a link that logs a browser in to this node's console as the caller, once",
            )
            .needs(Role::Viewer, Reach::Any)
            .body(json::<ByRequest>())
            .json(h::create_login_link),
        get("/", "page")
            .about("Leads to the web console; a request that accepts `text/html` is redirected")
            .access(Access::Open)
            .respond(Content::of::<Text>("text/html"), h::page),
    ]
}
