//! What each route does: reads the call, asks the backend, shapes the answer.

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

use crate::call::Call;
use crate::problem::{Code, Problem};
use crate::request::{
    AnswerRequest, BaselineQuery, ExcludeRequest, FreezeRequest, RunRequest, StatesRequest,
};
use crate::response::envelopes::{
    Approvals, Baselines, Executions, Findings, Health, Hosts, Leases, Notes, Playbooks,
};
use crate::response::{LeaseView, SharedLeaseView};
use crate::server::stopped;
use crate::{metrics as prometheus, openapi as document, stream};
use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use hale_model::{SeriesKey, TimelineEvent};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;

type Answered = Result<Response, Problem>;

/// How often a follower hears something, so that both ends notice when the other is gone.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// The maximum number of events in one write.
const MAX_BATCH_EVENTS: usize = 256;

pub(crate) async fn status(c: Call) -> Answered {
    c.json(&c.backend().status(c.consistency()).await?)
}

pub(crate) async fn hosts(c: Call) -> Answered {
    let mut hosts = c.backend().hosts(c.consistency()).await?;
    hosts.retain(|view| c.check_host(&view.host).is_ok());
    c.json(&Hosts { hosts })
}

pub(crate) async fn facts(c: Call) -> Answered {
    let service = c.parsed("service")?;
    let view = c
        .backend()
        .facts(c.backend().host(), service.clone())
        .await?;
    c.check_scope(&view.host, service.as_ref())?;
    c.json(&view)
}

pub(crate) async fn telemetry(c: Call) -> Answered {
    c.json(&c.backend().telemetry(c.part("host")?).await?)
}

pub(crate) async fn baselines(c: Call) -> Answered {
    let query = BaselineQuery {
        series: c.text("series").map(str::to_owned),
        limit: size(&c, 1000),
    };
    let host: hale_model::HostName = c.part("host")?;
    let mut readings = c.backend().baselines(host.clone(), query.clone()).await?;
    readings.retain(|r| query.wants(&r.series.to_string()));
    readings.truncate(query.limit);
    c.json(&Baselines {
        host,
        baselines: readings,
    })
}

pub(crate) async fn series(c: Call) -> Answered {
    let text: String = c.part("series")?;
    let series = SeriesKey::parse(&text).filter(SeriesKey::is_within_limits);
    let series = series.ok_or_else(|| {
        Problem::new(
            Code::BadRequest,
            format!("invalid series name `{}`", text.chars().take(80).collect::<String>()),
            "use a percent-encoded name such as system.cpu_percent or system.disk_usage_percent{mount=\"/var\"}",
        )
    })?;
    c.json(&c.backend().series(c.part("host")?, series).await?)
}

pub(crate) async fn states(c: Call) -> Answered {
    let request: StatesRequest = c.body()?;
    c.json(&c.backend().states(c.part("host")?, request).await?)
}

pub(crate) async fn exclude(c: Call) -> Answered {
    let request: ExcludeRequest = c.body()?;
    c.json(&c.backend().exclude(c.part("host")?, request).await?)
}

pub(crate) async fn incident(c: Call) -> Answered {
    let view = c.backend().incident(c.part("id")?, c.consistency()).await?;
    c.check_scope(&view.incident.host, view.incident.service.as_ref())?;
    c.json(&view)
}

pub(crate) async fn why(c: Call) -> Answered {
    let why = c.backend().why(c.part("id")?, c.consistency()).await?;
    c.check_scope(&why.incident.host, why.incident.service.as_ref())?;
    c.json(&why)
}

pub(crate) async fn approvals(c: Call) -> Answered {
    let mut approvals = c.backend().approvals(c.consistency()).await?;
    approvals.retain(|view| c.sees(&view.host, view.review.service.as_ref()));
    c.json(&Approvals { approvals })
}

pub(crate) async fn approve(c: Call) -> Answered {
    answer(c, true).await
}

pub(crate) async fn deny(c: Call) -> Answered {
    answer(c, false).await
}

async fn answer(c: Call, approve: bool) -> Answered {
    let request: AnswerRequest = c.body()?;
    let approval = c.backend().answer(c.part("id")?, approve, request).await?;
    c.json(&approval)
}

pub(crate) async fn playbooks(c: Call) -> Answered {
    let playbooks = c.backend().playbooks(c.consistency()).await?;
    c.json(&Playbooks { playbooks })
}

pub(crate) async fn playbook(c: Call) -> Answered {
    c.json(
        &c.backend()
            .playbook(c.part("name")?, c.consistency())
            .await?,
    )
}

pub(crate) async fn run(c: Call) -> Answered {
    let request: RunRequest = c.body()?;
    // The target host checks the service, once it has the plan.
    c.check_host(&request.host.clone().unwrap_or_else(|| c.backend().host()))?;
    c.json(&c.backend().run(c.part("name")?, request).await?)
}

pub(crate) async fn lint(c: Call) -> Answered {
    let findings = c.backend().lint(c.body_text()?).await?;
    let valid = findings.iter().all(|f| f.severity != "error");
    c.json(&Findings { valid, findings })
}

pub(crate) async fn leases(c: Call) -> Answered {
    let leases = c.backend().leases(c.consistency()).await?;
    let leases: Vec<LeaseView> = leases.iter().map(Into::into).collect();
    let waiting = c.backend().waiting(c.consistency()).await?;
    let shared = c.backend().looks(c.consistency()).await?;
    let shared: Vec<SharedLeaseView> = shared.iter().map(Into::into).collect();
    c.json(&Leases {
        leases,
        shared,
        waiting,
    })
}

pub(crate) async fn executions(c: Call) -> Answered {
    let mut found = c.backend().executions(c.consistency()).await?;
    found
        .items
        .retain(|run| c.sees(&run.host, run.service.as_ref()));
    found.silent.retain(|host| c.check_host(host).is_ok());
    c.json(&Executions {
        executions: found.items,
        silent: found.silent,
    })
}

/// A body of the backend's pieces; broken off if a piece is an error or the node stops.
fn fed(
    c: &Call,
    permit: tokio::sync::OwnedSemaphorePermit,
    mut from: mpsc::Receiver<Result<Vec<u8>, Problem>>,
) -> Body {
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
                Some(Err(problem)) => return pieces.break_off(problem.message).await,
                None => true,
            };
            if gone {
                return;
            }
        }
    });
    body
}

pub(crate) async fn notes(c: Call) -> Answered {
    let mut notes = c.backend().notes(c.consistency()).await?;
    notes.retain(|note| c.sees(&note.host, note.service.as_ref()));
    c.json(&Notes { notes })
}

pub(crate) async fn close_note(c: Call) -> Answered {
    c.json(&c.backend().close_note(c.part("id")?, c.body()?).await?)
}

pub(crate) async fn freeze_state(c: Call) -> Answered {
    c.json(&c.backend().freeze_state(c.consistency()).await?)
}

pub(crate) async fn freeze(c: Call) -> Answered {
    set_frozen(c, true).await
}

pub(crate) async fn thaw(c: Call) -> Answered {
    set_frozen(c, false).await
}

async fn set_frozen(c: Call, frozen: bool) -> Answered {
    let request: FreezeRequest = c.body()?;
    c.json(&c.backend().freeze(frozen, request).await?)
}

pub(crate) async fn events(c: Call) -> Answered {
    let permit = place(&c)?;
    let feed = c.backend().feed();
    let follow = c.flag("follow");
    let accept = c
        .headers
        .get(header::ACCEPT)
        .and_then(|v| v.to_str().ok())
        .unwrap_or_default();
    let sse = accept.contains("text/event-stream");
    // A browser that lost the stream says where it was.
    let resumed = c
        .headers
        .get("last-event-id")
        .and_then(|v| v.to_str().ok()?.parse().ok());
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
    Ok(typed(
        if sse {
            "text/event-stream"
        } else {
            "application/x-ndjson"
        },
        body,
    ))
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

/// A place among those that follow a stream.
fn place(c: &Call) -> Result<tokio::sync::OwnedSemaphorePermit, Problem> {
    c.api
        .streams
        .clone()
        .try_acquire_owned()
        .map_err(|_| Problem::unavailable("too many open streams", "close a stream or retry later"))
}

pub(crate) async fn metrics(c: Call) -> Answered {
    let mut families = c.backend().metrics().await;
    families.extend(c.api.meter.families());
    Ok(typed(
        prometheus::MEDIA_TYPE,
        Body::from(prometheus::encode(&families)),
    ))
}

pub(crate) async fn healthz(c: Call) -> Answered {
    c.json(&Health { status: "ok" })
}

pub(crate) async fn readyz(c: Call) -> Answered {
    let readiness = c.backend().readiness().await;
    let mut response = c.json(&readiness)?;
    if !readiness.ready {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    }
    Ok(response)
}

pub(crate) async fn openapi(c: Call) -> Answered {
    c.json(&document::document())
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
