//! Makes conditions and facts readable.

use serde_json::Value;

/// Replaces each CEL expression in backticks with `the condition`. Names and commands stay.
pub fn hide_expressions(text: &str) -> String {
    let mut shown = String::new();
    let mut rest = text;
    while let Some((before, quoted)) = rest.split_once('`') {
        // The node truncates long messages, so the closing backtick may be missing.
        let (code, after) = quoted.split_once('`').unwrap_or((quoted, ""));
        if is_expression(code) {
            shown.push_str(before);
            shown.push_str("the condition");
        } else {
            shown.push_str(&rest[..rest.len() - after.len()]);
        }
        rest = after;
    }
    shown + rest
}

/// Returns whether a text is a condition of a playbook. Commands and queries have the same
/// operators, but none of its variables, and have words that follow each other without one.
fn is_expression(code: &str) -> bool {
    const OPERATORS: [&str; 9] = ["==", "!=", "&&", "||", "<", ">", "(", " in [", "result."];
    const VARIABLES: [&str; 12] = [
        "checks", "facts", "incident", "item", "params", "result", "secret", "service", "steps",
        "tags", "target", "with",
    ];

    let outside_strings = String::from_iter(code.split(['\'', '"']).step_by(2));
    let is_in_word = |c: char| c.is_alphanumeric() || "_./-$".contains(c);
    let has_variable = outside_strings
        .split(|c| !is_in_word(c))
        .any(|word| VARIABLES.contains(&word.split('.').next().unwrap_or(word)));

    let words = Vec::from_iter(outside_strings.split_whitespace());
    let has_argument = words.windows(2).any(|pair| {
        pair[0].ends_with(char::is_alphanumeric)
            && pair[1].starts_with(is_in_word)
            && !pair.iter().any(|word| ["in", "-", "/"].contains(word))
            && !pair[1].starts_with('.')
    });
    has_variable && !has_argument && OPERATORS.iter().any(|token| code.contains(token))
}

/// Returns one `path = value` line for each value within a fact.
pub fn fact_lines(path: &str, value: &Value) -> Vec<String> {
    let is_long = |item: &Value| item.is_object() || item.as_str().is_some_and(|s| s.len() > 30);
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            let below = |(key, field)| fact_lines(&format!("{path}.{key}"), field);
            fields.iter().flat_map(below).collect()
        }
        Value::Array(items) if items.iter().any(is_long) => {
            let below = |(n, item)| fact_lines(&format!("{path}[{n}]"), item);
            items.iter().enumerate().flat_map(below).collect()
        }
        _ => vec![format!("{path} = {value}")],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn each_line_is_an_expression_and_its_value() {
        let fact = json!({"holder": {"name": "a\nb"}, "peers": [{"port": 80}], "pids": [1, 2]});
        assert_eq!(
            fact_lines("facts.port", &fact),
            [
                r#"facts.port.holder.name = "a\nb""#,
                "facts.port.peers[0].port = 80",
                "facts.port.pids = [1,2]",
            ]
        );
    }

    #[test]
    fn expressions_are_hidden_and_commands_are_kept() {
        for (text, shown) in [
            ("`result.count > 0` is false", "the condition is false"),
            ("`a` failed: `has(service.un", "`a` failed: the condition"),
            ("run `hale thaw` or `x", "run `hale thaw` or `x"),
        ] {
            assert_eq!(hide_expressions(text), shown);
        }

        for condition in [
            "size(facts.port.peers) - 1 >= params.limit / 2",
            "service.unit in ['a b', 'c'] && !result.ok",
        ] {
            assert_eq!(hide_expressions(&format!("`{condition}`")), "the condition");
        }
        for command in [
            "test -e /srv/queue && work",
            "backup >/dev/null 2>&1",
            "cd /srv/result.d && make || true",
            "service nginx reload > /dev/null",
            "php service.php && tar cf target.tar $(date +%F)",
            "SELECT count(*) FROM steps WHERE n > 1",
        ] {
            let text = format!("the cron job `{command}` failed");
            assert_eq!(hide_expressions(&text), text);
        }
    }
}
