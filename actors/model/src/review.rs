//! What an approver is shown: the incident, and what the plan will do, as plain text.

use crate::briefing::{Briefing, Reasons};
use crate::ledger::Approval;
use crate::{Analysis, ConfigDuration, Digest, ServiceName, Severity};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// The facts on which an approval is decided. All text is redacted.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Review {
    /// The incident's title. Empty if a node before 0.7 made the request.
    pub title: String,
    /// The incident's severity.
    pub severity: Option<Severity>,
    /// The target service.
    pub service: Option<ServiceName>,
    /// The anomalies, events and top consumers of the incident, most severe first.
    pub evidence: Vec<String>,
    /// The cause, and what changed.
    #[serde(flatten)]
    pub analysis: Analysis,
    /// What the playbook does, in one line. Null if it has no summary.
    pub summary: Option<String>,
    /// The playbook's impact class: `routine` or `change`.
    pub impact: String,
    /// The resolved parameters.
    pub params: BTreeMap<String, Value>,
    /// The steps that change the host.
    pub steps: Vec<ReviewStep>,
    /// The units, paths, processes and servers to which an approval limits the run.
    pub targets: Vec<String>,
    /// The check that failed when the request was made, with its reason. The run repeats it.
    pub failing_check: Option<String>,
    /// The checks that decide whether the run succeeded.
    pub verification: Vec<ReviewStep>,
    /// The steps that run after a failure.
    pub rollback: Vec<ReviewStep>,
    /// The reason why there is no rollback.
    pub no_rollback_reason: Option<String>,
    /// The person who requested the run. Null if Hale proposed it.
    pub requested_by: Option<String>,
    /// The proposer's unverified reason. Null unless the run was proposed through the API.
    pub proposal: Option<String>,
    /// Why the plan needs approval.
    pub reasons: Reasons,
    /// The incident and the request in plain words, at the time of the request.
    pub briefing: Option<Briefing>,
    /// What a standing approval would be for. Absent for a manual run, and if the node is older than 0.14.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub always: Option<crate::ledger::Always>,
}

/// One step of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReviewStep {
    /// The step's name.
    pub name: String,
    /// The command line, SQL or other action. A value from an earlier change appears as `${…}`.
    pub does: String,
    /// The condition under which the step runs.
    pub when: Option<String>,
    /// The text of the playbook's own script, if the step runs one. `does` has its name and hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script: Option<String>,
    /// What it does to a unit, such as `restarts nginx.service`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
}

impl Review {
    /// Returns the review of a request. For one from an older node, the steps are not resolved.
    pub fn of(approval: &Approval) -> Self {
        let mut review = Self::parse(approval);
        // Only the rationale of an older node has the guards' warnings.
        if review.briefing.is_none() {
            review.reasons.add(&approval.rationale);
        }
        review
    }

    /// Returns whether the request can be approved with `--always`.
    pub fn may_stand(&self) -> bool {
        self.always.iter().any(|terms| terms.obstacle.is_none())
    }

    fn parse(approval: &Approval) -> Self {
        let shown: Value = serde_json::from_slice(&approval.plan).unwrap_or_default();
        if let Some(Ok(review)) = shown.get("review").map(Self::deserialize) {
            return review;
        }
        let steps = |part: &str| {
            let all = shown[part].as_array().into_iter().flatten();
            all.map(|step| ReviewStep::new(&text(&step["name"]), &step["action"], None))
                .collect()
        };
        Self {
            service: Deserialize::deserialize(&shown["plan"]["service"]).unwrap_or_default(),
            params: Deserialize::deserialize(&shown["plan"]["params"]).unwrap_or_default(),
            steps: steps("steps"),
            verification: steps("verification"),
            rollback: steps("rollback"),
            no_rollback_reason: shown["no_rollback_reason"].as_str().map(str::to_owned),
            ..Self::default()
        }
    }

    /// Returns a digest of what a message shows of the plan. Unlike the digest of a request, it is
    /// the same on every host with these steps, diffs and warnings.
    pub fn outline(&self, playbook: &crate::PlaybookName) -> crate::Digest {
        // Each host has its own times of snapshots, process IDs and measurements.
        let timeless =
            |text: &str| {
                Vec::from_iter(text.split([' ', ';', ',']).filter(|word| {
                    !word.ends_with('Z') || word.parse::<crate::Timestamp>().is_err()
                }))
                .join(" ")
            };
        let steps = Vec::from_iter(
            self.steps
                .iter()
                .chain(&self.rollback)
                .map(|step| (timeless(&step.does), &step.when)),
        );
        let notes = Vec::from_iter(
            self.targets
                .iter()
                .chain(&self.reasons.clauses)
                .map(|text| text.replace(|c: char| c.is_ascii_digit(), "")),
        );
        let diffs = Vec::from_iter(
            self.analysis
                .changes
                .iter()
                .filter(|change| change.evidence.is_some())
                .map(|change| &change.diff),
        );
        let parts = serde_json::json!([
            playbook,
            self.service,
            self.requested_by,
            self.proposal,
            self.params,
            steps,
            notes,
            diffs,
            self.reasons.withdrawal.is_some()
        ]);
        crate::Digest::of(parts.to_string().as_bytes())
    }

    /// Returns whether another host's request would do the same, with the same warnings.
    pub fn has_plan_of(&self, other: &Self) -> bool {
        let outline = |review: &Self| {
            let diffs = Vec::from_iter(review.analysis.changes.iter().map(|c| c.diff.clone()));
            (
                review.sections(&Briefing::default()),
                diffs,
                review.reasons.withdrawal.is_some(),
            )
        };
        (&self.service, &self.requested_by, &self.steps)
            == (&other.service, &other.requested_by, &other.steps)
            && outline(self) == outline(other)
    }

    /// Quotes the proposer, so that an approver does not take their words for Hale's.
    pub fn proposal_line(&self) -> Option<String> {
        let (by, reason) = self.requested_by.as_ref().zip(self.proposal.as_ref())?;
        Some(match reason.trim() {
            "" => format!("{by} gave no reason"),
            reason => format!("{by} wrote (not verified): {reason:?}"),
        })
    }

    /// Returns the headings of the plan with their lines, without what `briefing` says.
    pub fn sections(&self, briefing: &Briefing) -> Vec<(&'static str, Vec<String>)> {
        let mut warnings = self.reasons.clauses.clone();
        warnings.retain(|clause| !briefing.action.contains(clause));
        let lines = |steps: &[ReviewStep]| Vec::from_iter(steps.iter().map(ReviewStep::line));
        let rollback = match (self.rollback.is_empty(), &self.no_rollback_reason) {
            (false, _) => lines(&self.rollback),
            (true, Some(reason)) => vec![format!("None. {}", reason.trim())],
            (true, None) => Vec::from_iter((!self.steps.is_empty()).then(|| "None.".to_owned())),
        };
        let params = self
            .params
            .iter()
            .map(|(name, value)| format!("{name} = {value}"));
        let mut sections = vec![
            ("Warning", warnings),
            ("Proposal", Vec::from_iter(self.proposal_line())),
            ("Parameters", params.collect()),
            ("Steps", lines(&self.steps)),
            ("Targets", self.targets.clone()),
            ("Fails now", Vec::from_iter(self.failing_check.clone())),
            ("Rollback", rollback),
        ];
        sections.retain(|(_, lines)| !lines.is_empty());
        sections
    }
}

impl ReviewStep {
    /// Describes a step, given its action in serialized form.
    pub fn new(name: &str, action: &Value, when: Option<&str>) -> Self {
        Self {
            name: name.to_owned(),
            does: describe(action),
            when: when.map(str::to_owned),
            script: own_script(action).map(str::to_owned),
            effect: effect_on_unit(action),
        }
    }

    /// Returns the step as `name: action`.
    pub fn line(&self) -> String {
        let conditional = if self.when.is_some() {
            " (conditional)"
        } else {
            ""
        };
        format!("{}{conditional}: {}", self.name, self.does)
    }
}

/// Returns whether a character is invisible, or can hide or reorder the text around it.
pub fn is_hidden(c: char) -> bool {
    c.is_control() && c != '\n' && c != '\t'
        || matches!(c, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}')
        || matches!(
            c,
            '\u{2060}'..='\u{2069}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}'
        )
}

/// Returns code with each hidden character written as an escape, such as `\u001b`.
pub fn visible(code: &str) -> String {
    let shown = |c: char| match is_hidden(c) {
        true => format!("\\u{:04x}", u32::from(c)),
        false => c.to_string(),
    };
    code.chars().map(shown).collect()
}

fn effect_on_unit(action: &Value) -> Option<String> {
    let operation = action["operation"].as_str()?;
    if operation == "as_listed" {
        let listed = action["names"].as_array()?.iter().map(text);
        return Some(format!("will {}", Vec::from_iter(listed).join(", then ")));
    }
    let controls = matches!(action["type"].as_str()?, "service" | "systemd_unit")
        && matches!(operation, "start" | "stop" | "restart" | "reload");
    let unit = action
        .get("unit")
        .filter(|unit| controls && unit.is_string())?;
    Some(format!("{operation}s {}", quoted(unit)))
}

fn own_script(action: &Value) -> Option<&str> {
    action["text"]
        .as_str()
        .filter(|_| action["type"] == "script")
}

/// Returns the hash of a playbook's own script, and notes if redaction has altered its text.
fn script_note(action: &Value) -> Option<String> {
    let shown = Digest::of(own_script(action)?.as_bytes());
    let hash = Digest::deserialize(&action["sha256"]).ok()?;
    Some(match shown == hash {
        true => format!("({hash})"),
        false => format!("({hash}; partly masked here, and whole in `hale playbook show`)"),
    })
}

fn describe(action: &Value) -> String {
    let items = |field: &str| action[field].as_array().into_iter().flatten();
    let option = |field: &str, label: &str| {
        let value = action.get(field).filter(|value| !value.is_null());
        value.map(|value| format!("{label} {}", quoted(value)))
    };
    let env = items("env").map(|pair| format!("{}={}", text(&pair[0]), quoted(&pair[1])));
    let words: Vec<String> = match action["type"].as_str().unwrap_or_default() {
        "command" => {
            let directory = option("cwd", "cd").map(|cd| format!("{cd} &&"));
            let line = directory
                .into_iter()
                .chain(env)
                .chain(items("argv").map(quoted));
            line.chain(option("stdin", "<<<")).collect()
        }
        "mysql_query" => {
            let values = items("bind").map(|value| format!("? = {}", quoted(value)));
            let notes = option("for_each", "for each of").into_iter().chain(values);
            let notes = notes.collect::<Vec<_>>().join(", ");
            let notes = (!notes.is_empty()).then(|| format!("-- {notes}"));
            let query = text(&action["query"]).trim().to_owned();
            [query].into_iter().chain(notes).collect()
        }
        "redis_command" => ["redis".into()]
            .into_iter()
            .chain(items("argv").map(quoted))
            .collect(),
        "sql_query" => {
            let values = items("bind")
                .zip(1..)
                .map(|(value, n)| format!("${n} = {}", quoted(value)));
            let server = ["database", "dbname", "port"].map(|key| option(key, key));
            let login = (action["as_owner"] == true).then(|| "as the server's owner".to_owned());
            let server = server.into_iter().flatten().chain(login);
            let notes: Vec<String> = values.chain(server).collect();
            let notes = (!notes.is_empty()).then(|| format!("-- {}", notes.join(", ")));
            [text(&action["query"]).trim().to_owned()]
                .into_iter()
                .chain(notes)
                .collect()
        }
        "systemd_unit" if action["expect_state"].is_null() => {
            vec![
                text(&action["operation"]),
                "unit".into(),
                quoted(&action["unit"]),
            ]
        }
        "service" => {
            let operation = [text(&action["operation"])].into_iter();
            let line = operation.chain(option("unit", "unit"));
            let by = action.get("argv").map(|_| "with".to_owned());
            line.chain(by).chain(items("argv").map(quoted)).collect()
        }
        "services" => {
            let names = action["names"]
                .as_array()
                .map_or(std::slice::from_ref(&action["names"]), Vec::as_slice);
            let names = Vec::from_iter(names.iter().map(text));
            match action["operation"].as_str() {
                // Each item begins with its own operation.
                Some("as_listed") => vec![names.join(", then ")],
                _ => vec![text(&action["operation"]), names.join(", then ")],
            }
        }
        "script" => {
            let line = env.chain(option("script", "script"));
            let line = line.chain(items("args").map(quoted));
            line.chain(script_note(action)).collect()
        }
        "value" => {
            let named = |v: &Value| format!("{} = {}", text(&v["name"]), text(&v["expression"]));
            vec![items("values").map(named).collect::<Vec<_>>().join("; ")]
        }
        "restore" if action["actions"].is_array() => {
            vec![items("actions").map(text).collect::<Vec<_>>().join("; ")]
        }
        "undo" => vec!["restore".into(), text(&action["restores"])],
        // A narrow table must not cut off what is changed.
        "file" => {
            let mut all = settings(action);
            all.sort_by_key(|s| (!s.starts_with("operation="), !s.starts_with("path=")));
            all.insert(0, "file".into());
            all
        }
        kind => [kind.to_owned()]
            .into_iter()
            .chain(settings(action))
            .collect(),
    };
    words.join(" ")
}

/// Returns the fields that are set, as `name=value`.
fn settings(object: &Value) -> Vec<String> {
    let fields = object.as_object().into_iter().flatten();
    let set = fields.filter(|(name, value)| *name != "type" && !value.is_null());
    set.flat_map(|(name, value)| match Duration::deserialize(value) {
        Ok(duration) if value.is_object() => vec![format!("{name}={}", ConfigDuration(duration))],
        _ if value.is_object() => settings(value),
        _ => vec![format!("{name}={}", quoted(value))],
    })
    .collect()
}

fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// Quotes a value as a shell would need it, so that the boundaries of arguments are visible.
fn quoted(value: &Value) -> String {
    let text = text(value);
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./:=@%+,".contains(c);
    match !value.is_string() || (!text.is_empty() && text.chars().all(is_plain)) {
        true => text,
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn actions_read_as_commands_and_sql() {
        for (action, expected) in [
            (
                json!({"type": "command", "argv": ["rm", "--", "/tmp/a b", "it's", ""], "cwd": "/srv", "env": [["LANG", "C"]]}),
                r"cd /srv && LANG=C rm -- '/tmp/a b' 'it'\''s' ''",
            ),
            (
                json!({"type": "sql_query", "query": "SELECT pg_cancel_backend($1)\n", "bind": [42], "database": null}),
                "SELECT pg_cancel_backend($1) -- $1 = 42",
            ),
            (
                json!({"type": "systemd_unit", "operation": "restart", "unit": "nginx.service"}),
                "restart unit nginx.service",
            ),
            (
                json!({"type": "process", "grace": {"secs": 5, "nanos": 0}, "match": {"name": "java", "pid": null}, "signal": "TERM"}),
                "process grace=5s name=java signal=TERM",
            ),
            (
                json!({"type": "file", "append": true, "operation": "edit", "path": "/etc/hosts"}),
                "file operation=edit path=/etc/hosts append=true",
            ),
        ] {
            assert_eq!(describe(&action), expected);
        }
    }
}
