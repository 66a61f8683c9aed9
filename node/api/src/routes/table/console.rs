//! The routes that the web console needs beyond those of the command line.

use crate::handlers as h;
use crate::request::ByRequest;
use crate::response::untyped::Text;
use crate::response::{FactsView, Fleet, IncidentMatches, LoginLink, Status};
use crate::routes::parts::*;
use crate::routes::{Content, Parameter, Reach, Route, ValueKind};
use hale_model::access::Role;

const SEARCH: &[Parameter] = &[
    parameter(
        "state",
        ValueKind::OneOf(&["open", "resolved", "all"]),
        "Filters by state. Default: `open`.",
    ),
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

pub(super) const ROUTES: &[Route] = &[
    get(
        "/v1/fleet",
        "fleet",
        "Returns the health of every host and the open incidents, from this node's cache",
        NONE,
        json::<Fleet>(),
        |c| Box::pin(h::fleet(c)),
    ).needs(Role::Viewer, Reach::Any),
    get(
        "/v1/fleet/incidents",
        "search_incidents",
        "Searches the open and the last 50 incidents of every host in this node's cache, newest first",
        SEARCH,
        json::<IncidentMatches>(),
        |c| Box::pin(h::search_incidents(c)),
    ).needs(Role::Viewer, Reach::Any),
    get(
        "/v1/hosts/{host}/status",
        "host_status",
        "Returns the status of a host's node, as that node knows it",
        NONE,
        json::<Status>(),
        |c| Box::pin(h::host_status(c)),
    ).needs(Role::Viewer, Reach::Any),
    get(
        "/v1/hosts/{host}/facts",
        "host_facts",
        "Reads the facts that playbooks would see on a host",
        FACTS,
        json::<FactsView>(),
        |c| Box::pin(h::host_facts(c)),
    ).needs(Role::Viewer, Reach::Host),
    post(
        "/v1/console/links",
        "create_login_link",
        "Creates a link that logs a browser in to this node's console as the caller, once",
        json::<ByRequest>(),
        json::<LoginLink>(),
        |c| Box::pin(h::create_login_link(c)),
    ).needs(Role::Viewer, Reach::Any),
    open(get(
        "/",
        "page",
        "Leads to the web console; a request that accepts `text/html` is redirected",
        NONE,
        Content::of::<Text>("text/html"),
        |c| Box::pin(h::page(c)),
    )),
];
