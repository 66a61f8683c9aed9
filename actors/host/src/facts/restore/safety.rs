//! The questions whose answers decide whether a restore runs unattended.

use serde::{Deserialize, Serialize};

/// The most reasons that one answer gives.
const MAX_REASONS: usize = 2;

/// A row of the table in `docs/restores.md`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the manual explains them")]
pub enum Question {
    Loss,
    Cause,
    Data,
    OtherData,
    Access,
    Work,
    Undo,
}

/// The answer to a question, the best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the names are the documentation")]
pub enum Answer {
    Clear,
    Unknown,
    Objects,
}

/// One measurement of a restore.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Row {
    /// What was measured.
    pub question: Question,
    /// The result.
    pub answer: Answer,
    /// Why it is not clear.
    pub reasons: Vec<String>,
}

/// Collects the answers.
#[derive(Debug)]
pub(crate) struct Safety(pub(crate) Vec<Row>);

impl Default for Safety {
    fn default() -> Self {
        use Question::{Access, Cause, Data, Loss, OtherData, Undo, Work};
        let clear = |question| Row {
            question,
            answer: Answer::Clear,
            reasons: vec![],
        };
        Self(
            [Loss, Cause, Data, OtherData, Access, Work, Undo]
                .map(clear)
                .into(),
        )
    }
}

impl Safety {
    fn add(&mut self, question: Question, answer: Answer, reason: &str) {
        let reason = crate::facts::text::excerpt(reason);
        for row in self.0.iter_mut().filter(|row| row.question == question) {
            row.answer = row.answer.max(answer);
            if row.reasons.len() < MAX_REASONS && !row.reasons.contains(&reason) {
                row.reasons.push(reason.clone());
            }
        }
    }

    pub(crate) fn objects(&mut self, question: Question, reason: Option<String>) {
        reason
            .into_iter()
            .for_each(|reason| self.add(question, Answer::Objects, &reason));
    }

    pub(crate) fn unknown(&mut self, question: Question, reason: &str) {
        self.add(question, Answer::Unknown, reason);
    }

    /// Returns the reasons of some rows, if there are any.
    pub(crate) fn reasons(&self, questions: &[Question]) -> Option<String> {
        let rows = self
            .0
            .iter()
            .filter(|row| questions.contains(&row.question));
        Some(Vec::from_iter(rows.flat_map(|row| row.reasons.clone())).join("; "))
            .filter(|text| !text.is_empty())
    }
}
