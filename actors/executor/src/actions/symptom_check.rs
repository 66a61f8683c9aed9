//! `symptom_check`: reads the run's incident again, and checks that a symptom has ended.

use super::{Attempt, Tried};
use crate::actions::ActionError::{Failed, Invalid};
use crate::run::ActionResult;
use hale_model::event::matches_wildcard;
use hale_model::{Incident, IncidentId, Symptom};
use hale_playbooks::steps::symptom_check::SymptomStep;
use regex::Regex;
use serde::Deserialize;
use serde_json::json;

pub(super) async fn run(attempt: &Attempt<'_>, step: &SymptomStep) -> Tried {
    let unknown = || Failed("the run has no incident that this node tracks".into());
    let id = attempt
        .env
        .get("incident")
        .and_then(|i| IncidentId::deserialize(&i["id"]).ok());
    let incident = (attempt.tools.lookups.incident)(id.ok_or_else(unknown)?).await;
    let incident = incident.ok_or_else(unknown)?;
    let pattern = step.pattern.as_deref().map(Regex::new).transpose();
    let remaining = match pattern.map_err(|e| Invalid(format!("invalid `pattern`: {e}")))? {
        Some(pattern) => {
            let matching = incident
                .events
                .iter()
                .filter(|e| pattern.is_match(&e.message));
            let age = matching.map(|event| super::now().since(event.at)).min();
            let age = age.filter(|age| *age < step.quiet);
            age.map(|age| format!("a matching line was logged {} s ago", age.as_secs()))
        }
        None => lasting(&incident, step.symptom.as_deref().unwrap_or("*")).map(|s| s.text.clone()),
    };
    Ok(match remaining {
        Some(what) => ActionResult::failed(json!({}), format!("the symptom has not ended: {what}")),
        None => ActionResult::success(json!({}), "the symptom has ended"),
    })
}

/// Returns a symptom with this key that lasts. If none ever had the key, any symptom counts, so that
/// a misspelled key cannot pass the check.
fn lasting<'a>(incident: &'a Incident, key: &str) -> Option<&'a Symptom> {
    let is_named = |s: &Symptom| matches_wildcard(key, s.key.split('#').next().unwrap_or_default());
    let is_known = incident.symptoms.iter().any(is_named);
    let mut lasting = incident.symptoms.iter().filter(|s| s.ended_at.is_none());
    lasting.find(|symptom| !is_known || is_named(symptom))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::samples;
    use hale_model::{SymptomKind, Urgency};

    #[test]
    fn only_the_named_symptom_must_end_unless_the_incident_never_had_it() {
        let alert = |key: &str, ended_at| Symptom {
            first_at: None,
            key: key.into(),
            kind: SymptomKind::Alert,
            urgency: Urgency::Page,
            since: samples::OPENED,
            ended_at,
            text: String::new(),
            extent: None,
        };
        let mut incident = samples::incident();
        incident.symptoms = vec![
            alert("alert:Slow#1", None),
            alert("alert:Stuck#2", Some(samples::OPENED)),
        ];
        assert!(lasting(&incident, "alert:Stuck").is_none());
        for key in ["alert:Slow", "alert:*", "alert:Misspelled"] {
            assert!(lasting(&incident, key).is_some(), "{key}");
        }
    }
}
