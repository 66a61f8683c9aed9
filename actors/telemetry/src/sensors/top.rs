//! Finds the largest consumers of a resource, from the sensors' evidence or a directory walk.

use super::{Evidence, Holders, lock};
use crate::consumers::{self, ConsumersQuery, MAX_CONSUMERS};
use hale_host::files::usage::{SEARCH_BUDGET, search_order, walk};
use hale_model::{Consumer, ServiceName};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Returns the largest consumers in descending order. An unknown resource has none.
pub async fn answer(evidence: Arc<Evidence>, query: ConsumersQuery) -> Vec<Consumer> {
    let limit = query.limit.min(MAX_CONSUMERS);
    let first = |all: &[Consumer]| all.iter().take(limit).cloned().collect();
    match query.resource.as_str() {
        "cpu" => first(&lock(&evidence.cpu)),
        "memory" => first(&lock(&evidence.memory)),
        "connections" => connections(&evidence, &query, limit),
        resource @ ("disk" | "inodes") => {
            let rank = match resource {
                "inodes" => consumers::of_directories_by_files,
                _ => consumers::of_directories,
            };
            let roots = roots(&evidence, &query);
            let walked = tokio::task::spawn_blocking(move || walk(&roots, SEARCH_BUDGET)).await;
            walked.map_or_else(|_| Vec::new(), |w| rank(w.directories, limit))
        }
        _ => Vec::new(),
    }
}

fn connections(evidence: &Evidence, query: &ConsumersQuery, limit: usize) -> Vec<Consumer> {
    let known = lock(&evidence.connections);
    let of = |service: Option<&ServiceName>| -> Vec<Consumer> {
        let is_selected = |h: &&Holders| service.is_none() || h.service.as_ref() == service;
        let servers = known.values().filter(is_selected);
        servers.flat_map(|h| h.consumers.clone()).collect()
    };
    let mut all = of(query.service.as_ref());
    if all.is_empty() {
        // The incident's service may be the client of the database.
        all = of(None);
    }
    all.sort_by(|a, b| b.amount.total_cmp(&a.amount));
    all.truncate(limit);
    all
}

/// Returns the directories to walk. Those known to grow come first, in case the budget runs out.
fn roots(evidence: &Evidence, query: &ConsumersQuery) -> Vec<PathBuf> {
    let known = lock(&evidence.directories);
    let Some(within) = query.within.as_deref().map(Path::new) else {
        // Without a location, search the service's own directories, or else all known ones.
        let own = known
            .iter()
            .filter(|(_, s)| query.service.is_some() && **s == query.service);
        let own: Vec<PathBuf> = own.map(|(path, _)| path.clone()).collect();
        return if own.is_empty() {
            known.keys().cloned().collect()
        } else {
            own
        };
    };
    search_order(within, known.keys().cloned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_runaway_log_is_named() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("scratch")).unwrap();
        std::fs::write(root.path().join("scratch/run.log"), vec![b'x'; 2 << 20]).unwrap();
        std::fs::write(root.path().join("other"), "x").unwrap();
        let query = ConsumersQuery {
            resource: "disk".into(),
            within: Some(root.path().to_string_lossy().into_owned()),
            service: None,
            limit: 3,
        };
        let top = answer(Arc::new(Evidence::default()), query.clone()).await;
        assert!(top[0].text.starts_with("run.log 2.1 MB under "), "{top:?}");

        let sessions = root.path().join("sessions");
        std::fs::create_dir(&sessions).unwrap();
        for n in 0..9 {
            std::fs::write(sessions.join(n.to_string()), "").unwrap();
        }
        let query = ConsumersQuery {
            resource: "inodes".into(),
            ..query
        };
        let top = answer(Arc::new(Evidence::default()), query).await;
        assert_eq!(top[0].name, sessions.to_string_lossy(), "empty files count");
    }

    #[tokio::test]
    async fn connections_are_those_of_the_queried_service() {
        let evidence = Arc::new(Evidence::default());
        for (service, n) in [("orders", 5.0), ("users", 9.0)] {
            let holders = Holders {
                service: ServiceName::new(service).ok(),
                consumers: vec![consumers::of_connections("app", "idle", n)],
            };
            lock(&evidence.connections).insert(service.into(), holders);
        }
        let query_for = |service: &str| ConsumersQuery {
            resource: "connections".into(),
            within: None,
            service: ServiceName::new(service).ok(),
            limit: 1,
        };
        assert_eq!(
            answer(Arc::clone(&evidence), query_for("orders")).await[0].amount,
            5.0
        );
        assert_eq!(
            answer(evidence, query_for("elsewhere")).await[0].amount,
            9.0
        );
    }
}
