//! Filters, pagers and other controls whose state is in the URL.

use crate::params::Params;
use hale_model::human::count;
use maud::{Markup, html};

/// The number of rows on one page of a list.
pub(crate) const PAGE_SIZE: usize = 50;

/// Returns a form that reloads a page with its fields as the query.
pub(crate) fn filters(path: &str, is_filtered: bool, fields: &Markup) -> Markup {
    html! {
        form #filters .filters method="get" action=(path) role="search" {
            (fields)
            div.actions {
                button { "Apply" }
                @if is_filtered { a href=(path) { "Clear" } }
            }
        }
    }
}

pub(crate) fn search(params: &Params, hint: &str) -> Markup {
    html! {
        label.wide {
            "Search"
            input type="search" name="search" value=(params.text("search")) placeholder=(hint) maxlength="200";
        }
    }
}

pub(crate) fn input(params: &Params, label: &str, kind: &str, name: &str) -> Markup {
    html! {
        label {
            (label)
            input type=(kind) name=(name) value=(params.text(name)) autocapitalize="none" spellcheck="false";
        }
    }
}

/// Returns a menu of values and labels. The first is the default.
pub(crate) fn select(params: &Params, label: &str, name: &str, options: &[(&str, &str)]) -> Markup {
    html! {
        label {
            (label)
            select name=(name) {
                @for (value, label) in options {
                    option value=(value) selected[*value == params.text(name)] { (label) }
                }
            }
        }
    }
}

/// Returns whether a text contains every word of the `search` field, in any case.
pub(crate) fn matches(params: &Params, text: &str) -> bool {
    let (search, text) = (params.text("search").to_lowercase(), text.to_lowercase());
    search.split_whitespace().all(|word| text.contains(word))
}

/// Returns the index of the page's first row.
pub(crate) fn offset(params: &Params) -> usize {
    params.text("offset").parse().unwrap_or(0)
}

/// Returns the rows of the requested page.
pub(crate) fn page_of<'a, T>(params: &Params, rows: &'a [T]) -> impl Iterator<Item = &'a T> {
    rows.iter().skip(offset(params)).take(PAGE_SIZE)
}

/// Returns links to the neighboring pages of a list, if it has several.
pub(crate) fn pager(path: &str, params: &Params, total: usize) -> Markup {
    let first = offset(params).min(total);
    let end = (first + PAGE_SIZE).min(total);
    let link = |offset: usize| params.clone().with("offset", offset).url(path);
    html! {
        @if total > PAGE_SIZE || first > 0 {
            nav.pager aria-label="Result pages" {
                @if first > 0 { a.button href=(link(first.saturating_sub(PAGE_SIZE))) { "Previous" } }
                span.muted { ((first + 1).min(end)) "–" (end) " of " (count(total as u64)) }
                @if end < total { a.button href=(link(end)) { "Next" } }
            }
        }
    }
}
