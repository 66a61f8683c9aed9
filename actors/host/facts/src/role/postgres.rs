//! Reads PostgreSQL's role from the titles of its processes.

use super::{DataRole, QUERY_TIMEOUT, processes, unknown, unless_rejected};
use crate::facts::Facts;
use hale_host::clients::postgres::Instance;
use hale_host::{ReadError, proc, reading};

/// The senders that serve backup tools. One that only copies the WAL has the title of a standby's.
const BACKUP_SENDERS: &str = "SELECT pid FROM pg_stat_replication WHERE state = 'backup' \
    OR replay_lsn IS NULL AND application_name ~ '^(pg_basebackup|pg_receive|barman)'";

pub(super) async fn read(facts: &Facts) -> Result<DataRole, ReadError> {
    let (main, children) = processes(facts, &["postgres", "postmaster"]).await?;
    let read = move || proc::each(&children, |pid| Ok((pid, proc::of(pid).cmdline()?)));
    let mut titles = reading::scan("the server's processes", read).await?;
    let role = of_titles(&titles)?;
    if role.replicas.is_empty() {
        return Ok(role);
    }
    let query = Box::pin(async {
        let server = Instance::of_process(main.pid)?;
        server.read(BACKUP_SENDERS, vec![], QUERY_TIMEOUT).await
    });
    // Without a login, a sender that may serve a standby counts as one.
    let backups = unless_rejected((main.pid, main.started_ticks), query)
        .await
        .unwrap_or_default();
    titles.retain(|(pid, _)| backups.iter().all(|row| row["pid"] != *pid));
    of_titles(&titles)
}

/// Parses titles such as `postgres: 15/main: walsender repl 10.0.0.2(40122) streaming 0/3000148`.
pub(super) fn of_titles(titles: &[(i32, String)]) -> Result<DataRole, ReadError> {
    let (mut is_primary, mut streams, mut backups) = (None, vec![], vec![]);
    for (_, title) in titles {
        let title = title.rsplit(": ").next().unwrap_or_default();
        match title.split_whitespace().collect::<Vec<_>>()[..] {
            ["walwriter"] => is_primary = Some(true),
            ["walreceiver", ..] => is_primary = is_primary.or(Some(false)),
            ["walsender", _, ref rest @ ..] => {
                let client = rest.iter().find(|word| word.contains(['(', '[']));
                let host = client.and_then(|client| client.split('(').next());
                let host = host.unwrap_or("[local]").replace("[local]", "localhost");
                match rest
                    .iter()
                    .any(|word| ["sending", "BASE_BACKUP"].contains(word))
                {
                    true => backups.push(host),
                    false => streams.push(host),
                }
            }
            _ => {}
        }
    }
    // A base backup opens a second connection for the WAL.
    for host in backups {
        if let Some(at) = streams.iter().position(|other| *other == host) {
            streams.swap_remove(at);
        }
    }
    Ok(DataRole {
        // A primary that recovers from a crash looks like a standby without a connection.
        is_primary: is_primary.ok_or_else(|| unknown("the server is in recovery"))?,
        replicas: streams.into_iter().collect(),
        persists: true,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role(titles: &[&str]) -> Option<String> {
        let titles = titles
            .iter()
            .map(|t| (0, format!("postgres: 15/main: {t}")));
        let role = of_titles(&titles.collect::<Vec<_>>()).ok()?;
        Some(format!("{} {:?}", role.is_primary, role.replicas))
    }

    #[test]
    fn a_standby_is_a_replica_and_a_base_backup_is_not() {
        let titles = [
            "walwriter",
            "walsender repl fd00::2(40122) streaming 0/3000148",
            "walsender postgres [local] streaming 0/3000148",
            "walsender repl 10.0.0.9(5001) sending backup \"pg_basebackup base backup\"",
            "walsender repl 10.0.0.9(5002) streaming 0/3000148",
            "shop shop 10.0.0.7(5003) idle",
        ];
        assert_eq!(role(&titles).unwrap(), r#"true {"fd00::2", "localhost"}"#);
    }

    #[test]
    fn recovery_alone_does_not_make_a_standby() {
        let startup = "startup recovering 000000010000000000000003";
        assert_eq!(role(&[startup]), None);
        assert_eq!(
            role(&[startup, "walreceiver streaming 0/3"]).unwrap(),
            "false {}"
        );
    }
}
