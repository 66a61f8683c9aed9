//! Turns EventBridge events into signals.

use super::points::array;
use crate::sensors::reader::{is_name, text};
use hale_model::signal::{Signal, SignalState};
use hale_model::{Digest, Level, Timestamp};
use serde_json::Value;
use std::collections::BTreeSet;

/// Returns the signals in the body of an SQS message, or why it has none.
pub(super) fn signals(body: &str, now: Timestamp) -> Result<Vec<Signal>, &'static str> {
    let mut event: Value = serde_json::from_str(body).map_err(|_| "not JSON")?;
    if let (Some("Notification"), Some(inner)) = (event["Type"].as_str(), event["Message"].as_str())
    {
        event = serde_json::from_str(inner).map_err(|_| "an SNS message that is not JSON")?;
    }
    let kind = event["detail-type"].as_str();
    let kind = kind.ok_or("not an EventBridge event")?;
    let report = match kind {
        "AWS Health Event" => health(&event),
        _ => instance_event(kind, &event).ok_or("an event that names no EC2 instance")?,
    };
    let at = event["time"].as_str().and_then(|time| time.parse().ok());
    let identity = report.identity.as_deref().or(event["id"].as_str());
    let identity = identity.unwrap_or(body);
    let signal = |resource: &&str| Signal {
        key: Digest::of(format!("{identity}\n{resource}").as_bytes()).to_string(),
        at: at.map_or(now, |at: Timestamp| at.min(now)),
        state: SignalState::Occurred(1),
        hosts: Vec::from_iter(is_name(resource).then(|| (*resource).to_owned())),
        service: None,
        level: report.level,
        name: report.name.to_owned(),
        message: text(&format!("{} {}", subject(resource), report.what)),
    };
    Ok(report.resources.iter().map(signal).collect())
}

/// The meaning of an event.
struct Report<'a> {
    name: &'a str,
    level: Level,
    /// Continues a sentence that starts with the resource.
    what: String,
    /// The affected resources. An empty name stands for the account.
    resources: BTreeSet<&'a str>,
    /// What repeats have in common, if that is not the event's ID.
    identity: Option<String>,
}

/// The limit for the resources of one event. AWS Health splits longer lists into pages.
pub(super) const MAX_RESOURCES: usize = 1000;

fn subject(resource: &str) -> String {
    match resource {
        "" => "The AWS account".to_owned(),
        _ if resource.starts_with("i-") => format!("EC2 instance {resource}"),
        _ => format!("AWS resource {resource}"),
    }
}

/// Returns the instance ID in an ID or ARN.
fn instance(resource: &str) -> Option<&str> {
    let id = resource.rsplit(":instance/").next()?;
    (id.starts_with("i-") && is_name(id)).then_some(id)
}

fn instance_event<'a>(kind: &str, event: &'a Value) -> Option<Report<'a>> {
    let detail = &event["detail"];
    let named = [&detail["instance-id"], &detail["EC2InstanceId"]];
    let named = named.into_iter().chain(array(&event["resources"]));
    let id = named.filter_map(Value::as_str).find_map(instance)?;
    let (name, level, what) = match kind {
        "EC2 Spot Instance Interruption Warning" => {
            let action = detail["instance-action"].as_str().unwrap_or("interrupt");
            let what = format!("has a spot interruption warning: AWS will {action} it in 2 min");
            ("SpotInterruption", Level::Error, what)
        }
        "EC2 Instance Rebalance Recommendation" => {
            let what = "has a rebalance recommendation: a spot interruption is likely";
            ("RebalanceRecommendation", Level::Warning, what.to_owned())
        }
        "EC2 Instance State-change Notification" => {
            let state = detail["state"].as_str().unwrap_or("in an unknown state");
            let level = match state {
                "stopped" | "terminated" => Level::Error,
                "pending" | "running" => Level::Info,
                _ => Level::Warning,
            };
            ("InstanceStateChange", level, format!("is {state}"))
        }
        _ => ("AwsEvent", Level::Warning, format!("has an event: {kind}")),
    };
    Some(Report {
        name,
        level,
        what,
        resources: BTreeSet::from([id]),
        identity: None,
    })
}

fn health(event: &Value) -> Report<'_> {
    let detail = &event["detail"];
    let field = |name: &str| detail[name].as_str().unwrap_or_default();
    let name = Some(field("eventTypeCode")).filter(|code| is_name(code));
    let name = name.unwrap_or("AwsHealthEvent");
    let (is_closed, start) = (field("statusCode") == "closed", field("startTime"));
    let (level, kind) = match field("eventTypeCategory") {
        _ if is_closed => (Level::Info, "a closed AWS Health event"),
        "scheduledChange" => (Level::Error, "scheduled maintenance"),
        "issue" => (Level::Error, "an AWS Health issue"),
        _ => (Level::Warning, "an AWS Health notification"),
    };
    let mut what = format!("has {kind} ({name})");
    if !start.is_empty() {
        what = format!("{what} from {start}");
    }
    if let Some(description) = detail["eventDescription"][0]["latestDescription"].as_str() {
        what = format!("{what}: {description}");
    }
    // Each resource repeats the text, so it is cut first.
    let what = text(&what);
    let entities = array(&detail["affectedEntities"]).iter();
    let named = entities.map(|entity| &entity["entityValue"]);
    let named = named
        .chain(array(&event["resources"]))
        .filter_map(Value::as_str);
    let named = named.map(|resource| instance(resource).unwrap_or(resource));
    let mut resources: BTreeSet<&str> = named.take(MAX_RESOURCES).collect();
    if resources.is_empty() {
        resources.insert("");
    }
    // AWS sends each update with a new ID. Only a new date or the end makes it a new event.
    let arn = detail["eventArn"].as_str();
    let identity = arn.map(|arn| text(&format!("{is_closed} {start} {arn}")));
    Report {
        name,
        level,
        what,
        resources,
        identity,
    }
}
