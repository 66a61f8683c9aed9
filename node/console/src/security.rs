//! The console's defenses in the browser: response headers, the origin check, and safe redirects.

use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use axum::response::Response;
use hale_api::{Code, Problem};

/// Allows only the console's own files, and no script that turns text into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";
/// The longest path and query to which a form or a login returns.
const MAX_TARGET_BYTES: usize = 2048;

/// Adds the headers that every response of the console has.
pub(crate) async fn add_headers(mut response: Response) -> Response {
    for (name, value) in [
        ("content-security-policy", POLICY),
        ("cross-origin-opener-policy", "same-origin"),
        ("cross-origin-resource-policy", "same-origin"),
        // With `no-referrer`, browsers would send `Origin: null` from the console's own forms.
        ("referrer-policy", "same-origin"),
        ("x-frame-options", "DENY"),
    ] {
        let value = HeaderValue::from_static(value);
        (response.headers_mut()).insert(HeaderName::from_static(name), value);
    }
    response
}

pub(crate) fn forgery() -> Problem {
    Problem::new(
        Code::Forbidden,
        "the form was not sent from this console, or belongs to an earlier login",
        "reload the page and try again",
    )
}

/// Fails if a browser sent the request on behalf of another origin, including another port of this
/// host. Browsers omit `Sec-Fetch-Site` over plain HTTP, but send `Origin` with every form.
pub(crate) fn check_origin(headers: &HeaderMap) -> Result<(), Problem> {
    let text = |name: &str| headers.get(name).map(|v| v.to_str().unwrap_or_default());
    let is_own = match (text("sec-fetch-site"), text("origin")) {
        (Some(site), _) => site == "same-origin",
        (None, Some(origin)) => {
            let authority = origin.split_once("://").map(|(_, authority)| authority);
            authority.is_some() && authority == text(header::HOST.as_str())
        }
        (None, None) => true,
    };
    is_own.then_some(()).ok_or_else(forgery)
}

/// Returns the target if it is a page of the console, and otherwise the overview.
pub(crate) fn own_page(target: Option<&str>) -> &str {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/?&=%+-._~*:@,".contains(c);
    let is_own = |target: &&str| {
        target.starts_with("/ui/")
            && !target.starts_with("/ui/login")
            && !target.split(['/', '?']).any(is_dot_segment)
            && target.len() <= MAX_TARGET_BYTES
            && target.chars().all(is_plain)
    };
    target.filter(is_own).unwrap_or("/ui/")
}

fn is_dot_segment(segment: &str) -> bool {
    let decoded = segment.to_ascii_lowercase().replace("%2e", ".");
    decoded == "." || decoded == ".."
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_own_origin_may_send_a_form() {
        for (name, value, is_allowed) in [
            ("sec-fetch-site", "same-origin", true),
            ("sec-fetch-site", "same-site", false),
            ("sec-fetch-site", "cross-site", false),
            ("origin", "http://db-1:7117", true),
            ("origin", "http://db-1:8080", false),
            ("origin", "http://db-1:7117.example", false),
            ("origin", "null", false),
        ] {
            let pairs = [("host", "db-1:7117"), (name, value)];
            let headers = pairs.map(|(n, v)| (n.parse().unwrap(), v.parse().unwrap()));
            let checked = check_origin(&HeaderMap::from_iter(headers));
            assert_eq!(checked.is_ok(), is_allowed, "{name}: {value}");
        }
    }

    #[test]
    fn a_redirect_stays_within_the_console() {
        let own = "/ui/incidents?state=all&search=a+b%2F";
        assert_eq!(own_page(Some(own)), own);
        for other in [
            "https://example.com/ui/",
            "//example.com/ui/",
            "/ui/../v1/backup",
            "/ui/%2E%2e//example.com",
            "/ui/\\example.com",
            "/ui/\r\nset-cookie: a=b",
            "/ui/a; Path=/",
            "/ui/login?code=1",
        ] {
            assert_eq!(own_page(Some(other)), "/ui/", "{other}");
        }
    }
}
