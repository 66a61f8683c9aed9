//! `http_check`: sends one HTTP request.

use super::prelude::*;

pub(super) const DEFINITION: Definition = Definition::of::<HttpStep>(Probing::Allowed).with(check);

fields! {
    /// Sends an HTTP request. Result: `{status, body}`.
    pub struct HttpStep {
        /// The URL.
        url: Template = must(Want::Template),
        /// The HTTP method. Default `GET`.
        method: String = may(Want::OneOf(&["GET", "HEAD", "POST"])) or "GET".into(),
        /// Status codes that mean success. Default 200 to 399.
        expect_status: Vec<u16> = may(Want::OneOrMore(&Want::Whole(100, 599))),
        /// A string that the body must contain.
        expect_body: Option<String> = may(Want::Text(1000)),
    }
}

impl StepType for HttpStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Measured).payload(Use::Target, [&self.url])
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Unknown.only_if(!matches!(self.method.as_str(), "GET" | "HEAD"))
    }

    /// A request does not show what the server does with it.
    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }
}

fn check(section: &str, node: &Node, _: &Node, findings: &mut Findings) {
    let posts = node.get("method").filter(|m| m.text() == Some("POST"));
    if let Some(method) = posts.filter(|_| section == DIAGNOSE) {
        rules::read_only(section, "send a POST request", method.at, findings);
    }
    let Some(url) = node.get("url") else { return };
    let text = url.text().unwrap_or_default();
    if !["http://", "https://", "${"]
        .iter()
        .any(|p| text.starts_with(p))
    {
        let instead = "use `http://…`, `https://…` or `${service.health_url}`";
        findings.error(url.at, format!("`{text}` is not a valid URL"), instead);
    }
}
