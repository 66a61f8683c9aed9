//! Comments and names use the field's standard terms.

use crate::sources::{report, sources};
use regex::Regex;

/// Words that have a more precise standard term, such as notify, report, remediate or caller.
const AVOIDED: &str = r"(?i-u)\b(told|teller|mend(s|ed)?|in vain|anew|nobody|somebody|whoever|grave|sisters?|strangers?|speaks (for|against))\b";

#[test]
fn comments_and_private_names_use_standard_terms() {
    let avoided = Regex::new(AVOIDED).unwrap();
    let prose = Regex::new(
        r"(?m)^\s*//.*|^\s*(pub\(\w+\) )?(async )?(fn|let|let mut|const|struct|enum|mod) \w+",
    )
    .unwrap();
    // Public names and the `nobody` account may be quoted.
    let quoted = Regex::new("`[^`]*`").unwrap();
    let mut wrong = vec![];
    for (path, text) in sources() {
        for found in prose.find_iter(&text) {
            let words = quoted.replace_all(found.as_str(), "").replace('_', " ");
            if avoided.is_match(&words) {
                wrong.push(format!("{path}: {}", found.as_str().trim()));
            }
        }
    }
    report("use the standard term:", &wrong);
}
