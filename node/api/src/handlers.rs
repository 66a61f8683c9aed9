//! The handlers that do more than call the backend. The others are closures in the route table.

mod audit;
mod cluster;
mod console;
mod fleet;
mod login;
mod maintenance;
mod users;

pub(crate) use audit::*;
pub(crate) use cluster::*;
pub(crate) use console::*;
pub(crate) use fleet::*;
pub(crate) use login::*;
pub(crate) use maintenance::*;
pub(crate) use users::*;

use crate::backend::{Pieces, Reply};
use crate::call::Call;
use crate::problem::Problem;
use crate::request::{AnswerRequest, BaselineQuery, ProposeRequest, RunRequest};
use crate::response::envelopes::{
    Approvals, Baselines, Executions, Findings, Hosts, Leases, Notes, Playbooks, StandingApprovals,
};
use crate::response::{
    ApprovalView, Excluded, FactsView, IncidentView, RunView, SeriesView, States, Why,
};
use crate::server::stopped;
use crate::{metrics as prometheus, stream};
use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use hale_model::{SeriesKey, TimelineEvent};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The interval of keep-alives, with which both ends detect a lost connection.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// The maximum number of events in one write.
const MAX_BATCH_EVENTS: usize = 256;

pub(crate) async fn hosts(c: Call) -> Reply<Hosts> {
    let mut hosts = c.backend().hosts(c.consistency()).await?;
    hosts.retain(|view| c.check_host(&view.host).is_ok());
    Ok(Hosts { hosts })
}

pub(crate) async fn facts(c: Call) -> Reply<FactsView> {
    let service = c.parsed("service")?;
    let view = c
        .backend()
        .facts(c.backend().host(), service.clone())
        .await?;
    c.check_scope(&view.host, service.as_ref())?;
    Ok(view)
}

pub(crate) async fn baselines(c: Call) -> Reply<Baselines> {
    let query = BaselineQuery {
        series: c.text("series").map(str::to_owned),
        limit: size(&c, 1000),
    };
    let host: hale_model::HostName = c.part("host")?;
    let mut readings = c.backend().baselines(host.clone(), query.clone()).await?;
    readings.retain(|r| query.wants(&r.series.to_string()));
    readings.truncate(query.limit);
    Ok(Baselines {
        host,
        baselines: readings,
    })
}

pub(crate) async fn series(c: Call) -> Reply<SeriesView> {
    let text: String = c.part("series")?;
    let series = SeriesKey::parse(&text).filter(SeriesKey::is_within_limits);
    let series = series.ok_or_else(|| {
        Problem::bad_request(
            format!("invalid series name `{}`", text.chars().take(80).collect::<String>()),
            "use a percent-encoded name such as system.cpu_percent or system.disk_usage_percent{mount=\"/var\"}",
        )
    })?;
    c.backend().series(c.part("host")?, series).await
}

pub(crate) async fn states(c: Call) -> Reply<States> {
    let request = c.body()?;
    c.backend().states(c.part("host")?, request).await
}

pub(crate) async fn exclude(c: Call) -> Reply<Excluded> {
    let request = c.body()?;
    c.backend().exclude(c.part("host")?, request).await
}

pub(crate) async fn incident(c: Call) -> Reply<IncidentView> {
    let view = c.backend().incident(c.part("id")?, c.consistency()).await?;
    c.check_scope(&view.incident.host, view.incident.service.as_ref())?;
    Ok(view)
}

pub(crate) async fn why(c: Call) -> Reply<Why> {
    let why = c.backend().why(c.part("id")?, c.consistency()).await?;
    c.check_scope(&why.incident.host, why.incident.service.as_ref())?;
    Ok(why)
}

pub(crate) async fn progress(c: Call) -> Reply<crate::Progress> {
    let host = c.part("host")?;
    c.check_host(&host)?;
    let mut progress = c.backend().progress(host, c.part("id")?).await?;
    (progress.events).retain(|event| c.sees(&event.host, event.service.as_ref()));
    Ok(progress)
}

pub(crate) async fn approvals(c: Call) -> Reply<Approvals> {
    let mut approvals = c.backend().approvals(c.consistency()).await?;
    approvals.retain(|view| c.sees(&view.host, view.review.service.as_ref()));
    Ok(Approvals { approvals })
}

pub(crate) async fn answer(c: Call, approve: bool) -> Reply<ApprovalView> {
    let request: AnswerRequest = c.body()?;
    c.backend().answer(c.part("id")?, approve, request).await
}

pub(crate) async fn playbooks(c: Call) -> Reply<Playbooks> {
    let playbooks = c.backend().playbooks(c.consistency()).await?;
    Ok(Playbooks { playbooks })
}

pub(crate) async fn run(c: Call) -> Reply<RunView> {
    let mut request: RunRequest = c.body()?;
    request.host = c.resolve(request.host);
    // The target host checks the service, once it has the plan.
    c.check_host(&request.host.clone().unwrap_or_else(|| c.backend().host()))?;
    c.backend().run(c.part("name")?, request).await
}

pub(crate) async fn propose(c: Call) -> Reply<RunView> {
    let mut request: ProposeRequest = c.body()?;
    request.host = c.resolve(request.host);
    c.check_host(&request.host.clone().unwrap_or_else(|| c.backend().host()))?;
    c.backend().propose(c.part("name")?, request).await
}

pub(crate) async fn lint(c: Call) -> Reply<Findings> {
    let findings = c.backend().lint(c.body_text()?).await?;
    let valid = findings.iter().all(|f| f.severity != "error");
    Ok(Findings { valid, findings })
}

pub(crate) async fn leases(c: Call) -> Reply<Leases> {
    let leases = c.backend().leases(c.consistency()).await?;
    let leases = leases.iter().map(Into::into).collect();
    let waiting = c.backend().waiting(c.consistency()).await?;
    let shared = c.backend().looks(c.consistency()).await?;
    let shared = shared.iter().map(Into::into).collect();
    Ok(Leases {
        leases,
        shared,
        waiting,
    })
}

pub(crate) async fn executions(c: Call) -> Reply<Executions> {
    let mut found = c.backend().executions(c.consistency()).await?;
    found
        .items
        .retain(|run| c.sees(&run.host, run.service.as_ref()));
    found.silent.retain(|host| c.check_host(host).is_ok());
    Ok(Executions {
        executions: found.items,
        silent: found.silent,
    })
}

/// Responds with a file that the backend produces in pieces. An error or a shutdown aborts it.
async fn download(
    c: &Call,
    media: &'static str,
    file: impl Future<Output = Reply<Pieces>>,
) -> Reply<Response> {
    let permit = stream_permit(c)?;
    let mut from = file.await?;
    let (pieces, body) = stream::channel();
    let mut stopping = c.api.stopping.clone();
    tokio::spawn(async move {
        let _permit = permit;
        loop {
            let piece = tokio::select! {
                piece = from.recv() => piece,
                () = stopped(&mut stopping) => Some(Err(Problem::internal("the node is shutting down"))),
            };
            let gone = match piece {
                Some(Ok(piece)) => !pieces.send(piece).await,
                Some(Err(problem)) => return pieces.abort(problem.message).await,
                None => true,
            };
            if gone {
                return;
            }
        }
    });
    Ok(typed(media, body))
}

pub(crate) async fn notes(c: Call) -> Reply<Notes> {
    let mut notes = c.backend().notes(c.consistency()).await?;
    notes.retain(|note| c.sees(&note.host, note.service.as_ref()));
    Ok(Notes { notes })
}

pub(crate) async fn standing_approvals(c: Call) -> Reply<StandingApprovals> {
    let mut all = c.backend().standing_approvals(c.consistency()).await?;

    // One that began on another host may act on the caller's too.
    let hosts = c.backend().hosts(c.consistency()).await?;
    all.retain(|one| {
        let peers = hosts
            .iter()
            .filter(|host| host.environment == one.environment);
        let mut reached = peers.map(|host| &host.host).chain([&one.host]);
        reached.any(|host| c.sees(host, Some(&one.service)))
    });
    Ok(StandingApprovals {
        standing_approvals: all,
    })
}

pub(crate) async fn events(c: Call) -> Reply<Response> {
    let permit = stream_permit(&c)?;
    let feed = c.backend().feed();
    let follow = c.flag("follow");
    let accept = c.header("accept").unwrap_or_default();
    let sse = accept.contains("text/event-stream");
    let media = match sse {
        true => "text/event-stream",
        false => "application/x-ndjson",
    };
    // A browser that reconnects sends the last event that it received.
    let resumed = c.header("last-event-id").and_then(|id| id.parse().ok());
    let mut seen = c
        .number("after")
        .or(resumed)
        .unwrap_or(if follow { feed.last() } else { 0 });
    let (pieces, body) = stream::channel();
    let (api, mut stopping) = (c.api.clone(), c.api.stopping.clone());
    let mut revoked = Box::pin(c.revoked());
    tokio::spawn(async move {
        let _permit = permit;
        api.meter.followers.fetch_add(1, Ordering::Relaxed);
        loop {
            let batch = if follow {
                tokio::select! {
                    batch = feed.next(seen, MAX_BATCH_EVENTS) => batch,
                    () = tokio::time::sleep(KEEP_ALIVE_INTERVAL) => Vec::new(),
                    () = stopped(&mut stopping) => break,
                    () = pieces.closed() => break,
                    () = &mut revoked => break,
                }
            } else {
                feed.after(seen, MAX_BATCH_EVENTS)
            };
            if batch.is_empty() && !follow {
                break;
            }
            seen = batch.last().map_or(seen, |h| h.seq);
            if !pieces.send(lines(&batch, sse)).await {
                break;
            }
        }
        api.meter.followers.fetch_sub(1, Ordering::Relaxed);
    });
    Ok(typed(media, body))
}

fn lines(batch: &[TimelineEvent], sse: bool) -> Vec<u8> {
    if batch.is_empty() {
        return if sse {
            b":\n\n".to_vec()
        } else {
            b"\n".to_vec()
        };
    }
    let mut out = Vec::new();
    for event in batch {
        let text = serde_json::to_string(event).unwrap_or_default();
        let line = match sse {
            true => format!(
                "id: {}\nevent: {}\ndata: {text}\n\n",
                event.seq,
                event.stage.as_str()
            ),
            false => format!("{text}\n"),
        };
        out.extend_from_slice(line.as_bytes());
    }
    out
}

/// Reserves one of the limited streams.
fn stream_permit(c: &Call) -> Reply<tokio::sync::OwnedSemaphorePermit> {
    c.api
        .streams
        .clone()
        .try_acquire_owned()
        .map_err(|_| Problem::unavailable("too many open streams", "close a stream or retry later"))
}

pub(crate) async fn metrics(c: Call) -> Reply<Response> {
    let mut families = c.backend().metrics().await;
    families.extend(c.api.meter.families());
    Ok(typed(
        prometheus::MEDIA_TYPE,
        Body::from(prometheus::encode(&families)),
    ))
}

pub(crate) async fn readyz(c: Call) -> Reply<Response> {
    let readiness = c.backend().readiness().await;
    let mut response = axum::Json(&readiness).into_response();
    if !readiness.ready {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    }
    Ok(response)
}

fn typed(media: &'static str, body: Body) -> Response {
    (
        [(header::CONTENT_TYPE, HeaderValue::from_static(media))],
        body,
    )
        .into_response()
}

/// The `limit` parameter; the table holds its bounds.
fn size(c: &Call, default: usize) -> usize {
    c.number("limit")
        .and_then(|n| usize::try_from(n).ok())
        .unwrap_or(default)
}
