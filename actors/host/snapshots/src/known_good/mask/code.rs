//! The syntax of programs, which a diff shows although it stands in the place of a value.

use super::shapes;
use crate::known_good::layout::is_in;
use hale_model::pattern::Pattern;
use hale_model::redact::MASK;

const OPERATORS: &str = "|| && ?? ? | & + - * / % ** -> != !== -= *= /= ||= &&= ??=";
/// What introduces the default of an environment variable. A password may contain these too.
const FALLBACKS: &str = "|| ?? or";
const DECLARATIONS: &str = "const let var";
const KEYWORDS: &str = "new await async function typeof";

/// The start of a call, as far as a value extends.
static CALL: Pattern = Pattern::new(r"^([a-z_][a-z_.]*)\((.*)$");
static MODULE_ARGUMENT: Pattern = Pattern::new(r#"^["']([^"']+)["']$"#);

/// Where an unquoted token stands in its line.
pub(super) struct Place<'a> {
    /// The text before it, as it is shown.
    pub(super) before: &'a str,
    /// The text after it.
    pub(super) after: &'a str,
    /// Whether the previous value was a reference to an environment variable.
    pub(super) follows_variable: bool,
    pub(super) is_in_secret: bool,
}

/// Returns what may be shown of an unquoted token, if it is a part of a program's syntax.
pub(super) fn show(token: &str, place: &Place<'_>) -> Option<String> {
    let is_apart = place.before.ends_with(' ')
        && (place.after.is_empty() || place.after.starts_with(char::is_whitespace));
    if is_apart && place.follows_variable && is_in(FALLBACKS, token) {
        return Some(token.to_owned());
    } else if place.is_in_secret {
        return None;
    }

    let is_exported = place.before == "export " && is_in(DECLARATIONS, token);
    if is_apart && (is_exported || is_in(OPERATORS, token)) {
        return Some(token.to_owned());
    }

    // Only a declaration proves that a line is code. Elsewhere, a bare word may be a password.
    let statement = place.before.trim_start_matches("export ");
    let (keyword, declared) = statement.split_once(' ')?;
    if !is_in(DECLARATIONS, keyword) {
        return None;
    } else if declared.is_empty() {
        let is_declared = place.after.starts_with(" = ") && shapes::is_name(token);
        return is_declared.then(|| token.to_owned());
    }

    declared.contains(" = ").then_some(())?;
    match is_apart && is_in(KEYWORDS, token) {
        true => Some(token.to_owned()),
        false => show_call(token),
    }
}

/// Returns the name of a called function, without any argument but a module's name.
fn show_call(token: &str) -> Option<String> {
    let [function, argument] = CALL.groups(token)[..] else {
        return None;
    };
    let module = MODULE_ARGUMENT.groups(argument).pop();
    let is_import = function == "require" && module.is_some_and(shapes::is_module);
    shapes::is_name(function).then(|| match is_import || argument.is_empty() {
        true => token.to_owned(),
        false => format!("{function}({MASK}"),
    })
}
