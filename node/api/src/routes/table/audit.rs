//! The routes of the audit log and its reports.

use crate::handlers as h;
use crate::response::untyped::*;
use crate::response::*;
use crate::routes::parts::*;
use crate::routes::{Content, Pace, Reach, Route, Verb};
use hale_model::access::Role;
use hale_model::stats::Stats;

pub(super) const ROUTES: &[Route] = &[
    get(
        "/v1/audit/entries",
        "entries",
        "Returns a page of the audit log; records include their proof",
        ENTRIES,
        json::<EntryPage>(),
        |c| Box::pin(h::entries(c)),
    )
    .needs(Role::Viewer, Reach::Cluster),
    get(
        "/v1/audit/entries/{index}",
        "entry",
        "Returns an audit log entry",
        READ,
        json::<EntryView>(),
        |c| Box::pin(h::entry(c)),
    )
    .needs(Role::Viewer, Reach::Cluster),
    paced(
        Pace::Stream,
        get(
            "/v1/audit/export",
            "export",
            "Exports the audit log, or the entries that match, for `hale audit verify FILE`",
            EXPORT,
            Content::of::<Lines>("application/x-ndjson"),
            |c| Box::pin(h::export(c)),
        ),
    )
    .needs(Role::Viewer, Reach::Cluster),
    paced(
        Pace::Long,
        get(
            "/v1/audit/verify",
            "verify",
            "Verifies the audit log's hash links, signatures and Merkle root",
            NONE,
            json::<Verification>(),
            |c| Box::pin(h::verify(c)),
        ),
    )
    .needs(Role::Viewer, Reach::Cluster),
    paced(
        Pace::Long,
        Route {
            verb: Verb::Post,
            ..get(
                "/v1/audit/verify",
                "verify_now",
                "Verifies the audit log; for clients that cache GET responses",
                NONE,
                json::<Verification>(),
                |c| Box::pin(h::verify(c)),
            )
        },
    )
    .needs(Role::Viewer, Reach::Cluster),
    get(
        "/v1/audit/checkpoint",
        "checkpoint",
        "Returns a checkpoint that the voters cosign now, or else the stored one",
        READ,
        json::<CheckpointView>(),
        |c| Box::pin(h::checkpoint(c)),
    )
    .needs(Role::Viewer, Reach::Any),
    get(
        "/v1/audit/trust",
        "trust",
        "Returns the trust file that an auditor pins",
        NONE,
        json::<TrustView>(),
        |c| Box::pin(h::trust(c)),
    )
    .needs(Role::Viewer, Reach::Any),
    paced(
        Pace::Stream,
        get(
            "/v1/incidents/{id}/proof",
            "proof",
            "Returns an offline proof of an incident's audit log entries",
            NONE,
            json::<Proof>(),
            |c| Box::pin(h::proof(c)),
        ),
    )
    .needs(Role::Viewer, Reach::Cluster),
    paced(
        Pace::Stream,
        get(
            "/v1/audit/reports/{framework}",
            "report",
            "Returns the evidence for `soc2`, `hipaa` or `pci-dss`, as JSON, HTML, CSV or OSCAL",
            REPORT,
            json::<Report>(),
            |c| Box::pin(h::report(c)),
        ),
    )
    .needs(Role::Viewer, Reach::Cluster),
    paced(
        Pace::Long,
        get(
            "/v1/stats",
            "stats",
            "Returns statistics of incidents, runs and approvals",
            STATS,
            json::<Stats>(),
            |c| Box::pin(h::stats(c)),
        ),
    )
    .needs(Role::Viewer, Reach::Cluster),
];
