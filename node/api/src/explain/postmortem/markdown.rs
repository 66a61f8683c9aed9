//! Renders a postmortem in GitHub Flavored Markdown. No text from a host can become markup.

use super::Postmortem;
use hale_model::human::{span, utc};

impl Postmortem {
    /// Returns the document.
    pub fn markdown(&self) -> String {
        let mut lines = vec![
            format!("## {}", escaped(&self.briefing.headline)),
            String::new(),
        ];
        let began = utc(self.began_at);
        let period = match self.ended_at {
            Some(end) => format!(
                "{began} to {} ({})",
                utc(end),
                span(end.since(self.began_at))
            ),
            None => format!("since {began}, still open"),
        };
        lines.push(format!("- **ID:** {}", escaped(&self.id)));
        lines.push(format!("- **Time:** {period}"));
        for (label, texts) in self.briefing.rows() {
            lines.extend(
                texts
                    .iter()
                    .map(|text| format!("- **{label}:** {}", escaped(text))),
            );
        }
        for step in &self.briefing.next {
            lines.push(format!(
                "- **Next:** {} ({})",
                code(&step.command),
                escaped(&step.effect)
            ));
        }
        lines.push(
            "\n### Timeline\n\n| Time (UTC) | Where | What happened |\n| --- | --- | --- |".into(),
        );
        for moment in &self.timeline {
            let (at, place, text) = (
                utc(moment.at),
                escaped(&moment.place()),
                escaped(&moment.text),
            );
            lines.push(format!(
                "| {} | {place} | {text} |",
                at.trim_end_matches(" UTC")
            ));
        }
        lines.extend(self.caveat().map(|text| format!("\n{text}")));
        for change in self.changes.iter().filter(|change| change.diff.is_some()) {
            let diff = Vec::from_iter(change.diff_lines().map(one_line)).join("\n");
            let (subject, fence) = (escaped(&change.subject), fence(&diff, 3));
            lines.push(format!(
                "\n### Change of {subject}\n\n{fence}diff\n{diff}\n{fence}"
            ));
        }
        lines.join("\n")
    }
}

fn one_line(text: &str) -> String {
    text.replace(|c: char| c.is_control() && c != '\t', " ")
}

/// Returns more backticks than a text has in a row.
fn fence(text: &str, min: usize) -> String {
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    "`".repeat(min.max(longest + 1))
}

fn code(text: &str) -> String {
    let (fence, pad) = (fence(text, 1), if text.contains('`') { " " } else { "" });
    format!("{fence}{pad}{}{pad}{fence}", one_line(text))
}

/// Escapes text that is within a line. An underscore within a word has no meaning, so names stay
/// as they are.
pub(super) fn escaped(text: &str) -> String {
    let (text, mut shown) = (one_line(text), String::new());
    for (at, c) in text.char_indices() {
        let is_within_word = text[..at].ends_with(char::is_alphanumeric)
            && text[at + c.len_utf8()..].starts_with(char::is_alphanumeric);
        match c {
            '<' => shown += "&lt;",
            '&' => shown += "&amp;",
            '_' | '@' | '#' if is_within_word => shown.push(c),
            // A backslash does not stop a mention, but a word joiner does.
            '@' => shown += "@&#8288;",
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '~' | '#' | '$' => shown.extend(['\\', c]),
            _ => shown.push(c),
        }
    }
    shown
}
