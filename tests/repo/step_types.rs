//! A new step type must not fall into a match arm that was written for other types.

use crate::sources::{report, sources};
use regex::Regex;

/// Returns the line numbers of the arms that name no variant, in matches whose other arms name
/// variants of `Action`. This relies on the formatter, which indents all arms of a match alike.
fn catch_all_arms(text: &str) -> Vec<usize> {
    let variant = Regex::new(r"\bAction::[A-Z]").unwrap();
    let depth = |line: &str| line.len() - line.trim_start().len();
    let mut lines = Vec::from_iter(text.lines().zip(1..));
    lines.retain(|(line, _)| !line.is_empty() && !line.trim_start().starts_with("//"));
    let mut found = vec![];
    for (at, (opening, _)) in lines.iter().enumerate() {
        let block = lines[at + 1..].iter();
        let block = block.take_while(|(line, _)| depth(line) > depth(opening));
        let (mut arms, mut pattern) = (vec![], String::new());
        for (line, number) in block.filter(|(line, _)| depth(line) == depth(opening) + 4) {
            match line.split_once("=>") {
                Some((end, _)) => arms.push((std::mem::take(&mut pattern) + end, *number)),
                None => pattern += line,
            }
        }
        if arms.iter().any(|(pattern, _)| variant.is_match(pattern)) {
            arms.retain(|(pattern, _)| !variant.is_match(pattern));
            found.extend(arms.iter().map(|(_, number)| number));
        }
    }
    found
}

#[test]
fn no_match_on_action_has_a_wildcard_arm() {
    let mut wrong = vec![];
    for (path, text) in sources() {
        let is_in_scope = path.starts_with("playbooks/")
            || path.starts_with("actors/executor/")
            || text.contains("hale_playbooks");
        if is_in_scope && text.contains("Action::") {
            wrong.extend(catch_all_arms(&text).iter().map(|n| format!("{path}:{n}")));
        }
    }
    report("use a method of `StepType`, or list every variant:", &wrong);
}

#[test]
fn wildcards_and_bindings_are_found() {
    let check = |first: &str, second: &str, expected: &[usize]| {
        let text = format!("match a {{\n    {first} => 1,\n    {second} => 2,\n}}");
        assert_eq!(catch_all_arms(&text), expected, "{text}");
    };
    check("Action::Wait(_)", "_", &[3]);
    check("(_, Action::Wait(_))", "(given, other)", &[3]);
    check("Action::Wait(Step {\n        ..\n    })", "other", &[5]);
    check("Action::Wait(_)", "Action::Undo(_)", &[]);
    check("FailAction::Wait", "_", &[]);
}
