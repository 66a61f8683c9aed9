//! The questions whose answers decide whether a restore runs unattended.

use serde::{Deserialize, Serialize};

/// The most reasons that one answer gives.
const MAX_REASONS: usize = 2;

/// A row of the table in `docs/restores.md`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the manual explains them")]
pub enum Question {
    #[serde(rename = "loss")]
    Failure,
    Cause,
    Scope,
    Data,
    OtherData,
    Access,
    #[serde(rename = "work")]
    Rest,
    Undo,
}

const ROWS: [(Question, &str); 8] = [
    (Question::Failure, "failure"),
    (Question::Cause, "cause"),
    (Question::Scope, "scope"),
    (Question::Data, "data"),
    (Question::OtherData, "other_data"),
    (Question::Access, "access"),
    (Question::Rest, "rest"),
    (Question::Undo, "undo"),
];

/// The answer to a question, the best first.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the names are the documentation")]
pub enum Answer {
    Clear,
    Unknown,
    Objects,
}

/// One measurement of a restore.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Row {
    /// The row's name in the manual.
    #[serde(default)]
    pub name: String,
    /// The same, but `loss` for `failure` and `work` for `rest`.
    pub question: Question,
    /// The result.
    pub answer: Answer,
    /// Why it is not clear.
    pub reasons: Vec<String>,
}

/// Collects the answers.
#[derive(Debug)]
pub struct Safety(pub Vec<Row>);

impl Default for Safety {
    fn default() -> Self {
        let clear = |(question, name): (Question, &str)| Row {
            name: name.into(),
            question,
            answer: Answer::Clear,
            reasons: vec![],
        };
        Self(ROWS.map(clear).into())
    }
}

impl Safety {
    fn add(&mut self, question: Question, answer: Answer, reason: &str) {
        let reason = hale_host::text::excerpt(reason);
        for row in self.0.iter_mut().filter(|row| row.question == question) {
            if answer > row.answer {
                // The reason that decides must have room.
                row.reasons.truncate(MAX_REASONS - 1);
                row.answer = answer;
            }
            if row.reasons.len() < MAX_REASONS && !row.reasons.contains(&reason) {
                row.reasons.push(reason.clone());
            }
        }
    }

    /// Records an objection, if there is a reason.
    pub fn objects(&mut self, question: Question, reason: Option<String>) {
        reason
            .into_iter()
            .for_each(|reason| self.add(question, Answer::Objects, &reason));
    }

    /// Records that a question cannot be answered.
    pub fn unknown(&mut self, question: Question, reason: &str) {
        self.add(question, Answer::Unknown, reason);
    }

    /// Notes the sign of a store that Hale cannot compare, unless the data is in doubt already.
    pub fn suspects_a_store(&mut self, sign: &str) {
        if self.reasons(&[Question::Data]).is_none() {
            let why = format!("{sign} suggests a store or a queue whose data Hale cannot compare");
            self.unknown(Question::Data, &why);
        }
    }

    /// Returns the reasons of some rows, if there are any.
    pub fn reasons(&self, questions: &[Question]) -> Option<String> {
        let rows = self
            .0
            .iter()
            .filter(|row| questions.contains(&row.question));
        Some(Vec::from_iter(rows.flat_map(|row| row.reasons.clone())).join("; "))
            .filter(|text| !text.is_empty())
    }
}
