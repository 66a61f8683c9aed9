//! Describes an error together with its causes.

use std::error::Error;

/// Returns the message of an error and those of its causes, outermost first.
pub fn messages(error: &dyn Error) -> impl Iterator<Item = String> {
    std::iter::successors(Some(error), |&error| error.source()).map(ToString::to_string)
}

/// Joins an error and its causes on one line, without a cause that is already quoted.
pub fn with_causes(error: &dyn Error) -> String {
    let join = |text: String, cause: String| match text.contains(&cause) {
        true => text,
        false => format!("{text}: {cause}"),
    };
    messages(error).reduce(join).unwrap_or_default()
}

/// Returns the message of the innermost cause.
pub fn root_cause(error: &dyn Error) -> String {
    messages(error).last().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("{0}")]
    struct Layer(&'static str, #[source] Box<dyn Error>);

    #[test]
    fn each_cause_appears_once() {
        let error = Layer("save", Layer("write: disk full", "disk full".into()).into());
        assert_eq!(with_causes(&error), "save: write: disk full");
        assert_eq!(root_cause(&error), "disk full");
    }
}
