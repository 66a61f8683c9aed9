//! Admits joining nodes, on the member that they contact.

use super::names::{self, Absences, Kept};
use super::{HELLO, RESPONSE, standing};
use crate::Shared;
use hale_audit::enrolment::Enrolment;
use hale_audit::removal;
use hale_membership::join::{Answer, EXPORT_LABEL, End, Hello, Proven, Rejection, Welcome};
use hale_model::ledger::{Answer as Applied, Command, Refusal, Replacement};
use hale_model::{HostName, NodeId, TokenId, wire};
use hale_support::now;
use hale_transport::Stream;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// How long a joining node may take to send its request.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of join requests processed concurrently.
const MAX_CONCURRENT_JOINS: usize = 8;
/// How long a request waits for its turn. Waiting costs a busy member less than another handshake.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);
/// The time for processing a request, and again for sending the response.
const STEP_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of peers sent to a new member.
const MAX_CONTACTS: usize = 64;

/// The state that a member's join requests share.
pub(crate) struct Admissions {
    slots: Semaphore,
    pub(super) absences: Absences,
}

impl Default for Admissions {
    fn default() -> Self {
        Self {
            slots: Semaphore::new(MAX_CONCURRENT_JOINS),
            absences: Absences::default(),
        }
    }
}

/// Serves one join request. The request must arrive promptly and takes a slot only once it has
/// arrived, so idle connections cannot block other nodes from joining.
pub(crate) async fn serve(shared: &Shared, mut stream: Stream) {
    let peer = stream.peer();
    let first = timeout(HELLO_TIMEOUT, stream.recv()).await;
    let Ok(Ok(Some(frame))) = first else {
        return shared.counters.count_join();
    };
    if frame.kind() == standing::STANDING {
        return standing::serve(shared, &mut stream, frame.payload()).await;
    }
    if frame.kind() != HELLO {
        return shared.counters.count_join();
    }
    let response = match timeout(QUEUE_TIMEOUT, shared.admissions.slots.acquire()).await {
        Ok(Ok(_permit)) => {
            let handled = handle_hello(shared, &stream, peer, frame.payload());
            let handled = timeout(STEP_TIMEOUT, handled).await;
            handled.unwrap_or_else(|_| Err(unavailable("the join request timed out")))
        }
        _ => Err(unavailable("too many concurrent join requests")),
    };
    let response = response.unwrap_or_else(|why| {
        tracing::warn!(node = %peer.short(), %why, "rejected a join request");
        shared.counters.count_join();
        Answer::Rejected(why)
    });
    // Keep the connection open until the joining node has read the response or disconnected.
    let sent = timeout(STEP_TIMEOUT, send_response(&mut stream, &response)).await;
    match sent {
        Ok(Ok(())) => {}
        Ok(Err(error)) => {
            tracing::warn!(node = %peer.short(), %error, "failed to send a join response");
        }
        Err(_) => {
            tracing::warn!(node = %peer.short(), "timed out sending a join response")
        }
    }
}

async fn send_response(
    stream: &mut Stream,
    response: &Answer,
) -> Result<(), hale_transport::TransportError> {
    let sent = stream.send(RESPONSE, &wire::encode(response)?).await;
    if let Err(hale_transport::TransportError::Frame(error)) = &sent {
        // Send a rejection instead, so that the joining node can report the cause.
        let why = Rejection::Unavailable(format!("cannot send the join response: {error}"));
        let bytes = wire::encode(&Answer::Rejected(why))?;
        stream.send(RESPONSE, &bytes).await?;
    }
    stream.finish();
    // The joining node closes its side after it has read the response.
    let _ = stream.recv().await;
    sent
}

async fn handle_hello(
    shared: &Shared,
    stream: &Stream,
    peer: NodeId,
    payload: &[u8],
) -> Result<Answer, Rejection> {
    let malformed = |_| Rejection::Refused("malformed join request".into());
    let proven: Proven = wire::decode(payload).map_err(malformed)?;
    let hello: Hello = wire::decode(&proven.said).map_err(malformed)?;
    hello.check(now().as_millis())?;
    let id = TokenId::new(hello.token.clone())
        .map_err(|_| Rejection::UnknownToken(hello.token.clone()))?;
    let exported = stream.link().export(EXPORT_LABEL).map_err(unavailable)?;
    let token = match shared.consensus.read_stale(|l| l.token(&id).cloned()) {
        Some(token) => Some(token),
        // The token may be too new for the local copy of the ledger.
        None => {
            let read = shared.consensus.read(|l| l.token(&id).cloned()).await;
            read.map_err(unavailable)?
        }
    };
    let token = token.ok_or_else(|| Rejection::UnknownToken(hello.token.clone()))?;
    if !proven.holds(&token.verifier, End::Joiner, &exported) {
        return Err(Rejection::WrongSecret(hello.token));
    }
    admit(shared, peer, &hello, &id).await?;
    let copy = shared.consensus.copy().await;
    let copy = copy.map_err(unavailable)?;
    let me = shared.key.node_id();
    let mut contacts = vec![(me, shared.advertised)];
    let others = shared.members.others(&me);
    contacts.extend(others.iter().take(MAX_CONTACTS).map(|c| (c.node, c.addr)));
    let welcome = Welcome {
        cluster: shared.cluster,
        clock_ms: now().as_millis(),
        seen_at: stream.link().remote_addr().ip(),
        contacts,
        copy: wire::encode(&copy).map_err(unavailable)?,
    };
    let proven =
        Proven::new(&welcome, &token.verifier, End::Member, &exported).map_err(unavailable)?;
    Ok(Answer::Welcome(proven))
}

fn unavailable(why: impl ToString) -> Rejection {
    Rejection::Unavailable(why.to_string())
}

/// Returns the rejection for a refusal. A node retries those that can pass by themselves.
fn rejection(refusal: Refusal) -> Rejection {
    match refusal {
        Refusal::TokenUsedUp(id) => Rejection::UsedUp(id.to_string()),
        Refusal::TokenExpired(id) => Rejection::Expired(id.to_string()),
        Refusal::HostTaken { host, node } => name_in_use(&host, node, Kept::Alive),
        // `UnknownNode` means that this member was removed, so another seed may succeed.
        Refusal::NoMajority { .. } | Refusal::Full { .. } | Refusal::UnknownNode(_) => {
            unavailable(refusal)
        }
        refusal => Rejection::Refused(refusal.to_string()),
    }
}

fn name_in_use(host: &HostName, holder: NodeId, why: Kept) -> Rejection {
    let holder = holder.short();
    let text = format!("host name {host} is used by node {holder}, {why}");
    match why {
        // A duplicate that kept waiting would take the name at the holder's next reboot.
        Kept::Running | Kept::ByToken => Rejection::Refused(text),
        Kept::Alive | Kept::RecentlyLost => unavailable(text),
    }
}

/// Makes the node a member, unless it already is one and retries after a lost response.
async fn admit(
    shared: &Shared,
    node: NodeId,
    hello: &Hello,
    token: &TokenId,
) -> Result<(), Rejection> {
    let host = &hello.host;
    // A stale read could miss this node's own admission, and reject it for the use that it spent.
    let read = shared.consensus.read(|l| {
        let is_expired = l
            .token(token)
            .is_some_and(|t| t.expires_at_ms <= now().as_millis());
        let validity = match is_expired {
            true => Err(Refusal::TokenExpired(token.clone())),
            false => l.check_token_for(token, host),
        };
        let may_replace = l.token_terms(token).is_some_and(|terms| terms.may_replace);
        (l.holder_of(host), validity, may_replace)
    });
    let (holder, validity, may_replace) = read.await.map_err(unavailable)?;
    if holder == Some(node) {
        return Ok(());
    }
    validity.map_err(rejection)?;
    if let Some(old) = holder {
        let gone = match may_replace {
            true => names::check_gone(shared, old).await,
            false => Err(Kept::ByToken),
        };
        gone.map_err(|why| name_in_use(host, old, why))?;
    }
    let command = command(shared, node, hello, token, holder);
    let answer = shared.consensus.propose(command).await;
    if let Applied::Refused(refusal) = answer.map_err(unavailable)? {
        return Err(rejection(refusal));
    }
    let node = node.short();
    match holder {
        None => tracing::info!(%node, %host, %token, "admitted a new member"),
        Some(old) => tracing::warn!(%node, %host, %token, old = %old.short(), "replaced a member"),
    }
    Ok(())
}

/// Builds the command that admits a node, in place of `old` if that has its name.
fn command(
    shared: &Shared,
    node: NodeId,
    hello: &Hello,
    token: &TokenId,
    old: Option<NodeId>,
) -> Command {
    let enrolment = Enrolment {
        cluster: Some(format!("{:016x}", shared.cluster)),
        token: Some(token.as_str()),
        version: Some(&hello.release),
        at: Some(now()),
        ..Enrolment::of(node, &hello.host)
    };
    let (entry, token, host) = (
        enrolment.sign(&shared.key),
        token.clone(),
        hello.host.clone(),
    );
    let Some(old) = old else {
        return Command::Admit {
            token,
            node,
            host,
            entry,
        };
    };
    let (by, reason) = (
        format!("token:{token}"),
        format!("replaced by node {}", node.short()),
    );
    Command::Replace(Box::new(Replacement {
        removal: removal::sign(old, &host, &by, &reason, now(), &shared.key),
        token,
        node,
        host,
        entry,
        old,
    }))
}
