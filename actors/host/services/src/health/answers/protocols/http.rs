//! `GET /`, and the redirects that stay with the service.

use super::dialog::Dialog;
use super::{Address, Exchange, LOCALHOST, tls, wrong};
use crate::health::answers::answer::Answer;
use crate::health::http::{BODY_TIMEOUT, drain, unexpected};
use crate::health::response::{Response, Start};
use crate::health::{Failure, FailureKind};
use hale_host::http::{Options, Request};
use hale_host::text::excerpt;
use hale_model::sync::lock;
use std::time::Duration;
use tokio::time::timeout;
use url::{Host, Url};

const MAX_REDIRECTS: usize = 8;
/// A page that takes longer to arrive, or is larger, is too expensive for a regular probe.
const PAGE_TIMEOUT: Duration = Duration::from_millis(800);
const MAX_PAGE_BYTES: u64 = 1 << 20;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// How the scripts of PHP, JSP and ASP begin.
const SOURCE_MARKS: [&str; 3] = ["<?php", "<?=", "<%@"];

/// One response.
struct Page {
    answer: Answer,
    location: Option<String>,
    cookies: Vec<String>,
}

pub(super) async fn run(first: &Exchange) -> Result<Answer, Failure> {
    let mut exchange = first.clone();
    let mut url = front_page(first)?;
    let mut cookies: Vec<String> = vec![];
    let mut chain = None;

    for hop in 0..=MAX_REDIRECTS {
        let mut page = Box::pin(get(exchange.open().await?, &url, &cookies)).await?;
        if hop == 0 {
            chain = page.answer.chain.take();
        }
        page.answer.chain.clone_from(&chain);
        let Some(next) = page.location.and_then(|target| url.join(&target).ok()) else {
            return Ok(page.answer);
        };

        let Some(onward) = follow(&exchange, &url, &next) else {
            return Ok(leave(first, &next, page.answer).await);
        };
        exchange = onward;
        url = next;

        // A site may redirect a client until that returns its cookie.
        for cookie in page.cookies {
            cookies.retain(|old| old.split('=').next() != cookie.split('=').next());
            cookies.push(cookie);
        }
    }
    let path = excerpt(url.path());
    Err(wrong(format!("its redirects to {path} never end")))
}

pub(super) fn front_page(exchange: &Exchange) -> Result<Url, Failure> {
    let question = &exchange.question;
    let scheme = if question.is_tls { "https" } else { "http" };
    let port = exchange.address.port().map(|port| format!(":{port}"));
    let url = format!("{scheme}://{}{}/", question.name, port.unwrap_or_default());
    Url::parse(&url).map_err(|error| Failure::new(FailureKind::Other, error.to_string()))
}

/// Returns the bytes of a request.
pub(super) fn request(url: &Url, cookies: &[String]) -> Result<String, Failure> {
    let request = Request::new(url.as_str());
    let request = request.ok_or_else(|| wrong("it redirects to an invalid URL"))?;
    let header = (!cookies.is_empty()).then(|| ("Cookie".to_owned(), cookies.join("; ")));
    Ok(request.head(header.as_slice()))
}

/// Returns the exchange for a redirect, if that leads to one of the service's own addresses.
fn follow(exchange: &Exchange, from: &Url, to: &Url) -> Option<Exchange> {
    let is_plain = matches!(to.scheme(), "http" | "https") && !to.authority().contains('@');
    let name = to.host_str().filter(|_| is_plain)?;
    let is_own_name =
        name == exchange.question.name || exchange.context.names.iter().any(|own| own == name);

    let port = to.port_or_known_default()?;
    let mut onward = exchange.clone();
    if to.scheme() != from.scheme() || Some(port) != from.port_or_known_default() {
        let mut others = exchange.context.web.iter();
        let other = others.find(|address| address.port() == port)?;
        onward.address = Address::Tcp(*other);
    }

    // Behind a proxy that ends TLS, a server names its own port with the other scheme.
    let is_behind_proxy = onward.address == exchange.address && to.scheme() != from.scheme();
    onward.question.is_tls = to.scheme() == "https";
    onward.question.name = name.into();
    (is_own_name && !is_behind_proxy).then_some(onward)
}

/// Completes the answer for a redirect to another server. Only a new name is looked up.
async fn leave(exchange: &Exchange, to: &Url, mut answer: Answer) -> Answer {
    let asked = exchange.question.name.as_str();
    let Some(Host::Domain(name)) = to.host().filter(|host| *host != Host::Domain(asked)) else {
        return answer;
    };
    answer.leads_to = Some(excerpt(name));

    let usual = exchange.usual.as_ref();
    if usual.is_some_and(|usual| usual.leads_to != answer.leads_to) {
        answer.is_dead_end = match (lookup(name).await, asked) {
            (Lookup::Found, _) => false,
            (result, LOCALHOST) => result == Lookup::Missing,
            // This host may not see the names that the site's clients do.
            _ => lookup(asked).await == Lookup::Found,
        };
    }
    answer
}

#[derive(Clone, Copy, PartialEq)]
enum Lookup {
    Found,
    Missing,
    Failed,
}

async fn lookup(name: &str) -> Lookup {
    // getaddrinfo(3) tells a missing name from a failure only in these texts of glibc and musl.
    let is_final = |text: String| {
        let mut phrases = ["not known", "No address", "does not resolve"].into_iter();
        phrases.any(|phrase| text.contains(phrase))
    };
    match timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((name, 0))).await {
        Ok(Ok(_)) => Lookup::Found,
        Ok(Err(error)) if is_final(error.to_string()) => Lookup::Missing,
        _ => Lookup::Failed,
    }
}

async fn get(mut dialog: Dialog, url: &Url, cookies: &[String]) -> Result<Page, Failure> {
    dialog.send(request(url, cookies)?.as_bytes()).await?;
    let mut page = Page {
        answer: dialog.answer,
        location: None,
        cookies: vec![],
    };
    if page.answer.is_locked {
        return Ok(page);
    }

    let mut response = Response::new(Box::new(dialog.stream), false);
    let status = match response.start().await {
        Ok(Start::Status(status)) => status,
        Ok(_) => {
            return Err(Failure::new(
                FailureKind::NotHttp,
                "it does not answer in HTTP",
            ));
        }
        Err(error) if tls::demands_certificate(&error) => {
            page.answer.is_locked = true;
            return Ok(page);
        }
        Err(error) => return Err(error.into()),
    };
    let head = response.head().await?;

    let (body, ended) = drain(response, vec![]);
    let limit = if status < 500 {
        PAGE_TIMEOUT
    } else {
        BODY_TIMEOUT
    };
    let has_ended = timeout(limit, ended).await.is_ok();
    let body = String::from_utf8_lossy(&lock(&body)).into_owned();

    if let Some(failure) = unexpected(status, &Options::default()).filter(|_| status >= 500) {
        let response = Some(body);
        return Err(Failure {
            response,
            ..failure
        });
    }
    if status < 300 && is_source(&body) {
        return Err(wrong(
            "it serves the source code of its front page instead of running it",
        ));
    }

    page.answer.status = Some(status);
    page.answer.is_empty = status == 200 && has_ended && body.trim().is_empty();
    page.answer.is_costly = status >= 400 || !has_ended || head.length > Some(MAX_PAGE_BYTES);
    page.answer.wants_tls = matches!(status, 400 | 497) && mentions_tls(&body);
    page.location = head.location.filter(|_| (300..400).contains(&status));
    page.cookies = head.cookies;
    Ok(page)
}

fn is_source(body: &str) -> bool {
    let start = body.trim_start_matches('\u{feff}').trim_start();
    SOURCE_MARKS.iter().any(|mark| start.starts_with(mark))
}

/// Returns whether an error page may say that the port expects TLS, as those of nginx and Go do.
fn mentions_tls(body: &str) -> bool {
    let mut words = ["HTTPS", "SSL", "TLS"].into_iter();
    words.any(|word| body.contains(word))
}
