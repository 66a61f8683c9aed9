//! Forms that change something, and downloads. Each is one API call, which checks the visitor's role.

use crate::pages::{Visit, audit};
use crate::params::{Params, segment};
use crate::router::Reply;
use axum::http::{HeaderValue, Method, header};
use axum::response::{IntoResponse, Redirect, Response};
use hale_api::{AlertAnswers, ApprovalView, Code, Problem, StartedWindow, TrustView};
use hale_model::human::many;
use hale_model::ledger::{ApprovalState, Window};
use serde_json::{Value, json};
use std::collections::BTreeMap;

type Answered = Result<Reply, Problem>;

fn invalid(message: &str) -> Problem {
    Problem::new(Code::BadRequest, message, "go back and complete the form")
}

/// Returns the route's last word, and whether the approval is a standing one.
fn chosen_answer(v: &Visit) -> Result<(&str, bool), Problem> {
    match v.params.get("answer") {
        Some(word @ ("approve" | "deny")) => Ok((word, false)),
        Some("always") => Ok(("approve", true)),
        _ => Err(invalid("the form neither approves nor denies the plan")),
    }
}

/// Answers the requests that an alert's page showed, and reports each that was refused.
pub(crate) async fn answer_alert(v: &Visit) -> Answered {
    let (answer, always) = chosen_answer(v)?;
    let plans: Option<BTreeMap<_, _>> = v
        .params
        .text("plans")
        .split(' ')
        .map(|plan| plan.split_once('='))
        .collect();
    let plans = plans.ok_or_else(|| invalid("the form does not name the plans that were shown"))?;
    let body = json!({"plans": plans, "reason": v.params.text("comment"), "always": always});
    let path = format!("/v1/alerts/{}/{answer}", segment(&v.id));
    let answers: AlertAnswers = v.send(Method::POST, &path, body).await?;
    let (mut counts, mut refusals) = (BTreeMap::<&str, u64>::new(), vec![]);
    for result in answers.results {
        let outcome = match (result.error, result.state) {
            (Some(error), _) => {
                let place = result
                    .host
                    .map_or_else(|| result.approval.to_string(), |h| h.to_string());
                refusals.push(format!("{place}: {}.", error.message));
                "Failed to answer"
            }
            (_, Some(ApprovalState::Waiting)) => "Another approver is needed for",
            (_, Some(ApprovalState::Denied)) => "Denied",
            _ => "Approved",
        };
        *counts.entry(outcome).or_default() += 1;
    }
    let counts = counts
        .iter()
        .map(|(outcome, n)| format!("{outcome} {}.", many(*n, "plan", "plans")));
    Ok(Reply::Done(
        Vec::from_iter(counts.chain(refusals)).join(" "),
    ))
}

pub(crate) async fn answer(v: &Visit) -> Answered {
    let (answer, always) = chosen_answer(v)?;
    let plan = v.params.get("plan_digest");
    let plan = plan.ok_or_else(|| invalid("the form does not name the plan that was shown"))?;
    let body = json!({"plan_digest": plan, "reason": v.params.text("comment"), "always": always});
    let path = format!("/v1/approvals/{}/{answer}", segment(&v.id));
    let approval: ApprovalView = v.send(Method::POST, &path, body).await?;
    let (playbook, host) = (&approval.playbook, &approval.host);
    let (given, needed) = (approval.approvals.len(), approval.approvals_needed);
    v.session.replace_notice(Some(match approval.state {
        ApprovalState::Waiting => {
            format!("Recorded approval {given} of {needed}. The plan waits for another approver.")
        }
        ApprovalState::Denied => format!("Denied {playbook} on {host}. Nothing will run."),
        _ => match &approval.standing {
            Some(one) => format!("Approved {playbook} on {host}. {}", one.outlook()),
            None => format!("Approved {playbook} on {host}."),
        },
    }));
    // An approved run is followed on its incident's page. A manual run has none until it ends.
    let is_running = answer == "approve" && !approval.is_pending();
    let next = match is_running && approval.review.requested_by.is_none() {
        true => format!("/ui/incidents/{}", approval.incident),
        false => v.url.clone(),
    };
    Ok(Reply::Raw(Redirect::to(&next).into_response()))
}

pub(crate) async fn revoke_standing(v: &Visit) -> Answered {
    let path = format!("/v1/standing-approvals/{}", segment(&v.id));
    v.send::<Value>(Method::DELETE, &path, json!({})).await?;
    Ok(Reply::Done("Ended the standing approval.".into()))
}

pub(crate) async fn start_maintenance(v: &Visit) -> Answered {
    let seconds = v.params.number("seconds");
    let body = json!({
        // Without a host, the window would cover the whole cluster.
        "host": v.params.get("host").ok_or_else(|| invalid("the form names no host"))?,
        "service": v.params.get("service"),
        "duration_seconds": seconds.ok_or_else(|| invalid("the form has no duration"))?,
        "reason": v.params.text("reason"),
    });
    let started: StartedWindow = v.send(Method::POST, "/v1/maintenance", body).await?;
    let (scope, warnings) = (started.window.scope(), started.warnings.join(" "));
    let notice = format!("Started maintenance of {scope}. {warnings}");
    Ok(Reply::Done(notice))
}

pub(crate) async fn end_maintenance(v: &Visit) -> Answered {
    let path = format!("/v1/maintenance/{}", segment(&v.id));
    let window: Window = v.send(Method::DELETE, &path, json!({})).await?;
    let scope = window.scope();
    Ok(Reply::Done(format!("Ended maintenance of {scope}.")))
}

pub(crate) async fn freeze(v: &Visit) -> Answered {
    let body = json!({"reason": v.params.text("reason")});
    v.send::<Value>(Method::POST, "/v1/freeze", body).await?;
    Ok(Reply::Done("Froze remediation in the cluster.".into()))
}

pub(crate) async fn thaw(v: &Visit) -> Answered {
    (v.send::<Value>(Method::DELETE, "/v1/freeze", json!({}))).await?;
    Ok(Reply::Done("Resumed remediation.".into()))
}

pub(crate) async fn acknowledge(v: &Visit) -> Answered {
    let path = format!("/v1/alerts/{}/ack", segment(&v.id));
    v.send::<Value>(Method::POST, &path, json!({})).await?;
    Ok(Reply::Done("Acknowledged the alert.".into()))
}

pub(crate) async fn resolve(v: &Visit) -> Answered {
    let path = format!("/v1/alerts/{}/ack", segment(&v.id));
    v.send::<Value>(Method::POST, &path, json!({"resolve": true}))
        .await?;
    Ok(Reply::Done("Resolved the alert.".into()))
}

pub(crate) async fn silence(v: &Visit) -> Answered {
    let (host, service) = (v.params.get("host"), v.params.get("service"));
    // Without either, the silence would cover the whole cluster.
    host.or(service)
        .ok_or_else(|| invalid("the form names no host or service"))?;
    let body = json!({"host": host, "service": service, "duration_seconds": 3600, "reason": format!("alert {}", v.id)});
    let silence: hale_model::notify::Silence = v.send(Method::POST, "/v1/silences", body).await?;
    Ok(Reply::Done(format!(
        "Silenced {} for 1 h. To end that, run: hale silence rm {}",
        silence.scope(),
        silence.id
    )))
}

pub(crate) async fn close_note(v: &Visit) -> Answered {
    let path = format!("/v1/notes/{}/close", segment(&v.id));
    let body = json!({"cause": v.params.text("cause")});
    v.send::<Value>(Method::POST, &path, body).await?;
    Ok(Reply::Done("Closed the problem note.".into()))
}

pub(crate) async fn verify(v: &Visit) -> Answered {
    audit::verification(v, true).await?;
    Ok(Reply::Done("Started a verification of the log.".into()))
}

pub(crate) async fn proof(v: &Visit) -> Answered {
    let id = segment(&v.id);
    let proof = v.api.open(&format!("/v1/incidents/{id}/proof")).await?;
    Ok(attachment(proof, &format!("{id}.proof.json")))
}

/// Downloads the trust file, an export or a compliance report.
pub(crate) async fn audit_download(v: &Visit) -> Answered {
    let file = v.params.text("file");
    if file == "trust" {
        let trust: TrustView = v.api.get("/v1/audit/trust").await?;
        return Ok(attachment(trust.policy.into_response(), "hale.trust"));
    }
    if file == "export" {
        let path = audit::filters(&v.params)?.url("/v1/audit/export");
        return Ok(attachment(v.api.open(&path).await?, "hale-audit.jsonl"));
    }
    let (framework, format) = (segment(file), v.params.get("format").unwrap_or("html"));
    let period: Params = audit::filters(&v.params)?.only(&["since", "until"]);
    let path = format!("/v1/audit/reports/{framework}");
    let report = v
        .api
        .open(&period.with("format", format).url(&path))
        .await?;
    let extension = if format == "oscal" {
        "oscal.json"
    } else {
        format
    };
    Ok(attachment(report, &format!("hale-{framework}.{extension}")))
}

/// The name must need no quoting. The API has accepted each part of it.
fn attachment(mut response: Response, name: &str) -> Reply {
    let value = HeaderValue::from_str(&format!("attachment; filename=\"{name}\""));
    let value = value.unwrap_or(HeaderValue::from_static("attachment"));
    (response.headers_mut()).insert(header::CONTENT_DISPOSITION, value);
    Reply::Raw(response)
}
