//! DNS over UDP and TCP. No question tells another host anything new.

use super::{Address, wrong};
use crate::health::answers::answer::Answer;
use crate::health::answers::names;
use crate::health::{Failure, FailureKind};
use hale_host::dns::{self, Question, Status};
use hale_host::{reading, tcp};
use std::time::{SystemTime, UNIX_EPOCH};

/// Stands for a name that does not exist and is in no cache, so that a resolver must ask its upstream
/// servers. The number is the time. dnsmasq may answer a name without a dot by itself.
pub(in crate::health::answers) const UNCACHED_NAME: &str = "dns.hale-probe-N";
/// Stands for the name servers of the root, which every resolver needs and keeps in its cache.
pub(in crate::health::answers) const ROOT_ZONE: &str = ".";
/// Stands for the server's version, which it answers or refuses by itself.
pub(in crate::health::answers) const OWN_VERSION: &str = "version.bind";

pub(super) async fn run(server: &Address, name: &str) -> Result<Answer, Failure> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let uncached = UNCACHED_NAME.replace('N', &now.unwrap_or_default().as_millis().to_string());
    let question = match name {
        UNCACHED_NAME => Question::ipv4(&uncached),
        ROOT_ZONE => Question::ROOT,
        OWN_VERSION => Question::VERSION,
        zone => Question::zone(zone),
    };

    match ask(server, question).await? {
        Status::Resolved | Status::NotFound => Ok(Answer::default()),
        // A server that hides its version still shows that it runs, but may log the refusal.
        Status::Failed if name == OWN_VERSION => Ok(Answer {
            is_costly: true,
            ..Answer::default()
        }),
        Status::Failed if is_removed_zone(name).await => Ok(Answer {
            is_locked: true,
            ..Answer::default()
        }),
        Status::Failed => Err(wrong(format!(
            "it responds with SERVFAIL or REFUSED to a query for `{name}`"
        ))),
        // A restart does not help a resolver that waits for other servers.
        Status::NoResponse if ask(server, Question::VERSION).await? != Status::NoResponse => {
            Err(wrong(format!(
                "it does not resolve `{name}`; its upstream servers may be down"
            )))
        }
        Status::NoResponse => Err(Failure::new(
            FailureKind::Timeout,
            "it does not respond to queries",
        )),
    }
}

/// Returns whether a name is a zone that the server is no longer configured to serve. The server
/// then turns the probe away, and another question has to be learned.
async fn is_removed_zone(name: &str) -> bool {
    let zone = name.to_owned();
    ![UNCACHED_NAME, ROOT_ZONE].contains(&name)
        && reading::scan("its zones", move || Ok(names::exists(&zone))).await == Ok(false)
}

async fn ask(server: &Address, question: Question<'_>) -> Result<Status, Failure> {
    match server {
        Address::Tcp(server) => {
            Ok(dns::send_on(&mut tcp::connect(*server).await?, question).await?)
        }
        Address::Udp(server) => {
            let result = dns::send(*server, question).await;
            let (status, _) = result.map_err(|error| Failure::new(FailureKind::Other, error))?;
            Ok(status)
        }
        Address::Unix(_) => Err(wrong("DNS is not spoken on a Unix socket")),
    }
}
