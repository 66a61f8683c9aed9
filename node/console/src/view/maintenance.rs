//! Maintenance windows, and the forms that start and end them.

use super::forms::select;
use super::text::relative;
use super::{Tone, badge};
use crate::pages::Visit;
use crate::params::Params;
use hale_model::ledger::Window;
use hale_model::{HostName, ServiceName};
use maud::{Markup, html};

const DURATIONS: [(&str, &str); 5] = [
    ("3600", "1 hour"),
    ("900", "15 minutes"),
    ("14400", "4 hours"),
    ("86400", "1 day"),
    ("604800", "7 days"),
];

pub(crate) fn windows<'a>(v: &Visit, windows: impl IntoIterator<Item = &'a Window>) -> Markup {
    html! {
        @for window in windows {
            div.window id=(window.id) {
                div {
                    p { (badge(Tone::Info, "Maintenance")) " " strong { (window.scope()) } }
                    p.muted { (window.reason) " · " (window.by) " · ends " (relative(window.until, v.now)) }
                }
                @if v.may("end_maintenance") {
                    form method="post" action={ "/ui/maintenance/" (window.id) "/end" } {
                        (v.form_fields())
                        button aria-label={ "End maintenance of " (window.scope()) } { "End" }
                    }
                }
            }
        }
    }
}

pub(crate) fn start_form(v: &Visit, host: &HostName, services: &[ServiceName]) -> Markup {
    let named = services.iter().map(|name| (name.as_str(), name.as_str()));
    let targets = Vec::from_iter([("", "The whole host")].into_iter().chain(named));
    html! {
        @if v.may("start_maintenance") {
            form #start-maintenance .inline method="post" action="/ui/maintenance" {
                (v.form_fields())
                input type="hidden" name="host" value=(host);
                (select(&Params::default(), "Service", "service", &targets))
                (select(&Params::default(), "Duration", "seconds", &DURATIONS))
                label.wide { "Reason" input name="reason" required maxlength="500"; }
                div.actions { button { "Start maintenance" } }
            }
        }
    }
}
