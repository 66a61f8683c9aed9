//! Parses the output of `mysql --xml`. Unlike the tab-separated format, it separates result sets
//! and distinguishes NULL from the text `NULL`. It has no column types.

use serde_json::{Map, Number, Value};

/// Returns the rows of each result set. The client escapes `<` in names and values, so every tag
/// in the text is its own.
pub(super) fn results(text: &str) -> Vec<Vec<Value>> {
    let sets = text.split("<resultset ").skip(1);
    sets.map(|set| set.split("<row>").skip(1).map(row).collect())
        .collect()
}

fn row(text: &str) -> Value {
    let fields = text.split("<field name=\"").skip(1).filter_map(|field| {
        let (name, rest) = field.split_once('"')?;
        let content = rest.strip_prefix('>').and_then(|v| v.split_once('<'));
        let value = content.map_or(Value::Null, |(text, _)| typed(unescape(text)));
        Some((unescape(name), value))
    });
    Value::Object(fields.collect::<Map<_, _>>())
}

pub(crate) fn unescape(text: &str) -> String {
    let text = text.replace("&lt;", "<").replace("&gt;", ">");
    text.replace("&quot;", "\"").replace("&amp;", "&")
}

/// Converts text that is written like a number. `007` and `1e3` stay text.
fn typed(text: String) -> Value {
    let is_decimal = text.contains('.') && !text.contains(['e', 'E']);
    match text.parse::<Number>() {
        Ok(number) if is_decimal || !number.is_f64() && number.to_string() == text => number.into(),
        _ => text.into(),
    }
}
