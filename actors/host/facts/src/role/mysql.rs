//! Reads the role of MySQL or MariaDB.

use super::{DataRole, QUERY_TIMEOUT, processes, unknown, unless_rejected};
use crate::facts::Facts;
use hale_host::ReadError;
use hale_host::clients::mysql::Batch;
use serde_json::Value;
use std::collections::BTreeSet;

/// Each version rejects some spellings, without logging it. Results are recognized by their columns.
const STATEMENTS: &str = "SELECT @@read_only IN ('1', 'ON') AS is_read_only;\n\
    SHOW REPLICAS;\nSHOW SLAVE HOSTS;\nSHOW REPLICA STATUS;\nSHOW SLAVE STATUS;\n\
    SELECT host AS reader FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%';\n";
const SYNTAX_ERROR: u32 = 1064;

pub(super) async fn read(facts: &Facts) -> Result<DataRole, ReadError> {
    let found = facts.resources.clients.mysql(facts.target());
    let server = found
        .ok_or_else(|| unknown("its address is unknown"))?
        .server;
    let running = processes(facts, &["mysqld", "mariadbd"]).await;
    let login = (
        running.ok().map(|(main, _)| main.pid),
        server.connect.clone(),
    );
    let query = Box::pin(server.read(STATEMENTS, QUERY_TIMEOUT));
    parse(&unless_rejected(login, query).await?)
}

pub(super) fn parse(batch: &Batch) -> Result<DataRole, ReadError> {
    let column = |name: &'static str| {
        batch
            .results
            .iter()
            .flatten()
            .filter_map(move |row| row.get(name))
    };
    let host = |reader: &str| {
        reader
            .rsplit_once(':')
            .map_or(reader, |(host, _)| host)
            .to_owned()
    };
    let mut replicas: BTreeSet<String> = column("reader")
        .filter_map(Value::as_str)
        .map(host)
        .collect();
    match batch
        .errors
        .iter()
        .find(|(number, _)| *number != SYNTAX_ERROR)
    {
        // Without the privileges, any reader of the binary log counts.
        Some((_, why)) if replicas.is_empty() => return Err(unknown(why)),
        Some(_) => {}
        // Unlike a backup tool, a replica registers with its source.
        None => {
            let registered = column("Server_id").chain(column("Server_Id"));
            replicas = registered.map(|id| format!("server ID {id}")).collect();
        }
    }
    let follows = column("Source_Host").chain(column("Master_Host")).count() > 0;
    // Each of 2 primaries follows the other, and a promoted replica may still name its source.
    let takes_writes = !replicas.is_empty() && column("is_read_only").any(|value| *value == 0);
    Ok(DataRole {
        is_primary: !follows || takes_writes,
        replicas,
        persists: true,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_reader_of_the_binary_log_counts_unless_it_is_known_not_to_have_registered() {
        for (row, error, expected) in [
            (
                json!({"reader": "db-2:4100", "Server_id": 2}),
                1064,
                Some((true, 1)),
            ),
            (json!({"reader": "backup:4100"}), 1064, Some((true, 0))),
            (json!({"reader": "db-2:4100"}), 1227, Some((true, 1))),
            (json!({}), 1227, None),
            (
                json!({"Source_Host": "db-1", "Server_Id": 3, "is_read_only": 1}),
                1064,
                Some((false, 1)),
            ),
            (
                json!({"Source_Host": "db-1", "Server_Id": 1, "is_read_only": 0}),
                1064,
                Some((true, 1)),
            ),
        ] {
            let (results, errors) = (vec![vec![row.clone()]], vec![(error, String::new())]);
            let role = parse(&Batch { results, errors }).ok();
            assert_eq!(
                role.map(|r| (r.is_primary, r.replicas.len())),
                expected,
                "{row}"
            );
        }
    }
}
