//! Checks that a node could listen on its ports, or that a running one reaches the other members.

use super::node::{Api, Node};
use super::{Finding, Verdict, without_config};
use crate::cli::out::many;
use hale_api::MemberState;
use hale_cluster::address_book::{Settings, default_bind};
use hale_config::Config;
use hale_telemetry::sources::{self, Listener, Protocol};
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::path::Path;

pub(super) fn check(config: Option<&Config>, data_dir: &Path, node: &Node) -> Vec<Finding> {
    match (&node.api, config) {
        (Ok(api), _) => of_running(api),
        _ if node.is_running() => {
            let message = "not checked, because the node holds its ports and does not respond";
            vec![Finding::new(
                Verdict::Skipped,
                message,
                "stop or repair the node and run this again",
            )]
        }
        (_, None) => without_config(),
        (_, Some(config)) => {
            let mut held = vec![];
            let listeners = listeners(config, data_dir).into_iter();
            let configured =
                listeners.filter_map(|(key, protocol, addr)| Some((key, protocol, addr?)));
            configured
                .map(|(key, protocol, addr)| try_bind(key, protocol, addr, &mut held))
                .collect()
        }
    }
}

/// Returns each listener's configuration key, protocol and address.
fn listeners(config: &Config, data_dir: &Path) -> Vec<Listener> {
    use Protocol::{Tcp, Udp};
    let stored = Settings::read(data_dir).unwrap_or_default();
    let joining = (!config.cluster.seeds.is_empty()).then(|| default_bind(&[]));
    let own = [
        ("node.listen", Tcp, Some(config.node.listen)),
        (
            "cluster.bind",
            Udp,
            config.cluster.bind.or(stored.bind).or(joining),
        ),
    ];
    let receivers = sources::ALL
        .iter()
        .flat_map(|s| s.listeners(&config.telemetry));
    own.into_iter().chain(receivers).collect()
}

/// Binds an address. The socket stays in `held`, so that a port that is configured twice conflicts.
fn try_bind(key: &str, protocol: Protocol, addr: SocketAddr, held: &mut Vec<OwnedFd>) -> Finding {
    let (name, option, bound) = match protocol {
        Protocol::Tcp => ("TCP", 't', TcpListener::bind(addr).map(OwnedFd::from)),
        Protocol::Udp => ("UDP", 'u', UdpSocket::bind(addr).map(OwnedFd::from)),
    };
    let Err(error) = bound.map(|socket| held.push(socket)) else {
        return Finding::ok(format!("{name} {addr} is free for `{key}`"));
    };
    let fix = match error.kind() {
        ErrorKind::AddrInUse => format!(
            "change `{key}`, or stop the program that `ss -{option}lnp sport = :{}` shows",
            addr.port()
        ),
        ErrorKind::PermissionDenied => format!("set a port above 1023 in `{key}`, or run as root"),
        _ => format!("set `{key}` to an address of this host; `ip address` lists them"),
    };
    Finding::new(
        Verdict::Failed,
        format!("cannot listen on {name} {addr}: {error}"),
        fix,
    )
}

/// Lists the members that gossip does not reach. The sources report the receivers' ports.
fn of_running(api: &Api) -> Vec<Finding> {
    let Some(members) = &api.members else {
        return of_counts(api);
    };
    let others = members.iter().filter(|m| !m.is_self && !m.removed);
    let (alive, silent): (Vec<_>, Vec<_>) = others.partition(|m| m.state == MemberState::Alive);
    let mut message = format!("the API listens at {}", api.url);
    if !alive.is_empty() {
        message += &format!(
            ", and {} alive",
            many(alive.len() as u64, "other member is", "other members are")
        );
    }
    let unreachable = silent.into_iter().map(|member| {
        let (host, addr) = (
            &member.host,
            member.addr.as_deref().unwrap_or("its cluster port"),
        );
        Finding::new(
            Verdict::Warning,
            format!("member {host} does not respond at {addr}"),
            format!(
                "start its node, and allow UDP between the cluster ports in both directions; if it \
                 is gone, run `hale remove {host}`"
            ),
        )
    });
    [Finding::ok(message)]
        .into_iter()
        .chain(unreachable)
        .collect()
}

/// Reports only how many members gossip reaches, which every token may read.
fn of_counts(api: &Api) -> Vec<Finding> {
    let ledger = &api.status.ledger;
    let (url, alive, known) = (&api.url, ledger.members_alive, ledger.members_known);
    let message = format!("the API listens at {url}; members alive: {alive} of {known}");
    let fix = "`hale status` names the missing hosts; start their nodes, and allow UDP between the \
               cluster ports in both directions";
    vec![match alive < known {
        true => Finding::new(Verdict::Warning, message, fix),
        false => Finding::ok(message),
    }]
}
