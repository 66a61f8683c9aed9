//! The routes of the audit log and its reports.

use crate::handlers as h;
use crate::response::untyped::*;
use crate::routes::parts::*;
use crate::routes::{Content, Pace, Reach, Route};
use hale_model::access::Role;

pub(super) fn routes() -> Vec<Route> {
    vec![
        get("/v1/audit/entries", "entries")
            .about("Returns a page of the audit log; records include their proof")
            .needs(Role::Viewer, Reach::Cluster)
            .query(ENTRIES)
            .json(h::entries),
        get("/v1/audit/entries/{index}", "entry")
            .about("Returns an audit log entry")
            .needs(Role::Viewer, Reach::Cluster)
            .query(READ)
            .json(async |c| c.backend().entry(c.part("index")?, c.consistency()).await),
        get("/v1/audit/export", "export")
            .about("Exports the audit log, or the entries that match, for `hale audit verify FILE`")
            .needs(Role::Viewer, Reach::Cluster)
            .pace(Pace::Stream)
            .query(EXPORT)
            .respond(Content::of::<Lines>("application/x-ndjson"), h::export),
        get("/v1/audit/verify", "verify")
            .about("Verifies the audit log's hash links, signatures and Merkle root")
            .needs(Role::Viewer, Reach::Cluster)
            .pace(Pace::Long)
            .json(async |c| c.backend().verify().await),
        post("/v1/audit/verify", "verify_now")
            .about("Verifies the audit log; for clients that cache GET responses")
            .needs(Role::Viewer, Reach::Cluster)
            .pace(Pace::Long)
            .json(async |c| c.backend().verify().await),
        get("/v1/audit/checkpoint", "checkpoint")
            .about("Returns a checkpoint that the voters cosign now, or else the stored one")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(async |c| c.backend().checkpoint(c.consistency()).await),
        get("/v1/audit/trust", "trust")
            .about("Returns the trust file that an auditor pins")
            .needs(Role::Viewer, Reach::Any)
            .json(async |c| c.backend().trust().await),
        get("/v1/incidents/{id}/proof", "proof")
            .about("Returns an offline proof of an incident's audit log entries")
            .needs(Role::Viewer, Reach::Cluster)
            .pace(Pace::Stream)
            .respond(json::<Proof>(), h::proof),
        get("/v1/audit/reports/{framework}", "report")
            .about(
                "Returns the evidence for `soc2`, `hipaa` or `pci-dss`, as JSON, HTML, CSV or \
                 OSCAL",
            )
            .needs(Role::Viewer, Reach::Cluster)
            .pace(Pace::Stream)
            .query(REPORT)
            .respond(json::<Report>(), h::report),
        get("/v1/stats", "stats")
            .about("Returns statistics of incidents, runs and approvals")
            .needs(Role::Viewer, Reach::Cluster)
            .pace(Pace::Long)
            .query(STATS)
            .json(h::stats),
        get("/v1/history", "history")
            .about(
                "Returns this node's incidents with their pages, and the periods in which it ran",
            )
            .needs(Role::Viewer, Reach::Cluster)
            .query(HISTORY)
            .json(async |c| Ok(c.backend().history(c.parsed("since")?))),
        get("/v1/digest", "digest")
            .about("Returns the incidents of the last 24 hours that sent no notification")
            .needs(Role::Viewer, Reach::Cluster)
            .json(async |c| c.backend().digest().await),
    ]
}
