//! Makes conditions and facts readable.

use serde_json::Value;

/// Replaces each CEL expression in backticks with `the condition`. Names and commands stay.
pub fn hide_expressions(text: &str) -> String {
    const CEL_TOKENS: [&str; 9] = ["==", "!=", "&&", "||", "<", ">", "(", " in [", "result."];
    let mut shown = String::new();
    let mut rest = text;
    while let Some((before, quoted)) = rest.split_once('`') {
        // The node truncates long messages, so the closing backtick may be missing.
        let (code, after) = quoted.split_once('`').unwrap_or((quoted, ""));
        if CEL_TOKENS.iter().any(|token| code.contains(token)) {
            shown.push_str(before);
            shown.push_str("the condition");
        } else {
            shown.push_str(&rest[..rest.len() - after.len()]);
        }
        rest = after;
    }
    shown + rest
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
    }
}
