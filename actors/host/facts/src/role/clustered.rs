//! The role of MongoDB, Elasticsearch and RabbitMQ. The members of their clusters stay connected to
//! each other, so their sockets show it without a login.

use crate::facts::{Facts, store};
use hale_host::sockets::{self, Connection};
use hale_host::{ReadError, tool};
use hale_snapshots::known_good::DataRole;
use std::collections::BTreeSet;

/// Every Erlang node stays connected to its host's port mapper.
const PORT_MAPPER: u16 = 4369;

pub(super) async fn read(facts: &Facts) -> Result<Option<DataRole>, ReadError> {
    let Some(product @ ("mongodb" | "elasticsearch" | "rabbitmq")) = store::product(facts)? else {
        return Ok(None);
    };
    let service = facts.service().await?;
    let pids = BTreeSet::from_iter(service.iter().flat_map(|own| own.pids.iter().copied()));
    let mut own = sockets::all(tool::runner()).await?;
    own.retain(|socket| socket.is_of(&pids) && socket.port().is_some());

    let is_alone = is_alone(&own).ok_or_else(|| super::unknown("its sockets are not visible"))?;
    Ok(Some(DataRole {
        // Their members elect a leader, so none of them returns as a second primary.
        is_primary: is_alone,
        replicas: BTreeSet::new(),
        // A publisher decides for each message whether it is written to disk.
        persists: product != "rabbitmq",
    }))
}

/// Returns whether a server with these sockets connects to no other, if it listens at all.
fn is_alone(own: &[Connection]) -> Option<bool> {
    let ports = BTreeSet::from_iter(own.iter().filter(|s| s.is_listening).map(Connection::port));
    let leads_out = |socket: &Connection| {
        let is_to_itself = own.iter().any(|end| end.is_other_end_of(socket));
        !ports.contains(&socket.port()) && socket.peer_port() != Some(PORT_MAPPER) && !is_to_itself
    };
    (!ports.is_empty()).then(|| !own.iter().any(leads_out))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_does_not_make_a_cluster_but_a_connection_to_a_peer_does() {
        let lines = [
            "tcp LISTEN 0 9 *:27017 *:*",
            "tcp ESTAB 0 0 10.0.0.1:27017 10.0.0.7:40000",
            "tcp ESTAB 0 0 10.0.0.1:40001 10.0.0.2:27017",
        ];
        let all = lines.map(|line| sockets::parse(line).unwrap());
        assert_eq!(is_alone(&all[..2]), Some(true));
        assert_eq!(is_alone(&all), Some(false));
        assert_eq!(is_alone(&[]), None);
    }
}
